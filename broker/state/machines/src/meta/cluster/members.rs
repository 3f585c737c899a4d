//! Cluster membership in the metadata: creates the cluster, adds and removes members, and records each start of a
//! member's process.

use crate::ids::{BootId, Incarnation, MemberId, RaftGroupId, SessionId};
use crate::invariant;
use crate::meta::access::users::Grant;
use crate::meta::command::{ExpectedMember, NewMember, NewUser};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::{ClusterInfo, MemberInfo, RaftGroupMetadata};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};

fn run_is_over() -> Refusal {
    Refusal { code: 406, text: "this run of the member was declared over".to_owned() }
}

impl MetaMachine {
    /// `None` before the cluster was created.
    pub fn cluster(&self) -> Option<&ClusterInfo> {
        self.cluster.as_ref()
    }

    pub fn members(&self) -> impl Iterator<Item = (MemberId, &MemberInfo)> {
        self.members.iter().map(|(id, member)| (*id, member))
    }

    pub fn member(&self, id: MemberId) -> Option<&MemberInfo> {
        self.members.get(&id)
    }

    pub fn was_removed(&self, id: MemberId) -> bool {
        (1..=self.last_member).contains(&id.0) && !self.members.contains_key(&id)
    }

    pub fn member_by_uuid(&self, uuid: &str) -> Option<MemberId> {
        self.members.iter().find(|(_, member)| member.uuid == uuid).map(|(id, _)| *id)
    }

    /// The member that runs with this boot.
    pub fn member_of_boot(&self, boot: BootId) -> Option<MemberId> {
        self.members.iter().find(|(_, member)| member.boot == Some(boot)).map(|(id, _)| *id)
    }

    /// All groups, including group 0 once the cluster exists.
    pub fn groups(&self) -> impl Iterator<Item = (RaftGroupId, &RaftGroupMetadata)> {
        self.groups.iter().map(|(id, group)| (*id, group))
    }

    pub fn groups_after(&self, id: RaftGroupId) -> impl Iterator<Item = RaftGroupId> {
        self.groups.range(RaftGroupId(id.0.saturating_add(1))..).map(|(id, _)| *id)
    }

    pub fn group(&self, id: RaftGroupId) -> Option<&RaftGroupMetadata> {
        self.groups.get(&id)
    }

    pub(in crate::meta) fn init(
        &mut self,
        cluster: ClusterInfo,
        user: Option<NewUser>,
        first: NewMember,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if let Some(present) = &self.cluster {
            if present.cluster_id != cluster.cluster_id {
                let text = format!("this is cluster '{}' already, not '{}'", present.cluster_id, cluster.cluster_id);
                return Err(Refusal { code: 406, text });
            }
            let member = self.member_by_uuid(&first.uuid).unwrap_or(MemberId(1));
            return Ok(MetaReply::MemberAdded { member });
        }
        self.cluster = Some(cluster);
        changes.push(Change::Cluster);
        let added = self.add_member(first, changes)?;
        let first = self.members.keys().next().copied().unwrap_or(MemberId(1));
        self.groups.insert(RaftGroupId::META, RaftGroupMetadata::bootstrapped(Incarnation::default(), &[first], first));
        self.put_vhost("/", changes)?;
        if let Some(user) = user {
            let name = user.name.clone();
            self.put_user(user, changes)?;
            self.grant("/", &name, Grant::full(), changes)?;
        }
        Ok(added)
    }

    /// Replaces the list of expected members. Members that have already joined get the new zones and addresses: nodes
    /// can get zone labels late, and a pod can move together with its volume.
    pub(in crate::meta) fn set_expected(
        &mut self,
        expected: Vec<ExpectedMember>,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let Some(cluster) = &mut self.cluster else {
            return Err(Refusal { code: 406, text: "the cluster was not made yet".to_owned() });
        };
        for (id, member) in &mut self.members {
            let Some(wanted) = expected.iter().find(|wanted| wanted.name == member.name) else { continue };
            if member.zone != wanted.zone || member.address != wanted.address {
                member.zone.clone_from(&wanted.zone);
                member.address.clone_from(&wanted.address);
                changes.push(Change::Member { member: *id });
            }
        }
        cluster.expected = expected;
        changes.push(Change::Cluster);
        self.spread_metadata_over_zones(changes);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn add_member(&mut self, new: NewMember, changes: &mut Vec<Change>) -> Outcome {
        // A refused command does not undo its changes, so everything that can be refused is checked first.
        if new.boot.is_some_and(|boot| self.sequences.has_ended(boot)) {
            return Err(run_is_over());
        }
        let known = self.member_by_uuid(&new.uuid);
        let id = known.unwrap_or_else(|| {
            self.last_member += 1;
            MemberId(self.last_member)
        });
        invariant!(known.is_some() == self.members.contains_key(&id), "a member's id is never reused");
        let member = self.members.entry(id).or_default();
        member.uuid = new.uuid;
        member.name = new.name;
        member.zone = new.zone;
        member.address = new.address;
        changes.push(Change::Member { member: id });
        if let Some(boot) = new.boot {
            self.boot_started(id, boot, changes)?;
        }
        if known.is_none() {
            self.replace_members_named(id, changes)?;
            self.spread_metadata(changes);
            self.retarget_under_replicated(changes);
        }
        Ok(MetaReply::MemberAdded { member: id })
    }

    pub(in crate::meta) fn remove_member(&mut self, id: MemberId, changes: &mut Vec<Change>) -> Outcome {
        let Some(member) = self.members.get(&id) else { return Ok(MetaReply::Done) };
        if let Some((group, _)) = self.groups.iter().find(|(_, group)| group.concerns(id)) {
            let text = format!("member '{}' still holds a replica of group {group}", member.name);
            return Err(Refusal { code: 406, text });
        }
        if let Some(boot) = member.boot {
            self.boot_ended(boot, changes)?;
        }
        self.record_compatibility(id, crate::meta::RabbitmqCompatibility::Unset, changes)?;
        self.members.remove(&id);
        changes.push(Change::MemberRemoved { member: id });
        Ok(MetaReply::Done)
    }

    /// Records a new boot. Refused if the boot is already recorded as ended, because the notice of its start came too
    /// late.
    pub(in crate::meta) fn boot_started(&mut self, id: MemberId, boot: BootId, changes: &mut Vec<Change>) -> Outcome {
        let Some(member) = self.members.get(&id) else {
            return Err(Refusal { code: 404, text: format!("no member {id}") });
        };
        let before = member.boot;
        if before == Some(boot) {
            return Ok(MetaReply::Done);
        }
        if self.sequences.has_ended(boot) {
            return Err(run_is_over());
        }
        if let Some(before) = before {
            self.boot_ended(before, changes)?;
        }
        if let Some(member) = self.members.get_mut(&id) {
            member.boot = Some(boot);
        }
        changes.push(Change::Member { member: id });
        self.spread_metadata_over_zones(changes);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn boot_ended(&mut self, boot: BootId, changes: &mut Vec<Change>) -> Outcome {
        self.sequences.end(boot);
        for queue in self.transients.of_boot(boot) {
            self.drop_queue(queue, changes);
        }
        if let Some(id) = self.member_of_boot(boot) {
            if let Some(member) = self.members.get_mut(&id) {
                member.boot = None;
            }
            changes.push(Change::BootEnded { member: id, boot });
        }
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn session_ended(&mut self, session: SessionId, changes: &mut Vec<Change>) -> Outcome {
        for queue in self.transients.of_session(session) {
            self.drop_queue(queue, changes);
        }
        Ok(MetaReply::Done)
    }
}
