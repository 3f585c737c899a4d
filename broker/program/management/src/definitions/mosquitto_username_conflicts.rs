//! Detects name conflicts between MQTT users imported from Mosquitto's files and the cluster's existing users.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use holdfast_access::MQTT_ONLY_TAG;
use serde_json::{Value as Json, json};

use crate::Management;
use crate::definitions::lazy_parser::Definitions;
use crate::definitions::object_parser::read;
use crate::responses::errors::Refusal;
use crate::users::vhosts_users_permissions::UserBody;

const ADMINISTRATOR: &str = "administrator";
const LOOKUPS_AT_ONCE: usize = 100;

/// The existing users whom a file would restrict to MQTT.
#[derive(Default)]
pub(super) struct NameClashes {
    /// The import leaves them and their permissions alone, since nobody might be left to undo it.
    pub administrators: BTreeSet<String>,
    others: BTreeSet<String>,
}

impl NameClashes {
    pub async fn find(definitions: &Definitions, management: &Management) -> Result<Self, Refusal> {
        let has = |tags: &[String], tag: &str| tags.iter().any(|it| it == tag);
        let mut clashes = Self::default();
        for batch in definitions.batches("users", LOOKUPS_AT_ONCE) {
            let mut devices = Vec::from_iter(batch.iter().filter_map(|it| read::<UserBody>(it).ok()));
            devices.retain(|it| it.tags().is_ok_and(|tags| has(&tags, MQTT_ONLY_TAG) && !has(&tags, ADMINISTRATOR)));
            let lookups = Vec::from_iter(devices.iter().map(|it| management.user(&it.name)));
            let existing = try_join_all(lookups).await?;
            for old in existing.into_iter().flatten().filter(|it| !has(&it.tags, MQTT_ONLY_TAG)) {
                let names =
                    if has(&old.tags, ADMINISTRATOR) { &mut clashes.administrators } else { &mut clashes.others };
                names.insert(old.name);
            }
            tokio::task::yield_now().await;
        }
        Ok(clashes)
    }

    pub fn check(&self, kind: &str, object: &Json) -> Result<(), Refusal> {
        let name = match kind {
            "users" => &object["name"],
            "permissions" | "topic_permissions" => &object["user"],
            _ => return Ok(()),
        };
        let Some(name) = name.as_str().filter(|name| self.administrators.contains(*name)) else { return Ok(()) };
        Err(Refusal::bad(format!(
            "'{name}' is an administrator, and the file would replace it by a user with the tag {MQTT_ONLY_TAG}: rename one of them"
        )))
    }

    pub fn warnings(&self) -> impl Iterator<Item = Json> {
        self.others.iter().map(|name| {
            let reason = format!("the file replaces user '{name}' by one who can connect only over MQTT");
            json!({ "kind": "users", "name": name, "reason": reason })
        })
    }
}
