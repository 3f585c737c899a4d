//! Time-limited leases that prove that a member's copy of the cluster's metadata is up to date. A member routes and
//! confirms messages only while it has a lease.
//!
//! See docs/internals/decisions.md, "Leases instead of reads through Raft".
//!
//! **Granting.** A member asks group 0's leader for a lease twice a second. The leader then asks the voters whether
//! they still follow it, and grants the lease when a majority has agreed. This proves that no other leader had
//! committed anything when the member sent its request.
//!
//! **Expiry.** The member counts the duration from its request, and the leader counts it from the grant, which is
//! later. The lease therefore ends first for the member, if their clocks run at nearly the same rate.
//!
//! **Changes to routing** (declare, bind, delete) are answered once every member with a usable lease has applied them.
//! A grant names the leader's commit index, and the member cannot use the lease before it has applied this index. A
//! member that applies nothing gets no further lease, so it delays changes for the duration of one lease at most. A new
//! leader does not know the leases of its predecessor. For the duration of one lease, it assumes that every member has
//! one.
//!
//! **Fences.** A group that has lost its majority may have to continue from a single copy. While this is being decided,
//! new leases do not count for the group. Once all older leases have expired, no member confirms or delivers anything
//! of the group.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::time::{Duration, Instant};

pub(crate) const LEASE: Duration = Duration::from_secs(3);
pub(crate) const REQUEST_EVERY: Duration = Duration::from_millis(500);
/// The leader counts its leases for this much longer than [`LEASE`], because clocks may run at different speeds.
const MARGIN: Duration = Duration::from_millis(100);
/// After this many consecutive slow rounds of proof, the leader's links count as too slow. The leader then hands its
/// leadership over, while the last leases are still valid for at least half a second.
const SLOW_ROUNDS: u32 = 2;
/// The shortest time between two hand-overs because of slow links. It matters if all links are slow.
const HANDS_OVER_EVERY: Duration = Duration::from_secs(30);
/// Shorter gaps between leases are not reported, because clients do not notice them.
const NOTICED: Duration = Duration::from_millis(300);
/// A gap of this length is reported while it lasts. An election takes less time.
pub(crate) const OUTAGE: Duration = Duration::from_secs(5);
/// Leases that were granted longer ago no longer count: [`LEASE`] and [`MARGIN`] together.
pub(crate) const RUN_OUT_AFTER: Duration = Duration::from_millis(3_100);

/// Returns the number from which a process numbers its lease requests and rounds of proof. A late answer to an earlier
/// process of the member may still arrive. The numbers begin at a random place, so that this process does not mistake
/// such an answer for one of its own.
pub(crate) fn first_round(boot: BootId) -> u64 {
    boot.0 >> 1
}

/// The leases of this member.
#[derive(Debug, Default)]
pub(crate) struct LeaseHolder {
    round: u64,
    /// When each unanswered request was sent, by its number.
    sent: BTreeMap<u64, Instant>,
    /// The leases that may still count. The newest one may name an index that is not applied here yet, and an older one
    /// counts until then.
    granted: Vec<GrantedLease>,
    next_request: Instant,
    /// When [`LeaseHolder::gap_that_ended`] last found a lease that counts.
    last_fresh: Option<Instant>,
    outage: Outage,
}

/// The state of the current gap between leases.
#[derive(Clone, Copy, Debug, Default)]
enum Outage {
    #[default]
    None,
    Since(Instant),
    Reported,
}

#[derive(Debug)]
struct GrantedLease {
    until: Instant,
    /// The index of group 0 that must be applied here before the lease counts.
    commit: u64,
    /// The lease does not count for these groups. Ascending.
    fenced: Vec<RaftGroupId>,
}

impl GrantedLease {
    fn counts(&self, now: Instant, applied: u64) -> bool {
        now < self.until && applied >= self.commit
    }
}

impl LeaseHolder {
    pub(crate) fn of(boot: BootId) -> Self {
        Self { round: first_round(boot), ..Self::default() }
    }

    /// Begins a request if one is due, and returns its number.
    pub(crate) fn due(&mut self, now: Instant) -> Option<u64> {
        if now < self.next_request {
            return None;
        }
        self.next_request = now + REQUEST_EVERY;
        self.round += 1;
        self.sent.insert(self.round, now);
        while self.sent.len() > 8 {
            self.sent.pop_first();
        }
        Some(self.round)
    }

    /// Makes the next request due at once, for example because group 0 has a new leader.
    pub(crate) fn hurry(&mut self) {
        self.next_request = Instant(0);
    }

    /// Records the lease for the request of `round`. `commit` is the leader's commit index, and `fenced` is ascending.
    pub(crate) fn granted(&mut self, round: u64, commit: u64, fenced: Vec<RaftGroupId>) {
        let Some(sent) = self.sent.remove(&round) else { return };
        planted_bug!(LeaseOverstayed => let sent = sent + LEASE);
        planted_bug!(LeaseALittleLong => let sent = sent + MARGIN);
        planted_bug!(LeaseBeforeApplied => let commit = 0);
        planted_bug!(FenceIgnored => let fenced = Vec::new());
        self.granted.retain(|lease| lease.until > sent);
        self.granted.push(GrantedLease { until: sent + LEASE, commit, fenced });
    }

    /// Ends all leases, because an empty replica of group 0 replaces the present one. The new replica lacks changes
    /// that the leader counts as applied here.
    pub(crate) fn end_all(&mut self) {
        self.granted.clear();
    }

    /// When the newest granted request was sent. The leader of group 0 heard this member after that time.
    pub(crate) fn last_granted(&self) -> Instant {
        self.granted.iter().map(|lease| lease.until.before(LEASE)).max().unwrap_or_default()
    }

    /// Tells whether this member may route by its own view. `applied` is its applied index of group 0.
    pub(crate) fn fresh(&self, now: Instant, applied: u64) -> bool {
        self.granted.iter().any(|lease| lease.counts(now, applied))
    }

    /// Returns how long this member had no usable lease, if it has just got one again and clients may have noticed the
    /// gap. Must be called at each tick.
    pub(crate) fn gap_that_ended(&mut self, now: Instant, applied: u64) -> Option<Duration> {
        if !self.fresh(now, applied) {
            return None;
        }
        let gap = now.since(self.last_fresh.replace(now)?);
        (gap >= NOTICED).then_some(gap)
    }

    /// Returns true once in each gap between leases, when it has lasted for [`OUTAGE`]. The gap counts from the first
    /// tick without a lease, so a paused process reports none when it resumes. Must be called at each tick.
    pub(crate) fn outage_began(&mut self, now: Instant, applied: u64) -> bool {
        match self.outage {
            _ if self.fresh(now, applied) => self.outage = Outage::None,
            Outage::None => self.outage = Outage::Since(now),
            Outage::Since(since) if now.since(since) >= OUTAGE => {
                self.outage = Outage::Reported;
                return true;
            }
            Outage::Since(_) | Outage::Reported => {}
        }
        false
    }

    pub(crate) fn fresh_for(&self, group: RaftGroupId, now: Instant, applied: u64) -> bool {
        planted_bug!(ConfirmedWithoutLease if !self.fresh(now, applied) => return true);
        self.granted.iter().any(|lease| lease.counts(now, applied) && lease.fenced.binary_search(&group).is_err())
    }

    /// Tells whether the local view includes everything that group 0 had committed at the time `since`. A usable lease
    /// that was requested later proves this.
    pub(crate) fn fresh_since(&self, since: Instant, now: Instant, applied: u64) -> bool {
        self.granted.iter().any(|lease| lease.until >= since + LEASE && lease.counts(now, applied))
    }
}

/// The leases that this member grants as the leader of group 0.
#[derive(Debug, Default)]
pub(crate) struct LeaseGranter {
    term: u64,
    /// Until this time, every member may have a lease from an earlier leader.
    inherited_until: Instant,
    last_round: u64,
    /// The rounds that are not proven yet, the oldest first. On slow links, a round may begin before the last one is
    /// proven.
    rounds: VecDeque<ProbeRound>,
    /// Requests that wait for the next round.
    queued: Vec<(MemberId, u64)>,
    holders: BTreeMap<MemberId, Grants>,
    applied: BTreeMap<MemberId, u64>,
    /// How many rounds in a row began before the previous one was proven. Rounds without a majority of voters in touch
    /// do not count.
    slow_rounds: u32,
    /// Leadership is not handed over because of slow links before this time.
    hands_over_from: Instant,
}

/// A round of proof, in which the leader asks all voters whether they still follow it.
#[derive(Debug)]
struct ProbeRound {
    round: u64,
    sent: Instant,
    /// Whether a majority of the voters was heard when the round began.
    in_touch: bool,
    /// The requests that the round proves. They arrived before the round began.
    requests: Vec<(MemberId, u64)>,
    acks: BTreeSet<MemberId>,
}

#[derive(Debug, Default)]
struct Grants {
    /// The end of each lease and its commit index, the newest last.
    live: Vec<(Instant, u64)>,
    /// The commit index of the newest lease, even of an expired one.
    newest: u64,
}

impl Grants {
    fn add(&mut self, commit: u64, now: Instant) {
        self.live.retain(|(until, _)| now < *until);
        self.live.push((now + LEASE + MARGIN, commit));
        self.newest = commit;
    }

    /// Tells whether the member may use a lease without having applied `index`.
    fn count_against(&self, index: u64, now: Instant) -> bool {
        self.live.iter().any(|(until, commit)| now < *until && *commit < index)
    }
}

impl LeaseGranter {
    pub(crate) fn of(boot: BootId) -> Self {
        Self { last_round: first_round(boot), ..Self::default() }
    }

    pub(crate) fn lead(&mut self, term: u64, now: Instant) {
        *self = Self {
            term,
            inherited_until: now + LEASE + MARGIN,
            last_round: self.last_round,
            hands_over_from: self.hands_over_from,
            ..Self::default()
        };
    }

    pub(crate) fn term(&self) -> u64 {
        self.term
    }

    /// Queues a member's request for a lease, and records what the member has applied. A member that cannot use its
    /// last lease yet gets no other.
    pub(crate) fn request(&mut self, from: MemberId, round: u64, applied: u64) {
        self.report_applied(from, applied);
        if self.holders.get(&from).is_some_and(|grants| self.applied[&from] < grants.newest) {
            return;
        }
        self.queued.retain(|(member, _)| *member != from);
        self.queued.push((from, round));
    }

    pub(crate) fn report_applied(&mut self, from: MemberId, applied: u64) {
        let known = self.applied.entry(from).or_default();
        *known = applied.max(*known);
    }

    /// The first waiting request begins a round at once. While a round is under way, the next one begins after
    /// [`REQUEST_EVERY`].
    pub(crate) fn is_round_due(&self, now: Instant) -> bool {
        let last = self.rounds.back();
        last.map_or(!self.queued.is_empty(), |last| now.since(last.sent) >= REQUEST_EVERY)
    }

    /// Begins a round of proof if one is due. Its number must be sent to every voter. `in_touch` tells whether a
    /// majority of the voters is heard.
    pub(crate) fn begin_round(&mut self, now: Instant, in_touch: bool) -> Option<u64> {
        if !self.is_round_due(now) {
            return None;
        }
        // The last round is slow only if a majority was heard when it began and is heard now. Voters that were away
        // prove nothing about the links.
        self.slow_rounds += u32::from(in_touch && self.rounds.back().is_some_and(|last| last.in_touch));
        self.rounds.retain(|proof| now.since(proof.sent) < LEASE);
        self.last_round += 1;
        let (round, requests) = (self.last_round, std::mem::take(&mut self.queued));
        self.rounds.push_back(ProbeRound { round, sent: now, in_touch, requests, acks: BTreeSet::new() });
        Some(round)
    }

    /// Tells whether another member should lead, because the voters answer so slowly that leases would soon expire.
    /// `left_slow_links` is when this member last handed over a queue's leadership for the same reason.
    pub(crate) fn is_too_slow(&self, left_slow_links: Option<Instant>, now: Instant) -> bool {
        let was_for_queues = left_slow_links.is_some_and(|at| now.since(at) < REQUEST_EVERY);
        (self.slow_rounds >= SLOW_ROUNDS || was_for_queues) && now >= self.hands_over_from
    }

    pub(crate) fn hands_over(&mut self, now: Instant) {
        self.hands_over_from = now + HANDS_OVER_EVERY;
    }

    /// Handles a voter's answer, which counts for all rounds up to `round`. Returns each member that gets a lease now,
    /// with the number of its newest request. Each grant must name `commit`, group 0's commit index here. `voter_sets`
    /// has one list of voters, or two during a joint membership. A majority of each list must agree (Raft §4.3).
    pub(crate) fn acknowledged(
        &mut self,
        from: MemberId,
        round: u64,
        term: u64,
        voter_sets: &[Vec<MemberId>],
        commit: u64,
        now: Instant,
    ) -> Vec<(MemberId, u64)> {
        // The answer was meant for an earlier process of this member.
        let is_unknown = round > self.last_round;
        if is_unknown || term != self.term || !voter_sets.iter().flatten().any(|voter| *voter == from) {
            return Vec::new();
        }
        for proof in self.rounds.iter_mut().filter(|proof| proof.round <= round) {
            proof.acks.insert(from);
        }
        let is_proven = |proof: &mut ProbeRound| {
            planted_bug!(LeaseUnproven => return true);
            let agrees =
                |half: &Vec<MemberId>| half.iter().filter(|voter| proof.acks.contains(voter)).count() > half.len() / 2;
            voter_sets.iter().all(agrees)
        };
        let mut granted: BTreeMap<MemberId, u64> = BTreeMap::new();
        while let Some(proof) = self.rounds.pop_front_if(is_proven) {
            self.slow_rounds = 0;
            granted.extend(proof.requests);
        }
        for member in granted.keys() {
            self.holders.entry(*member).or_default().add(commit, now);
        }
        granted.into_iter().collect()
    }

    /// Tells whether every member with a usable lease has applied `index`. Removed members may still have a lease. Each
    /// of `members` may also have a lease of an earlier leader.
    pub(crate) fn visible_everywhere(
        &self,
        index: u64,
        mut members: impl Iterator<Item = MemberId>,
        now: Instant,
    ) -> bool {
        let has_applied = |member: MemberId| self.applied.get(&member).is_some_and(|applied| *applied >= index);
        let mut granted = self.holders.iter().filter(|(_, grants)| grants.count_against(index, now));
        granted.all(|(member, _)| has_applied(*member)) && (now >= self.inherited_until || members.all(has_applied))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [MemberId; 3] = [MemberId(1), MemberId(2), MemberId(3)];

    #[test]
    fn a_lease_counts_from_its_request_once_its_commit_is_applied() {
        let mut holder = LeaseHolder::default();
        let sent = Instant(1_000_000);
        let round = holder.due(sent).expect("due at once");
        holder.granted(round, 7, Vec::new());
        assert!(!holder.fresh(sent, 6));
        assert!(holder.fresh(sent, 7));
        assert!(holder.fresh(Instant(3_999_999), 7));
        assert!(!holder.fresh(Instant(4_000_000), 7));
        holder.granted(round + 1, 7, Vec::new());
        assert!(!holder.fresh(Instant(4_000_000), 7), "a grant nobody asked for is ignored");
    }

    #[test]
    fn a_lease_ends_with_the_replica_it_was_granted_to() {
        let mut holder = LeaseHolder::default();
        let first = holder.due(Instant(1_000_000)).expect("due at once");
        holder.granted(first, 7, Vec::new());
        let now = Instant(1_600_000);
        let second = holder.due(now).expect("due again");
        holder.end_all();
        assert!(!holder.fresh(now, 8));
        holder.granted(second, 9, Vec::new());
        assert!(!holder.fresh(now, 8) && holder.fresh(now, 9));
    }

    #[test]
    fn a_fresh_view_since_a_time_needs_a_lease_requested_later() {
        let mut holder = LeaseHolder::default();
        let first = holder.due(Instant(1_000_000)).expect("due at once");
        holder.granted(first, 7, Vec::new());
        let (since, now) = (Instant(1_100_000), Instant(1_600_000));
        assert!(holder.fresh(now, 7) && !holder.fresh_since(since, now, 9));
        let second = holder.due(now).expect("due again");
        holder.granted(second, 9, Vec::new());
        assert!(!holder.fresh_since(since, now, 8), "what it names is not applied yet");
        assert!(holder.fresh_since(since, now, 9));
    }

    #[test]
    fn a_fenced_group_is_served_until_all_earlier_leases_expire() {
        let mut holder = LeaseHolder::default();
        let (fenced, other) = (RaftGroupId(4), RaftGroupId(5));
        let ask = |holder: &mut LeaseHolder, at: u64, fences: &[RaftGroupId]| {
            let round = holder.due(Instant(at)).expect("due");
            holder.granted(round, 7, fences.to_vec());
        };
        ask(&mut holder, 1_000_000, &[]);
        ask(&mut holder, 2_000_000, &[RaftGroupId(2), fenced]);
        let serves = |holder: &LeaseHolder, group, at| holder.fresh_for(group, Instant(at), 7);
        assert!(serves(&holder, fenced, 3_999_999), "the first one still counts");
        assert!(!serves(&holder, fenced, 4_000_000) && serves(&holder, other, 4_000_000));
        assert!(!holder.fresh_for(other, Instant(4_000_000), 6), "not before it is applied");
        ask(&mut holder, 4_500_000, &[]);
        assert!(serves(&holder, fenced, 4_500_000));
    }

    #[test]
    fn a_lease_needs_a_majority_that_answered_after_the_request() {
        let mut granter = LeaseGranter::default();
        let now = Instant(0);
        granter.lead(4, now);
        granter.request(MemberId(2), 1, 10);
        let round = granter.begin_round(now, true).expect("a request waits");
        granter.request(MemberId(3), 1, 10);
        assert!(granter.acknowledged(MemberId(1), round, 4, &[VOTERS.to_vec()], 10, now).is_empty());
        assert!(
            granter.acknowledged(MemberId(2), round, 5, &[VOTERS.to_vec()], 10, now).is_empty(),
            "it follows another term"
        );
        let granted = granter.acknowledged(MemberId(2), round, 4, &[VOTERS.to_vec()], 10, now);
        assert_eq!(granted, [(MemberId(2), 1)], "the request of member 3 came after the round began");
        assert!(granter.begin_round(now, true).is_some());
    }

    /// Guards against this bug: publishers everywhere waited, for 6.6 s at worst, while the member that led the
    /// metadata had a thin link.
    #[test]
    fn leases_are_granted_although_answers_take_longer_than_a_round() {
        let mut granter = LeaseGranter::default();
        granter.lead(4, Instant(0));
        let later = |millis: u64| Instant(0) + Duration::from_millis(millis);
        // Each answer takes 700 ms, and a member requests a lease every 500 ms.
        let mut rounds = Vec::new();
        let mut granted = Vec::new();
        for at in (0..3_000).step_by(100) {
            if at % 500 == 0 {
                granter.request(MemberId(2), at / 500, 10);
                rounds.extend(granter.begin_round(later(at), true).map(|round| (round, at + 700)));
            }
            for (round, _) in rounds.extract_if(.., |(_, due)| *due <= at) {
                for voter in [1, 3] {
                    let by_now = granter.acknowledged(MemberId(voter), round, 4, &[VOTERS.to_vec()], 10, later(at));
                    granted.extend(by_now.into_iter().map(|(_, asked)| (asked, at)));
                }
            }
        }
        assert_eq!(granted, [(0, 700), (1, 1_200), (2, 1_700), (3, 2_200), (4, 2_700)]);
    }

    #[test]
    fn an_answer_does_not_count_for_later_lease_rounds() {
        let mut granter = LeaseGranter::default();
        granter.lead(4, Instant(0));
        let mut ask = |from: u64, millis: u64| {
            granter.request(MemberId(from), 1, 10);
            granter.begin_round(Instant(0) + Duration::from_millis(millis), true).expect("it is due")
        };
        let (first, second, third) = (ask(1, 0), ask(2, 500), ask(3, 1_000));
        let now = Instant(0) + Duration::from_millis(1_100);
        let mut answer = |from, round| granter.acknowledged(MemberId(from), round, 4, &[VOTERS.to_vec()], 10, now);
        assert!(answer(1, third).is_empty());
        assert_eq!(answer(3, second), [(MemberId(1), 1), (MemberId(2), 1)]);
        assert!(answer(3, first).is_empty());
        assert_eq!(answer(2, third), [(MemberId(3), 1)]);
    }

    /// Guards against this bug: an answer to the process before could let a member route by metadata that were out of
    /// date.
    #[test]
    fn answers_to_an_earlier_boot_grant_no_lease() {
        for before in [7, 900] {
            let mut granter = LeaseGranter::of(BootId(200));
            granter.lead(4, Instant(0));
            granter.request(MemberId(1), 1, 10);
            let round = granter.begin_round(Instant(0), true).expect("a request waits");
            let mut answer =
                |from, round| granter.acknowledged(MemberId(from), round, 4, &[VOTERS.to_vec()], 10, Instant(0)).len();
            let answers = [answer(1, round), answer(2, before), answer(3, before), answer(3, round)];
            assert_eq!(answers, [0, 0, 0, 1], "of round {before}");
        }
        let mut holder = LeaseHolder::of(BootId(200));
        assert_eq!(holder.due(Instant(0)), Some(101));
        holder.granted(6, 7, Vec::new());
        assert!(!holder.fresh(Instant(0), 7));
    }

    #[test]
    fn a_metadata_leader_is_too_slow_without_answers_for_a_second() {
        let mut granter = LeaseGranter::default();
        let at = |tenths: u64| Instant(0) + Duration::from_millis(tenths * 100);
        granter.lead(4, at(0));
        let ask = |granter: &mut LeaseGranter, tenths: u64, in_touch: bool| {
            granter.request(MemberId(2), tenths, 10);
            let round = granter.begin_round(at(tenths), in_touch).expect("it is due");
            (round, granter.is_too_slow(None, at(tenths)))
        };
        let answer = |granter: &mut LeaseGranter, round, tenths| {
            let mut say = |voter| granter.acknowledged(MemberId(voter), round, 4, &[VOTERS.to_vec()], 10, at(tenths));
            [1, 3].map(|voter| say(voter).len())
        };
        let (first, _) = ask(&mut granter, 0, true);
        assert!(!ask(&mut granter, 5, true).1);
        assert_eq!(answer(&mut granter, first, 7), [0, 1], "late, and in time for a lease");
        assert!(!ask(&mut granter, 10, true).1);
        for tenths in [15, 20, 25, 30] {
            assert!(!ask(&mut granter, tenths, false).1, "they are away");
        }
        let (back, is_slow) = ask(&mut granter, 35, true);
        assert!(!is_slow, "what they did not answer was sent while they were away");
        answer(&mut granter, back, 36);
        let slow = [40, 45, 50].map(|tenths| ask(&mut granter, tenths, true).1);
        assert_eq!(slow, [false, false, true]);
        granter.hands_over(at(50));
        granter.lead(6, at(60));
        for tenths in [60, 65, 70] {
            assert!(!ask(&mut granter, tenths, true).1);
        }
        assert_eq!([349, 350].map(|tenths| granter.is_too_slow(None, at(tenths))), [false, true]);
    }

    /// If this member has just handed over a queue's leadership because of slow links, it also hands over that of the
    /// metadata. A busy queue notices slow links earlier than the metadata do.
    #[test]
    fn a_leader_too_slow_for_a_queue_is_too_slow_for_the_metadata() {
        let mut granter = LeaseGranter::default();
        let at = |tenths: u64| Instant(0) + Duration::from_millis(tenths * 100);
        granter.lead(4, at(0));
        assert!(granter.is_too_slow(Some(at(10)), at(11)));
        assert!(!granter.is_too_slow(Some(at(10)), at(20)));
        granter.hands_over(at(12));
        assert!(!granter.is_too_slow(Some(at(12)), at(13)));
    }

    #[test]
    fn a_gap_between_leases_is_reported_once_when_it_ends() {
        let mut holder = LeaseHolder::default();
        let grant = |holder: &mut LeaseHolder, at: u64| {
            let round = holder.due(Instant(at)).expect("due");
            holder.granted(round, 7, Vec::new());
        };
        grant(&mut holder, 1_000_000);
        assert_eq!(holder.gap_that_ended(Instant(1_000_000), 7), None, "there was none before");
        for at in (1_050_000..4_000_000).step_by(50_000) {
            assert_eq!(holder.gap_that_ended(Instant(at), 7), None, "at {at}");
        }
        assert_eq!(holder.gap_that_ended(Instant(4_000_000), 7), None, "it has run out");
        grant(&mut holder, 5_000_000);
        assert_eq!(holder.gap_that_ended(Instant(5_000_000), 7), Some(Duration::from_millis(1_050)));
        assert_eq!(holder.gap_that_ended(Instant(5_050_000), 7), None);
    }

    /// During a membership change, a lease needs a majority of the old voters and a majority of the new ones.
    /// Regression: it needed a majority of both lists together. In the last case below, members 1 and 2 are enough,
    /// although they are only half of all.
    #[test]
    fn a_joint_membership_grants_leases_by_both_majorities() {
        let voter_sets = [[1, 2, 3], [1, 4, 5]].map(|half| half.map(MemberId).to_vec());
        let granted = |voter_sets: &[Vec<MemberId>], acks: &[u64]| {
            let mut granter = LeaseGranter::default();
            granter.lead(4, Instant(0));
            granter.request(MemberId(1), 1, 10);
            let round = granter.begin_round(Instant(0), true).expect("a request waits");
            let answer = |ack: &u64| granter.acknowledged(MemberId(*ack), round, 4, voter_sets, 10, Instant(0)).len();
            acks.iter().map(answer).sum::<usize>() == 1
        };
        assert!(!granted(&voter_sets, &[2, 3, 4]), "most of all, but not of the second half");
        assert!(granted(&voter_sets, &[1, 2, 4]));
        let swap = [[1, 2, 3], [1, 2, 4]].map(|half| half.map(MemberId).to_vec());
        assert!(granted(&swap, &[1, 2]), "half of all, and most of either");
    }

    #[test]
    fn a_change_is_visible_when_every_lease_holder_applied_it() {
        let mut granter = LeaseGranter::default();
        granter.lead(1, Instant(0));
        for (member, applied) in [(1, 5), (2, 5), (3, 4)] {
            granter.report_applied(MemberId(member), applied);
        }
        let visible = |granter: &LeaseGranter, now| granter.visible_everywhere(5, VOTERS.into_iter(), now);
        assert!(!visible(&granter, Instant(0)), "a predecessor may have granted member 3 a lease");
        assert!(visible(&granter, Instant(3_100_000)));
        granter.request(MemberId(3), 1, 4);
        let now = Instant(4_000_000);
        let round = granter.begin_round(now, true).expect("a request waits");
        granter.acknowledged(MemberId(1), round, 1, &[VOTERS.to_vec()], 4, now);
        granter.acknowledged(MemberId(2), round, 1, &[VOTERS.to_vec()], 4, now);
        assert!(!visible(&granter, now));
        assert!(visible(&granter, now + LEASE + MARGIN));
        granter.report_applied(MemberId(3), 5);
        assert!(visible(&granter, now));
    }

    #[test]
    fn the_lease_of_a_removed_member_still_delays_changes() {
        let mut granter = LeaseGranter::default();
        granter.lead(1, Instant(0));
        let now = Instant(4_000_000);
        assert!(grant(&mut granter, 4, 4, now));
        let visible = |now| granter.visible_everywhere(5, [MemberId(1), MemberId(2)].into_iter(), now);
        assert_eq!([visible(now), visible(now + RUN_OUT_AFTER)], [false, true]);
    }

    /// Returns whether member 3 gets a lease at `now`.
    fn grant(granter: &mut LeaseGranter, applied: u64, commit: u64, now: Instant) -> bool {
        granter.request(MemberId(3), 1, applied);
        let Some(round) = granter.begin_round(now, true) else { return false };
        granter.acknowledged(MemberId(1), round, 1, &[VOTERS.to_vec()], commit, now);
        !granter.acknowledged(MemberId(2), round, 1, &[VOTERS.to_vec()], commit, now).is_empty()
    }

    #[test]
    fn a_member_that_applies_nothing_delays_changes_for_one_lease() {
        let mut granter = LeaseGranter::default();
        granter.lead(1, Instant(0));
        for member in [1, 2] {
            granter.report_applied(MemberId(member), 100);
        }
        let mut now = Instant(4_000_000);
        assert!(grant(&mut granter, 4, 6, now));
        assert!(granter.visible_everywhere(6, VOTERS.into_iter(), now), "the lease counts only once 6 is applied");
        assert!(!granter.visible_everywhere(7, VOTERS.into_iter(), now));
        for _ in 0..20 {
            now = now + REQUEST_EVERY;
            assert!(!grant(&mut granter, 4, 7, now), "it has no use for the lease that it has");
        }
        assert!(granter.visible_everywhere(7, VOTERS.into_iter(), now));
        assert!(grant(&mut granter, 6, 7, now), "it goes on");
    }
}
