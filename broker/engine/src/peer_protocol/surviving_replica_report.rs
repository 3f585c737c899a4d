//! The report in which a member describes its replica of a Raft group that has lost quorum. It is used to force the
//! group's recovery from the surviving replicas.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_replica::{Membership, VoterSets};

use crate::peer_protocol::raft_group_ids::GroupIncarnation;

/// A copy of a group on a running member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CopyReport {
    pub group: RaftGroupId,
    pub incarnation: GroupIncarnation,
    pub generation: Option<u32>,
    pub last_term: u64,
    pub last_index: u64,
    /// The highest index that is known to be committed.
    pub commit: u64,
    /// The group's time at the last applied entry, in milliseconds since 1970.
    pub stamped_ms: u64,
    /// Messages in all queues of the group after the last applied entry, including messages without their contents.
    pub messages: u64,
    /// Messages without their contents, because they are older than the replica (`ha-sync-mode: manual`).
    /// [`put_lacking`] encodes this number, and [`put_reports`] does not.
    pub lacks: u64,
    /// The memberships, ascending: the one in force, as far as the copy knows, and those in later entries of its log.
    /// Empty for an unusable copy.
    pub memberships: Vec<Membership>,
    /// Why the copy cannot be used. `None` if it can.
    pub damage: Option<String>,
}

impl CopyReport {
    /// The number of messages whose contents the copy has.
    pub fn readable(&self) -> u64 {
        self.messages.saturating_sub(self.lacks)
    }

    /// False if the disk has lost the copy completely. Its incarnation is then unknown.
    pub fn exists(&self) -> bool {
        self.incarnation != GroupIncarnation::default()
    }
}

impl Codec for CopyReport {
    fn encode(&self, out: &mut Writer) {
        self.group.encode(out);
        out.fixed32(self.incarnation.counter);
        out.fixed64(self.incarnation.nonce);
        self.generation.encode(out);
        self.last_term.encode(out);
        self.last_index.encode(out);
        self.commit.encode(out);
        self.stamped_ms.encode(out);
        self.messages.encode(out);
        let membership = self.memberships.first().cloned().unwrap_or_default();
        membership.since.encode(out);
        union(&membership.voter_sets).encode(out);
        self.damage.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            group: Codec::decode(input)?,
            incarnation: GroupIncarnation { counter: input.fixed32()?, nonce: input.fixed64()? },
            generation: Codec::decode(input)?,
            last_term: Codec::decode(input)?,
            last_index: Codec::decode(input)?,
            commit: Codec::decode(input)?,
            stamped_ms: Codec::decode(input)?,
            messages: Codec::decode(input)?,
            lacks: 0,
            memberships: one_of(Codec::decode(input)?, Codec::decode(input)?),
            damage: Codec::decode(input)?,
        })
    }
}

fn union(voter_sets: &VoterSets) -> Vec<ReplicaId> {
    voter_sets.iter().flatten().copied().collect::<BTreeSet<_>>().into_iter().collect()
}

fn one_of(since: u64, voters: Vec<ReplicaId>) -> Vec<Membership> {
    if voters.is_empty() { Vec::new() } else { vec![Membership { since, voter_sets: vec![voters] }] }
}

/// Encodes the reports of one member, one row for each group. A row has space for only one list of voters, because the
/// previous release expects this.
///
/// One list is not enough if a report has several memberships, or one whose voters are being replaced: such a
/// membership has two halves, the new voters and the old ones. Further rows of the same group then list each half of
/// each membership. The previous release ignores these rows.
pub(crate) fn put_reports(reports: &[CopyReport], out: &mut Writer) {
    let mut rows = Vec::new();
    for report in reports {
        rows.push(report.clone());
        if let [Membership { voter_sets, .. }] = report.memberships.as_slice()
            && voter_sets.len() == 1
        {
            continue;
        }
        for Membership { since, voter_sets } in &report.memberships {
            let row = |half: &Vec<ReplicaId>| CopyReport {
                group: report.group,
                memberships: one_of(*since, half.clone()),
                ..CopyReport::default()
            };
            rows.extend(voter_sets.iter().map(row));
        }
    }
    rows.encode(out);
}

/// Decodes what [`put_reports`] has written.
pub(crate) fn reports(input: &mut Reader) -> Result<Vec<CopyReport>, DecodeError> {
    let mut reports: Vec<CopyReport> = Vec::new();
    // True while only the first row of a group was read. If another row follows, it replaces the voters of the first
    // one.
    let mut is_plain = true;
    for row in Vec::<CopyReport>::decode(input)? {
        let Some(report) = reports.last_mut().filter(|report| report.group == row.group) else {
            is_plain = true;
            reports.push(row);
            continue;
        };
        if std::mem::take(&mut is_plain) {
            report.memberships.clear();
        }
        for Membership { since, voter_sets } in row.memberships {
            match report.memberships.last_mut().filter(|last| last.since == since) {
                Some(joint) => joint.voter_sets.extend(voter_sets),
                None => report.memberships.push(Membership { since, voter_sets }),
            }
        }
    }
    Ok(reports)
}

/// Encodes `lacks` for the copies where it is not 0. The previous release does not send these numbers.
pub(crate) fn put_lacking(reports: &[CopyReport], out: &mut Writer) {
    let lacking = reports.iter().filter(|report| report.lacks > 0).map(|report| (report.group, report.lacks));
    lacking.collect::<BTreeMap<RaftGroupId, u64>>().encode(out);
}

/// Decodes what [`put_lacking`] has written, and adds it to the reports.
pub(crate) fn with_lacking(mut reports: Vec<CopyReport>, input: &mut Reader) -> Result<Vec<CopyReport>, DecodeError> {
    let lacking: BTreeMap<RaftGroupId, u64> = Codec::decode(input)?;
    for report in &mut reports {
        report.lacks = lacking.get(&report.group).copied().unwrap_or(0);
    }
    Ok(reports)
}

#[cfg(test)]
mod tests {
    use holdfast_machines::ids::MemberId;

    use super::*;

    #[test]
    fn older_builds_can_read_a_joint_membership_in_a_report() {
        let replicas =
            |members: &[u64]| members.iter().map(|it| ReplicaId::initial_voter(MemberId(*it))).collect::<Vec<_>>();
        let joint = Membership { since: 7, voter_sets: vec![replicas(&[1, 3]), replicas(&[1, 2])] };
        let left = Membership { since: 9, voter_sets: vec![replicas(&[1, 3])] };
        let of = |group, memberships| CopyReport { group: RaftGroupId(group), memberships, ..CopyReport::default() };
        let told = vec![
            of(1, vec![joint, left.clone()]),
            of(2, vec![left]),
            of(3, Vec::new()),
            of(4, one_of(0, replicas(&[4]))),
        ];
        let mut out = Writer::default();
        put_reports(&told, &mut out);
        let bytes = out.into_bytes();
        assert_eq!(reports(&mut Reader::new(bytes.clone())), Ok(told));
        let as_before = Vec::<CopyReport>::decode(&mut Reader::new(bytes)).expect("the format is as it was");
        assert_eq!(as_before[0].memberships, one_of(7, replicas(&[1, 2, 3])));
    }
}
