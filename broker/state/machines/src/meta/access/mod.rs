//! Users, passwords, permissions and quotas in the metadata.
//!
//! | file | holds |
//! |---|---|
//! | `users`, `password` | users and their permissions; a hash with its SCRAM verifiers |
//! | `vhost_and_user_settings` | topic permissions, limits and descriptions |
//! | `acl`, `acl_set`, `kafka_access` | a Kafka ACL; those of one user; all of them, and their commands |
//! | `scram_credentials`, `kafka_quotas` | the credentials and the quotas that Kafka's requests set |
//! | `permission_map` | a map in which users share equal permissions |
//! | `quotas` | the limits of stored bytes and of rates |
//! | `recreated_names` | tells a user or virtual host from a deleted one of the same name |

pub(super) mod acl;
pub(super) mod acl_set;
pub(super) mod kafka_access;
pub(super) mod kafka_quotas;
pub(super) mod password;
pub(super) mod permission_map;
pub(super) mod quotas;
pub(super) mod recreated_names;
pub(super) mod scram_credentials;
pub(super) mod users;
pub(super) mod vhost_and_user_settings;
