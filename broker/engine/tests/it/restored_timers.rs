//! TTLs, delays, `x-expires` and dead letters wait in a restore in place until it is complete.

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, Method};
use holdfast_engine::admin::AdminAction;
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget, RestoredMessage};
use holdfast_machines::meta::{MetaMachine, Vhost};
use holdfast_machines::queue::{DeadLetterNumbering, DeathReason, RestoredDeadLetter};

use crate::delays_and_ack_timeouts::declare_exchange;
use crate::test_cluster::{Cluster, bind, exchange};
use crate::ttl_and_max_length::expect_declared;

const COPY: &str = "copy";
const DELAYED: &str = "amq.delayed.later";

fn metadata(cluster: &Cluster) -> &MetaMachine {
    cluster.member(0).host().unwrap().machine(RaftGroupId::META).unwrap().meta().unwrap()
}

/// The ready messages of a restored queue. Unlike a client's question, this does not count as a use of the queue.
fn ready(cluster: &Cluster, name: &str) -> Option<u64> {
    let (id, host) = (metadata(cluster).vhost(COPY)?.queues.get(name)?, cluster.member(0).host()?);
    host.groups().find_map(|group| Some(host.machine(group)?.queue()?.stats(*id)?.ready))
}

fn target(name: &str) -> RestoreTarget {
    RestoreTarget { vhost: COPY.into(), name: name.into(), id: "job".into() }
}

fn step(cluster: &mut Cluster, step: RestoreStep) {
    cluster.admin(0, AdminAction::RestoreStep(Box::new(step))).unwrap();
}

/// Restores a copy of a queue of `/`, with so many messages.
fn restore_queue(cluster: &mut Cluster, (from, to): (&str, &str), count: u64) {
    let meta = metadata(cluster);
    let arguments = meta.queue(meta.vhost("/").unwrap().queues[from]).unwrap().arguments.clone();
    let headers = FieldTable::from_entries([("x-delay", FieldValue::I32(6_000))]).ok();
    let properties = BasicProperties { headers, ..Default::default() }.encode().into_bytes();
    let message = RestoredMessage { returns: 0, message: Message { properties, ..Message::default() } };
    step(cluster, RestoreStep::BeginQueue { target: target(to), auto_delete: false, arguments });
    step(cluster, RestoreStep::Messages { target: target(to), first: 0, messages: vec![message; count as usize] });
    step(cluster, RestoreStep::CompleteQueue { target: target(to), messages: count });
}

/// Restores a virtual host whose timers all take 6 s, with an interruption of 8 s and a restart before the last step.
fn after_an_interrupted_restore(version: MachineVersion) -> Cluster {
    let mut cluster = Cluster::ready_of(vec![version; 3]);
    let mut client = cluster.client(0);
    declare_exchange(&mut client, &mut cluster, "later", "fanout");
    client.call(&mut cluster, 1, exchange("again", "fanout", false, true));
    let retry = [("x-message-ttl", FieldValue::I32(6_000)), ("x-dead-letter-exchange", FieldValue::text("again"))];
    let expires = [("x-expires", FieldValue::I32(6_000))];
    for (name, arguments) in [("work", &[][..]), ("retry", &retry), ("short", &retry[..1]), ("unused", &expires)] {
        expect_declared(&mut client, &mut cluster, name, true, arguments);
    }
    for source in ["later", "again"] {
        assert_eq!(client.call(&mut cluster, 1, bind("work", source, "")), Method::QueueBindOk {});
    }
    let content: Vhost = metadata(&cluster).vhost("/").unwrap().clone();
    step(&mut cluster, RestoreStep::BeginVhost { target: target(""), content: content.clone() });
    for (name, count) in [("work", 0), ("unused", 0), ("retry", 50), (DELAYED, 50), ("short", 5)] {
        restore_queue(&mut cluster, (name, name), count);
    }
    cluster.run_s(8);
    cluster.restart_all();
    cluster.run_s(5);
    step(&mut cluster, RestoreStep::CompleteVhost { target: target(""), content });
    cluster
}

#[test]
fn timers_start_when_the_restore_is_complete() {
    let mut cluster = after_an_interrupted_restore(MachineVersion::NEWEST);
    let all = |cluster: &Cluster| ["work", "retry", DELAYED, "short", "unused"].map(|name| ready(cluster, name));
    cluster.run_s(4);
    assert_eq!(all(&cluster), [0, 50, 50, 5, 0].map(Some));
    cluster.run_s(10);
    assert_eq!(all(&cluster), [Some(100), Some(0), Some(0), Some(0), None]);

    restore_queue(&mut cluster, ("retry", "single"), 7);
    cluster.run_s(8);
    assert_eq!(ready(&cluster, "work"), Some(107));
}

#[test]
fn before_an_upgrade_is_complete_due_messages_wait_for_their_routes() {
    let mut cluster = after_an_interrupted_restore(MachineVersion(9));
    cluster.wait("all have arrived", |cluster| ready(cluster, "work") == Some(100));
}

#[test]
fn restored_dead_letters_reach_a_queue_unless_it_has_their_receipts() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    let to_work = [("x-dead-letter-exchange", FieldValue::text("amq.fanout")), ("x-message-ttl", FieldValue::I32(1))];
    expect_declared(&mut client, &mut cluster, "retry", true, &to_work);
    client.declare(&mut cluster, "work");
    client.call(&mut cluster, 1, bind("work", "amq.fanout", ""));
    let content: Vhost = metadata(&cluster).vhost("/").unwrap().clone();
    step(&mut cluster, RestoreStep::BeginVhost { target: target(""), content: content.clone() });
    for name in ["retry", "work"] {
        let arguments = metadata(&cluster).queue(content.queues[name]).unwrap().arguments.clone();
        step(&mut cluster, RestoreStep::BeginQueue { target: target(name), auto_delete: false, arguments });
    }
    let letter =
        |number| RestoredDeadLetter { number, is_parked: number == 5, reason: DeathReason::Rejected, died_ms: 1 };
    // No letter 8 is restored, so the ready message would get this number when it expires.
    for _repeated in 0..2 {
        let (messages, letters) =
            (vec![RestoredMessage::default(); 4], [(0, letter(7)), (1, letter(5)), (3, letter(6))].into());
        step(&mut cluster, RestoreStep::MessagesInTransit { target: target("retry"), first: 0, messages, letters });
        step(
            &mut cluster,
            RestoreStep::Receipts { target: target("work"), source: "retry".into(), numbers: vec![6, 8] },
        );
        cluster.restart_all();
        cluster.run_s(5);
    }
    for (name, messages) in [("retry", 4), ("work", 0)] {
        step(&mut cluster, RestoreStep::CompleteQueue { target: target(name), messages });
    }
    step(&mut cluster, RestoreStep::CompleteVhost { target: target(""), content });
    cluster.run_s(5);
    assert_eq!(["retry", "work"].map(|name| ready(&cluster, name)), [Some(0), Some(3)]);
    assert!(!cluster.events.iter().any(|event| event.contains("dead letters wait")), "{:#?}", cluster.events);
}

#[test]
fn restored_dead_letters_keep_their_order_without_the_jumps_of_recoveries() {
    const JUMP: u64 = 1 << 40;
    let numbering = DeadLetterNumbering { highest: vec![9, 2 * JUMP + 4] };
    let numbers = [1, 9, 10, JUMP + 1, 2 * JUMP + 1, 2 * JUMP + 4, 2 * JUMP + 5];
    assert_eq!(numbers.map(|it| numbering.translate(it)), [Some(1), Some(9), None, None, Some(10), Some(13), None]);
}
