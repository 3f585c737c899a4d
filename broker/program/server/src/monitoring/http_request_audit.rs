//! Records requests to the management and admin HTTP APIs in the audit log. A record contains the request's path, but
//! never its query or body.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use holdfast_access::{Identity, LoginRefusal};
use holdfast_engine::{AuditOutcome, AuditRecord};

use crate::monitoring::audit;
use crate::network::http_server::HttpConnection;

/// An extension of each request while the audit log is on.
#[derive(Clone)]
pub struct AuditedRequest(Arc<Mutex<Entry>>);

/// It is written when it is dropped, so a client cannot avoid it by hanging up.
struct Entry {
    record: AuditRecord,
    is_wanted: bool,
}

impl Drop for Entry {
    fn drop(&mut self) {
        // A request without credentials only gets the challenge.
        if !self.record.source.is_empty() && (self.is_wanted || self.record.outcome == AuditOutcome::Denied) {
            audit::write(std::mem::take(&mut self.record));
        }
    }
}

impl AuditedRequest {
    fn entry(&self) -> MutexGuard<'_, Entry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn logged_in(parts: &Parts, identity: &Identity) {
        let Some(mut entry) = parts.extensions.get::<Self>().map(Self::entry) else { return };
        (entry.record.user, entry.record.source) = (identity.name.clone(), identity.source.name().to_owned());
    }

    /// Records this request as a login. Other requests also carry credentials, but begin no session.
    pub fn begins_session(parts: &Parts) {
        let Some(mut entry) = parts.extensions.get::<Self>().map(Self::entry) else { return };
        (entry.record.action, entry.is_wanted) = (AuditRecord::LOGIN, true);
    }

    pub fn login_refused(parts: &Parts, name: &str, refusal: &LoginRefusal) {
        Self::logged_in(parts, &Identity { name: name.to_owned(), ..Identity::default() });
        let Some(mut entry) = parts.extensions.get::<Self>().map(Self::entry) else { return };
        (entry.record.action, entry.record.outcome) = (AuditRecord::LOGIN, AuditOutcome::Denied);
        entry.record.detail = refusal.detail().to_owned();
    }

    /// Names the objects of a request whose path does not.
    pub fn concerns(&self, names: &[String]) {
        self.entry().record.detail = format!("{names:?}");
    }
}

/// A layer for the routes below `/api`.
pub async fn audit_management(request: Request, next: Next) -> Response {
    audited("/api", None, request, next).await
}

pub(crate) async fn audit_admin(request: Request, next: Next) -> Response {
    audited("", Some(Identity::admin_certificate()), request, next).await
}

async fn audited(prefix: &str, caller: Option<Identity>, request: Request, next: Next) -> Response {
    if !audit::is_on() {
        return next.run(request).await;
    }
    let (mut parts, body) = request.into_parts();
    let names = RawPathParams::from_request_parts(&mut parts, &()).await;
    let vhost = names.iter().flatten().find(|(name, _)| *name == "vhost").map(|(_, value)| value.to_owned());
    let path = parts.uri.path();
    let (path, shows_data) = match path.split('/').skip(1).collect::<Vec<_>>()[..] {
        ["auth", "hash_password", ..] => ("/auth/hash_password", false),
        ["holdfast", "queues" | "streams", _, _, "messages" | "unacked" | "groups"]
        | ["definitions" | "all-configuration", ..] => (path, true),
        _ => (path, false),
    };
    let record = AuditRecord {
        address: parts
            .extensions
            .get::<HttpConnection>()
            .map(|connection| connection.from.to_string())
            .unwrap_or_default(),
        protocol: "HTTP",
        action: match parts.method {
            Method::GET | Method::HEAD => "http.get",
            Method::PUT => "http.put",
            Method::POST => "http.post",
            Method::DELETE => "http.delete",
            _ => "http.other",
        },
        vhost: vhost.unwrap_or_default(),
        object: format!("{prefix}{path}"),
        ..AuditRecord::default()
    };
    let request =
        AuditedRequest(Arc::new(Mutex::new(Entry { record, is_wanted: shows_data || !parts.method.is_safe() })));
    parts.extensions.insert(request.clone());
    if let Some(caller) = caller {
        AuditedRequest::logged_in(&parts, &caller);
    }
    let response = next.run(Request::from_parts(parts, body)).await;
    let by_status = match response.status() {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => AuditOutcome::Denied,
        status if status.is_client_error() => AuditOutcome::Failed,
        // After a timeout, the change may still be carried out.
        status if status.is_server_error() => AuditOutcome::Unknown,
        _ => AuditOutcome::Success,
    };
    request.entry().record.outcome = response.extensions().get().copied().unwrap_or(by_status);
    response
}
