//! The type of an HTTP request with which the operator changes a queue, user or other object through the broker's
//! management API.

use std::fmt;

use holdfast_admin::percent_encoded;
use http::Method;
use serde_json::Value;

#[derive(Clone, PartialEq)]
pub struct Request {
    pub method: Method,
    /// Begins with `/api/`, or with `/v1/` for the admin API, and may have a query.
    pub path: String,
    pub body: Option<Value>,
}

impl Request {
    pub fn put(path: String, body: Value) -> Self {
        Self { method: Method::PUT, path, body: Some(body) }
    }

    pub fn delete(path: String) -> Self {
        Self { method: Method::DELETE, path, body: None }
    }
}

/// Leaves out the body, which may hold a password.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

/// The path of these segments, whatever characters they have.
pub fn path(segments: &[&str]) -> String {
    segments.iter().fold("/api".to_owned(), |path, segment| format!("{path}/{}", percent_encoded(segment)))
}
