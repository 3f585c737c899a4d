//! Reads and extends the headers that record which brokers a federated message or binding has passed through.
//!
//! The headers are `x-received-from` and `x-bound-from`. Each is a list of tables, with the newest hop first.

use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, Properties};

use crate::link_behavior::Peer;

pub(super) const RECEIVED_FROM: &str = "x-received-from";
pub(super) const BOUND_FROM: &str = "x-bound-from";

/// A virtual host of a cluster. Nothing is federated to a site where it has been.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Site {
    /// `None` for a broker that does not tell its name.
    pub(super) cluster_name: Option<String>,
    pub(super) vhost: String,
}

impl Site {
    pub(super) fn of(peer: &Peer<'_>) -> Site {
        let name = peer.properties.get("cluster_name");
        let cluster_name = name.as_ref().and_then(FieldValue::as_text).map(str::to_owned);
        Site { cluster_name, vhost: peer.uri.vhost().to_owned() }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (&'static str, FieldValue)> {
        let name = self.cluster_name.as_deref().map(|name| ("cluster-name", FieldValue::text(name)));
        name.into_iter().chain([("vhost", FieldValue::text(&self.vhost))])
    }

    pub(super) fn is_in(&self, trail: &[FieldValue]) -> bool {
        let is_here = |stop| self.entries().all(|(key, value)| field(stop, key) == Some(value));
        self.cluster_name.is_some() && trail.iter().any(is_here)
    }
}

/// The stops of a trail. A value that is not a list is no trail.
pub(super) fn hops(table: &FieldTable, key: &str) -> Vec<FieldValue> {
    match table.get(key) {
        Some(FieldValue::Array(stops)) => stops.iter().collect(),
        _ => Vec::new(),
    }
}

pub(super) fn field(stop: &FieldValue, key: &str) -> Option<FieldValue> {
    match stop {
        FieldValue::Table(stop) => stop.get(key),
        _ => None,
    }
}

/// `table` with a trail of `newest` and the `earlier` stops.
pub(super) fn extended(
    table: &FieldTable,
    key: &'static str,
    newest: FieldTable,
    earlier: Vec<FieldValue>,
) -> FieldTable {
    let stops = FieldArray::from_values([FieldValue::Table(newest)].into_iter().chain(earlier));
    with(table, key, FieldValue::Array(stops))
}

pub(super) fn with(table: &FieldTable, key: &'static str, value: FieldValue) -> FieldTable {
    // Only a key that is too long fails, and this one is a literal.
    table.with(key, value).unwrap_or_else(|_| table.clone())
}

pub(super) fn headers_of(properties: &Properties) -> FieldTable {
    properties.headers().ok().flatten().unwrap_or_default()
}

/// The properties with other headers, and without the `user-id` unless the upstream is trusted to have checked it.
pub(super) fn arriving(properties: &Properties, headers: FieldTable, trusts_user_id: bool) -> Properties {
    if !trusts_user_id
        && properties.user_id().is_some()
        && let Ok(view) = properties.view()
    {
        return BasicProperties { headers: Some(headers), user_id: None, ..view }.encode();
    }
    properties.with_headers(Some(&headers))
}
