//! Tests of authentication and authorization.

mod acls;
mod gate;
mod http_authorization;
mod names;
mod scopes;
mod scram;
mod tokens;
