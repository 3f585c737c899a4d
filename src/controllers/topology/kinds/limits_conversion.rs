//! Converts the limits in the Kubernetes spec of a virtual host or user to the format of the broker's management API.

use serde_json::{Value, json};

use super::{Key, Listed, Listing, Request, comparison::differing, management_request::path};
use crate::{
    api::v1alpha1::topology::{Rates, UserLimits, VhostLimits},
    formats::quantity::quantity_bytes,
};

/// The machine version of the first release with quotas.
pub const WITH_QUOTAS: u32 = 11;
/// The same for the limits of bytes read and of new producers.
pub const WITH_CLIENT_QUOTAS: u32 = 14;

/// A limit's name in the management API, and its value in a spec.
type NamedLimit = (&'static str, Option<i64>);

fn bytes(quantity: Option<&str>) -> Option<i64> {
    quantity_bytes(quantity?).map(|bytes| bytes as i64)
}

fn named_rates(rates: &Rates) -> [NamedLimit; 3] {
    [
        ("max-publish-bytes-per-second", bytes(rates.publish_bytes_per_second.as_deref())),
        ("max-publish-messages-per-second", rates.publish_messages_per_second.map(i64::from)),
        ("max-read-bytes-per-second", bytes(rates.read_bytes_per_second.as_deref())),
    ]
}

/// A later value replaces an earlier one. A negative number means no limit.
fn as_listed(named: impl Iterator<Item = NamedLimit>) -> Value {
    let set: std::collections::BTreeMap<_, _> = named.filter_map(|(name, limit)| Some((name, limit?))).collect();
    set.into_iter().filter(|(_, limit)| *limit >= 0).collect()
}

/// Each of a `Vhost`'s own limits wins over that of its team.
pub fn of_vhost(own: Option<&VhostLimits>, of_team: Option<&VhostLimits>) -> Value {
    as_listed(of_team.into_iter().chain(own).flat_map(|limits| {
        let named = [
            ("max-connections", limits.connections.map(i64::from)),
            ("max-queues", limits.queues.map(i64::from)),
            ("max-stored-bytes", bytes(limits.stored_bytes.as_deref())),
        ];
        named.into_iter().chain(named_rates(&limits.rates))
    }))
}

pub(super) fn of_user(limits: Option<&UserLimits>) -> Value {
    as_listed(limits.into_iter().flat_map(|limits| {
        let named = [
            ("max-connections", limits.connections.map(i64::from)),
            ("max-channels", limits.channels.map(i64::from)),
            ("max-new-producers-per-second", limits.new_producers_per_second.map(i64::from)),
        ];
        named.into_iter().chain(named_rates(&limits.rates))
    }))
}

/// None if the virtual host has exactly these limits.
pub fn request_for_vhost(vhost: &str, wanted: &Value, listed: &Listed) -> Option<Request> {
    let present = listed.row(&Key::new(Listing::VhostLimits, vhost, &[])).unwrap_or_default();
    let request = || Request::put(path(&["parameters", "vhost-limits", vhost, "limits"]), json!({ "value": wanted }));
    (!differing(&present["value"], wanted).is_empty()).then(request)
}

/// The name of a field that is set, and that brokers of this version lack.
pub fn unsupported_rate(rates: &Rates, machine_version: u32) -> Option<&'static str> {
    let fields = [
        (rates.publish_bytes_per_second.is_some(), "limits.publishBytesPerSecond", WITH_QUOTAS),
        (rates.publish_messages_per_second.is_some(), "limits.publishMessagesPerSecond", WITH_QUOTAS),
        (rates.read_bytes_per_second.is_some(), "limits.readBytesPerSecond", WITH_CLIENT_QUOTAS),
    ];
    fields.into_iter().find(|(is_set, _, since)| *is_set && machine_version < *since).map(|(_, name, _)| name)
}
