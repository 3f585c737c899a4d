//! The replicated metadata of shovels and federation links.
//!
//! | file | holds |
//! |---|---|
//! | `parameters` | the parameters that define them |
//! | `resolve_federation_policies` | what the policies federate |
//! | `shovel_buffer_queues` | the queues of shovels from an exchange |

pub(super) mod parameters;
pub(super) mod resolve_federation_policies;
pub(super) mod shovel_buffer_queues;
