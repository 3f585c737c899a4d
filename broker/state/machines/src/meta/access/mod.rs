//! Users, passwords, permissions and quotas in the metadata.
//!
//! | file | holds |
//! |---|---|
//! | `users`, `password` | users and their permissions; a hash with its SCRAM verifiers |
//! | `vhost_and_user_settings` | topic permissions, limits and descriptions |
//! | `permission_map` | a map in which users share equal permissions |
//! | `quotas` | the limits of stored bytes and of publish rates |
//! | `recreated_names` | tells a user or virtual host from a deleted one of the same name |

pub(super) mod password;
pub(super) mod permission_map;
pub(super) mod quotas;
pub(super) mod recreated_names;
pub(super) mod users;
pub(super) mod vhost_and_user_settings;
