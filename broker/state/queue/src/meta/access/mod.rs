//! Users, and what they may do.
//!
//! | file | holds |
//! |---|---|
//! | `users`, `password` | users and their permissions; a hash with its SCRAM verifiers |
//! | `tenants` | topic permissions, limits and descriptions |
//! | `by_user` | a map in which users share equal permissions |
//! | `quotas` | the limits of stored bytes and of publish rates |
//! | `namesakes` | tells a user or virtual host from a deleted one of the same name |

pub(super) mod by_user;
pub(super) mod namesakes;
pub(super) mod password;
pub(super) mod quotas;
pub(super) mod tenants;
pub(super) mod users;
