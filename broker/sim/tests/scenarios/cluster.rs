//! Whole members with clients: a few seeds. `make sim` runs many more.

use holdfast_journal::FileSystem;
use holdfast_sim::broker_process::Process;
use holdfast_sim::client::Role;
use holdfast_sim::faults::{Coverage, FAULTS};
use holdfast_sim::mutants::Mutation;
use holdfast_sim::rng::Rng;
use holdfast_sim::run::{Run, bootstrap};
use holdfast_sim::run_plan::{Plan, Profile, SECOND_US};
use holdfast_sim::world::World;

fn passes(profile: Profile, seed: u64) {
    if let Err(failure) = Run::new(profile, seed).play(None) {
        panic!("{profile:?}, seed {seed}: {}\n{}", failure.what, failure.trace.join("\n"));
    }
}

#[test]
fn a_cluster_keeps_its_guarantees_under_random_faults() {
    passes(Profile::Mixed, 1);
    passes(Profile::Storm, 1);
    for seed in 1..=8 {
        passes(Profile::Small, seed);
    }
}

/// Among others: a shovel whose bytes arrive during its next run, one that is stopped while it gets messages, and an
/// exchange that is federated both ways. In 8 it is a hash exchange; in 10 and 20, sources have delivery limits.
#[test]
fn links_between_two_clusters_lose_and_repeat_nothing() {
    for seed in [40, 7, 8, 10, 20] {
        passes(Profile::Shovels, seed);
    }
}

#[test]
fn a_member_with_a_full_volume_catches_up_and_health_says_when() {
    passes(Profile::Full, 3);
}

#[test]
fn catching_up_from_the_logs_of_several_groups_does_not_fill_a_volume() {
    passes(Profile::Full, 1);
}

/// The seed chooses the source: first messages, and dead letters of transient and of durable queues.
#[test]
fn clients_that_go_on_during_a_disk_alarm_stop_no_member() {
    for seed in [13, 3, 4] {
        passes(Profile::Alarms, seed);
    }
}

#[test]
fn stomp_and_mqtt_clients_lose_nothing_that_was_acknowledged() {
    for seed in 1..=2 {
        passes(Profile::Dialects, seed);
    }
}

#[test]
fn openwire_clients_have_each_replayed_send_stored_once() {
    passes(Profile::OpenWire, 1);
}

#[test]
fn amqp1_clients_get_what_accepted_credit_and_drain_promise() {
    passes(Profile::Amqp1, 1);
}

#[test]
fn an_overloaded_cluster_recovers_once_the_load_falls() {
    passes(Profile::Overload, 1);
}

#[test]
fn leaders_leave_a_slow_member_and_return_after_its_recovery() {
    (0..3).for_each(|seed| passes(Profile::Slow, seed));
}

#[test]
#[ignore = "slow"]
fn leaders_do_not_wander_if_no_member_would_do_better() {
    (3..9).for_each(|seed| passes(Profile::Slow, seed));
}

#[test]
fn a_slow_member_does_not_stop_the_archive() {
    passes(Profile::Archive, 9);
}

#[test]
fn retention_keeps_the_shared_parts_of_streams() {
    passes(Profile::Streams, 8);
    let planted = Run { mutation: Some(Mutation::SharedPartsPruned), ..Run::new(Profile::Streams, 8) };
    let failure = planted.play(None).expect_err("the planted bug is found");
    assert!(failure.what.contains("shared/"), "{}", failure.what);
}

#[test]
fn direct_replies_are_confirmed_without_a_lease() {
    passes(Profile::Clients, 584);
}

#[test]
fn selectors_and_repeated_bindings_hold_through_handovers_and_lag() {
    passes(Profile::Handovers, 1);
}

/// Without faults, across a restore, in a storm, and across a switchover.
#[test]
fn jobs_lose_and_repeat_nothing_and_a_rate_holds() {
    for seed in [1, 3, 5, 6] {
        passes(Profile::Jobs, seed);
    }
}

/// Faults of all kinds, and a restore.
#[test]
fn kafka_transactions_are_visible_whole_or_not_at_all() {
    for seed in [1, 2] {
        passes(Profile::Transactions, seed);
    }
}

#[test]
fn kafka_records_are_stored_once_and_commits_stay() {
    for seed in [1, 2] {
        passes(Profile::Kafka, seed);
    }
}

/// Faults of all kinds, two restores of one backup, and a forced recovery.
#[test]
fn an_offset_of_a_stream_names_one_message() {
    // Regression: 29 recovers from a cut-off leader, and 71 while a named consumer is active.
    for seed in [1, 2, 5, 29, 71] {
        passes(Profile::Streams, seed);
    }
}

/// A paused member refuses publishes without confirms. Its error reaches the client after the client's own close.
#[test]
fn a_close_ok_does_not_cover_publishes_that_an_error_has_refused() {
    passes(Profile::Mixed, 464);
}

#[test]
fn most_damage_on_running_members_is_repaired_in_place() {
    let mut repaired = 0;
    let mut copied_again = 0;
    for seed in 1..=3 {
        let summary = Run::new(Profile::Rot, seed).play(None);
        let summary = summary.unwrap_or_else(|failure| panic!("{}\n{}", failure.what, failure.trace.join("\n")));
        repaired += summary.repairs.repaired;
        copied_again += summary.repairs.copied_anew;
    }
    assert!(repaired > 2 * copied_again, "{repaired} replicas were repaired and {copied_again} copied anew");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let runs = [5, 5].map(|seed| format!("{:?}", Run::new(Profile::Small, seed).play(None).expect("a clean seed")));
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn every_simulated_fault_occurs_in_its_profile() {
    for (place, fault) in FAULTS.iter().enumerate() {
        assert_eq!(usize::from(fault.number), place + 1);
        let fault_count = Profile::Fault(fault.number).plan(1).faults.len();
        assert_eq!(fault_count > 0, matches!(fault.coverage, Coverage::Simulated(..)), "fault {}", fault.number);
    }
}

/// The bytes of all messages on a member, and the index of the first message in `orders`.
fn live(process: &Process) -> (u64, Option<u64>) {
    let host = process.running.as_ref().and_then(|running| running.member.host()).expect("it runs");
    let machines = host.groups().filter_map(|group| host.machine(group)?.queue());
    let (mut bytes, mut first) = (0, None);
    for machine in machines {
        for (id, _) in machine.queues() {
            let messages = machine.messages(id).unwrap_or_default();
            bytes += messages.iter().map(|(_, size)| u64::from(*size)).sum::<u64>();
            if machine.queue_name(id).is_some_and(|(_, name)| name == "orders") {
                first = messages.first().map(|(at, _)| at.index);
            }
        }
    }
    (bytes, first)
}

/// A member's disk may have this many segments beyond twice the live bytes: open and spare ones, and some that are
/// being emptied.
const SLACK_SEGMENTS: u64 = 16;

#[test]
fn an_old_unacked_message_does_not_pin_the_log_of_any_member() {
    /// The test ends once each member has written this many segments. At least half of them hold new messages. The
    /// others may hold old messages that the journal has moved.
    const SEGMENTS: u32 = 2 * 50;
    let seed = 1;
    let plan = Plan { has_small_limits: true, segment_bytes: 64 << 10, min_in_sync: 0, ..Profile::Small.plan(seed) };
    let mut world = World::new(&mut Rng::new(seed), &plan, None).expect("blank disks");
    // A log is compacted only after a checkpoint was encoded, for which the simulator may take 0.9 s. Meanwhile a
    // member writes 50 segments, which is more than the test allows.
    world.longest_encoding_us = SECOND_US / 100;
    bootstrap(&mut world).expect("a cluster");
    let run_for = |world: &mut World, us: u64| {
        let until = world.now_us + us;
        while world.step(until).unwrap_or_else(|what| panic!("{what}")) {}
    };
    let producer = |total, eagerness| Role::Producer { total, eagerness, confirms: 100 };
    world.add_client("orders", producer(1, 100));
    world.add_client("orders", Role::HoldingConsumer);
    run_for(&mut world, SECOND_US);
    let (_, old) = live(&world.processes[0]);
    assert!(old.is_some());
    for queue in ["orders", "events"] {
        for _ in 0..2 {
            world.add_client(queue, producer(u64::MAX, 100));
            world.add_client(queue, Role::Consumer { prefetch: 30 });
        }
    }
    // Nobody consumes these messages, which are rare and lie between the others.
    world.add_client("letters", producer(u64::MAX, 5));
    let newest = |process: &Process| -> u32 {
        let names = process.disk.list().expect("list");
        let numbers = names.iter().filter_map(|name| name.strip_prefix("segment-")?.strip_suffix(".log")?.parse().ok());
        numbers.max().unwrap_or_default()
    };
    while world.processes.iter().any(|process| newest(process) < SEGMENTS) {
        run_for(&mut world, SECOND_US / 10);
        for process in &world.processes {
            let (used, (bytes, first)) = (process.disk.used_bytes(), live(process));
            assert_eq!(first, old, "it is not settled");
            let max = 2 * bytes + SLACK_SEGMENTS * plan.segment_bytes;
            assert!(used <= max, "{}: {used} bytes on the disk for {bytes} live ones, at most {max}", process.name);
        }
    }
    for process in &world.processes {
        // About half are. A segment that a gathering seals early is too short to be used again.
        let reused = process.disk.reused_segments();
        assert!(reused > u64::from(SEGMENTS) / 4, "{} has used {reused} files again", process.name);
    }
}

#[test]
fn messages_are_repacked_under_random_faults() {
    let play = |seed| Run::new(Profile::Small, seed).play(None).unwrap_or_else(|failure| panic!("{}", failure.what));
    assert!((1..=20).any(|seed| play(seed).repairs.repacked_bytes > 0));
}
