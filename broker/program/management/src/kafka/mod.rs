//! The routes for Kafka topics and consumer groups, under `/api/holdfast`.
//!
//! | file | holds |
//! |---|---|
//! | `session` | a Kafka connection inside this process, with the caller's permissions |
//! | `positions` | offsets and times in requests |
//! | `topic_stats`, `topics` | the stats of a topic's partitions together; the routes that list and delete topics |
//! | `hidden_groups` | the groups in those stats that the caller may not see |
//! | `topic_settings` | reading and changing a topic's settings |
//! | `record_json`, `produce` | records as JSON; producing one |
//! | `search`, `record_scan` | where a search begins; reading partitions within a bound |
//! | `group_requests`, `groups` | what the coordinator knows of groups; the routes that list and delete them |
//! | `offset_reset` | resetting a group's offsets |

mod group_requests;
mod groups;
pub(crate) mod hidden_groups;
mod offset_reset;
mod positions;
mod produce;
mod record_json;
mod record_scan;
mod search;
mod session;
mod topic_settings;
mod topic_stats;
mod topics;

use std::sync::Arc;

use axum::Router;
use axum::routing::{get, post};

use crate::Management;

/// [`crate::streams::topic_config`] has the route that creates a topic or adds partitions.
pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/topics", get(topics::list))
        .route("/holdfast/topics/{vhost}", get(topics::list_in))
        .route("/holdfast/topics/{vhost}/{name}", get(topics::describe).delete(topics::delete))
        .route("/holdfast/topics/{vhost}/{name}/config", get(topic_settings::describe).post(topic_settings::change))
        .route("/holdfast/topics/{vhost}/{name}/records", post(produce::produce))
        .route("/holdfast/topics/{vhost}/{name}/search", post(search::search))
        .route("/holdfast/groups", get(groups::list))
        .route("/holdfast/groups/{vhost}", get(groups::list_in))
        .route("/holdfast/groups/{vhost}/{name}", get(groups::describe).delete(groups::delete))
        .route("/holdfast/groups/{vhost}/{name}/reset-offsets", post(offset_reset::reset))
}
