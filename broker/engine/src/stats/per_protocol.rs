//! The protocols by which monitoring tells clients apart, and a value for each of them.

use std::ops::{Index, IndexMut};

/// It includes all versions and transports of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientProtocol {
    #[default]
    Amqp091,
    Amqp10,
    Kafka,
    Mqtt,
    Stomp,
    OpenWire,
}

impl ClientProtocol {
    pub const ALL: [Self; 6] = [Self::Amqp091, Self::Amqp10, Self::Kafka, Self::Mqtt, Self::Stomp, Self::OpenWire];

    /// `shown` is a name that lists show, such as `Web MQTT 5.0`.
    pub(crate) fn named(shown: &str) -> Self {
        [
            ("AMQP 1", Self::Amqp10),
            ("Kafka", Self::Kafka),
            ("MQTT", Self::Mqtt),
            ("STOMP", Self::Stomp),
            ("OpenWire", Self::OpenWire),
        ]
        .into_iter()
        .find_map(|(word, protocol)| shown.contains(word).then_some(protocol))
        .unwrap_or_default()
    }

    pub fn label(self) -> &'static str {
        match self {
            Self::Amqp091 => "amqp091",
            Self::Amqp10 => "amqp10",
            Self::Kafka => "kafka",
            Self::Mqtt => "mqtt",
            Self::Stomp => "stomp",
            Self::OpenWire => "openwire",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PerProtocol<T>([T; ClientProtocol::ALL.len()]);

impl<T> PerProtocol<T> {
    pub fn labelled(&self) -> impl Iterator<Item = (&'static str, &T)> {
        ClientProtocol::ALL.into_iter().map(|protocol| (protocol.label(), &self[protocol]))
    }
}

impl<T> Index<ClientProtocol> for PerProtocol<T> {
    type Output = T;

    fn index(&self, protocol: ClientProtocol) -> &T {
        &self.0[protocol as usize]
    }
}

impl<T> IndexMut<ClientProtocol> for PerProtocol<T> {
    fn index_mut(&mut self, protocol: ClientProtocol) -> &mut T {
        &mut self.0[protocol as usize]
    }
}
