//! This member's view of the cluster: its own identity, its Raft replicas, its peers, and its copy of the cluster's
//! metadata.
//!
//! Leases prove that this copy is up to date.
//!
//! [`Cluster`] consists of types that each own their state. What a method needs besides its own type is in its
//! arguments. Only a step that spans several types is a method of `Cluster`, in the file of the type that it concerns
//! most. Other folders add no methods to any of them.
//!
//! | folder or file | holds |
//! |---|---|
//! | `membership` | this member's identity, joining and readiness; the admission of others |
//! | `replicas` | all replicas here, also diverged ones; who leads each group |
//! | `metadata` | leases, commands to the metadata, and the duties of their leader |
//! | `network` | peer connections, heartbeats, suspicion, relays; the peer protocol |
//! | `time` | the time that the members agree on |
//! | `slow_members` | which members are much slower than their peers |
//! | `volume_usage` | the members' free space, and the sizes of their replicas |
//! | `alarms`, `vhosts_causing_alarms` | memory and disk alarms of this and other members |
//! | `disk_alarm_scope` | which messages wait for a disk alarm |
//! | `disk_owner`, `transient_overdraft` | how much may still be sent to each disk; to full transient queues |
//! | `backup_effect_barrier` | holds back the effects of the groups led here for a backup, or for a point of the archive |
//! | `stop_serving_on_takeover` | whether clients are served: not once the archive is handed over or claimed |
//! | `isolation` | whether this member is cut off from peers that have continued without it |
//! | `pending_admin_requests` | the admin requests that wait for an answer |
//! | `command_sequence` | numbered commands to a leader, repeated until confirmed |
//! | `queue_command_trait` | how parts other than `clients` send commands to the groups of queues |

pub(crate) mod alarms;
pub(crate) mod backup_effect_barrier;
pub(crate) mod command_sequence;
pub(crate) mod disk_alarm_scope;
pub(crate) mod disk_owner;
pub(crate) mod isolation;
pub(crate) mod membership;
pub(crate) mod metadata;
pub(crate) mod network;
pub(crate) mod pending_admin_requests;
pub(crate) mod queue_command_trait;
pub(crate) mod replicas;
mod slow_members;
pub(crate) mod stop_serving_on_takeover;
pub(crate) mod time;
pub(crate) mod transient_overdraft;
mod vhosts_causing_alarms;
pub(crate) mod volume_usage;

use holdfast_journal::AnyReader;
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::meta::{MetaCommand, MetaMachine, MetaReply};
use holdfast_machines::time::Instant;

use crate::cluster::alarms::AlarmState;
use crate::cluster::backup_effect_barrier::EffectBarrier;
use crate::cluster::disk_owner::{DiskOwner, Disks};
use crate::cluster::isolation::Isolation;
use crate::cluster::member_identity::Identity;
use crate::cluster::membership::admit_and_declare_dead::Admissions;
use crate::cluster::membership::bootstrap_and_join::JoinState;
use crate::cluster::membership::local_identity::{AfterIdentity, LocalMember};
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::membership::readiness::Readiness;
use crate::cluster::metadata::freshness::Freshness;
use crate::cluster::metadata::leader_leases_and_replies::MetaLeader;
use crate::cluster::metadata::peer_leases::PeerLeases;
use crate::cluster::metadata::repeated_declarations::ReadBudget;
use crate::cluster::metadata::requests::MetadataRequests;
use crate::cluster::network::Network;
use crate::cluster::network::cloned_member_fencing::DuplicateProcesses;
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::pending_admin_requests::AdminRequests;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::cluster::replicas::quarantine_diverged::DivergedReplicas;
use crate::cluster::slow_members::SlowMemberDetector;
use crate::cluster::stop_serving_on_takeover::ServingState;
use crate::cluster::time::ClockMonitor;
use crate::cluster::transient_overdraft::TransientOverdraft;
use crate::cluster::volume_usage::Volumes;
use crate::command_waiters::Waiter;
use crate::cx::Cx;

pub use holdfast_manifests::member_identity;

pub(crate) struct Cluster {
    pub(crate) local: LocalMember,
    pub(crate) joining: JoinState,
    admissions: Admissions,
    pub(crate) readiness: Readiness,
    pub(crate) replicas: Replicas,
    pub(crate) leaders: KnownLeaders,
    pub(crate) diverged: DivergedReplicas,
    pub(crate) freshness: Freshness,
    pub(crate) peer_leases: PeerLeases,
    pub(crate) meta_leader: MetaLeader,
    pub(crate) metadata_requests: MetadataRequests,
    pub(crate) read_budget: ReadBudget,
    pub(crate) network: Network,
    pub(crate) duplicates: DuplicateProcesses,
    pub(crate) time: ClockMonitor,
    pub(crate) slowness: SlowMemberDetector,
    pub(crate) volumes: Volumes,
    pub(crate) alarms: AlarmState,
    pub(crate) disk_owner: DiskOwner,
    pub(crate) transient_overdraft: TransientOverdraft,
    pub(crate) effect_barrier: EffectBarrier,
    pub(crate) service: ServingState,
    pub(crate) isolation: Isolation,
    pub(crate) admin_requests: AdminRequests,
}

impl Cluster {
    /// `sequence` is that of the last write on the disk.
    pub(crate) fn new(identity: Identity, boot: BootId, sequence: u64, reader: AnyReader, now: Instant) -> Self {
        let local = LocalMember::new(identity, boot);
        let network = Network::new(local.me());
        Self {
            local,
            joining: JoinState::new(now),
            admissions: Admissions::default(),
            readiness: Readiness::default(),
            replicas: Replicas::new(reader),
            leaders: KnownLeaders::default(),
            diverged: DivergedReplicas::default(),
            freshness: Freshness::new(boot),
            peer_leases: PeerLeases::default(),
            meta_leader: MetaLeader::new(boot),
            metadata_requests: MetadataRequests::default(),
            read_budget: ReadBudget::default(),
            network,
            duplicates: DuplicateProcesses::new(sequence, now),
            time: ClockMonitor::default(),
            slowness: SlowMemberDetector::default(),
            volumes: Volumes::default(),
            alarms: AlarmState::default(),
            disk_owner: DiskOwner::default(),
            transient_overdraft: TransientOverdraft::default(),
            effect_barrier: EffectBarrier::default(),
            service: ServingState::default(),
            isolation: Isolation::default(),
            admin_requests: AdminRequests::default(),
        }
    }

    /// See [`LocalMember::me`].
    pub(crate) fn me(&self) -> MemberId {
        self.local.me()
    }

    /// See [`Replicas::metadata`].
    pub(crate) fn metadata(&self) -> Option<&MetaMachine> {
        self.replicas.metadata()
    }

    /// See [`Freshness::lease_fresh`].
    pub(crate) fn lease_fresh(&self, cx: &Cx) -> bool {
        self.freshness.lease_fresh(cx)
    }

    pub(crate) fn member_view(&self) -> MemberView<'_> {
        MemberView { me: self.me(), metadata: self.metadata(), peers: &self.network.peers }
    }

    /// See [`MetadataRequests::ask`]. A new broker object is refused if the disks have no room for it.
    pub(crate) fn ask_metadata(&mut self, command: MetaCommand, waiter: Waiter) {
        if let Some(refusal) = Disks(self).refusal_of(&command) {
            return self.network.send_to_self(ToSelf::Response(waiter, MetaReply::Refused { refusal }));
        }
        self.metadata_requests.ask(command, waiter, &mut self.network);
    }

    pub(crate) fn write_identity(&mut self, after: AfterIdentity, cx: &mut Cx) {
        self.local.write_identity(after, &mut self.replicas, cx);
    }
}
