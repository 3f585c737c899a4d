//! Middleware for management API requests that change something: authenticates and authorizes the caller, then enforces
//! the limits on the request body.
//!
//! A handler gets a body that is in memory and safe to parse. The request runs in a task of its own, so that a move or
//! an import does not stop halfway if its connection ends.

use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::{FromRequestParts, Path, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use holdfast_access::{ObjectKind, Operation};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_machines::meta::{Component, Permission};
use tokio::sync::Semaphore;

use crate::request_guards::authentication::{Caller, LoggedIn};
use crate::request_guards::body_limits::{BodyBudget, Limit};
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management};

/// Requests that are carried out at the same time, with or without their connections. More wait.
const AT_A_TIME: usize = 512;

/// What the caller of a route must be or have. Handlers check this again, and what depends on the body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequiredAccess {
    LogIn,
    Administrator,
    /// To see the virtual host of the path.
    Vhost,
    /// To make policies in it.
    Policies,
    /// The same where the path names a component first.
    PoliciesOfParameter,
    /// This operation's permission for the queue of the path.
    Queue(Operation),
    Exchange(Operation),
    /// To write to the destination of the path, and to read from its source.
    Binding,
}

/// Returns the rules of a route. `path` is below `/api`.
fn rules_of(method: &Method, path: &[&str]) -> (RequiredAccess, Limit) {
    match (method.as_str(), path) {
        ("POST", ["definitions", ..] | ["holdfast", "definitions", ..]) | (_, ["holdfast", "acls", ..]) => {
            (RequiredAccess::Administrator, Limit::Definitions)
        }
        ("POST", ["exchanges", _, _, "publish"]) => (RequiredAccess::Exchange(Operation::Publish), Limit::Message),
        ("PUT", ["queues", _, _]) => (RequiredAccess::Queue(Operation::Declare), Limit::Table),
        ("PUT", ["exchanges", _, _]) => (RequiredAccess::Exchange(Operation::Declare), Limit::Table),
        ("POST", ["bindings", ..]) => (RequiredAccess::Binding, Limit::Table),
        ("POST", ["holdfast", "exchanges", _, _, "route"]) => (RequiredAccess::Vhost, Limit::Table),
        ("POST", ["users", "bulk-delete"] | ["holdfast", "close-connections"]) => {
            (RequiredAccess::Administrator, Limit::Names)
        }
        ("POST", ["queues", _, _, "get"] | ["holdfast", "queues", _, _, "move" | "delete-messages"]) => {
            (RequiredAccess::Queue(Operation::Consume), Limit::Small)
        }
        (_, ["holdfast", "queues", _, _, "pause" | "resume" | "resume-at-rate"]) => {
            (RequiredAccess::Queue(Operation::Pause), Limit::Small)
        }
        (_, ["holdfast", "queues", _, _, "find"]) => (RequiredAccess::Queue(Operation::Browse), Limit::Small),
        // Their permissions depend on the body: `unpark` reads another queue.
        (_, ["holdfast", "queues", _, _, "jobs", ..]) => (RequiredAccess::Vhost, Limit::Small),
        (_, ["holdfast", "streams", _, _, "consumers", _]) => (RequiredAccess::Queue(Operation::Consume), Limit::Small),
        (_, ["holdfast", "streams", _, _, "trim" | "config"]) => {
            (RequiredAccess::Queue(Operation::Alter), Limit::Small)
        }
        ("POST", ["holdfast", "topics", _, _, "records"]) => (RequiredAccess::Vhost, Limit::Record),
        ("POST", ["holdfast", "groups", _, _, "reset-offsets"]) => (RequiredAccess::Vhost, Limit::Table),
        ("PUT", ["policies", ..]) => (RequiredAccess::Policies, Limit::Small),
        ("PUT", ["parameters", component, ..]) if Component::from_name(component).is_some() => {
            (RequiredAccess::PoliciesOfParameter, Limit::Small)
        }
        ("PUT", ["operator-policies" | "parameters" | "global-parameters" | "cluster-name", ..])
        | (_, ["users" | "vhosts" | "permissions" | "topic-permissions" | "vhost-limits" | "user-limits", ..])
        | (_, ["holdfast", "authenticate"] | ["holdfast", "users", _, "password"] | ["queues", _, _, "actions"]) => {
            (RequiredAccess::Administrator, Limit::Small)
        }
        _ => (RequiredAccess::LogIn, Limit::Small),
    }
}

/// Shared by all ports of the management API.
pub(crate) struct Admission {
    management: Arc<Management>,
    running: Arc<Semaphore>,
    /// Deletions and purges may be what the other requests wait for, so they have slots of their own.
    deleting: Arc<Semaphore>,
    bodies: BodyBudget,
}

impl Admission {
    pub(crate) fn new(management: Arc<Management>) -> Arc<Self> {
        let slots = || Arc::new(Semaphore::new(AT_A_TIME));
        Arc::new(Self { management, running: slots(), deleting: slots(), bodies: BodyBudget::new() })
    }
}

pub(crate) async fn admit(State(admission): State<Arc<Admission>>, request: Request, next: Next) -> Response {
    if request.method().is_safe() {
        return next.run(request.map(|_| Body::empty())).await;
    }
    let has_body = !request.body().is_end_stream();
    carry_out(admission, request, next).await.unwrap_or_else(|refusal| {
        let mut response = refusal.into_response();
        if has_body {
            // The rest of the body is still on its way, so no other request can follow on this connection.
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    })
}

async fn carry_out(admission: Arc<Admission>, request: Request, next: Next) -> ApiResult {
    let (mut parts, body) = request.into_parts();
    let path: Vec<&str> = parts.uri.path().split('/').skip(1).collect();
    let (required, limit) = rules_of(&parts.method, &path);
    // The messages of a get are in its answer, so they must stay in their queue if nobody waits for it any more.
    let needs_connection = matches!(path[..], ["queues", _, _, "get"]);
    admission.management.check(required, &mut parts).await?;
    let slots = if parts.method == Method::DELETE { &admission.deleting } else { &admission.running };
    let running = slots.clone().acquire_owned().await.map_err(|_| Refusal::unexpected_reply())?;
    let work = async move {
        let _running = running;
        let (body, _permit) = admission.bodies.read(body, limit).await?;
        Ok(next.run(Request::from_parts(parts, body.into())).await)
    };
    match needs_connection {
        true => work.await,
        false => tokio::spawn(work).await.map_err(|_| Refusal::unexpected_reply())?,
    }
}

impl Management {
    async fn check(self: &Arc<Self>, required: RequiredAccess, parts: &mut Parts) -> Result<(), Refusal> {
        let user = LoggedIn::from_request_parts(parts, self).await?;
        parts.extensions.insert(user.clone());
        match required {
            RequiredAccess::LogIn => return Ok(()),
            RequiredAccess::Administrator => return user.need_administrator(),
            _ => {}
        }
        let names = Path::<Vec<String>>::from_request_parts(parts, self).await;
        let Path(names) = names.map_err(|rejection| Refusal::bad(rejection.body_text()))?;
        let names = &names[usize::from(required == RequiredAccess::PoliciesOfParameter)..];
        let [vhost, name, more @ ..] = names else { return Err(Refusal::unexpected_reply()) };
        let caller = user.in_vhost(self, vhost).await?;
        if matches!(required, RequiredAccess::Policies | RequiredAccess::PoliciesOfParameter) {
            return caller.makes_policies_in(vhost);
        }
        caller.sees(vhost)?;
        match (required, more) {
            (RequiredAccess::Queue(operation), _) => self.may(&caller, vhost, operation, ObjectKind::Queue, name).await,
            (RequiredAccess::Exchange(operation), _) => {
                self.may(&caller, vhost, operation, ObjectKind::Exchange, name).await
            }
            (RequiredAccess::Binding, [kind, destination]) => {
                let kind = if kind == "e" { ObjectKind::Exchange } else { ObjectKind::Queue };
                self.may(&caller, vhost, Operation::BindTo, kind, destination).await?;
                self.may(&caller, vhost, Operation::RouteFrom, ObjectKind::Exchange, name).await
            }
            _ => Ok(()),
        }
    }

    /// Fails with the same words as the caller's AMQP session would.
    async fn may(
        &self,
        caller: &Caller,
        vhost: &str,
        operation: Operation,
        kind: ObjectKind,
        name: &str,
    ) -> Result<(), Refusal> {
        let user = &caller.identity.name;
        // An administrator with a certificate is no user, and has no permissions.
        if caller.identity.is_admin_certificate() {
            return Ok(());
        }
        if !caller.may_enter(vhost) {
            let reason = format!("Access refused. access to vhost '{vhost}' refused for user '{user}'");
            return Err(Refusal::not_authorised(reason));
        }
        // No object has a longer name, and patterns are not made for longer ones.
        crate::messages::amqp_session::short(name)?;
        let may =
            manage::May { user: caller.identity.clone(), vhost: vhost.into(), operation, kind, name: name.into() };
        if self.ask(may).await? {
            return Ok(());
        }
        let (permission, kind) = (operation.permission().map_or("", Permission::name), kind.name());
        Err(Refusal::not_authorised(format!(
            "Access refused. {permission} access to {kind} '{name}' in vhost '{vhost}' refused for user '{user}'"
        )))
    }
}
