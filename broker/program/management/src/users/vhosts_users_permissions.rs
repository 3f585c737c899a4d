//! Routes that manage virtual hosts, users and permissions.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{
    AccessReport, AdminAction, KnownMember, ManagementAction, NameSelector, PermissionRecord, VhostReport, VhostTotals,
};
use holdfast_machines::meta::{KafkaAccessCommand, Limits, NewUser, RabbitmqBehaviour, StoredPassword};
use holdfast_server::monitoring::http_request_audit::AuditedRequest;
use holdfast_server::security::passwords::{self, RABBITMQ_HASHES};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::clients::connections::extend;
use crate::request_guards::authentication::{Administrator, Caller, LoggedIn};
use crate::responses::errors::Refusal;
use crate::responses::field_selection::whole;
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{QueryParams, list, one};
use crate::topology::queues::{stats_json, write_lengths};
use crate::users::deletion_protection;
use crate::users::inline_permissions::UserExtras;
use crate::users::kafka_acls::MANAGED;
use crate::users::limits_and_topic_permissions::{details_from, limits_json, vhost_json};
use crate::users::passwords::{PasswordFields, exported};
use crate::{ApiResult, Management, Shared, done, json as answer, parse, put};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/vhosts", get(vhosts))
        .route("/vhosts/{vhost}", get(vhost).put(put_vhost).delete(delete_vhost))
        .route("/vhosts/{vhost}/permissions", get(permissions_of_vhost))
        .route("/users", get(users))
        .route("/users/bulk-delete", post(delete_users))
        .route("/users/without-permissions", get(users_without_permissions))
        .route("/users/{user}", get(user).put(put_user).delete(delete_user))
        .route("/users/{user}/permissions", get(permissions_of_user))
        .route("/permissions", get(permissions))
        .route("/permissions/{vhost}/{user}", get(permission).put(put_permission).delete(delete_permission))
        .route("/auth/hash_password/{password}", get(hash_password))
}

impl Management {
    pub(crate) async fn access(&self) -> Result<AccessReport, Refusal> {
        self.ask(manage::Access {}).await
    }

    /// Returns a part of what [`Self::access`] returns, at the cost of that part.
    pub(crate) async fn access_of(&self, users: NameSelector, vhosts: NameSelector) -> Result<AccessReport, Refusal> {
        self.ask(manage::AccessOf { users, vhosts }).await
    }

    /// What a user may do in a virtual host. Fails with RabbitMQ's answer if one of them does not exist.
    pub(crate) async fn access_in(&self, vhost: &str, user: &str) -> Result<AccessReport, Refusal> {
        let access = self.access_of(NameSelector::named(user), NameSelector::named(vhost)).await?;
        match access.users.is_empty() || access.vhosts.is_empty() {
            true => Err(Refusal::bad("vhost_or_user_not_found")),
            false => Ok(access),
        }
    }

    /// What a user, who must exist, may do in these virtual hosts.
    pub(crate) async fn access_of_user(&self, user: &str, vhosts: NameSelector) -> Result<AccessReport, Refusal> {
        let access = self.access_of(NameSelector::named(user), vhosts).await?;
        Some(access).filter(|access| !access.users.is_empty()).ok_or_else(Refusal::missing)
    }

    /// What these users may do in a virtual host, which must exist.
    pub(crate) async fn access_to_vhost(&self, users: NameSelector, vhost: &str) -> Result<AccessReport, Refusal> {
        let access = self.access_of(users, NameSelector::named(vhost)).await?;
        Some(access).filter(|access| !access.vhosts.is_empty()).ok_or_else(Refusal::missing)
    }

    pub(crate) async fn user(&self, name: &str) -> Result<Option<NewUser>, Refusal> {
        Ok(self.access_of(NameSelector::named(name), NameSelector::None).await?.users.pop())
    }

    pub(crate) async fn vhost(&self, name: &str) -> Result<Option<VhostReport>, Refusal> {
        Ok(self.access_of(NameSelector::None, NameSelector::named(name)).await?.vhosts.pop())
    }
}

async fn vhosts(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    let all = management.access_of(NameSelector::None, NameSelector::All).await?.vhosts;
    let totals = management.vhost_totals(caller.visible(), &query).await?;
    let totals: HashMap<&str, &VhostTotals> = totals.iter().map(|totals| (totals.vhost.as_str(), totals)).collect();
    let seen = all.iter().filter(|vhost| caller.is_monitor() || caller.may_enter(&vhost.name));
    let state = cluster_state(&management.members().await?, caller.node_names());
    list(seen.map(|vhost| with_totals(vhost, totals.get(vhost.name.as_str()).copied(), &state)).collect(), &query)
}

async fn vhost(State(management): Shared, user: LoggedIn, Path(name): Path<String>, query: QueryParams) -> ApiResult {
    let caller = user.in_vhost(&management, &name).await?;
    let seen = caller.sees(&name)?;
    let totals = management.vhost_totals(seen, &query).await?;
    let vhost = management.vhost(&name).await?.ok_or_else(Refusal::missing)?;
    let state = cluster_state(&management.members().await?, caller.node_names());
    one(with_totals(&vhost, totals.iter().find(|totals| totals.vhost == name), &state), &query)
}

/// Every virtual host runs on each member that does.
fn cluster_state(members: &[KnownMember], names: NodeNames) -> Json {
    let state = |it: &KnownMember| (names.of(&it.name), json!(if it.live { "running" } else { "nodedown" }));
    Json::Object(members.iter().map(state).collect())
}

/// A virtual host with the messages of its queues.
fn with_totals(vhost: &VhostReport, totals: Option<&VhostTotals>, cluster_state: &Json) -> Json {
    let mut json = vhost_json(vhost);
    json[deletion_protection::FIELD] = json!(vhost.is_protected_from_deletion);
    json["cluster_state"] = cluster_state.clone();
    if let Some(stats) = totals.and_then(|totals| totals.stats.as_ref()) {
        extend(&mut json, whole(|out| write_lengths(stats, out)));
        json["message_stats"] = stats_json([stats].into_iter());
    }
    json
}

/// Creates or changes a virtual host. Its creator gets all permissions in it, as in RabbitMQ.
async fn put_vhost(
    State(management): Shared,
    caller: Administrator,
    Path(name): Path<String>,
    body: Bytes,
) -> ApiResult {
    let body: Json = parse(&body)?;
    let details = details_from(&body)?;
    let known = management.vhost(&name).await?;
    let protection = deletion_protection::change(&name, &body, known.as_ref())?;
    let was_there = known.is_some();
    if !was_there {
        management.change(ManagementAction::PutVhost { name: name.clone() }).await?;
        // An administrator with a certificate or with scopes is not a stored user.
        if caller.identity.stored_name().is_some() {
            let all = || ".*".to_owned();
            let (user, configure, write, read) = (caller.identity.name, all(), all(), all());
            let permissions = PermissionRecord { vhost: name.clone(), user, configure, write, read };
            management.change(ManagementAction::SetPermissions(permissions)).await?;
        }
    }
    management.describe_vhost(name.clone(), details).await?;
    management.set_tracing(name, &body).await?;
    if let Some(change) = protection {
        management.change(change).await?;
    }
    put(was_there)
}

async fn delete_vhost(State(management): Shared, _: Administrator, Path(name): Path<String>) -> ApiResult {
    let Err(refusal) = management.change(ManagementAction::DeleteVhost { name: name.clone() }).await else {
        return done();
    };
    if !refusal.is_temporary() && management.vhost(&name).await?.is_some_and(|it| it.is_protected_from_deletion) {
        return Err(Refusal::new(StatusCode::PRECONDITION_FAILED, "precondition_failed", refusal.reason()));
    }
    Err(refusal)
}

/// A user as RabbitMQ lists and exports it, with its own limits. `limits` is in the order of the users'
/// names. RabbitMQ cannot read the hashes of passwords that were set in Holdfast.
pub(crate) fn user_json(user: &NewUser, limits: &[(String, Limits)]) -> Json {
    let limits = limits.binary_search_by(|(name, _)| name.cmp(&user.name)).ok().map(|at| limits_json(&limits[at].1));
    let password = StoredPassword::parse(&user.hash);
    let known = RABBITMQ_HASHES.iter().find_map(|(_, name)| Some((*name, password.hash.strip_prefix(name)?)));
    let (algorithm, hash) = match known {
        Some((name, hash)) => (name, hash.trim_start_matches(':')),
        // RabbitMQ requires the name of one of its own algorithms, even for a user without a password.
        None if user.hash.is_empty() => (RABBITMQ_HASHES[0].1, ""),
        None if password.is_of_mosquitto() => ("mosquitto", password.hash),
        None if password.verifier_as_hash().is_some() => ("scram", password.hash),
        None => ("argon2id", password.hash),
    };
    let mut shown = json!({
        "name": user.name, "password_hash": hash, "hashing_algorithm": algorithm, "tags": user.tags,
        "limits": limits.unwrap_or_else(|| json!({})),
    });
    if !password.verifiers.is_empty() {
        shown["scram_verifiers"] = password.verifiers.iter().map(|it| exported(it, password.hash)).collect();
    }
    shown
}

/// [`user_json`] outside definitions. Clients such as EasyNetQ fail on an algorithm that RabbitMQ lacks. The hash keeps
/// its own prefix, by which a `PUT` recognises it whatever the algorithm is called.
fn listed_user(user: &NewUser, access: &AccessReport, behaviour: RabbitmqBehaviour) -> Json {
    let mut shown = user_json(user, &access.user_limits);
    if access.managed_users.as_ref().is_some_and(|all| all.contains(&user.name)) {
        shown[MANAGED] = json!(true);
    }
    if behaviour.lists_only_rabbitmq_hashes
        && RABBITMQ_HASHES.iter().all(|(_, name)| shown["hashing_algorithm"] != *name)
    {
        shown["hashing_algorithm"] = json!(RABBITMQ_HASHES[0].1);
    }
    shown
}

async fn users(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    caller.need_administrator()?;
    let access = management.access().await?;
    list(access.users.iter().map(|user| listed_user(user, &access, caller.behaviour)).collect(), &query)
}

async fn users_without_permissions(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    caller.need_administrator()?;
    let (access, acls) = (management.access().await?, management.acls(NameSelector::All).await?);
    let with_acls = acls.iter().filter(|it| !it.acls.is_empty()).map(|it| &it.user);
    let with: HashSet<&String> =
        access.permissions.iter().map(|permission| &permission.user).chain(with_acls).collect();
    let without = access.users.iter().filter(|user| !with.contains(&user.name));
    list(without.map(|user| listed_user(user, &access, caller.behaviour)).collect(), &query)
}

async fn user(State(management): Shared, caller: LoggedIn, Path(name): Path<String>, query: QueryParams) -> ApiResult {
    caller.need_administrator()?;
    let access = management.access_of(NameSelector::Named(name), NameSelector::None).await?;
    one(listed_user(access.users.first().ok_or_else(Refusal::missing)?, &access, caller.behaviour()), &query)
}

/// The body of `PUT /api/users/{name}`, or a user in definitions.
#[derive(Debug, Deserialize)]
pub(crate) struct UserBody {
    #[serde(default)]
    pub(crate) name: String,
    tags: Option<Json>,
    /// Definitions do not set it.
    managed_by_operator: Option<bool>,
}

impl UserBody {
    /// Returns the user with the hash to store. A user without a password or hash cannot log in with a password.
    pub(crate) async fn into_user(
        self,
        name: String,
        password: PasswordFields,
        management: &Management,
    ) -> Result<NewUser, Refusal> {
        let tags = self.tags()?;
        Ok(NewUser { name, hash: password.into_stored(management).await?, tags })
    }

    pub(crate) fn tags(&self) -> Result<Vec<String>, Refusal> {
        let tags: Vec<&str> = match &self.tags {
            Some(Json::String(text)) => text.split(',').map(str::trim).collect(),
            Some(Json::Array(tags)) => tags.iter().filter_map(Json::as_str).collect(),
            _ => return Err(Refusal::bad("tags_not_present")),
        };
        Ok(tags.into_iter().filter(|tag| !tag.is_empty()).map(str::to_owned).collect())
    }
}

async fn put_user(State(management): Shared, _: Administrator, Path(name): Path<String>, body: Bytes) -> ApiResult {
    let before = management.access_of(NameSelector::named(&name), NameSelector::None).await?;
    let (was_there, limits) = (!before.users.is_empty(), before.user_limits.first().map(|(_, limits)| limits));
    let extras: UserExtras = parse(&body)?;
    let mut vhosts = HashSet::new();
    for vhost in extras.vhosts() {
        vhosts.extend(management.vhost(&vhost).await?.map(|known| known.name));
    }
    let extras = extras.changes(&name, limits, |vhost| vhosts.contains(vhost))?;
    let user: UserBody = parse(&body)?;
    let was_managed = before.managed_users.as_ref().map(|all| all.contains(&name));
    let new_mark = user.managed_by_operator.filter(|is_managed| was_managed == Some(!is_managed));
    let user = user.into_user(name.clone(), parse(&body)?, &management).await?;
    // A team chooses the names of its users, and must not gain the ACLs that wait for somebody else.
    if new_mark == Some(true) && !was_there {
        management.change_kafka_access(KafkaAccessCommand::DropPendingAcls { user: name.clone() }).await?;
    }
    management.put_user(user, extras).await?;
    if let Some(is_managed) = new_mark {
        management.change_kafka_access(KafkaAccessCommand::MarkUser { user: name, is_managed }).await?;
    }
    put(was_there)
}

async fn delete_user(State(management): Shared, _: Administrator, Path(name): Path<String>) -> ApiResult {
    management.ask(AdminAction::DeleteUser { name }).await?;
    done()
}

async fn delete_users(
    State(management): Shared,
    _: Administrator,
    audit: Option<axum::Extension<AuditedRequest>>,
    body: Bytes,
) -> ApiResult {
    #[derive(Deserialize)]
    struct Named {
        users: Vec<String>,
    }
    let Named { users } = parse(&body)?;
    if let Some(audit) = audit {
        audit.concerns(&users);
    }
    for name in users {
        if management.user(&name).await?.is_some() {
            management.ask(AdminAction::DeleteUser { name }).await?;
        }
    }
    done()
}

pub(crate) fn permission_json(permission: &PermissionRecord) -> Json {
    let PermissionRecord { vhost, user, configure, write, read } = permission;
    json!({ "vhost": vhost, "user": user, "configure": configure, "write": write, "read": read })
}

impl Management {
    pub(crate) async fn permissions(&self) -> Result<Vec<Json>, Refusal> {
        Ok(self.access().await?.permissions.iter().map(permission_json).collect())
    }
}

async fn permissions(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    caller.need_administrator()?;
    list(management.with_managed_acls(management.permissions().await?).await?, &query)
}

async fn permissions_of_vhost(
    State(management): Shared,
    _: Administrator,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    let permissions = management.access_to_vhost(NameSelector::All, &vhost).await?.permissions;
    list(permissions.iter().map(permission_json).collect(), &query)
}

async fn permissions_of_user(
    State(management): Shared,
    _: Administrator,
    Path(user): Path<String>,
    query: QueryParams,
) -> ApiResult {
    let permissions = management.access_of_user(&user, NameSelector::All).await?.permissions;
    list(permissions.iter().map(permission_json).collect(), &query)
}

async fn permission(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    let permissions = management.access_of(NameSelector::Named(user), NameSelector::Named(vhost)).await?.permissions;
    one(permission_json(permissions.first().ok_or_else(Refusal::missing)?), &query)
}

async fn put_permission(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    #[derive(Deserialize)]
    struct Patterns {
        configure: String,
        write: String,
        read: String,
    }
    let Patterns { configure, write, read } = parse(&body)?;
    let was_there = !management.access_in(&vhost, &user).await?.permissions.is_empty();
    let record = PermissionRecord { vhost, user, configure, write, read };
    management.change(ManagementAction::SetPermissions(record)).await?;
    put(was_there)
}

async fn delete_permission(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
) -> ApiResult {
    management.change(ManagementAction::ClearPermissions { vhost, user }).await?;
    done()
}

async fn hash_password(_: Caller, Path(password): Path<String>) -> ApiResult {
    let salt = holdfast_server::clock_and_randomness::random_u64().map_err(|_| Refusal::unexpected_reply())? as u32;
    answer(json!({ "ok": STANDARD.encode(passwords::salted_sha256(salt.to_be_bytes(), password.as_bytes())) }))
}

/// The answer to requests for features of RabbitMQ that Holdfast does not have.
pub(crate) fn unsupported(what: &str) -> Refusal {
    Refusal::new(StatusCode::NOT_IMPLEMENTED, "not_implemented", format!("{what} is not supported yet"))
}
