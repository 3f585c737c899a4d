//! Tests of the comparison of the members' clocks.

use super::*;

const TRUE: Clock = Clock(1_700_000_000_000);
const DAY: i64 = 86_400_000;

/// One member's view. All times are differences from the true one, in milliseconds.
struct View {
    clocks: Clocks,
    members: usize,
    now: Instant,
}

impl View {
    fn of(members: usize) -> View {
        View { clocks: Clocks::default(), members, now: Instant(100_000_000) }
    }

    fn hears(&mut self, member: u64, wall: i64, agreed: Option<i64>) {
        let shown = |offset: i64| Clock(TRUE.0 + offset).time_ms(self.now);
        self.clocks.read(MemberId(member), shown(wall), agreed.map(shown), self.now, self.now);
    }

    /// Compares the clocks twice a second. The first one is the member's own. Returns the agreed time.
    fn sees(&mut self, walls: &[i64], seconds: u64) -> Option<i64> {
        for _ in 0..2 * seconds {
            self.now = self.now + Duration::from_millis(500);
            (1..).zip(&walls[1..]).for_each(|(member, wall)| self.hears(member, *wall, None));
            self.compare(walls[0]);
        }
        self.agreed()
    }

    fn compare(&mut self, own: i64) -> Option<i64> {
        self.clocks.compare(Clock(TRUE.0 + own), self.members, self.now);
        self.agreed()
    }

    fn agreed(&self) -> Option<i64> {
        self.clocks.agreed.map(|clock| clock.0 - TRUE.0)
    }
}

#[test]
fn a_time_is_agreed_only_by_more_than_half_of_all_members() {
    let cases: [(usize, &[i64], Option<i64>); 10] = [
        (1, &[DAY], Some(DAY)),
        (3, &[0, DAY, 0], Some(0)),
        (3, &[DAY, 0, 0], Some(1)),
        (3, &[-DAY, 0, 0], Some(1)),
        (3, &[0, 1_900], Some(0)),
        (3, &[DAY], None),
        (3, &[DAY, 0], None),
        (3, &[0, DAY, -DAY], None),
        (5, &[DAY, DAY, 0], None),
        (5, &[DAY, DAY, 0, 0, 0], Some(1)),
    ];
    for (members, walls, agreed) in cases {
        assert_eq!(View::of(members).sees(walls, 1), agreed, "{walls:?} of {members}");
    }
}

#[test]
fn the_time_goes_on_while_clocks_disagree_and_follows_a_steady_majority() {
    let mut view = View::of(3);
    view.sees(&[0, 0, 0], 1);
    assert_eq!(view.sees(&[DAY, -DAY, 2 * DAY], 60), Some(0));
    assert_eq!(view.sees(&[DAY], 60), Some(0));
    assert_eq!(view.sees(&[DAY, DAY, 0], 2), Some(0));
    assert_eq!(view.sees(&[DAY, DAY, 0], 2), Some(DAY));
    assert_eq!(view.sees(&[0, 0, 0], 4), Some(0));
}

#[test]
fn a_single_member_follows_its_clock_at_once() {
    let mut view = View::of(1);
    assert_eq!([0, DAY, 5].map(|own| view.compare(own)), [Some(0), Some(DAY), Some(5)]);
}

#[test]
fn the_old_reading_of_a_corrected_clock_makes_no_majority() {
    let mut view = View::of(3);
    view.sees(&[0, 0, DAY], 1);
    // Member 2 is corrected and not heard any more. Member 1 gets its wrong time.
    assert_eq!(view.sees(&[0, DAY], 10), Some(0));
}

#[test]
fn answers_that_waited_do_not_set_the_time_back() {
    for waited_ms in [1_500, 30_000] {
        let mut view = View::of(3);
        view.sees(&[0, 0, 0], 1);
        let asked = view.now;
        view.now = asked + Duration::from_millis(waited_ms);
        for member in [1, 2].map(MemberId) {
            view.clocks.read(member, TRUE.time_ms(asked), Some(TRUE.time_ms(asked)), asked, view.now);
        }
        assert_eq!(view.compare(0), Some(0));
    }
}

#[test]
fn small_differences_are_made_up_slowly() {
    let mut view = View::of(3);
    view.sees(&[0, 0, 0], 1);
    assert_eq!(view.sees(&[1_500, 1_500, 1_500], 20), Some(10));
    assert_eq!(view.sees(&[1_500, 1_500, 1_500], 3_600), Some(1_499));
}

#[test]
fn a_member_takes_the_time_of_the_others_and_does_not_stay_ahead_of_it() {
    let mut view = View::of(3);
    view.hears(1, -DAY, Some(0));
    assert_eq!(view.compare(DAY), Some(1));
    view.hears(1, -DAY, Some(-700));
    assert_eq!(view.compare(DAY), Some(-699));

    let mut view = View::of(3);
    view.hears(1, DAY, Some(DAY));
    view.hears(2, 0, None);
    assert_eq!(view.compare(0), Some(0), "two clocks contradict that time");
}

#[test]
fn offsets_name_the_wrong_clock_or_all_that_may_be_wrong() {
    let offsets = |view: &View, own: i64| {
        let (own, now) = (Clock(TRUE.0 + own), view.now);
        let others = view.clocks.offsets_ms(own, now).map(|(_, offset)| offset);
        let all = std::iter::once(view.clocks.own_offset_ms(own, now)).chain(others);
        all.map(|offset| (offset as f64 / DAY as f64).round() as i64).collect::<Vec<_>>()
    };
    let mut view = View::of(3);
    view.sees(&[DAY, 0], 1);
    assert_eq!(offsets(&view, DAY), [1, -1]);
    view.sees(&[DAY, 0, 0], 1);
    assert_eq!(offsets(&view, DAY), [1, 0, 0]);
    view.sees(&[0, -DAY], 5);
    assert_eq!(offsets(&view, 0), [0, -1]);

    let mut view = View::of(5);
    view.sees(&[0, 0, DAY], 1);
    assert_eq!(offsets(&view, 0), [0, 0, 1]);
}
