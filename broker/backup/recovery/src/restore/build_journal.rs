//! Turns a backup's copies of the old members' files into the write-ahead log (journal) from which a restored cluster's
//! first member starts.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_journal::{
    Batch, EntryReader, FileSystem, HeldView, InspectionDepth, Journal, Location, Op, RecoveredGroup,
    inspect_with_reader,
};
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{NewMember, Restoration, SOURCE_GENERATION, restored_incarnation};
use holdfast_machines::{AnyMachine, Machine};
use holdfast_manifests::manifest::{FileEntry, GroupEntry, Manifest, MemberEntry};
use holdfast_manifests::member_identity::{Identity, Membership};
use holdfast_replica::{RaftGroupCopy, group_key};

use super::backup_coverage::damages;
use super::{Coverage, HoldCopy, NewCluster, RestoreError, listed, queues_of, usable};

/// The approximate size of a batch of message contents. Small groups share a batch, because each batch is synced.
const BATCH_BYTES: usize = 8 << 20;
/// The approximate bytes of a record besides its payload.
const OP_BYTES: usize = 128;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    pub groups: u64,
    pub queues: u64,
    pub messages: u64,
    pub message_bytes: u64,
    /// The names of the members whose copies were read.
    pub read: Vec<String>,
    /// The damage of copies that were not used, by file.
    pub damaged: Vec<String>,
    /// Queues that were not restored, as `vhost/name`: exclusive and transient queues, and queues that were being
    /// restored at the time of the backup.
    pub dropped: Vec<String>,
    /// Groups that were not restored, because all their queues were still being restored from an earlier backup when
    /// this one was made.
    pub abandoned: BTreeSet<u64>,
    /// Queues that are empty because the backup was made without their messages, as `vhost/name`.
    pub missing: Vec<String>,
    /// Queues that are at an earlier state than the others in an archive's point, or missing in it, as `vhost/name`.
    pub behind: Vec<String>,
}

impl Restored {
    /// Describes the queues that are empty because the backup lacks their messages. `None` if there are none.
    pub fn describe_missing(&self) -> Option<String> {
        let names = listed(&self.missing);
        (!self.missing.is_empty()).then(|| format!("empty, since the backup was made without them: {names}"))
    }
}

/// Writes the bootstrap member of a new cluster into the new `journal`. Uses only copies whose files are all intact.
/// `super::verify_journal` must succeed before the journal is used.
///
/// # Errors
/// If this fails, `journal` must not be used.
pub fn build<T: FileSystem, F: FileSystem>(
    journal: &mut Journal<T>,
    manifest: &Manifest,
    copies: &[HoldCopy<F>],
    new: &NewCluster,
) -> Result<Restored, RestoreError> {
    usable(manifest)?;
    let damages = damages(manifest, copies);
    let words = |(member, problems): &(String, Vec<crate::journal_file_holds::Problem>)| {
        problems.iter().map(|problem| format!("{member}: {problem}")).collect::<Vec<_>>()
    };
    let damaged: Vec<String> = damages.iter().flat_map(words).collect();
    let whole: BTreeSet<String> =
        damages.iter().filter(|(_, problems)| problems.is_empty()).map(|(member, _)| member.clone()).collect();
    let mut builder = Builder {
        journal,
        manifest,
        new,
        batch: Vec::new(),
        bytes: 0,
        bootstrap_member: MemberId(0),
        done: BTreeSet::new(),
        failed: BTreeMap::new(),
        restored: Restored { damaged, ..Restored::default() },
    };
    builder.refuse_gaps(&whole)?;
    // Group 0 contains the bootstrap member's number, so a copy with group 0 is read first.
    let mut order = Coverage::of(manifest).chosen(&whole);
    order.sort_by_key(|member| !manifest.groups[0].holders.contains(&member.name));
    // Other intact copies are read only if a chosen one turns out to be unusable.
    let spare = manifest.members.iter().filter(|member| whole.contains(&member.name));
    let spare: Vec<&MemberEntry> = spare.filter(|member| !order.iter().any(|it| it.name == member.name)).collect();
    for member in order.into_iter().chain(spare) {
        let copy = copies.iter().find(|copy| copy.member == member.name);
        if let Some(copy) = copy {
            builder.take_from(member, copy)?;
        }
    }
    builder.finish()
}

struct Builder<'a, T: FileSystem> {
    journal: &'a mut Journal<T>,
    manifest: &'a Manifest,
    new: &'a NewCluster,
    /// The records that are written together next.
    batch: Vec<Op>,
    bytes: usize,
    /// The bootstrap member's member number; 0 until group 0 is restored.
    bootstrap_member: MemberId,
    done: BTreeSet<u64>,
    /// Why groups could not be read from copies whose files are intact.
    failed: BTreeMap<u64, Vec<String>>,
    restored: Restored,
}

impl<T: FileSystem> Builder<'_, T> {
    /// Fails if some group is in no intact copy. Nothing was written so far.
    fn refuse_gaps(&self, whole: &BTreeSet<String>) -> Result<(), RestoreError> {
        let lacking = Coverage::of(self.manifest).lacking(whole);
        if lacking.is_empty() {
            return Ok(());
        }
        let holders: BTreeSet<&str> =
            lacking.iter().flat_map(|group| group.holders.iter().map(String::as_str)).collect();
        let holders: Vec<String> = holders.into_iter().map(str::to_owned).collect();
        let mut text =
            format!("there is no intact copy of {}: the copy of {} is needed", queues_of(&lacking), listed(&holders));
        if !self.restored.damaged.is_empty() {
            text.push_str(&format!("; damaged are {}", listed(&self.restored.damaged)));
        }
        Err(RestoreError::Backup(text))
    }

    fn open(&self) -> impl Iterator<Item = &GroupEntry> {
        self.manifest.groups.iter().filter(|group| !self.done.contains(&group.place.group))
    }

    /// Restores, from the copy of one member's files, the groups that are not restored yet.
    fn take_from<F: FileSystem>(&mut self, member: &MemberEntry, copy: &HoldCopy<F>) -> Result<(), RestoreError> {
        let wanted: Vec<GroupEntry> = self.open().filter(|it| it.holders.contains(&member.name)).cloned().collect();
        // Group 0 must be restored first, because it contains the bootstrap member's number.
        if wanted.is_empty() || (self.bootstrap_member == MemberId(0) && wanted[0].place.group != 0) {
            return Ok(());
        }
        let view = HeldView::new(copy.files.clone(), member.files.iter().map(FileEntry::held));
        let (found, reader) = match inspect_with_reader(&view, InspectionDepth::AsAtStart) {
            Ok(found) => found,
            Err(error) => {
                for group in &wanted {
                    self.failed_in(group, member, format!("the log cannot be read: {error}"));
                }
                return Ok(());
            }
        };
        let mut groups: BTreeMap<_, RecoveredGroup> =
            found.groups.into_iter().map(|group| (group.key, group)).collect();
        let mut any = false;
        for group in &wanted {
            // The metadata may have shown that the group is not needed.
            if self.done.contains(&group.place.group) {
                continue;
            }
            let place = group.place.place()?;
            let recovered = groups.remove(&group_key(place.group, place.incarnation));
            let copy = recovered
                .ok_or_else(|| "it is not there".to_owned())
                // The messages need no check here: the whole new journal is compared with the manifest before it is
                // used.
                .and_then(|recovered| {
                    RaftGroupCopy::<AnyMachine>::read_cut(recovered, &reader, place.index)
                        .map_err(|error| error.to_string())
                });
            match copy {
                Ok(copy) => {
                    self.carry_over(group, copy, &reader)?;
                    any = true;
                }
                Err(why) => self.failed_in(group, member, why),
            }
        }
        if any {
            self.restored.read.push(member.name.clone());
        }
        Ok(())
    }

    fn failed_in(&mut self, group: &GroupEntry, member: &MemberEntry, why: String) {
        self.failed.entry(group.place.group).or_default().push(format!("{}: {why}", member.name));
    }

    fn carry_over<R: EntryReader>(
        &mut self,
        group: &GroupEntry,
        mut copy: RaftGroupCopy<AnyMachine>,
        reader: &R,
    ) -> Result<(), RestoreError> {
        let unreadable = |why: String| RestoreError::Backup(format!("{} cannot be read: {why}", queues_of(&[group])));
        let place = group.place.place()?;
        let incarnation = restored_incarnation(place.incarnation, self.new.nonce);
        match &mut copy.machine {
            AnyMachine::Meta(_) => self.rebootstrap(&mut copy)?,
            AnyMachine::Queue(machine) => {
                machine.forget_gateways();
                if !self.manifest.missing.is_empty() {
                    machine.abort_jobs();
                }
                machine.forget_mqtt_publishers();
                machine.mark_transactions_uncertain();
                // The original may have gone on after the backup, and given the next offsets to other messages. A
                // group without a queue may be about to create a stream.
                if group.state.queues.iter().all(|queue| queue.stream.is_some()) {
                    *machine = std::mem::take(machine).in_incarnation(incarnation.counter);
                }
            }
        }
        let key = group_key(place.group, incarnation);
        let live = copy.live_payloads().map_err(|error| unreadable(error.to_string()))?;
        let places: Vec<Location> = live.iter().map(|(_, location)| *location).collect();
        for ((index, _), payload) in live.iter().zip(reader.read_all(&places)) {
            let payload = payload.map_err(|error| unreadable(error.to_string()))?;
            self.put(payload.len(), Op::Body { key, index: *index, payload })?;
        }
        let replica = ReplicaId { member: self.bootstrap_member, generation: SOURCE_GENERATION };
        let machine: Bytes = copy.machine.snapshot();
        let bytes = machine.len();
        let live = live.into_iter().map(|(index, _)| index).collect();
        // These records belong together, but may be in two batches: the journal is not used before it is complete.
        for op in copy.new_incarnation_ops(key, replica, machine, live) {
            self.put(if matches!(op, Op::Checkpoint { .. }) { bytes } else { 0 }, op)?;
        }
        self.done.insert(group.place.group);
        self.restored.groups += 1;
        for queue in &group.state.queues {
            self.restored.queues += 1;
            self.restored.messages += queue.messages;
            self.restored.message_bytes += queue.bytes;
        }
        Ok(())
    }

    /// Changes the metadata into those of the new cluster, and writes the bootstrap member's identity.
    fn rebootstrap(&mut self, copy: &mut RaftGroupCopy<AnyMachine>) -> Result<(), RestoreError> {
        let AnyMachine::Meta(machine) = &mut copy.machine else { return Ok(()) };
        let new = self.new;
        let mut groups: BTreeMap<RaftGroupId, u64> =
            self.manifest.groups.iter().map(|group| (RaftGroupId(group.place.group), group.place.index)).collect();
        groups.extend(self.manifest.missing.iter().map(|missing| (RaftGroupId(missing.group), 0)));
        let wanted = new.restoration(groups);
        let refused = |refusal: holdfast_machines::meta::Refusal| RestoreError::Backup(refusal.text);
        let rebootstrapped = machine.rebootstrap(&wanted).map_err(refused)?;
        new.offset_gap.into_iter().for_each(|size| machine.choose_offset_gap(size));
        self.bootstrap_member = rebootstrapped.bootstrap_member;
        self.restored.abandoned = rebootstrapped.abandoned.iter().map(|group| group.0).collect();
        self.done.extend(&self.restored.abandoned);
        let missing = self.manifest.missing.iter().filter(|it| !self.restored.abandoned.contains(&it.group));
        self.restored.missing = missing.flat_map(|missing| missing.queues.iter().cloned()).collect();
        let dropped = rebootstrapped.dropped.into_iter().map(|(vhost, name)| format!("{vhost}/{name}"));
        self.restored.dropped = dropped.collect();
        let place = self.manifest.groups[0].place.place()?;
        let identity = new.identity(self.bootstrap_member, restored_incarnation(place.incarnation, new.nonce));
        self.put(0, Op::Identity(identity.encode().into()))
    }

    fn put(&mut self, bytes: usize, op: Op) -> Result<(), RestoreError> {
        self.batch.push(op);
        self.bytes += bytes + OP_BYTES;
        if self.bytes >= BATCH_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> Result<(), RestoreError> {
        self.bytes = 0;
        let ops = std::mem::take(&mut self.batch);
        if !ops.is_empty() {
            self.journal.write(&Batch { ops, ..Batch::default() })?;
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Restored, RestoreError> {
        let open: Vec<&GroupEntry> = self.open().collect();
        if !open.is_empty() {
            let why: Vec<String> = self.failed.values().flatten().cloned().collect();
            let text = format!("no copy of {} matches the manifest: {}", queues_of(&open), listed(&why));
            return Err(RestoreError::Backup(text));
        }
        self.write()?;
        Ok(self.restored)
    }
}

impl NewCluster {
    /// The members that should be in the cluster, including the bootstrap member.
    pub(super) fn expected(&self) -> Vec<holdfast_machines::meta::ExpectedMember> {
        let mut expected = self.expected.clone();
        if !expected.iter().any(|member| member.name == self.name) {
            let (name, address, zone) = (self.name.clone(), self.address.clone(), self.zone.clone());
            expected.insert(0, holdfast_machines::meta::ExpectedMember { name, address, zone });
        }
        expected
    }

    /// `groups` is [`Restoration::groups`].
    pub(super) fn restoration(&self, groups: BTreeMap<RaftGroupId, u64>) -> Restoration {
        let bootstrap_member = NewMember {
            uuid: self.uuid.to_string(),
            name: self.name.clone(),
            zone: self.zone.clone(),
            address: self.address.clone(),
            boot: None,
        };
        Restoration {
            cluster_id: self.cluster_id.clone(),
            bootstrap_member,
            expected: self.expected(),
            defaults: self.defaults,
            user: self.user.clone(),
            nonce: self.nonce,
            groups,
            is_successor: false,
            is_lossless: false,
        }
    }

    pub(super) fn identity(&self, bootstrap_member: MemberId, meta_incarnation: Incarnation) -> Identity {
        let addresses = self.expected().into_iter().map(|member| member.address);
        Identity {
            uuid: self.uuid,
            membership: Some(Membership {
                cluster_id: self.cluster_id.clone(),
                cluster_epoch: 1,
                meta_incarnation,
                member: bootstrap_member,
                joining: false,
                meta_generation: SOURCE_GENERATION,
                peers: addresses.filter(|address| !address.is_empty() && *address != self.address).collect(),
            }),
            admin_token: self.admin_token,
            forgetful: false,
            last_boot: None,
            diverged: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_missing_from_a_restored_backup_are_named() {
        assert_eq!(Restored::default().describe_missing(), None);
        let restored = Restored { missing: vec!["//orders".into(), "//bills".into()], ..Restored::default() };
        assert!(restored.describe_missing().is_some_and(|lack| lack.ends_with("//orders, //bills")), "{restored:?}");
    }
}
