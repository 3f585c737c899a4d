//! AMQP 1.0, frame by frame. `tests/clients` has the cases with real clients.

use std::time::Duration;

use holdfast_amqp_codec::FieldValue;
use holdfast_amqp1::codec::{AMQP_HEADER, Frame, Kind, OutValue, SASL_HEADER, Value, write_frame};
use holdfast_engine::{Input, Memory};
use holdfast_machines::MachineVersion;

use crate::findings::find;
use crate::quotas::{limit, stored};
use crate::shovels::{declare_with, publish};
use crate::test_cluster::recovery::QUEUE;
use crate::test_cluster::{Client, Cluster};

const DATA: &[u8] = b"\0\x53\x75\xa0\x01x";
const ACCEPTED: OutValue = OutValue::Composite(Kind::Accepted, &[]);

fn frame(kind: Kind, fields: &[OutValue], payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_frame(0, kind, fields, payload.len(), &mut bytes);
    [&bytes, payload].concat()
}

fn greeting() -> Vec<u8> {
    let login = frame(Kind::SaslInit, &[OutValue::Symbol("PLAIN"), OutValue::Binary(b"\0guest\0guest")], &[]);
    let begin = frame(Kind::Begin, &[OutValue::Null, OutValue::Uint(0), OutValue::Uint(0), OutValue::Uint(0)], &[]);
    [SASL_HEADER, &login, AMQP_HEADER, &frame(Kind::Open, &[OutValue::Text("test")], &[]), &begin].concat()
}

/// `kind` is that of the broker's terminus.
fn attach(handle: u32, kind: Kind, address: &str) -> Vec<u8> {
    let (node, is_receiver) =
        (OutValue::Composite(kind, &[OutValue::Text(address)]), OutValue::Bool(kind == Kind::Source));
    frame(
        Kind::Attach,
        &[OutValue::Text(address), OutValue::Uint(handle), is_receiver, OutValue::Null, OutValue::Null, node, node],
        &[],
    )
}

/// `more` has the fields from `more` on.
fn transfer(handle: u32, id: u32, more: &[OutValue], payload: &[u8]) -> Vec<u8> {
    frame(
        Kind::Transfer,
        &[&[OutValue::Uint(handle), OutValue::Uint(id), OutValue::Binary(&[]), OutValue::Null, OutValue::Null], more]
            .concat(),
        payload,
    )
}

/// The window and the credit count from the beginning.
fn flow(handle: u32, window: u32, credit: u32, drains: bool) -> Vec<u8> {
    frame(
        Kind::Flow,
        &[&[0, window, 0, 0, handle, 0, credit, 0].map(OutValue::Uint)[..], &[OutValue::Bool(drains)]].concat(),
        &[],
    )
}

fn settle(first: u32, last: u32, state: OutValue) -> Vec<u8> {
    frame(
        Kind::Disposition,
        &[OutValue::Bool(true), OutValue::Uint(first), OutValue::Uint(last), OutValue::Bool(true), state],
        &[],
    )
}

fn described(performative: Value) -> Option<String> {
    let (kind, fields) = (performative.kind()?, performative.fields::<7>());
    let condition = |error: Value| error.fields::<1>()[0].text().unwrap_or("ok").to_owned();
    Some(match kind {
        Kind::Flow => format!("credit {}", fields[6].uint()?),
        Kind::Disposition => format!("{:?} {}", fields[4].kind()?, fields[1].uint()?),
        Kind::Detach => format!("Detach {}", condition(fields[2])),
        Kind::Close => format!("Close {}", condition(fields[0])),
        _ => format!("{kind:?}"),
    })
}

struct Peer(Client);

impl Peer {
    fn attached(cluster: &mut Cluster, at: usize, links: &[(Kind, &str)]) -> Self {
        let mut peer = Self(cluster.connect(at));
        greeting().chunks(1).for_each(|byte| peer.0.send_bytes(cluster, byte.to_vec().into()));
        assert_eq!(peer.say(cluster, &[]), ["SaslMechanisms", "SaslOutcome", "Open", "Begin"]);
        for (handle, (kind, address)) in (0..).zip(links) {
            assert_eq!(peer.say(cluster, &[attach(handle, *kind, address)])[0], "Attach");
        }
        peer
    }

    fn say(&mut self, cluster: &mut Cluster, frames: &[Vec<u8>]) -> Vec<String> {
        self.0.send_bytes(cluster, frames.concat().into());
        cluster.run(Duration::from_secs(2));
        self.hear(cluster)
    }

    /// Returns the broker's frames, in words.
    fn hear(&self, cluster: &mut Cluster) -> Vec<String> {
        let (bytes, mut heard) = (cluster.take_bytes(&self.0), Vec::new());
        let mut rest = &bytes[..];
        while let Some(size) = Frame::size(rest) {
            if rest.starts_with(b"AMQP") {
                rest = &rest[AMQP_HEADER.len()..];
            } else {
                heard.extend(described(Frame::parse(rest.split_off(..size).unwrap()).unwrap().performative));
            }
        }
        heard
    }
}

#[test]
fn accepted_and_drains_need_a_majority() {
    let cluster = &mut Cluster::ready(3);
    let mut peer = Peer::attached(cluster, 0, &[(Kind::Target, "q"), (Kind::Source, "q")]);
    assert_eq!(peer.say(cluster, &[transfer(0, 0, &[], DATA)]), ["Accepted 0"]);
    (1..3).for_each(|at| cluster.kill(at));
    assert_eq!(peer.say(cluster, &[flow(1, 9, 9, true), transfer(0, 1, &[], DATA)]), [""; 0]);
}

#[test]
fn a_drain_waits_for_the_window_and_brings_all_of_a_queue_or_stream() {
    let cluster = &mut Cluster::ready(3);
    cluster.stream("s", &[]);
    for queue in ["q", "s"] {
        let mut peer = Peer::attached(cluster, 1, &[(Kind::Target, queue), (Kind::Source, queue)]);
        peer.say(cluster, &(0..1500).map(|id| transfer(0, id, &[], DATA)).collect::<Vec<_>>());
        assert_eq!(peer.say(cluster, &[flow(1, 2, 9, false)]), ["Transfer"; 2]);
        assert_eq!(peer.say(cluster, &[flow(1, 9, 3, false)]), ["Transfer"], "the credit was lowered");
        assert_eq!(peer.say(cluster, &[flow(1, 1499, 2000, true)]), ["Transfer"; 1496]);
        let window = frame(Kind::Flow, &[0, 9999, 0, 0].map(OutValue::Uint), &[]);
        assert_eq!(peer.say(cluster, &[window]), ["Transfer", "credit 0"]);
        assert_eq!(peer.say(cluster, &[transfer(0, 1500, &[], DATA)]), ["Accepted 1500"]);
        let detach = frame(Kind::Detach, &[OutValue::Uint(1)], &[]);
        let ranges = [settle(u32::MAX - 5, 7, ACCEPTED), settle(9, u32::MAX, ACCEPTED)].concat().repeat(1000);
        assert_eq!(peer.say(cluster, &[ranges, detach, attach(1, Kind::Source, queue)]), ["Detach ok", "Attach"]);
    }
    assert_eq!(cluster.queue_counts("q"), Some((2, 1)));
}

#[test]
fn a_drain_waits_for_the_read_quota() {
    for queue in ["q", "s"] {
        let cluster = &mut Cluster::ready(1);
        cluster.stream("s", &[]);
        let mut peer = Peer::attached(cluster, 0, &[(Kind::Target, queue), (Kind::Source, queue)]);
        peer.say(cluster, &(0..3).map(|id| transfer(0, id, &[], DATA)).collect::<Vec<_>>());
        limit(cluster, crate::read_quotas::reads(0));
        assert_eq!(peer.say(cluster, &[flow(1, 9, 9, true)]), [""; 0]);
        limit(cluster, crate::read_quotas::reads(1_000));
        assert_eq!(peer.say(cluster, &[]), ["Transfer", "Transfer", "Transfer", "credit 0"]);
    }
}

/// A consumer that calls its unsettled deliveries failed, as Qpid JMS does.
fn attach_as_jms(queue: &str) -> Vec<u8> {
    let failed = OutValue::Composite(Kind::Modified, &[OutValue::Bool(true)]);
    let fields = [&[OutValue::Text(queue)][..], &[OutValue::Null; 7], &[failed]].concat();
    let source = OutValue::Composite(Kind::Source, &fields);
    frame(
        Kind::Attach,
        &[OutValue::Text(queue), OutValue::Uint(0), OutValue::Bool(true), OutValue::Null, OutValue::Null, source],
        &[],
    )
}

#[test]
fn what_is_released_after_a_detach_does_not_count_and_what_stays_unsettled_does() {
    let endings = [
        (Vec::new(), None),
        (attach(0, Kind::Source, "q"), Some("Attach")),
        (frame(Kind::End, &[], &[]), Some("End")),
        (frame(Kind::Close, &[], &[]), Some("Close ok")),
    ];
    for (ending, response) in endings {
        let cluster = &mut Cluster::ready(3);
        declare_with(cluster, "q", ("x-delivery-limit", FieldValue::I64(0)));
        publish(cluster, ("", "q"), 3);
        let mut peer = Peer::attached(cluster, 1, &[]);
        peer.say(cluster, &[attach_as_jms("q"), flow(0, 9, 9, false)]);
        peer.0.send_bytes(cluster, frame(Kind::Detach, &[OutValue::Uint(0), OutValue::Bool(true)], &[]).into());
        cluster.run(Duration::from_millis(500));
        assert_eq!(peer.hear(cluster), ["Detach ok"]);
        let released = settle(1, 2, OutValue::Composite(Kind::Released, &[]));
        assert_eq!(peer.say(cluster, &[released, ending]), response.as_slice());
        if response.is_none() {
            peer.say(cluster, &[settle(0, 0, OutValue::Composite(Kind::Released, &[]))]);
        }
        assert_eq!(cluster.take_all("q"), ["1", "2"]);
    }
}

#[test]
fn a_message_that_is_released_again_and_again_is_a_finding() {
    let cluster = &mut Cluster::ready(1);
    declare_with(cluster, "q", ("x-delivery-limit", FieldValue::I64(0)));
    publish(cluster, ("", "q"), 3);
    let mut peer = Peer::attached(cluster, 0, &[(Kind::Source, "q")]);
    for id in 0..10 {
        assert_eq!(peer.say(cluster, &[flow(0, 99, id + 1, false)]), ["Transfer"]);
        peer.say(cluster, &[settle(id, id, OutValue::Composite(Kind::Released, &[]))]);
    }
    assert_eq!(find(cluster, "redelivery-loop").expect("a finding").object.name, "q");
    assert_eq!(cluster.take_all("q"), ["0", "1", "2"], "a release does not count towards the delivery limit");
}

#[test]
fn deliveries_keep_their_order_when_credit_is_taken_back() {
    let cluster = &mut Cluster::ready(3);
    cluster.client(0).declare(cluster, "q");
    cluster.lead(QUEUE, 0);
    let (mut sender, mut peer) = (cluster.client(0), Peer::attached(cluster, 1, &[(Kind::Source, "q")]));
    // The first message waits for the window, and the second is between the members.
    sender.publish(cluster, "q", "first");
    peer.say(cluster, &[flow(0, 0, 9, false)]);
    cluster.stopped.push((0, 1));
    sender.publish(cluster, "q", "second");
    cluster.run(Duration::from_millis(50));
    peer.0.send_bytes(cluster, [flow(0, 0, 0, false), flow(0, 9, 1, false)].concat().into());
    cluster.run(Duration::from_millis(50));
    cluster.let_through(0, 1);
    assert_eq!(peer.say(cluster, &[]), ["Transfer"]);
    assert_eq!(cluster.take_all("q"), ["second"]);
}

#[test]
fn sasl_is_required_without_an_anonymous_user() {
    let cluster = &mut Cluster::ready(1);
    let mut peer = Peer(cluster.connect(0));
    assert_eq!(peer.say(cluster, &[AMQP_HEADER.to_vec(), frame(Kind::Open, &[OutValue::Text("test")], &[])]), [""; 0]);
    assert!(peer.0.is_closed(cluster));
}

#[test]
fn transfers_interleave_and_may_be_aborted_or_malformed() {
    let cluster = &mut Cluster::ready(1);
    let mut peer = Peer::attached(cluster, 0, &[(Kind::Target, "q"), (Kind::Target, "q")]);
    let (more, aborted) = (
        [OutValue::Bool(true)],
        [OutValue::Null, OutValue::Null, OutValue::Null, OutValue::Null, OutValue::Bool(true)],
    );
    let frames = [
        transfer(0, 0, &more, &DATA[..2]),
        transfer(1, 1, &more, DATA),
        transfer(0, 0, &[], &DATA[2..]),
        transfer(1, 1, &aborted, &[]),
        transfer(1, 2, &[], &DATA[..4]),
    ];
    assert_eq!(peer.say(cluster, &frames), ["Rejected 2", "Accepted 0"]);
    assert_eq!(cluster.take_all("q"), ["x"]);
    assert_eq!(peer.say(cluster, &[vec![0xff; 8]]), ["Close amqp:connection:framing-error"]);
}

#[test]
fn half_sent_transfers_count_towards_the_budget() {
    let budgets = holdfast_engine::Budgets { assembling_bytes: 1 << 20, ..Default::default() };
    let cluster = &mut Cluster::ready_with(1, budgets);
    let mut peer = Peer::attached(cluster, 0, &[(Kind::Target, "q")]);
    let pieces = transfer(0, 0, &[OutValue::Bool(true)], &vec![0; 100_000]).repeat(11);
    assert_eq!(peer.say(cluster, &[pieces]), ["Close amqp:resource-limit-exceeded"]);
}

#[test]
fn an_alarm_takes_the_credit_of_publishers_and_lets_consumers_go_on() {
    let cluster = &mut Cluster::ready(1);
    let memory = |used_bytes| Input::Memory(Memory { used_bytes, high_watermark_bytes: 1 << 30, limit_bytes: 0 });
    let mut peer = Peer::attached(cluster, 0, &[(Kind::Target, "q"), (Kind::Source, "q")]);
    cluster.input(0, memory(2 << 30));
    cluster.run(Duration::from_secs(1));
    assert_eq!(peer.say(cluster, &[transfer(0, 0, &[], DATA)]), ["credit 0", "Accepted 0"]);
    assert_eq!(peer.say(cluster, &[flow(1, 9, 9, true)]), ["Transfer", "credit 0"]);
    let large = OutValue::Described(Kind::Data, &OutValue::Binary(&vec![0; 100_000])).to_vec();
    peer.say(cluster, &(1..12).map(|id| transfer(0, id, &[], &large)).collect::<Vec<_>>());
    assert_eq!(peer.say(cluster, &[transfer(0, 12, &[], DATA)]), [""; 0], "a client that goes on is not read");
    cluster.input(0, memory(1));
    assert_eq!(peer.say(cluster, &[]), ["credit 4096", "Accepted 12"]);
}

/// With the links of [`MOVER`]: moves one message in a transaction, and closes without waiting.
fn move_one() -> Vec<u8> {
    let request =
        |kind, fields: &[OutValue]| OutValue::Described(Kind::Value, &OutValue::Composite(kind, fields)).to_vec();
    let id = OutValue::Binary(&[0, 0, 0, 0, 0, 0, 0, 1]);
    [
        transfer(2, 0, &[], &request(Kind::Declare, &[])),
        transfer(0, 1, &[OutValue::Null, OutValue::Null, OutValue::Composite(Kind::TransactionalState, &[id])], DATA),
        settle(0, 0, OutValue::Composite(Kind::TransactionalState, &[id, ACCEPTED])),
        transfer(2, 2, &[], &request(Kind::Discharge, &[id])),
        frame(Kind::Close, &[], &[]),
    ]
    .concat()
}

const MOVER: [(Kind, &str); 3] = [(Kind::Target, "to"), (Kind::Source, "from"), (Kind::Coordinator, "")];

#[test]
fn a_commit_outlives_its_socket_and_settles_nothing_unless_it_has_published() {
    let cluster = &mut Cluster::ready(3);
    cluster.fill(0, "from", 2);
    let mut peer = Peer::attached(cluster, 1, &MOVER);
    peer.say(cluster, &[flow(1, 1, 1, false)]);
    peer.0.send_bytes(cluster, move_one().into());
    peer.0.drop_connection(cluster);
    let mut peer = Peer::attached(cluster, 1, &[(Kind::Target, "/exchanges/amq.direct"), MOVER[1], MOVER[2]]);
    peer.say(cluster, &[flow(1, 1, 1, false)]);
    assert_eq!(peer.say(cluster, &[move_one()]), ["Declared 0", "TransactionalState 1", "Rejected 2", "Close ok"]);
    assert_eq!(["from", "to"].map(|queue| cluster.queue_counts(queue)), [Some((1, 0)); 2]);
}

#[test]
fn damaged_conversations_get_well_formed_responses_and_leave_no_consumer() {
    let cluster = &mut Cluster::ready(1);
    let links = (0..).zip(MOVER).flat_map(|(handle, (kind, address))| attach(handle, kind, address)).collect();
    let parts = [greeting(), links, flow(1, 9, 9, true), move_one()];
    cluster.fill(0, "from", 1000);
    for at in SASL_HEADER.len()..parts.concat().len() {
        let (mut peer, mut parts) = (Peer(cluster.connect(0)), parts.clone());
        *parts.iter_mut().flatten().nth(at).unwrap() ^= [1, 2, 0x10, 0xff][at % 4];
        for part in parts {
            peer.0.send_bytes(cluster, part.into());
            cluster.run(Duration::from_millis(50));
        }
        peer.hear(cluster);
        peer.0.drop_connection(cluster);
    }
    cluster.run(Duration::from_secs(11));
    assert_eq!(cluster.queue_counts("from").unwrap().1, 0);
}

#[test]
fn clients_are_refused_until_all_members_can_drain() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion(9), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    assert_eq!(Peer(cluster.connect(1)).say(cluster, &[greeting()])[2..], ["Open", "Close amqp:connection:forced"]);
}

#[test]
fn a_job_returns_if_a_quota_rejects_its_result_without_an_outcome() {
    for is_settled in [true, false] {
        let cluster = &mut Cluster::ready(1);
        let mut peer = Peer::attached(cluster, 0, &[(Kind::Target, "results"), (Kind::Source, "q")]);
        publish(cluster, ("", "q"), 1);
        assert_eq!(peer.say(cluster, &[flow(1, 9, 1, false)]), ["Transfer"]);
        limit(cluster, stored(0));
        let fields =
            [OutValue::Uint(0), OutValue::Uint(0), OutValue::Binary(&[]), OutValue::Null, OutValue::Bool(is_settled)];
        let heard = peer.say(cluster, &[frame(Kind::Transfer, &fields, DATA), settle(0, 0, ACCEPTED)]);
        assert_eq!(heard, [if is_settled { "Close amqp:resource-limit-exceeded" } else { "Rejected 0" }]);
        peer.0.drop_connection(cluster);
        assert_eq!(cluster.queue_counts("q"), Some((is_settled.into(), 0)));
    }
}

/// Opens a connection as Qpid JMS does for the client id `app`.
fn with_client_id(cluster: &mut Cluster, at: usize) -> Peer {
    let login = frame(Kind::SaslInit, &[OutValue::Symbol("PLAIN"), OutValue::Binary(b"\0guest\0guest")], &[]);
    let mut open = [OutValue::Null; 9];
    (open[0], open[8]) = (OutValue::Text("app"), OutValue::Symbol("sole-connection-for-container"));
    let mut peer = Peer(cluster.connect(at));
    peer.0.send_bytes(cluster, [SASL_HEADER, &login, AMQP_HEADER, &frame(Kind::Open, &open, &[])].concat().into());
    peer
}

/// Sends heartbeats for eight seconds, and returns the broker's last frame of that time.
fn keep_alive(peer: &mut Peer, cluster: &mut Cluster) -> String {
    let heard: Vec<_> = (0..4).flat_map(|_| peer.say(cluster, &[b"\0\0\0\x08\x02\0\0\0".to_vec()])).collect();
    heard.last().cloned().unwrap_or_default()
}

#[test]
fn a_client_id_is_taken_only_from_a_silent_client_or_a_dead_member() {
    let cluster = &mut Cluster::ready(3);
    cluster.reconfigure(|live| live.activemq_compatibility = true);
    let mut first = with_client_id(cluster, 0);
    assert_eq!(keep_alive(&mut first, cluster), "Open");
    // It gets its id back after a pause in which nobody wanted it.
    cluster.run(Duration::from_secs(10));
    assert_eq!(keep_alive(&mut first, cluster), "");
    let duplicate = with_client_id(cluster, 1);
    assert_eq!(keep_alive(&mut first, cluster), "");
    assert_eq!(duplicate.hear(cluster)[2..], ["Open", "Close amqp:invalid-field"]);

    let mut second = with_client_id(cluster, 1);
    assert_eq!(keep_alive(&mut second, cluster), "Open");
    assert_eq!(first.hear(cluster), ["Close amqp:connection:forced"]);

    cluster.kill(1);
    assert_eq!(keep_alive(&mut with_client_id(cluster, 2), cluster), "Open");
}

#[test]
fn without_the_setting_connections_may_share_a_client_id() {
    let cluster = &mut Cluster::ready(1);
    let peers = [(); 2].map(|()| with_client_id(cluster, 0));
    cluster.run(Duration::from_secs(1));
    peers.iter().for_each(|peer| assert_eq!(peer.hear(cluster)[2..], ["Open"]));
}
