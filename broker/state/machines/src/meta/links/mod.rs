//! The replicated metadata of shovels and federation links.
//!
//! | file | holds |
//! |---|---|
//! | `parameters` | the parameters that define them |
//! | `federation` | what the policies federate |
//! | `shovel_backlogs` | the queues of shovels from an exchange |

pub(super) mod federation;
pub(super) mod parameters;
pub(super) mod shovel_backlogs;
