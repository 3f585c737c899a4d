//! The definition and the client of the brokers' admin HTTP API, shared by the operator, the command-line tools and the
//! brokers themselves.
//!
//! [`calls`] lists every call with its method, path, body and reply, and [`AdminClient`] sends them. The bodies and
//! replies are those of [`holdfast_admin_types`].

pub mod authentication_config;
mod call_trait;
pub mod calls;
mod client;
mod errors;
pub mod jobs;

pub use call_trait::{Call, Done, Encoded, percent_encoded};
pub use client::{ADMIN_PORT, AdminClient, RawResponse, TOKEN_HEADER};
pub use errors::{CallError, ErrorBody, STARTING};
pub use holdfast_admin_types::*;
