//! Implements exchanges of the type `x-federation-upstream`, which prevent loops of federated messages.

use crate::field_table::{Arguments, Value};
use crate::meta::{Binding, Destination};
use crate::version::MachineVersion;

pub(crate) const MAX_HOPS: &str = "x-max-hops";

/// Whether a binding of an exchange that picks one target is left out of that choice, because a federation link has
/// made it. The links of both Holdfast and RabbitMQ add this argument.
pub(super) fn gets_copies(binding: &Binding, version: MachineVersion) -> bool {
    version >= MachineVersion::FEDERATED_HASHES
        && matches!(binding.destination, Destination::Exchange { .. })
        && binding.arguments.get("x-bound-from").is_some()
}

/// The federation link for which an exchange collects messages, as the exchange's arguments describe it.
#[derive(Clone, Debug)]
pub(super) struct Downstream {
    max_hops: i64,
    /// The name of its cluster, and its virtual host.
    place: Option<(Value, Value)>,
}

impl Downstream {
    pub(super) fn of(arguments: &Arguments) -> Downstream {
        let text = |name| arguments.get(name).filter(|value| value.as_text().is_some()).cloned();
        Downstream {
            max_hops: arguments.get(MAX_HOPS).and_then(Value::as_integer).unwrap_or(1),
            place: text("x-downstream-name").zip(text("x-downstream-vhost")),
        }
    }

    /// False if the message has made all its hops, or has been at the downstream before.
    pub(super) fn wants(&self, headers: &Arguments) -> bool {
        let Some(Value::Array(hops)) = headers.get("x-received-from") else { return true };
        let was_there = |hop: &Value| match (hop, &self.place) {
            (Value::Table(hop), Some((name, vhost))) => {
                hop.get("cluster-name") == Some(name) && hop.get("vhost") == Some(vhost)
            }
            _ => false,
        };
        (hops.len() as i64) < self.max_hops && !hops.iter().any(was_there)
    }
}
