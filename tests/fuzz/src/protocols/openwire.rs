//! OpenWire.

use std::io::Read;

use bytes::Bytes;
use holdfast_openwire::codec::*;
use holdfast_session::adapter::ProtocolAdapter;

use super::{Protocol, sample_properties, with_size};
use crate::script::Step;
use crate::session::SessionProtocol;

const REQUEST: Header = Header { id: 1, wants_response: true };
/// The integer `n`, the string `s`, and a list `l` with a character.
const MAP: &[u8] = b"\0\0\0\x03\0\x01n\x05\0\0\0\x07\0\x01s\x09\0\x01t\0\x01l\x0c\0\0\0\x01\x03\0c";
const DELAY: &[u8] = b"\0\0\0\x01\0\x13AMQ_SCHEDULED_DELAY\x06\0\0\0\0\0\0\0\x05";
const OPTIONS: &[u8] = b"\0\0\0\x01\0\x15MaxInactivityDuration\x06\0\0\0\0\0\0\x75\x30";

pub struct OpenWire;

impl SessionProtocol for OpenWire {
    fn adapter() -> Option<Box<dyn ProtocolAdapter>> {
        Some(Box::new(holdfast_openwire::OpenWire::default()))
    }

    fn check_output(mut output: &[u8]) {
        while !output.is_empty() {
            let frame = output.split_off(..frame_size(output).expect("a size")).expect("a whole frame");
            Command::decode(Bytes::copy_from_slice(frame)).expect("a command");
        }
    }
}

impl Protocol for OpenWire {
    fn repaired(frame: &[u8]) -> Vec<u8> {
        with_size(frame, 0, SIZE_BYTES)
    }

    fn check_codec(frame: &[u8]) {
        if let Some(command) = Command::decode(Bytes::copy_from_slice(frame)) {
            assert_eq!(Command::decode(command.encode().into()), Some(command));
        }
    }

    fn seeds(password: &str) -> Vec<Vec<u8>> {
        let [user, password, client_id] = ["guest", password, "c"].map(|it| Some(it.to_owned()));
        let id = Some(ConnectionId { value: Some("ID:c".into()) });
        let start = [
            Command::WireFormat(WireFormatInfo { options: Some(OPTIONS.into()), ..WireFormatInfo::plain() }),
            Command::Connection(ConnectionInfo {
                header: REQUEST,
                id,
                user,
                password,
                client_id,
                has_failover: true,
                ..Default::default()
            }),
            Command::Producer(ProducerInfo { id: producer(), window_bytes: 2000, ..Default::default() }),
        ];
        let start = start.map(send).concat();
        [conversion(), transaction(), pull(), temporary()].map(|rest| [start.clone(), rest.concat()].concat()).into()
    }
}

fn send(command: Command) -> Vec<u8> {
    Step::Frame.with(command.encode())
}

fn topic(name: &str) -> Option<Destination> {
    Some(Destination::new(DestinationKind::Topic, name))
}

fn queue(name: &str) -> Option<Destination> {
    Some(Destination::new(DestinationKind::Queue, name))
}

fn producer() -> Option<ProducerId> {
    Some(ProducerId { connection: Some("ID:c".into()), value: 1, session: 1 })
}

fn message_id() -> Option<MessageId> {
    Some(MessageId { text: None, producer: producer(), sequence: 1, broker_sequence: 1 })
}

fn publish(destination: Option<Destination>, rest: JmsMessage) -> Vec<u8> {
    let message = JmsMessage { header: REQUEST, id: message_id(), producer: producer(), destination, ..rest };
    [send(Command::Message(message.into())), Step::Confirm.alone()].concat()
}

fn body(kind: BodyKind, content: &[u8]) -> JmsMessage {
    JmsMessage { kind, content: Some(Bytes::copy_from_slice(content)), is_persistent: true, ..Default::default() }
}

fn consume(destination: Option<Destination>, rest: ConsumerInfo) -> Vec<u8> {
    send(Command::Consumer(
        ConsumerInfo { header: REQUEST, id: Some(ConsumerId::default()), destination, ..rest }.into(),
    ))
}

fn prefetching() -> ConsumerInfo {
    ConsumerInfo { prefetch: 5, ..Default::default() }
}

fn ack(transaction: Option<TransactionId>) -> Vec<u8> {
    let (consumer, first, last) = (Some(ConsumerId::default()), message_id(), message_id());
    send(Command::Ack(Ack { consumer, first, last, count: 1, transaction, ..Default::default() }.into()))
}

fn remove_consumer() -> Vec<u8> {
    let object = Some(ObjectId::Consumer(ConsumerId::default()));
    send(Command::Remove(Remove { header: REQUEST, object, last_delivered: 1 }))
}

fn conversion() -> Vec<Vec<u8>> {
    let [group, correlation_id, jms_type] = ["g", "c", "t"].map(|it| Some(it.to_owned()));
    let (properties, reply_to, text) = (Some(MAP.into()), queue("r"), body(BodyKind::Text, b"\0\0\0\x01m"));
    vec![
        consume(topic("a.>"), prefetching()),
        publish(topic("a.b"), JmsMessage { group, correlation_id, jms_type, properties, reply_to, ..text }),
        Step::Echo.alone(),
        Step::Deliver.with(sample_properties()),
        ack(None),
    ]
}

fn transaction() -> Vec<Vec<u8>> {
    let id = || Some(TransactionId::Local(LocalTransactionId::default()));
    let transact =
        |step| send(Command::Transaction(TransactionInfo { header: REQUEST, id: id(), step, connection: None }));
    let (name, client_id) = (Some("d".to_owned()), Some("c".to_owned()));
    vec![
        consume(
            topic("t"),
            ConsumerInfo { subscription: name.clone(), selector: Some("1 = 1".into()), ..prefetching() },
        ),
        publish(queue("q,topic://t"), body(BodyKind::Map, MAP)),
        Step::Echo.alone(),
        transact(TransactionStep::Begin),
        ack(id()),
        publish(queue("q"), JmsMessage { transaction: id(), properties: Some(DELAY.into()), ..Default::default() }),
        transact(TransactionStep::Commit),
        remove_consumer(),
        send(Command::RemoveSubscription(RemoveSubscription { header: REQUEST, connection: None, name, client_id })),
    ]
}

fn pull() -> Vec<Vec<u8>> {
    let mut compressed = Vec::new();
    flate2::read::ZlibEncoder::new(MAP, flate2::Compression::fast()).read_to_end(&mut compressed).expect("in memory");
    let consumer = || Some(ConsumerId::default());
    vec![
        publish(queue("q"), JmsMessage { is_compressed: true, ..body(BodyKind::Map, &compressed) }),
        consume(queue("q"), ConsumerInfo::default()),
        send(Command::Pull(Pull { consumer: consumer(), timeout_ms: 5, ..Default::default() })),
        Step::Echo.alone(),
        Step::Drained.alone(),
        send(Command::ConsumerControl(ConsumerControl { consumer: consumer(), prefetch: 2, ..Default::default() })),
        remove_consumer(),
        consume(queue("q"), ConsumerInfo { is_browser: true, ..prefetching() }),
    ]
}

fn temporary() -> Vec<Vec<u8>> {
    let destination = || Some(Destination::new(DestinationKind::TemporaryQueue, "ID:c:1"));
    let request = |change| {
        send(Command::Destination(DestinationInfo { destination: destination(), change, ..Default::default() }))
    };
    vec![
        consume(topic("ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic"), prefetching()),
        request(DestinationChange::Add),
        publish(topic("VirtualTopic.t"), JmsMessage { reply_to: destination(), ..body(BodyKind::Bytes, b"m") }),
        request(DestinationChange::Remove),
        send(Command::Shutdown(Shutdown::default())),
    ]
}
