//! Authentication and encryption: TLS, certificates, passwords and identity providers.

pub mod authenticator;
pub mod certificate_reload;
pub(crate) mod certificate_user;
mod client_listener_tls;
pub mod local_ca;
mod mosquitto_hash;
mod password_hash_scheduler;
pub mod passwords;
pub mod providers;
pub mod tls;
