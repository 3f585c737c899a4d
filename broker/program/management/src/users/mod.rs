//! Management API routes for users and virtual hosts, with their permissions and limits.

pub(crate) mod authentication_routes;
pub(crate) mod change_password;
pub(crate) mod deletion_protection;
pub(crate) mod inline_permissions;
pub(crate) mod kafka_acls;
pub(crate) mod limits_and_topic_permissions;
pub(crate) mod passwords;
pub(crate) mod vhosts_users_permissions;
