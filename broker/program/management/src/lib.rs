//! The management API: RabbitMQ's HTTP API, for the scripts, dashboards and tools that know it. Every member serves it.
//!
//! | folder | holds |
//! |---|---|
//! | `request_guards`, `responses` | what every route shares: login, permissions and bodies; lists, fields and errors |
//! | `users` | users and virtual hosts, with their permissions and limits |
//! | `topology` | exchanges, bindings, queues and super streams |
//! | `settings` | policies, parameters and feature flags |
//! | `shovels_and_federation` | shovels and federation: their parameters, status and control |
//! | `messages` | publishing, getting, moving and deleting messages; pauses, unacknowledged messages, message groups |
//! | `streams` | lists of streams and of named consumers; messages from an offset, stored offsets, trimming |
//! | `kafka` | topics, their records, and consumer groups |
//! | `clients` | connections, channels and consumers |
//! | `definitions` | export and import |
//! | `monitoring` | the cluster, its members, findings and health checks |
//! | `console` | serves the files of the web console, which are in `broker/program/management/console` |

mod clients;
mod console;
mod definitions;
mod kafka;
mod messages;
mod monitoring;
mod request_guards;
mod responses;
mod settings;
mod shovels_and_federation;
mod streams;
mod topology;
mod users;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{StatusCode, Uri};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use holdfast_engine::admin::{AdminAction, DryRun, ManagementAction, TypedRequest};
use holdfast_server::monitoring::http_request_audit::audit_management;
use holdfast_server::network::clients::Clients;
use holdfast_server::network::listen::client_listeners;
use holdfast_server::run::Running;
use holdfast_server::security::authenticator::Authenticator;
use holdfast_server::security::certificate_reload::CurrentTls;
use holdfast_server::threads::event_loop_inbox::Inbox;
use holdfast_shovel::egress_guard::Guard;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use tower::ServiceExt;

use crate::monitoring::certificate_expiry::{TlsListener, tls_listeners};
use crate::request_guards::authentication::RefusedCallers;
use crate::request_guards::authorize_and_limit_writes::{Admission, admit};
use crate::responses::errors::Refusal;

#[derive(Clone)]
struct Management {
    inbox: Inbox,
    authenticator: Authenticator,
    refused: Arc<RefusedCallers>,
    clients: Clients,
    member: String,
    /// The listeners of this member, by RabbitMQ's names of their protocols.
    listeners: Vec<(&'static str, SocketAddr)>,
    /// The listeners of this member that use TLS, including those for members and administrators.
    tls_listeners: Vec<TlsListener>,
    tls: CurrentTls,
    guard: Arc<Guard>,
    allows_remote_guest: bool,
    console_warnings: Vec<String>,
    offers_scram: bool,
    /// If set, changes are made here instead of in the cluster.
    dry_run: Option<Arc<Mutex<DryRun>>>,
}

impl Management {
    fn rabbitmq_behaviour(&self) -> holdfast_machines::meta::RabbitmqBehaviour {
        self.clients.metrics().rabbitmq_compatibility.get().behaviour()
    }
}

type Shared = State<Arc<Management>>;
type ApiResult = Result<Response, Refusal>;

/// Returns the routes for a running member, and begins to import its file of definitions if it has one.
pub fn start(running: Running<'_>) -> Router {
    let Running { config, inbox, clients, authenticator, tls, clock, guard } = running;
    let management = Arc::new(Management {
        inbox,
        authenticator,
        refused: Arc::new(RefusedCallers::new(clock)),
        clients,
        member: config.member.name.clone(),
        listeners: client_listeners(config),
        tls_listeners: tls_listeners(config),
        tls,
        guard,
        allows_remote_guest: config.management.as_ref().is_some_and(|it| it.allow_remote_guest),
        console_warnings: config.management.iter().flat_map(|it| it.console_warnings.clone()).collect(),
        offers_scram: config.offers_scram(),
        dry_run: None,
    });
    if let Some(file) = config.definitions().map(Path::to_path_buf) {
        let management = management.clone();
        let user = config.management.as_ref().and_then(|it| it.definitions_user.clone());
        tokio::spawn(async move { definitions::files::load(management, &file, user).await });
    }
    router(management)
}

/// The routes under `/api`, and the console.
fn router(management: Arc<Management>) -> Router {
    let api = Router::new()
        .merge(users::vhosts_users_permissions::router())
        .merge(users::authentication_routes::router())
        .merge(users::change_password::router())
        .merge(users::deletion_protection::router())
        .merge(users::kafka_acls::router())
        .merge(users::limits_and_topic_permissions::router())
        .merge(settings::policies::router())
        .merge(topology::exchanges::router())
        .merge(topology::bindings::router())
        .merge(topology::queues::router())
        .merge(topology::replica_status::router())
        .merge(topology::super_streams::router())
        .merge(messages::publish_get_purge::router())
        .merge(clients::tenant_memory_usage::router())
        .merge(streams::list_streams_and_consumers::router())
        .merge(streams::read_seek_trim::router())
        .merge(streams::topic_config::router())
        .merge(kafka::router())
        .merge(clients::connections::router())
        .merge(clients::close_connections::router())
        .merge(definitions::router())
        .merge(monitoring::overview::router())
        .merge(monitoring::nodes::router())
        .merge(settings::parameters::router())
        .merge(settings::global_parameters::router())
        .merge(settings::feature_flags::router())
        .merge(shovels_and_federation::status::router())
        .merge(shovels_and_federation::restart_pause_delete::router())
        .merge(shovels_and_federation::transfer_to_user::router())
        .merge(monitoring::zones_and_routing_preview::router())
        .merge(monitoring::console_info::router())
        .merge(monitoring::archive_status::router())
        .merge(messages::browse_move_delete::router())
        .merge(messages::pause_and_inspect_deliveries::router())
        .merge(messages::delivery_rate::router())
        .merge(messages::find::router())
        .merge(messages::jobs::router())
        .merge(monitoring::health::router())
        .merge(monitoring::findings::router())
        .route_layer(from_fn_with_state(Admission::new(management.clone()), admit))
        .merge(users::authentication_routes::open_router())
        .route_layer(axum::middleware::from_fn(audit_management))
        .fallback(|| async { Refusal::missing() })
        .method_not_allowed_fallback(|| async {
            Refusal::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", "this path does not support that method")
        });
    let all = Router::new()
        .nest("/api", api)
        .merge(console::router())
        .fallback(|| async { Refusal::missing() })
        .layer(DefaultBodyLimit::disable())
        .with_state(management);
    // The slash at the end must be removed before the router matches the path. A layer of the router would run too
    // late.
    Router::new().fallback_service(all.map_request(without_last_slash))
}

/// Many scripts write a slash at the end of a path, which RabbitMQ ignores.
fn without_last_slash(mut request: Request) -> Request {
    let uri = request.uri();
    // Here it may be an empty user name, which must not come to mean all users.
    let frees_memory = request.method() == axum::http::Method::DELETE && uri.path().contains("/holdfast/holdings/");
    if let Some(path) = uri.path().strip_suffix('/').filter(|path| !path.is_empty() && !frees_memory) {
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        if let Ok(shorter) = format!("{path}{query}").parse::<Uri>() {
            *request.uri_mut() = shorter;
        }
    }
    request
}

impl Management {
    async fn ask<A: TypedRequest>(&self, ask: A) -> Result<A::Reply, Refusal> {
        match &self.dry_run {
            Some(copy) => self.ask_in_dry_run(copy, ask).await,
            None => self.ask_member(ask).await,
        }
    }

    async fn ask_member<A: TypedRequest>(&self, ask: A) -> Result<A::Reply, Refusal> {
        Ok(A::reply(self.ask_until_decided(ask.into_action()).await?)?)
    }

    /// Makes a change that has no result except success or an error.
    async fn change(&self, action: ManagementAction) -> Result<(), Refusal> {
        self.ask(AdminAction::Manage(action)).await
    }
}

/// Reads a body. An empty one is an empty object, as in RabbitMQ.
fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    let body = if body.is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|error| Refusal::bad(format!("the body is invalid: {error}")))
}

fn json(value: Json) -> ApiResult {
    Ok(([("cache-control", "no-cache")], axum::Json(value)).into_response())
}

/// Answers a `PUT`. The status says whether the object is new.
fn put(was_there: bool) -> ApiResult {
    Ok(if was_there { StatusCode::NO_CONTENT } else { StatusCode::CREATED }.into_response())
}

fn done() -> ApiResult {
    Ok(StatusCode::NO_CONTENT.into_response())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;

    #[test]
    fn a_trailing_slash_in_a_path_is_ignored() {
        let cases = [
            ("/api/queues/", "/api/queues"),
            ("/api/queues/%2F/?columns=name", "/api/queues/%2F?columns=name"),
            ("/api/queues/%2F", "/api/queues/%2F"),
            ("/", "/"),
        ];
        for (asked, meant) in cases {
            let request = Request::builder().uri(asked).body(Body::empty()).expect("a request");
            assert_eq!(without_last_slash(request).uri().to_string(), meant);
        }
    }
}
