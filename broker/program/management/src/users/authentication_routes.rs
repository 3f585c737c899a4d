//! Routes for authentication: the available login methods, `whoami`, and the console's single sign-on.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Bytes, to_bytes};
use axum::extract::{Path, Request, State};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use holdfast_access::{LoginRefusal, MAX_TOKEN_BYTES};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{LoginCounts, NameSelector};
use holdfast_server::monitoring::http_request_audit::AuditedRequest;
use holdfast_server::network::http_server::HttpConnection;
use holdfast_server::security::passwords::LoginPort;
use holdfast_server::security::providers::single_sign_on::Grant;
use serde::Deserialize;
use serde_json::json;

use crate::request_guards::authentication::{Administrator, Caller, login_attempt};
use crate::request_guards::csrf::check_origin;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, done, json as answer, parse};

const BODY_WITHIN: Duration = Duration::from_secs(10);

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/authenticate", post(authenticate))
        .route("/whoami", get(whoami))
        .route("/auth", get(login_methods))
        .route("/auth/attempts/{member}", get(attempts))
        .route("/auth/attempts/{member}/source", get(attempts_by_source))
}

/// The only route with a body that needs no login.
pub(crate) fn open_router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/sign-on", post(sign_on))
}

#[derive(Deserialize)]
struct LoginBody {
    name: String,
    password: String,
}

/// For `rabbitmqctl authenticate_user`: what a password or a token would get, or why it is refused.
async fn authenticate(State(management): Shared, _: Administrator, body: Bytes) -> ApiResult {
    let LoginBody { name, password } = parse(&body)?;
    let attempt =
        login_attempt(&name, password, management.access_of(NameSelector::named(&name), NameSelector::None).await?);
    let identity = management
        .authenticator
        .authenticate(LoginPort::Http, attempt, |_| ())
        .await
        .map_err(|refusal| Refusal::not_authorised(refusal.detail()))?;
    if !identity.source.is_external() {
        return done();
    }
    answer(json!({
        "name": identity.name,
        "source": identity.source.name(),
        "tags": identity.tags,
        "scopes": identity.scopes().map(|scopes| scopes.texts()),
    }))
}

async fn whoami(Caller { identity, .. }: Caller) -> ApiResult {
    answer(json!({ "name": identity.name, "tags": identity.tags, "is_internal_user": !identity.source.is_external() }))
}

/// The same counts as in the metrics `rabbitmq_auth_attempts_*`.
async fn attempts(State(management): Shared, caller: Caller, Path(member): Path<String>) -> ApiResult {
    caller.need_monitor()?;
    let report = management.ask(manage::Logins { member: management.member_named(&member).await? }).await?;
    let row = |protocol: &str, LoginCounts { accepted, refused }| {
        json!({
            "protocol": protocol, "auth_attempts": accepted + refused, "auth_attempts_failed": refused,
            "auth_attempts_succeeded": accepted,
        })
    };
    let counts = report.clients.labelled().chain([("http", &report.http)]);
    answer(counts.map(|(protocol, counts)| row(protocol, *counts)).collect::<serde_json::Value>())
}

/// Empty, as in RabbitMQ by default: logins are not counted by address.
async fn attempts_by_source(State(management): Shared, caller: Caller, Path(member): Path<String>) -> ApiResult {
    caller.need_monitor()?;
    management.member_named(&member).await?;
    answer(json!([]))
}

/// Tells tools how people can log in. Needs no user, since tools ask this before the login.
async fn login_methods(State(management): Shared) -> ApiResult {
    let providers = &management.authenticator.providers;
    answer(match providers.has_issuers() {
        true => json!({ "oauth_enabled": true, "single_sign_on": providers.sign_on_choices() }),
        false => json!({ "oauth_enabled": false }),
    })
}

#[derive(Deserialize)]
#[serde(untagged)]
enum SignOn {
    Redeem { issuer: String, grant: Grant },
    Begin { issuer: String, redirect_uri: String },
}

async fn sign_on(State(management): Shared, request: Request) -> ApiResult {
    let (head, body) = request.into_parts();
    check_origin(&head.headers)?;
    let Ok(Ok(body)) = tokio::time::timeout(BODY_WITHIN, to_bytes(body, MAX_TOKEN_BYTES)).await else {
        return Err(Refusal::bad("the body is too large, or incomplete"));
    };
    let (providers, step): (_, SignOn) = (&management.authenticator.providers, parse(&body)?);
    let outcome = match step {
        SignOn::Begin { issuer, redirect_uri } => {
            providers.authorization(&issuer, &redirect_uri).await.map(|it| json!(it))
        }
        SignOn::Redeem { issuer, grant } => providers.redeem(&issuer, &grant).await.map(|it| json!(it)),
    };
    let body = outcome.map_err(|why| {
        let refusal = LoginRefusal::because(format!("single sign-on: {why}"));
        AuditedRequest::login_refused(&head, "", &refusal);
        management.refused.log("", head.extensions.get::<HttpConnection>(), &refusal);
        Refusal::not_authorised("Single sign-on has failed. The broker's log says why.")
    })?;
    Ok(([("cache-control", "no-store")], axum::Json(body)).into_response())
}
