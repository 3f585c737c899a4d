//! Registers the admin API's handlers in a type-safe way: a handler's return type determines its HTTP method, path and
//! response body.
//!
//! That type is the [`CallResult`] of one call of [`holdfast_admin::calls`].

use std::marker::PhantomData;

use axum::Router;
use axum::handler::Handler;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use holdfast_admin::{Call, Done, ErrorBody};
use holdfast_engine::admin::{AdminError, AdminErrorKind};
use serde::Serialize;
use serde_json::json;

pub(super) type CallResult<C> = Result<Reply<C>, Refusal>;

pub(super) struct Reply<C>(Response, PhantomData<fn() -> C>);

/// Objects are written with their keys in alphabetical order.
pub(super) fn reply<C: Call>(reply: C::Reply) -> CallResult<C> {
    reply_in_full(json!(reply))
}

/// Replies with a type of the engine, of which the call's reply describes only what callers read.
pub(super) fn reply_in_full<C: Call>(reply: impl Serialize) -> CallResult<C> {
    Ok(Reply(axum::Json(reply).into_response(), PhantomData))
}

pub(super) fn done<C: Call<Reply = Done>>() -> CallResult<C> {
    reply(Done {})
}

impl<C> IntoResponse for Reply<C> {
    fn into_response(self) -> Response {
        self.0
    }
}

pub(super) struct Refusal(pub(super) AdminError);

impl Refusal {
    pub(super) fn new(kind: AdminErrorKind, error: impl Into<String>, hint: impl Into<String>) -> Self {
        Self(AdminError { kind, error: error.into(), hint: hint.into() })
    }
}

/// The work on a request has panicked. A bug, but no reason to end the process.
pub(super) fn panicked() -> Refusal {
    Refusal::new(AdminErrorKind::Unavailable, "the request handler failed", "this is a defect; please report it")
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let AdminError { kind, error, hint } = self.0;
        let status = match kind {
            AdminErrorKind::BadRequest | AdminErrorKind::Denied => StatusCode::BAD_REQUEST,
            AdminErrorKind::NotFound => StatusCode::NOT_FOUND,
            AdminErrorKind::Conflict => StatusCode::CONFLICT,
            AdminErrorKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, axum::Json(ErrorBody { error, hint })).into_response()
    }
}

/// A function that answers a call.
pub(super) trait CallHandler<Arguments> {
    type Call: Call;
}

macro_rules! answers {
    ($(($($argument:ident),*))*) => {$(
        impl<H, F, C: Call, $($argument),*> CallHandler<($($argument,)*)> for H
        where
            H: FnOnce($($argument),*) -> F,
            F: Future<Output = CallResult<C>>,
        {
            type Call = C;
        }
    )*};
}

answers! { () (A1) (A1, A2) (A1, A2, A3) (A1, A2, A3, A4) (A1, A2, A3, A4, A5) (A1, A2, A3, A4, A5, A6) }

pub(super) trait Serve<S> {
    /// Adds the route of the call that `handler` answers.
    fn serve<H: CallHandler<A> + Handler<T, S>, A, T: 'static>(self, handler: H) -> Self;
}

impl<S: Clone + Send + Sync + 'static> Serve<S> for Router<S> {
    fn serve<H: CallHandler<A> + Handler<T, S>, A, T: 'static>(self, handler: H) -> Self {
        let method = MethodFilter::try_from(H::Call::METHOD).expect("calls have standard methods");
        self.route(H::Call::ROUTE, on(method, handler))
    }
}
