//! Saves replication traffic when a stream's small log entries are merged into one: the leader omits the messages if
//! the follower has built the same merged entry from its own log.
//!
//! The merged entry is a *pack*, and has the messages of one chunk. The leader leaves them out when it first sends the
//! entry, and the follower puts its own in. Both logs get the same bytes.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::time::{Duration, Instant};

use crate::peer_protocol::payload_references::Checksum;

/// A follower keeps a pack for much longer than its leader relies on that.
const KEPT_FOR: Duration = Duration::from_secs(5);
const RELIED_ON_FOR: Duration = Duration::from_secs(1);
/// In each of the two roles. A pack has about 1 MiB at most.
const MAX_PACKS: usize = 16;

struct BuiltPack {
    group: RaftGroupId,
    contents: Bytes,
    checksum: Checksum,
    until: Instant,
}

#[derive(Default)]
pub(crate) struct Packs {
    /// As a follower.
    built: VecDeque<BuiltPack>,
    /// As a leader, each with a follower that has it.
    to_omit: VecDeque<(MemberId, BuiltPack)>,
}

fn push_within_limit<T>(all: &mut VecDeque<T>, newest: T) {
    if all.len() == MAX_PACKS {
        all.pop_front();
    }
    all.push_back(newest);
}

impl Packs {
    /// Keeps a follower's pack until its entry arrives.
    pub(crate) fn keep_built(&mut self, group: RaftGroupId, contents: Bytes, now: Instant) -> Checksum {
        let checksum = Checksum::of(&contents);
        planted_bug!(OtherPackSpliced => let contents = vec![0; contents.len()].into());
        // The leader has sent the group's last pack before it asked for this one.
        self.built.retain(|kept| kept.group != group);
        push_within_limit(&mut self.built, BuiltPack { group, contents, checksum, until: now + KEPT_FOR });
        checksum
    }

    pub(super) fn take_built(&mut self, group: RaftGroupId, checksum: Checksum) -> Option<Bytes> {
        let at = self.built.iter().position(|kept| kept.group == group && kept.checksum == checksum)?;
        self.built.remove(at).map(|kept| kept.contents)
    }

    /// Called before the leader proposes a pack, with the checksums of what its followers have built.
    pub(crate) fn proposing(
        &mut self,
        group: RaftGroupId,
        contents: &Bytes,
        built: &[(MemberId, Checksum)],
        now: Instant,
    ) {
        if built.is_empty() {
            return;
        }
        let checksum = Checksum::of(contents);
        for (follower, _) in built.iter().filter(|(_, theirs)| *theirs == checksum) {
            let kept = BuiltPack { group, contents: contents.clone(), checksum, until: now + RELIED_ON_FOR };
            push_within_limit(&mut self.to_omit, (*follower, kept));
        }
    }

    /// Called before the followers are asked for the group's next pack, which replaces their last one.
    pub(crate) fn omit_no_more(&mut self, group: RaftGroupId) {
        self.to_omit.retain(|(_, kept)| kept.group != group);
    }

    pub(super) fn has_any_to_omit(&self) -> bool {
        !self.to_omit.is_empty()
    }

    pub(super) fn may_omit(&self, group: RaftGroupId, to: MemberId) -> bool {
        self.to_omit.iter().any(|(follower, kept)| *follower == to && kept.group == group)
    }

    /// How many bytes at the end of a batch the follower has, and their checksum. Each pack is left out only once: if
    /// Raft sends it again, the follower may have lost its own.
    pub(super) fn omit(&mut self, group: RaftGroupId, to: MemberId, batch: &[u8]) -> Option<(usize, Checksum)> {
        let is_it = |(follower, kept): &(MemberId, BuiltPack)| {
            *follower == to && kept.group == group && batch.ends_with(&kept.contents)
        };
        let (_, kept) = self.to_omit.remove(self.to_omit.iter().position(is_it)?)?;
        Some((kept.contents.len(), kept.checksum))
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.built.retain(|kept| now < kept.until);
        self.to_omit.retain(|(_, kept)| now < kept.until);
    }
}
