//! Checks that run before a management API request reaches its handler: authentication, CSRF protection, and memory
//! limits for the body.

pub(crate) mod authentication;
pub(crate) mod authorize_and_limit_writes;
mod body_limits;
pub(crate) mod csrf;
mod external_authorization;
pub(crate) mod json_memory_estimate;
mod wait_for_leader;
