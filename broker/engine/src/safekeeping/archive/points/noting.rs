//! A member's part in a point: it notes what its replicas have reached, but only for those that the coordinator may not
//! know.

use std::collections::BTreeSet;

use holdfast_queue::ids::GroupId;
use holdfast_queue::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::protocol::points::Notes;

/// Without an attempt for this long, the member no longer remembers which replicas change.
const UNUSED_AFTER: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Noting {
    last: Option<Noted>,
}

/// The last attempt for which this member took notes.
struct Noted {
    attempt: u64,
    at: Instant,
    /// The attempt since which `groups` have changed, or `None` if the notes were whole. If the notes are lost, the
    /// coordinator names that attempt again.
    since: Option<u64>,
    groups: BTreeSet<GroupId>,
    unsent: Option<Notes>,
}

impl Noting {
    /// `known` is the last attempt whose notes the coordinator has.
    pub(super) fn note(&mut self, attempt: u64, known: Option<u64>, cluster: &mut Cluster, now: Instant) -> Notes {
        let unknown = self.last.take().zip(known).and_then(|(last, known)| match last.attempt == known {
            true => Some(BTreeSet::new()),
            false => (last.since == Some(known)).then_some(last.groups),
        });
        let Some(host) = cluster.replicas.hosts_mut() else { return Notes { is_whole: true, replicas: Vec::new() } };
        let (is_whole, touched) = (unknown.is_none(), host.take_touched());
        let mut groups = unknown.unwrap_or_else(|| host.groups().collect());
        groups.extend(touched);
        let replicas = groups.iter().map(|group| (*group, host.note(*group))).collect();
        self.last = Some(Noted { attempt, at: now, since: known.filter(|_| !is_whole), groups, unsent: None });
        Notes { is_whole, replicas }
    }

    /// Keeps the notes for [`Noting::take`].
    pub(super) fn note_for_later(&mut self, attempt: u64, known: Option<u64>, cluster: &mut Cluster, now: Instant) {
        let notes = self.note(attempt, known, cluster, now);
        if let Some(last) = self.last.as_mut() {
            last.unsent = Some(notes);
        }
    }

    pub(super) fn take(&mut self, attempt: u64) -> Option<Notes> {
        self.last.as_mut().filter(|last| last.attempt == attempt)?.unsent.take()
    }

    pub(super) fn stop_if_unused(&mut self, cluster: &mut Cluster, now: Instant) {
        if self.last.take_if(|last| now.since(last.at) >= UNUSED_AFTER).is_some()
            && let Some(host) = cluster.replicas.hosts_mut()
        {
            host.forget_touched();
        }
    }
}
