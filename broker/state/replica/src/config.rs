//! The limits and timeouts with which a member runs its Raft replicas.

use std::time::Duration;

use crate::log::replay_progress::ReplayProgress;
use crate::snapshot::disk_reservation::DiskReservations;

/// Limits and times of a [`crate::Host`].
#[derive(Clone, Debug)]
pub struct HostConfig {
    /// A hash of the cluster's id. Envelopes of another cluster are dropped.
    pub cluster: u64,
    pub tick: Duration,
    /// Ticks between heartbeats of an active group.
    pub heartbeat_ticks: u64,
    /// The shortest election timeout, in ticks. The longest is one tick less than twice this number. The shortest
    /// timeout is also the length of the leader's lease. When a leader's member dies, the surviving voters take turns
    /// to campaign, and the turns are one shortest timeout apart.
    pub election_ticks: u64,
    /// A leader quiesces its group after this many ticks without work.
    pub quiesce_ticks: u64,
    /// The bytes of entries in one append message. A larger entry is sent alone.
    pub max_append_bytes: u64,
    /// The maximum number of unacknowledged append messages to one follower.
    pub max_inflight_appends: usize,
    /// The bytes of entries that all groups together may read from disk for followers between two ticks. A returning
    /// member may lack entries in all groups. Without this limit, they would all be in memory at the same time.
    pub max_tick_reads: u64,
    /// The bytes in one group that may be proposed but not committed yet. Further proposals are refused with
    /// [`crate::ProposeError::Busy`].
    pub max_uncommitted_bytes: u64,
    /// The bytes of committed entries that are read and applied together.
    pub max_apply_bytes: u64,
    /// A checkpoint is taken after this many applied entries, or earlier because of `checkpoint_bytes`. If the last
    /// checkpoint was large, the next one waits until the applied entries are as large; in a stream, seven times.
    pub checkpoint_entries: u64,
    /// The same limit in applied bytes.
    pub checkpoint_bytes: u64,
    /// The bytes that all groups together may have applied since their checkpoints, which a start would replay.
    pub max_tail_bytes: u64,
    /// How often the logs of queues are compacted although no checkpoint is due.
    pub trim_interval: Duration,
    /// Machines with at least this many records are encoded and decoded on another thread. They would block the
    /// replica host for 10 ms or more.
    pub background_encode_records: usize,
    /// The maximum number of dead payloads that a group reports to the journal in one tick. The purge of a long queue
    /// may leave ten million.
    pub give_up_at_once: usize,
    /// A larger log is compacted even if a live voter still needs it. That voter gets a Raft snapshot.
    pub max_log_bytes: u64,
    /// The bytes of durable payloads that all groups together keep in memory. Payloads that are not durable yet do not
    /// count.
    pub cache_bytes: usize,
    /// Cached payloads are dropped when nothing was written for this long, so that an idle member needs little memory.
    pub cache_idle: Duration,
    /// The maximum number of messages that are parked for one group that this member does not know yet.
    pub parked_messages: usize,
    /// The maximum number of unknown groups for which messages are parked.
    pub parked_groups: usize,
    pub park_for: Duration,
    /// The bytes of one snapshot chunk. A larger payload is sent alone.
    pub snapshot_chunk_bytes: usize,
    /// The maximum number of unacknowledged snapshot chunks to one follower.
    pub snapshot_window: usize,
    /// The bytes of snapshots that are sent in a second, to all followers together.
    pub copy_bytes_per_second: u64,
    /// The sender of a snapshot offers it again after this time without an answer.
    pub snapshot_resend: Duration,
    /// A snapshot transfer is given up after this time without progress.
    pub snapshot_give_up: Duration,
    /// The largest machine state that is accepted in a snapshot.
    pub max_machine_bytes: u64,
    /// The maximum number of groups that campaign in one tick after a member was suspected.
    pub campaigns_per_tick: usize,
    /// The largest [`crate::ConcurrencyWindow`]: how many elections, logins and the like are under way when thousands
    /// are due.
    pub window: usize,
    /// With more awake groups, their heartbeats are rationed if ticks are late.
    pub overload_threshold: usize,
    /// While the leader is suspected, a replica whose campaign found no majority waits this long before it campaigns
    /// again.
    pub campaign_retry: Duration,
    /// A member hands its leaderships over if its oldest write has been unfinished for longer than this.
    pub slow_disk: Duration,
    /// A leader hands a group over if a majority lacks an entry that has been on the leader's disk for longer than
    /// this.
    pub slow_links: Duration,
    /// A member leads a group for at least this long before it hands the group over for slow links.
    pub slow_links_again: Duration,
    /// From the start, logs are kept for an archive until [`crate::Host::set_archived`] says how far it has them.
    pub keeps_for_archive: bool,
    /// The disk space that was reserved or taken to copy groups. All replica hosts of the member share this count.
    pub disk_reservations: DiskReservations,
    /// All replica hosts of the member share it.
    pub replay: ReplayProgress,
    /// Whether each entry that a queue's replica replays gives a [`crate::HostOutput::Applied`], or only the last one.
    /// Their effects are never carried out, and would all be in memory at once.
    pub reports_replayed_entries: bool,
}

impl Default for HostConfig {
    fn default() -> Self {
        Self {
            cluster: 0,
            tick: Duration::from_millis(50),
            heartbeat_ticks: 3,
            election_ticks: 12,
            quiesce_ticks: 20,
            max_append_bytes: 256 << 10,
            max_inflight_appends: 64,
            max_tick_reads: 4 << 20,
            max_uncommitted_bytes: 64 << 20,
            max_apply_bytes: 4 << 20,
            checkpoint_entries: 20_000,
            checkpoint_bytes: 16 << 20,
            max_tail_bytes: 512 << 20,
            trim_interval: Duration::from_secs(20),
            background_encode_records: 100_000,
            give_up_at_once: 1_000_000,
            max_log_bytes: 512 << 20,
            cache_bytes: 64 << 20,
            cache_idle: Duration::from_secs(10),
            parked_messages: 64,
            parked_groups: 1024,
            park_for: Duration::from_secs(1),
            snapshot_chunk_bytes: 256 << 10,
            snapshot_window: 4,
            copy_bytes_per_second: 100 << 20,
            snapshot_resend: Duration::from_millis(500),
            snapshot_give_up: Duration::from_secs(60),
            max_machine_bytes: 4 << 30,
            campaigns_per_tick: 64,
            window: 64,
            overload_threshold: 64,
            campaign_retry: Duration::from_millis(150),
            slow_disk: Duration::from_secs(1),
            slow_links: Duration::from_secs(1),
            slow_links_again: Duration::from_secs(5),
            keeps_for_archive: false,
            disk_reservations: DiskReservations::default(),
            replay: ReplayProgress::default(),
            reports_replayed_entries: true,
        }
    }
}

impl HostConfig {
    /// The shortest election timeout, which is also the leader's lease. A leader that has not heard a majority for this
    /// long carries out no effects.
    pub fn election_timeout(&self) -> Duration {
        self.tick * u32::try_from(self.election_ticks).unwrap_or(u32::MAX)
    }
}
