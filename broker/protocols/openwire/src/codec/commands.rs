//! OpenWire's commands, with their fields in the order of the wire.

use bytes::Bytes;

use super::fields::{Field, choices, codes, structures};
use super::identifiers::*;
use super::{NEWEST_VERSION, SIZE_BYTES};

pub const MAGIC: [u8; 8] = *b"ActiveMQ";

type Array<T> = Option<Vec<Option<T>>>;

codes! {
    BodyKind { Bytes = 24, Empty = 23, Map = 25, Object = 26, Stream = 27, Text = 28, Blob = 29 }
    AckKind {
        Consumed = 2,
        /// The application has the messages, so they no longer count as prefetched.
        Delivered = 0,
        Poison = 1,
        /// The client gives the messages to its application again.
        Redelivered = 3,
        Individual = 4,
        Unmatched = 5,
        Expired = 6,
    }
    TransactionStep {
        Begin = 0, Prepare = 1, Commit = 2, CommitPrepared = 3, Rollback = 4, Recover = 5, Forget = 6, End = 7,
    }
    DestinationChange { Add = 0, Remove = 1 }
}

structures! {
    /// All commands but [`WireFormatInfo`] begin with it.
    Header { id: i32, wants_response: bool }
    /// The broker treats the class as text.
    Exception { class: Option<String>, text: Option<String> }
    NetworkFilter = 91 { broker: Option<BrokerId>, message_hops: i32, consumer_hops: i32 }

    WireFormatInfo = 1 { magic: [u8; 8], version: i32, options: Option<Bytes> }
    BrokerInfo = 2 {
        header: Header,
        id: Option<BrokerId>,
        url: Option<String>,
        /// If so, a list follows that only brokers send to each other.
        has_peers: bool,
        name: Option<String>,
        is_standby: bool,
        is_primary: bool,
        is_fault_tolerant: bool,
        is_duplex: bool,
        is_network: bool,
        connection: i64,
        upload_url: Option<String>,
        network_properties: Option<String>,
    }
    ConnectionInfo = 3 {
        header: Header,
        id: Option<ConnectionId>,
        client_id: Option<String>,
        password: Option<String>,
        user: Option<String>,
        broker_path: Array<BrokerId>,
        is_from_standby: bool,
        is_manageable: bool,
        is_primary: bool,
        /// The client reconnects automatically, and then replays its state.
        has_failover: bool,
        is_reconnect: bool,
        client_ip: Option<String>,
    }
    SessionInfo = 4 { header: Header, id: Option<SessionId> }
    ConsumerInfo = 5 {
        header: Header,
        id: Option<ConsumerId>,
        is_browser: bool,
        destination: Option<Destination>,
        prefetch: i32,
        max_pending: i32,
        dispatches_async: bool,
        selector: Option<String>,
        client_id: Option<String>,
        subscription: Option<String>,
        no_local: bool,
        is_exclusive: bool,
        is_retroactive: bool,
        priority: i8,
        broker_path: Array<BrokerId>,
        network_filter: Option<NetworkFilter>,
        is_network: bool,
        optimizes_acks: bool,
        no_range_acks: bool,
        network_path: Array<ConsumerId>,
    }
    ProducerInfo = 6 {
        header: Header,
        id: Option<ProducerId>,
        destination: Option<Destination>,
        broker_path: Array<BrokerId>,
        dispatches_async: bool,
        window_bytes: i32,
    }
    TransactionInfo = 7 {
        header: Header,
        connection: Option<ConnectionId>,
        id: Option<TransactionId>,
        step: TransactionStep,
    }
    DestinationInfo = 8 {
        header: Header,
        connection: Option<ConnectionId>,
        destination: Option<Destination>,
        change: DestinationChange,
        timeout_ms: i64,
        broker_path: Array<BrokerId>,
    }
    RemoveSubscription = 9 {
        header: Header,
        connection: Option<ConnectionId>,
        name: Option<String>,
        client_id: Option<String>,
    }
    KeepAlive = 10 { header: Header }
    Shutdown = 11 { header: Header }
    Remove = 12 {
        header: Header,
        object: Option<ObjectId>,
        /// The `broker_sequence` of the last message that the application has got: -1 for none, -2 or 0 if unknown.
        last_delivered: i64,
    }
    ConnectionError = 16 { header: Header, exception: Option<Exception>, connection: Option<ConnectionId> }
    ConsumerControl = 17 {
        header: Header,
        destination: Option<Destination>,
        closes: bool,
        consumer: Option<ConsumerId>,
        prefetch: i32,
        flushes: bool,
        starts: bool,
        stops: bool,
    }
    /// A client with failover sends it first. Its other fields ask nothing of a broker.
    ConnectionControl = 18 { header: Header }
    ProducerAck = 19 { header: Header, producer: Option<ProducerId>, bytes: i32 }
    Pull = 20 {
        header: Header,
        consumer: Option<ConsumerId>,
        destination: Option<Destination>,
        /// 0 waits for ever, and -1 not at all.
        timeout_ms: i64,
        correlation_id: Option<String>,
        message: Option<MessageId>,
    }
    Dispatch = 21 {
        header: Header,
        consumer: Option<ConsumerId>,
        destination: Option<Destination>,
        /// `None` ends a pull or a browser.
        message: Option<Box<JmsMessage>>,
        redeliveries: i32,
    }
    Ack = 22 {
        header: Header,
        destination: Option<Destination>,
        transaction: Option<TransactionId>,
        consumer: Option<ConsumerId>,
        kind: AckKind,
        first: Option<MessageId>,
        last: Option<MessageId>,
        count: i32,
        poison_cause: Option<Exception>,
    }
    JmsMessage {
        /// Its type code.
        kind: BodyKind,
        header: Header,
        producer: Option<ProducerId>,
        destination: Option<Destination>,
        transaction: Option<TransactionId>,
        original_destination: Option<Destination>,
        id: Option<MessageId>,
        original_transaction: Option<TransactionId>,
        group: Option<String>,
        group_sequence: i32,
        correlation_id: Option<String>,
        is_persistent: bool,
        expires_at_ms: i64,
        priority: u8,
        reply_to: Option<Destination>,
        timestamp_ms: i64,
        jms_type: Option<String>,
        content: Option<Bytes>,
        properties: Option<Bytes>,
        advisory: Option<DestinationInfo>,
        target_consumer: Option<ConsumerId>,
        is_compressed: bool,
        redeliveries: i32,
        broker_path: Array<BrokerId>,
        arrival_ms: i64,
        user: Option<String>,
        is_bridged: bool,
        is_droppable: bool,
        cluster: Array<BrokerId>,
        broker_in_ms: i64,
        broker_out_ms: i64,
        is_first_of_group: bool,
    }
    Response = 30 { header: Header, to: i32 }
    ErrorResponse = 31 { header: Header, to: i32, exception: Option<Exception> }
}

choices! {
    Command {
        WireFormat(WireFormatInfo) = WireFormatInfo::CODE,
        Broker(BrokerInfo) = BrokerInfo::CODE,
        Connection(ConnectionInfo) = ConnectionInfo::CODE,
        Session(SessionInfo) = SessionInfo::CODE,
        Consumer(Box<ConsumerInfo>) = ConsumerInfo::CODE,
        Producer(ProducerInfo) = ProducerInfo::CODE,
        Transaction(TransactionInfo) = TransactionInfo::CODE,
        Destination(DestinationInfo) = DestinationInfo::CODE,
        RemoveSubscription(RemoveSubscription) = RemoveSubscription::CODE,
        KeepAlive(KeepAlive) = KeepAlive::CODE,
        Shutdown(Shutdown) = Shutdown::CODE,
        Remove(Remove) = Remove::CODE,
        ConnectionError(ConnectionError) = ConnectionError::CODE,
        ConsumerControl(ConsumerControl) = ConsumerControl::CODE,
        ConnectionControl(ConnectionControl) = ConnectionControl::CODE,
        ProducerAck(ProducerAck) = ProducerAck::CODE,
        Pull(Pull) = Pull::CODE,
        Dispatch(Dispatch) = Dispatch::CODE,
        Ack(Box<Ack>) = Ack::CODE,
        Message(Box<JmsMessage>) = 23..=29,
        Response(Response) = Response::CODE,
        ErrorResponse(ErrorResponse) = ErrorResponse::CODE,
    }
}

impl WireFormatInfo {
    /// Asks for no option, not even for heartbeats.
    pub fn plain() -> Self {
        Self { magic: MAGIC, version: NEWEST_VERSION, options: None }
    }
}

impl Header {
    pub fn request(id: i32) -> Self {
        Self { id, wants_response: true }
    }

    /// Needs only the beginning of a frame.
    pub(crate) fn of(frame: &[u8]) -> Option<Self> {
        let (id, rest) = frame.get(SIZE_BYTES + 1..)?.split_first_chunk()?;
        Some(Self { id: i32::from_be_bytes(*id), wants_response: *rest.first()? != 0 })
    }
}

impl Command {
    /// `None` if the frame is malformed, or of an unknown type.
    pub fn decode(mut frame: Bytes) -> Option<Self> {
        u32::read(&mut frame)?;
        Self::read(&mut frame)
    }

    pub fn encode(&self) -> Vec<u8> {
        let capacity = match self {
            Self::Message(message) | Self::Dispatch(Dispatch { message: Some(message), .. }) => message.window_bytes(),
            _ => 64,
        };
        let mut frame = Vec::with_capacity(capacity);
        frame.resize(SIZE_BYTES, 0);
        self.write(&mut frame);
        let size = (frame.len() - SIZE_BYTES) as u32;
        frame[..SIZE_BYTES].copy_from_slice(&size.to_be_bytes());
        frame
    }
}

impl JmsMessage {
    /// The size that clients count towards a producer's window.
    pub(crate) fn window_bytes(&self) -> usize {
        1024 + self.content.iter().chain(&self.properties).map(Bytes::len).sum::<usize>()
    }
}
