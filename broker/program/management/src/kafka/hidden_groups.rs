//! Finds the consumer groups in the stats of streams that the caller may not see.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{KAFKA_GROUP_PREFIX, QueueDetail};

use super::topic_stats::positions_in;
use crate::Management;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;

/// By virtual host, the groups that the caller could not list as a Kafka client.
#[derive(Default)]
pub(crate) struct HiddenGroups(BTreeMap<String, BTreeSet<String>>);

impl HiddenGroups {
    pub(crate) async fn among(
        streams: &[&QueueDetail],
        management: &Management,
        caller: &Caller,
    ) -> Result<Self, Refusal> {
        let streams = streams.iter().filter(|_| !caller.is_monitor());
        let groups =
            streams.flat_map(|stream| positions_in(stream).map(|it| (stream.info.vhost.clone(), it.group.to_owned())));
        Self::of(groups.collect(), management, caller).await
    }

    /// Each group comes after its virtual host.
    pub(crate) async fn of(
        groups: Vec<(String, String)>,
        management: &Management,
        caller: &Caller,
    ) -> Result<Self, Refusal> {
        let mut hidden = Self::default();
        for (vhost, group) in groups.into_iter().filter(|_| !caller.is_monitor()) {
            hidden.0.entry(vhost).or_default().insert(group);
        }
        for (vhost, groups) in &mut hidden.0 {
            let (user, vhost) = (caller.identity.clone(), vhost.clone());
            let request = manage::VisibleGroups { user, vhost, groups: groups.iter().cloned().collect() };
            for visible in management.ask(request).await? {
                groups.remove(&visible);
            }
        }
        Ok(hidden)
    }

    pub(crate) fn has_group(&self, vhost: &str, group: &str) -> bool {
        self.0.get(vhost).is_some_and(|groups| groups.contains(group))
    }

    /// The same for a name in a stream's list of named consumers.
    pub(crate) fn has_consumer(&self, vhost: &str, name: &str) -> bool {
        name.strip_prefix(KAFKA_GROUP_PREFIX).is_some_and(|group| self.has_group(vhost, group))
    }
}
