//! The HTTP router of the admin API, and the handlers for requests about the cluster, its members and its users.

use std::path::PathBuf;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Router};
use holdfast_admin::{
    Bootstrap, Drain, Drained, ErrorBody, ExpectedMembers, Health, KnownMembers, Password, RaftGroupList, Replication,
    TOKEN_HEADER, Transfer, User, Users, calls,
};
use holdfast_engine::admin::{
    AdminAction, AdminErrorKind, ExpectedMember, KnownMember, ManagementAction, TypedRequest, UserCredentials,
    UserReport, request_reply_pairs,
};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::LinkCommand;
use serde::de::DeserializeOwned;

use super::health_report_fields::with_process;
use super::typed_handlers::{CallResult, Refusal, Serve, done, panicked, reply};
use crate::archive::restore_and_standby::Source;
use crate::backup::restore_staging::StagedRestore;
use crate::config::host_and_port;
use crate::monitoring::metrics::NodeMetrics;
use crate::reconfiguration::Reconfiguration;
use crate::security::passwords;
use crate::storage::disk_space::DiskStats;
use crate::threads::event_loop_inbox::Inbox;

/// Default number of groups in an answer.
const GROUPS_LIMIT: usize = 1000;

pub struct Admin {
    inbox: Inbox,
    data_dir: PathBuf,
}

pub(super) type Shared = State<Arc<Admin>>;

/// The routes, for a server that has verified the caller's certificate.
pub fn router(inbox: Inbox, data_dir: PathBuf, disk: DiskStats) -> Router {
    let admin = Arc::new(Admin::new(inbox, data_dir));
    Router::new()
        .serve(get_health)
        // A layer applies to the routes before it.
        .layer(Extension(disk))
        .serve(bootstrap)
        .serve(get_groups)
        .serve(transfer)
        .serve(drain_leaders)
        .serve(get_users)
        .serve(put_user)
        .serve(delete_user)
        .serve(get_members)
        .serve(put_members)
        .serve(remove_member)
        .serve(put_replication)
        .serve(get_rebalance)
        .serve(resume_links)
        .serve(discard_diverged)
        .serve(release_machine_version)
        .merge(super::archive::router())
        .merge(super::policies_and_queues::router())
        .merge(super::queue_recovery::router())
        .fallback(|| async { Refusal::new(AdminErrorKind::NotFound, "there is no such path", "paths start with /v1/") })
        .method_not_allowed_fallback(|| async {
            let refusal = ErrorBody {
                error: "this path does not support that method".into(),
                hint: "GET reads, POST acts, PUT sets, DELETE removes".into(),
            };
            (StatusCode::METHOD_NOT_ALLOWED, axum::Json(refusal))
        })
        .with_state(admin)
}

impl Admin {
    pub(super) fn new(inbox: Inbox, data_dir: PathBuf) -> Self {
        Self { inbox, data_dir }
    }

    pub(super) fn data_dir(&self) -> &std::path::Path {
        &self.data_dir
    }

    pub(super) async fn ask<A: TypedRequest>(&self, headers: &HeaderMap, ask: A) -> Result<A::Reply, Refusal> {
        match self.inbox.ask(token(headers)?, ask).await {
            Ok(answer) => answer.map_err(Refusal),
            Err(_) => Err(Refusal::new(AdminErrorKind::Unavailable, "this member is stopping", "ask another member")),
        }
    }
}

pub(super) fn token(headers: &HeaderMap) -> Result<Option<u64>, Refusal> {
    let Some(value) = headers.get(TOKEN_HEADER) else { return Ok(None) };
    let number = value.to_str().ok().and_then(|text| text.parse().ok());
    number.map(Some).ok_or_else(|| {
        let error = format!("the header {TOKEN_HEADER} is not a number");
        Refusal::new(AdminErrorKind::BadRequest, error, "send a decimal number, or leave the header out")
    })
}

pub(super) fn parse<T: DeserializeOwned>(body: &Bytes) -> Result<T, Refusal> {
    serde_json::from_slice(body).map_err(|error| {
        Refusal::new(AdminErrorKind::BadRequest, format!("the body is invalid: {error}"), "send JSON as documented")
    })
}

async fn get_health(
    State(admin): Shared,
    Extension(disk): Extension<DiskStats>,
    metrics: Option<Extension<Arc<NodeMetrics>>>,
    source: Option<Extension<Source>>,
    reconfiguration: Option<Extension<Arc<Reconfiguration>>>,
    headers: HeaderMap,
) -> CallResult<calls::GetHealth> {
    let disk = disk.get().await;
    let health =
        with_process(admin.ask(&headers, request_reply_pairs::Health {}).await?, env!("CARGO_PKG_VERSION"), disk);
    let identity_providers = metrics.as_ref().map(|it| it.providers.health()).unwrap_or_default();
    let served_certificate = metrics.as_ref().and_then(|it| it.served_certificate.borrow().clone());
    let canary = metrics.and_then(|metrics| Some(metrics.canary.get()?.report()));
    reply(Health {
        canary,
        served_certificate,
        settings: reconfiguration.and_then(|it| it.status()),
        identity_providers,
        source: source.and_then(|source| source.health()),
        ..health
    })
}

async fn bootstrap(
    State(admin): Shared,
    source: Option<Extension<Source>>,
    headers: HeaderMap,
    body: Bytes,
) -> CallResult<calls::FoundCluster> {
    let body: Bootstrap = parse(&body)?;
    if body.offset_gap.is_some() {
        let error = "offsetGap is only for a restore or a failover";
        return Err(Refusal::new(AdminErrorKind::BadRequest, error, "leave it out"));
    }
    let data_dir = admin.data_dir().to_owned();
    let is_restoring = tokio::task::spawn_blocking(move || StagedRestore::is_any(&data_dir)).await;
    if is_restoring.map_err(|_| panicked())? {
        let hint =
            "POST /v1/restore/{backup}/apply bootstraps the cluster from it; DELETE /v1/restore/{backup} discards it";
        return Err(Refusal::new(AdminErrorKind::Conflict, "a backup is being restored on this member", hint));
    }
    super::bootstrap_from_archive::check_bootstrap(source.as_deref(), &admin, &headers).await?;
    let action = AdminAction::Bootstrap {
        cluster_id: body.cluster_id,
        members: expected(body.members, &[])?,
        user: credentials(body.user.name, body.user.password).await?,
        default_replication_factor: body.default_replication_factor,
        default_min_in_sync_replicas: body.default_min_in_sync_replicas,
    };
    admin.ask(&headers, action).await?;
    done()
}

pub(super) fn limit_of(query: Option<&str>, default: usize) -> Result<usize, Refusal> {
    match query.unwrap_or_default() {
        "" => Ok(default),
        text => text.strip_prefix("limit=").and_then(|number| number.parse().ok()).ok_or_else(|| {
            Refusal::new(AdminErrorKind::BadRequest, format!("cannot read the query `{text}`"), "write ?limit=NUMBER")
        }),
    }
}

async fn get_groups(
    State(admin): Shared,
    headers: HeaderMap,
    RawQuery(query): RawQuery,
) -> CallResult<calls::GetGroups> {
    let limit = limit_of(query.as_deref(), GROUPS_LIMIT)?;
    let groups = admin.ask(&headers, request_reply_pairs::Groups { limit }).await?;
    reply(RaftGroupList { groups })
}

async fn transfer(
    State(admin): Shared,
    headers: HeaderMap,
    Path(id): Path<String>,
    body: Bytes,
) -> CallResult<calls::TransferLeader> {
    let id = id.parse().map_err(|_| {
        Refusal::new(
            AdminErrorKind::BadRequest,
            format!("`{id}` is not the number of a group"),
            "GET /v1/groups lists them",
        )
    })?;
    let body: Transfer = parse(&body)?;
    admin.ask(&headers, AdminAction::Transfer { group: RaftGroupId(id), to: body.to }).await?;
    done()
}

async fn drain_leaders(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::DrainLeaders> {
    let body = if body.is_empty() { Drain::default() } else { parse(&body)? };
    let remaining = admin.ask(&headers, request_reply_pairs::DrainLeaders { deadline_ms: body.deadline_ms }).await?;
    reply(Drained { remaining: remaining as u64 })
}

async fn put_user(
    State(admin): Shared,
    headers: HeaderMap,
    Path(name): Path<String>,
    body: Bytes,
) -> CallResult<calls::PutUser> {
    let body: Password = parse(&body)?;
    admin.ask(&headers, AdminAction::PutUser(credentials(name, body.password).await?)).await?;
    done()
}

async fn get_users(State(admin): Shared, headers: HeaderMap) -> CallResult<calls::GetUsers> {
    let users = admin.ask(&headers, request_reply_pairs::Users {}).await?;
    let user = |UserReport { name, tags, vhosts }| User { name, tags, vhosts };
    reply(Users { users: users.into_iter().map(user).collect() })
}

async fn delete_user(
    State(admin): Shared,
    headers: HeaderMap,
    Path(name): Path<String>,
) -> CallResult<calls::DeleteUser> {
    admin.ask(&headers, AdminAction::DeleteUser { name }).await?;
    done()
}

async fn get_members(State(admin): Shared, headers: HeaderMap) -> CallResult<calls::GetMembers> {
    let members = admin.ask(&headers, request_reply_pairs::Members {}).await?;
    reply(KnownMembers { members })
}

/// Converts the members of a request. Invalid addresses are refused: the members would dial them, and could not reach
/// each other.
pub(super) fn expected(
    members: Vec<holdfast_admin::ExpectedMember>,
    known: &[KnownMember],
) -> Result<Vec<ExpectedMember>, Refusal> {
    let expected = |holdfast_admin::ExpectedMember { name, address, zone }| {
        if host_and_port(&address).is_none() {
            let error = format!("the address '{address}' of member '{name}' is not host:port");
            let hint = "give the address of its peer listener; GET /v1/members shows those that are known";
            return Err(Refusal::new(AdminErrorKind::BadRequest, error, hint));
        }
        let stays = || known.iter().find(|it| it.name == name).map(|it| it.zone.clone());
        let zone = zone.or_else(stays).unwrap_or_default();
        Ok(ExpectedMember { name, address, zone })
    };
    members.into_iter().map(expected).collect()
}

async fn put_members(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::PutMembers> {
    let body: ExpectedMembers = parse(&body)?;
    let known = match body.members.iter().any(|member| member.zone.is_none()) {
        true => admin.ask(&headers, request_reply_pairs::Members {}).await?,
        false => Vec::new(),
    };
    let members = expected(body.members, &known)?;
    admin.ask(&headers, AdminAction::PutMembers { members }).await?;
    done()
}

async fn put_replication(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::PutReplication> {
    let body: Replication = parse(&body)?;
    if body == Replication::default() {
        let hint = "send defaultMinInSyncReplicas, defaultReplicationFactor or both";
        return Err(Refusal::new(AdminErrorKind::BadRequest, "the request has no setting to change", hint));
    }
    if let Some(replicas) = body.default_replication_factor {
        admin.ask(&headers, AdminAction::PutReplicationFactor { replicas }).await?;
    }
    if let Some(default_min_in_sync_replicas) = body.default_min_in_sync_replicas {
        admin.ask(&headers, AdminAction::PutReplication { default_min_in_sync_replicas }).await?;
    }
    done()
}

async fn remove_member(
    State(admin): Shared,
    headers: HeaderMap,
    Path(name): Path<String>,
) -> CallResult<calls::RemoveMember> {
    admin.ask(&headers, AdminAction::RemoveMember { name }).await?;
    done()
}

async fn get_rebalance(State(admin): Shared, headers: HeaderMap) -> CallResult<calls::GetRebalance> {
    reply(admin.ask(&headers, request_reply_pairs::Rebalance {}).await?)
}

async fn release_machine_version(State(admin): Shared, headers: HeaderMap) -> CallResult<calls::ReleaseMachineVersion> {
    admin.ask(&headers, AdminAction::ReleaseMachineVersion).await?;
    done()
}

async fn discard_diverged(State(admin): Shared, headers: HeaderMap) -> CallResult<calls::DiscardDiverged> {
    admin.ask(&headers, AdminAction::DiscardDiverged).await?;
    done()
}

async fn resume_links(State(admin): Shared, headers: HeaderMap) -> CallResult<calls::ResumeLinks> {
    admin.ask(&headers, AdminAction::Manage(ManagementAction::ChangeLinks(LinkCommand::ResumeRestored))).await?;
    done()
}

/// The hash comes with SCRAM verifiers, which the member drops unless the cluster wants them.
pub(super) async fn credentials(name: String, password: String) -> Result<UserCredentials, Refusal> {
    if name.is_empty() || password.is_empty() {
        return Err(Refusal::new(AdminErrorKind::BadRequest, "the user's name or password is empty", "send both"));
    }
    let hash = move || passwords::with_verifiers(&passwords::hash(password.as_bytes())?, password.as_bytes());
    let hashed = tokio::task::spawn_blocking(hash).await;
    match hashed {
        Ok(Ok(password_hash)) => Ok(UserCredentials { name, password_hash }),
        Ok(Err(error)) => Err(Refusal::new(AdminErrorKind::BadRequest, error.to_string(), "choose another password")),
        Err(_) => Err(panicked()),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::storage::disk_space::Disk;
    use crate::threads::event_loop_inbox::{Arrival, Lanes};
    use holdfast_engine::admin::{AdminError, AdminReply, AdminRequest};
    use http_body_util::BodyExt;
    use hyper::Request;
    use serde_json::{Value, json};
    use tower::ServiceExt;

    /// Answers every request to the engine with `answer`, and returns the last request.
    async fn engine(mut lanes: Lanes, answer: Result<AdminReply, AdminError>) -> Option<AdminRequest> {
        let mut last = None;
        loop {
            let held = tokio::select! {
                Some(held) = lanes.control.recv() => held,
                Some(held) = lanes.checks.recv() => held,
                Some(held) = lanes.long.recv() => held,
                else => return last,
            };
            if let Arrival::Admin { body, reply } = held.arrival {
                let _ = reply.send(answer.clone());
                last = Some(body);
            }
        }
    }

    pub(in crate::admin) async fn call(
        method: &str,
        path: &str,
        token: Option<&str>,
        body: &str,
        answer: Result<AdminReply, AdminError>,
    ) -> (u16, Value, Option<AdminRequest>) {
        let (inbox, lanes) = Inbox::new();
        let asked = tokio::spawn(engine(lanes, answer));
        let disk = DiskStats::start(Disk::default).unwrap();
        let router = router(inbox, std::env::temp_dir().join("holdfast-no-such-directory"), disk);
        let mut request = Request::builder().method(method).uri(path);
        if let Some(token) = token {
            request = request.header(TOKEN_HEADER, token);
        }
        let response = router.oneshot(request.body(axum::body::Body::from(body.to_string())).unwrap()).await.unwrap();
        let status = response.status().as_u16();
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        (status, serde_json::from_slice(&bytes).unwrap(), asked.await.unwrap())
    }

    #[tokio::test]
    async fn a_bootstrap_request_reaches_the_engine_with_a_hashed_password() {
        let body = r#"{"clusterId":"c","members":[{"name":"a","address":"a:1","zone":"z"}],"user":{"name":"guest","password":"pw"}}"#;
        let (status, _, asked) = call("POST", "/v1/bootstrap", Some("3"), body, Ok(AdminReply::Done)).await;
        assert_eq!(status, 200);
        let asked = asked.unwrap();
        assert_eq!(asked.token, Some(3));
        let AdminAction::Bootstrap { cluster_id, members, user, default_replication_factor, .. } = asked.action else {
            panic!("a bootstrap");
        };
        assert_eq!((cluster_id.as_str(), members.len(), default_replication_factor), ("c", 1, 3));
        assert!(user.password_hash.starts_with("$argon2id$"));
    }

    #[tokio::test]
    async fn refusals_have_a_status_an_error_and_a_hint() {
        let conflict = AdminError { kind: AdminErrorKind::Conflict, error: "taken".into(), hint: "use another".into() };
        let (status, body, _) = call("PUT", "/v1/users/u", None, r#"{"password":"p"}"#, Err(conflict)).await;
        assert_eq!((status, &body), (409, &json!({"error": "taken", "hint": "use another"})));
        let cases = [
            ("GET", "/v1/nothing", None, "", 404),
            ("DELETE", "/v1/health", None, "", 405),
            ("GET", "/v1/health", Some("x"), "", 400),
            ("GET", "/v1/groups?limit=many", None, "", 400),
            ("POST", "/v1/groups/x/transfer", None, r#"{"to":"a"}"#, 400),
            ("POST", "/v1/bootstrap", None, "{", 400),
            ("POST", "/v1/bootstrap", None, r#"{"clusterID":"c"}"#, 400),
            ("PUT", "/v1/users/u", None, r#"{"password":""}"#, 400),
            ("PUT", "/v1/replication", None, r#"{"defaultMinInSyncReplicas":-1}"#, 400),
            ("PUT", "/v1/members", None, r#"{"members":[{"name":"a","address":"","zone":"z"}]}"#, 400),
        ];
        for (method, path, token, body, expected) in cases {
            let (status, answer, _) = call(method, path, token, body, Ok(AdminReply::Done)).await;
            assert_eq!(status, expected, "{method} {path}: {answer}");
            assert!(answer["error"].is_string() && answer["hint"].is_string(), "{method} {path}: {answer}");
        }
    }

    #[tokio::test]
    async fn min_in_sync_replicas_is_set_at_bootstrap_and_changed_later() {
        let body = r#"{"clusterId":"c","members":[],"user":{"name":"u","password":"p"},"defaultMinInSyncReplicas":2}"#;
        let (_, _, asked) = call("POST", "/v1/bootstrap", None, body, Ok(AdminReply::Done)).await;
        let AdminAction::Bootstrap { default_min_in_sync_replicas, .. } = asked.unwrap().action else {
            panic!("a bootstrap");
        };
        assert_eq!(default_min_in_sync_replicas, 2);
        let body = r#"{"defaultMinInSyncReplicas":3}"#;
        let (status, _, asked) = call("PUT", "/v1/replication", None, body, Ok(AdminReply::Done)).await;
        assert_eq!(status, 200);
        assert_eq!(asked.unwrap().action, AdminAction::PutReplication { default_min_in_sync_replicas: 3 });
    }

    #[tokio::test]
    async fn users_and_members_are_listed_and_users_deleted() {
        let user = UserReport { name: "app".into(), tags: vec!["monitoring".into()], vhosts: vec!["/".into()] };
        let (status, body, asked) = call("GET", "/v1/users", None, "", Ok(AdminReply::Users(vec![user]))).await;
        assert_eq!((status, body), (200, json!({"users": [{"name": "app", "tags": ["monitoring"], "vhosts": ["/"]}]})));
        assert_eq!(asked.unwrap().action, AdminAction::Users);
        let (status, _, asked) = call("DELETE", "/v1/users/app", Some("4"), "", Ok(AdminReply::Done)).await;
        let asked = asked.unwrap();
        assert_eq!((status, asked.token), (200, Some(4)));
        assert_eq!(asked.action, AdminAction::DeleteUser { name: "app".into() });
        let (status, body, asked) = call("GET", "/v1/members", None, "", Ok(AdminReply::Members(Vec::new()))).await;
        assert_eq!((status, body), (200, json!({"members": []})));
        assert_eq!(asked.unwrap().action, AdminAction::Members);
    }

    /// Regression: members that a request listed without a zone lost their zones.
    #[tokio::test]
    async fn members_listed_without_a_zone_keep_their_zones() {
        let known = |name: &str, zone: &str| KnownMember {
            name: name.into(),
            id: None,
            address: String::new(),
            zone: zone.into(),
            live: true,
            ready: true,
        };
        let listed = |name: &str, zone: Option<&str>| holdfast_admin::ExpectedMember {
            name: name.into(),
            address: format!("{name}:1"),
            zone: zone.map(str::to_owned),
        };
        let members = vec![listed("a", None), listed("b", Some("y")), listed("c", None)];
        let Ok(expected) = expected(members, &[known("a", "x"), known("b", "x")]) else { panic!("they are refused") };
        let zones: Vec<_> = expected.iter().map(|member| member.zone.as_str()).collect();
        assert_eq!(zones, ["x", "y", ""]);
    }

    #[tokio::test]
    async fn draining_answers_with_the_number_of_remaining_leaders() {
        let drained = Ok(AdminReply::Drained { remaining: 2 });
        let (status, body, asked) = call("POST", "/v1/drain-leaders", None, "", drained).await;
        assert_eq!((status, body), (200, json!({"remaining": 2})));
        assert_eq!(asked.unwrap().action, AdminAction::DrainLeaders { deadline_ms: 5000 });
    }
}
