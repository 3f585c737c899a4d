//! Transfers Raft leadership away from a leader whose connections to its followers are slow or lose packets.
//!
//! The sign is that entries reach the followers much later than they reach the leader's own disk. Without the transfer,
//! all publishers of the group would wait. The followers hear that the leader is alive, so they would never replace it.

use std::time::Duration;

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::ReplicaId;
use holdfast_machines::time::Instant;
use raft::eraftpb::{Message, MessageType};
use tracing::info;

use crate::group::Group;
use crate::host::context::Context;

/// A member that repeatedly hands a group over for slow links leads it twice as long each time, with at most this many
/// doublings. If all links are slow, a new replica can be copied only between two hand-overs, so these must become
/// rare.
const MAX_DOUBLINGS: u32 = 6;

/// Leadership counts as handed over if it is lost within this time after another member was asked to take over.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(5);

/// After this time without a hand-over for slow links, earlier ones no longer count.
const FORGOTTEN_AFTER: Duration = Duration::from_mins(15);

/// How long a leader has waited for its followers to get an entry, and how often it has handed the group over for this
/// reason.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicationWait {
    /// When this member began to lead the group.
    leads_since: Option<Instant>,
    /// The index of an entry that is durable here but not committed, and the ticks since this was noticed. Ticks are
    /// counted instead of time, because a pause of the whole process counts as one tick.
    entry: Option<(u64, u32)>,
    /// When this member last asked another member to take over.
    asked_at: Option<Instant>,
    left: u32,
}

impl ReplicationWait {
    /// Tells whether another member was asked to take over within the last `for_as_long`. That member may lead already,
    /// although this one has not heard of the election.
    pub fn gives_way(&self, now: Instant, for_as_long: Duration) -> bool {
        self.asked_at.is_some_and(|at| now.since(at) < for_as_long)
    }

    fn asks(&mut self, now: Instant) {
        if !self.gives_way(now, FORGOTTEN_AFTER) {
            self.left = 0;
        }
        (self.entry, self.asked_at) = (None, Some(now));
    }

    /// Called when this member does not lead the group.
    fn not_leading(&mut self, now: Instant) {
        if self.leads_since.is_some() {
            self.left += u32::from(self.gives_way(now, HANDED_OVER_WITHIN));
        }
        (self.leads_since, self.entry) = (None, None);
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Hands the group over if an entry on this leader's disk has not reached a majority within
    /// [`crate::HostConfig::slow_links`]. Does nothing if the other voters could not elect a leader without this one.
    /// Must be called at each tick.
    pub fn watch_commits(&mut self, cx: &mut Context<M::Effect>) {
        if !self.is_leading() {
            self.waiting.not_leading(cx.now);
            return;
        }
        let (commit, persisted) = (self.commit(), self.raw.raft.raft_log.persisted);
        let leads_since = *self.waiting.leads_since.get_or_insert(cx.now);
        // Only the delay of small entries counts. A large entry may take long on any link, and another leader would
        // have to send it again.
        let short = u32::try_from(cx.config.max_append_bytes).unwrap_or(u32::MAX);
        let is_short = || self.log().short_above(commit, short).next() == Some(commit + 1);
        self.waiting.entry = match self.waiting.entry {
            _ if persisted <= commit || !is_short() => None,
            // The entry waits for CPU, and an election would take more of it.
            _ if self.is_overloaded(cx) && cx.throttle.is_late(cx.now) => None,
            Some((index, ticks)) if index > commit => Some((index, ticks + 1)),
            _ => Some((persisted, 0)),
        };
        let limit = cx.config.slow_links + cx.large_entry.extra(cx.now);
        let waits = self.waiting.entry.is_some_and(|(_, ticks)| cx.config.tick * ticks >= limit);
        // If all links are slow, leadership moves from member to member, but ever less often.
        let in_office = cx.config.slow_links_again * 2u32.pow(self.waiting.left.min(MAX_DOUBLINGS));
        if waits && cx.now.since(leads_since) >= in_office {
            self.leave_slow_links(cx);
        }
    }

    fn leave_slow_links(&mut self, cx: &mut Context<M::Effect>) {
        if self.raw.raft.has_pending_conf() {
            return;
        }
        if let Some(to) = self.hand_over_without_tail(cx) {
            info!(group = %self.id, to = %to.member, "followers get entries too late: handing leadership over");
            cx.left_slow_links = Some(cx.now);
        }
    }

    /// Asks the voter with the longest log to campaign, and returns it. Raft's own transfer would first send it the
    /// rest of the log. The voter has all committed entries, and can be elected without the rest, as after a crash of
    /// this member (Raft thesis, 3.10 and 5.4.1).
    pub fn hand_over_without_tail(&mut self, cx: &mut Context<M::Effect>) -> Option<ReplicaId> {
        if self.raw.raft.lead_transferee.is_some() {
            return None;
        }
        let mut successors = self.successors();
        successors.retain(|voter| self.would_vote(*voter, cx));
        let is_majority = |half: &Vec<u64>| {
            successors.iter().filter(|voter| half.contains(&voter.raft_id())).count() > half.len() / 2
        };
        let to = successors.first().copied().filter(|_| self.voter_sets.iter().all(is_majority))?;
        let mut message = Message { term: self.term(), ..Message::default() };
        message.set_msg_type(MessageType::MsgTimeoutNow);
        self.post(to, message, cx);
        self.waiting.asks(cx.now);
        Some(to)
    }

    /// Tells whether a voter has answered this leader, and can be expected to vote soon. A replica that is out of
    /// service does not vote, although its member is alive. The successor would then need this leader's vote. This
    /// leader has a longer log, so it would refuse, and would be elected again.
    fn would_vote(&self, voter: ReplicaId, cx: &Context<M::Effect>) -> bool {
        let id = voter.raft_id();
        let answers = self.heard.contains_key(&id) && !self.unheard.contains(&id);
        answers && cx.is_live(voter.member) && !cx.stalled.contains(&voter.member)
    }
}
