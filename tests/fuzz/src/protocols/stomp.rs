//! STOMP 1.0 to 1.2.

use bytes::BytesMut;
use holdfast_session::adapter::ProtocolAdapter;
use holdfast_stomp::frame::{Frame, Parser, Version};

use super::{Protocol, sample_properties};
use crate::script::Step;
use crate::session::SessionProtocol;

/// The id of the scripted engine's first delivery.
const ID: &str = "session-0000000000000000@@3@@1@@1";

pub struct Stomp;

impl SessionProtocol for Stomp {
    const HAS_WEBSOCKET: bool = true;

    fn adapter() -> Option<Box<dyn ProtocolAdapter>> {
        Some(Box::new(holdfast_stomp::Stomp::default()))
    }

    fn check_output(output: &[u8]) {
        let (mut parser, mut rest) = (Parser::default(), BytesMut::from(output));
        // The parser has limits that a client lacks, so its errors prove nothing. No text may forge a frame, though.
        while let Ok(Some(frame)) = parser.next_frame(&mut rest, Version::V10, 1 << 20) {
            assert!(["CONNECTED", "MESSAGE", "RECEIPT", "ERROR"].contains(&frame.command.as_str()), "{frame:?}");
        }
    }
}

impl Protocol for Stomp {
    fn repaired(frame: &[u8]) -> Vec<u8> {
        [frame, b"\0"].concat()
    }

    fn check_codec(frame: &[u8]) {
        // Only a login has no escapes, and the broker never encodes one.
        let has_escapes = |it: &Frame| ["SEND", "SUBSCRIBE", "ACK"].contains(&it.command.as_str());
        let Some(frame) = parse(frame).filter(has_escapes) else { return };
        let again = parse(&frame.encode(Version::V12)).expect("an encoded frame");
        assert_eq!((frame.headers, frame.body), (again.headers, again.body));
    }

    fn seeds(password: &str) -> Vec<Vec<u8>> {
        let topic = vec![
            send("SUBSCRIBE id:s destination:/topic/a.* ack:client prefetch-count:7 receipt:r"),
            send(r"SEND destination:/topic/a.b content-length:1 content-type:a/b priority:3 timestamp:9 own:a\cb\n"),
            Step::Echo.alone(),
            Step::Deliver.with(sample_properties()),
        ];
        let transaction = vec![
            send("SUBSCRIBE id:s destination:/queue/a%2Fb ack:client-individual x-max-length:5 selector:n<>1"),
            send("SEND destination:/queue/a%2Fb x-max-length:5 persistent:true expiration:9000 receipt:a"),
            Step::Confirm.alone(),
            Step::Echo.alone(),
            send("BEGIN transaction:t"),
            send("SEND destination:/exchange/amq.topic/k transaction:t reply-to:/temp-queue/t"),
            send(&format!("NACK id:{ID} message-id:{ID} requeue:false transaction:t")),
            send("COMMIT transaction:t receipt:b"),
            send("DISCONNECT receipt:c"),
        ];
        let durable = vec![
            send("SUBSCRIBE id:s destination:/topic/t durable:true auto-delete:false x-queue-name:n ack:client"),
            send("SEND destination:q AMQ_SCHEDULED_DELAY:5 expires:9999999999999 JMSXGroupID:g"),
            Step::Echo.alone(),
            send("SUBSCRIBE id:u destination:/topic/t activemq.subscriptionName:u activemq.prefetchSize:1"),
            send(&format!("ACK message-id:{ID}")),
            send("UNSUBSCRIBE id:s durable:true"),
            send("SUBSCRIBE id:o destination:/amq/queue/q ack:client x-stream-offset:timestamp=5"),
        ];
        let login = format!("CONNECT login:guest passcode:{password} host:/ client-id:c heart-beat:9000,9000");
        [("1.0,1.2", topic), ("1.1", transaction), ("1.0", durable)]
            .map(|(version, rest)| [send(&format!("{login} accept-version:{version}")), rest.concat()].concat())
            .into()
    }
}

fn parse(frame: &[u8]) -> Option<Frame> {
    Parser::default().next_frame(&mut frame.into(), Version::V12, 1 << 20).ok()?
}

/// Spaces separate the frame's lines.
fn send(head: &str) -> Vec<u8> {
    let body = if head.starts_with("SEND") { "m" } else { "" };
    Step::Frame.with(format!("{}\n\n{body}", head.replace(' ', "\n")))
}
