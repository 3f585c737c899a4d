//! Restores from damaged or incomplete copies, and a restored cluster beside the original one.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_engine::admin::AdminAction;
use holdfast_engine::backup::{Manifest, MissingRaftGroup};
use holdfast_journal::{FileSystem, StoredFile};
use holdfast_machines::codec::Message;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget, RestoredMessage};
use holdfast_recovery::restore::{HoldCopy, check};
use holdfast_sim::client::Role;
use holdfast_sim::disk::SimDisk;
use holdfast_sim::ledger::Ledger;
use holdfast_sim::restore_into_new_cluster::{
    back_up, backed_up_messages, bootstrap_disk, consume, copy_of, new_cluster,
};
use holdfast_sim::rng::Rng;
use holdfast_sim::run::bootstrap;
use holdfast_sim::run_plan::{Plan, Profile};
use holdfast_sim::world::World;

const SECOND_US: u64 = 1_000_000;
const SEGMENT_BYTES: u64 = 256 << 10;

type Change = fn(&mut Manifest);

struct BackedUp {
    rng: Rng,
    plan: Plan,
    world: World,
    manifest: Manifest,
    /// The copies of all three members. Each holds the whole backup.
    copies: Vec<HoldCopy<SimDisk>>,
}

/// Two queues with confirmed messages. A consumer of the first queue has many unacknowledged messages.
fn backed_up(seed: u64) -> BackedUp {
    let mut rng = Rng::new(seed);
    let mut plan = Profile::Mixed.plan(seed);
    (plan.min_in_sync, plan.has_small_limits) = (0, true);
    let mut world = World::new(&mut rng, &plan, None).expect("they start");
    bootstrap(&mut world).expect("a cluster");
    for queue in ["orders", "events"] {
        world.add_client(queue, Role::Producer { total: 300, eagerness: 60, confirms: 100 });
    }
    world.add_client("orders", Role::Consumer { prefetch: u16::MAX });
    let end = world.now_us + 60 * SECOND_US;
    while world.ledgers.values().map(Ledger::confirmed_count).sum::<u64>() < 600 {
        assert!(world.step(end).expect("no violation"), "not confirmed in time");
    }
    let (manifest, copies) = back_up(&mut world, "b").expect("a backup");
    assert_eq!(manifest.totals.queues, 2);
    assert!(manifest.groups.iter().all(|group| group.holders.len() == 3), "{manifest:?}");
    BackedUp { rng, plan, world, manifest, copies }
}

fn again(copies: &[HoldCopy<SimDisk>]) -> Vec<HoldCopy<SimDisk>> {
    let copy = |one: &HoldCopy<SimDisk>| HoldCopy {
        member: one.member.clone(),
        files: copy_of(&one.files).expect("a disk in memory"),
    };
    copies.iter().map(copy).collect()
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    Changed,
    Truncated,
    Missing,
}

fn damage(copy: &HoldCopy<SimDisk>, name: &str, length: u64, what: Damage) {
    let file = copy.files.open(name).expect("it is there");
    let done = match what {
        Damage::Changed => {
            let mut byte = [0];
            file.read_at(length / 2, &mut byte).and_then(|_| file.write_at(length / 2, &[byte[0] ^ 4]))
        }
        Damage::Truncated => file.set_len(length - 1),
        Damage::Missing => copy.files.remove(name),
    };
    done.expect("a disk in memory");
}

#[test]
fn a_damaged_copy_is_replaced_by_another_or_refused_by_file_name() {
    let BackedUp { mut rng, manifest, copies, .. } = backed_up(3);
    let new = new_cluster(&mut rng);
    let files = manifest.members[0].files.clone();
    for (number, file) in files.iter().filter(|file| file.length > 0).enumerate() {
        let what = [Damage::Changed, Damage::Truncated, Damage::Missing][number % 3];
        let mut some = again(&copies[..2]);
        damage(&some[0], &file.name, file.length, what);
        let (_, restored) = bootstrap_disk(&manifest, &some, &new, SEGMENT_BYTES).expect("the other copy is whole");
        assert_eq!(
            (restored.messages, restored.read.as_slice()),
            (manifest.totals.messages, ["m1".to_owned()].as_slice())
        );
        assert!(restored.damaged.iter().any(|text| text.contains(&file.name)), "{what:?} {}: {restored:?}", file.name);
        some.truncate(1);
        let why = bootstrap_disk(&manifest, &some, &new, SEGMENT_BYTES).expect_err("no whole copy").to_string();
        for word in [file.name.as_str(), "'orders'", "'events'"] {
            assert!(why.contains(word), "{what:?} {}: `{word}` in {why}", file.name);
        }
    }
    assert!(files.len() > 3, "{files:?}");
}

#[test]
fn a_restore_combines_copies_and_fails_when_a_group_is_missing() {
    let BackedUp { mut rng, plan, mut manifest, copies, .. } = backed_up(4);
    let new = new_cluster(&mut rng);
    let expected = backed_up_messages(&manifest, &copies).expect("sound copies");
    manifest.groups[0].holders = vec!["m2".into()];
    manifest.groups[1].holders = vec!["m0".into()];
    manifest.groups[2].holders = vec!["m1".into(), "m0".into()];
    let (disk, restored) =
        bootstrap_disk(&manifest, &copies, &new, plan.segment_bytes).expect("together they have all");
    assert_eq!(restored.read, ["m2", "m0"]);
    let why = bootstrap_disk(&manifest, &copies[1..], &new, plan.segment_bytes)
        .expect_err("that of m0 is not here")
        .to_string();
    let queue = &manifest.groups[1].state.queues[0].name;
    assert!(why.contains(&format!("'{queue}'")) && why.contains("the copy of m0"), "{why}");
    let mut world = World::on(&mut rng, &plan, None, vec![disk]).expect("it starts");
    consume(&mut world, &expected).expect("every message");
}

#[test]
fn a_queue_left_out_of_a_backup_is_restored_empty() {
    let BackedUp { mut rng, plan, mut manifest, copies, .. } = backed_up(5);
    let left_out = manifest.groups.remove(1);
    let queue = &left_out.state.queues[0];
    let name = format!("{}/{}", queue.vhost, queue.name);
    manifest.missing.push(MissingRaftGroup { group: left_out.place.group, queues: vec![name.clone()] });
    let new = new_cluster(&mut rng);
    let (disk, restored) = bootstrap_disk(&manifest, &copies, &new, plan.segment_bytes).expect("the rest");
    assert_eq!((restored.missing, restored.messages), (vec![name], 300));
    let mut expected = backed_up_messages(&manifest, &copies).expect("sound copies");
    expected.insert(queue.name.clone(), Vec::new());
    let mut world = World::on(&mut rng, &plan, None, vec![disk]).expect("it starts");
    consume(&mut world, &expected).expect("every message of the other queue, and a queue that works");
}

#[test]
fn a_restored_journal_that_differs_from_its_manifest_is_refused() {
    let BackedUp { mut rng, manifest, copies, .. } = backed_up(6);
    let (new, other) = (new_cluster(&mut rng), new_cluster(&mut rng));
    let (disk, _) = bootstrap_disk(&manifest, &copies, &new, SEGMENT_BYTES).expect("a restore");
    let all = BTreeSet::new();
    check(&disk, &manifest, &new, &all).expect("it is as it should be");
    check(&disk, &manifest, &other, &all).expect_err("another restore of the same backup");
    let with = |change: Change| {
        let mut changed = manifest.clone();
        change(&mut changed);
        changed
    };
    let changes: [(&str, Change); 4] = [
        ("a message fewer", |it| it.groups[1].state.queues[0].messages -= 1),
        ("other contents", |it| it.groups[2].state.queues[0].sha256 = "00".into()),
        ("a place further", |it| it.groups[1].place.index += 1),
        ("without a group", |it| drop(it.groups.pop())),
    ];
    for (what, change) in changes {
        check(&disk, &with(change), &new, &all).expect_err(what);
    }
    let lied = with(changes[0].1);
    let why = bootstrap_disk(&lied, &copies, &new, SEGMENT_BYTES).expect_err("no copy is so").to_string();
    assert!(why.contains("does not match the manifest"), "{why}");
}

#[test]
fn a_restored_cluster_and_the_original_refuse_each_other() {
    let BackedUp { mut rng, plan, mut world, manifest, copies } = backed_up(7);
    let new = new_cluster(&mut rng);
    let (disk, _) = bootstrap_disk(&manifest, &copies, &new, plan.segment_bytes).expect("a restore");
    // The bootstrap member of the new cluster starts with the name and address of m0. The original m1 still runs, and
    // m2 is blank.
    world.crash(1, false);
    let original = world.processes[1].disk.clone();
    let mut mixed = World::on(&mut rng, &plan, None, vec![disk, original]).expect("they start");
    let end = mixed.now_us + 20 * SECOND_US;
    while mixed.step(end).expect("no violation") {}
    let cluster = |member: usize| {
        let host = mixed.processes[member].running.as_ref()?.member.host()?;
        let meta = host.machine(RaftGroupId::META)?.meta()?;
        let names: Vec<String> = meta.members().map(|(_, info)| info.name.clone()).collect();
        Some((meta.cluster()?.cluster_id.clone(), names))
    };
    assert_eq!(cluster(0), Some(("restored".into(), vec!["m0".into(), "m2".into()])));
    assert_eq!(cluster(2), cluster(0), "the blank one has joined the new cluster");
    assert_eq!(cluster(1).map(|(id, names)| (id, names.len())), Some(("simulated".into(), 3)));
    let refusals = mixed.trace.lines().filter(|line| line.contains("belongs to cluster")).count();
    assert!(refusals > 0, "they have met");
    let incarnations = |member: usize| -> BTreeMap<RaftGroupId, (u32, u64)> {
        let views = mixed.processes[member].running.as_ref().expect("it runs").views();
        views.map(|view| (view.group, view.incarnation)).collect()
    };
    for (group, incarnation) in incarnations(0) {
        assert!(incarnations(1).get(&group).is_some_and(|original| *original != incarnation), "group {group}");
    }
}

/// The cluster is backed up while one of its queues is still receiving messages from an older backup. In a new cluster
/// made from the later backup, nobody would send the rest of that queue's messages.
#[test]
fn a_half_restored_queue_is_dropped_when_its_cluster_is_restored() {
    let BackedUp { mut rng, plan, mut world, .. } = backed_up(7);
    let target = || RestoreTarget { vhost: "/".into(), name: "half".into(), id: "r".into() };
    let message = RestoredMessage { returns: 0, message: Message { body: "part of it".into(), ..Message::default() } };
    for step in [
        RestoreStep::BeginQueue { target: target(), auto_delete: false, arguments: Arguments::default() },
        RestoreStep::Messages { target: target(), first: 0, messages: vec![message] },
    ] {
        let request = world.admin_request(0, AdminAction::RestoreStep(Box::new(step))).expect("no violation");
        let end = world.now_us + 20 * SECOND_US;
        while world.admin_response(request).is_none() {
            assert!(world.step(end).expect("no violation"), "not answered in time");
        }
        assert_eq!(world.admin_response(request), Some(&Ok(())));
    }
    let (manifest, copies) = back_up(&mut world, "later").expect("a backup");
    assert_eq!(manifest.totals.queues, 3);
    let new = new_cluster(&mut rng);
    let (disk, restored) = bootstrap_disk(&manifest, &copies, &new, plan.segment_bytes).expect("the rest");
    assert_eq!((restored.queues, restored.abandoned.len(), restored.dropped), (2, 1, vec!["//half".to_owned()]));
    check(&disk, &manifest, &new, &BTreeSet::new()).expect_err("nothing else may lack");
    let mut expected = backed_up_messages(&manifest, &copies).expect("sound copies");
    expected.remove("half");
    let mut world = World::on(&mut rng, &plan, None, vec![disk]).expect("it starts");
    consume(&mut world, &expected).expect("every message of the other queues");
}
