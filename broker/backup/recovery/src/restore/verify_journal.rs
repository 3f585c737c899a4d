//! Verifies that a restored write-ahead log (the journal) matches the backup's manifest.
//!
//! It reads the journal in the same way as the new cluster's first member will at startup.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_journal::{FileSystem, InspectionDepth, RecoveredGroup, inspect_with_reader};
use holdfast_machines::AnyMachine;
use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MetaMachine, Placement, SOURCE_GENERATION, restored_incarnation};
use holdfast_manifests::manifest::{GroupEntry, Manifest};
use holdfast_manifests::member_identity::Identity;
use holdfast_manifests::pluralize::counted;
use holdfast_replica::{RaftGroupCopy, group_key};

use super::{NewCluster, RestoreError};
use crate::journal_file_holds::{Streams, differs, state_of};

/// Compares the journal in `files` with the manifest: the identity, the groups, and each queue's messages. The journal
/// must contain nothing else, and none of the groups that [`super::build`] reported as `abandoned`.
///
/// # Errors
/// Describes a difference. The journal must then not be used.
pub fn check<T: FileSystem>(
    files: &T,
    manifest: &Manifest,
    new: &NewCluster,
    abandoned: &BTreeSet<u64>,
) -> Result<(), RestoreError> {
    let (found, reader) = inspect_with_reader(files, InspectionDepth::AsAtStart)?;
    differing(|| {
        let bootstrap_member = bootstrap_member_of(found.identity.as_ref().map(AsRef::as_ref), new)?;
        let mut groups: BTreeMap<_, RecoveredGroup> =
            found.groups.into_iter().map(|group| (group.key, group)).collect();
        let mut metadata = None;
        let kept = || manifest.groups.iter().filter(|group| !abandoned.contains(&group.place.group));
        for group in kept() {
            let place = group.place.place().map_err(|error| error.to_string())?;
            let name = format!("group {}", place.group);
            let key = group_key(place.group, restored_incarnation(place.incarnation, new.nonce));
            let recovered = groups.remove(&key).ok_or_else(|| format!("{name} is not there"))?;
            let copy = RaftGroupCopy::<AnyMachine>::read(recovered, &reader).map_err(|why| format!("{name}: {why}"))?;
            let voter = ReplicaId { member: bootstrap_member, generation: SOURCE_GENERATION };
            if copy.memberships != [vec![vec![voter]]] || copy.generation != SOURCE_GENERATION {
                return Err(format!("{name} has voters other than the bootstrap member: {:?}", copy.memberships));
            }
            if copy.last_index != place.index {
                return Err(format!("{name} ends at {}, instead of {}", copy.last_index, place.index));
            }
            let state =
                state_of(&copy, &reader, Streams::Read, &mut |_, _| {}).map_err(|why| format!("{name}: {why}"))?;
            check_queues(group, &state.queues)?;
            match copy.machine {
                AnyMachine::Meta(machine) => metadata = Some(machine),
                AnyMachine::Queue(machine) if !machine.boots().is_empty() => {
                    return Err(format!("{name} still has boot records of the old cluster"));
                }
                AnyMachine::Queue(_) => {}
            }
        }
        if let Some(other) = groups.keys().next() {
            return Err(format!("group {} is in it, and should not be", other.group));
        }
        let missing = manifest.missing.iter().map(|it| it.group).filter(|group| !abandoned.contains(group));
        let known = kept().map(|group| group.place.group).chain(missing).map(RaftGroupId).collect();
        let metadata = metadata.ok_or("the metadata is missing")?;
        check_metadata(&metadata, new, bootstrap_member, &known)?;
        kept().try_for_each(|group| check_place(&metadata, new, group))
    })
}

fn differing(found: impl FnOnce() -> Result<(), String>) -> Result<(), RestoreError> {
    found().map_err(RestoreError::Differs)
}

fn bootstrap_member_of(identity: Option<&[u8]>, new: &NewCluster) -> Result<MemberId, String> {
    let identity = Identity::decode(identity.ok_or("there is no identity")?).map_err(|error| error.to_string())?;
    let own = identity.membership.ok_or("the identity belongs to no cluster")?;
    match own.cluster_id == new.cluster_id && identity.uuid == new.uuid && !own.joining {
        true => Ok(own.member),
        false => Err(format!("the identity is member {} of cluster {}", identity.uuid, own.cluster_id)),
    }
}

fn check_queues(group: &GroupEntry, found: &[holdfast_manifests::manifest::QueueEntry]) -> Result<(), String> {
    let expected = &group.state.queues;
    if let Some((expected, found)) = expected.iter().zip(found).find(|(a, b)| a != b) {
        return Err(format!("queue '{}' in vhost '{}': {}", expected.name, expected.vhost, differs(expected, found)));
    }
    match expected.len() == found.len() {
        true => Ok(()),
        false => Err(format!(
            "group {} has {} instead of {}",
            group.place.group,
            counted(found.len(), "queue"),
            expected.len()
        )),
    }
}

/// Checks that the metadata contain only what belongs to the new cluster, and no other groups than `known`.
fn check_metadata(
    meta: &MetaMachine,
    new: &NewCluster,
    bootstrap_member: MemberId,
    known: &BTreeSet<RaftGroupId>,
) -> Result<(), String> {
    let cluster = meta.cluster().ok_or("the metadata belongs to no cluster")?;
    if cluster.cluster_id != new.cluster_id || cluster.epoch != 1 {
        return Err(format!("the metadata belongs to cluster {}, epoch {}", cluster.cluster_id, cluster.epoch));
    }
    let members: Vec<MemberId> = meta.members().map(|(id, _)| id).collect();
    if members != [bootstrap_member]
        || meta.member(bootstrap_member).is_none_or(|member| member.uuid != new.uuid.to_string())
    {
        return Err(format!("the metadata lists the members {members:?} instead of only the bootstrap member"));
    }
    for (id, info) in meta.groups() {
        let is_alone = info.voters.len() == 1 && info.replicas().all(|replica| replica.member == bootstrap_member);
        if !known.contains(&id) || !is_alone || info.incarnation.nonce != new.nonce {
            return Err(format!("group {id} is not as it should be in the metadata: {info:?}"));
        }
    }
    Ok(())
}

/// Checks that the metadata have the group in its new incarnation, and each of its queues with messages.
fn check_place(meta: &MetaMachine, new: &NewCluster, group: &GroupEntry) -> Result<(), String> {
    let id = RaftGroupId(group.place.group);
    let incarnation = meta.group(id).map(|info| info.incarnation);
    if incarnation
        != Some(restored_incarnation(group.place.place().map_err(|error| error.to_string())?.incarnation, new.nonce))
    {
        return Err(format!("the metadata has group {id} in the incarnation {incarnation:?}"));
    }
    for queue in group.state.queues.iter().filter(|queue| queue.messages > 0) {
        let info = meta.queue(QueueId(queue.id));
        let is_it = info.is_some_and(|info| {
            (&info.vhost, &info.name, info.placement)
                == (&queue.vhost, &queue.name, Placement::Replicated { group: id })
        });
        if !is_it {
            let what = format!("queue '{}' in vhost '{}'", queue.name, queue.vhost);
            return Err(format!(
                "{what} has {}, and the metadata does not refer to it",
                counted(queue.messages, "message")
            ));
        }
    }
    Ok(())
}
