//! The parameters of shovels and federation: revisions, pauses, limits, and what restores make of them.

use crate::support::*;
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId, SessionId};
use holdfast_machines::meta::{
    Author, Binding, Component, Destination, LinkCommand, LinkParameter, MetaCommand, MetaEffect, MetaMachine,
    MetaReply, NewMember, ParameterName, Pause, RecoveredIncarnation, Recovery, Restoration, Vhost,
};
use holdfast_machines::{Machine, MachineVersion};

const GATEWAY: BootId = BootId(1);
type Meta = Group<MetaMachine>;

fn cluster_in(machine: MetaMachine) -> Meta {
    let mut group = bootstrapped_in(machine, 1, 1, |_| NewMember { boot: Some(GATEWAY), ..NewMember::default() });
    group.lead(MetaCommand::PutVhost { name: "/".into() });
    group
}

fn cluster() -> Meta {
    cluster_in(MetaMachine::new())
}

fn shovel(name: &str) -> ParameterName {
    ParameterName { vhost: "/".into(), component: Component::Shovel, name: name.into() }
}

fn put(name: ParameterName, json: &str, paused: Option<Pause>) -> LinkCommand {
    LinkCommand::Put { name, parameter: LinkParameter { paused, ..LinkParameter::new(json, Author::System) } }
}

/// Applies a command, and loads the machine from its snapshot.
fn run(group: &mut Meta, command: LinkCommand) {
    group.lead(MetaCommand::Links { command });
    group.reload();
}

fn refusal(group: &mut Meta, command: LinkCommand) -> String {
    let refused = |effect| match effect {
        MetaEffect::Reply { reply: MetaReply::Refused { refusal }, .. } => Some(refusal.text),
        _ => None,
    };
    group.send(GATEWAY, vec![MetaCommand::Links { command }]).into_iter().find_map(refused).expect("a refusal")
}

fn pauses(group: &Meta) -> Vec<Option<Pause>> {
    group.machine.link_parameters().map(|(.., parameter)| parameter.paused).collect()
}

fn revision(group: &Meta) -> Option<u64> {
    group.machine.link_parameter("/", Component::Shovel, "s").map(|parameter| parameter.revision)
}

#[test]
fn a_revision_names_one_run_of_a_parameter() {
    let mut group = cluster();
    let by_user = LinkParameter::new("2", Author::User("u".into()));
    let delete = |only_revision| LinkCommand::Delete { name: shovel("s"), only_revision };
    let steps = [
        (put(shovel("s"), "1", None), Some(1)),
        (put(shovel("s"), "1", None), Some(1)),
        (put(shovel("s"), "2", None), Some(2)),
        (LinkCommand::Put { name: shovel("s"), parameter: by_user }, Some(3)),
        (LinkCommand::Pause { only: None }, Some(3)),
        (LinkCommand::Restart { name: shovel("s") }, Some(4)),
        (delete(Some(3)), Some(4)),
        (delete(Some(4)), None),
        (put(shovel("s"), "2", None), Some(5)),
        (delete(None), None),
    ];
    for (command, expected) in steps {
        run(&mut group, command.clone());
        assert_eq!(revision(&group), expected, "{command:?}");
    }
    assert!(!format!("{:?}", put(shovel("s"), "SECRET", None)).contains("SECRET"));
}

#[test]
fn only_a_resume_ends_a_pause() {
    let mut group = cluster();
    let (import, hand) = (Some(Pause::Import), Some(Pause::Hand));
    run(&mut group, put(shovel("a"), "1", import));
    run(&mut group, put(shovel("b"), "1", None));
    run(&mut group, put(ParameterName { component: Component::UpstreamSet, ..shovel("set") }, "[]", import));
    let steps = [
        (put(shovel("a"), "2", None), [import, None, None]),
        (put(shovel("b"), "1", import), [import, None, None]),
        (put(shovel("b"), "2", import), [import, import, None]),
        (LinkCommand::ResumeRestored, [import, import, None]),
        (LinkCommand::Resume { only: Some(shovel("b")) }, [import, None, None]),
        (LinkCommand::Pause { only: None }, [hand, hand, None]),
        (LinkCommand::Resume { only: None }, [None; 3]),
        (LinkCommand::Pause { only: Some(shovel("a")) }, [hand, None, None]),
    ];
    for (command, expected) in steps {
        run(&mut group, command.clone());
        assert_eq!(pauses(&group), expected, "{command:?}");
    }
}

#[test]
fn a_restore_pauses_links_and_new_ones_but_a_promotion_or_a_recovery_does_not() {
    let (restore, hand) = (Some(Pause::Restore), Some(Pause::Hand));
    let before = || {
        let mut group = cluster();
        run(&mut group, put(shovel("a"), "1", None));
        run(&mut group, put(shovel("b"), "1", hand));
        group
    };
    for (is_successor, resume) in
        [(true, None), (false, Some(LinkCommand::ResumeRestored)), (false, Some(LinkCommand::Resume { only: None }))]
    {
        let mut group = before();
        let groups = [(RaftGroupId::META, 9)].into();
        let wanted = Restoration { cluster_id: "new".into(), groups, is_successor, ..Restoration::default() };
        group.machine.rebootstrap(&wanted).unwrap();
        group.reload();
        run(&mut group, put(shovel("c"), "1", None));
        let paused = restore.filter(|_| !is_successor);
        assert_eq!(
            (pauses(&group), group.machine.links_paused_by_restore()),
            (vec![paused, hand, paused], !is_successor)
        );
        let Some(resume) = resume else { continue };
        let by_hand = hand.filter(|_| resume == LinkCommand::ResumeRestored);
        run(&mut group, resume);
        run(&mut group, put(shovel("d"), "1", None));
        assert_eq!((pauses(&group), group.machine.links_paused_by_restore()), (vec![None, by_hand, None, None], false));
    }
    let mut group = before();
    let groups = [(
        RaftGroupId::META,
        RecoveredIncarnation { member: MemberId(1), index: 9, ..RecoveredIncarnation::default() },
    )]
    .into();
    group.machine.recover(&Recovery { epoch: 2, members: [MemberId(1)].into(), groups, ..Recovery::default() });
    assert_eq!(pauses(&group), [None, hand]);
}

#[test]
fn a_vhost_is_restored_with_paused_links_and_takes_them_along_when_it_is_deleted() {
    let mut group = cluster();
    run(&mut group, put(shovel("s"), "1", None));
    let (vhost, id) = (|| "copy".to_owned(), || "r".to_owned());
    let restore = |name: &str| LinkCommand::Restore {
        id: id(),
        name: ParameterName { vhost: vhost(), ..shovel(name) },
        parameter: LinkParameter::new("1", Author::System),
    };
    assert!(refusal(&mut group, restore("s")).contains("no restore of vhost 'copy'"));
    group.lead(MetaCommand::BeginVhostRestore { vhost: vhost(), id: id(), content: Vhost::default() });
    run(&mut group, restore("s"));
    group.lead(MetaCommand::CompleteVhostRestore { vhost: vhost(), id: id(), content: Vhost::default() });
    run(&mut group, restore("late"));
    run(&mut group, LinkCommand::ResumeRestored);
    assert_eq!(pauses(&group), [None, Some(Pause::Import)]);
    assert_eq!(group.machine.link_parameters_of("copy", Component::Shovel).count(), 1);
    group.lead(MetaCommand::DeleteVhost { name: vhost() });
    assert_eq!(pauses(&group), [None]);
}

#[test]
fn what_passes_a_limit_or_does_not_exist_is_refused() {
    let mut group = cluster();
    let largest = "1".repeat(32 << 10);
    let cases = [
        (put(shovel(""), "1", None), "1 to 255 bytes"),
        (put(shovel(&"n".repeat(256)), "1", None), "1 to 255 bytes"),
        (put(shovel("s"), &format!("{largest}1"), None), "more than 32768 bytes"),
        (put(ParameterName { vhost: "none".into(), ..shovel("s") }, "1", None), "no vhost 'none'"),
        (LinkCommand::Restart { name: shovel("s") }, "no shovel 's' in vhost '/'"),
        (LinkCommand::Pause { only: Some(shovel("s")) }, "no shovel 's' in vhost '/'"),
    ];
    for (command, words) in cases {
        let why = refusal(&mut group, command);
        assert!(why.contains(words), "{why}");
    }
    let fill = (0..512).map(|n| MetaCommand::Links { command: put(shovel(&n.to_string()), &largest, None) });
    group.send(GATEWAY, fill.collect());
    assert!(refusal(&mut group, put(shovel("s"), "1", None)).contains("more than 16777216 bytes"));
    assert_eq!(group.machine.check_link_parameter(&shovel("0"), &largest), Ok(()), "it replaces as much");
}

#[test]
fn an_older_machine_version_has_no_links_and_keeps_its_snapshot_format() {
    let mut group = cluster_in(MetaMachine::new().of_version(MachineVersion::MANAGEMENT));
    let format = group.machine.snapshot()[0];
    assert!(refusal(&mut group, put(shovel("s"), "1", None)).contains("until all members run"));
    let wanted =
        Restoration { cluster_id: "new".into(), groups: [(RaftGroupId::META, 9)].into(), ..Restoration::default() };
    group.machine.rebootstrap(&wanted).unwrap();
    assert_eq!([group.machine.snapshot()[0], cluster().machine.snapshot()[0]], [format; 2]);
}

#[test]
fn links_begin_paused_in_a_cluster_that_was_restored_before_it_could_have_any() {
    for is_restored in [false, true] {
        let mut group = cluster_in(MetaMachine::new().of_version(MachineVersion::MANAGEMENT));
        if is_restored {
            let groups = [(RaftGroupId::META, 9)].into();
            group
                .machine
                .rebootstrap(&Restoration { cluster_id: "new".into(), groups, ..Restoration::default() })
                .unwrap();
        }
        group.lead(MetaCommand::RaiseVersion { version: MachineVersion::LINKS });
        run(&mut group, put(shovel("s"), "1", None));
        assert_eq!(group.machine.links_paused_by_restore(), is_restored);
    }
}

#[test]
fn a_binding_that_crosses_a_pause_does_not_reach_the_backlog() {
    let mut group = cluster_in(MetaMachine::new().of_version(MachineVersion::SHOVEL_BACKLOGS));
    run(&mut group, put(shovel("s"), "1", None));
    let name = group.machine.backlog_name("/", "s").unwrap();
    group.lead(declare_queue(&name, SessionId::default()));
    let (source, destination) = ("amq.fanout".into(), Destination::Queue { name });
    let binding = Binding { source, destination, routing_key: "".into(), arguments: Default::default() };
    for (command, bindings) in [(LinkCommand::Pause { only: None }, 0), (LinkCommand::Resume { only: None }, 1)] {
        run(&mut group, command);
        group.lead(MetaCommand::Bind { vhost: "/".into(), binding: binding.clone(), session: SessionId::default() });
        let (_, queue) = group.machine.backlog_queues().next().unwrap();
        assert_eq!(group.machine.bindings_of_backlog(queue).count(), bindings);
    }
}

#[test]
fn a_shovel_keeps_its_creation_until_it_is_deleted() {
    let (old, new) = (MachineVersion::LINKS, MachineVersion::SHOVEL_IDS);
    let of = |group: &Meta, vhost| group.machine.link_parameter(vhost, Component::Shovel, "s").unwrap().clone();
    let mut group = cluster_in(MetaMachine::new().of_version(old));
    run(&mut group, put(shovel("s"), "1", None));
    let released = of(&group, "/");
    group.lead(MetaCommand::RaiseVersion { version: new });
    let first = of(&group, "/").creation.unwrap();
    run(&mut group, put(shovel("s"), "2", None));
    assert_eq!((released.creation, first.version, of(&group, "/").creation), (None, old, Some(first)));

    run(&mut group, LinkCommand::Delete { name: shovel("s"), only_revision: None });
    run(&mut group, put(shovel("s"), "2", None));
    let second = of(&group, "/").creation.unwrap();
    assert!(second.id != first.id && second.version == new);

    for (vhost, parameter) in [("old", released), ("new", of(&group, "/"))] {
        group.lead(MetaCommand::BeginVhostRestore { vhost: vhost.into(), id: "r".into(), content: Vhost::default() });
        let name = ParameterName { vhost: vhost.into(), ..shovel("s") };
        run(&mut group, LinkCommand::Restore { id: "r".into(), name, parameter });
    }
    assert_eq!((of(&group, "old").creation.unwrap().version, of(&group, "new").creation), (old, Some(second)));
}

#[test]
fn clusters_with_the_same_history_give_a_shovel_different_ids() {
    let [one, other] = ["one", "other"].map(|disk| {
        let mut group =
            bootstrapped_in(MetaMachine::new(), 1, 1, |_| NewMember { uuid: disk.into(), ..<_>::default() });
        run(&mut group, put(shovel("s"), "1", None));
        group.machine.link_parameter("/", Component::Shovel, "s").unwrap().creation
    });
    assert_ne!(one, other);
}
