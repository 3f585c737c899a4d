//! Defines how the shovels and upstreams of `Shovel` and `Federation` resources are declared in the broker, compared
//! with the spec, and deleted.
//!
//! Both are runtime parameters of the cluster.

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Feature, Inputs, InvalidSpec, Key, Listed, Listing, Request, Source,
    UriProblem, comparison::differing, management_request::path,
};
use crate::{
    api::v1alpha1::topology::{DeclaredQueue, FederationSpec, NameReference, Ownership, ShovelSpec},
    secrets::read_trimmed_values,
};

/// The URIs in a key of the link's Secret: one as a text, several as a list.
fn uris(inputs: &Inputs, secret: &NameReference, key: &'static str) -> Result<Value, InvalidSpec> {
    let problem = |problem| InvalidSpec::Uris { secret: secret.name.clone(), key, problem };
    let bytes =
        inputs.uris.and_then(|secret| secret.data.as_ref()?.get(key)).ok_or_else(|| problem(UriProblem::Missing))?;
    let text = read_trimmed_values::text(&bytes.0).ok_or_else(|| problem(UriProblem::NotUtf8))?;
    let uris: Vec<&str> = text.split([',', '\n']).map(str::trim).filter(|uri| !uri.is_empty()).collect();
    match uris.as_slice() {
        [] => Err(problem(UriProblem::Empty)),
        all if all.iter().any(|uri| !uri.contains("://")) => Err(problem(UriProblem::NotUris)),
        all if inputs.mark.is_some() && all.iter().any(|uri| is_localhost(uri)) => Err(problem(UriProblem::Localhost)),
        [one] => Ok(json!(one)),
        several => Ok(json!(several)),
    }
}

/// Such an end is local, but logs in by itself, as `guest` by default. So the permissions of the link's author do not
/// limit it. A port without a host is one of `localhost`.
fn is_localhost(uri: &str) -> bool {
    let authority = uri.split_once("://").and_then(|(_, rest)| rest.split(['/', '?']).next()).unwrap_or_default();
    let address = authority.rsplit('@').next().unwrap_or_default();
    address.starts_with(':') || address.split(':').next().is_some_and(|host| host.eq_ignore_ascii_case("localhost"))
}

/// As in RabbitMQ's operator, a field that is empty, 0 or false is not set.
fn compare(mut value: Value, row: Option<Value>, path: String) -> Comparison {
    if let Value::Object(keys) = &mut value {
        keys.retain(|_, it| !(it.is_null() || *it == "" || *it == 0 || *it == false || *it == json!({})));
    }
    let requests = vec![Request::put(path, json!({ "value": value }))];
    match row {
        Some(row) => Comparison::of_differences(differing(&row["value"], &value), requests),
        None => Comparison::Missing(requests),
    }
}

impl ShovelSpec {
    fn path(&self) -> String {
        path(&["parameters", "shovel", &self.vhost, &self.name])
    }
}

impl BrokerObject for ShovelSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn source(&self) -> Source<'_> {
        Source::Uris { secret: &self.uri_secret.name }
    }

    fn key(&self, _: &str) -> Key {
        Key::new(Listing::Shovels, &self.vhost, &[&self.name])
    }

    fn feature(&self) -> Option<Feature> {
        Some(Feature::Links)
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Shovels, Listing::Queues]
    }

    fn unsupported_field(&self, machine_version: u32) -> Option<&'static str> {
        (self.on_unroutable.is_some() && machine_version < 10).then_some("onUnroutable")
    }

    fn declared_queues(&self, inputs: &Inputs, is_own: &dyn Fn(&str) -> bool) -> Vec<DeclaredQueue> {
        let declared = |key: &'static str, queue: &Option<String>, is_predeclared: Option<bool>| {
            let name = queue.clone().filter(|name| !name.is_empty() && is_predeclared != Some(true))?;
            let uris = uris(inputs, &self.uri_secret, key).ok()?;
            let rest = uris.as_str().or(uris[0].as_str())?.split_once("://")?.1.split('?').next()?;
            let (authority, vhost) = rest.split_once('/').unwrap_or((rest, ""));
            let host = authority.rsplit('@').next()?.split(':').next()?.to_ascii_lowercase();
            let vhost = if vhost.is_empty() { "/".into() } else { percent_decode_str(vhost).decode_utf8().ok()? };
            is_own(&host).then(|| DeclaredQueue { vhost: vhost.into_owned(), name })
        };
        let source = declared("srcUri", &self.src_queue, self.src_predeclared);
        source.into_iter().chain(declared("destUri", &self.dest_queue, self.dest_predeclared)).collect()
    }

    /// The fields that are left out here are refused by the CRD, or can only have their default.
    fn compare(&self, inputs: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let value = json!({
            "src-uri": uris(inputs, &self.uri_secret, "srcUri")?,
            "dest-uri": uris(inputs, &self.uri_secret, "destUri")?,
            "ack-mode": self.ack_mode,
            "reconnect-delay": self.reconnect_delay,
            "src-queue": self.src_queue,
            "src-queue-args": self.src_queue_args,
            "src-predeclared": self.src_predeclared,
            "src-exchange": self.src_exchange,
            "src-exchange-key": self.src_exchange_key,
            "src-consumer-args": self.src_consumer_args,
            "src-consumer-name": self.src_consumer_name,
            "src-prefetch-count": self.src_prefetch_count,
            "dest-queue": self.dest_queue,
            "dest-queue-args": self.dest_queue_args,
            "dest-predeclared": self.dest_predeclared,
            "on-unroutable": self.on_unroutable,
            "dest-exchange": self.dest_exchange,
            "dest-exchange-key": self.dest_exchange_key,
            "dest-publish-properties": self.dest_publish_properties,
            "dest-add-forward-headers": self.dest_add_forward_headers,
            "dest-add-timestamp-header": self.dest_add_timestamp_header,
            "prefetch-count": self.prefetch_count,
            "add-forward-headers": self.add_forward_headers,
        });
        Ok(compare(value, listed.row(&self.key("")), self.path()))
    }

    fn deletion(&self, _: &str, _: &Value) -> Deletion {
        Deletion::By(vec![Request::delete(self.path())])
    }
}

impl FederationSpec {
    fn path(&self) -> String {
        path(&["parameters", "federation-upstream", &self.vhost, &self.name])
    }
}

impl BrokerObject for FederationSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn source(&self) -> Source<'_> {
        Source::Uris { secret: &self.uri_secret.name }
    }

    fn key(&self, _: &str) -> Key {
        Key::new(Listing::Upstreams, &self.vhost, &[&self.name])
    }

    fn feature(&self) -> Option<Feature> {
        Some(Feature::Links)
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Upstreams]
    }

    fn compare(&self, inputs: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let value = json!({
            "uri": uris(inputs, &self.uri_secret, "uri")?,
            "ack-mode": self.ack_mode,
            "reconnect-delay": self.reconnect_delay,
            "prefetch-count": self.prefetch_count,
            "trust-user-id": self.trust_user_id,
            "exchange": self.exchange,
            "queue": self.queue,
            "max-hops": self.max_hops,
            "expires": self.expires,
            "message-ttl": self.message_ttl,
            "queue-type": self.queue_type,
            "resource-cleanup-mode": self.resource_cleanup_mode,
        });
        Ok(compare(value, listed.row(&self.key("")), self.path()))
    }

    fn deletion(&self, _: &str, _: &Value) -> Deletion {
        Deletion::By(vec![Request::delete(self.path())])
    }

    fn forbidden_for_teams(&self) -> Option<String> {
        let why = "only objects in the cluster's namespace may set trustUserId: remove the field";
        (self.trust_user_id == Some(true)).then(|| why.to_owned())
    }
}
