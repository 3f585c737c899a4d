//! The management API: RabbitMQ's HTTP API, for the scripts, dashboards and tools that know it. Every member serves it.
//!
//! | file | holds |
//! |---|---|
//! | `caller`, `refusal` | who sent a request and what that user may see; errors in RabbitMQ's form |
//! | `admission`, `origins` | the permission and the limit of each route, which come before its body; requests of other web sites |
//! | `bodies`, `json_size` | the memory that bodies take |
//! | `lists`, `fields`, `tables` | sorting, filters, pages and columns; the fields of an object; AMQP tables as JSON |
//! | `access`, `tenants`, `policies` | virtual hosts, users, permissions; their limits and topic permissions; policies |
//! | `parameters`, `global_parameters` | limits and operator policies as parameters; parameters of the whole cluster, and its name |
//! | `feature_flags` | what tools ask before they use a feature |
//! | `topology`, `bindings`, `queues` | exchanges, bindings and queues, which are declared and deleted as clients do it |
//! | `amqp`, `messages` | a session inside this process; publishes and gets through it |
//! | `connections` | connections, channels and consumers of all members |
//! | `paths` | who publishes to an exchange or a queue, and who gets the messages |
//! | `definitions`, `definition_files`, `definition_lists` | export and import; the file of an import; its objects, few at a time |
//! | `importing`, `imported_objects`, `user_extras` | the steps of an import; how its objects are read; the limits and permissions that come with a user |
//! | `closing` | closing many connections with one request |
//! | `overview`, `health`, `expiration` | the cluster and its members; checks for load balancers and monitoring; the check of certificates |
//! | `history` | samples of the past, for charts |
//! | `cluster`, `moving` | paths that RabbitMQ does not have: zones, and the queues that stop if a zone fails; looking at messages, moving them and deleting chosen ones |
//! | `chosen` | the ids by which messages are chosen |
//! | `about` | which cluster this is, and what the caller may do, for the console |
//! | `console` | the files of the web console, which are in `broker/node/console` |

mod about;
mod access;
mod admission;
mod amqp;
mod batches;
mod bindings;
mod bodies;
mod caller;
mod chosen;
mod closing;
mod cluster;
mod connections;
mod console;
mod definition_files;
mod definition_lists;
mod definitions;
mod expiration;
mod feature_flags;
mod fields;
mod global_parameters;
mod health;
mod history;
mod imported_objects;
mod importing;
mod json_size;
mod lists;
mod messages;
mod moving;
mod origins;
mod overview;
mod parameters;
mod paths;
mod policies;
mod queues;
mod refusal;
mod tables;
mod tenants;
mod topology;
mod user_extras;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{StatusCode, Uri};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use holdfast_engine::admin::{AdminAction, AdminReply, AdminRequest, ManagementAction, ManagementReply};
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use tower::ServiceExt;

use crate::clients::Clients;
use crate::inbox::Inbox;
use crate::passwords::Passwords;
use crate::renewal::CurrentTls;
pub use caller::RefusedCallers;
pub use definition_files::load as load_definitions;
pub use expiration::TlsListener;
pub(crate) use health::listener_protocol;
use refusal::Refusal;

/// The version of RabbitMQ whose API this is. Tools use this version to decide how they behave.
pub(crate) const RABBITMQ_VERSION: &str = "3.13.0";

pub struct Management {
    pub inbox: Inbox,
    pub passwords: Passwords,
    pub refused: RefusedCallers,
    pub clients: Clients,
    pub member: String,
    /// The listeners of this member, by RabbitMQ's names of their protocols.
    pub listeners: Vec<(&'static str, SocketAddr)>,
    /// The listeners of this member that use TLS, including those for members and administrators.
    pub tls_listeners: Vec<TlsListener>,
    pub tls: CurrentTls,
}

type Shared = State<Arc<Management>>;
type Answer = Result<Response, Refusal>;

/// Serves the management API and the admin API on the same port.
pub fn beside(admin: Router, management: Router) -> Router {
    Router::new().fallback(async move |mut request: Request| {
        let is_managements = request.uri().path().starts_with("/api/");
        request.extensions_mut().insert(caller::ByCertificate);
        let router = if is_managements { management.clone() } else { admin.clone() };
        router.oneshot(request).await
    })
}

/// The routes under `/api`, and the console.
pub fn router(management: Arc<Management>) -> Router {
    let api = Router::new()
        .merge(access::router())
        .merge(tenants::router())
        .merge(policies::router())
        .merge(topology::router())
        .merge(bindings::router())
        .merge(queues::router())
        .merge(messages::router())
        .merge(connections::router())
        .merge(closing::router())
        .merge(definitions::router())
        .merge(overview::router())
        .merge(parameters::router())
        .merge(global_parameters::router())
        .merge(feature_flags::router())
        .merge(cluster::router())
        .merge(about::router())
        .merge(moving::router())
        .merge(health::router())
        .route_layer(from_fn_with_state(admission::Admission::new(management.clone()), admission::admit))
        .fallback(|| async { Refusal::missing() })
        .method_not_allowed_fallback(|| async {
            Refusal::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", "that method is not for this path")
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
    if let Some(path) = uri.path().strip_suffix('/').filter(|path| !path.is_empty()) {
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        if let Ok(shorter) = format!("{path}{query}").parse::<Uri>() {
            *request.uri_mut() = shorter;
        }
    }
    request
}

impl Management {
    async fn ask(&self, action: AdminAction) -> Result<AdminReply, Refusal> {
        match self.inbox.admin(AdminRequest { token: None, action }).await {
            Ok(answer) => answer.map_err(Refusal::from),
            Err(_) => Err(Refusal::unavailable("this member is stopping")),
        }
    }

    async fn manage(&self, action: ManagementAction) -> Result<ManagementReply, Refusal> {
        match self.ask(AdminAction::Manage(action)).await? {
            AdminReply::Management(reply) => Ok(*reply),
            _ => Err(Refusal::surprise()),
        }
    }

    /// Makes a change that has no result except success or an error.
    async fn change(&self, action: ManagementAction) -> Result<(), Refusal> {
        self.ask(AdminAction::Manage(action)).await.map(|_| ())
    }
}

/// Reads a body. An empty one is an empty object, as in RabbitMQ.
fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    let body = if body.is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|error| Refusal::bad(format!("the body does not fit: {error}")))
}

fn json(value: Json) -> Answer {
    Ok(([("cache-control", "no-cache")], axum::Json(value)).into_response())
}

/// Answers a `PUT`. The status says whether the object is new.
fn put(was_there: bool) -> Answer {
    Ok(if was_there { StatusCode::NO_CONTENT } else { StatusCode::CREATED }.into_response())
}

fn done() -> Answer {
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
