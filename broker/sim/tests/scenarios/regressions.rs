//! Bugs that the simulator found, each in the smallest scenario that shows it. Most other bugs have scripted tests
//! beside the code, because a seed may give another run after a change.

use holdfast_sim::client::Role;
use holdfast_sim::rng::Rng;
use holdfast_sim::run::bootstrap;
use holdfast_sim::run_plan::Profile;
use holdfast_sim::world::{Event, MEMBERS, World};

/// Regression: after a restart, outdated metadata showed a queue whose replicas were already destroyed. The group began
/// again in its first term, with another log.
#[test]
fn a_deleted_queue_does_not_return_when_its_members_restart() {
    let seed = 1;
    let mut rng = Rng::new(seed);
    let mut world = World::new(&mut rng, &Profile::Mixed.plan(seed), None).expect("blank disks");
    bootstrap(&mut world).expect("a cluster");
    for _ in 0..3 {
        world.add_client("churn", Role::Churner { same_name: false });
    }
    for _ in 0..15 {
        let until = world.now_us + rng.range(300_000, 900_000);
        run_until(&mut world, until, seed);
        for member in 0..MEMBERS {
            world.crash(member, false);
            let at = world.now_us + rng.range(20_000, 1_500_000);
            world.schedule(at, Event::Restart { member });
        }
        let until = world.now_us + 4_000_000;
        run_until(&mut world, until, seed);
    }
}

fn run_until(world: &mut World, until_us: u64, seed: u64) {
    loop {
        match world.step(until_us) {
            Ok(true) => {}
            Ok(false) => return,
            Err(what) => panic!("seed {seed}: {what}"),
        }
    }
}

/// Regression: a member was paused until its boot was declared over, and its consumers' messages were delivered to
/// others. When the member resumed, it passed old deliveries on to its clients.
#[test]
fn a_member_resumed_after_its_boot_ended_delivers_nothing_twice() {
    for seed in 1..=3 {
        let mut rng = Rng::new(seed);
        let mut world = World::new(&mut rng, &Profile::Small.plan(seed), None).expect("blank disks");
        bootstrap(&mut world).expect("a cluster");
        for _ in 0..2 {
            world.add_client("orders", Role::Producer { total: u64::MAX, eagerness: 80, confirms: 100 });
        }
        for _ in 0..4 {
            world.add_client("orders", Role::Consumer { prefetch: 40 });
        }
        for member in 0..MEMBERS {
            let until = world.now_us + rng.range(1_000_000, 2_000_000);
            run_until(&mut world, until, seed);
            world.pause(member, 12_000_000);
            let until = world.now_us + 15_000_000;
            run_until(&mut world, until, seed);
        }
    }
}
