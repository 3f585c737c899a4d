//! Holds this member's persistent identity, and its boot id, which changes each time the process starts.

use bytes::Bytes;
use holdfast_journal::{Batch, BatchId, Op};
use holdfast_machines::ids::{BootId, Incarnation, MemberId, RaftGroupId};
use holdfast_machines::invariant;
use holdfast_machines::meta::{CLUSTER_NAME, MetaMachine};

use crate::api::{AdminError, AdminErrorKind, refused};
use crate::cluster::Cluster;
use crate::cluster::member_identity::{Identity, Membership};
use crate::cluster::network::peers::Peers;
use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::io::Output;
use crate::peer_protocol::raft_group_ids::transient_group_of;

/// This bit marks the batches that the member writes before it has `Hosts`. Batch numbers from `Hosts` never have the
/// bit, so the two kinds cannot be confused.
const OWN_BATCH: u64 = 1 << 63;

/// The next step once an identity is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterIdentity {
    Nothing,
    /// Announce the new membership on all links.
    Joined,
    /// Register the boot, because the member now counts as one that has had the metadata.
    Settled,
}

pub(crate) struct LocalMember {
    identity: Identity,
    /// Changes if the cluster declares this boot ended while the process runs.
    boot: BootId,
    /// The number of batches that were marked with [`OWN_BATCH`].
    own_batches: u64,
    /// The writes of the identity that are not durable yet.
    identity_writes: Vec<(BatchId, AfterIdentity)>,
}

impl LocalMember {
    pub(crate) fn new(identity: Identity, boot: BootId) -> Self {
        Self { identity, boot, own_batches: 0, identity_writes: Vec::new() }
    }

    pub(crate) fn boot(&self) -> BootId {
        self.boot
    }

    pub(super) fn begin_boot(&mut self, boot: BootId) {
        self.boot = boot;
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    /// A change reaches the disk with the next [`LocalMember::write_identity`].
    pub(crate) fn identity_mut(&mut self) -> &mut Identity {
        &mut self.identity
    }

    pub(super) fn become_member(&mut self, membership: Membership) {
        invariant!(self.identity.membership.is_none(), "only a blank disk joins or bootstraps a cluster");
        self.identity.membership = Some(membership);
    }

    pub(crate) fn is_identity_durable(&self) -> bool {
        self.identity_writes.is_empty()
    }

    /// Returns the steps that waited for this batch.
    pub(super) fn written(&mut self, batch: BatchId) -> Vec<AfterIdentity> {
        self.identity_writes.extract_if(.., |(id, _)| *id == batch).map(|(_, after)| after).collect()
    }

    /// This member's Raft id, or 0 if it belongs to no cluster.
    pub(crate) fn me(&self) -> MemberId {
        self.identity.membership.as_ref().map_or(MemberId(0), |own| own.member)
    }

    /// Returns the disks that the last forced recovery relies on and that have not joined its epoch yet. Without the
    /// metadata, this member does not know which disks have joined, and returns all of the recovery's disks but its
    /// own. This does no harm, because only members of another epoch use the list.
    pub(crate) fn awaited_disks(&self, metadata: Option<&MetaMachine>, cx: &Cx) -> Vec<u128> {
        let came = |uuid: &str| metadata.is_some_and(|meta| meta.has_rejoined(uuid));
        let others = cx.config.recovered_with.iter().filter(|uuid| **uuid != self.identity.uuid);
        others.filter(|uuid| !came(&uuid.to_string())).map(|uuid| uuid.0).collect()
    }

    /// Group 0 has one incarnation for each cluster epoch.
    pub(crate) fn metadata_incarnation(&self) -> Incarnation {
        self.identity.membership.as_ref().map_or(Incarnation::default(), |own| own.meta_incarnation)
    }

    pub(crate) fn write_identity(&mut self, after: AfterIdentity, replicas: &mut Replicas, cx: &mut Cx) {
        let bytes = Bytes::from(self.identity.encode());
        let batch = match replicas.hosts_mut() {
            Some(host) => host.write_identity(bytes),
            None => {
                self.own_batches += 1;
                let id = BatchId(OWN_BATCH | self.own_batches);
                cx.outputs.push_back(Output::Journal(Batch { id, ops: vec![Op::Identity(bytes)] }));
                id
            }
        };
        invariant!((batch.0 & OWN_BATCH == 0) == replicas.hosts().is_some(), "no batch of a replica host is marked");
        self.identity_writes.push((batch, after));
    }

    /// Records in the identity that this member has the metadata. From then on, a disk without group 0 counts as one
    /// that has lost its log. The boot is registered only once this record is durable, because other members then rely
    /// on the disk.
    pub(super) fn settle_in(&mut self, replicas: &mut Replicas, cx: &mut Cx) {
        let has_metadata = replicas.metadata().is_some();
        if let Some(own) = self.identity.membership.as_mut().filter(|own| own.joining && has_metadata) {
            own.joining = false;
            self.write_identity(AfterIdentity::Settled, replicas, cx);
        }
    }

    /// Tells whether the durable identity records that this member has had the metadata.
    pub(super) fn is_settled(&self) -> bool {
        self.identity.membership.as_ref().is_some_and(|own| !own.joining)
            && !self.identity_writes.iter().any(|(_, after)| *after == AfterIdentity::Settled)
    }

    /// Tells whether another member of this cluster is linked.
    pub(crate) fn has_connected_peer(&self, peers: &Peers) -> bool {
        let own = self.identity.membership.as_ref().map(|own| &own.cluster_id);
        own.is_some() && peers.greeted().any(|(_, hello)| hello.cluster_id.as_ref() == own)
    }

    /// Corrects the generation of group 0's replica in the identity. The generation there is too low if the member
    /// crashed before it had written the identity for a new replica. Without the correction, a later replica could get
    /// the same generation.
    pub(crate) fn record_metadata_generation(&mut self, replicas: &mut Replicas, cx: &mut Cx) {
        let here = replicas.hosts().and_then(|host| host.generation(RaftGroupId::META)).flatten();
        let Some(own) = self.identity.membership.as_mut() else { return };
        if let Some(generation) = here.filter(|generation| *generation > own.meta_generation) {
            own.meta_generation = generation;
            self.write_identity(AfterIdentity::Nothing, replicas, cx);
        }
    }

    pub(crate) fn is_boot_recorded(&self) -> bool {
        self.identity.last_boot.is_some_and(|last| last.boot == self.boot)
    }

    pub(crate) fn transient_group(&self) -> RaftGroupId {
        transient_group_of(self.boot)
    }

    /// Checks the token of a request. Each operator process that takes over the cluster has a higher token than its
    /// predecessor. A lower token therefore belongs to an operator that was replaced.
    pub(crate) fn check_token(
        &mut self,
        token: Option<u64>,
        replicas: &mut Replicas,
        cx: &mut Cx,
    ) -> Result<(), AdminError> {
        let Some(token) = token else { return Ok(()) };
        if token < self.identity.admin_token {
            // The refused operator parses the number at the end of this text. If it still holds its Lease, it continues
            // with a higher token.
            let error = format!("token {token} is older than {}", self.identity.admin_token);
            return Err(refused(AdminErrorKind::Conflict, error, "another operator has taken over"));
        }
        if token > self.identity.admin_token {
            self.identity.admin_token = token;
            self.write_identity(AfterIdentity::Nothing, replicas, cx);
        }
        Ok(())
    }
}

impl Cluster {
    /// The name that was set for the cluster, or else its id.
    pub(crate) fn cluster_name(&self) -> String {
        let set = self.metadata().and_then(|meta| meta.global_parameter(CLUSTER_NAME));
        let set = set.and_then(|name| serde_json::from_str(name).ok());
        let id =
            || self.local.identity.membership.as_ref().map_or_else(|| "holdfast".into(), |own| own.cluster_id.clone());
        set.unwrap_or_else(id)
    }

    pub(crate) fn member_of_boot(&self, boot: BootId) -> Option<MemberId> {
        if boot == self.local.boot {
            return Some(self.me());
        }
        self.network.peers.member_of(boot).or_else(|| self.metadata()?.member_of_boot(boot))
    }

    /// Tells whether this boot is in the metadata. Only then can the member have sessions.
    pub(crate) fn registered(&self) -> bool {
        self.metadata().and_then(|meta| meta.member(self.me())).is_some_and(|own| own.boot == Some(self.local.boot))
    }
}
