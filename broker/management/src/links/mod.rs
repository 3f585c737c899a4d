//! Shovels and federation: `parameters` checks, stores and shows what defines them; `status` describes each link;
//! `control` restarts, deletes, pauses and resumes.

pub(crate) mod control;
pub(crate) mod parameters;
pub(crate) mod status;
