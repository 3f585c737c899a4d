//! ActiveMQ's conventions and the parts of JMS that the adapters for OpenWire, AMQP 1.0 and STOMP share.
//!
//! Everything here becomes ordinary declarations, bindings and publishes of the client, so each needs the usual
//! permissions. The functions queue their calls on a channel, which carries them out in order and stops at an error.
//!
//! | file | holds |
//! |---|---|
//! | `destinations` | composite names, wildcards, options and virtual topics |
//! | `declarations` | creates what a destination needs at its first use |
//! | `consumers` | consumers of queues, topics and durable subscriptions |
//! | `shared_credit` | one credit for the consumers of a composite destination |
//! | `scheduling` | delivery delays |
//! | `engine_calls` | what these ask of the engine, and client ids |

mod consumers;
mod declarations;
mod destinations;
mod engine_calls;
mod scheduling;
pub(crate) mod shared_credit;

pub use consumers::{Consumer, durable_queue};
pub use declarations::{DEFAULT_DLQ_ARGUMENT, Prepared};
pub use destinations::{ConsumerOptions, Destination, Destinations, Kind};
pub use engine_calls::{CLIENT_ID_IDLE_MS, ClientIdClaim, JmsCall, claim_client_id};
pub use scheduling::{SCHEDULED_HEADER, is_delay, is_scheduling, schedule};
