//! This member among the others: its identity, replicas, peers and links, and its copy of the metadata with the leases
//! that prove it fresh.
//!
//! | file | holds |
//! |---|---|
//! | `join`, `epochs` | joining; members excluded by a forced recovery |
//! | `hosts`, `workers` | all replicas, spread over workers that can run in parallel |
//! | `metadata`, `leases`, `own_metadata` | the view of the metadata; the proof that it is fresh; the replica of group 0 |
//! | `peers`, `links`, `hello`, `peer_message`, `to_self` | links, heartbeats, suspicion, relays; the peer protocol |
//! | `second_process`, `doubt` | ignores a second process with a member's identity; how it is told from a restart |
//! | `sequence`, `questions` | numbered commands to a leader, repeated until confirmed; the same for the metadata |
//! | `gateway` | how parts other than `clients` send commands to the groups of queues |
//! | `groups` | who has transient queues; replicas of an earlier incarnation |
//! | `diverged` | replicas that have committed entries which their groups lack |
//! | `clocks`, `timekeeping` | the time that the members agree on; asks for their clocks, and reports those that are off |
//! | `alarms` | memory and disk alarms of this and other members |
//! | `gate` | holds back the effects of the groups led here during a backup's barrier, or for a point of the archive |
//! | `service` | whether clients are served: not once the archive is handed over or claimed |
//! | `versions` | excludes members whose builds do not support the cluster's machine version |
//! | `admin_requests`, `names` | the admin requests that wait for an answer; the names of members and queues |

pub(crate) mod admin_requests;
pub(crate) mod alarms;
pub(crate) mod clocks;
mod diverged;
mod doubt;
mod epochs;
pub(crate) mod gate;
pub(crate) mod gateway;
mod groups;
pub(crate) mod hello;
pub(crate) mod hosts;
pub(crate) mod join;
pub(crate) mod leases;
mod links;
mod metadata;
mod names;
mod own_metadata;
pub(crate) mod peer_message;
pub(crate) mod peers;
mod questions;
mod second_process;
pub(crate) mod sequence;
mod service;
mod timekeeping;
pub(crate) mod to_self;
mod versions;
pub(crate) mod workers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_journal::{AnyReader, BatchId, Space};
use holdfast_queue::ids::{BootId, GroupId, MemberId};
use holdfast_queue::meta::{MetaCommand, MetaEffect};
use holdfast_queue::time::Instant;

use crate::seam::AdminRequestId;
use crate::waiting::{Tracked, Waiter};
use alarms::AlarmState;
use clocks::Clocks;
use diverged::Diverged;
use gate::Gate;
pub use holdfast_manifests::identity;
use hosts::Hosts;
use identity::Identity;
use join::AfterIdentity;
use leases::{Granter, Holder};
use peers::Peers;
use second_process::SecondProcesses;
use sequence::GatewaySequence;
use service::Service;
use timekeeping::Timekeeping;
use to_self::ToSelf;
use workers::{Crew, InTurn, Made};

pub(crate) struct Cluster {
    pub(crate) identity: Identity,
    /// Changes if the cluster declares this boot ended while the process runs.
    pub(crate) boot: BootId,
    reader: AnyReader,
    /// `None` while the member belongs to no cluster.
    pub(crate) host: Option<Hosts>,
    crew: Box<dyn Crew + Send>,
    pub(crate) peers: Peers,
    second: SecondProcesses,
    pub(crate) to_self: VecDeque<ToSelf>,
    /// The last known leader of each group, and its term.
    pub(crate) announced: BTreeMap<GroupId, (MemberId, u64)>,
    /// The groups that this member leads, and the term of each leadership.
    pub(crate) led: BTreeMap<GroupId, u64>,

    pub(crate) clocks: Clocks,
    timekeeping: Timekeeping,

    pub(crate) lease: Holder,
    granter: Granter,
    pub(crate) meta_applied: u64,
    meta_applied_news: bool,
    /// The index at which the replay of group 0's log ends. `None` except after a start.
    meta_replay_until: Option<u64>,
    /// Effects of group 0 that gateways have not been sent yet, each with the index of its log entry. `release_visible`
    /// sends them.
    owed_meta_effects: VecDeque<(u64, MetaEffect)>,
    unknown_groups_checked: bool,
    /// For each replica found at the start, the commit index that it must apply before the member is ready.
    ready_at: BTreeMap<GroupId, u64>,
    pub(crate) was_ready: bool,

    /// The groups that lost their majority and continued in a new incarnation, and whose list of replicas in the
    /// metadata has not changed since. Messages from leaders of the earlier incarnation are ignored. Usually empty.
    begun: BTreeSet<GroupId>,
    pub(crate) gate: Gate,
    pub(crate) service: Service,
    diverged: Diverged,

    meta_sequence: GatewaySequence<MetaCommand, Tracked, Waiter>,
    meta_dirty: bool,
    early_meta_effects: Vec<(u64, MetaEffect)>,

    own_batches: u64,
    identity_writes: Vec<(BatchId, AfterIdentity)>,
    boot_asked: Option<BootId>,
    admitting: BTreeSet<u128>,
    /// See [`crate::Input::JoinsOnly`].
    joins_only: Option<Vec<String>>,
    /// The cluster whose invitation was last declined.
    declined: Option<String>,
    ending: BTreeSet<BootId>,
    /// On the leader of group 0: each member's registered boot, and when it was last heard.
    runs_heard: BTreeMap<MemberId, (BootId, Instant)>,
    next_care: Instant,
    /// The journal's last report on the disk. `None` before the first report.
    pub(crate) space: Option<Space>,
    pub(crate) alarms: AlarmState,
    /// The deadline of each admin request that waits for an answer.
    admin_deadlines: BTreeMap<AdminRequestId, Instant>,
}

impl Cluster {
    /// `sequence` is that of the last write on the disk.
    pub(crate) fn new(identity: Identity, boot: BootId, sequence: u64, reader: AnyReader, now: Instant) -> Self {
        Self {
            identity,
            boot,
            reader,
            host: None,
            crew: Box::new(InTurn),
            peers: Peers::default(),
            second: SecondProcesses::new(sequence, now),
            to_self: VecDeque::new(),
            announced: BTreeMap::new(),
            led: BTreeMap::new(),
            clocks: Clocks::default(),
            timekeeping: Timekeeping::default(),
            lease: Holder::of(boot),
            granter: Granter::of(boot),
            meta_applied: 0,
            meta_applied_news: false,
            meta_replay_until: None,
            owed_meta_effects: VecDeque::new(),
            unknown_groups_checked: false,
            ready_at: BTreeMap::new(),
            was_ready: false,
            begun: BTreeSet::new(),
            gate: Gate::default(),
            service: Service::default(),
            diverged: Diverged::default(),
            meta_sequence: GatewaySequence::default(),
            meta_dirty: false,
            early_meta_effects: Vec::new(),
            own_batches: 0,
            identity_writes: Vec::new(),
            boot_asked: None,
            admitting: BTreeSet::new(),
            joins_only: None,
            declined: None,
            ending: BTreeSet::new(),
            runs_heard: BTreeMap::new(),
            next_care: now,
            space: None,
            alarms: AlarmState::default(),
            admin_deadlines: BTreeMap::new(),
        }
    }

    pub(crate) fn set_crew(&mut self, crew: Box<dyn Crew + Send>) {
        self.crew = crew;
    }

    /// Lets the replicas handle everything that is queued for them.
    pub(crate) fn work(&mut self) -> Vec<Made> {
        self.host.as_mut().map_or_else(Vec::new, |host| host.work(&mut *self.crew))
    }
}
