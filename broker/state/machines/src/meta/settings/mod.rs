//! RabbitMQ-style policies, and the effective settings of queues and streams, computed from policies and declaration
//! arguments.
//!
//! | file | holds |
//! |---|---|
//! | `policies` | storing, matching and merging |
//! | `policy_keys` | the keys and their permitted values |
//! | `policy_error` | why a policy is rejected |
//! | `effective_queue_settings` | the settings of a queue |
//! | `lenient_settings` | the settings of a queue whose policies are not known |
//! | `default_dead_letter_queue` | which queues use `ActiveMQ.DLQ` |
//! | `message_group_arguments` | the arguments of message groups |
//! | `streams` | the settings of a stream |

pub(super) mod default_dead_letter_queue;
pub(super) mod effective_queue_settings;
pub(super) mod lenient_settings;
pub(super) mod message_group_arguments;
pub(super) mod policies;
pub(super) mod policy_error;
pub(super) mod policy_keys;
pub(super) mod streams;
