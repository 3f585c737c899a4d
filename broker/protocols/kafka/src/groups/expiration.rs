//! Deletes expired consumer groups and committed offsets, a few at each timer tick.

use holdfast_machines::ids::QueueId;

use super::consumer_group::Offset;
use super::{Coordinator, CoordinatorContext, stored_records};

const DAY_MS: u64 = 24 * 3_600_000;
/// How long an empty group keeps its offsets.
const RETENTION_MS: u64 = 7 * DAY_MS;
/// How long an empty group without offsets is listed.
const LINGER_MS: u64 = 600_000;
const PAUSE_MS: u64 = 5_000;
/// A tick visits groups that take this much.
const STEP_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Sweep {
    not_before_ms: u64,
    /// The groups with lower ids are done.
    from: String,
}

impl Coordinator {
    pub(super) fn sweep(&mut self, around: &CoordinatorContext<'_>) {
        if around.now_ms < self.sweep.not_before_ms {
            return;
        }
        let (mut due, mut bytes) = (Vec::new(), 0);
        let mut left = self.groups.range(self.sweep.from.clone()..);
        while bytes < STEP_BYTES
            && let Some((id, group)) = left.next()
        {
            bytes += group.stored_bytes();
            due.push(id.clone());
        }
        self.sweep = match left.next() {
            Some((id, _)) => Sweep { not_before_ms: 0, from: id.clone() },
            None => Sweep { not_before_ms: around.now_ms + PAUSE_MS, from: String::new() },
        };
        for id in &due {
            self.lower_offsets(id, around);
            self.expire(id, around);
        }
    }

    /// Drops the offsets of deleted streams, and those of a group that was empty for long. A coordinator waits a day
    /// before the latter, so that consumers find their offsets after the restore of an old backup.
    fn expire(&mut self, id: &str, around: &CoordinatorContext<'_>) {
        let Some(group) = self.groups.get_mut(id) else { return };
        let used_ms = if self.active.contains(id) { around.wall_ms } else { group.changed_ms };
        let unused_ms = |since_ms: u64| around.wall_ms.saturating_sub(since_ms.max(used_ms));
        let is_old = |it: &Offset| unused_ms(it.committed_ms) > RETENTION_MS && around.now_ms > self.loaded_ms + DAY_MS;
        let expired = group.offsets.remove_if(|it| is_old(it) || (around.is_deleted)(QueueId(it.stream)));
        self.output.changes.extend(expired.iter().map(|partition| stored_records::of_offset(id, partition, None)));
        if group.is_doomed || (group.offsets.is_empty() && unused_ms(0) > LINGER_MS) {
            self.remove(id);
        } else if !expired.is_empty() {
            self.settle(id, None, around);
        }
    }
}
