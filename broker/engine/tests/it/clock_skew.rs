//! Members whose wall clocks are wrong: nothing expires early, and time goes on.

use crate::test_cluster::{Client, Cluster};
use crate::ttl_and_max_length::{count, expect_declared, publish_for};
use holdfast_amqp_codec::FieldValue;
use holdfast_engine::Budgets;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction, ManagementReply};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);
const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;
/// What a right clock shows at the start.
const TODAY: i64 = 20_000 * DAY;

fn set_clocks(cluster: &mut Cluster, offsets: &[i64]) {
    cluster.clocks.iter_mut().zip(offsets).for_each(|(clock, offset)| *clock = TODAY + offset);
}

fn bootstrapped_of(builds: Vec<MachineVersion>, offsets: &[i64]) -> Cluster {
    let mut cluster = Cluster::blank_of(builds, Budgets::default());
    set_clocks(&mut cluster, offsets);
    cluster.bootstrapped()
}

fn bootstrapped(offsets: &[i64]) -> Cluster {
    bootstrapped_of(vec![MachineVersion::NEWEST; offsets.len()], offsets)
}

fn confirming(cluster: &mut Cluster, at: usize) -> Client {
    let mut client = cluster.client(at);
    client.confirm_select(cluster);
    client
}

fn declare_for_an_hour(cluster: &mut Cluster, at: usize, queue: &str, durable: bool) {
    let mut client = cluster.client(at);
    let limits = ["x-message-ttl", "x-expires"].map(|name| (name, FieldValue::I64(HOUR)));
    expect_declared(&mut client, cluster, queue, durable, &limits);
}

/// Publishes a message that lives for so many milliseconds, or as long as its queue lets it.
fn publish(cluster: &mut Cluster, at: usize, queue: &str, ttl_ms: i64) {
    let mut client = confirming(cluster, at);
    publish_for(&mut client, cluster, queue, &ttl_ms.to_string(), "body");
    client.wait_confirmed(cluster, 1);
}

fn length(cluster: &mut Cluster, at: usize, queue: &str) -> u32 {
    let mut client = cluster.client(at);
    count(&mut client, cluster, queue)
}

fn run_s(cluster: &mut Cluster, seconds: u64) {
    cluster.run(Duration::from_secs(seconds));
}

fn start(cluster: &mut Cluster, members: &[usize]) {
    members.iter().for_each(|at| cluster.restart(*at, |_| {}));
    cluster.wait("they serve", |cluster| {
        members.iter().all(|at| cluster.member(*at).ready()) && cluster.leader_of(QUEUE).is_some()
    });
}

fn group_time(cluster: &Cluster, at: usize) -> i64 {
    let machine = cluster.member(at).host().and_then(|host| host.machine(QUEUE)?.queue());
    machine.expect("a replica").time_ms() as i64 - TODAY
}

/// Checks that a new message of 2 s lives for 2 s, beside `others` that stay.
fn expect_time_to_pass(cluster: &mut Cluster, at: usize, queue: &str, others: u32) {
    publish(cluster, at, queue, 2_000);
    cluster.run(Duration::from_millis(1_800));
    assert_eq!(length(cluster, at, queue), others + 1, "nothing expires early");
    cluster.run(Duration::from_millis(400));
    assert_eq!(length(cluster, at, queue), others, "time goes on");
}

/// Guards against this bug: a leader whose clock was wrong expired confirmed messages.
#[test]
fn a_wrong_clock_expires_nothing_whoever_leads() {
    // The clock is wrong from the bootstrap on, or jumps later. Member 0 is the bootstrap member.
    for (first, later) in [(DAY, DAY), (-DAY, -DAY), (0, DAY), (0, -DAY), (DAY, 0)] {
        let mut cluster = bootstrapped(&[first, 0, 0]);
        for (queue, durable) in [("q", true), ("transient", false)] {
            declare_for_an_hour(&mut cluster, 0, queue, durable);
            publish(&mut cluster, 0, queue, DAY);
        }
        set_clocks(&mut cluster, &[later]);
        for (leader, stored) in [(1, 2), (0, 3), (2, 4), (0, 5)] {
            cluster.lead(QUEUE, leader);
            publish(&mut cluster, 0, "q", DAY);
            assert_eq!(length(&mut cluster, 1, "q"), stored, "{first}, {later}");
        }
        assert!((0..60_000).contains(&group_time(&cluster, 0)));
        expect_time_to_pass(&mut cluster, 0, "q", 5);
        expect_time_to_pass(&mut cluster, 0, "transient", 1);
    }
}

#[test]
fn a_wrong_clock_is_named_and_wakes_no_group() {
    let mut cluster = bootstrapped(&[0, 0, 0]);
    declare_for_an_hour(&mut cluster, 0, "q", true);
    publish(&mut cluster, 0, "q", DAY);
    run_s(&mut cluster, 2);
    assert_eq!(cluster.leader_of(QUEUE), Some(0));
    let applied = |cluster: &Cluster| cluster.member(0).host().map(|host| host.applied(QUEUE));
    let before = applied(&cluster);
    for (offset, told) in [(DAY, "86400.0 s ahead"), (0, "no longer off"), (-HOUR, "3600.0 s behind")] {
        set_clocks(&mut cluster, &[offset]);
        run_s(&mut cluster, 5);
        let rounded = |offset_ms: i64| (offset_ms as f64 / 1000.0).round() as i64 * 1000;
        assert_eq!([0, 1, 2].map(|at| rounded(cluster.member(at).metrics().clock_offset_ms)), [offset, 0, 0]);
        let last = cluster.events.iter().rfind(|event| event.contains("clock")).expect("a line");
        assert!(last.contains("m0") && last.contains(told), "{last}");
        for asked in [0, 2] {
            let reply = cluster.admin(asked, AdminAction::Manage(ManagementAction::Members));
            let Ok(AdminReply::Management(reply)) = reply else { panic!("{reply:?}") };
            let ManagementReply::Members(mut report) = *reply else { panic!("{reply:?}") };
            report.clocks.sort();
            assert_eq!(report.clocks.iter().map(|(_, ms)| rounded(*ms)).collect::<Vec<_>>(), [offset, 0, 0]);
        }
    }
    assert_eq!(applied(&cluster), before);
}

#[test]
fn time_goes_on_while_no_two_clocks_agree_also_through_a_roll() {
    let mut cluster = bootstrapped(&[0, 0, 0]);
    declare_for_an_hour(&mut cluster, 0, "q", true);
    publish(&mut cluster, 0, "q", DAY);
    set_clocks(&mut cluster, &[DAY, 2 * DAY, -DAY]);
    for at in 0..3 {
        cluster.kill(at);
        start(&mut cluster, &[at]);
        cluster.lead(QUEUE, at);
        expect_time_to_pass(&mut cluster, at, "q", 1);
        assert!(cluster.member(at).metrics().has_agreed_time);
    }
}

#[test]
fn a_cluster_whose_clocks_never_agreed_keeps_time() {
    let mut cluster = bootstrapped(&[DAY, 0, -DAY]);
    declare_for_an_hour(&mut cluster, 0, "q", true);
    publish(&mut cluster, 0, "q", DAY);
    for leader in 0..3 {
        cluster.lead(QUEUE, leader);
        expect_time_to_pass(&mut cluster, 0, "q", 1);
    }
    set_clocks(&mut cluster, &[0, 0, 0]);
    run_s(&mut cluster, 2);
    expect_time_to_pass(&mut cluster, 0, "q", 1);
}

#[test]
fn after_a_restart_of_all_nothing_expires_early_although_the_wrong_member_is_first() {
    // All members are down for two hours, so the time of the group lags by more than a message lives.
    const DOWN: i64 = 2 * HOUR;
    for (wrong, leader) in [(DAY, 0), (DAY, 1), (-DAY, 0)] {
        let mut cluster = bootstrapped(&[0, 0, 0]);
        let mut client = cluster.client(0);
        client.declare(&mut cluster, "q");
        client.declare_with_one_replica(&mut cluster, "single");
        for (queue, ttl_ms) in [("q", 3 * HOUR), ("q", HOUR), ("single", 3 * HOUR)] {
            publish(&mut cluster, 0, queue, ttl_ms);
        }
        let first = cluster.leader_of(RaftGroupId(2)).expect("a leader");
        let [second, third] = [1, 2].map(|step| (first + step) % 3);
        (0..3).for_each(|at| cluster.kill(at));
        set_clocks(&mut cluster, &[DOWN; 3]);
        cluster.clocks[first] += wrong;
        cluster.restart(first, |_| {});
        run_s(&mut cluster, 15);

        start(&mut cluster, &[second]);
        cluster.lead(QUEUE, [first, second][leader]);
        assert!(!cluster.member(first).metrics().has_agreed_time, "one of two clocks is no majority");
        declare_for_an_hour(&mut cluster, first, "transient", false);
        for queue in ["q", "transient"] {
            publish(&mut cluster, first, queue, HOUR);
        }
        expect_time_to_pass(&mut cluster, first, "q", 3);
        publish(&mut cluster, first, "q", 8_000);
        run_s(&mut cluster, 4);

        start(&mut cluster, &[third]);
        run_s(&mut cluster, 1);
        let lengths = ["q", "single", "transient"].map(|queue| length(&mut cluster, first, queue));
        assert_eq!(lengths, [3, 1, 1], "only the message of an hour from before the restart has expired");
        assert!((DOWN..DOWN + 60_000).contains(&group_time(&cluster, first)));
        run_s(&mut cluster, 3);
        assert_eq!(length(&mut cluster, first, "q"), 2, "the message of 8 s is not late");
    }
}

#[test]
fn two_wrong_clocks_of_five_that_start_first_expire_nothing() {
    let mut cluster = bootstrapped(&[0; 5]);
    declare_for_an_hour(&mut cluster, 0, "q", true);
    publish(&mut cluster, 0, "q", DAY);
    (0..5).for_each(|at| cluster.kill(at));
    set_clocks(&mut cluster, &[DAY, DAY]);
    for (members, leader) in [(&[0, 1, 2][..], 0), (&[3, 4], 1)] {
        start(&mut cluster, members);
        cluster.lead(QUEUE, leader);
        expect_time_to_pass(&mut cluster, 0, "q", 1);
    }
}

/// Guards against this bug: a transient queue took messages at time 0, and expired them when the time became known.
#[test]
fn nothing_expires_that_is_sent_before_the_clocks_were_compared() {
    let mut cluster = bootstrapped(&[0; 3]);
    cluster.lead(RaftGroupId::META, 0);
    cluster.kill(2);
    cluster.stopped.extend([(0, 2), (1, 2)]);
    cluster.restart(2, |_| {});
    cluster.run(Duration::from_millis(200));
    // Member 2 hears member 1, but gets no answer to the question for its clock.
    cluster.let_through(1, 2);
    cluster.stopped.push((1, 2));
    cluster.let_through(0, 2);
    cluster.wait("it is ready", |cluster| cluster.member(2).ready());
    assert!(!cluster.member(2).metrics().has_agreed_time);
    declare_for_an_hour(&mut cluster, 2, "transient", false);
    publish(&mut cluster, 2, "transient", HOUR);
    cluster.let_through(1, 2);
    run_s(&mut cluster, 2);
    assert_eq!(length(&mut cluster, 2, "transient"), 1);
}

#[test]
fn a_single_member_trusts_its_clock() {
    let mut cluster = bootstrapped(&[0]);
    cluster.client(0).declare(&mut cluster, "q");
    publish(&mut cluster, 0, "q", HOUR);
    set_clocks(&mut cluster, &[DAY]);
    cluster.run(Duration::from_millis(200));
    assert_eq!(length(&mut cluster, 0, "q"), 0);
    assert_eq!(cluster.member(0).metrics().clock_offset_ms, 0);
}

#[test]
fn a_group_that_is_ahead_stays_so_and_takes_no_other_along() {
    let mut cluster = bootstrapped(&[DAY; 3]);
    declare_for_an_hour(&mut cluster, 0, "q", true);
    publish(&mut cluster, 0, "q", DAY);
    (0..3).for_each(|at| cluster.kill(at));
    set_clocks(&mut cluster, &[0; 3]);
    start(&mut cluster, &[0, 1, 2]);
    publish(&mut cluster, 0, "q", DAY);
    assert!(group_time(&cluster, 0) >= DAY);
    assert_eq!(length(&mut cluster, 0, "q"), 2);
    declare_for_an_hour(&mut cluster, 0, "other", true);
    expect_time_to_pass(&mut cluster, 0, "other", 0);
}

#[test]
fn during_a_roll_the_members_with_the_new_build_protect_each_other() {
    let mut cluster = bootstrapped_of(vec![MachineVersion(8); 3], &[0, 0, 0]);
    declare_for_an_hour(&mut cluster, 0, "q", true);
    publish(&mut cluster, 0, "q", DAY);
    // The first new member has only its own clock. The second one is a day ahead.
    for (at, clocks) in [(0, [0, 0, 0]), (1, [0, DAY, 0]), (2, [0, DAY, 0])] {
        cluster.kill(at);
        set_clocks(&mut cluster, &clocks);
        cluster.restart_as(at, MachineVersion::NEWEST);
        cluster.wait("it serves", |cluster| cluster.member(at).ready() && cluster.leader_of(QUEUE).is_some());
        for leader in [at, 2, 1] {
            cluster.lead(QUEUE, leader);
            expect_time_to_pass(&mut cluster, 0, "q", 1);
        }
    }
}
