//! Limits how much Raft log a member retains while waiting to upload it to the backup archive. Past the limit, the
//! oldest entries are given up, which leaves a gap in the archive.

use holdfast_journal::Space;
use holdfast_machines::time::{Duration, Instant};
use holdfast_manifests::pluralize::counted;
use holdfast_replica::RetainedForArchive;

use super::upload_progress::UploadProgress;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::cx::config::MaxBacklog;
use crate::io::Severity;

/// Each entry of a log takes 16 bytes of memory, and each pinned dead payload about as much.
const MAX_ENTRIES: u64 = 2_000_000;
/// Stands for the size of a disk that the journal has not reported.
const UNKNOWN_DISK_BYTES: u64 = 8 << 30;
const COUNT_EVERY: Duration = Duration::from_millis(500);
const WARN_EVERY: Duration = Duration::from_secs(60);

/// What a member keeps only because the archive lacks it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub(crate) bytes: u64,
    /// More is given up. This is less than configured if the disk is nearly full, or the entries are very small.
    pub(crate) max_bytes: u64,
}

#[derive(Default)]
pub(super) struct Limiter {
    pub(super) backlog: Backlog,
    next_count: Instant,
    next_warning: Instant,
    space: Option<Space>,
}

impl Backlog {
    fn of(
        bytes: u64,
        entries: u64,
        max: MaxBacklog,
        space: Option<Space>,
        garbage_bytes: u64,
        progress: UploadProgress,
    ) -> Self {
        let space = space.filter(|space| space.total_bytes > 0);
        let configured = match max {
            MaxBacklog::Bytes(bytes) => bytes,
            MaxBacklog::Percent(percent) => {
                space.map_or(UNKNOWN_DISK_BYTES, |space| space.total_bytes) / 100 * u64::from(percent)
            }
        };
        let by_disk = space.map_or(u64::MAX, |space| progress.max_bytes(space, bytes.saturating_add(garbage_bytes)));
        let by_memory = if entries > MAX_ENTRIES / 4 { bytes.saturating_mul(MAX_ENTRIES) / entries } else { u64::MAX };
        Self { bytes, max_bytes: configured.min(by_disk).min(by_memory) }
    }
}

impl Limiter {
    pub(super) fn tick(&mut self, max: MaxBacklog, progress: UploadProgress, cluster: &mut Cluster, cx: &mut Cx) {
        let is_due = cx.now >= self.next_count || cluster.alarms.space() != self.space;
        let Some(hosts) = cluster.replicas.hosts_mut().filter(|_| is_due) else { return };
        (self.next_count, self.space) = (cx.now + COUNT_EVERY, cluster.alarms.space());
        let mut kept = RetainedForArchive::default();
        hosts.all().for_each(|host| host.count_retained(&mut kept, cx.now));
        let entries = kept.entries + kept.pinned_payloads;
        let Backlog { bytes, max_bytes } = Backlog::of(
            kept.log_bytes() + kept.pinned_bytes,
            entries,
            max,
            self.space,
            cluster.alarms.collectable_bytes,
            progress,
        );
        self.backlog = Backlog { bytes: bytes.min(max_bytes), max_bytes };
        // A state may take long to ship, so blocked publishers do not wait for it.
        let pins_prolong_alarm = kept.pinned_payloads > 0 && self.space.is_some_and(|space| space.low);
        if bytes <= max_bytes && entries <= MAX_ENTRIES && !pins_prolong_alarm {
            return;
        }
        // A state can be shipped again, but a log that is given up leaves a gap.
        let are_pins = pins_prolong_alarm || kept.pinned_bytes >= kept.log_bytes() / 4 && kept.pinned_payloads > 0;
        let segment = kept.oldest_segment().filter(|_| max_bytes > 0).unwrap_or(u32::MAX);
        let groups: usize = match are_pins {
            true => hosts.all_mut().map(|host| host.give_up_pins()).sum(),
            false => hosts.all_mut().map(|host| host.drop_retained(segment, cx.now)).sum(),
        };
        // The next tick counts again, and gives up more if that was not enough.
        self.next_count = cx.now;
        if cx.now >= self.next_warning {
            self.next_warning = cx.now + WARN_EVERY;
            let (what, outcome) = match are_pins {
                true => ("unfinished states", "they restart from scratch"),
                false => ("logs", "the archive may get a gap"),
            };
            let groups = counted(groups, "group");
            let text = format!(
                "archive: this member keeps {bytes} bytes in {entries} entries that are not archived yet, and the \
                 limit is {max_bytes}. It drops the {what} of {groups}, so {outcome}. Check object storage, or raise \
                 archive.maxBacklog and the free space on the disk"
            );
            cx.event(Severity::Warning, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_the_backlog_is_the_lowest_of_setting_disk_and_memory() {
        let disk = |free_bytes, low| {
            Some(Space { total_bytes: 10_000, free_bytes, limit_bytes: 100, low, ..Space::default() })
        };
        let fifth = MaxBacklog::Percent(20);
        let cases = [
            (0, 0, fifth, disk(9_000, false), 2_000),
            (0, 0, MaxBacklog::Bytes(77), disk(9_000, false), 77),
            (0, 0, fifth, None, UNKNOWN_DISK_BYTES / 100 * 20),
            // The limit stays the same while the backlog takes the free space.
            (0, 0, fifth, disk(1_200, false), 500),
            (400, 9, fifth, disk(800, false), 500),
            // Nothing is kept long before the alarm, which begins at 100.
            (1, 1, fifth, disk(200, false), 0),
            (1, 1, fifth, disk(9_000, true), 0),
            (600, MAX_ENTRIES / 2, fifth, disk(9_000, false), 1_200),
        ];
        for (bytes, entries, max, space, max_bytes) in cases {
            assert_eq!(
                Backlog::of(bytes, entries, max, space, 0, UploadProgress::Stalled),
                Backlog { bytes, max_bytes },
                "{max:?} {space:?}"
            );
        }
    }
}
