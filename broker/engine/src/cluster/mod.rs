//! This member among the others: its identity, replicas and peers, and its copy of the metadata with the leases that
//! prove it fresh.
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
//! | `slowness` | which members are much slower than their peers |
//! | `volumes` | the members' free space, and the sizes of their replicas |
//! | `alarms`, `causes` | memory and disk alarms of this and other members |
//! | `full_disks` | which messages wait for a disk alarm |
//! | `effect_barrier` | holds back the effects of the groups led here for a backup, or for a point of the archive |
//! | `service` | whether clients are served: not once the archive is handed over or claimed |
//! | `admin_requests` | the admin requests that wait for an answer |
//! | `sequence` | numbered commands to a leader, repeated until confirmed |
//! | `gateway` | how parts other than `clients` send commands to the groups of queues |

pub(crate) mod admin_requests;
pub(crate) mod alarms;
mod causes;
pub(crate) mod effect_barrier;
pub(crate) mod full_disks;
pub(crate) mod gateway;
pub(crate) mod membership;
pub(crate) mod metadata;
pub(crate) mod network;
pub(crate) mod replicas;
pub(crate) mod sequence;
pub(crate) mod service;
mod slowness;
pub(crate) mod time;
pub(crate) mod volumes;

use holdfast_journal::AnyReader;
use holdfast_queue::ids::{BootId, MemberId};
use holdfast_queue::meta::{MetaCommand, MetaMachine};
use holdfast_queue::time::Instant;

use crate::cluster::admin_requests::AdminRequests;
use crate::cluster::alarms::AlarmState;
use crate::cluster::effect_barrier::EffectBarrier;
use crate::cluster::identity::Identity;
use crate::cluster::membership::admissions::Admissions;
use crate::cluster::membership::join::Joining;
use crate::cluster::membership::local::{AfterIdentity, LocalMember};
use crate::cluster::membership::readiness::Readiness;
use crate::cluster::membership::roster::Roster;
use crate::cluster::metadata::freshness::Freshness;
use crate::cluster::metadata::leading::MetaLeader;
use crate::cluster::metadata::questions::Questions;
use crate::cluster::network::Network;
use crate::cluster::network::second_process::SecondProcesses;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::diverged::Diverged;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::cluster::service::Service;
use crate::cluster::slowness::Slowness;
use crate::cluster::time::Timekeeping;
use crate::cluster::volumes::Volumes;
use crate::cx::Cx;
use crate::waiting::Waiter;

pub use holdfast_manifests::identity;

pub(crate) struct Cluster {
    pub(crate) local: LocalMember,
    pub(crate) joining: Joining,
    admissions: Admissions,
    pub(crate) readiness: Readiness,
    pub(crate) replicas: Replicas,
    pub(crate) leaders: KnownLeaders,
    pub(crate) diverged: Diverged,
    pub(crate) freshness: Freshness,
    pub(crate) meta_leader: MetaLeader,
    pub(crate) questions: Questions,
    pub(crate) network: Network,
    pub(crate) second: SecondProcesses,
    pub(crate) time: Timekeeping,
    pub(crate) slowness: Slowness,
    pub(crate) volumes: Volumes,
    pub(crate) alarms: AlarmState,
    pub(crate) effect_barrier: EffectBarrier,
    pub(crate) service: Service,
    pub(crate) admin_requests: AdminRequests,
}

impl Cluster {
    /// `sequence` is that of the last write on the disk.
    pub(crate) fn new(identity: Identity, boot: BootId, sequence: u64, reader: AnyReader, now: Instant) -> Self {
        let local = LocalMember::new(identity, boot);
        let network = Network::new(local.me());
        Self {
            local,
            joining: Joining::new(now),
            admissions: Admissions::default(),
            readiness: Readiness::default(),
            replicas: Replicas::new(reader),
            leaders: KnownLeaders::default(),
            diverged: Diverged::default(),
            freshness: Freshness::new(boot),
            meta_leader: MetaLeader::new(boot),
            questions: Questions::default(),
            network,
            second: SecondProcesses::new(sequence, now),
            time: Timekeeping::default(),
            slowness: Slowness::default(),
            volumes: Volumes::default(),
            alarms: AlarmState::default(),
            effect_barrier: EffectBarrier::default(),
            service: Service::default(),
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

    pub(crate) fn roster(&self) -> Roster<'_> {
        Roster { me: self.me(), metadata: self.metadata(), peers: &self.network.peers }
    }

    /// See [`Questions::ask`].
    pub(crate) fn ask_metadata(&mut self, command: MetaCommand, waiter: Waiter) {
        self.questions.ask(command, waiter, &mut self.network);
    }

    pub(crate) fn write_identity(&mut self, after: AfterIdentity, cx: &mut Cx) {
        self.local.write_identity(after, &mut self.replicas, cx);
    }
}
