//! Ensures that a partly rejected import of definitions never gives a user more access than intended.
//!
//! Limits and topic permissions are imported before the permissions that they restrict. If one is rejected, its user
//! gains no access.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_access::LoopbackUsers;
use holdfast_engine::admin::{ManagementAction, NameSelector, PermissionRecord};
use holdfast_machines::meta::{AclSet, KafkaAccessCommand, TopicPermission};
use serde_json::{Value as Json, json};

use crate::Management;
use crate::definitions::lazy_parser::Definitions;
use crate::definitions::object_parser::has_list;
use crate::responses::errors::Refusal;
use crate::settings::parameters::VHOST_LIMITS;

/// `^$` would still match an empty routing key.
const NOTHING: &str = r"[^\s\S]";

/// Whom a rejected object was meant for. Where it does not say, it may be anybody.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Scope {
    user: Option<String>,
    vhost: Option<String>,
}

struct Rejection {
    /// Where the first such object is in the file.
    place: String,
    /// Those that its topic permissions name.
    exchanges: BTreeSet<String>,
    /// Whether the file has permissions that are left out because of it.
    withholds_permissions: bool,
}

impl Rejection {
    fn at(place: &str) -> Self {
        Self { place: place.to_owned(), exchanges: BTreeSet::new(), withholds_permissions: false }
    }
}

/// The users, limits and topic permissions that an import has rejected so far.
#[derive(Default)]
pub(super) struct RejectedRestrictions(BTreeMap<Scope, Rejection>);

/// Whether the `new` pattern evidently allows no more than the `old` one.
fn is_within(new: &str, old: &str) -> bool {
    new == old || old == ".*" || ["", "^$", NOTHING].contains(&new)
}

pub(super) fn is_vhost_limits(parameter: &Json) -> bool {
    parameter["component"] == VHOST_LIMITS
}

fn withheld(place: &str) -> Refusal {
    Refusal::bad(format!(
        "left out, since it could grant too much without {place}, which was rejected: correct that first"
    ))
}

impl RejectedRestrictions {
    /// Called for each rejected object, and with `null` for a whole list.
    pub fn record(&mut self, kind: &str, place: &str, object: &Json) {
        let field = |key: &str| object[key].as_str().map(str::to_owned);
        let scope = match kind {
            // An existing user of that name keeps its password, and lacks the file's tags and limits.
            "users" if object["name"].is_string() => Scope { user: field("name"), vhost: None },
            "topic_permissions" | "permissions" => Scope { user: field("user"), vhost: field("vhost") },
            "parameters" if is_vhost_limits(object) => Scope { user: None, vhost: field("vhost") },
            _ => return,
        };
        let entry = self.0.entry(scope);
        if kind == "permissions" {
            entry.and_modify(|it| it.withholds_permissions = true);
        } else {
            entry.or_insert_with(|| Rejection::at(place)).exchanges.extend(field("exchange"));
        }
    }

    /// A name that neither the file nor the cluster has may be mistyped, so its topic permission may be meant for any other.
    pub async fn widen_unknown_names(
        &mut self,
        definitions: &Definitions,
        management: &Management,
    ) -> Result<(), Refusal> {
        if self.0.is_empty() {
            return Ok(());
        }
        let names_in = |list| -> BTreeSet<String> {
            definitions.batches(list, 1).flatten().filter_map(|it| it["name"].as_str().map(str::to_owned)).collect()
        };
        let (users, vhosts) = (names_in("users"), names_in("vhosts"));
        let mut wider = Vec::new();
        for (scope, Rejection { place, .. }) in &self.0 {
            let Scope { user: Some(user), vhost: Some(vhost) } = scope else { continue };
            let access = management.access_of(NameSelector::named(user), NameSelector::named(vhost)).await?;
            let user = (users.contains(user) || !access.users.is_empty()).then(|| user.clone());
            let vhost = (vhosts.contains(vhost) || !access.vhosts.is_empty()).then(|| vhost.clone());
            wider.push((Scope { user, vhost }, Rejection::at(place)));
        }
        for (scope, rejection) in wider {
            self.0.entry(scope).or_insert(rejection);
        }
        Ok(())
    }

    fn place_of(&self, user: Option<&str>, vhost: Option<&str>) -> Option<&str> {
        let scope = Scope { user: user.map(str::to_owned), vhost: vhost.map(str::to_owned) };
        self.0.get(&scope).map(|it| it.place.as_str())
    }

    fn place_concerning(&self, user: &str, vhost: &str) -> Option<&str> {
        let scopes = [(Some(user), None), (Some(user), Some(vhost)), (None, Some(vhost)), (None, None)];
        scopes.into_iter().find_map(|(user, vhost)| self.place_of(user, vhost))
    }

    /// After a rejection, a user's permissions can only shrink.
    pub async fn set_permissions(&self, new: PermissionRecord, management: &Management) -> Result<(), Refusal> {
        if let Some(place) = self.place_concerning(&new.user, &new.vhost) {
            let old = management
                .access_of(NameSelector::named(&new.user), NameSelector::named(&new.vhost))
                .await?
                .permissions
                .pop();
            let shrinks = old.is_some_and(|old| {
                is_within(&new.configure, &old.configure)
                    && is_within(&new.write, &old.write)
                    && is_within(&new.read, &old.read)
            });
            if !shrinks {
                return Err(withheld(place));
            }
        }
        management.change(ManagementAction::SetPermissions(new)).await
    }

    /// So can its Kafka ACLs.
    pub async fn set_acls(
        &self,
        vhost: String,
        user: String,
        acls: AclSet,
        management: &Management,
    ) -> Result<(), Refusal> {
        if let Some(place) = self.place_concerning(&user, &vhost) {
            let old = management.acls_in(&vhost, &user).await?.map(|it| it.acls).unwrap_or_default();
            if !acls.iter().all(|acl| old.contains(&acl)) {
                return Err(withheld(place));
            }
        }
        management.change_kafka_access(KafkaAccessCommand::ReplaceAcls { vhost, user, acls, is_managed: None }).await
    }

    /// So can the topic permissions of a rejected user.
    pub async fn set_topic_permission(&self, new: TopicPermission, management: &Management) -> Result<(), Refusal> {
        if let Some(place) = self.place_of(Some(&new.user), None) {
            let access = management.access_of(NameSelector::named(&new.user), NameSelector::named(&new.vhost)).await?;
            let old = access.topic_permissions.iter().find(|it| it.exchange == new.exchange);
            if old.is_some_and(|old| !(is_within(&new.write, &old.write) && is_within(&new.read, &old.read))) {
                return Err(withheld(place));
            }
        }
        management.change(ManagementAction::SetTopicPermission(new)).await
    }

    /// No topic permission means all topics. So if a user has permissions already, or may get them from another file, a
    /// rejected first topic permission is replaced by one that allows nothing. Returns a warning for each.
    pub async fn deny_topics(&self, spared: &BTreeSet<String>, management: &Management) -> Result<Vec<Json>, Refusal> {
        let mut warnings = Vec::new();
        for (scope, Rejection { place, exchanges, withholds_permissions }) in &self.0 {
            let Scope { user: Some(user), vhost: Some(vhost) } = scope else { continue };
            let access = management.access_of(NameSelector::named(user), NameSelector::named(vhost)).await?;
            if spared.contains(user) || (*withholds_permissions && access.permissions.is_empty()) {
                continue;
            }
            for exchange in exchanges {
                if access.topic_permissions.iter().any(|it| it.exchange == *exchange) {
                    continue;
                }
                let reason = format!(
                    "user '{user}' may use no topic of exchange '{exchange}' in vhost '{vhost}', since {place} was rejected: \
                     set a valid topic permission"
                );
                let warning = json!({ "kind": "users", "name": user, "reason": reason });
                let [vhost, user, exchange, write, read] = [vhost, user, exchange, NOTHING, NOTHING].map(str::to_owned);
                let denial = TopicPermission { vhost, user, exchange, write, read };
                match management.change(ManagementAction::SetTopicPermission(denial)).await {
                    Ok(()) => warnings.push(warning),
                    Err(refusal) if refusal.is_temporary() => return Err(refusal),
                    // The user or the virtual host does not exist.
                    Err(_) => {}
                }
            }
        }
        Ok(warnings)
    }
}

/// Adds the file's `loopback_users` to the cluster's. It is called before the users are imported.
pub(super) async fn add_loopback_users(definitions: &Definitions, management: &Management) -> Result<(), Refusal> {
    const LIST: &str = "global_parameters";
    if let Err(refusal) = has_list(definitions, LIST)
        && definitions
            .keys()
            .filter_map(|key| definitions.value(key))
            .any(|text| text.contains(LoopbackUsers::PARAMETER))
    {
        return Err(refusal);
    }
    let parameter = definitions.batches(LIST, 1).flatten().filter(|it| it["name"] == LoopbackUsers::PARAMETER).last();
    let Some(parameter) = parameter else { return Ok(()) };
    let wanted = LoopbackUsers::parse(&parameter["value"].to_string());
    let wanted = wanted.ok_or_else(|| Refusal::bad("it must be a list of user names"))?;
    let present =
        management.access_of(NameSelector::None, NameSelector::None).await?.loopback_users.unwrap_or_default();
    if wanted.names().iter().all(|name| present.contains(name)) {
        return Ok(());
    }
    let both = json!(BTreeSet::from_iter(present.names().iter().chain(wanted.names())));
    management.set_global_parameter(LoopbackUsers::PARAMETER.to_owned(), &both).await.map(drop)
}
