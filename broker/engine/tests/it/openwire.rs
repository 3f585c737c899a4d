//! OpenWire, command by command: who gets the messages of temporary destinations, and logins on a used socket.

use holdfast_amqp_codec::{FieldTable, Method};
use holdfast_engine::admin::{AdminAction, AdminReply, UserCredentials};
use holdfast_engine::{Budgets, Protocol};
use holdfast_machines::MachineVersion;
use holdfast_machines::time::Duration;
use holdfast_openwire::codec::DestinationKind::{Queue, TemporaryQueue, TemporaryTopic, Topic};
use holdfast_openwire::codec::*;

use crate::test_cluster::{Client, Cluster, listeners, short};

const REQUEST: Header = Header { id: 1, wants_response: true };
const OWNER: &str = "ID:host-1-2-0:1";

struct Jms {
    socket: Client,
    info: ConnectionInfo,
    /// Counts its consumers and messages.
    last_number: i64,
    received: Vec<JmsMessage>,
}

impl Jms {
    /// The user's name is also the password.
    fn negotiated(cluster: &mut Cluster, at: usize, user: &str, id: &str) -> Self {
        let mut socket = listeners::connect(cluster, at, Protocol::OpenWire);
        socket.send_bytes(cluster, Command::WireFormat(WireFormatInfo::plain()).encode().into());
        let (id, user) = (Some(ConnectionId { value: Some(id.into()) }), Some(user.to_owned()));
        let info = ConnectionInfo { header: REQUEST, id, password: user.clone(), user, ..Default::default() };
        Self { socket, info, last_number: 0, received: Vec::new() }
    }

    fn connect(cluster: &mut Cluster, at: usize, user: &str, id: &str) -> Self {
        let mut jms = Self::negotiated(cluster, at, user, id);
        jms.log_in(cluster).unwrap();
        jms
    }

    fn log_in(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        self.call(cluster, Command::Connection(self.info.clone()))
    }

    /// Returns the response, if one has come.
    fn read(&mut self, cluster: &mut Cluster) -> Option<Result<(), String>> {
        let (bytes, mut response) = (cluster.take_bytes(&self.socket), None);
        let mut rest = &bytes[..];
        while let Some(size) = frame_size(rest) {
            match Command::decode(rest.split_off(..size).unwrap().to_vec().into()).unwrap() {
                Command::Response(_) => response = Some(Ok(())),
                Command::ErrorResponse(it) => response = Some(Err(format!("{:?}", it.exception))),
                Command::Dispatch(it) => self.received.extend(it.message.map(|message| *message)),
                _ => {}
            }
        }
        response
    }

    fn call(&mut self, cluster: &mut Cluster, command: Command) -> Result<(), String> {
        self.socket.send_bytes(cluster, command.encode().into());
        for _ in 0..200 {
            cluster.run(Duration::from_millis(50));
            if let Some(response) = self.read(cluster) {
                return response;
            }
        }
        Err("no response".into())
    }

    fn change(&mut self, cluster: &mut Cluster, change: DestinationChange, destination: &Destination) {
        let info =
            DestinationInfo { header: REQUEST, destination: Some(destination.clone()), change, ..Default::default() };
        self.call(cluster, Command::Destination(info)).unwrap();
    }

    fn consume(&mut self, cluster: &mut Cluster, source: &Destination) {
        self.last_number += 1;
        let (id, destination) =
            (Some(ConsumerId { value: self.last_number, ..Default::default() }), Some(source.clone()));
        let info = ConsumerInfo { header: REQUEST, id, destination, prefetch: 10, ..Default::default() };
        self.call(cluster, Command::Consumer(info.into())).unwrap();
    }

    fn await_replies(&mut self, cluster: &mut Cluster, destination: &Destination) {
        self.change(cluster, DestinationChange::Add, destination);
        self.consume(cluster, destination);
    }

    fn send(&mut self, cluster: &mut Cluster, to: &Destination, reply_to: Option<&Destination>) -> Result<(), String> {
        self.last_number += 1;
        let producer = Some(ProducerId { connection: Some("ID:p".into()), ..Default::default() });
        let id = Some(MessageId { producer, sequence: self.last_number, ..Default::default() });
        let (destination, reply_to) = (Some(to.clone()), reply_to.cloned());
        let message = JmsMessage { header: REQUEST, id, destination, reply_to, ..Default::default() };
        self.call(cluster, Command::Message(message.into()))
    }

    fn take(&mut self, cluster: &mut Cluster) -> Vec<JmsMessage> {
        cluster.run(Duration::from_millis(200));
        self.read(cluster);
        std::mem::take(&mut self.received)
    }

    fn remove_connection(&mut self, cluster: &mut Cluster) {
        let object = self.info.id.clone().map(ObjectId::Connection);
        self.call(cluster, Command::Remove(Remove { header: REQUEST, object, last_delivered: -1 })).unwrap();
    }
}

pub fn assert_refused_before_handshake(cluster: &mut Cluster, at: usize) {
    let jms = Jms::negotiated(cluster, at, "guest", OWNER);
    cluster.settle();
    assert_eq!((cluster.take_bytes(&jms.socket), jms.socket.is_closed(cluster)), (Vec::new(), true));
}

fn with_eve() -> Cluster {
    let mut cluster = Cluster::ready(3);
    let eve = UserCredentials { name: "eve".into(), password_hash: "hash of eve".into() };
    assert_eq!(cluster.admin(0, AdminAction::PutUser(eve)), Ok(AdminReply::Done));
    cluster
}

fn temporary(kind: DestinationKind, number: u32) -> Destination {
    Destination::new(kind, &format!("{OWNER}:{number}"))
}

/// The kinds of destinations, with each user and connection id that a stranger can have.
fn strangers() -> impl Iterator<Item = (DestinationKind, &'static str, &'static str)> {
    let logins = [("eve", "ID:other"), ("eve", OWNER), ("guest", "ID:other")];
    [TemporaryQueue, TemporaryTopic].into_iter().flat_map(move |kind| logins.map(|(user, id)| (kind, user, id)))
}

#[test]
fn a_stranger_gains_nothing_by_the_next_name_of_a_connection() {
    for (kind, user, id) in strangers() {
        let cluster = &mut with_eve();
        let (mut owner, mut stranger) = (Jms::connect(cluster, 0, "guest", OWNER), Jms::connect(cluster, 1, user, id));
        owner.await_replies(cluster, &temporary(kind, 1));
        stranger.await_replies(cluster, &temporary(kind, 2));
        owner.await_replies(cluster, &temporary(kind, 2));
        Jms::connect(cluster, 2, "guest", "ID:responder").send(cluster, &temporary(kind, 2), None).unwrap();
        assert_eq!([owner.take(cluster).len(), stranger.take(cluster).len()], [1, 0], "{kind:?} {user} {id}");
    }
}

#[test]
fn a_stranger_gains_nothing_by_the_name_of_a_connection_that_fails_over() {
    for (kind, user, id) in strangers() {
        let (cluster, replies) = (&mut with_eve(), temporary(kind, 1));
        let mut stale = Jms::connect(cluster, 0, "guest", OWNER);
        stale.await_replies(cluster, &replies);
        stale.socket.drop_connection(cluster);
        let (mut stranger, mut responder) =
            (Jms::connect(cluster, 1, user, id), Jms::connect(cluster, 2, "guest", "ID:responder"));
        stranger.await_replies(cluster, &replies);
        assert!(responder.send(cluster, &replies, None).is_err_and(|error| error.contains("no longer exists")));
        let mut owner = Jms::connect(cluster, 1, "guest", OWNER);
        owner.await_replies(cluster, &replies);
        responder.send(cluster, &replies, None).unwrap();
        assert_eq!([owner.take(cluster).len(), stranger.take(cluster).len()], [1, 0], "{kind:?} {user} {id}");
    }
}

#[test]
fn each_requester_gets_its_own_replies_even_if_a_stranger_has_used_its_connection_id_first() {
    for kind in [TemporaryQueue, TemporaryTopic] {
        let (cluster, replies, requests) = (&mut with_eve(), temporary(kind, 1), Destination::new(Queue, "requests"));
        let mut responder = Jms::connect(cluster, 2, "guest", "ID:responder");
        responder.consume(cluster, &requests);
        let mut requesters = [(0, "eve"), (1, "guest")].map(|(at, user)| Jms::connect(cluster, at, user, OWNER));
        requesters.iter_mut().for_each(|requester| requester.await_replies(cluster, &replies));
        for (asking, wanted) in [(0, [1, 0]), (1, [0, 1])] {
            requesters[asking].send(cluster, &requests, Some(&replies)).unwrap();
            let reply_to = responder.take(cluster).remove(0).reply_to.unwrap();
            responder.send(cluster, &reply_to, None).unwrap();
            assert_eq!(requesters.each_mut().map(|it| it.take(cluster).len()), wanted, "{kind:?}");
        }
    }
}

#[test]
fn no_subscriber_of_ordinary_topics_gets_the_messages_of_a_temporary_one() {
    let (cluster, replies) = (&mut with_eve(), temporary(TemporaryTopic, 1));
    let (mut owner, mut stranger) = (Jms::connect(cluster, 0, "guest", OWNER), Jms::connect(cluster, 1, "eve", "ID:e"));
    owner.await_replies(cluster, &replies);
    [">", replies.name()].into_iter().for_each(|name| stranger.consume(cluster, &Destination::new(Topic, name)));
    Jms::connect(cluster, 2, "guest", "ID:responder").send(cluster, &replies, None).unwrap();
    assert_eq!([owner.take(cluster).len(), stranger.take(cluster).len()], [1, 0]);
}

#[test]
fn no_other_protocol_declares_the_queue_of_a_temporary_destination() {
    let cluster = &mut Cluster::ready(1);
    for exclusive in [true, false] {
        let (queue, arguments) = (short(&format!("jms-temp-queue:{OWNER}:1:0")), FieldTable::default());
        let (passive, durable, auto_delete, no_wait) = (false, true, false, false);
        let declare = Method::QueueDeclare { queue, passive, durable, exclusive, auto_delete, no_wait, arguments };
        let response = cluster.client(0).call(cluster, 1, declare);
        assert!(matches!(response, Method::ChannelClose { reply_code: 403, .. }), "{response:?}");
    }
}

#[test]
fn during_an_upgrade_a_temporary_topic_has_the_key_that_older_members_use() {
    let cluster =
        &mut Cluster::ready_of(vec![MachineVersion::OPENWIRE, MachineVersion::NEWEST, MachineVersion::NEWEST]);
    let (mut owner, replies) = (Jms::connect(cluster, 0, "guest", OWNER), temporary(TemporaryTopic, 1));
    owner.await_replies(cluster, &replies);
    cluster.client(2).publish_to(cluster, "amq.topic", replies.name(), false, "by name");
    Jms::connect(cluster, 1, "guest", "ID:responder").send(cluster, &replies, None).unwrap();
    assert_eq!(owner.take(cluster).len(), 2);
}

#[test]
fn a_connection_deletes_its_temporary_queue_although_it_has_a_consumer() {
    let (cluster, replies) = (&mut Cluster::ready(1), temporary(TemporaryQueue, 1));
    let mut owner = Jms::connect(cluster, 0, "guest", OWNER);
    owner.await_replies(cluster, &replies);
    owner.send(cluster, &replies, None).unwrap();
    let last = owner.take(cluster).remove(0).id;
    owner.change(cluster, DestinationChange::Remove, &replies);
    assert!(owner.send(cluster, &replies, None).is_err_and(|error| error.contains("no longer exists")));
    let consumer = Some(ConsumerId { value: 1, ..Default::default() });
    let ack = Ack { header: REQUEST, consumer, last, count: 1, ..Default::default() };
    owner.call(cluster, Command::Ack(ack.into())).unwrap();
    owner.remove_connection(cluster);
}

#[test]
fn a_removed_connection_frees_all_that_it_had_and_logs_in_again_as_the_same_user() {
    let (cluster, replies, jobs) = (&mut with_eve(), temporary(TemporaryQueue, 1), Destination::new(Queue, "jobs"));
    let mut both = [0, 1].map(|at| Jms::negotiated(cluster, at, "guest", [OWNER, "ID:other"][at]));
    both.iter_mut().for_each(|it| it.info.client_id = Some("pooled".into()));
    let [mut pooled, mut other] = both;
    pooled.log_in(cluster).unwrap();
    pooled.await_replies(cluster, &replies);
    pooled.consume(cluster, &jobs);
    pooled.send(cluster, &jobs, None).unwrap();
    assert_eq!(pooled.take(cluster).len(), 1);
    pooled.remove_connection(cluster);

    other.log_in(cluster).unwrap();
    assert!(other.send(cluster, &replies, None).is_err_and(|error| error.contains("no longer exists")));
    assert!(pooled.log_in(cluster).is_err_and(|error| error.contains("InvalidClientIDException")));
    other.remove_connection(cluster);

    pooled.log_in(cluster).unwrap();
    pooled.consume(cluster, &jobs);
    assert_eq!(pooled.take(cluster).len(), 1, "the message was not acknowledged");
    pooled.remove_connection(cluster);
    pooled.info.user = Some("eve".into());
    assert!(pooled.log_in(cluster).is_err_and(|error| error.contains("first login")));
    assert!(pooled.socket.is_closed(cluster));
}

#[test]
fn a_full_member_sends_a_client_with_failover_on_once_its_replay_has_settled() {
    let cluster = &mut Cluster::ready_with(1, Budgets { connections: 1, ..Budgets::default() });
    let _first = Jms::connect(cluster, 0, "guest", OWNER);
    let mut late = Jms::negotiated(cluster, 0, "guest", "ID:late");
    let info = ConnectionInfo { has_failover: true, is_reconnect: true, ..late.info.clone() };
    late.socket.send_bytes(cluster, Command::Connection(info).encode().into());
    for (after_ms, is_closed) in [(500, false), (1000, true)] {
        cluster.run(Duration::from_millis(after_ms));
        assert_eq!((late.read(cluster), late.socket.is_closed(cluster)), (None, is_closed));
    }
}

#[test]
fn a_member_refuses_before_the_handshake_once_logins_have_waited_for_quorum_in_vain() {
    let cluster = &mut Cluster::ready(3);
    [1, 2].into_iter().for_each(|peer| cluster.cut(0, peer));
    cluster.run_s(20);
    assert_refused_before_handshake(cluster, 0);
    cluster.repair();
    cluster.run_s(5);
    Jms::connect(cluster, 0, "guest", OWNER);
}
