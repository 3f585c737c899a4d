//! Parses and validates the parameters `federation-upstream` and `federation-upstream-set`.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;

use super::json_fields::{DEFAULT_PREFETCH, DEFAULT_RECONNECT_DELAY, Fields, MAX_SECONDS};
use super::{InvalidParameter, parse};
use crate::link_config::{Transfer, Upstream};
use crate::uri::Uri;

/// A federation link never gives up, so a `reconnect-delay` of 0 means this.
const SOON: Duration = Duration::from_secs(1);

/// # Errors
/// A key is missing, unknown or has a wrong value.
pub fn upstream(json: &str) -> Result<Upstream, InvalidParameter> {
    let mut fields = Fields::of_value(parse(json)?)?;
    read(fields.uris("uri")?.into(), fields, "an upstream")
}

/// Checks a set by itself: its upstreams may be defined later.
///
/// # Errors
/// It is no list, or a key of an item is missing, unknown or has a wrong value.
pub fn check_set(set_json: &str) -> Result<(), InvalidParameter> {
    items(set_json)?.into_iter().try_for_each(|(_, item)| read(Arc::default(), item, "an item of a set").map(drop))
}

/// The upstreams of a set by their names, each with what its item replaces. Those that do not exist are left out.
///
/// # Errors
/// The set or one of its upstreams is not valid.
pub fn upstreams_of_set<'a>(
    set_json: &str,
    upstream_json: &dyn Fn(&str) -> Option<&'a str>,
) -> Result<Vec<(String, Upstream)>, InvalidParameter> {
    let mut upstreams = Vec::new();
    // Items of one upstream share its URIs.
    let mut known: BTreeMap<String, (Arc<[Uri]>, Fields)> = BTreeMap::new();
    for (name, item) in items(set_json)? {
        let Some(json) = upstream_json(&name) else { continue };
        let (uris, mut fields) = match known.entry(name.clone()) {
            Entry::Occupied(entry) => entry.get().clone(),
            Entry::Vacant(entry) => {
                let mut fields = Fields::of_value(parse(json)?)?;
                // An item cannot replace the URIs, which are dialled with the permissions of the upstream's author.
                entry.insert((fields.uris("uri")?.into(), fields)).clone()
            }
        };
        fields.replace(item);
        upstreams.push((name, read(uris, fields, "an item of a set")?));
    }
    Ok(upstreams)
}

fn items(set_json: &str) -> Result<Vec<(String, Fields)>, InvalidParameter> {
    let wrong = || InvalidParameter::new("a set must be a list of objects, each with the key `upstream`");
    let Json::Array(items) = parse(set_json)? else { return Err(wrong()) };
    let item = |item| {
        let mut fields = Fields::of(item).ok_or_else(wrong)?;
        Ok((fields.name("upstream")?.ok_or_else(wrong)?, fields))
    };
    items.into_iter().map(item).collect()
}

fn read(uris: Arc<[Uri]>, mut fields: Fields, what: &str) -> Result<Upstream, InvalidParameter> {
    let delay = fields.seconds("reconnect-delay")?.unwrap_or(DEFAULT_RECONNECT_DELAY);
    let upstream = Upstream {
        uris,
        exchange: fields.name("exchange")?,
        queue: fields.name("queue")?,
        transfer: Transfer {
            ack_mode: fields.ack_mode()?,
            prefetch: fields.prefetch("prefetch-count")?.unwrap_or(DEFAULT_PREFETCH),
            reconnect_delay: Some(if delay.is_zero() { SOON } else { delay }),
        },
        consumer_tag: fields.name("consumer-tag")?,
        max_hops: fields.capped("max-hops", i16::MAX.cast_unsigned())?.unwrap_or(1),
        // No queue can expire after 0 ms. Some tools write 0 for a key that is not set.
        expires_ms: fields.number("expires", 0, MAX_SECONDS * 1000)?.filter(|ms| *ms > 0),
        message_ttl_ms: fields.number("message-ttl", 0, MAX_SECONDS * 1000)?,
        trusts_user_id: fields.flag("trust-user-id")?.unwrap_or_default(),
        queue_type: fields.word("queue-type", &["classic", "quorum"])?.map(str::to_owned),
        keeps_resources: fields.word("resource-cleanup-mode", &["default", "never"])? == Some("never"),
    };
    // These only tune how RabbitMQ's links make their calls, and RabbitMQ itself ignores the last.
    fields.flag("bind-nowait")?;
    fields.word("channel-use-mode", &["multiple", "single"])?;
    fields.text("ha-policy")?;
    fields.finish(what).map(|()| upstream)
}
