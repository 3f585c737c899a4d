//! Remembers how large queues have recently been, so that replica balancing leaves enough disk space for them to fill
//! up again.
//!
//! Otherwise each burst would push a replica off a member, and each pause would bring it back.

use crate::ids::{MemberId, RaftGroupId};
use crate::meta::machine::MetaMachine;
use crate::meta::placement::disk_usage::DiskUsage;
use std::collections::BTreeMap;

/// By how many bytes queues are below their peaks.
#[derive(Default)]
pub(super) struct DrainedBacklogs {
    groups: BTreeMap<RaftGroupId, u64>,
    members: BTreeMap<MemberId, u64>,
}

impl DrainedBacklogs {
    pub(super) fn of(meta: &MetaMachine, usage: &DiskUsage) -> Self {
        let mut drained = Self::default();
        for (id, peak) in &usage.peaks {
            let Some(group) = meta.group(*id) else { continue };
            if !group.queues.iter().any(|queue| meta.is_stream(*queue)) {
                let bytes = peak.saturating_sub(usage.size(*id));
                drained.groups.insert(*id, bytes);
                group
                    .target
                    .full_replicas()
                    .for_each(|replica| *drained.members.entry(replica.member).or_default() += bytes);
            }
        }
        drained
    }

    pub(super) fn of_group(&self, group: RaftGroupId) -> u64 {
        self.groups.get(&group).copied().unwrap_or(0)
    }

    pub(super) fn on_member(&self, member: MemberId) -> u64 {
        self.members.get(&member).copied().unwrap_or(0)
    }
}
