//! Serves MQTT's `$SYS` topics, which give health checks information about the broker.
//!
//! Their values are sent with QoS 0, and do not pass through a queue.

use std::collections::BTreeSet;

use holdfast_session::adapter::Session;
use holdfast_session::mqtt_engine_calls::{MqttCall, SysValues};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{PublishProperties, QoS};

use crate::connection::{Mqtt, SYS_CHANNEL};
use crate::filter_search::matching;
use crate::topics_to_routing_keys::matches;

const VERSION: &str = "$SYS/broker/version";
const UPTIME: &str = "$SYS/broker/uptime";
const CONNECTED: &str = "$SYS/broker/clients/connected";
const INTERVAL_US: u64 = 10_000_000;

#[derive(Debug, Default)]
pub(crate) struct Sys {
    /// `None` without a subscription to these topics.
    due_us: Option<u64>,
    /// The topics that a new subscription gets as if they were retained.
    owed: BTreeSet<&'static str>,
    /// The values at the last interval. Only changes are published.
    last: Option<SysValues>,
}

impl Sys {
    pub(crate) fn subscribed(&mut self, filter: &str, wants_retained: bool) {
        for topic in [VERSION, UPTIME, CONNECTED].into_iter().filter(|topic| matches(filter, topic)) {
            self.due_us = Some(0);
            self.owed.extend(wants_retained.then_some(topic));
        }
    }

    pub(crate) fn interval_passed(&mut self) {
        self.due_us = self.due_us.and(Some(0));
    }
}

fn values_of(facts: SysValues) -> [(&'static str, String); 3] {
    [
        (VERSION, concat!("holdfast version ", env!("CARGO_PKG_VERSION")).to_owned()),
        (UPTIME, format!("{} seconds", facts.uptime_s)),
        (CONNECTED, facts.clients.to_string()),
    ]
}

impl Mqtt {
    pub(crate) fn request_sys_values(&mut self, session: &mut Session) {
        if self.sys.due_us.is_some_and(|due_us| due_us <= session.now_us()) && !session.is_waiting(SYS_CHANNEL) {
            self.sys.due_us = Some(session.now_us() + INTERVAL_US);
            session.call_mqtt(SYS_CHANNEL, MqttCall::SysValues);
        }
    }

    /// Sends the values that are owed, or have changed.
    pub(crate) fn send_sys_values(&mut self, facts: SysValues, session: &mut Session) {
        let before = values_of(self.sys.last.replace(facts).unwrap_or(facts));
        let mut is_wanted = false;
        for ((topic, value), (_, old)) in values_of(facts).into_iter().zip(before) {
            let ids: Vec<_> =
                matching(self.subscriptions.by_filter(), topic).iter().map(|(_, it)| it.options.id).collect();
            let retain = self.sys.owed.remove(topic);
            is_wanted |= !ids.is_empty();
            if ids.is_empty() || (!retain && value == old) {
                continue;
            }
            let subscription_ids = ids.into_iter().flatten().collect();
            let publish = Publish {
                dup: false,
                retain,
                qos: QoS::AtMostOnce,
                topic: topic.into(),
                packet_id: None,
                payload: value.into(),
                properties: Some(PublishProperties { subscription_ids, ..PublishProperties::default() }),
            };
            if let Some(packet) =
                self.codec.encode(publish.into()).filter(|it| it.len() <= self.negotiated.max_packet_bytes)
            {
                self.barrier.push(packet, session);
            }
        }
        self.sys.due_us.take_if(|_| !is_wanted);
        // An MQTT server sends no heartbeats, so their timer is free to wake an idle connection.
        session.set_heartbeats(if is_wanted { INTERVAL_US } else { 0 }, self.negotiated.lost_after_us);
    }
}
