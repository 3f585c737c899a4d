//! Counts the connected MQTT clients of each virtual host, on all members.

use std::collections::BTreeMap;

use holdfast_machines::meta::MetaMachine;
use holdfast_machines::meta::mqtt_sessions::ClientId;
use holdfast_machines::time::{Duration, Instant};

/// A count visits every session, so each of them delays the next one: 100,000 by ten seconds.
const VALID_FOR_EACH_US: u64 = 100;

#[derive(Default)]
pub(super) struct ClientCounts {
    connected: BTreeMap<String, u64>,
    valid_until: Instant,
}

impl ClientCounts {
    pub(super) fn connected(&mut self, vhost: &str, meta: &MetaMachine, now: Instant) -> u64 {
        if now >= self.valid_until {
            let (mut connected, mut seen) = (BTreeMap::<&str, u64>::new(), 0);
            for (id, session) in meta.mqtt_sessions_after(&ClientId::default()) {
                *connected.entry(&id.vhost).or_default() += u64::from(meta.is_mqtt_client_connected(session));
                seen += 1;
            }
            self.connected = connected.into_iter().map(|(vhost, count)| (vhost.to_owned(), count)).collect();
            self.valid_until = now + Duration::from_micros(seen * VALID_FOR_EACH_US);
        }
        self.connected.get(vhost).copied().unwrap_or_default()
    }
}
