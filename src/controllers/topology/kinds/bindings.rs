//! Defines how the AMQP binding of a `Binding` resource is found, declared and deleted in the broker.
//!
//! A binding is identified by all its fields, so it can be missing, but never differ from its spec.

use http::Method;
use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Inputs, InvalidSpec, Key, Listed, Listing, Request, management_request::path,
};
use crate::api::v1alpha1::topology::{BindingSpec, DestinationType, Ownership};

impl BindingSpec {
    /// The path of all bindings between its two ends, and then `more`.
    fn path(&self, more: &[&str]) -> String {
        let letter = if self.destination_type == DestinationType::Queue { "q" } else { "e" };
        path(&[&["bindings", &self.vhost, "e", &self.source, letter, &self.destination], more].concat())
    }

    /// The request that declares it, unless it is listed.
    pub(super) fn declaration(&self, listed: &Listed) -> Option<Request> {
        let body = json!({ "routing_key": self.routing_key, "arguments": self.arguments });
        listed.row(&self.key("")).is_none().then(|| Request {
            method: Method::POST,
            path: self.path(&[]),
            body: Some(body),
        })
    }
}

impl BrokerObject for BindingSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn key(&self, _: &str) -> Key {
        Listing::Bindings.key_of(&json!({
            "vhost": self.vhost, "source": self.source, "destination_type": self.destination_type,
            "destination": self.destination, "routing_key": self.routing_key, "arguments": self.arguments,
        }))
    }

    fn needs(&self, _: &str) -> Vec<Key> {
        let listing =
            if self.destination_type == DestinationType::Queue { Listing::Queues } else { Listing::Exchanges };
        vec![
            Key::of_vhost(&self.vhost),
            Key::new(Listing::Exchanges, &self.vhost, &[&self.source]),
            Key::new(listing, &self.vhost, &[&self.destination]),
        ]
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Bindings]
    }

    fn compare(&self, _: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        Ok(self.declaration(listed).map_or(Comparison::Same, |request| Comparison::Missing(vec![request])))
    }

    /// Only the cluster knows the hash of the arguments, which is in the path of a binding.
    fn before_deletion(&self) -> Option<String> {
        Some(self.path(&[]))
    }

    fn deletion(&self, _: &str, found: &Value) -> Deletion {
        let key = self.key("");
        let own = found.as_array().into_iter().flatten().filter(|row| Listing::Bindings.key_of(row) == key);
        let names = own.filter_map(|row| row["properties_key"].as_str());
        Deletion::By(names.map(|name| Request::delete(self.path(&[name]))).collect())
    }
}
