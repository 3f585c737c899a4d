//! Numbers and resends the commands, such as publishes and acknowledgements, that this member sends to one Raft group,
//! so that each is applied once and in order.
//!
//! See docs/internals/decisions.md, "Numbered commands from the gateway".
//!
//! Each boot numbers its commands to each group 1, 2, 3 … and keeps them until the group has them. The group accepts
//! each number once and in order. Commands may therefore be sent again at any time, also to another leader.
//!
//! After a change of leader, a broken link or a long silence, the gateway first *attaches*. The leader then repeats all
//! confirms, answers and deliveries that the gateway may have missed. They show which commands have arrived, and the
//! gateway sends only the rest.

mod cancel_unsent;
mod fan_out_bytes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use holdfast_machines::codec::{Batch, Codec, Origin};
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::invariant;
use holdfast_machines::time::{Duration, Instant};

/// A gateway attaches again if the group has confirmed nothing for this long.
pub(crate) const ASK_AGAIN: Duration = Duration::from_secs(2);
/// The assumed speed of a slow link, in bytes per second. The gateway waits longer for the confirm of a large command,
/// because a second copy would only delay the first one.
const SLOW_LINE_BYTES: u64 = 4 << 20;
/// A sequence with unconfirmed commands is checked at every tick. After a longer pause, the sequence was idle, and
/// earlier checks say nothing about the present commands.
const LOOKED_AT_WITHIN: Duration = Duration::from_secs(1);
/// The delay before an unanswered attach is repeated.
const ATTACH_AGAIN: Duration = Duration::from_millis(500);
/// The group may refuse commands although no earlier one is missing, because their queue does not exist there yet. The
/// gateway repeats such commands after this delay.
const OFFER_AGAIN: Duration = Duration::from_millis(100);
/// The approximate size of a batch.
pub(crate) const MAX_BATCH_BYTES: usize = 256 << 10;
/// [`GatewaySequence::keep_together`] works for at most this many bytes of commands.
pub(crate) const TOGETHER_BYTES: usize = 16 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attachment {
    /// The gateway must attach before it may send anything.
    Detached,
    Attaching {
        since: Instant,
    },
    Attached,
}

#[derive(Debug)]
struct RetainedCommand<C, P> {
    command: C,
    publish: Option<P>,
    size: usize,
    /// The publish counts as confirmed once this many disks have the command; 0 and 1 mean a majority.
    copies: u8,
    /// Whether the next command must be in the same batch.
    with_next: bool,
    /// Whether the command leaves under the budget of [`crate::clients::commands::fan_out_pacing`].
    is_paced: bool,
}

/// A publish that the group has confirmed, but on too few disks.
#[derive(Debug)]
struct UnderReplicated<P> {
    seq: u64,
    copies: u8,
    since: Instant,
    publish: P,
}

/// The group's report that commands from `expected` on are missing.
#[derive(Debug)]
struct Gap {
    expected: u64,
    /// When the commands were last sent again because of the report.
    since: Instant,
    /// Whether the group has reported the gap again since.
    repeated: bool,
}

/// The first command that the group does not have, unchanged since `since`.
#[derive(Clone, Copy, Debug)]
struct Stuck {
    first: u64,
    since: Instant,
    /// The last check. After a long time without checks, the sequence was idle, and `since` no longer counts.
    seen: Instant,
}

/// The sequence of commands `C` to one group. `P` identifies a publish, and `W` a request that waits for its reply.
#[derive(Debug)]
pub(crate) struct GatewaySequence<C, P, W> {
    /// The number of the first retained command.
    first: u64,
    retained: VecDeque<RetainedCommand<C, P>>,
    retained_bytes: usize,
    uncopied: VecDeque<UnderReplicated<P>>,
    /// The highest number that was sent since the last attach.
    sent: u64,
    /// The highest number that was ever sent. The group may have this command, so it must never change.
    ever_sent: u64,
    last_sent: Instant,
    /// When [`GatewaySequence::held_back`] first found unsent commands since the last batch.
    held_since: Option<Instant>,
    /// Requests without a reply, by number.
    waiting: BTreeMap<u64, W>,
    /// The group's leader and its term.
    leader: Option<(MemberId, u64)>,
    attachment: Attachment,
    /// When the group last accepted a command or answered, or when the sequence was last idle.
    progress: Instant,
    /// The first request that was confirmed but not answered, and when this was noticed. A group answers before it
    /// confirms, so the answer is lost.
    unanswered: Option<(u64, Instant)>,
    /// Whether this gateway has ignored a confirm or an answer, because it had no fresh lease for the group.
    missed: bool,
    /// The last gap that caused commands to be sent again.
    gap: Option<Gap>,
    /// Whether the group expects a command that it had already confirmed.
    doubted: bool,
    stuck: Option<Stuck>,
    paced: fan_out_bytes::PacedInFlight,
}

impl<C, P, W> Default for GatewaySequence<C, P, W> {
    fn default() -> Self {
        Self {
            first: 1,
            retained: VecDeque::new(),
            retained_bytes: 0,
            uncopied: VecDeque::new(),
            sent: 0,
            ever_sent: 0,
            last_sent: Instant(0),
            held_since: None,
            waiting: BTreeMap::new(),
            leader: None,
            attachment: Attachment::Detached,
            progress: Instant(0),
            unanswered: None,
            missed: false,
            gap: None,
            doubted: false,
            stuck: None,
            paced: fan_out_bytes::PacedInFlight::default(),
        }
    }
}

impl<C: Codec + Clone, P: Copy, W> GatewaySequence<C, P, W> {
    /// Appends a command of about `size` bytes. [`GatewaySequence::replied`] returns `waiter` when the group has
    /// answered.
    pub(crate) fn push(&mut self, command: C, size: usize, waiter: Option<W>) -> u64 {
        let seq =
            self.retain(RetainedCommand { command, publish: None, size, copies: 0, with_next: false, is_paced: false });
        if let Some(waiter) = waiter {
            self.waiting.insert(seq, waiter);
        }
        seq
    }

    /// Appends a command of about `size` bytes. [`GatewaySequence::confirmed`] returns `publish` once a majority and at
    /// least `copies` disks have the command.
    pub(crate) fn push_tracked(&mut self, command: C, size: usize, publish: P, copies: u8) -> u64 {
        self.retain(RetainedCommand {
            command,
            publish: Some(publish),
            size,
            copies,
            with_next: false,
            is_paced: false,
        })
    }

    /// Registers `waiter` for the answer to a command from `push_tracked`.
    pub(crate) fn expect_response(&mut self, seq: u64, waiter: W) {
        invariant!(self.ever_sent < seq && seq < self.next_seq(), "a command gets its waiter before it is sent");
        self.waiting.insert(seq, waiter);
    }

    pub(crate) fn next_seq(&self) -> u64 {
        self.first + self.retained.len() as u64
    }

    /// Sends the commands from this number on in one batch, so that the group applies all of them or none. This holds
    /// for up to [`TOGETHER_BYTES`].
    pub(crate) fn keep_together(&mut self, from: u64) {
        invariant!(from <= self.next_seq(), "only commands in the sequence are kept together");
        let start = (from.max(self.first) - self.first) as usize;
        let end = self.retained.len().saturating_sub(1);
        self.retained.range_mut(start.min(end)..end).for_each(|retained| retained.with_next = true);
    }

    fn retain(&mut self, retained: RetainedCommand<C, P>) -> u64 {
        let seq = self.next_seq();
        invariant!(seq > self.ever_sent, "a number that was sent is never given to another command");
        self.retained_bytes += retained.size;
        self.retained.push_back(retained);
        seq
    }

    /// The number of an unanswered request whose waiter satisfies `is_it`.
    pub(crate) fn find_waiting(&self, is_it: impl Fn(&W) -> bool) -> Option<u64> {
        self.waiting.iter().find(|(_, waiter)| is_it(waiter)).map(|(seq, _)| *seq)
    }

    /// Forgets the waiter of a request. If the request was never sent, `nothing` replaces it, and the result is true.
    pub(crate) fn give_up(&mut self, seq: u64, nothing: C) -> bool {
        self.waiting.remove(&seq);
        let place = seq.checked_sub(self.first).filter(|_| seq > self.ever_sent);
        let retained = place.and_then(|at| self.retained.get_mut(at as usize));
        retained.map(|retained| retained.command = nothing).is_some()
    }

    /// Lets `join` extend the last command if it was never sent. Returns true if `join` did so.
    pub(crate) fn merge(&mut self, join: impl FnOnce(&mut C) -> bool) -> bool {
        let unsent = self.first + self.retained.len() as u64 > self.ever_sent + 1;
        unsent && self.retained.back_mut().is_some_and(|last| join(&mut last.command))
    }

    pub(crate) fn leader(&self) -> Option<(MemberId, u64)> {
        self.leader
    }

    pub(crate) fn has_confirmed(&self) -> bool {
        self.first > 1
    }

    /// Whether the group has all commands.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.retained.is_empty()
    }

    /// The numbers of the commands that the group does not have.
    pub(crate) fn unconfirmed(&self) -> std::ops::Range<u64> {
        self.first..self.next_seq()
    }

    /// Those commands, each with what tracks it.
    pub(crate) fn unconfirmed_commands(&self) -> impl ExactSizeIterator<Item = (&C, Option<&P>)> + DoubleEndedIterator {
        self.retained.iter().map(|it| (&it.command, it.publish.as_ref()))
    }

    /// Whether nothing is under way or awaited, and all commands are tracked ones that satisfy `is_it`.
    pub(crate) fn has_only_unsent(&self, is_it: impl Fn(&P) -> bool) -> bool {
        self.ever_sent < self.first
            && self.waiting.is_empty()
            && self.uncopied.is_empty()
            && self.retained.iter().all(|it| it.publish.as_ref().is_some_and(&is_it))
    }

    pub(crate) fn attachment(&self) -> Attachment {
        self.attachment
    }

    /// The size of the commands that the group has not confirmed yet.
    pub(crate) fn retained_bytes(&self) -> usize {
        self.retained_bytes
    }

    /// Returns true if the leader or its term is new. The sequence must then attach again.
    pub(crate) fn led_by(&mut self, leader: MemberId, term: u64) -> bool {
        if self.leader.is_some_and(|(known, at)| at > term || (at == term && known == leader)) {
            return false;
        }
        self.leader = Some((leader, term));
        self.attachment = Attachment::Detached;
        true
    }

    /// Requires a new attach, because messages of the leader may be lost.
    pub(crate) fn detach(&mut self) {
        self.attachment = Attachment::Detached;
    }

    /// Returns true if an attach must be sent now. If neither side can have missed anything, the sequence is attached
    /// at once.
    pub(crate) fn begin_attach(&mut self, has_consumers: bool, now: Instant) -> bool {
        if self.leader.is_none() || self.attachment != Attachment::Detached {
            return false;
        }
        let unanswered = self.waiting.range(..self.first).next().is_some();
        let owes_nothing = self.sent < self.first && !unanswered && !has_consumers && self.uncopied.is_empty();
        if owes_nothing && !self.doubted {
            self.attachment = Attachment::Attached;
            return false;
        }
        self.attachment = Attachment::Attaching { since: now };
        true
    }

    /// Called when the leader has repeated everything. Commands that the group still lacks are sent again.
    pub(crate) fn attached(&mut self, term: u64, now: Instant) {
        if self.leader.is_some_and(|(_, known)| known == term)
            && matches!(self.attachment, Attachment::Attaching { .. })
        {
            self.attachment = Attachment::Attached;
            self.unanswered = None;
            self.sent = self.first - 1;
            self.progress = now;
            self.gap = None;
            self.paced = fan_out_bytes::PacedInFlight::default();
        }
    }

    /// The commands of the next batch, with their numbers.
    fn next_commands(&self) -> impl Iterator<Item = (u64, &RetainedCommand<C, P>)> {
        let first = self.sent.max(self.first - 1) + 1;
        let start = ((first - self.first) as usize).min(self.retained.len());
        // `together` is the size of the commands that the next one must not be parted from.
        let (mut size, mut together) = (0, None);
        (first..).zip(self.retained.range(start..)).take_while(move |(_, retained)| {
            let fits = match together {
                Some(together) => together + retained.size <= TOGETHER_BYTES,
                None => size == 0 || size + retained.size <= MAX_BATCH_BYTES,
            };
            size += retained.size;
            together = retained.with_next.then(|| together.unwrap_or(0) + retained.size);
            fits
        })
    }

    /// The next commands to send, if the sequence is attached.
    pub(crate) fn next_batch(&mut self, boot: BootId, now: Instant) -> Option<Batch<C>> {
        if self.attachment != Attachment::Attached {
            return None;
        }
        invariant!(self.leader.is_some(), "an attached sequence knows its leader");
        let sent = self.sent.max(self.first - 1);
        let mut commands = Vec::with_capacity((self.next_seq().saturating_sub(sent + 1) as usize).min(1024));
        let mut paced_bytes = 0;
        for (seq, retained) in self.next_commands() {
            paced_bytes += self.paced_bytes(seq, retained);
            commands.push(retained.command.clone());
        }
        if commands.is_empty() {
            return None;
        }
        if sent < self.first {
            self.progress = now;
        }
        self.sent = sent + commands.len() as u64;
        self.ever_sent = self.ever_sent.max(self.sent);
        invariant!(self.ever_sent < self.next_seq(), "a command that was sent is kept until it is confirmed");
        self.paced.sent(self.sent, paced_bytes);
        (self.last_sent, self.held_since) = (now, None);
        Some(Batch { origin: Some(Origin { boot, first: sent + 1, answered: self.answered() }), commands })
    }

    fn answered(&self) -> u64 {
        match self.waiting.first_key_value() {
            Some((first, _)) => first - 1,
            None => self.first - 1,
        }
    }

    /// Called when `copies` disks have all commands up to `seq`. Returns the publishes that are now confirmed.
    pub(crate) fn confirmed(&mut self, seq: u64, copies: u8, now: Instant) -> Vec<P> {
        self.doubted &= seq + 1 < self.first;
        self.paced.confirmed(seq);
        let copied = |waiting: &mut UnderReplicated<P>| waiting.seq <= seq && waiting.copies <= copies;
        let mut publishes: Vec<P> = Vec::new();
        if !self.uncopied.is_empty() {
            publishes.extend(extract(&mut self.uncopied, copied));
            self.progress = now;
        }
        while self.first <= seq {
            let Some(retained) = self.retained.pop_front() else { break };
            self.retained_bytes -= retained.size;
            let seq = self.first;
            self.first += 1;
            self.progress = now;
            let Some(publish) = retained.publish else { continue };
            if retained.copies <= copies.max(1) {
                publishes.push(publish);
            } else {
                self.uncopied.push_back(UnderReplicated { seq, copies: retained.copies, since: now, publish });
            }
        }
        invariant!(!self.retained.is_empty() || self.retained_bytes == 0, "only retained commands count as bytes");
        publishes
    }

    /// Returns true if the sequence is idle: attached, with nothing outstanding. It then needs no ticks, and frees its
    /// memory.
    pub(crate) fn try_idle(&mut self) -> bool {
        let rests = self.attachment == Attachment::Attached
            && self.retained.is_empty()
            && self.waiting.is_empty()
            && self.uncopied.is_empty();
        if rests {
            (self.retained, self.uncopied) = (VecDeque::new(), VecDeque::new());
        }
        rests
    }

    /// Tells whether confirmed publishes are on too few disks.
    pub(crate) fn waits_for_copies(&self) -> bool {
        !self.uncopied.is_empty()
    }

    /// Gives up publishes that have waited for copies for longer than `within`, if `may` allows it. Returns them.
    pub(crate) fn take_overdue_copies(
        &mut self,
        now: Instant,
        within: Duration,
        mut may: impl FnMut(&mut P) -> bool,
    ) -> Vec<P> {
        let overdue =
            |waiting: &mut UnderReplicated<P>| now.since(waiting.since) >= within && may(&mut waiting.publish);
        extract(&mut self.uncopied, overdue)
    }

    /// Tells whether the group has accepted none of the waiting commands for `within`. Large commands get more time.
    pub(crate) fn is_stuck(&self, now: Instant, within: Duration) -> bool {
        let stuck = self.still_stuck(now).filter(|_| !self.retained.is_empty());
        stuck.is_some_and(|stuck| now.since(stuck.since) >= within + self.travel_time())
    }

    fn still_stuck(&self, now: Instant) -> Option<Stuck> {
        self.stuck.filter(|stuck| stuck.first == self.first && now.since(stuck.seen) < LOOKED_AT_WITHIN)
    }

    /// Gives up publishes that require a number of copies, if the group has accepted nothing for `within` and `may`
    /// allows it. Their commands stay in the sequence, and may still be accepted.
    pub(crate) fn take_unconfirmed(&mut self, now: Instant, within: Duration, may: &dyn Fn(&P) -> bool) -> Vec<P> {
        let since = self.still_stuck(now).map_or(now, |stuck| stuck.since);
        self.stuck = (!self.retained.is_empty()).then_some(Stuck { first: self.first, since, seen: now });
        if !self.is_stuck(now, within) {
            return Vec::new();
        }
        let wants = self.retained.iter_mut().filter(|retained| retained.copies > 1);
        wants.filter_map(|retained| retained.publish.take_if(|publish| may(publish))).collect()
    }

    /// Gives up the unconfirmed publishes that `which` selects. Their commands stay, and may still be accepted.
    pub(crate) fn give_up_publishes(&mut self, which: &dyn Fn(&C, &P) -> bool) -> Vec<P> {
        self.retained.iter_mut().filter_map(|it| it.publish.take_if(|publish| which(&it.command, publish))).collect()
    }

    /// Returns the waiter of an answered request, or `None` if the answer is a repeated one.
    pub(crate) fn replied(&mut self, seq: u64, now: Instant) -> Option<W> {
        self.progress = now;
        self.waiting.remove(&seq)
    }

    /// Sends commands again that the group reports as missing, from `expected` on. Returns false if the sequence cannot
    /// continue, because this gateway no longer keeps a missing command. An outdated report looks the same. The
    /// sequence therefore attaches first, and ends only if the group repeats the report.
    pub(crate) fn gap(&mut self, expected: u64, now: Instant) -> bool {
        if expected < self.first {
            let is_sure = self.doubted && self.attachment == Attachment::Attached;
            self.doubted = true;
            self.attachment = Attachment::Detached;
            return !is_sure;
        }
        match &mut self.gap {
            Some(gap) if gap.expected == expected && now.since(gap.since) < ATTACH_AGAIN => gap.repeated = true,
            _ if expected <= self.sent => {
                self.gap = Some(Gap { expected, since: now, repeated: false });
                self.sent = expected - 1;
            }
            _ => {}
        }
        true
    }

    /// Sends commands again that the group refused although no earlier one is missing. Returns true if there are any.
    pub(crate) fn offer_again(&mut self, now: Instant) -> bool {
        let (is_attached, first, sent) = (self.attachment == Attachment::Attached, self.first, self.sent);
        let Some(gap) = self.gap.as_mut().filter(|gap| gap.repeated && now.since(gap.since) >= OFFER_AGAIN) else {
            return false;
        };
        if !is_attached || gap.expected < first || gap.expected > sent {
            return false;
        }
        (gap.since, gap.repeated) = (now, false);
        self.sent = gap.expected - 1;
        true
    }

    /// Called when this gateway ignores a confirm or an answer, because it has no fresh lease for the group.
    /// [`GatewaySequence::ask_for_missed`] requests it again later.
    pub(crate) fn missed(&mut self) {
        self.missed = true;
    }

    /// Called while this gateway has a fresh lease for the group. If it has ignored confirms or answers before,
    /// requires a new attach, so that the leader repeats them, and returns true.
    pub(crate) fn ask_for_missed(&mut self) -> bool {
        let missed = std::mem::take(&mut self.missed);
        if missed {
            self.attachment = Attachment::Detached;
        }
        missed
    }

    /// Tells whether a confirmed request has waited too long for its answer.
    fn is_answer_lost(&mut self, now: Instant) -> bool {
        let oldest = self.waiting.range(..self.first).next().map(|(seq, _)| *seq);
        let Some(oldest) = oldest else {
            self.unanswered = None;
            return false;
        };
        match self.unanswered {
            Some((seq, since)) if seq == oldest => now.since(since) >= ASK_AGAIN,
            _ => {
                self.unanswered = Some((oldest, now));
                false
            }
        }
    }

    fn timeout(&self) -> Duration {
        ASK_AGAIN + self.travel_time()
    }

    /// How long the first unconfirmed command may take on a slow link.
    fn travel_time(&self) -> Duration {
        let size = self.retained.front().map_or(0, |first| first.size as u64);
        Duration::from_millis(size * 1_000 / SLOW_LINE_BYTES)
    }

    /// Requires a new attach and returns true if an answer is overdue.
    pub(crate) fn check_overdue(&mut self, now: Instant) -> bool {
        let is_lost = self.is_answer_lost(now);
        let overdue = match self.attachment {
            Attachment::Detached => false,
            Attachment::Attaching { since } => now.since(since) >= ATTACH_AGAIN,
            Attachment::Attached => {
                let unanswered = self.waiting.range(..=self.sent).next().is_some();
                let owed = self.sent >= self.first || unanswered || !self.uncopied.is_empty();
                // Answers that this gateway has ignored are not overdue: `ask_for_missed` requests them again.
                !self.missed && (is_lost || (owed && now.since(self.progress) >= self.timeout()))
            }
        };
        if overdue {
            self.attachment = Attachment::Detached;
            self.progress = now;
            self.unanswered = None;
        }
        overdue
    }

    /// Ends the sequence. Returns the publishes without a confirm and the waiters without a reply.
    pub(crate) fn into_unfinished(self) -> (Vec<P>, Vec<W>) {
        let uncopied = self.uncopied.into_iter().map(|waiting| waiting.publish);
        let publishes = uncopied.chain(self.retained.into_iter().filter_map(|retained| retained.publish)).collect();
        (publishes, self.waiting.into_values().collect())
    }
}

/// Removes the items that satisfy `wanted`, and returns them in order.
fn extract<P>(
    waiting: &mut VecDeque<UnderReplicated<P>>,
    mut wanted: impl FnMut(&mut UnderReplicated<P>) -> bool,
) -> Vec<P> {
    let mut taken = Vec::new();
    for _ in 0..waiting.len() {
        let Some(mut one) = waiting.pop_front() else { break };
        if wanted(&mut one) {
            taken.push(one.publish);
        } else {
            waiting.push_back(one);
        }
    }
    taken
}
