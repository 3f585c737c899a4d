//! Passes each client request, and each response from a Raft group, to the code that handles it.
//!
//! These are the methods of [`super::Clients`] itself.
//!
//! | file | holds |
//! |---|---|
//! | `request_loop`, `deferred_requests` | the requests of sessions; those that wait for fresh metadata |
//! | `http_auth_preflight` | what the HTTP back end must decide before a request is served |
//! | `resume_throttled_connections`, `resume_throttled_readers` | the requests that wait for quotas; the readers that do |
//! | `resume_turns` | the connections that have caused much work, and wait for their next turn |
//! | `channel_methods` | synchronous methods, and their replies |
//! | `queue_responses`, `count_responses` | confirms, replies and deliveries from groups; counts that were read from leaders |
//! | `resume_pending_work` | work that takes several rounds |
//! | `teardown`, `finish_after_disconnect` | ends of sessions; the last requests of clients that have closed their socket |

mod channel_methods;
mod count_responses;
mod deferred_requests;
pub(super) mod finish_after_disconnect;
mod http_auth_preflight;
mod queue_responses;
mod request_loop;
mod resume_pending_work;
pub(crate) mod resume_throttled_connections;
mod resume_throttled_readers;
mod resume_turns;
mod teardown;
