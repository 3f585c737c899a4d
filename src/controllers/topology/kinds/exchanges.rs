//! Defines how the exchange of an `Exchange` resource is declared in the broker, compared with the spec, and deleted.

use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Inputs, InvalidSpec, Key, Listed, Listing, Request, Routes,
    management_request::path,
    queues::{counts_path, deletion_if_empty},
};
use crate::api::v1alpha1::topology::{ExchangeSpec, Ownership};

/// The name of the queue with an exchange's delayed messages begins with this.
pub(super) const DELAYED: &str = "amq.delayed.";

impl BrokerObject for ExchangeSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn key(&self, _: &str) -> Key {
        Key::new(Listing::Exchanges, &self.vhost, &[&self.name])
    }

    fn keeps_messages(&self) -> bool {
        self.delete_if_empty
    }

    fn parts(&self, _: &Routes) -> Vec<Key> {
        vec![self.key(""), Key::of_queue(&self.vhost, &format!("{DELAYED}{}", self.name))]
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Exchanges]
    }

    fn compare(&self, _: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let Self { name, vhost, exchange_type, durable, auto_delete, arguments, .. } = self;
        let key = self.key("");
        let Some(row) = listed.row(&key) else {
            let body = json!({ "type": exchange_type, "durable": durable, "auto_delete": auto_delete, "arguments": arguments });
            return Ok(Comparison::Missing(vec![Request::put(path(&["exchanges", vhost, name]), body)]));
        };
        let flags = Comparison::of_immutable(
            &key,
            &json!({ "type": row["type"], "durable": row["durable"], "autoDelete": row["auto_delete"] }),
            &json!({ "type": exchange_type, "durable": durable, "autoDelete": auto_delete }),
        );
        Ok(flags.or_else(|| Comparison::of_immutable(&key, &row["arguments"], &json!(arguments))))
    }

    /// Delayed messages wait in a queue that is deleted with their exchange. The type in the spec does not tell whether
    /// there is one, since it may have been edited.
    fn before_deletion(&self) -> Option<String> {
        self.delete_if_empty.then(|| counts_path(&["queues", &self.vhost]))
    }

    fn deletion(&self, _: &str, found: &Value) -> Deletion {
        // The exchanges that every virtual host has can be adopted, but not deleted.
        if self.name.starts_with("amq.") {
            return Deletion::By(Vec::new());
        }
        let request = Request::delete(path(&["exchanges", &self.vhost, &self.name]));
        let delayed = format!("{DELAYED}{}", self.name);
        deletion_if_empty(
            found.as_array().into_iter().flatten().filter(|queue| queue["name"] == delayed),
            vec![request],
        )
    }
}
