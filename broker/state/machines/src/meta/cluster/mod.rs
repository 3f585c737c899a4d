//! The replicated metadata about the cluster itself, such as its members and global parameters.
//!
//! | file | holds |
//! |---|---|
//! | `members` | its bootstrap and its members |
//! | `state_machine_version` | its machine version |
//! | `global_parameters` | named values, such as its name |
//! | `health_check_queues` | the queues of the members' canaries |
//! | `rabbitmq_compatibility` | which RabbitMQ version it imitates, and what that decides |

pub(super) mod global_parameters;
pub(super) mod health_check_queues;
pub(super) mod members;
pub(super) mod rabbitmq_compatibility;
pub(super) mod state_machine_version;
