//! The commands of OpenWire, and its advisories.

use std::collections::BTreeSet;

use holdfast_engine::Protocol;
use holdfast_openwire::codec::*;

use super::member::{BOUND, BusyMember, FULL, Permissions, STATE};
use super::{Flood, Login, search};
use crate::test_cluster::listeners::connect;
use crate::test_cluster::{Client, Cluster};

const REQUEST: Header = Header { id: 1, wants_response: true };

pub fn login() -> Login {
    login_with("ID:own")
}

fn login_with(connection_id: &str) -> Login {
    let id = Some(ConnectionId { value: Some(connection_id.into()) });
    let connection = Command::Connection(ConnectionInfo { header: REQUEST, id, ..Default::default() });
    Login {
        listener: Some(Protocol::OpenWire),
        steps: vec![Command::WireFormat(WireFormatInfo::plain()).encode(), connection.encode()],
    }
}

pub fn commands(mut bytes: &[u8]) -> Vec<Command> {
    let next = || Some(Command::decode(bytes.split_off(..frame_size(bytes)?)?.to_vec().into()).expect("well formed"));
    std::iter::from_fn(next).collect()
}

fn queue(name: &str) -> Destination {
    Destination::new(DestinationKind::Queue, name)
}

pub fn consumer_id(number: u32) -> ConsumerId {
    ConsumerId { value: number.into(), ..Default::default() }
}

fn consumer(number: u32, destination: Destination, prefetch: i32) -> ConsumerInfo {
    ConsumerInfo {
        header: REQUEST,
        id: Some(consumer_id(number)),
        destination: Some(destination),
        prefetch,
        ..Default::default()
    }
}

pub fn consume(number: u32, destination: Destination, prefetch: i32) -> Vec<u8> {
    Command::Consumer(consumer(number, destination, prefetch).into()).encode()
}

fn browse(number: u32) -> Vec<u8> {
    Command::Consumer(ConsumerInfo { is_browser: true, ..consumer(number, queue(FULL), i32::MAX) }.into()).encode()
}

fn watch(number: u32) -> Vec<u8> {
    consume(number, Destination::new(DestinationKind::Topic, "ActiveMQ.Advisory.TempQueue"), 1_000)
}

fn remove(number: u32) -> Vec<u8> {
    let object = Some(ObjectId::Consumer(consumer_id(number)));
    Command::Remove(Remove { header: REQUEST, object, last_delivered: -1 }).encode()
}

fn temporary(connection_id: &str, number: u32, change: DestinationChange) -> Vec<u8> {
    let destination = Some(Destination::new(DestinationKind::TemporaryQueue, &format!("{connection_id}:{number}")));
    Command::Destination(DestinationInfo { header: REQUEST, destination, change, ..Default::default() }).encode()
}

/// Through a new connection, which stays.
pub fn change_temporary_queues(
    cluster: &mut Cluster,
    connection_id: &str,
    changes: impl Iterator<Item = (u32, DestinationChange)>,
) {
    let mut owner = connect(cluster, 0, Protocol::OpenWire);
    let changes = changes.flat_map(|(number, change)| temporary(connection_id, number, change)).collect();
    for bytes in login_with(connection_id).steps.into_iter().chain([changes]) {
        owner.send_bytes(cluster, bytes.into());
        cluster.run_s(1);
    }
    let errors = commands(&cluster.take_bytes(&owner)).into_iter().find(|it| matches!(it, Command::ErrorResponse(_)));
    assert_eq!(errors, None);
}

fn transaction(number: u32, step: TransactionStep) -> Vec<u8> {
    let id = Some(TransactionId::Local(LocalTransactionId { value: number.into(), connection: None }));
    Command::Transaction(TransactionInfo { header: REQUEST, id, step, connection: None }).encode()
}

/// Each command that the codec knows, with empty fields. It wants a response.
fn all_commands() -> impl Iterator<Item = Command> {
    (0..=u8::MAX)
        .filter_map(|code| Command::decode([&[0, 0, 0, 0, code, 0, 0, 0, 1, 1][..], &[0; 200]].concat().into()))
}

fn floods_of(empty: Command) -> Vec<Flood> {
    let name = format!("{empty:?}").split('(').next().unwrap_or_default().to_owned();
    let same = |command: Command| Flood::same(&name, command.encode());
    let consuming = |prefetch| [consume(1, queue(FULL), prefetch)];
    let consumer = Some(consumer_id(1));
    match empty {
        Command::Consumer(_) => vec![
            Flood::of("Consumer", |number| consume(number, queue(FULL), 1_000)),
            Flood::of("Consumer that browses", browse),
            Flood::of("Consumer of advisories", watch),
        ],
        Command::Remove(_) => vec![
            Flood::same("Remove", [consume(1, queue(FULL), 1_000), remove(1)].concat()),
            Flood::same("Remove of a browser", [browse(1), remove(1)].concat()),
            Flood::same("Remove of advisories", [watch(1), remove(1)].concat()),
        ],
        Command::Producer(info) => vec![Flood::of(name, move |number| {
            let id = Some(ProducerId { value: number.into(), ..Default::default() });
            Command::Producer(ProducerInfo { id, ..info.clone() }).encode()
        })],
        Command::Destination(_) => {
            let both = |number| {
                [DestinationChange::Add, DestinationChange::Remove].map(|it| temporary("ID:own", number, it)).concat()
            };
            vec![Flood::of(name, both).after((1..=8).map(watch))]
        }
        Command::Transaction(_) => {
            let with =
                |end| move |number| [transaction(number, TransactionStep::Begin), transaction(number, end)].concat();
            let steps =
                [TransactionStep::Begin, TransactionStep::Commit, TransactionStep::Rollback, TransactionStep::Recover];
            steps.map(|step| Flood::of(format!("Transaction, {step:?}"), with(step))).into()
        }
        Command::Message(message) => {
            let id = Some(MessageId { producer: Some(ProducerId::default()), ..Default::default() });
            vec![same(Command::Message(JmsMessage { id, destination: Some(queue(BOUND)), ..*message }.into()))]
        }
        Command::Pull(pull) => vec![same(Command::Pull(Pull { consumer, timeout_ms: -1, ..pull })).after(consuming(0))],
        Command::ConsumerControl(control) => {
            vec![
                same(Command::ConsumerControl(ConsumerControl { consumer, prefetch: i32::MAX, ..control }))
                    .after(consuming(0)),
            ]
        }
        Command::Ack(ack) => {
            let unknown = Ack { consumer, kind: AckKind::Consumed, last: Some(MessageId::default()), count: 2, ..*ack };
            vec![same(Command::Ack(unknown.into())).after(consuming(1_000))]
        }
        Command::RemoveSubscription(info) => {
            vec![same(Command::RemoveSubscription(RemoveSubscription { name: Some("none".into()), ..info }))]
        }
        Command::WireFormat(_)
        | Command::Broker(_)
        | Command::Connection(_)
        | Command::Session(_)
        | Command::KeepAlive(_)
        | Command::Shutdown(_)
        | Command::ConnectionError(_)
        | Command::ConnectionControl(_)
        | Command::ProducerAck(_)
        | Command::Dispatch(_)
        | Command::Response(_)
        | Command::ErrorResponse(_) => vec![same(empty)],
    }
}

#[test]
fn no_command_takes_the_member_from_others() {
    let floods = Vec::from_iter(all_commands().flat_map(floods_of));
    assert!(floods.len() >= 35, "only {} cases were found", floods.len());
    search(BusyMember::new(), &login(), floods);
}

/// Applies the advisories that the client has been sent to its list of temporary queues.
fn read_advisories(member: &mut BusyMember, client: &Client, known: &mut BTreeSet<String>) {
    for command in commands(&member.cluster.take_bytes(client)) {
        let Command::Dispatch(Dispatch { message: Some(message), .. }) = command else { continue };
        let DestinationInfo { destination, change, .. } = message.advisory.expect("an advisory");
        let name = destination.expect("named").name().to_owned();
        let is_news = if change == DestinationChange::Add { known.insert(name) } else { known.remove(&name) };
        assert!(is_news, "{change:?} was sent twice");
    }
}

#[test]
fn advisories_that_are_not_read_stop_the_requests_until_they_are() {
    const WATCHERS: usize = 60;
    let mut member = BusyMember::new();
    member.add_user(Permissions::None);
    let mut client = member.log_in(&login(), &[]);
    let cluster = &mut member.cluster;
    cluster.take_bytes(&client);
    cluster.stalled.push(client.conn);
    client.send_bytes(cluster, [watch(1), remove(1)].concat().repeat(WATCHERS).into());
    cluster.run_s(2);
    let mut output = cluster.take_bytes(&client);
    assert!(output.len() < 5 << 20, "{} bytes are unread", output.len());
    cluster.unstall(&client);
    cluster.run_s(2);
    output.extend(cluster.take_bytes(&client));
    let output = commands(&output);
    let responses = output.iter().enumerate().filter(|(_, it)| matches!(it, Command::Response(_)));
    let expected = (1..=WATCHERS).flat_map(|count| [2, 1].map(|before_end| count * (STATE + 2) - before_end));
    assert!(responses.map(|(at, _)| at).eq(expected), "each list is whole, and comes before its response");
}

#[test]
fn a_client_that_reads_nothing_gets_only_the_net_changes_of_temporary_queues_later() {
    let mut member = BusyMember::new();
    member.add_user(Permissions::None);
    let (mut client, mut known) = (member.log_in(&login(), &[]), BTreeSet::new());
    member.cluster.stalled.push(client.conn);
    client.send_bytes(&mut member.cluster, watch(1).into());
    let keep_alive = Command::KeepAlive(KeepAlive { header: REQUEST }).encode();
    client.send_bytes(&mut member.cluster, keep_alive.repeat((5 << 20) / keep_alive.len()).into());
    member.cluster.run_s(2);
    read_advisories(&mut member, &client, &mut known);
    assert_eq!(known.len(), STATE);

    let cluster = &mut member.cluster;
    let short_lived =
        (1..100).flat_map(|number| [(number, DestinationChange::Add), (number, DestinationChange::Remove)]);
    change_temporary_queues(cluster, "ID:late", [(0, DestinationChange::Add)].into_iter().chain(short_lived));
    assert_eq!(cluster.take_bytes(&client).len(), 0);
    cluster.unstall(&client);
    cluster.run_s(1);
    read_advisories(&mut member, &client, &mut known);
    assert!(known.len() == STATE + 1 && known.contains("ID:late:0"));
}

#[test]
fn many_connections_that_read_no_advisories_stay_within_the_memory_of_the_member() {
    let mut member = BusyMember::new();
    member.add_user(Permissions::None);
    for mut client in Vec::from_iter((0..100).map(|_| member.log_in(&login(), &[]))) {
        member.cluster.stalled.push(client.conn);
        client.send_bytes(&mut member.cluster, [watch(1), remove(1)].concat().repeat(100).into());
    }
    (0..200).for_each(|_| member.round());
    let cost = member.take_cost();
    println!("{cost}");
    assert!(cost.stays_below_watermark(), "{cost}");
}
