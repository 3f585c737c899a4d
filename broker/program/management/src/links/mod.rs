//! Shovels and federation: `parameters` checks, stores and shows what defines them; `status` describes each link;
//! `control` restarts, deletes, pauses and resumes; `transfer` changes their author;
//! `obstacles` finds out beforehand why a shovel cannot run.

pub(crate) mod control;
pub(crate) mod obstacles;
pub(crate) mod parameters;
pub(crate) mod status;
pub(crate) mod transfer;
