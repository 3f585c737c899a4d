//! Where the offsets of a stream continue after a recovery, and what the metadata remember for that.

use crate::support::stream::*;
use crate::support::*;
use holdfast_machines::field_table::Value;
use holdfast_machines::ids::{BootId, Incarnation, MemberId, QueueId, SessionId};
use holdfast_machines::meta::{
    FinalState, History, MetaCommand, MetaMachine, NewMember, OffsetsCommand, Placement, Restoration, Rewind,
    StreamOrigin,
};
use holdfast_machines::queue::{QueueCommand, QueueMachine, StreamOutline, UsedOffsets};
use holdfast_machines::{Machine, MachineVersion};

const JUMP: u64 = 1 << 32;
const BEFORE: MachineVersion = MachineVersion(12);

fn recovered(version: MachineVersion) -> StreamLog {
    let mut log = StreamLog::of(QueueMachine::new().of_version(version), UNLIMITED, 1_000);
    log.publish_each(&["a", "b"]);
    log.recover(2);
    log
}

fn switch_over(log: &mut StreamLog, counter: u32) {
    log.group.machine = std::mem::take(&mut log.group.machine).in_incarnation_without_loss(counter);
    log.group.reload();
}

fn offset_of_next(log: &mut StreamLog) -> u64 {
    log.publish_each(&["new"]);
    log.stream().last_offset()
}

#[test]
fn the_end_moves_only_with_a_record_from_version_13_on() {
    let raise = QueueCommand::RaiseVersion { version: MachineVersion::OFFSET_GAPS };
    for (version, command, stays) in [
        (MachineVersion::OFFSET_GAPS, QueueCommand::Expire, true),
        (BEFORE, raise, true),
        (BEFORE, QueueCommand::Expire, false),
    ] {
        let mut log = recovered(version);
        log.lead(vec![command]);
        log.group.reload();
        assert_eq!(log.stream().next_offset() == 2, stays, "{version}");
        assert!(offset_of_next(&mut log) >= 2 + JUMP);
    }
}

#[test]
fn a_switchover_changes_no_offset_and_keeps_a_pending_gap() {
    let mut log = recovered(MachineVersion::NEWEST);
    switch_over(&mut log, 3);
    let first = offset_of_next(&mut log);
    assert!(first >= 2 + JUMP);
    switch_over(&mut log, 4);
    assert_eq!(offset_of_next(&mut log), first + 1);

    let mut log = recovered(MachineVersion::NEWEST);
    log.lead(vec![QueueCommand::ChooseGap { queue: QUEUE, size: 5 }]);
    switch_over(&mut log, 3);
    assert_eq!(offset_of_next(&mut log), 7);
}

#[test]
fn a_chosen_gap_counts_for_one_recovery() {
    let choose = || vec![QueueCommand::ChooseGap { queue: QUEUE, size: 5 }];
    let mut log = recovered(BEFORE);
    log.lead([vec![QueueCommand::RaiseVersion { version: MachineVersion::OFFSET_GAPS }], choose()].concat());
    assert_eq!(offset_of_next(&mut log), 7);
    log.lead(choose());
    assert_eq!((offset_of_next(&mut log), log.stream().rewound_to()), (8, Some(2)));
    log.recover(3);
    assert!(offset_of_next(&mut log) > JUMP);
}

#[test]
fn a_restored_stream_skips_the_used_offsets_and_reports_them_when_it_is_deleted() {
    for (end, is_open_ended, first) in [(0, false, 4), (9, false, 9), (9, true, 4 + JUMP), (3 * JUMP, true, 3 * JUMP)] {
        let (mut log, used) = (StreamLog::new(UNLIMITED), UsedOffsets { end, is_open_ended });
        let outline = StreamOutline { floor: 4, next_offset: 4, ..StreamOutline::default() }.into();
        log.lead(vec![QueueCommand::PauseTimers { queue: QUEUE }]);
        log.ask(QueueCommand::EndStreamRestoreAfter { queue: QUEUE, outline, used });
        log.lead(vec![QueueCommand::StartTimers { queue: QUEUE }]);
        log.group.reload();
        assert_eq!(log.stream().next_offset(), 4);

        let mut deleted = Group::new(log.group.machine.clone());
        deleted.lead(QueueCommand::DeleteQueue { queue: QUEUE, if_unused: false, if_empty: false });
        assert_eq!(deleted.machine.used_offsets(QUEUE), Some(UsedOffsets { end: end.max(4), is_open_ended }));
        deleted.reload();
        assert_eq!(deleted.machine.used_offsets(QUEUE), None);

        assert_eq!(offset_of_next(&mut log), first);
    }
}

fn member(n: u64) -> NewMember {
    NewMember { uuid: format!("u{n}"), name: format!("m{n}"), boot: Some(BootId(n * 100)), ..NewMember::default() }
}

/// The metadata of the cluster `c`, with three members.
struct Meta(Group<MetaMachine>);

fn follower(applied: u64, last_index: u64, end: u64) -> FinalState {
    FinalState { term: 1, was_leader: false, applied, last_index, used: UsedOffsets { end, is_open_ended: false } }
}

impl Meta {
    fn of(version: MachineVersion) -> Meta {
        let mut group = bootstrapped_in(MetaMachine::new().of_version(version), 3, 3, member);
        group.is_checked = false;
        Meta(group)
    }

    fn declare(&mut self, name: &str) -> QueueId {
        let mut command = declare_queue(name, SessionId::default());
        if let MetaCommand::DeclareQueue { arguments, .. } = &mut command {
            *arguments = [("x-queue-type", Value::string("stream"))].into();
        }
        self.0.lead(command);
        self.0.machine.vhost("/").expect("a vhost").queues[name]
    }

    fn delete_with(&mut self, queue: QueueId, reports: &[FinalState]) {
        let placement = self.0.machine.queue(queue).expect("a stream").placement;
        let Placement::Replicated { group } = placement else { panic!("{placement:?}") };
        self.0.lead(MetaCommand::DeleteQueue { queue });
        for (member, state) in (1..).map(MemberId).zip(reports) {
            self.0.lead(MetaCommand::Offsets { command: OffsetsCommand::Destroyed { group, member, state: *state } });
        }
    }

    /// Declares a stream, and deletes it at this end.
    fn live(&mut self, name: &str, end: u64) -> QueueId {
        let queue = self.declare(name);
        self.delete_with(queue, &[follower(5, 5, end); 2]);
        queue
    }

    /// Where a copy continues at the least. `None` if it jumps.
    fn end_for(&mut self, name: &str, origin: &StreamOrigin) -> Option<u64> {
        self.0.reload();
        let used = self.0.machine.offsets_used_by("/", name, origin, 1_000);
        (!used.is_open_ended).then_some(used.end)
    }

    fn continue_as(&mut self, cluster_id: &str, is_lossless: bool) {
        let groups = self.0.machine.groups().map(|(group, _)| (group, 1)).collect();
        let (cluster_id, bootstrap_member) = (cluster_id.into(), member(9));
        let wanted = Restoration { cluster_id, bootstrap_member, groups, is_lossless, ..Restoration::default() };
        self.0.machine.rebootstrap(&wanted).expect("a cluster");
    }
}

fn own(queue: QueueId) -> StreamOrigin {
    StreamOrigin { history: History { cluster_id: "c".into(), epoch: 1 }, queue, is_renamed: false }
}

fn renamed() -> StreamOrigin {
    StreamOrigin { is_renamed: true, ..StreamOrigin::default() }
}

#[test]
fn a_restore_continues_at_the_highest_end_that_the_name_has_had() {
    let mut meta = Meta::of(MachineVersion::NEWEST);
    let first = meta.live("t#0", 100);
    meta.live("t#0", 3);
    meta.live("t#1", 500);
    assert_eq!(meta.end_for("t#0", &own(first)), Some(100));
    assert_eq!([meta.end_for("t", &renamed()), meta.end_for("new", &renamed())], [Some(100), Some(0)]);
    for history in [History { cluster_id: "other".into(), epoch: 1 }, History { cluster_id: "c".into(), epoch: 2 }] {
        assert_eq!(meta.end_for("t#0", &StreamOrigin { history, ..own(first) }), None);
    }
}

#[test]
fn an_end_is_known_only_if_the_reports_prove_it() {
    let leader = FinalState { was_leader: true, ..follower(7, 9, 70) };
    let pending = |state| FinalState { used: UsedOffsets { end: 50, is_open_ended: true }, ..state };
    for (what, reports, end) in [
        ("none", vec![], None),
        ("a minority", vec![leader], None),
        ("the leader and one more", vec![follower(5, 8, 50), leader], Some(70)),
        ("a leader that was replaced", vec![leader, FinalState { term: 2, ..follower(5, 8, 50) }], None),
        ("followers with more in their logs", vec![follower(5, 8, 50), follower(7, 7, 70)], None),
        ("a follower with all", vec![follower(5, 6, 50), follower(7, 7, 70)], Some(70)),
        ("a pending jump", vec![pending(follower(5, 5, 0)); 2], None),
        ("a jump that only one has not seen", vec![pending(follower(5, 5, 0)), leader], Some(70)),
    ] {
        let mut meta = Meta::of(MachineVersion::NEWEST);
        let queue = meta.declare("s");
        meta.delete_with(queue, &reports);
        assert_eq!(meta.end_for("s", &own(queue)), end, "{what}");
        meta.live("s", 1);
        assert_eq!(meta.end_for("s", &own(queue)), end, "{what}, and created again");
    }
}

#[test]
fn what_an_earlier_release_has_deleted_is_unknown() {
    let raise = MetaCommand::RaiseVersion { version: MachineVersion::OFFSET_GAPS };
    let mut meta = Meta::of(BEFORE);
    let (gone, kept) = (meta.declare("gone"), meta.declare("kept"));
    let mut untouched = Meta(Group::new(meta.0.machine.clone()));
    meta.delete_with(gone, &[]);
    assert_eq!(meta.0.machine.snapshot()[0], untouched.0.machine.snapshot()[0], "the format of that release");
    meta.0.lead(raise.clone());
    meta.live("gone", 3);
    meta.delete_with(kept, &[follower(5, 5, 8); 2]);
    assert_eq!([meta.end_for("gone", &own(gone)), meta.end_for("kept", &own(kept))], [None, Some(8)]);
    assert_eq!(meta.end_for("new", &renamed()), None);

    untouched.0.lead(raise);
    assert_eq!(untouched.end_for("new", &renamed()), Some(0));
}

#[test]
fn ends_are_remembered_through_a_switchover_but_not_through_a_failover() {
    for (is_lossless, ends) in [(true, [Some(100), Some(0)]), (false, [None, None])] {
        let mut meta = Meta::of(MachineVersion::NEWEST);
        let queue = meta.live("s", 100);
        meta.continue_as("d", is_lossless);
        assert_eq!([meta.end_for("s", &own(queue)), meta.end_for("new", &renamed())], ends);
    }
}

#[test]
fn the_oldest_names_are_forgotten_and_then_jump() {
    let name = |number: u32| format!("{number:x>200}.s");
    let mut meta = Meta::of(MachineVersion::NEWEST);
    let all: Vec<QueueId> = (0..6_000).map(|number| meta.live(&name(number), 10)).collect();
    assert!(meta.0.machine.snapshot().len() < 1 << 20);
    meta.live(&name(0), 1);
    assert_eq!([meta.end_for(&name(0), &own(all[0])), meta.end_for(&name(1), &renamed())], [None, None]);
    assert_eq!(meta.end_for(&name(5_999), &own(all[5_999])), Some(10));
    let new = (0..20).filter(|number| meta.end_for(&format!("new{number}"), &renamed()) == Some(0));
    assert!(new.count() > 15);
}

#[test]
fn a_choice_raises_the_version_and_ends_with_its_incarnation() {
    let mut meta = Meta::of(BEFORE);
    let queue = meta.declare("s");
    meta.continue_as("d", false);
    meta.0.machine.choose_offset_gap(7);
    meta.0.reload();
    assert_eq!((meta.0.machine.version(), meta.0.machine.chosen_gap(queue)), (MachineVersion::OFFSET_GAPS, Some(7)));

    let incarnation = meta.0.machine.incarnation_of(queue).expect("replicated");
    for (incarnation, end) in [(Incarnation::default(), 1), (incarnation, 2), (incarnation, 3)] {
        let command = OffsetsCommand::Rewound { queue, rewind: Rewind { incarnation, end, at_ms: 0 } };
        meta.0.lead(MetaCommand::Offsets { command });
    }
    assert_eq!(meta.0.machine.rewind_of(queue).map(|it| it.end), Some(2));
    meta.continue_as("e", false);
    assert_eq!(meta.0.machine.chosen_gap(queue), None);
}
