//! Management API routes that define, monitor and control shovels and federation links, together called *links*.
//!
//! `parameters` checks, stores and shows their definitions; `status` describes each link; `restart_pause_delete`
//! restarts, pauses, resumes and deletes links; `transfer_to_user` changes their author; `shovel_preflight` finds out
//! beforehand why a shovel cannot run.

pub(crate) mod parameters;
pub(crate) mod restart_pause_delete;
pub(crate) mod shovel_preflight;
pub(crate) mod status;
pub(crate) mod transfer_to_user;
