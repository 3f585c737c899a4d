//! What a request goes through before its handler: who sent it, from which site, and the memory that its body takes.

pub(crate) mod admission;
pub(crate) mod authentication;
mod body_limits;
pub(crate) mod csrf;
mod http_auth_backend;
pub(crate) mod json_size;
