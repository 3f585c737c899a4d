//! Defines how the virtual host of a `Vhost` resource, with its limits, is declared in the broker, compared with the
//! spec, and deleted.

use holdfast_admin::percent_encoded;
use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Feature, Inputs, InvalidSpec, Key, Listed, Listing, Request, Restriction,
    comparison::has_same_items,
    limits_conversion,
    management_request::path,
    queues::{counts_path, deletion_if_empty},
};
use crate::api::v1alpha1::topology::{Ownership, QueueType, VhostSpec};

impl BrokerObject for VhostSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn key(&self, _: &str) -> Key {
        Key::of_vhost(&self.name)
    }

    fn needs(&self, _: &str) -> Vec<Key> {
        Vec::new()
    }

    fn feature(&self) -> Option<Feature> {
        (self.default_queue_type == Some(QueueType::Stream)).then_some(Feature::Streams)
    }

    fn unsupported_field(&self, machine_version: u32) -> Option<&'static str> {
        let limits = self.limits.as_ref()?;
        (limits.stored_bytes.is_some() && machine_version < limits_conversion::WITH_QUOTAS)
            .then_some("limits.storedBytes")
            .or_else(|| limits_conversion::unsupported_rate(&limits.rates, machine_version))
    }

    fn keeps_messages(&self) -> bool {
        self.delete_if_empty
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Vhosts, Listing::VhostLimits]
    }

    fn restriction(&self, inputs: &Inputs) -> Option<Restriction> {
        Restriction::of_vhost(&self.name, limits_conversion::of_vhost(self.limits.as_ref(), inputs.team_limits))
    }

    fn compare(&self, inputs: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let row = listed.row(&self.key("")).unwrap_or_default();
        let queue_type = self.default_queue_type.map_or(json!("undefined"), |it| json!(it));
        // A request with tags would empty the description, which no spec has.
        let description = row["description"].as_str().unwrap_or_default();
        let mark = inputs.mark.filter(|mark| inputs.marks_vhost && !self.tags.iter().any(|tag| tag == mark));
        let tags = Vec::from_iter(self.tags.iter().map(String::as_str).chain(mark));
        let mut body = json!({ "description": description, "tags": tags, "default_queue_type": queue_type });
        let mut names = Vec::new();
        names.extend((!has_same_items(&row["tags"], &body["tags"])).then_some("tags"));
        names.extend((row["default_queue_type"] != queue_type).then_some("defaultQueueType"));
        let mut set_limits = None;
        // Tracing and limits are not a team's to change.
        if inputs.mark.is_none() {
            body["tracing"] = json!(self.tracing);
            names.extend(((row["tracing"] == true) != self.tracing).then_some("tracing"));
        }
        if inputs.mark.is_none() || inputs.team_limits.is_some() {
            let wanted = limits_conversion::of_vhost(self.limits.as_ref(), inputs.team_limits);
            set_limits = limits_conversion::request_for_vhost(&self.name, &wanted, listed);
            names.extend(set_limits.as_ref().map(|_| "limits"));
        }
        let requests = [Request::put(path(&["vhosts", &self.name]), body)].into_iter().chain(set_limits).collect();
        Ok(if row.is_null() { Comparison::Missing(requests) } else { Comparison::of_differences(names, requests) })
    }

    fn before_deletion(&self) -> Option<String> {
        self.delete_if_empty.then(|| counts_path(&["queues", &self.name]))
    }

    /// A virtual host cannot be deleted on a condition, but its queues can. Those that are replicated go first, so that
    /// no message is deleted that has been confirmed since they were counted.
    fn deletion(&self, _: &str, found: &Value) -> Deletion {
        let queues = found.as_array().into_iter().flatten();
        let replicated = queues.clone().filter(|it| it["durable"] == true && it["exclusive"] != true);
        let names = replicated.filter_map(|it| it["name"].as_str()).filter(|name| !name.starts_with("amq."));
        let vhost = percent_encoded(&self.name);
        let paths = names.map(|name| format!("/v1/queues/{vhost}/{}?if-empty=true", percent_encoded(name)));
        deletion_if_empty(queues, paths.chain([path(&["vhosts", &self.name])]).map(Request::delete).collect())
    }

    fn forbidden_for_teams(&self) -> Option<String> {
        let field = [("limits", self.limits.is_some()), ("tracing", self.tracing)].into_iter().find(|it| it.1)?.0;
        Some(format!("only objects in the cluster's namespace may set {field} of a virtual host: remove the field"))
    }
}
