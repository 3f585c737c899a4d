//! Plays a script against one connection, with the scripted engine of the adapters' table tests behind it.

use bytes::Bytes;
use holdfast_amqp_codec::{Properties, ShortStr};
use holdfast_session::adapter::{ListenerSettings, ProtocolAdapter};
use holdfast_session::{Config, Connection};

use crate::protocols::Protocol;
use crate::script::{Step, steps};
use crate::scripted_engine::{Act, Engine, MAX_MESSAGE_BYTES};

const PASSWORD: &str = "pw";
const UPGRADE: &str = "GET /ws HTTP/1.1\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a\r\n\
                       Origin: http://a.test\r\nSec-WebSocket-Protocol: mqtt, v12.stomp\r\n\r\n";

pub trait SessionProtocol: Protocol {
    const HAS_WEBSOCKET: bool = false;

    /// AMQP 0-9-1 needs none.
    fn adapter() -> Option<Box<dyn ProtocolAdapter>>;

    /// Asserts that a client could parse what the broker has sent.
    fn check_output(output: &[u8]);
}

/// Panics unless each seed gets as far as a publish.
pub fn seeds<P: SessionProtocol>() -> Vec<Vec<u8>> {
    let mut seeds = P::seeds(PASSWORD);
    if P::HAS_WEBSOCKET {
        let ping_and_close = Step::Raw.with(b"\x89\x81maskp\x88\x80mask");
        seeds.push([Step::Connect.with(UPGRADE), seeds[0].clone(), ping_and_close].concat());
    }
    for (number, seed) in seeds.iter().enumerate() {
        assert!(play::<P>(seed) > 0, "seed {number} publishes nothing: run it with HOLDFAST_FUZZ_TRACE=1");
    }
    seeds
}

/// Returns the number of publishes.
pub fn play<P: SessionProtocol>(input: &[u8]) -> usize {
    let is_websocket = P::HAS_WEBSOCKET && matches!(steps(input).next(), Some((Step::Connect, _)));
    let message_max_bytes = MAX_MESSAGE_BYTES as u64;
    let config = Config { channel_max: 8, message_max_bytes, assembly_max_bytes: 8000, ..Config::default() };
    let mut connection = Connection::new(config, 0);
    if let Some(adapter) = P::adapter() {
        let settings = ListenerSettings { default_vhost: "/".into(), is_websocket, ..Default::default() };
        connection.set_adapter(adapter, settings);
    }
    let mut session = Session { engine: Engine::serving(connection, |_| Vec::new()), is_websocket, resolved: 0 };
    let mut output = Vec::new();
    for (step, data) in steps(input) {
        let act = session.prepare::<P>(step, data).unwrap_or(Act::Client(Vec::new()));
        let requests = session.engine.run(act);
        step.trace(data, &requests, &session.engine.output);
        output.append(&mut session.engine.output);
    }
    if !is_websocket {
        P::check_output(&output);
    }
    // The scripted engine has no clock, so time can pass only at the end.
    let connection = &mut session.engine.connection;
    if let Some(deadline_us) = connection.poll_timeout() {
        connection.handle_timeout(deadline_us.min(u64::MAX / 4));
    }
    session.engine.publishes.iter().for_each(|it| drop(it.properties.view().expect("a publish has valid properties")));
    session.engine.publishes.len()
}

struct Session {
    engine: Engine,
    is_websocket: bool,
    /// So many publishes have got their result.
    resolved: usize,
}

impl Session {
    /// Returns what the engine must do. `None` if the step is done already, or is impossible now.
    fn prepare<P: Protocol>(&mut self, step: Step, data: &[u8]) -> Option<Act> {
        let engine = &mut self.engine;
        match step {
            Step::Frame => {
                let frame = P::repaired(data);
                P::check_codec(&frame);
                let bytes = if self.is_websocket { in_websocket_frame(&frame) } else { frame };
                engine.connection.handle_bytes(bytes.into(), 0);
                None
            }
            Step::Raw | Step::Connect => Some(Act::Client(data.to_vec())),
            Step::Confirm => self.next_publish().map(Act::Confirm),
            Step::Reject => self.next_publish().map(Act::Reject),
            Step::NoRoute => self.next_publish().map(Act::NoRoute),
            Step::Echo => engine.consumer.and(engine.publishes.last()).and(Some(Act::Echo)),
            Step::Deliver => {
                let body = engine.consumer.and(engine.publishes.last())?.body.clone();
                let properties = Properties::parse(Bytes::copy_from_slice(data)).ok()?.view().ok()?;
                engine.deliver(ShortStr::from_static("a.b"), properties, body);
                None
            }
            Step::Drained => engine.consumer.and(Some(Act::Drained)),
            Step::QueueDeleted => engine.consumer.and(Some(Act::QueueDeleted)),
            Step::Respond => match &engine.held {
                None => Some(Act::Hold),
                Some(calls) => calls.front().and(Some(Act::Respond)),
            },
            Step::ToggleAlarm => Some(Act::Alarm((!engine.connection.is_blocked()).then_some("disk"))),
            Step::Wait => None,
        }
    }

    fn next_publish(&mut self) -> Option<usize> {
        self.engine.publishes.get(self.resolved)?;
        self.resolved += 1;
        Some(self.resolved - 1)
    }
}

/// A binary frame with a length of two bytes, and a mask of zeros.
fn in_websocket_frame(payload: &[u8]) -> Vec<u8> {
    [&[0x82, 0xfe][..], &(payload.len() as u16).to_be_bytes(), &[0; 4], payload].concat()
}
