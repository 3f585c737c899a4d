//! Applies the limits and permissions that are embedded in a user's JSON object, in `PUT /api/users/{name}` or in a
//! definitions file.

use std::collections::BTreeMap;

use holdfast_engine::admin::{ManagementAction, PermissionRecord};
use holdfast_machines::meta::{Limits, NewUser, Pattern};
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use crate::Management;
use crate::responses::errors::Refusal;
use crate::users::limits_and_topic_permissions::{limits_json, user_limits_from};

#[derive(Deserialize)]
pub(crate) struct UserExtras {
    #[serde(default)]
    limits: Json,
    /// Patterns by virtual host.
    #[serde(default)]
    permissions: Json,
    /// An empty list removes them.
    #[serde(default)]
    scram_verifiers: Json,
}

/// What changes together with a user.
#[derive(Default)]
pub(crate) struct UserChanges {
    removes_verifiers: bool,
    limits: Option<Limits>,
    pub(crate) permissions: Vec<PermissionRecord>,
}

#[derive(Deserialize)]
struct Patterns {
    configure: String,
    write: String,
    read: String,
}

impl UserExtras {
    /// The virtual hosts that the permissions name.
    pub(crate) fn vhosts(&self) -> Vec<String> {
        self.permissions.as_object().into_iter().flat_map(Map::keys).cloned().collect()
    }

    /// Returns the changes that follow the user's own. Limits and permissions that are not named stay.
    pub(crate) fn changes(
        self,
        user: &str,
        limits_before: Option<&Limits>,
        has_vhost: impl Fn(&str) -> bool,
    ) -> Result<UserChanges, Refusal> {
        let removes_verifiers = self.scram_verifiers.as_array().is_some_and(Vec::is_empty);
        let mut changes = UserChanges { removes_verifiers, ..UserChanges::default() };
        let named = fields("limits", self.limits)?;
        if !named.is_empty() {
            let mut all = fields("limits", limits_before.map(limits_json).unwrap_or_default())?;
            all.extend(named);
            changes.limits = Some(user_limits_from(&all)?);
        }
        let permissions = BTreeMap::<String, Patterns>::deserialize(fields("permissions", self.permissions)?);
        let permissions = permissions.map_err(|error| Refusal::bad(format!("`permissions`: {error}")))?;
        for (vhost, Patterns { configure, write, read }) in permissions {
            if !has_vhost(&vhost) {
                return Err(Refusal::bad(format!("`permissions`: there is no vhost '{vhost}'")));
            }
            // The user must not be changed if its permissions will be refused.
            for pattern in [&configure, &write, &read] {
                Pattern::bounded(pattern).map_err(|why| Refusal::bad(format!("`permissions`: {why}")))?;
            }
            let user = user.to_owned();
            changes.permissions.push(PermissionRecord { vhost, user, configure, write, read });
        }
        Ok(changes)
    }
}

/// Older exports of RabbitMQ have `[]` for an empty object.
fn fields(name: &str, value: Json) -> Result<Map<String, Json>, Refusal> {
    match value {
        Json::Object(fields) => Ok(fields),
        Json::Null => Ok(Map::new()),
        Json::Array(items) if items.is_empty() => Ok(Map::new()),
        _ => Err(Refusal::bad(format!("`{name}` must be an object"))),
    }
}

impl Management {
    /// Creates or replaces a user, and then makes the changes of [`UserExtras::changes`].
    pub(crate) async fn put_user(&self, user: NewUser, extras: UserChanges) -> Result<(), Refusal> {
        let limits = extras.limits.map(|limits| ManagementAction::SetUserLimits { user: user.name.clone(), limits });
        let put = match extras.removes_verifiers {
            true => ManagementAction::PutUserWithoutVerifiers(user),
            false => ManagementAction::PutUser(user),
        };
        self.change(put).await?;
        if let Some(limits) = limits {
            self.change(limits).await?;
        }
        for permission in extras.permissions {
            self.change(ManagementAction::SetPermissions(permission)).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_bad_pattern_is_refused_before_anything_changes() {
        for (pattern, is_taken) in [("^a", true), ("", true), ("(", false), ("(.?){9000}x", false)] {
            let body = json!({ "permissions": { "/": { "configure": "", "write": pattern, "read": "" } } });
            let extras: UserExtras = serde_json::from_value(body).unwrap();
            assert_eq!(extras.changes("u", None, |_| true).is_ok(), is_taken, "{pattern}");
        }
    }
}
