//! A quota never destroys work. Workers take their jobs from the queue `jobs`, and publish their results to `q`.

use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_archive::Target;
use holdfast_engine::admin::{AdminAction, AdminReply, ArchiveState};
use holdfast_engine::{Input, Protocol};
use holdfast_machines::meta::{Component, Quotas};

use crate::quotas::{MQTT_LOGIN, SECOND, close, limit, messages, push, stored, used, with_queue};
use crate::shovels::{HERE, declare_with, shovel};
use crate::stomp_and_mqtt::{connect, exchange};
use crate::test_cluster::recovery::QUEUE;
use crate::test_cluster::{Client, Cluster, archive_settings, bind, consume, declare, publish_frames, short};

const ACK: Method = Method::BasicAck { delivery_tag: 1, multiple: false };

fn with_jobs(count: usize, size: usize) -> (Cluster, Client) {
    let (mut cluster, mut client) = with_queue(1);
    client.declare(&mut cluster, "jobs");
    client.send_bytes(&mut cluster, publish_frames("", "jobs", false, &"x".repeat(size)).repeat(count).into());
    cluster.run(SECOND);
    (cluster, client)
}

fn ready(cluster: &mut Cluster, queue: &str) -> u32 {
    cluster.queue_counts(queue).expect("the queue").0
}

fn jobs_and_results(cluster: &mut Cluster) -> [u32; 2] {
    ["jobs", "q"].map(|queue| ready(cluster, queue))
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ack {
    OnSameChannel,
    OnOtherChannel,
    Reject,
    Committed,
    /// The publish waits in the session, behind a call of its channel.
    DuringCall,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    Close,
    ChannelClose,
    HangUp,
    Kill,
    Shutdown,
    QuotaRemoved,
}

fn work_once(cluster: &mut Cluster, worker: &mut Client, ack: Ack) {
    let channel = if ack == Ack::OnSameChannel { 1 } else { 2 };
    worker.open_channel(cluster, 2);
    if ack == Ack::Committed {
        worker.call(cluster, channel, Method::TxSelect {});
    }
    worker.call(cluster, channel, consume("jobs", "w", false));
    cluster.run(SECOND);
    let settle = if ack == Ack::Reject { Method::BasicReject { delivery_tag: 1, requeue: false } } else { ACK };
    let mut frames = Vec::from_iter((ack == Ack::DuringCall).then(|| declare("q", true, false).to_frame(1)));
    frames.extend([publish_frames("", "q", false, "a result that is larger than its job"), settle.to_frame(channel)]);
    frames.extend((ack == Ack::Committed).then(|| Method::TxCommit {}.to_frame(channel)));
    worker.send_bytes(cluster, frames.concat().into());
    cluster.run(SECOND);
}

fn end(cluster: &mut Cluster, worker: &mut Client, ending: Ending) {
    let close_channel = Method::ChannelClose { reply_code: 200, reply_text: short(""), class_id: 0, method_id: 0 };
    match ending {
        Ending::Close => worker.send(cluster, 0, close()),
        Ending::ChannelClose => worker.send(cluster, 1, close_channel),
        Ending::HangUp | Ending::Kill => {}
        Ending::Shutdown => shut_down(cluster),
        Ending::QuotaRemoved => limit(cluster, Quotas::default()),
    }
    if matches!(ending, Ending::Kill | Ending::Shutdown) {
        cluster.kill(0);
        cluster.restart(0, |_| {});
    } else {
        cluster.run(SECOND);
        worker.drop_connection(cluster);
    }
    cluster.run(12 * SECOND);
}

fn shut_down(cluster: &mut Cluster) {
    cluster.input(0, Input::Shutdown);
    cluster.wait("the member ends", |cluster| !cluster.exits.is_empty());
}

#[test]
fn a_job_has_its_result_or_is_still_queued() {
    use {Ack::*, Ending::*};
    for quotas in [stored(1), messages(0)] {
        for ack in [OnSameChannel, OnOtherChannel, Reject, Committed, DuringCall] {
            for ending in [Close, ChannelClose, HangUp, Kill, Shutdown, QuotaRemoved] {
                let (ref mut cluster, mut worker) = with_jobs(1, 1);
                cluster.client(0).publish(cluster, "q", "fills the quota");
                limit(cluster, quotas);
                work_once(cluster, &mut worker, ack);
                end(cluster, &mut worker, ending);
                let is_rejected = ack == Committed && quotas == stored(1);
                let is_done = matches!(ending, Shutdown | QuotaRemoved) && !is_rejected;
                let case = format!("{quotas:?}, {ack:?}, {ending:?}");
                assert_eq!(jobs_and_results(cluster), if is_done { [0, 2] } else { [1, 1] }, "{case}");
                assert!(is_done || ending == Kill || cluster.logged("a quota held back are dropped") == 1, "{case}");
            }
        }
    }
}

#[test]
fn a_worker_whose_acknowledgement_stays_blocked_is_closed_and_uses_up_no_delivery_limit() {
    let (ref mut cluster, mut client) = with_queue(1);
    declare_with(cluster, "jobs", ("x-delivery-limit", FieldValue::I64(0)));
    client.publish(cluster, "jobs", "x");
    limit(cluster, stored(1));
    work_once(cluster, &mut client, Ack::OnSameChannel);
    cluster.run(25 * SECOND);
    assert!(matches!(client.methods(cluster)[..], [.., Method::ConnectionBlocked { .. }]));
    cluster.run(5 * SECOND);
    assert!(matches!(client.methods(cluster)[..], [.., Method::ConnectionClose { reply_code: 506, .. }]));
    assert_eq!(jobs_and_results(cluster), [1, 0]);
}

/// Quotas, with the jobs and results that are left after one small result.
fn outcomes() -> [(Quotas, [u32; 2]); 3] {
    [(stored(0), [1, 0]), (messages(0), [1, 0]), (stored(5), [0, 1])]
}

#[test]
fn a_stomp_worker_frees_space_and_loses_no_job() {
    for ((quotas, left), last) in outcomes().into_iter().flat_map(|it| [(it, ""), (it, "DISCONNECT\n\n\0")]) {
        let (ref mut cluster, _) = with_jobs(1, 100);
        limit(cluster, quotas);
        let mut stomp = connect(cluster, 0, Protocol::Stomp);
        let subscribe =
            b"CONNECT\naccept-version:1.2\n\n\0SUBSCRIBE\ndestination:/amq/queue/jobs\nid:s\nack:client\n\n\0";
        let got = String::from_utf8(exchange(cluster, &mut stomp, subscribe)).expect("text");
        let id = got.lines().find_map(|line| line.strip_prefix("ack:")).expect("a message");
        exchange(cluster, &mut stomp, format!("SEND\ndestination:/topic/t\n\nx\0ACK\nid:{id}\n\n\0{last}").as_bytes());
        end(cluster, &mut stomp, Ending::HangUp);
        assert_eq!(jobs_and_results(cluster), left, "{quotas:?}, {last:?}");
    }
}

#[test]
fn an_mqtt_worker_frees_space_and_loses_no_job() {
    // With each QoS, and retained.
    for result in [&b"\x30\x04\0\x01rx"[..], b"\x32\x06\0\x01r\0\x09x", b"\x34\x06\0\x01r\0\x09x", b"\x31\x04\0\x01rx"]
    {
        for (quotas, left) in outcomes() {
            let cluster = &mut Cluster::ready(1);
            let (mut owner, mut mqtt) = (cluster.client(0), connect(cluster, 0, Protocol::Mqtt));
            owner.declare(cluster, "q");
            owner.call(cluster, 1, bind("q", "amq.topic", "r"));
            exchange(cluster, &mut mqtt, b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01c\x82\x06\0\x01\0\x01t\x01");
            owner.publish_to(cluster, "amq.topic", "t", false, &"x".repeat(100));
            limit(cluster, quotas);
            let got = cluster.take_bytes(&mqtt);
            mqtt.send_bytes(cluster, [result, &[0x40, 2, got[5], got[6]]].concat().into());
            end(cluster, &mut mqtt, Ending::HangUp);
            assert_eq!(["mqtt-subscription-cqos1", "q"].map(|it| ready(cluster, it)), left, "{quotas:?}, {result:?}");
        }
    }
}

#[test]
fn deliveries_that_need_no_acknowledgement_do_not_wait_for_a_publish() {
    let cluster = &mut Cluster::ready(1);
    let (mut owner, mut mqtt) = (cluster.client(0), connect(cluster, 0, Protocol::Mqtt));
    exchange(cluster, &mut mqtt, &[MQTT_LOGIN, b"\x82\x06\0\x01\0\x01t\0"].concat());
    owner.call(cluster, 1, Method::TxSelect {});
    (0..1_000).for_each(|_| owner.publish_to(cluster, "amq.topic", "t", false, "x"));
    limit(cluster, stored(0));
    assert_eq!(exchange(cluster, &mut mqtt, b"\x30\x04\0\x01tx\xc0\0"), b"\xd0\0");
    owner.call(cluster, 1, Method::TxCommit {});
    assert_eq!(exchange(cluster, &mut mqtt, b"").len(), 6_000);
}

#[test]
fn a_graceful_shutdown_stores_what_quotas_have_held_back() {
    for (members, quotas) in [(1, messages(10)), (3, messages(10)), (3, stored(100))] {
        let (ref mut cluster, mut client) = with_queue(members);
        limit(cluster, quotas);
        // Most of these stay in the socket.
        for _ in 0..10 {
            client.send_bytes(cluster, publish_frames("", "q", false, "task").repeat(200).into());
            cluster.run(SECOND / 10);
        }
        assert!(!cluster.paused.is_empty());
        end(cluster, &mut client, Ending::Shutdown);
        assert_eq!(ready(cluster, "q"), 2_000, "{members} members, {quotas:?}");
    }
}

#[test]
fn a_hand_over_stores_what_a_rate_has_held_back() {
    let cluster = &mut Cluster::archiving(3, archive_settings());
    let mut client = cluster.client(0);
    client.declare(cluster, "q");
    cluster.run_s(3);
    cluster.wait_for_state(ArchiveState::Healthy);
    limit(cluster, messages(10));
    push(cluster, &mut client, 1_000, 10);
    assert_eq!(cluster.admin(0, AdminAction::HandOver { id: Some("1".into()) }), Ok(AdminReply::Done));
    cluster.run_s(8);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(1_000));
}

fn is_confirmed(cluster: &mut Cluster, client: &mut Client, size: usize) -> bool {
    push(cluster, client, 1, size);
    matches!(client.method(cluster).1, Method::BasicAck { .. })
}

#[test]
fn work_that_frees_space_goes_on_also_far_beyond_the_quota() {
    for (quota, size) in [(1_000_000, 2), (1_000_000, 10_000), (1_000, 2)] {
        for commits in [false, true] {
            let (ref mut cluster, mut worker) = with_jobs(100, 10_000);
            limit(cluster, stored(quota));
            worker.call(
                cluster,
                1,
                if commits { Method::TxSelect {} } else { Method::ConfirmSelect { no_wait: false } },
            );
            while let Some(job) = worker.get(cluster, "jobs") {
                if commits {
                    push(cluster, &mut worker, 1, size);
                    worker.ack(cluster, job.tag, false);
                    assert_eq!(worker.call(cluster, 1, Method::TxCommit {}), Method::TxCommitOk {});
                } else {
                    assert!(is_confirmed(cluster, &mut worker, size));
                    worker.ack(cluster, job.tag, false);
                }
            }
            assert_eq!(jobs_and_results(cluster), [0, 100]);
        }
    }
}

#[test]
fn a_shovel_within_a_full_vhost_goes_on() {
    let (ref mut cluster, _) = with_jobs(100, 10_000);
    limit(cluster, stored(1_000_000));
    cluster.put_link(Component::Shovel, "s", shovel((HERE, "jobs"), (HERE, "q")));
    cluster.run(5 * SECOND);
    assert_eq!(jobs_and_results(cluster), [0, 100]);
}

#[test]
fn the_headroom_is_bounded_for_workers_that_never_acknowledge() {
    let (ref mut cluster, _) = with_jobs(100, 1_000);
    cluster.stream("s", &[]).append(cluster, "s", 0..1);
    limit(cluster, stored(100_000));
    let mut reader = cluster.reader(0, ("s", "r"), 1, &[("x-stream-offset", FieldValue::text("first"))]);
    reader.read(cluster);
    reader.confirm_select(cluster);
    assert!(!is_confirmed(cluster, &mut reader, 1), "reading a stream frees nothing");
    for (connections, publishes, max) in [(1, 200, 110_000), (200, 1, 202_000)] {
        for _ in 0..connections {
            let mut worker = cluster.client(0);
            worker.confirm_select(cluster);
            assert!(worker.get(cluster, "jobs").is_some());
            for _ in 0..publishes {
                is_confirmed(cluster, &mut worker, 1_000);
            }
            worker.drop_connection(cluster);
        }
        cluster.run(SECOND);
        let used = used(cluster, 0);
        assert!((max - 2_000..=max).contains(&used), "{used}");
    }
}

#[test]
fn the_headroom_includes_queues_whose_sizes_are_told_late() {
    let cluster = &mut Cluster::ready(2);
    let [mut worker, mut other] = [0, 1].map(|at| cluster.client(at));
    worker.declare(cluster, "q");
    push(cluster, &mut worker, 1, 1_000);
    other.call(cluster, 1, declare("elsewhere", false, false));
    other.publish(cluster, "elsewhere", &"x".repeat(10_000));
    limit(cluster, stored(100));
    worker.confirm_select(cluster);
    assert!(worker.get(cluster, "q").is_some() && is_confirmed(cluster, &mut worker, 2));
}
