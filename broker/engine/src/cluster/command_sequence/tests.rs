//! Tests of command sequences.

use super::*;
use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::QueueCommand;

const BOOT: BootId = BootId(7);
const NOW: Instant = Instant(1_000_000);

fn purge(queue: u64) -> QueueCommand {
    QueueCommand::Purge { queue: QueueId(queue) }
}

fn sequence() -> GatewaySequence<QueueCommand, u32, char> {
    let mut sequence = GatewaySequence::default();
    assert!(sequence.led_by(MemberId(1), 4));
    assert!(!sequence.begin_attach(false, NOW), "a new sequence is owed nothing");
    sequence
}

fn numbers(batch: &Batch<QueueCommand>) -> (u64, usize) {
    (batch.origin.expect("numbered").first, batch.commands.len())
}

#[test]
fn unconfirmed_commands_are_sent_again_to_the_next_leader() {
    let mut sequence = sequence();
    for number in 1..=3 {
        sequence.push_tracked(purge(number), 10, number as u32, 0);
    }
    assert_eq!(numbers(&sequence.next_batch(BOOT, NOW).expect("three")), (1, 3));
    assert_eq!(sequence.next_batch(BOOT, NOW), None);
    assert_eq!(sequence.confirmed(1, 0, NOW), [1]);
    assert!(sequence.led_by(MemberId(2), 5));
    assert!(sequence.begin_attach(false, NOW));
    sequence.push_tracked(purge(4), 10, 4, 0);
    assert_eq!(sequence.next_batch(BOOT, NOW), None, "first the leader says what it has");
    assert_eq!(sequence.confirmed(2, 0, NOW), [2]);
    sequence.attached(5, NOW);
    assert_eq!(numbers(&sequence.next_batch(BOOT, NOW).expect("the rest")), (3, 2));
    assert!(!sequence.led_by(MemberId(1), 4), "an older leader is no news");
}

#[test]
fn a_command_that_was_sent_is_not_merged_with_later_ones() {
    let mut sequence = sequence();
    sequence.push(purge(1), 10, None);
    assert!(sequence.merge(|_| true), "not sent yet");
    sequence.next_batch(BOOT, NOW).expect("one");
    assert!(sequence.led_by(MemberId(2), 5));
    assert!(sequence.begin_attach(false, NOW));
    sequence.attached(5, NOW);
    assert!(!sequence.merge(|_| true), "the group would skip it as one that it has");
    assert_eq!(numbers(&sequence.next_batch(BOOT, NOW).expect("again")), (1, 1));
}

#[test]
fn a_request_is_withdrawn_only_if_it_was_not_sent() {
    let mut sequence = sequence();
    sequence.push(purge(1), 10, Some('a'));
    sequence.next_batch(BOOT, NOW).expect("the first");
    let second = sequence.push(purge(2), 10, Some('b'));
    assert_eq!(sequence.find_waiting(|waiter| *waiter == 'b'), Some(second));
    assert!(!sequence.give_up(1, purge(9)), "the group may have it");
    assert!(sequence.give_up(second, purge(9)));
    assert_eq!(sequence.find_waiting(|_| true), None);
    assert_eq!(sequence.next_batch(BOOT, NOW).expect("the second").commands, [purge(9)]);
}

#[test]
fn a_lost_reply_is_requested_again_although_confirms_arrive() {
    let mut sequence = sequence();
    sequence.push(purge(1), 10, Some('a'));
    sequence.next_batch(BOOT, NOW).expect("the request");
    let mut now = NOW;
    let mut asked_again = false;
    for number in 2..=30 {
        now = now + Duration::from_millis(100);
        sequence.confirmed(number - 1, 0, now);
        sequence.push_tracked(purge(number), 10, 1, 0);
        sequence.next_batch(BOOT, now).expect("a publish");
        asked_again |= sequence.check_overdue(now) && sequence.begin_attach(false, now);
        sequence.attached(4, now);
    }
    assert!(asked_again, "the request is confirmed and has no answer for three seconds");
    assert_eq!(sequence.replied(1, now), Some('a'));
    assert!(!sequence.check_overdue(now + Duration::from_millis(500)));
}

#[test]
fn a_reply_that_came_too_early_is_requested_again() {
    let mut sequence = sequence();
    sequence.push(purge(1), 10, Some('a'));
    sequence.next_batch(BOOT, NOW).expect("the request");
    sequence.confirmed(1, 0, NOW);
    assert!(!sequence.ask_for_missed(), "nothing was missed");
    sequence.missed();
    assert!(sequence.ask_for_missed());
    assert!(sequence.begin_attach(false, NOW), "the leader is asked for what it owes");
    sequence.attached(4, NOW);
    assert!(!sequence.ask_for_missed(), "once is enough");
}

#[test]
fn a_reported_gap_resends_the_missing_commands_once() {
    let mut sequence = sequence();
    for number in 1..=4 {
        sequence.push(purge(number), 10, None);
    }
    sequence.next_batch(BOOT, NOW).expect("all");
    sequence.confirmed(2, 0, NOW);
    assert!(sequence.gap(3, NOW));
    assert_eq!(numbers(&sequence.next_batch(BOOT, NOW).expect("again")), (3, 2));
    assert!(sequence.gap(3, NOW), "each lost batch reports the same gap");
    assert_eq!(sequence.next_batch(BOOT, NOW), None);
    assert!(sequence.gap(1, NOW), "an old report that confirms overtook, perhaps");
    assert!(sequence.gap(1, NOW));
    assert!(sequence.begin_attach(false, NOW));
    sequence.attached(4, NOW);
    assert!(!sequence.gap(1, NOW), "it still says so");
}

#[test]
fn a_refused_command_is_offered_again_until_it_is_accepted() {
    let mut sequence = sequence();
    for number in 1..=2 {
        sequence.push(purge(number), 10, None);
    }
    sequence.next_batch(BOOT, NOW).expect("both");
    sequence.confirmed(1, 0, NOW);
    assert!(sequence.gap(2, NOW));
    let mut now = NOW;
    for _ in 0..3 {
        assert_eq!(numbers(&sequence.next_batch(BOOT, now).expect("again")), (2, 1));
        assert!(!sequence.offer_again(now + OFFER_AGAIN), "it is on its way");
        assert!(sequence.gap(2, now));
        assert!(!sequence.offer_again(now));
        now = now + OFFER_AGAIN;
        assert!(sequence.offer_again(now));
    }
    sequence.next_batch(BOOT, now).expect("again");
    sequence.gap(2, now);
    sequence.confirmed(2, 0, now);
    assert!(!sequence.offer_again(now + OFFER_AGAIN), "it was taken");
}

#[test]
fn replies_are_acknowledged_only_up_to_the_first_missing_one() {
    let mut sequence = sequence();
    sequence.push(purge(1), 10, Some('a'));
    sequence.push(purge(2), 10, Some('b'));
    sequence.next_batch(BOOT, NOW).expect("both");
    sequence.confirmed(2, 0, NOW);
    assert_eq!(sequence.replied(2, NOW), Some('b'));
    assert_eq!(sequence.replied(2, NOW), None);
    sequence.push(purge(3), 10, None);
    let batch = sequence.next_batch(BOOT, NOW).expect("one");
    assert_eq!(batch.origin.expect("numbered").answered, 0);
}

#[test]
fn a_silent_leader_is_asked_again_after_two_seconds() {
    let mut sequence = sequence();
    sequence.push(purge(1), 10, Some('a'));
    sequence.next_batch(BOOT, NOW).expect("one");
    assert!(!sequence.check_overdue(NOW + Duration::from_millis(1_999)));
    assert!(sequence.check_overdue(NOW + ASK_AGAIN));
    assert!(sequence.begin_attach(false, NOW + ASK_AGAIN));
    sequence.confirmed(1, 0, NOW + ASK_AGAIN);
    sequence.attached(4, NOW + ASK_AGAIN);
    assert!(!sequence.check_overdue(NOW + ASK_AGAIN));
    assert!(sequence.check_overdue(NOW + ASK_AGAIN + ASK_AGAIN), "the reply is still missing");
}

/// Regression: large commands were repeated while their first copy was still on its way. The copies filled the link.
#[test]
fn a_large_command_gets_more_time_for_its_confirm() {
    let mut sequence = sequence();
    sequence.push(purge(1), 10 * SLOW_LINE_BYTES as usize, None);
    sequence.next_batch(BOOT, NOW).expect("one");
    assert!(!sequence.check_overdue(NOW + Duration::from_millis(11_999)));
    assert!(sequence.check_overdue(NOW + Duration::from_secs(12)));
}

#[test]
fn a_large_command_is_sent_in_a_batch_of_its_own() {
    let mut sequence = sequence();
    for (number, size) in [(1, 10), (2, MAX_BATCH_BYTES + 1), (3, 10)] {
        sequence.push(purge(number), size, None);
    }
    let sizes: Vec<_> = std::iter::from_fn(|| sequence.next_batch(BOOT, NOW)).map(|batch| numbers(&batch)).collect();
    assert_eq!(sizes, [(1, 1), (2, 1), (3, 1)]);
}

/// Regression: after a second outdated report of a gap, the member closed the connections of all its clients and
/// continued under a new boot id.
#[test]
fn an_outdated_gap_report_does_not_fail_a_sequence() {
    let mut sequence = sequence();
    sequence.push_tracked(purge(1), 10, 1, 0);
    sequence.next_batch(BOOT, NOW).expect("one");
    sequence.confirmed(1, 0, NOW);
    assert!(sequence.gap(1, NOW), "an old report, perhaps");
    assert!(sequence.begin_attach(false, NOW), "the leader says what it has");
    sequence.confirmed(1, 0, NOW);
    sequence.attached(4, NOW);
    assert!(sequence.gap(1, NOW), "it was an old report, and so may this one be");
}

/// Checks a sequence twice a second during `seconds`, and returns the publishes that were given up.
fn look(sequence: &mut GatewaySequence<QueueCommand, u32, char>, seconds: std::ops::Range<u64>) -> Vec<u32> {
    let moments = (seconds.start * 2..seconds.end * 2).map(|half| NOW + Duration::from_millis(half * 500));
    moments.flat_map(|now| sequence.take_unconfirmed(now, Duration::from_secs(10), &|_| true)).collect()
}

#[test]
fn publishes_are_given_up_only_while_their_group_confirms_nothing() {
    let (mut sequence, nothing) = (sequence(), [0_u32; 0]);
    let second = |number| NOW + Duration::from_secs(number);
    sequence.push_tracked(purge(1), 10, 1, 2);
    sequence.push_tracked(purge(2), 10, 2, 0);
    sequence.push_tracked(purge(3), 10, 3, 2);
    assert_eq!(look(&mut sequence, 0..9), nothing);
    assert!(sequence.next_batch(BOOT, second(9)).is_some());
    assert_eq!(sequence.confirmed(1, 2, second(9)), [1]);
    assert_eq!(look(&mut sequence, 9..19), nothing, "it goes on");
    assert_eq!(look(&mut sequence, 19..21), [3], "the other one waits for a majority");
    assert!(sequence.is_stuck(second(21), Duration::from_secs(10)));
    assert_eq!(sequence.confirmed(3, 2, second(21)), [2], "it is reported once");
    // A large command may take longer on its way.
    sequence.push_tracked(purge(4), 40 << 20, 4, 2);
    assert_eq!(look(&mut sequence, 21..40), nothing);
    assert_eq!(look(&mut sequence, 40..43), [4]);
}

#[test]
fn publishes_after_an_idle_time_are_not_refused() {
    let mut sequence = sequence();
    sequence.push_tracked(purge(1), 10, 1, 2);
    assert_eq!(look(&mut sequence, 0..5), [0_u32; 0]);
    sequence.withdraw(|_, _, _| true);
    assert!(sequence.try_idle());
    sequence.push_tracked(purge(2), 10, 2, 2);
    assert!(!sequence.is_stuck(NOW + Duration::from_secs(60), Duration::from_secs(10)));
    assert_eq!(look(&mut sequence, 60..69), [0_u32; 0]);
}
