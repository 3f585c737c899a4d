//! Tests of one attempt at a consistent cut.

use super::*;
use holdfast_machines::ids::Incarnation;

const MEMBERS: [MemberId; 3] = [MemberId(1), MemberId(2), MemberId(3)];

/// The answers of a cluster. For each group: its leader, term and index, and whether the leadership is proven.
struct Shown {
    groups: BTreeSet<RaftGroupId>,
    led: BTreeMap<RaftGroupId, (MemberId, u64, u64, bool)>,
    applied: u64,
}

impl Shown {
    fn new(groups: u64) -> Self {
        let led = (0..=groups).map(|group| (RaftGroupId(group), (MEMBERS[(group % 3) as usize], 4, 100 + group, true)));
        Self { groups: (1..=groups).map(RaftGroupId).collect(), led: led.collect(), applied: 100 }
    }

    fn set(&mut self, group: u64, member: u64, term: u64, index: u64, proven: bool) {
        self.led.insert(RaftGroupId(group), (MemberId(member), term, index, proven));
    }

    fn next(&self, attempt: &mut Attempt, now_ms: u64) -> Step {
        let live = MEMBERS.into_iter().collect();
        let view = View { groups: &self.groups, applied: self.applied, live: &live };
        attempt.next(Instant(now_ms * 1000), &view)
    }

    fn answer(&self, attempt: &mut Attempt, round: u32) {
        for member in MEMBERS {
            self.answer_of(attempt, member, round);
        }
    }

    fn answer_of(&self, attempt: &mut Attempt, member: MemberId, round: u32) {
        let led =
            self.led.iter().filter(|(_, (leader, ..))| *leader == member).map(|(group, (_, term, index, proven))| {
                let place =
                    RaftGroupCut { group: *group, incarnation: Incarnation::default(), term: *term, index: *index };
                LedRaftGroupPlace { place, proven: *proven }
            });
        attempt.answered(member, round, led.collect(), self.groups.iter().copied().collect());
    }
}

fn begun(allow_partial: bool) -> Attempt {
    Attempt::new(7, allow_partial, Instant(0))
}

fn asks(round: u32, closes: bool) -> Step {
    Step::Ask { round, closes }
}

fn indexes(step: &Step) -> Vec<(u64, u64)> {
    let Step::Cut { places, .. } = step else { panic!("{step:?} instead of a cut") };
    places.iter().map(|place| (place.group.0, place.index)).collect()
}

#[test]
fn a_barrier_is_cut_after_two_equal_rounds_behind_the_effect_barrier() {
    let (cluster, mut attempt) = (Shown::new(2), begun(false));
    assert_eq!(cluster.next(&mut attempt, 0), asks(1, false));
    assert_eq!(cluster.next(&mut attempt, 1), Step::Wait);
    cluster.answer(&mut attempt, 1);
    assert_eq!(cluster.next(&mut attempt, 2), asks(2, true));
    cluster.answer(&mut attempt, 2);
    assert_eq!(cluster.next(&mut attempt, 3), asks(3, true), "the places must be confirmed after all were taken");
    cluster.answer_of(&mut attempt, MEMBERS[0], 3);
    assert_eq!(cluster.next(&mut attempt, 4), Step::Wait, "not by all yet");
    cluster.answer_of(&mut attempt, MEMBERS[1], 3);
    cluster.answer_of(&mut attempt, MEMBERS[2], 3);
    let cut = cluster.next(&mut attempt, 5);
    assert_eq!(indexes(&cut), [(0, 100), (1, 101), (2, 102)]);
    assert!(matches!(cut, Step::Cut { pause, .. } if pause == Duration::from_millis(3)));
}

#[test]
fn answers_to_an_earlier_round_do_not_confirm_a_barrier() {
    let (cluster, mut attempt) = (Shown::new(2), begun(false));
    cluster.next(&mut attempt, 0);
    cluster.answer(&mut attempt, 1);
    cluster.next(&mut attempt, 2);
    cluster.answer(&mut attempt, 2);
    assert_eq!(cluster.next(&mut attempt, 3), asks(3, true));
    cluster.answer(&mut attempt, 2);
    assert_eq!(cluster.next(&mut attempt, 4), Step::Wait);
}

#[test]
fn a_barrier_is_cut_however_many_rounds_begin_before_an_answer_comes() {
    for delay_ms in [1, 99, 101, 450, 1_200] {
        let (cluster, mut attempt) = (Shown::new(2), begun(false));
        let mut rounds_by_arrival = BTreeMap::new();
        let end = (0..10_000).find_map(|now| {
            if let Some(round) = rounds_by_arrival.remove(&now) {
                cluster.answer(&mut attempt, round);
            }
            match cluster.next(&mut attempt, now) {
                Step::Wait => {}
                Step::Ask { round, .. } => drop(rounds_by_arrival.insert(now + delay_ms, round)),
                end => return Some(end),
            }
            assert!(rounds_by_arrival.len() <= 4, "rounds pile up at {delay_ms} ms");
            None
        });
        let two_round_trips = Duration::from_millis(2 * delay_ms);
        assert!(matches!(end, Some(Step::Cut { pause, .. }) if pause == two_round_trips), "{delay_ms} ms: {end:?}");
    }
}

#[test]
fn leaders_may_be_proven_in_different_rounds_but_each_must_be_proven_twice() {
    let (mut cluster, mut attempt) = (Shown::new(2), begun(false));
    cluster.next(&mut attempt, 0);
    cluster.answer(&mut attempt, 1);
    let mut step = cluster.next(&mut attempt, 2);
    for round in 2..6 {
        assert_eq!(step, asks(round, true));
        cluster.set(1, 2, 4, 101, round % 2 == 0);
        cluster.set(2, 3, 4, 102, round % 2 == 1);
        cluster.answer(&mut attempt, round);
        step = cluster.next(&mut attempt, u64::from(round) * 100);
    }
    assert_eq!(indexes(&step), [(0, 100), (1, 101), (2, 102)]);
}

#[test]
fn a_leader_change_during_a_barrier_needs_another_round() {
    let (mut cluster, mut attempt) = (Shown::new(2), begun(false));
    cluster.next(&mut attempt, 0);
    cluster.answer(&mut attempt, 1);
    cluster.next(&mut attempt, 2);
    cluster.answer(&mut attempt, 2);
    assert_eq!(cluster.next(&mut attempt, 3), asks(3, true));
    cluster.set(1, 3, 5, 109, true);
    cluster.answer(&mut attempt, 3);
    assert_eq!(cluster.next(&mut attempt, 4), asks(4, true), "its places differ from those of the round before");
    cluster.answer(&mut attempt, 4);
    assert_eq!(indexes(&cluster.next(&mut attempt, 5)), [(0, 100), (1, 109), (2, 102)]);
}

#[test]
fn an_unproven_leader_of_a_later_term_delays_a_barrier() {
    let (mut cluster, mut attempt) = (Shown::new(1), begun(false));
    cluster.next(&mut attempt, 0);
    cluster.answer(&mut attempt, 1);
    cluster.next(&mut attempt, 2);
    for round in 2..5 {
        cluster.set(1, 2, 4, 101, true);
        cluster.answer(&mut attempt, round);
        cluster.set(1, 3, 5, 90, false);
        cluster.answer_of(&mut attempt, MemberId(3), round);
        assert!(matches!(cluster.next(&mut attempt, 2 + u64::from(round) * 100), Step::Ask { closes: true, .. }));
    }
}

#[test]
fn a_barrier_fails_for_a_group_without_quorum_unless_partial() {
    for allow_partial in [false, true] {
        let (mut cluster, mut attempt) = (Shown::new(2), begun(allow_partial));
        cluster.set(1, 2, 4, 101, false);
        let mut asked = Vec::new();
        for now in 0..5_000 {
            match cluster.next(&mut attempt, now) {
                Step::Wait => {}
                Step::Ask { round, closes } => {
                    assert!(!closes);
                    asked.push(now);
                    cluster.answer(&mut attempt, round);
                }
                other => panic!("{other:?} after {now} ms"),
            }
        }
        assert!(asked.len() >= 40, "a group that sleeps must be asked again: {asked:?}");
        let end = cluster.next(&mut attempt, 5_000);
        if !allow_partial {
            assert!(matches!(end, Step::GiveUp { groups, .. } if groups == [RaftGroupId(1)]));
            continue;
        }
        let Step::Ask { round, closes: true } = end else { panic!("{end:?}") };
        cluster.answer(&mut attempt, round);
        cluster.next(&mut attempt, 5_001);
        cluster.answer(&mut attempt, round + 1);
        assert_eq!(indexes(&cluster.next(&mut attempt, 5_002)), [(0, 100), (2, 102)]);
        assert_eq!(attempt.missing, BTreeSet::from([RaftGroupId(1)]));
    }
}

#[test]
fn a_partial_barrier_needs_the_metadata() {
    let (mut cluster, mut attempt) = (Shown::new(2), begun(true));
    cluster.set(0, 1, 4, 100, false);
    cluster.next(&mut attempt, 0);
    cluster.answer(&mut attempt, 1);
    assert!(matches!(cluster.next(&mut attempt, 5_000), Step::GiveUp { groups, .. } if groups == [RaftGroupId(0)]));
}

#[test]
fn a_barrier_is_given_up_three_seconds_after_the_effect_barrier_closed() {
    let (mut cluster, mut attempt) = (Shown::new(2), begun(false));
    cluster.next(&mut attempt, 0);
    cluster.answer(&mut attempt, 1);
    assert_eq!(cluster.next(&mut attempt, 10), asks(2, true));
    cluster.set(2, 3, 4, 102, false);
    for now in 11..3_010 {
        if let Step::Ask { round, .. } = cluster.next(&mut attempt, now) {
            cluster.answer(&mut attempt, round);
        }
    }
    assert!(matches!(cluster.next(&mut attempt, 3_010), Step::GiveUp { groups, .. } if groups == [RaftGroupId(2)]));
}

#[test]
fn a_barrier_does_not_wait_for_deleted_groups() {
    let (mut cluster, mut attempt) = (Shown::new(3), begun(false));
    cluster.next(&mut attempt, 0);
    cluster.answer(&mut attempt, 1);
    cluster.next(&mut attempt, 2);
    let listed = cluster.groups.clone();
    cluster.led.remove(&RaftGroupId(3));
    cluster.set(9, 1, 1, 2, true);
    cluster.answer(&mut attempt, 2);
    assert_eq!(cluster.next(&mut attempt, 3), Step::Wait, "as far as is known here it is still to come");
    cluster.groups.remove(&RaftGroupId(3));
    cluster.applied = 99;
    assert_eq!(cluster.next(&mut attempt, 4), Step::Wait, "these metadata are older than their place");
    cluster.applied = 101;
    assert_eq!(cluster.next(&mut attempt, 5), asks(3, true));
    let metadata_now = std::mem::replace(&mut cluster.groups, listed);
    cluster.answer(&mut attempt, 3);
    cluster.groups = metadata_now;
    assert_eq!(indexes(&cluster.next(&mut attempt, 6)), [(0, 100), (1, 101), (2, 102)]);
}

#[test]
fn an_idle_leader_needs_a_majority_of_its_voters_in_its_term_in_each_collection() {
    let (mut cluster, mut attempt) = (Shown::new(1), begun(false));
    cluster.set(1, 1, 4, 101, false);
    let voters = MEMBERS.map(|member| holdfast_machines::ids::ReplicaId { member, generation: 0 });
    let report = |attempt: &mut Attempt, member, round, term, generation| {
        let place =
            RaftGroupCut { group: RaftGroupId(1), incarnation: Incarnation::default(), term, index: 100 + member };
        let voters = if member == 1 { voters.to_vec() } else { Vec::new() };
        attempt.terms_reported(MemberId(member), round, vec![ReplicaTerm { place, generation, voters }]);
    };
    for round in 1..=3 {
        assert_eq!(cluster.next(&mut attempt, 0), asks(round, round > 1));
        cluster.answer(&mut attempt, round);
        // The leader twice, a later term, another replica on a voter's member, and a member without a vote.
        for (member, term, generation) in [(1, 4, 0), (1, 4, 0), (2, 5, 0), (3, 4, 1), (4, 4, 0)] {
            report(&mut attempt, member, round, term, generation);
        }
        if round > 1 {
            report(&mut attempt, 3, round - 1, 4, 0);
        }
        assert_eq!(cluster.next(&mut attempt, 0), Step::Wait);
        report(&mut attempt, 3, round, 4, 0);
    }
    assert_eq!(indexes(&cluster.next(&mut attempt, 0)), [(0, 100), (1, 101)]);
}
