//! Management API routes for policies, runtime and global parameters, and feature flags.

pub(crate) mod feature_flags;
pub(crate) mod global_parameters;
pub(crate) mod parameters;
pub(crate) mod policies;
