//! Imports RabbitMQ definitions (users, queues, policies and so on), one kind of object after another, and continues
//! past rejected objects.
//!
//! The exception: if a restriction on a user is rejected, that user gains no access (`fail_closed_permissions`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use futures::future::join_all;
use holdfast_admin::TOKEN_HEADER;
use holdfast_engine::admin::{AdminAction, ManagementAction, NameSelector, PermissionRecord, VhostReport, Vhosts};
use holdfast_machines::meta::{Component, Pause, PolicyKind, TopicPermission, VhostDetails};
use serde_json::{Map, Value as Json, json};

use crate::definitions::fail_closed_permissions::{self, RejectedRestrictions, is_vhost_limits};
use crate::definitions::kafka_acls::{self, ImportedAcls};
use crate::definitions::lazy_parser::Definitions;
use crate::definitions::mosquitto_username_conflicts::NameClashes;
use crate::definitions::object_parser::{declared, has_list, read, text};
use crate::definitions::restrict_guest_to_localhost::{self, GuestAccess};
use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, flag};
use crate::settings::global_parameters::INTERNAL_ID;
use crate::settings::parameters::of_link;
use crate::settings::policies::PolicyBody;
use crate::streams::topic_config;
use crate::users::deletion_protection;
use crate::users::inline_permissions::UserExtras;
use crate::users::limits_and_topic_permissions::details_from;
use crate::users::vhosts_users_permissions::UserBody;
use crate::{ApiResult, Management, done};

/// This many objects of a kind are imported at the same time, because each import waits until the change is stored.
const AT_ONCE: usize = 100;
/// Hashing a password takes much memory.
const USERS_AT_ONCE: usize = 2;
/// Further objects that were not taken are only counted.
const MAX_LISTED: usize = 1000;

/// Objects can need objects of earlier kinds: a queue needs its virtual host, for example.
const KINDS: [&str; 10] = [
    "vhosts",
    "users",
    // First, since a new user with permissions alone could use all topics.
    "topic_permissions",
    "permissions",
    "parameters",
    "policies",
    "exchanges",
    "queues",
    "bindings",
    "global_parameters",
];
/// These kinds belong to the whole cluster. An import into one virtual host skips them, since the file may be an export
/// of a whole cluster.
const OF_THE_CLUSTER: [&str; 5] = ["vhosts", "users", "permissions", "topic_permissions", "global_parameters"];

pub(crate) struct Import {
    pub(crate) management: Arc<Management>,
    /// The virtual host to import everything into, whatever virtual hosts the objects name. If this is `None`, each
    /// object must name its own.
    pub(crate) vhost: Option<String>,
    /// The user who gets all permissions in new virtual hosts.
    pub(crate) importer: Option<String>,
    /// A queue or exchange that exists with other properties always stays as it is. If this is set, it is listed as
    /// refused.
    pub(crate) reports_differences: bool,
    /// Set if new and changed shovels and upstreams are not to run yet.
    pub(crate) pause: Option<Pause>,
    /// Set once the user `guest` is imported with the well-known password.
    pub(super) guest: OnceLock<GuestAccess>,
}

fn is_link(kind: &str, object: &Json) -> bool {
    kind == "parameters" && object["component"].as_str().and_then(Component::from_name).is_some()
}

/// The result of an import.
#[derive(Default)]
pub(crate) struct Imported {
    pub(crate) taken: usize,
    pub(crate) not_taken: usize,
    pub(crate) refused: Vec<Json>,
    pub(crate) warnings: Vec<Json>,
    /// Set if the cluster was not available for an object.
    may_succeed_later: bool,
    rejected: RejectedRestrictions,
    clashes: NameClashes,
    /// The positions of the imported users that have permissions of their own, which wait for the topic permissions.
    users_with_permissions: BTreeSet<usize>,
}

impl Imported {
    /// Describes an object that was not imported, without fields that may be secret.
    fn refuse(&mut self, kind: &str, place: &str, object: &Json, refusal: &Refusal) {
        self.not_taken += 1;
        self.rejected.record(kind, place, object);
        self.may_succeed_later |= refusal.is_temporary();
        if self.refused.len() == MAX_LISTED {
            return;
        }
        let keys = ["vhost", "name", "user", "component", "source", "destination", "routing_key"];
        let named = keys.iter().filter(|key| object[**key].is_string());
        let mut refused: Map<String, Json> = named.map(|key| ((*key).to_owned(), object[*key].clone())).collect();
        let more = [("kind", kind), ("place", place), ("reason", refusal.reason())];
        refused.extend(more.map(|(key, text)| (key.to_owned(), json!(text))));
        self.refused.push(Json::Object(refused));
    }

    pub(crate) fn response(self) -> ApiResult {
        let Some(first) = self.refused.first() else {
            return if self.warnings.is_empty() { done() } else { crate::json(json!({ "warnings": self.warnings })) };
        };
        let [place, why] = ["place", "reason"].map(|key| first[key].as_str().unwrap_or_default());
        let (refused, taken) = (self.not_taken, self.taken);
        let reason =
            format!("{refused} objects could not be imported, {taken} were. The first failure is {place}: {why}");
        let (status, error) = match self.may_succeed_later {
            true => (StatusCode::SERVICE_UNAVAILABLE, "service_unavailable"),
            false => (StatusCode::BAD_REQUEST, "bad_request"),
        };
        let body = json!({ "error": error, "reason": reason, "refused": self.refused, "warnings": self.warnings });
        Ok((status, axum::Json(body)).into_response())
    }
}

/// What the cluster had before the objects of a kind were imported. It is read once for all of them.
#[derive(Default)]
struct ExistingObjects {
    vhosts: BTreeMap<String, VhostReport>,
    /// Why the file's `loopback_users` are not in effect.
    loopback_failure: Option<Refusal>,
}

impl Import {
    /// The import that a request asks for. The operator, whose requests have a token, is told of differences, since the
    /// spec is not fulfilled then.
    pub(crate) fn new(
        management: &Arc<Management>,
        caller: &Caller,
        query: &QueryParams,
        headers: &HeaderMap,
    ) -> Result<Self, Refusal> {
        let pause = match query.get("links").map(String::as_str) {
            None => None,
            Some("paused") => Some(Pause::Import),
            Some(_) => return Err(Refusal::bad("`links` in the query can only be `paused`")),
        };
        Ok(Self {
            pause,
            guest: OnceLock::new(),
            management: management.clone(),
            vhost: None,
            importer: caller.identity.stored_name().map(str::to_owned),
            reports_differences: flag(query, "report_differences") || headers.contains_key(TOKEN_HEADER),
        })
    }

    pub(crate) async fn run(&self, definitions: &Definitions) -> Result<Imported, Refusal> {
        let mut imported = Imported::default();
        if self.vhost.is_none() {
            imported.clashes = NameClashes::find(definitions, &self.management).await?;
            let warnings = imported.clashes.warnings().collect();
            self.warn(warnings, &mut imported);
        }
        // Limits are restrictions, so they come before the permissions.
        let is_early = |kind: &str, it: &Json| kind == "parameters" && self.vhost.is_none() && is_vhost_limits(it);
        for kind in KINDS.into_iter().filter(|kind| self.vhost.is_none() || !OF_THE_CLUSTER.contains(kind)) {
            match has_list(definitions, kind) {
                Ok(false) => {}
                Ok(true) => {
                    self.take_all(kind, |it| !is_link(kind, it) && !is_early(kind, it), definitions, &mut imported)
                        .await?
                }
                Err(refusal) => imported.refuse(kind, kind, &Json::Null, &refusal),
            }
            match kind {
                "topic_permissions" => {
                    imported.rejected.widen_unknown_names(definitions, &self.management).await?;
                    self.take_all("parameters", |it| is_early("parameters", it), definitions, &mut imported).await?;
                    self.take_permissions_of_users(definitions, &mut imported).await;
                }
                "permissions" => {
                    let warnings =
                        imported.rejected.deny_topics(&imported.clashes.administrators, &self.management).await?;
                    self.warn(warnings, &mut imported);
                    self.take_acls(definitions, &mut imported).await;
                }
                _ => {}
            }
        }
        // Links come last, or they would declare their queues themselves, with other arguments.
        self.take_all("parameters", |it| is_link("parameters", it), definitions, &mut imported).await?;
        if let Some(access) = self.guest.get().map(|access| access.after(definitions)) {
            self.warn(vec![access.warning()], &mut imported);
        }
        Ok(imported)
    }

    fn warn(&self, warnings: Vec<Json>, imported: &mut Imported) {
        for warning in warnings.into_iter().take(MAX_LISTED) {
            if self.management.dry_run.is_none() {
                let reason = warning["reason"].as_str().unwrap_or_default().replace(char::is_control, " ");
                tracing::warn!("imported definitions: {reason}");
            }
            imported.warnings.push(warning);
        }
    }

    async fn take_acls(&self, definitions: &Definitions, imported: &mut Imported) {
        let kind = kafka_acls::KIND;
        if let Err(refusal) = has_list(definitions, kind) {
            return imported.refuse(kind, kind, &Json::Null, &refusal);
        }
        let mut left = kafka_acls::merged(definitions).await.into_iter();
        while left.len() > 0 {
            let (mut places, mut taking, rejected) = (Vec::new(), Vec::new(), &imported.rejected);
            for ImportedAcls { vhost, user, at, acls } in left.by_ref().take(AT_ONCE) {
                places.push((format!("{kind}[{at}]"), json!({ "vhost": vhost, "user": user })));
                taking.push(async move { rejected.set_acls(vhost, user, acls?, &self.management).await });
            }
            let results = join_all(taking).await;
            for ((place, object), result) in places.into_iter().zip(results) {
                match result {
                    Ok(()) => imported.taken += 1,
                    Err(refusal) => imported.refuse(kind, &place, &object, &refusal),
                }
            }
        }
    }

    async fn take_permissions_of_users(&self, definitions: &Definitions, imported: &mut Imported) {
        let due = std::mem::take(&mut imported.users_with_permissions);
        let count = due.last().map_or(0, |last| last + 1);
        for (at, user) in definitions.batches("users", 1).flatten().take(count).enumerate() {
            if due.contains(&at)
                && let Err(refusal) = self.take_permissions_of(&user, &imported.rejected).await
            {
                imported.taken -= 1;
                imported.refuse("users", &format!("users[{at}]"), &user, &refusal);
            }
        }
    }

    async fn take_permissions_of(&self, user: &Json, rejected: &RejectedRestrictions) -> Result<(), Refusal> {
        let changes = read::<UserExtras>(user)?.changes(&text(user, "name")?, None, |_| true)?;
        let mut result = Ok(());
        for permission in changes.permissions {
            result = result.and(rejected.set_permissions(permission, &self.management).await);
        }
        result
    }

    async fn take_all(
        &self,
        kind: &str,
        is_due: impl Fn(&Json) -> bool,
        definitions: &Definitions,
        imported: &mut Imported,
    ) -> Result<(), Refusal> {
        let before = self.before(kind, definitions).await?;
        // It is read when the first object is refused.
        let (mut present, mut first) = (None::<BTreeSet<(String, String)>>, 0);
        for together in definitions.batches(kind, if kind == "users" { USERS_AT_ONCE } else { AT_ONCE }) {
            let due: Vec<(usize, &Json)> = (first..).zip(&together).filter(|(_, object)| is_due(object)).collect();
            first += together.len();
            let taking: Vec<_> = due.iter().map(|(_, object)| self.take(kind, object, &before, imported)).collect();
            let results = join_all(taking).await;
            if present.is_none() && !self.reports_differences && results.iter().any(Result::is_err) {
                present = self.present(kind).await?;
            }
            for ((at, object), result) in due.into_iter().zip(results) {
                let named = || Some((self.vhost_of(object).ok()?, text(object, "name").ok()?));
                match (result, &mut present) {
                    (Ok(()), present) => {
                        present.iter_mut().for_each(|present| present.extend(named()));
                        if kind == "users" && object["permissions"].is_object() {
                            imported.users_with_permissions.insert(at);
                        }
                        imported.taken += 1;
                    }
                    (Err(_), Some(present))
                        if named().is_some_and(|it| present.contains(&it))
                            && declared(kind, object).is_ok()
                            && object[topic_config::FIELD].is_null() =>
                    {
                        imported.taken += 1;
                    }
                    (Err(refusal), _) => imported.refuse(kind, &format!("{kind}[{at}]"), object, &refusal),
                }
            }
            // Objects that are refused here wait for nothing, and other tasks need this thread too.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn before(&self, kind: &str, definitions: &Definitions) -> Result<ExistingObjects, Refusal> {
        if !["vhosts", "users"].contains(&kind) {
            return Ok(ExistingObjects::default());
        }
        let loopback_failure = match kind {
            "users" => fail_closed_permissions::add_loopback_users(definitions, &self.management).await.err(),
            _ => None,
        };
        let vhosts = self.management.access_of(NameSelector::None, NameSelector::All).await?.vhosts;
        Ok(ExistingObjects {
            loopback_failure,
            vhosts: vhosts.into_iter().map(|vhost| (vhost.name.clone(), vhost)).collect(),
        })
    }

    /// The virtual hosts and names of the queues or exchanges that exist; none for other kinds.
    async fn present(&self, kind: &str) -> Result<Option<BTreeSet<(String, String)>>, Refusal> {
        Ok(match kind {
            "queues" => {
                let queues = self.management.queues(Vhosts::All, None, false).await?;
                Some(queues.into_iter().map(|queue| (queue.info.vhost, queue.info.name)).collect())
            }
            "exchanges" => {
                let exchanges = self.management.exchanges(Vhosts::All, false).await?;
                Some(exchanges.into_iter().map(|exchange| (exchange.vhost, exchange.name)).collect())
            }
            _ => None,
        })
    }

    fn vhost_of(&self, object: &Json) -> Result<String, Refusal> {
        let named = object["vhost"].as_str().map(str::to_owned);
        self.vhost.clone().or(named).ok_or_else(|| Refusal::bad("it names no vhost"))
    }

    async fn take_policy(&self, object: &Json) -> Result<(), Refusal> {
        let (kind, vhost, name) = (PolicyKind::User, self.vhost_of(object)?, text(object, "name")?);
        let policy = read::<PolicyBody>(object)?.into_policy()?;
        self.management.ask(AdminAction::PutPolicy { kind, vhost, name, policy }).await
    }

    async fn take_vhost(&self, object: &Json, before: &ExistingObjects) -> Result<(), Refusal> {
        let (vhost, details) = (text(object, "name")?, details_from(object)?);
        let known = before.vhosts.get(&vhost);
        let mut changes = vec![ManagementAction::PutVhost { name: vhost.clone() }];
        if let Some(user) = self.importer.clone().filter(|_| known.is_none()) {
            let [configure, write, read] = [".*"; 3].map(str::to_owned);
            let vhost = vhost.clone();
            changes.push(ManagementAction::SetPermissions(PermissionRecord { vhost, user, configure, write, read }));
        }
        let described = known.map_or_else(VhostDetails::default, |known| known.details.clone());
        if let Some(details) = details.filter(|details| *details != described) {
            changes.push(ManagementAction::SetVhostDetails { vhost: vhost.clone(), details });
        }
        changes.extend(deletion_protection::change(&vhost, object, known)?);
        let is_on = amqp_table_json::boolean(object, "tracing")?;
        if !object["tracing"].is_null() && is_on != known.is_some_and(|known| known.is_traced) {
            changes.push(ManagementAction::SetTracing { vhost, is_on });
        }
        for change in changes {
            self.management.change(change).await?;
        }
        Ok(())
    }

    async fn take_user(&self, object: &Json, before: &ExistingObjects) -> Result<(), Refusal> {
        if let Some(failure) = &before.loopback_failure {
            let reason = format!("left out, since the file's loopback_users cannot be set: {}", failure.reason());
            return Err(if failure.is_temporary() { Refusal::unavailable(reason) } else { Refusal::bad(reason) });
        }
        let mut user: UserBody = read(object)?;
        let name = std::mem::take(&mut user.name);
        let has_vhost = |vhost: &str| before.vhosts.contains_key(vhost);
        let limits = match object["limits"].is_null() {
            true => None,
            false => self.management.access_of(NameSelector::named(&name), NameSelector::None).await?.user_limits.pop(),
        };
        let mut extras =
            read::<UserExtras>(object)?.changes(&name, limits.as_ref().map(|(_, limits)| limits), has_vhost)?;
        // They follow the topic permissions.
        extras.permissions.clear();
        let user = user.into_user(name, read(object)?, &self.management).await?;
        if let Some(access) = restrict_guest_to_localhost::restrict(&self.management, &user).await? {
            self.guest.get_or_init(|| access);
        }
        self.management.put_user(user, extras).await
    }

    async fn take(
        &self,
        kind: &str,
        object: &Json,
        before: &ExistingObjects,
        imported: &Imported,
    ) -> Result<(), Refusal> {
        imported.clashes.check(kind, object)?;
        let action = match kind {
            _ if !object.is_object() => return Err(Refusal::bad("it must be an object")),
            // A broker that is too old for the canary exports its virtual host.
            _ if object[if kind == "vhosts" { "name" } else { "vhost" }] == holdfast_machines::meta::CANARY_VHOST => {
                return Ok(());
            }
            "vhosts" => return self.take_vhost(object, before).await,
            "users" => return self.take_user(object, before).await,
            "topic_permissions" => {
                let permission = TopicPermission {
                    vhost: self.vhost_of(object)?,
                    user: text(object, "user")?,
                    exchange: text(object, "exchange")?,
                    write: text(object, "write")?,
                    read: text(object, "read")?,
                };
                return imported.rejected.set_topic_permission(permission, &self.management).await;
            }
            "permissions" => {
                let permission = PermissionRecord {
                    vhost: self.vhost_of(object)?,
                    user: text(object, "user")?,
                    configure: text(object, "configure")?,
                    write: text(object, "write")?,
                    read: text(object, "read")?,
                };
                return imported.rejected.set_permissions(permission, &self.management).await;
            }
            "policies" => return self.take_policy(object).await,
            "parameters" => {
                let (vhost, component, name) =
                    (self.vhost_of(object)?, text(object, "component")?, text(object, "name")?);
                return match of_link(&component, &vhost, &name) {
                    Some(name) => self.management.import_link_parameter(name, &object["value"], self.pause).await,
                    None => self.management.set_parameter(vhost, &component, name, &object["value"]).await,
                };
            }
            "exchanges" | "queues" | "bindings" => match declared(kind, object)? {
                Some(what) if kind == "queues" && !object[topic_config::FIELD].is_null() => {
                    let vhost = self.vhost_of(object)?;
                    self.management.change(ManagementAction::Declare { vhost: vhost.clone(), what }).await?;
                    topic_config::change(vhost, text(object, "name")?, &object[topic_config::FIELD])?
                }
                Some(what) => ManagementAction::Declare { vhost: self.vhost_of(object)?, what },
                None => return Ok(()),
            },
            // Older exports of RabbitMQ contain the id of the exporting cluster.
            "global_parameters" if object["name"] == INTERNAL_ID => return Ok(()),
            "global_parameters" => {
                return self.management.set_global_parameter(text(object, "name")?, &object["value"]).await.map(drop);
            }
            _ => return Err(Refusal::bad("not supported yet")),
        };
        self.management.change(action).await
    }
}
