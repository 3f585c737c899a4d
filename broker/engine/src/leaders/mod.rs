//! The work that a member does as the Raft leader of a queue: proposing clients' commands, sending confirms and
//! deliveries, and publishing dead letters.
//!
//! Confirms and deliveries go to the member that the client is connected to.
//!
//! This member also leads its own transient queues, which do without Raft.
//!
//! | file | holds |
//! |---|---|
//! | `raft_proposals`, `entry_builder` | the groups led here; turns batches of commands into entries |
//! | `proposal_linger`, `cross_queue_batching` | entries that wait for more commands |
//! | `queue_reconciler` | keeps a group's queues and version in line with the metadata |
//! | `pending_settings` | the settings that are proposed, and not yet applied |
//! | `stale_settings` | what a leader does while it may have missed a policy |
//! | `chosen_offset_gap` | applies the gap in offsets that a user has chosen for a recovery |
//! | `dead_member_cleanup` | tells the groups, a few at a time, that a boot has ended |
//! | `announce_and_resend` | tells gateways who leads, and what they have missed |
//! | `send_confirms_and_deliveries`, `attach_message_contents` | send the effects of entries to the gateways, with their messages |
//! | `delivery_by_reference` | leaves out the messages that a gateway has in its own replica |
//! | `min_in_sync_replicas` | `min-in-sync-replicas`: confirms that wait for more disks than a majority |
//! | `assignments` | searches queues for the messages that consumers select |
//! | `jobs` | moves and deletes the messages that match a filter; finds them for people |
//! | `dead_letters` | publishes dead letters to their dead-letter exchanges |
//! | `expiry_timers` | entries that let messages and queues expire while nothing else happens |
//! | `stream_entry_merging` | packs the chunks of streams |
//! | `merge_entries_on_followers` | followers build the same packs, so that these need not be sent |
//! | `sparse_entry_repacking` | moves the last live messages out of old entries |
//! | `repacking_space` | how much disk space that may take meanwhile |
//! | `topic_compaction` | compacts Kafka topics |
//! | `entry_timestamps` | the time that entries get |
//! | `oldest_message_age`, `stats_history` | when the oldest messages of queues arrived; an hour of stats |
//! | `head_timestamps` | the timestamps of the first messages of queues |
//! | `disk_reads`, `message_peek` | read messages from the disk; show waiting messages to people |
//! | `read_mqtt_retained` | pages of MQTT's retained messages |
//! | `queue_counts` | the counts for a `queue.declare`, without an entry |
//! | `stream_end_offsets` | tells the gateways of readers where a stream ends |
//! | `peer_delivery_budget` | limits how many bytes of messages a round sends |
//! | `transient_queues`, `transient_exchange_cleanup` | queues without Raft; exchanges that end when all members are down |

mod announce_and_resend;
pub(crate) mod assignments;
pub(crate) mod attach_message_contents;
mod chosen_offset_gap;
mod cross_queue_batching;
pub(crate) mod dead_letters;
mod dead_member_cleanup;
mod delivery_by_reference;
pub(crate) mod disk_reads;
mod entry_builder;
mod entry_timestamps;
mod expiry_timers;
pub(crate) mod head_timestamps;
pub(crate) mod jobs;
mod merge_entries_on_followers;
pub(crate) mod message_peek;
pub(crate) mod min_in_sync_replicas;
pub(crate) mod oldest_message_age;
mod peer_delivery_budget;
mod pending_settings;
mod proposal_linger;
mod queue_counts;
mod queue_reconciler;
mod raft_proposals;
mod read_mqtt_retained;
mod repacking_space;
mod send_confirms_and_deliveries;
mod sparse_entry_repacking;
mod stale_settings;
mod stats_history;
mod stream_end_offsets;
mod stream_entry_merging;
pub(crate) mod topic_compaction;
mod transient_exchange_cleanup;
pub(crate) mod transient_queues;

use std::collections::BTreeSet;

use holdfast_machines::ids::RaftGroupId;

use dead_letters::DeadLetters;
use disk_reads::Reads;
use entry_timestamps::FallbackClocks;
use expiry_timers::Deadlines;
use head_timestamps::HeadTimestamps;
use min_in_sync_replicas::InSyncTracker;
use oldest_message_age::ArrivalTimes;
use peer_delivery_budget::PushBudget;
use proposal_linger::ProposalLinger;
use raft_proposals::Leaderships;
use stats_history::StatsHistory;
use stream_entry_merging::StreamPacker;
use transient_queues::TransientHost;

#[derive(Default)]
pub(crate) struct Leaders {
    leaderships: Leaderships,
    linger: ProposalLinger,
    unproven: Vec<announce_and_resend::UnprovenAttach>,
    ended_boots: dead_member_cleanup::EndedBoots,
    pub(crate) count_queries: queue_counts::CountQueries,
    copies: InSyncTracker,
    pub(crate) dead_letters: DeadLetters,
    deadlines: Deadlines,
    fallback_clocks: FallbackClocks,
    reads: Reads,
    searches: assignments::Searches,
    pub(crate) jobs: jobs::Jobs,
    arrivals: ArrivalTimes,
    heads: HeadTimestamps,
    history: StatsHistory,
    push_budget: PushBudget,
    pub(crate) misses: delivery_by_reference::Misses,
    packing: StreamPacker,
    repacking: sparse_entry_repacking::Repacker,
    follower_packs: merge_entries_on_followers::FollowerPacks,
    pub(crate) cleaner: topic_compaction::LogCleaner,
    pub(crate) stream_ends: stream_end_offsets::StreamEnds,
    /// Groups led here whose version and settings must be checked before they get another command.
    behind: BTreeSet<RaftGroupId>,
    /// Whether queues get the settings of the metadata, or lenient ones.
    has_lease: bool,

    transient: TransientHost,
}
