//! Selects which definitions (users, queues, policies and so on) a migration imports from RabbitMQ.
//!
//! Objects that exist in the new cluster are never replaced. So nobody is locked out, and a second run does not undo
//! changes made after the first.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use super::formatting::{Name, items, text};
use super::inventory::ClusterInventory;

/// The lists of definitions, each with the fields by which an object is compared with one that exists. The broker
/// itself compares exchanges, queues and bindings. A virtual host is always sent, since every cluster has `/`.
pub const LISTS: [(&str, &[&str]); 10] = [
    ("vhosts", &[]),
    ("users", &["password_hash", "tags"]),
    ("permissions", &PATTERNS),
    ("topic_permissions", &["write", "read"]),
    ("parameters", &["value"]),
    ("policies", &["pattern", "apply-to", "priority", "definition"]),
    ("exchanges", &[]),
    ("queues", &[]),
    ("bindings", &[]),
    ("global_parameters", &["value"]),
];
const PATTERNS: [&str; 3] = ["configure", "write", "read"];
/// Global parameters that describe the old cluster itself.
const OF_THE_OLD_CLUSTER: [&str; 3] = ["cluster_name", "internal_cluster_id", "imported_definition_hash_value"];

/// What becomes of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportDecision {
    /// It is imported, or the new cluster has an equal one.
    Copied,
    /// The new cluster keeps another one of this name.
    Kept,
    /// The permissions of the user who migrates, which the shovels need.
    Widened,
    /// Nobody would ever end it in the new cluster, where it would fill up.
    AutoDelete,
    /// A federation link of another cluster has made it.
    OfFederation,
    /// RabbitMQ's `guest`, whose well-known password is harmless only there: it cannot log in from other hosts.
    Guest,
}

pub struct Selection {
    /// What is sent to the new cluster.
    pub definitions: Json,
    /// Bindings and permissions that are left out with their queue, exchange or user are not here.
    pub fates: Vec<(Name, ImportDecision)>,
}

/// Why a queue or exchange is left out, if it is.
pub fn left_out(list: &str, object: &Json) -> Option<ImportDecision> {
    match list {
        "queues" | "exchanges" if object["arguments"]["x-internal-purpose"] == "federation" => {
            Some(ImportDecision::OfFederation)
        }
        "queues" if object["auto_delete"] == true => Some(ImportDecision::AutoDelete),
        _ => None,
    }
}

impl Selection {
    pub fn of(inventory: &ClusterInventory) -> Self {
        let mut selection = Self { definitions: json!({}), fates: Vec::new() };
        let mut missing = BTreeSet::new();
        for (list, compared) in LISTS {
            let present = items(&inventory.new_definitions[list]).iter().filter(|_| !compared.is_empty());
            let present: BTreeMap<Name, &Json> = present.map(|object| (Name::of(list, object), object)).collect();
            let mut sent = Vec::new();
            for object in chosen(inventory, list) {
                if needs(list, object).iter().any(|needed| missing.contains(needed)) {
                    continue;
                }
                let name = Name::of(list, object);
                let fate = if let Some(fate) = left_out(list, object) {
                    missing.insert(name.clone());
                    fate
                } else if let Some(present) = present.get(&name) {
                    if compared.iter().all(|key| present[*key] == object[*key]) {
                        ImportDecision::Copied
                    } else {
                        ImportDecision::Kept
                    }
                } else if list == "users" && object["name"] == "guest" {
                    missing.insert(name.clone());
                    ImportDecision::Guest
                } else if list == "permissions" && object["user"] == inventory.new_user.as_str() {
                    if PATTERNS.iter().all(|key| object[*key] == ".*") {
                        ImportDecision::Copied
                    } else {
                        ImportDecision::Widened
                    }
                } else {
                    sent.push(object.clone());
                    ImportDecision::Copied
                };
                selection.fates.push((name, fate));
            }
            if list == "permissions" {
                let user = &inventory.new_user;
                let all =
                    |vhost| json!({ "vhost": vhost, "user": user, "configure": ".*", "write": ".*", "read": ".*" });
                sent.extend(
                    inventory.vhosts().into_iter().map(all).filter(|it| !present.contains_key(&Name::of(list, it))),
                );
            }
            selection.definitions[list] = sent.into();
        }
        selection
    }
}

/// The objects of a list that belong to the chosen virtual hosts.
pub fn chosen<'a>(inventory: &'a ClusterInventory, list: &'a str) -> impl Iterator<Item = &'a Json> {
    let permissions = inventory.chosen(&inventory.definitions["permissions"]);
    let users: BTreeSet<&str> = permissions.map(|permission| text(permission, "user")).collect();
    items(&inventory.definitions[list]).iter().filter(move |object| match (list, text(object, "name")) {
        ("vhosts", name) => inventory.includes(name),
        ("users", name) => inventory.only.is_empty() || users.contains(name),
        ("global_parameters", name) => inventory.only.is_empty() && !OF_THE_OLD_CLUSTER.contains(&name),
        _ => inventory.includes(text(object, "vhost")),
    })
}

/// The objects without which this one cannot be imported.
fn needs(list: &str, object: &Json) -> Vec<Name> {
    let end = |kind, key| Name::in_vhost(kind, text(object, "vhost"), text(object, key));
    match (list, text(object, "destination_type")) {
        ("bindings", "exchange") => vec![end("exchanges", "source"), end("exchanges", "destination")],
        ("bindings", _) => vec![end("exchanges", "source"), end("queues", "destination")],
        ("permissions" | "topic_permissions", _) => vec![Name::global("users", text(object, "user"))],
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permission(vhost: &str, user: &str, pattern: &str) -> Json {
        json!({ "vhost": vhost, "user": user, "configure": pattern, "write": pattern, "read": pattern })
    }

    fn survey() -> ClusterInventory {
        let definitions = json!({
            "vhosts": [{ "name": "/" }, { "name": "shop" }, { "name": "closed" }],
            "users": [{ "name": "admin", "password_hash": "old" }, { "name": "app" }, { "name": "idle" }],
            "permissions": [permission("/", "admin", ""), permission("shop", "admin", "^a"), permission("shop", "app", "^a")],
            "global_parameters": [{ "name": "cluster_name", "value": "rabbit" }, { "name": "own", "value": 1 }],
            "queues": [{ "vhost": "/", "name": "work" }, { "vhost": "/", "name": "events", "auto_delete": true }],
            "bindings": [
                { "vhost": "/", "source": "x", "destination": "work", "destination_type": "queue" },
                { "vhost": "/", "source": "x", "destination": "events", "destination_type": "queue" },
                { "vhost": "/", "source": "x", "destination": "events", "destination_type": "exchange" },
            ],
        });
        let new_definitions = json!({ "users": [{ "name": "admin", "password_hash": "new" }], "permissions": [permission("/", "admin", ".*")] });
        ClusterInventory { definitions, new_definitions, new_user: "admin".into(), ..ClusterInventory::default() }
    }

    #[test]
    fn the_user_who_migrates_stays_and_can_enter_every_vhost() {
        let sent = Selection::of(&survey()).definitions;
        assert_eq!(sent["users"], json!([{ "name": "app" }, { "name": "idle" }]));
        let expected =
            [permission("shop", "app", "^a"), permission("closed", "admin", ".*"), permission("shop", "admin", ".*")];
        assert_eq!(sent["permissions"], json!(expected));
    }

    #[test]
    fn the_name_of_the_cluster_and_auto_delete_queues_are_left_out() {
        let inventory = survey();
        let (sent, bindings) = (Selection::of(&inventory).definitions, &inventory.definitions["bindings"]);
        assert_eq!(sent["global_parameters"], json!([{ "name": "own", "value": 1 }]));
        assert_eq!(sent["queues"], json!([{ "vhost": "/", "name": "work" }]));
        assert_eq!(sent["bindings"], json!([bindings[0], bindings[2]]));
    }

    #[test]
    fn guest_does_not_come_to_a_cluster_that_has_none() {
        let mut inventory = survey();
        inventory.definitions =
            json!({ "users": [{ "name": "guest" }], "permissions": [permission("/", "guest", ".*")] });
        let sent = Selection::of(&inventory).definitions;
        assert_eq!((&sent["users"], &sent["permissions"]), (&json!([]), &json!([])));
    }

    #[test]
    fn one_vhost_brings_only_its_own_users() {
        let sent = Selection::of(&ClusterInventory { only: ["shop".to_owned()].into(), ..survey() }).definitions;
        assert_eq!((&sent["vhosts"], &sent["users"]), (&json!([{ "name": "shop" }]), &json!([{ "name": "app" }])));
        assert_eq!((&sent["queues"], &sent["global_parameters"]), (&json!([]), &json!([])));
    }
}
