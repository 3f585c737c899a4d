//! Detects that this member is cut off from its peers, which have probably continued without it.
//!
//! See docs/internals/decisions.md, "An isolated member".
//!
//! The member cannot tell that from a cluster without quorum, whose clients should wait: closing them would destroy
//! their transient queues for nothing. So only peers that are *silent* count. One that has shut down, refuses
//! connections or is starting is known to serve nobody.

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::membership::admit_and_declare_dead::ENDED_AFTER;
use crate::cx::Cx;
use crate::io::Severity;

/// The others may first have to elect a leader of the metadata, which then waits for [`ENDED_AFTER`].
const ELECTION: Duration = Duration::from_secs(2);
/// An address is dialled again at least once a second while it refuses connections.
const REFUSAL_COUNTS_FOR: Duration = Duration::from_secs(3);

/// What clients are told.
pub(crate) const ISOLATED: &str = "this member is cut off from the cluster: connect to another one";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Contact {
    /// The member has a lease, or its silent peers are no majority.
    #[default]
    Kept,
    /// A majority is silent, but may not have ended this member's sessions yet.
    Doubtful,
    Lost,
}

#[derive(Default)]
pub(crate) struct Isolation {
    contact: Contact,
    /// Since when a majority of the metadata's voters is silent.
    silent_since: Option<Instant>,
    /// When each address last refused a connection.
    refusals: BTreeMap<String, Instant>,
}

impl Isolation {
    pub(crate) fn contact(&self) -> Contact {
        self.contact
    }

    pub(crate) fn dial_refused(&mut self, address: String, now: Instant) {
        self.refusals.insert(address, now);
    }

    /// Called after a pause of this process, in which it could hear nothing.
    pub(crate) fn restart_wait(&mut self) {
        if self.contact != Contact::Lost {
            self.silent_since = None;
        }
    }
}

/// Whether the silent voters of the metadata could be a quorum. In a cluster of one or two members, they never are.
fn is_majority_silent(cluster: &Cluster, cx: &Cx) -> bool {
    let Some((meta, group)) = cluster.metadata().and_then(|meta| Some((meta, meta.group(RaftGroupId::META)?))) else {
        return false;
    };
    let refuses = |member: MemberId| {
        let address =
            meta.member(member).map(|info| cx.config.advertise_others.get(&info.name).unwrap_or(&info.address));
        address.is_some_and(|address| cluster.isolation.refusals.contains_key(address))
    };
    // The last heartbeat of a member that shuts down says that it is draining.
    let has_vanished = |member| cluster.network.peers.get(member).is_some_and(|peer| peer.suspected && !peer.draining);
    let silent = group.voters.iter().filter(|voter| has_vanished(voter.member) && !refuses(voter.member));
    2 * silent.count() > group.voters.len()
}

/// Returns true if the contact has just been lost.
pub(crate) fn tick(cluster: &mut Cluster, cx: &mut Cx) -> bool {
    let now = cx.now;
    cluster.isolation.refusals.retain(|_, at| now.since(*at) < REFUSAL_COUNTS_FOR);
    let (is_silent, has_lease) = (is_majority_silent(cluster, cx), cluster.lease_fresh(cx));
    let isolation = &mut cluster.isolation;
    isolation.silent_since = is_silent.then(|| isolation.silent_since.unwrap_or(now));
    let contact = match isolation.silent_since.filter(|_| !has_lease) {
        None => Contact::Kept,
        Some(since) if now.since(since) < ENDED_AFTER + ELECTION => Contact::Doubtful,
        Some(_) => Contact::Lost,
    };
    let is_new = std::mem::replace(&mut isolation.contact, contact) != contact && contact == Contact::Lost;
    if is_new {
        let text = format!(
            "most members have been silent for {} s, and may have continued without this one: closing its clients, so \
             that they connect to another member; check this member's network",
            (ENDED_AFTER + ELECTION).as_secs()
        );
        cx.event(Severity::Warning, text);
    }
    is_new
}
