//! Restores from an archive, standbys and their promotion: from the machines of one cluster to the clients of the next.

mod files;
mod lost_messages;
mod primary;

use std::collections::BTreeMap;

use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_archive::{Error, Fault, OwnershipTransition, PageDraft, Promotion, Salt, Target, object_names};
use holdfast_engine::Input;
use holdfast_engine::member_identity::MemberUuid;
use holdfast_journal::{
    Batch, EntryReader, InspectionDepth, Journal, JournalConfig, Op, Recovered, inspect_with_reader,
};
use holdfast_machines::Machine;
use holdfast_machines::codec::message_at;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::{Component, ExpectedMember, LinkCommand, Pause};
use holdfast_machines::time::Duration;
use holdfast_recovery::restore::{
    ArchiveRestore, ClaimOutcome, NewCluster, SourceError, Standby, check_bootstrap_member, is_finished, metadata_at,
    queue_names, read_groups,
};

use crate::shovels::{HERE, shovel};
use crate::test_cluster::{Cluster, short};
use files::Files;
use primary::Primary;

/// The groups of the first two queues.
const A: RaftGroupId = RaftGroupId(1);
const B: RaftGroupId = RaftGroupId(2);
const SEGMENT_BYTES: u64 = 64 << 10;

fn journal(files: &Files) -> (Journal<Files>, Recovered) {
    Journal::open(files.clone(), JournalConfig { segment_bytes: SEGMENT_BYTES, ..JournalConfig::default() }).unwrap()
}

fn open(files: &Files) -> Standby<Files> {
    let (journal, recovered) = journal(files);
    Standby::new(ArchiveRestore::open(journal, recovered, 77).unwrap())
}

fn follow(standby: &mut Standby<Files>, primary: &Primary) -> Result<(), SourceError> {
    while standby.follow(&primary.archive, |_| Ok(()))? {}
    Ok(())
}

/// A standby that has the archive's last point.
fn following(primary: &Primary) -> (Files, Standby<Files>) {
    let files = Files::default();
    let mut standby = open(&files);
    follow(&mut standby, primary).unwrap();
    (files, standby)
}

fn digests(standby: &Standby<Files>) -> BTreeMap<RaftGroupId, u64> {
    standby.restore.machines().map(|(group, machine)| (group, machine.digest())).collect()
}

fn new_cluster(members: usize) -> NewCluster {
    let member =
        |at| ExpectedMember { name: format!("m{at}"), address: format!("m{at}:5680"), zone: format!("zone-{at}") };
    let ExpectedMember { name, address, zone } = member(0);
    NewCluster {
        cluster_id: "c2".into(),
        name,
        zone,
        address,
        uuid: MemberUuid(9),
        admin_token: 0,
        expected: (0..members).map(member).collect(),
        defaults: Some((members as u32, 0)),
        user: None,
        nonce: 0,
        offset_gap: None,
    }
}

/// Starts the bootstrap member from a finished journal. The other members are down, with blank disks.
fn start(files: &Files, members: usize) -> Cluster {
    let (found, reader) = inspect_with_reader(files, InspectionDepth::EveryByte).unwrap();
    let mut ops = vec![Op::Identity(found.identity.unwrap())];
    for group in found.groups {
        let (key, state, checkpoint) = (group.key, group.hard_state.unwrap(), group.checkpoint.unwrap());
        assert_eq!((group.entries.len(), group.compacted, group.corruption), (0, checkpoint.index, None));
        ops.extend(group.bodies.iter().map(|&(index, at)| Op::Body { key, index, payload: reader.read(at).unwrap() }));
        let holdfast_journal::Checkpoint { index, term, conf, machine } = checkpoint;
        ops.push(Op::HardState { key, term: state.term, vote: state.vote, commit: state.commit });
        ops.extend([Op::Checkpoint { key, index, term, conf, machine }, Op::Reset { key, index, term }]);
    }
    let mut cluster = Cluster::blank(members);
    (0..members).for_each(|at| cluster.kill(at));
    let _ = cluster.disk(0).write(Batch { ops, ..Batch::default() });
    cluster.restart(0, |_| {});
    cluster.wait("the founder is ready", |cluster| cluster.member(0).ready());
    cluster
}

/// Takes all messages of a queue. A star marks those that are redelivered.
fn drain(cluster: &mut Cluster, queue: &str) -> Vec<String> {
    let mut client = cluster.client(0);
    let messages = std::iter::from_fn(|| client.get(cluster, queue));
    messages.map(|message| format!("{}{}", message.body, if message.redelivered { "*" } else { "" })).collect()
}

/// Promotes a standby to a cluster of one, and returns the messages of its queues.
fn promoted<const N: usize>(files: &Files, standby: Standby<Files>, queues: [&str; N]) -> [Vec<String>; N] {
    standby.restore.finish(&new_cluster(1), Some(Promotion::ForcedFailover)).unwrap();
    let mut cluster = start(files, 1);
    queues.map(|queue| drain(&mut cluster, queue))
}

fn delete(primary: &mut Primary, queue: &str) {
    let delete = Method::QueueDelete { queue: short(queue), if_unused: false, if_empty: false, no_wait: false };
    primary.client.call(&mut primary.cluster, 1, delete);
    primary.cluster.run(Duration::from_millis(100));
}

#[test]
fn a_new_cluster_serves_what_the_queues_held_at_the_point() {
    let mut primary = Primary::new(&["a", "b"]);
    primary.publish("a", ["1", "2"]);
    primary.page();
    primary.publish("a", ["3", "4"]);
    primary.publish("b", ["x"]);
    primary.take("a", 1);
    assert_eq!(primary.client.get(&mut primary.cluster, "a").unwrap().body, "2");
    primary.page();
    primary.publish("a", ["too late"]);
    delete(&mut primary, "b");
    primary.page();

    let files = Files::default();
    let mut restore = open(&files).restore;
    let plan = primary.archive.plan(&primary.head, &Target::Time(2_500), false).unwrap();
    restore.advance(&primary.archive, &plan).unwrap();
    let restored = restore.finish(&new_cluster(3), None).unwrap();
    assert_eq!((restored.groups, restored.queues, restored.messages), (3, 2, 4));
    let mut cluster = start(&files, 3);
    assert_eq!(cluster.member(0).cluster_name(), "c2", "only a promotion keeps the name");
    (1..3).for_each(|at| cluster.restart(at, |_| {}));
    let has_all = |cluster: &Cluster| cluster.member(0).host().unwrap().status(A).unwrap().voters.len() == 3;
    cluster.wait("the queue is on all members", has_all);
    cluster.lead(A, 2);
    assert_eq!(drain(&mut cluster, "a"), ["2*", "3", "4"]);
    assert_eq!(drain(&mut cluster, "b"), ["x"]);

    // A restore in place reads only what it needs, also of a queue that is gone since.
    assert_eq!(queue_names(&metadata_at(&primary.archive, &plan).unwrap(), [B]), ["//b"]);
    let (groups, reader) = read_groups(journal(&Files::default()).0, &primary.archive, &plan, [B]).unwrap();
    let [(at, _)] = groups[&B].machine.waiting(QueueId(2))[..] else { panic!("one message") };
    let message = message_at(&reader.read(groups[&B].places[&at.index]).unwrap(), at.sub).unwrap();
    assert_eq!((groups.len(), &message.body[..]), (1, &b"x"[..]));
}

#[test]
fn a_standby_equals_its_primary_and_keeps_only_what_the_queues_hold() {
    let mut primary = Primary::new(&["a", "b"]);
    primary.page();
    let (files, mut standby) = following(&primary);
    let large = |round: usize| format!("{round:<8000}");
    for round in 0..60 {
        // One message in each segment stays, and must be moved.
        primary.publish("b", [format!("{round}")]);
        primary.publish("a", vec![large(round); 10]);
        primary.take("a", if round == 0 { 5 } else { 10 });
        primary.compacted = if round % 7 == 3 { vec![A, RaftGroupId::META] } else { Vec::new() };
        match round {
            20 => drop(primary.client.declare(&mut primary.cluster, "c")),
            30 => delete(&mut primary, "c"),
            _ => {}
        }
        primary.page_with(PageDraft { begins_base: round == 25, ..PageDraft::default() });
        if round % 11 == 0 {
            standby = open(&files);
        }
        follow(&mut standby, &primary).unwrap();
        assert_eq!(digests(&standby), primary.digests(), "round {round}");
    }
    (0..5).for_each(|_| standby.restore.run_maintenance().unwrap());
    assert!(files.used_bytes() < 8 * SEGMENT_BYTES, "{} bytes of 4.8 MB are left", files.used_bytes());

    let before = files.written_bytes();
    let [a, b] = promoted(&files, standby, ["a", "b"]);
    assert!(files.written_bytes() - before < 3 * 8000, "no message is copied");
    assert_eq!((a, b), (vec![large(59); 5], (0..60).map(|round| round.to_string()).collect()));
}

/// A standby at the point with `a` = [1] and `b` = [x]. The next point has a gap and entries, and a new queue.
fn one_page_behind() -> (Primary, Files) {
    let mut primary = Primary::new(&["a", "b"]);
    primary.publish("a", ["1"]);
    primary.publish("b", ["x"]);
    primary.page();
    let (files, _) = following(&primary);
    primary.take("a", 1);
    primary.publish("a", [format!("{:<5000}", 2), format!("{:<5000}", 3)]);
    primary.publish("b", [format!("{:<5000}", "y"), format!("{:<5000}", "z")]);
    primary.client.declare(&mut primary.cluster, "c");
    primary.compacted = vec![A];
    primary.page();
    (primary, files)
}

fn trimmed<const N: usize>(queues: [Vec<String>; N]) -> [String; N] {
    queues.map(|bodies| bodies.concat().replace(' ', ""))
}

#[test]
fn a_standby_has_a_whole_point_whenever_its_store_fails() {
    let (primary, before) = one_page_behind();
    for requests in 0.. {
        let files = before.copy();
        let mut standby = open(&files);
        primary.cluster.archive.store.fail(std::iter::repeat_n(None, requests).chain([Some(Fault::Unreachable)]));
        let outcome = follow(&mut standby, &primary);
        primary.cluster.archive.store.fail([]);
        let expected = if standby.restore.point().unwrap().point == 1 { ["1", "x"] } else { ["23", "xyz"] };
        assert_eq!(trimmed(promoted(&files, standby, ["a", "b"])), expected, "after {requests} requests");
        if outcome.is_ok() {
            assert!(requests > 6, "the page has several parts");
            return;
        }
    }
}

#[test]
fn a_standby_and_its_promotion_go_on_after_a_crash_at_any_moment() {
    let (primary, before) = one_page_behind();
    for changes in 0.. {
        let files = before.copy();
        let mut standby = open(&files);
        files.crash_after(Some(changes));
        let outcome = follow(&mut standby, &primary).and_then(|()| standby.restore.finish(&new_cluster(1), None));
        files.crash_after(None);
        if is_finished(&journal(&files).1) {
            assert_eq!(check_bootstrap_member(&files).unwrap().messages, 5);
        } else {
            assert!(check_bootstrap_member(&files).is_err(), "nothing half-read is taken for a founder");
            // Without the store, it goes on from the point that it has.
            let forced = files.copy();
            let standby = open(&forced);
            let expected = if standby.restore.point().unwrap().point == 1 { ["1", "x"] } else { ["23", "xyz"] };
            assert_eq!(trimmed(promoted(&forced, standby, ["a", "b"])), expected, "after {changes} changes");
            let mut standby = open(&files);
            follow(&mut standby, &primary).unwrap();
            standby.restore.finish(&new_cluster(1), None).unwrap();
        }
        let mut cluster = start(&files, 1);
        assert_eq!(trimmed(["a", "b", "c"].map(|queue| drain(&mut cluster, queue))), ["23", "xyz", ""]);
        if outcome.is_ok() {
            assert!(changes > 8);
            return;
        }
    }
}

#[test]
fn a_first_reading_goes_on_where_it_was_interrupted() {
    let mut primary = Primary::new(&["a"]);
    primary.page();
    for _ in 0..4 {
        primary.publish("a", vec!["m".repeat(60_000); 40]);
        primary.page();
    }
    let files = Files::default();
    let stop = |bytes| if bytes > 9_000_000 { Err(SourceError::NoSpace) } else { Ok(()) };
    assert!(open(&files).follow(&primary.archive, stop).is_err());
    let mut standby = open(&files);
    assert_eq!(standby.restore.point(), None);
    assert!(standby.restore.check_cluster(&new_cluster(1)).is_err(), "it has no point to found a cluster with");
    follow(&mut standby, &primary).unwrap();
    assert!(standby.restore.bytes_read() < 2_000_000, "{} bytes are read again", standby.restore.bytes_read());
    assert_eq!(digests(&standby), primary.digests());
    assert_eq!(standby.restore.finish(&new_cluster(1), None).unwrap().messages, 160);
}

#[test]
fn queues_that_are_behind_or_missing_are_named_and_lose_no_later_dead_letter() {
    let mut primary = Primary::new(&["dead"]);
    let arguments =
        [("x-dead-letter-exchange", FieldValue::text("")), ("x-dead-letter-routing-key", FieldValue::text("dead"))];
    let declare = Method::QueueDeclare {
        queue: short("b"),
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::from_entries(arguments).unwrap(),
    };
    primary.client.call(&mut primary.cluster, 1, declare);
    let reject = |cluster: &mut Cluster| {
        let mut client = cluster.client(0);
        let tag = client.get(cluster, "b").unwrap().tag;
        client.nack(cluster, tag, false);
        cluster.run(Duration::from_millis(200));
    };
    primary.publish("b", ["1"]);
    primary.page();
    reject(&mut primary.cluster);
    primary.client.declare(&mut primary.cluster, "new");
    primary.publish("new", ["lost"]);
    primary.silent = vec![B, RaftGroupId(3)];
    primary.page();

    let (files, mut standby) = following(&primary);
    let mut claim = |allow| standby.claim(&primary.archive, "c2", "two", Promotion::Failover, allow, Salt([0; 32]));
    assert_eq!(claim(false).unwrap(), ClaimOutcome::NeedsAllowPartial);
    assert!(matches!(claim(true).unwrap(), ClaimOutcome::Claimed(_)));
    let restored = standby.restore.finish(&new_cluster(1), Some(Promotion::Failover)).unwrap();
    assert_eq!((restored.behind.join(" "), restored.missing.join(" ")), ("//b //new".into(), "//new".into()));
    let mut cluster = start(&files, 1);
    assert_eq!(drain(&mut cluster, "new"), [""; 0]);
    // The target knows the number that the queue would give its next dead letter.
    reject(&mut cluster);
    assert_eq!(drain(&mut cluster, "dead"), ["1", "1"]);
}

#[test]
fn one_standby_claims_the_last_point_and_knows_its_claim_again() {
    let mut primary = Primary::new(&["a"]);
    primary.page();
    let ((files, mut standby), (_, mut other)) = (following(&primary), following(&primary));
    let archive = primary.archive.clone();
    let claim =
        |standby: &mut Standby<Files>, id, promotion| standby.claim(&archive, id, id, promotion, false, Salt([0; 32]));
    assert_eq!(claim(&mut standby, "c2", Promotion::Switchover).unwrap(), ClaimOutcome::WaitsForHandOver);
    primary.publish("a", ["last"]);
    primary.page_with(PageDraft { transition: OwnershipTransition::HandOver, ..PageDraft::default() });
    assert_eq!(claim(&mut standby, "c2", Promotion::Failover).unwrap(), ClaimOutcome::NotYet, "the primary was faster");
    follow(&mut standby, &primary).unwrap();
    // The claim is stored, but neither its answer nor the reading back arrives.
    primary.cluster.archive.store.fail([None, Some(Fault::ResponseLost), Some(Fault::Unreachable)]);
    assert!(claim(&mut standby, "c2", Promotion::Switchover).is_err());
    archive.follow(&mut primary.head).unwrap();
    primary.publish("a", ["in the tail"]);
    primary.page_with(PageDraft { transition: OwnershipTransition::Tail { is_last: true }, ..PageDraft::default() });

    let mut standby = open(&files);
    follow(&mut standby, &primary).unwrap();
    let ClaimOutcome::Claimed(own) = claim(&mut standby, "c2", Promotion::Switchover).unwrap() else {
        panic!("its own")
    };
    follow(&mut other, &primary).unwrap();
    assert_eq!(claim(&mut other, "c3", Promotion::ForcedFailover).unwrap(), ClaimOutcome::ByAnother(own));
    assert_eq!(promoted(&files, standby, ["a"]), [["last"]]);
}

#[test]
fn a_standby_begins_again_only_after_a_new_epoch_or_when_retention_has_overtaken_it() {
    let mut primary = Primary::new(&["a"]);
    primary.page();
    let (files, mut standby) = following(&primary);
    primary.publish("a", ["1"]);
    (0..2).for_each(|_| primary.page());

    let store = primary.cluster.archive.store.clone();
    let lost = store.with_objects(|objects| objects.remove(&object_names::page(2))).unwrap();
    let outcome = follow(&mut standby, &primary);
    assert!(
        matches!(&outcome, Err(SourceError::Archive(Error::Missing { name })) if *name == object_names::page(2)),
        "{outcome:?}"
    );
    store.with_objects(|objects| objects.insert(object_names::page(2), lost));

    let mut other_cluster = Primary::new(&[]);
    other_cluster.author.cluster_id = "another".into();
    (0..3).for_each(|_| other_cluster.page());
    let outcome = follow(&mut open(&files.copy()), &other_cluster);
    assert!(matches!(outcome, Err(SourceError::Archive(Error::Taken { .. }))), "{outcome:?}");

    for begins_base in [true, false, true, false] {
        primary.page_with(PageDraft { begins_base, keep_from_ms: Some(u64::MAX), ..PageDraft::default() });
    }
    assert!(primary.archive.prune(&primary.head).unwrap() > 0);
    for standby in [&mut standby, &mut open(&files.copy())] {
        assert!(matches!(follow(standby, &primary), Err(SourceError::Outdated(_))));
    }
    let (_, mut standby) = following(&primary);
    assert_eq!(digests(&standby), primary.digests());

    primary.author.machine_version += 1;
    primary.page();
    assert!(matches!(follow(&mut standby, &primary), Err(SourceError::NeedsUpgrade(_))));
    assert!(standby.restore.check_cluster(&new_cluster(1)).is_ok(), "it keeps the point before");
    (primary.author.machine_version, primary.author.epoch) = (primary.author.machine_version - 1, 2);
    primary.page();
    let (_, recovered) = following(&primary);
    assert_eq!(digests(&recovered), primary.digests());
    primary.author.epoch = 3;
    primary.page();
    assert!(matches!(follow(&mut { recovered }, &primary), Err(SourceError::Outdated(_))));
}

#[test]
fn a_journal_that_lacks_a_message_founds_no_cluster() {
    let mut primary = Primary::new(&["a"]);
    primary.publish("a", ["1"]);
    primary.faulty = vec![A];
    primary.page();
    let (files, standby) = following(&primary);
    let error = standby.restore.finish(&new_cluster(1), None).unwrap_err();
    assert!(matches!(&error, SourceError::Invalid(why) if why.contains("group 1")), "{error}");
    assert!(check_bootstrap_member(&files).is_err());
}

#[test]
fn confirms_wait_for_a_majority_of_copies_after_a_switchover_but_not_after_a_failover() {
    let mut primary = Primary::new(&["a"]);
    primary.page();
    for promotion in [Promotion::Switchover, Promotion::Failover] {
        let (files, standby) = following(&primary);
        standby.restore.finish(&new_cluster(3), Some(promotion)).unwrap();
        let mut cluster = start(&files, 3);
        assert_eq!(cluster.member(0).cluster_name(), "c1");
        let mut client = cluster.client(0);
        client.declare(&mut cluster, "new");
        client.confirm_select(&mut cluster);
        ["a", "new"].iter().for_each(|queue| client.publish(&mut cluster, queue, "1"));
        if promotion == Promotion::Switchover {
            assert_eq!(client.method_within(&mut cluster, Duration::from_secs(12)), None, "neither ack nor nack");
        } else {
            client.wait_confirmed(&mut cluster, 2);
        }
        assert_eq!(cluster.member(0).health().lacking_copies, Some(vec!["//a".to_owned(), "//new".to_owned()].into()));
        cluster.restart(1, |_| {});
        client.wait_confirmed(&mut cluster, 2);
        cluster.wait("no queue lacks copies", |cluster| cluster.member(0).health().lacking_copies.is_none());
        let metadata = |at: usize| cluster.member(at).host().unwrap().machine(RaftGroupId::META).unwrap().digest();
        assert_eq!(metadata(1), metadata(0));
    }
}

#[test]
fn a_member_that_reads_an_archive_joins_only_the_cluster_that_it_is_told() {
    let mut cluster = Cluster::blank(3);
    cluster.input(1, Input::JoinsOnly(Some(vec!["c1".into()])));
    cluster.input(2, Input::JoinsOnly(Some(vec!["another".into()])));
    cluster.bootstrap("c1").unwrap();
    cluster.run(Duration::from_secs(2));
    assert_eq!([1, 2].map(|at| cluster.member(at).identity().membership.is_some()), [true, false]);
    assert_eq!(cluster.events.iter().filter(|event| event.contains("stays out")).count(), 1);
    cluster.input(2, Input::JoinsOnly(None));
    cluster.wait("it joins", |cluster| cluster.member(2).ready());
}

#[test]
fn a_restored_cluster_dials_nobody_until_its_links_are_resumed_and_a_promoted_one_goes_on() {
    let mut primary = Primary::new(&["a"]);
    primary.cluster.put_link(Component::Shovel, "s", shovel(("amqp://upstream", "real"), (HERE, "a")));
    primary.page();
    for promotion in [None, Some(Promotion::ForcedFailover)] {
        let (files, standby) = following(&primary);
        standby.restore.finish(&new_cluster(1), promotion).unwrap();
        let mut cluster = start(&files, 1);
        cluster.run_s(3);
        let paused = cluster.link_reports()[0].paused;
        assert_eq!(paused, promotion.is_none().then_some(Pause::Restore));
        assert_eq!(cluster.remote_orders.is_empty(), paused.is_some());
        cluster.change_links(LinkCommand::ResumeRestored).unwrap();
        cluster.wait("it dials", |cluster| !cluster.remote_orders.is_empty());
    }
}
