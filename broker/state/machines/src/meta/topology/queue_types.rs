//! Defines the queue types, and the features that each type supports.
//!
//! No other file has a table of these features. This one is modelled on the capabilities in RabbitMQ's
//! `rabbit_queue_type.erl`.
//!
//! A queue's type is stored as its argument `x-queue-type`, as the client sent it, and only this file reads that text.

use crate::field_table::{Arguments, Value};
use crate::meta::queue_names;
use crate::meta::settings::policies::ApplyTo;
use crate::meta::settings::policy_keys::{QUEUE_KEYS, STREAM_KEYS};
use crate::version::MachineVersion;

/// Where a queue's messages are does not depend on its type: every durable queue that is not exclusive is replicated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QueueType {
    /// The type of a queue that names none.
    #[default]
    Classic,
    Quorum,
    /// A log that keeps its messages, whoever has read them.
    Stream,
}

/// All that differs between the types of queues.
#[derive(Debug)]
pub struct Capabilities {
    /// The name in `x-queue-type` and in the management API.
    pub name: &'static str,
    /// RabbitMQ's module for the type. Its exports may have this as the default type of a virtual host.
    pub module: &'static str,
    /// The machine version from which on the type can be declared.
    pub since: MachineVersion,
    /// Whether a queue may be exclusive or not durable.
    pub may_be_transient: bool,
    /// Whether a queue may be auto-delete, or be named by the broker.
    pub may_be_temporary: bool,
    /// The argument that sets the number of replicas.
    pub replicas_argument: &'static str,
    /// The arguments for which a declaration is refused, and the reason that the client is told.
    pub refused_arguments: (&'static [&'static str], &'static str),
    /// The `apply-to` of policies that are only for this type.
    pub apply_to: ApplyTo,
    /// A policy with one of these keys applies to no queue of this type.
    pub foreign_policy_keys: &'static [&'static str],
    /// The highest priority of a queue without `x-max-priority`.
    pub max_priority: u8,
    /// Whether `basic.get` works on a queue with a single active consumer.
    pub gets_with_single_active_consumer: bool,
}

const STREAM_ARGUMENTS: (&[&str], &str) =
    (&["x-max-age", "x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes"], "only streams have it");

const QUEUE_ARGUMENTS: (&[&str], &str) = (
    &[
        "x-dead-letter-exchange",
        "x-dead-letter-routing-key",
        "x-dead-letter-strategy",
        "x-delayed-retry-max",
        "x-delayed-retry-min",
        "x-delayed-retry-multiplier",
        "x-delayed-retry-type",
        "x-delivery-limit",
        "x-expires",
        "x-max-in-memory-bytes",
        "x-max-in-memory-length",
        "x-max-length",
        "x-max-priority",
        "x-message-deduplication",
        "x-message-ttl",
        "x-overflow",
        "x-queue-master-locator",
        "x-queue-mode",
        "x-queue-version",
        "x-quorum-initial-group-size",
        "x-single-active-consumer",
    ],
    "streams do not have it",
);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the default queue type must be one of: {}, not `{name}`", QueueType::ALL.map(QueueType::name).join(", "))]
pub struct UnknownDefaultType {
    name: String,
}

impl QueueType {
    pub const ALL: [QueueType; 3] = [QueueType::Classic, QueueType::Quorum, QueueType::Stream];
    /// The argument of a declaration that names the type.
    pub const ARGUMENT: &str = "x-queue-type";
    /// What RabbitMQ's exports and its management API have in the place of a type if none is set.
    pub const UNDEFINED: &str = "undefined";

    pub fn capabilities(self) -> &'static Capabilities {
        match self {
            QueueType::Classic => &Capabilities {
                name: "classic",
                module: "rabbit_classic_queue",
                since: MachineVersion::OLDEST,
                may_be_transient: true,
                may_be_temporary: true,
                replicas_argument: "x-quorum-initial-group-size",
                refused_arguments: STREAM_ARGUMENTS,
                apply_to: ApplyTo::ClassicQueues,
                foreign_policy_keys: STREAM_KEYS,
                max_priority: 0,
                gets_with_single_active_consumer: true,
            },
            QueueType::Quorum => &Capabilities {
                name: "quorum",
                module: "rabbit_quorum_queue",
                since: MachineVersion::OLDEST,
                may_be_transient: false,
                may_be_temporary: true,
                replicas_argument: "x-quorum-initial-group-size",
                refused_arguments: STREAM_ARGUMENTS,
                apply_to: ApplyTo::QuorumQueues,
                foreign_policy_keys: STREAM_KEYS,
                // As in RabbitMQ 4.3, there are 32 priorities.
                max_priority: 31,
                gets_with_single_active_consumer: false,
            },
            QueueType::Stream => &Capabilities {
                name: "stream",
                module: "rabbit_stream_queue",
                since: MachineVersion::STREAMS,
                may_be_transient: false,
                may_be_temporary: false,
                replicas_argument: "x-initial-cluster-size",
                refused_arguments: QUEUE_ARGUMENTS,
                apply_to: ApplyTo::Streams,
                foreign_policy_keys: QUEUE_KEYS,
                max_priority: 0,
                gets_with_single_active_consumer: false,
            },
        }
    }

    pub fn name(self) -> &'static str {
        self.capabilities().name
    }

    pub fn from_name(name: &str) -> Option<QueueType> {
        QueueType::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Reads the default type of a virtual host, which may also be the name of a module, `undefined`, or empty.
    ///
    /// # Errors
    /// Lists the permitted names.
    pub fn from_default(text: &str) -> Result<Option<QueueType>, UnknownDefaultType> {
        if text.is_empty() || text == QueueType::UNDEFINED {
            return Ok(None);
        }
        let found = QueueType::ALL.into_iter().find(|kind| [kind.name(), kind.capabilities().module].contains(&text));
        found.map(Some).ok_or_else(|| UnknownDefaultType { name: text.to_owned() })
    }

    /// The type of a queue whose declaration was accepted with these arguments.
    pub fn of(arguments: &Arguments) -> QueueType {
        match NamedType::in_arguments(arguments) {
            Some(NamedType::Known(kind)) => kind,
            _ => QueueType::default(),
        }
    }

    /// Whether a durable queue that is not exclusive can have this type. If it cannot have the default type of its virtual
    /// host, it is a classic queue, as in RabbitMQ.
    pub fn fits(self, name: &str, auto_delete: bool) -> bool {
        self.capabilities().may_be_temporary || !(auto_delete || queue_names::is_generated(name))
    }

    /// Names this type in a declaration that names none.
    pub fn add_as_default(self, arguments: &mut Arguments) {
        if arguments.get(QueueType::ARGUMENT).is_none() {
            arguments.0.push((QueueType::ARGUMENT.into(), Value::string(self.name())));
        }
    }

    /// Removes the queue type `undefined`, which some of RabbitMQ's exports have for the default type.
    pub fn drop_undefined(arguments: &mut Arguments) {
        let is_undefined = |value: &Value| value.as_text() == Some(QueueType::UNDEFINED);
        arguments.0.retain(|(name, value)| name != QueueType::ARGUMENT || !is_undefined(value));
    }
}

/// The type that a declaration names, before it is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::meta) enum NamedType<'a> {
    Known(QueueType),
    Unknown(&'a Value),
}

impl NamedType<'_> {
    pub(in crate::meta) fn in_arguments(arguments: &Arguments) -> Option<NamedType<'_>> {
        let value = arguments.get(QueueType::ARGUMENT)?;
        Some(value.as_text().and_then(QueueType::from_name).map_or(NamedType::Unknown(value), NamedType::Known))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{Codec, Reader, Writer};
    use crate::meta::VhostDetails;

    fn bytes_of(value: &impl Codec) -> bytes::Bytes {
        let mut out = Writer::with_capacity(32);
        value.encode(&mut out);
        out.into_bytes()
    }

    #[test]
    fn a_declaration_names_a_type_only_by_its_exact_name() {
        let typed = |value: &Value| Arguments(vec![("x-queue-type".into(), value.clone())]);
        assert_eq!(QueueType::of(&Arguments::default()), QueueType::Classic);
        assert_eq!(QueueType::of(&typed(&Value::string("quorum"))), QueueType::Quorum);
        for odd in [Value::string("Quorum"), Value::string("rabbit_quorum_queue"), Value::string(""), Value::I32(1)] {
            assert_eq!(NamedType::in_arguments(&typed(&odd)), Some(NamedType::Unknown(&odd)));
        }
    }

    #[test]
    fn a_default_type_may_also_be_a_module_or_undefined() {
        let cases = [
            ("", Ok(None)),
            ("undefined", Ok(None)),
            ("classic", Ok(Some(QueueType::Classic))),
            ("rabbit_classic_queue", Ok(Some(QueueType::Classic))),
            ("rabbit_quorum_queue", Ok(Some(QueueType::Quorum))),
            ("stream", Ok(Some(QueueType::Stream))),
            ("log", Err("the default queue type must be one of: classic, quorum, stream, not `log`".to_owned())),
        ];
        for (text, wanted) in cases {
            assert_eq!(QueueType::from_default(text).map_err(|error| error.to_string()), wanted, "{text}");
        }
    }

    #[test]
    fn a_default_type_is_stored_as_its_name() {
        let stored = |name: &str| bytes_of(&(("shop".to_owned(), vec!["eu".to_owned()]), name.to_owned()));
        for (default_queue_type, name) in
            [(None, ""), (Some(QueueType::Classic), "classic"), (Some(QueueType::Quorum), "quorum")]
        {
            let details = VhostDetails { description: "shop".into(), tags: vec!["eu".into()], default_queue_type };
            assert_eq!(bytes_of(&details), stored(name));
            assert_eq!(VhostDetails::decode(&mut Reader::new(stored(name))), Ok(details));
        }
        assert!(VhostDetails::decode(&mut Reader::new(stored("odd"))).is_err());
    }
}
