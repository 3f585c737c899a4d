//! Checks that run before a request's handler: authentication, the request's origin, and the memory of its body.

pub(crate) mod admission;
pub(crate) mod authentication;
mod body_limits;
pub(crate) mod csrf;
mod external_authorization;
pub(crate) mod json_memory_estimate;
