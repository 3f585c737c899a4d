//! Builds a new cluster's metadata from the metadata in a backup.
//!
//! See docs/internals/decisions.md, "A restored cluster is built, not cloned".
//!
//! Users, virtual hosts, permissions, exchanges, bindings, policies and replicated queues are kept. Everything that
//! belongs to members, boots and sessions is removed.
//!
//! At the time of the backup, the old cluster may have been restoring queues or virtual hosts in place (`in_place_restore.rs`).
//! Those that were incomplete are removed too, because nobody would complete them in the new cluster.
//!
//! Every group begins a new incarnation with the bootstrap member as its only voter, and gets more replicas as members
//! join. New members, groups and queues get higher numbers than any old one, so that no number ever has two meanings.

use crate::command_deduplication::Sequences;
use crate::ids::{BootId, Incarnation, MemberId, QueueId, RaftGroupId};
use crate::meta::access::users::Grant;
use crate::meta::backup_recovery::forced_cluster_recovery::RecoveredIncarnation;
use crate::meta::command::{ExpectedMember, NewMember, NewUser};
use crate::meta::machine::MetaMachine;
use crate::meta::replies_and_changes::Refusal;
use crate::version::MachineVersion;
use std::collections::{BTreeMap, BTreeSet};

const KEPT_ANCESTORS: usize = 32;

/// The parameters of a cluster that is bootstrapped from a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restoration {
    /// The new cluster's id, which must differ from the old one's.
    pub cluster_id: String,
    /// The first member, which is not running yet.
    pub bootstrap_member: NewMember,
    pub expected: Vec<ExpectedMember>,
    /// Replicas and minimum number of durable copies for queues without a policy; `None` = as in the backup.
    pub defaults: Option<(u32, u32)>,
    /// A user with all permissions in the virtual host `/`. If the user exists in the backup, only its password
    /// changes.
    pub user: Option<NewUser>,
    /// A random number, chosen for this restore, that becomes part of every group's incarnation.
    pub nonce: u64,
    /// The groups to restore, including group 0. Each has the index at which its copy ends; 0 = its queues begin empty.
    /// All other groups are removed together with their queues.
    pub groups: BTreeMap<RaftGroupId, u64>,
    /// True if the new cluster takes the place of the old one. Otherwise its shovels and upstreams are paused.
    pub is_successor: bool,
    /// True if the new cluster has all that the old one has told its clients, as after a switchover.
    pub is_lossless: bool,
}

/// The result of [`MetaMachine::rebootstrap`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rebootstrapped {
    pub bootstrap_member: MemberId,
    /// Queues that were removed, as virtual host and name: those that belonged to sessions or boots, were being
    /// deleted, or were being restored.
    pub dropped: Vec<(String, String)>,
    /// Groups in [`Restoration::groups`] that were removed, because they only held an incomplete result of a restore in
    /// place.
    pub abandoned: BTreeSet<RaftGroupId>,
}

/// The incarnation with which a group begins after a restore.
#[must_use]
pub fn restored_incarnation(before: Incarnation, nonce: u64) -> Incarnation {
    Incarnation { counter: before.counter + 1, nonce }
}

impl MetaMachine {
    /// The ids of the last clusters that this one continues, by promotions or restores. The oldest comes first.
    pub fn ancestors(&self) -> &[String] {
        &self.ancestors
    }

    /// Turns the metadata at a backup's barrier into those of a new cluster.
    ///
    /// # Errors
    /// The backup contains no cluster, the new cluster's id is the old one's, or the parameters are not valid.
    pub fn rebootstrap(&mut self, wanted: &Restoration) -> Result<Rebootstrapped, Refusal> {
        let refused = |text: &str| Refusal { code: 406, text: text.to_owned() };
        let history = self.history();
        let cluster = self.cluster.as_mut().ok_or_else(|| refused("the backup is of no cluster"))?;
        if cluster.cluster_id == wanted.cluster_id {
            return Err(refused("the new cluster has the id of the one in the backup"));
        }
        let ancestor = std::mem::replace(&mut cluster.cluster_id, wanted.cluster_id.clone());
        if self.version >= MachineVersion::ANCESTORS {
            self.ancestors.push(ancestor);
            self.ancestors.drain(..self.ancestors.len().saturating_sub(KEPT_ANCESTORS));
        }
        cluster.epoch = 1;
        cluster.expected.clone_from(&wanted.expected);
        self.initial_replication = Default::default();
        if let Some((factor, min_in_sync)) = wanted.defaults {
            crate::meta::placement::replication_factor::check_min_in_sync(min_in_sync)?;
            (cluster.replication_factor, cluster.default_min_in_sync_replicas) = (factor, min_in_sync);
        }
        // The new cluster is neither handed over nor superseded, and has written no page.
        self.archive = Default::default();
        self.mqtt.drop_wills();
        if !wanted.is_successor {
            self.pause_links_after_restore();
        }
        let (dropped, abandoned) = self.end_all_runs(&wanted.groups);
        let bootstrap_member = self.begin_with(&wanted.bootstrap_member);
        let incarnations: Vec<(RaftGroupId, RecoveredIncarnation)> = wanted
            .groups
            .iter()
            .filter_map(|(id, index)| {
                let incarnation = restored_incarnation(self.groups.get(id)?.incarnation, wanted.nonce);
                Some((
                    *id,
                    RecoveredIncarnation { incarnation, member: bootstrap_member, index: *index, adopted: Vec::new() },
                ))
            })
            .collect();
        for (id, recovered) in &incarnations {
            self.apply_recovered_incarnation(*id, recovered);
        }
        match history.filter(|_| wanted.is_lossless) {
            Some(history) => self.continue_history(history),
            None => self.forget_deleted_streams(),
        }
        self.derive();
        if let Some(user) = &wanted.user {
            self.reset_user(user)?;
        }
        Ok(Rebootstrapped { bootstrap_member, dropped, abandoned })
    }

    /// Call this before [`MetaMachine::rebootstrap`] if the copy of a group may be of another time than the metadata, and
    /// so of another incarnation than they name.
    pub fn record_incarnation(&mut self, group: RaftGroupId, incarnation: Incarnation) {
        if let Some(info) = self.groups.get_mut(&group) {
            info.incarnation = incarnation;
        }
    }

    /// Ends all boots and removes everything that belongs to them, and the queues of groups that are not restored.
    /// Returns [`Rebootstrapped::dropped`] and [`Rebootstrapped::abandoned`].
    fn end_all_runs(&mut self, groups: &BTreeMap<RaftGroupId, u64>) -> (Vec<(String, String)>, BTreeSet<RaftGroupId>) {
        let mut changes = Vec::new();
        let before: BTreeMap<QueueId, (String, String)> =
            self.queues.iter().map(|(id, queue)| (*id, (queue.vhost.clone(), queue.name.clone()))).collect();
        let boots: Vec<BootId> = self.members.values().filter_map(|member| member.boot).collect();
        for boot in boots {
            let _ = self.boot_ended(boot, &mut changes);
        }
        self.drop_orphans(&mut changes);
        let mut abandoned = self.end_all_restores(&mut changes);
        abandoned.retain(|group| groups.contains_key(group));
        for id in self.queues_outside(groups) {
            self.drop_queue(id, &mut changes);
        }
        self.groups.retain(|id, _| groups.contains_key(id));
        // No boot of the old cluster can send commands to the new one, so the command sequences are not needed.
        self.sequences = Sequences::default();
        let dropped = before.into_iter().filter(|(id, _)| !self.queues.contains_key(id)).map(|(_, name)| name);
        (dropped.collect(), abandoned)
    }

    fn begin_with(&mut self, bootstrap_member: &NewMember) -> MemberId {
        self.last_member += 1;
        let id = MemberId(self.last_member);
        self.members.clear();
        self.full_members.clear();
        self.loads.clear();
        let member = self.members.entry(id).or_default();
        member.uuid.clone_from(&bootstrap_member.uuid);
        member.name.clone_from(&bootstrap_member.name);
        member.zone.clone_from(&bootstrap_member.zone);
        member.address.clone_from(&bootstrap_member.address);
        id
    }

    fn reset_user(&mut self, user: &NewUser) -> Result<(), Refusal> {
        let mut changes = Vec::new();
        let tags = self.users.get(&user.name).map_or_else(|| user.tags.clone(), |known| known.tags.clone());
        let mut new = NewUser { tags, ..user.clone() };
        if self.version < crate::MachineVersion::SCRAM {
            crate::meta::StoredPassword::drop_verifiers(&mut new.hash);
        }
        self.put_user(new, &mut changes)?;
        if self.vhosts_of(&user.name).next().is_none() {
            self.put_vhost("/", &mut changes)?;
            self.grant("/", &user.name, Grant::full(), &mut changes)?;
        }
        Ok(())
    }
}
