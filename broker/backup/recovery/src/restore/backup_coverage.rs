//! Determines which Raft groups can be restored from the files that a backup has copied from each member.

use std::collections::BTreeSet;

use holdfast_journal::FileSystem;
use holdfast_manifests::manifest::{GroupEntry, Manifest, MemberEntry};

use crate::journal_file_holds::{Problem, damage_in};

/// A copy of one member's hold.
#[derive(Clone, Debug)]
pub struct HoldCopy<F> {
    pub member: String,
    /// The member's files, under the names in the manifest.
    pub files: F,
}

/// Which groups can be restored from which members' copies.
#[derive(Debug)]
pub struct Coverage<'a> {
    manifest: &'a Manifest,
}

impl<'a> Coverage<'a> {
    pub fn of(manifest: &'a Manifest) -> Self {
        Self { manifest }
    }

    /// The groups that none of the members in `whole` holds completely.
    pub fn lacking(&self, whole: &BTreeSet<String>) -> Vec<&'a GroupEntry> {
        let lacks = |group: &&GroupEntry| !group.holders.iter().any(|holder| whole.contains(holder));
        self.manifest.groups.iter().filter(lacks).collect()
    }

    /// Tells whether a member's copy has a group that none of the members in `whole` has.
    pub fn is_needed(&self, member: &str, whole: &BTreeSet<String>) -> bool {
        self.lacking(whole).iter().any(|group| group.holders.iter().any(|holder| holder == member))
    }

    /// The members whose copies are to be read, in order. Each adds as many missing groups as possible, so that few
    /// copies are read.
    pub fn chosen(&self, whole: &BTreeSet<String>) -> Vec<&'a MemberEntry> {
        let (mut chosen, mut have) = (Vec::new(), BTreeSet::new());
        loop {
            let lacking = self.lacking(&have);
            let gain =
                |member: &&MemberEntry| lacking.iter().filter(|group| group.holders.contains(&member.name)).count();
            let candidates = self.manifest.members.iter().filter(|member| whole.contains(&member.name));
            // If several members add the same number of groups, take the first.
            let best = candidates.rev().max_by_key(gain).filter(|member| gain(member) > 0);
            let Some(member) = best else { return chosen };
            have.insert(member.name.clone());
            chosen.push(member);
        }
    }
}

/// Returns each member whose copy is damaged, with the problems of its files.
pub(super) fn damages<F: FileSystem>(manifest: &Manifest, copies: &[HoldCopy<F>]) -> Vec<(String, Vec<Problem>)> {
    let look = |copy: &HoldCopy<F>| {
        let problems = match manifest.members.iter().find(|member| member.name == copy.member) {
            Some(member) => damage_in(member, &copy.files),
            None => vec![Problem { of: copy.member.clone(), what: "the manifest has no files of this member".into() }],
        };
        (copy.member.clone(), problems)
    };
    copies.iter().map(look).collect()
}
