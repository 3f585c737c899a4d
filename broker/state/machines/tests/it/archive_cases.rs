//! The state of the cluster's archive in the metadata.

use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::HandOverStage::{self, *};
use holdfast_machines::meta::{
    ArchiveCommand, ArchiveRecord, MetaCommand, MetaMachine, NewMember, Promotion, Restoration, Superseded,
};

fn cluster() -> Group<MetaMachine> {
    bootstrapped_in(MetaMachine::new(), 1, 1, |n| NewMember { name: format!("m{n}"), ..NewMember::default() })
}

fn run(group: &mut Group<MetaMachine>, command: ArchiveCommand) {
    group.lead(MetaCommand::Archive { command });
    group.reload();
}

fn hand_over(id: &str) -> ArchiveCommand {
    ArchiveCommand::HandOver { id: id.into(), url: "a".into(), since_ms: 1 }
}

fn advance(closing: u64, from: HandOverStage, to: HandOverStage) -> ArchiveCommand {
    ArchiveCommand::Advance { closing, from, to, why: String::new() }
}

fn supersede(tail_archived: bool) -> ArchiveCommand {
    let (url, by, promotion) = ("a".into(), "eu2".into(), Promotion::Failover);
    ArchiveCommand::Supersede { superseded: Superseded { url, by, promotion, point: 3, time_ms: 4, tail_archived } }
}

#[test]
fn tokens_take_bounded_space_and_that_of_the_newest_page_stays() {
    let mut group = cluster();
    run(&mut group, ArchiveCommand::Write { url: "old".into(), token: 1, found: 0 });
    let mut sizes = Vec::new();
    for token in 1_000..1_200 {
        run(&mut group, ArchiveCommand::Write { url: "new".into(), token, found: 2 });
        sizes.push(group.machine.snapshot().len());
    }
    assert!(sizes[199] <= sizes[99] + 2);
    assert_eq!([1, 2, 1_000, 1_199].map(|token| group.machine.archive().has_had(token)), [true, true, false, true]);
}

#[test]
fn late_commands_do_not_move_a_hand_over_and_nothing_undoes_a_claim() {
    let steps = [
        (hand_over("1"), Closing, true),
        (ArchiveCommand::TakeBack, TakenBack, false),
        (advance(1, Closing, Offered), TakenBack, false),
        (hand_over("1"), TakenBack, false),
        (hand_over("2"), Closing, true),
        (advance(1, Closing, Offered), Closing, true),
        (advance(2, Closing, Offered), Offered, true),
        (advance(2, Closing, GivenUp), Offered, true),
        (hand_over("3"), Offered, true),
        (ArchiveCommand::TakeBack, TakingBack, true),
        (hand_over("4"), TakingBack, true),
        (supersede(true), TakingBack, true),
        (advance(2, TakingBack, TakenBack), TakingBack, true),
        (supersede(false), TakingBack, true),
    ];
    let mut group = cluster();
    for (command, stage, is_closed) in steps {
        run(&mut group, command.clone());
        let record = group.machine.archive();
        let found = (record.hand_over.as_ref().unwrap().stage, record.closed_by().is_some());
        assert_eq!(found, (stage, is_closed), "{command:?}");
    }
    let record = group.machine.archive();
    assert_eq!((record.closings, record.hand_over.as_ref().unwrap().id.as_str()), (2, "3"));
    assert!(record.superseded.as_ref().unwrap().tail_archived);
}

#[test]
fn a_cluster_that_is_bootstrapped_from_the_archive_has_no_record_of_it() {
    let mut group = cluster();
    let format = group.machine.snapshot()[0];
    for command in [ArchiveCommand::Write { url: "a".into(), token: 1, found: 0 }, hand_over("1"), supersede(false)] {
        run(&mut group, command);
    }
    let restoration = Restoration {
        cluster_id: "new".into(),
        groups: [(RaftGroupId::META, 9)].into(),
        is_successor: true,
        ..Default::default()
    };
    // Later versions record the cluster's ancestors, in a newer format.
    let mut released = group.machine.clone().of_version(holdfast_machines::MachineVersion(10));
    released.rebootstrap(&restoration).unwrap();
    assert_eq!((released.archive(), released.snapshot()[0]), (&ArchiveRecord::default(), format));
    group.machine.rebootstrap(&restoration).unwrap();
    assert_eq!(group.machine.archive(), &ArchiveRecord::default());
}
