//! The metadata of a cluster that is bootstrapped from a backup.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::*;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, Incarnation, MemberId, QueueId, RaftGroupId, ReplicaId, SessionId};
use holdfast_machines::meta::{
    ApplyTo, Binding, Destination, ExpectedMember, MetaCommand, MetaMachine, NewMember, NewPolicy, NewUser, Placement,
    PolicyKind, Rebootstrapped, Restoration, SOURCE_GENERATION, Vhost,
};

const META: RaftGroupId = RaftGroupId::META;
const NONCE: u64 = 0xfeed;

fn member(n: u64) -> NewMember {
    let (uuid, name, address) = (format!("uuid-{n}"), format!("m{n}"), format!("m{n}:5680"));
    NewMember { uuid, name, zone: format!("z{n}"), address, boot: Some(BootId(n * 100)) }
}

fn session() -> SessionId {
    SessionId { boot: BootId(100), conn: 1 }
}

fn declare(group: &mut Group<MetaMachine>, name: &str, exclusive: bool) -> (QueueId, Placement) {
    group.lead(MetaCommand::DeclareQueue {
        vhost: "/".into(),
        name: name.into(),
        durable: !exclusive,
        exclusive,
        auto_delete: false,
        arguments: Arguments::default(),
        session: session(),
    });
    let (queue, info) = group.machine.queue_named("/", name, session()).expect("a queue");
    (queue, info.placement)
}

fn group_of(placement: Placement) -> RaftGroupId {
    match placement {
        Placement::Replicated { group } => group,
        Placement::Transient { .. } => panic!("transient"),
    }
}

/// Three members, a user with permissions, a policy, an exchange, and a queue that is bound to it.
fn cluster() -> (Group<MetaMachine>, RaftGroupId) {
    let mut group = bootstrapped(3, 3, member);
    let (_, kept) = declare(&mut group, "kept", false);
    let (vhost, name) = (|| "/".to_owned(), || "app".to_owned());
    group.lead(MetaCommand::PutUser {
        user: NewUser { name: name(), hash: "old".into(), tags: vec!["monitoring".into()] },
    });
    let all = || ".*".to_owned();
    let (configure, write, read) = (all(), all(), "^kept$".to_owned());
    group.lead(MetaCommand::SetPermissions { vhost: vhost(), user: name(), configure, write, read });
    let definition = Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", Value::I64(2))]);
    let policy = NewPolicy { pattern: "^kept$".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    group.lead(MetaCommand::PutPolicy { kind: PolicyKind::User, vhost: vhost(), name: "two".into(), policy });
    group.lead(MetaCommand::DeclareExchange {
        vhost: vhost(),
        name: "events".into(),
        kind: "topic".into(),
        durable: true,
        auto_delete: false,
        internal: false,
        arguments: Arguments::default(),
    });
    for queue in ["kept", "mine"] {
        if queue == "mine" {
            declare(&mut group, "mine", true);
        }
        let destination = Destination::Queue { name: queue.into() };
        let binding = Binding {
            source: "events".into(),
            destination,
            routing_key: "a.#".into(),
            arguments: Arguments::default(),
        };
        group.lead(MetaCommand::Bind { vhost: vhost(), binding, session: session() });
    }
    (group, group_of(kept))
}

fn restoration(groups: &[(RaftGroupId, u64)]) -> Restoration {
    let expected = |n: u64| {
        let NewMember { name, address, zone, .. } = member(n);
        ExpectedMember { name, address, zone }
    };
    Restoration {
        cluster_id: "new".into(),
        bootstrap_member: NewMember { boot: None, uuid: "fresh".into(), ..member(8) },
        expected: vec![expected(8), expected(9)],
        defaults: None,
        user: None,
        nonce: NONCE,
        groups: groups.iter().copied().collect::<BTreeMap<_, _>>(),
        is_successor: false,
        is_lossless: false,
    }
}

fn replica(member: u64, generation: u32) -> ReplicaId {
    ReplicaId { member: MemberId(member), generation }
}

#[test]
fn a_restore_keeps_queues_and_users_but_no_members_or_sessions() {
    let (mut group, kept) = cluster();
    let before = group.machine.group(kept).unwrap().clone();
    let rebootstrapped = group.machine.rebootstrap(&restoration(&[(META, 40), (kept, 8)])).expect("a new cluster");
    let dropped = vec![("/".into(), "mine".into())];
    assert_eq!(rebootstrapped, Rebootstrapped { bootstrap_member: MemberId(4), dropped, abandoned: BTreeSet::new() });
    group.reload();
    let machine = &group.machine;
    let cluster = machine.cluster().unwrap();
    assert_eq!((cluster.cluster_id.as_str(), cluster.epoch, cluster.expected.len()), ("new", 1, 2));
    let members: Vec<_> = machine.members().map(|(id, info)| (id.0, info.uuid.as_str(), info.boot)).collect();
    assert_eq!(members, [(4, "fresh", None)]);
    assert_eq!(machine.user("app").map(|user| user.hash.as_str()), Some("old"));
    assert_eq!(machine.vhosts_of("app").collect::<Vec<_>>(), ["/"]);
    let vhost = machine.vhost("/").unwrap();
    assert!(vhost.exchanges.contains_key("events"));
    assert_eq!(
        vhost.bindings.values().map(BTreeSet::len).sum::<usize>(),
        1,
        "that of the exclusive queue went with it"
    );
    for (id, index) in [(META, 40), (kept, 8)] {
        let info = machine.group(id).expect("it goes on");
        let voters = vec![replica(4, SOURCE_GENERATION)];
        assert_eq!((&info.voters, &info.target.voters, info.changed_at), (&voters, &voters, index), "group {id}");
        assert_eq!((info.incarnation.nonce, info.target.preferred_leader), (NONCE, MemberId(4)));
    }
    let incarnation = machine.group(kept).unwrap().incarnation;
    assert_eq!(incarnation, Incarnation { counter: before.incarnation.counter + 1, nonce: NONCE });
    assert!(!machine.has_ended(BootId(100)) && machine.last_seq(BootId(100)) == 0, "no run is remembered");
}

#[test]
fn the_last_change_of_the_rabbitmq_compatibility_applies_and_a_restore_keeps_it() {
    use holdfast_machines::Machine;
    use holdfast_machines::meta::RabbitmqCompatibility::{Unset, V3_13, V4_3};
    let (mut group, kept) = cluster();
    let record = |group: &mut Group<MetaMachine>, member, value| {
        group.lead(MetaCommand::RecordCompatibility { member: MemberId(member), value });
        group.reload();
        group.machine.rabbitmq_compatibility()
    };
    let format = group.machine.snapshot()[0];
    for (member, value, in_effect) in [
        (9, V4_3, Unset),
        (1, V4_3, V4_3),
        (2, Unset, V4_3),
        (2, V3_13, V3_13),
        (1, V4_3, V3_13),
        (2, Unset, V4_3),
        (1, Unset, Unset),
    ] {
        assert_eq!(record(&mut group, member, value), in_effect, "{value:?} on member {member}");
    }
    assert_eq!(group.machine.snapshot()[0], format, "while it is unset, snapshots are as before");
    record(&mut group, 1, V4_3);
    group.machine.rebootstrap(&restoration(&[(META, 40), (kept, 8)])).expect("a new cluster");
    for (value, in_effect) in [(Unset, V4_3), (V3_13, V3_13), (Unset, Unset)] {
        assert_eq!(record(&mut group, 4, value), in_effect, "{value:?} after the restore");
    }
}

#[test]
fn members_that_join_a_restored_cluster_get_replicas() {
    let (mut group, kept) = cluster();
    let (_, other) = declare(&mut group, "other", false);
    let groups = [(META, 40), (kept, 8), (group_of(other), 5)];
    group.machine.rebootstrap(&restoration(&groups)).expect("a new cluster");
    group.lead(MetaCommand::BootStarted { member: MemberId(4), boot: BootId(401) });
    for n in [9, 10] {
        group.lead(MetaCommand::AddMember { member: member(n) });
    }
    let wanted = |id: RaftGroupId| group.machine.group(id).unwrap().target.voters.len();
    assert_eq!((wanted(META), wanted(kept), wanted(group_of(other))), (3, 2, 3));
    let (queue, placement) = declare(&mut group, "new", false);
    assert_eq!((queue, group_of(placement)), (QueueId(4), RaftGroupId(3)), "no number is given twice");
}

#[test]
fn queues_missing_from_a_backup_are_dropped() {
    let (mut group, kept) = cluster();
    let (gone, _) = declare(&mut group, "gone", false);
    let (empty, placement) = declare(&mut group, "empty", false);
    let empty_group = group_of(placement);
    let groups = [(META, 40), (kept, 8), (empty_group, 0)];
    let rebootstrapped = group.machine.rebootstrap(&restoration(&groups)).expect("a new cluster");
    let dropped: Vec<_> = rebootstrapped.dropped.iter().map(|(_, name)| name.as_str()).collect();
    assert_eq!(dropped, ["mine", "gone"]);
    assert!(group.machine.queue(gone).is_none() && group.machine.queue(empty).is_some());
    let info = group.machine.group(empty_group).unwrap();
    assert_eq!((info.changed_at, info.voters.as_slice()), (0, [replica(4, 0)].as_slice()), "a birth");
}

/// When the backup was made, queues were being restored into the old cluster. The process that restored them does not
/// know the new cluster, and cannot finish there. If such a queue were kept, nobody could use its name.
#[test]
fn queues_half_restored_at_the_time_of_a_backup_are_dropped() {
    let (mut group, kept) = cluster();
    let id = || "r".to_owned();
    let begin = |group: &mut Group<MetaMachine>, vhost: &str, name: &str| {
        let (vhost, name) = (vhost.to_owned(), name.to_owned());
        let arguments = Arguments::default();
        group.lead(MetaCommand::BeginQueueRestore { vhost, name, id: id(), auto_delete: false, arguments });
    };
    begin(&mut group, "/", "whole");
    group.lead(MetaCommand::CompleteQueueRestore { vhost: "/".into(), name: "whole".into(), id: id() });
    begin(&mut group, "/", "half");
    group.lead(MetaCommand::BeginVhostRestore { vhost: "old".into(), id: id(), content: Vhost::default() });
    begin(&mut group, "old", "inside");
    let group_named = |group: &Group<MetaMachine>, vhost: &str, name: &str| {
        let queue = group.machine.vhost(vhost).unwrap().queues[name];
        group_of(group.machine.queue(queue).unwrap().placement)
    };
    let whole = group_named(&group, "/", "whole");
    let in_part = [group_named(&group, "/", "half"), group_named(&group, "old", "inside")];
    let groups = [(META, 40), (kept, 8), (whole, 3), (in_part[0], 5), (in_part[1], 7)];

    let rebootstrapped = group.machine.rebootstrap(&restoration(&groups)).expect("a new cluster");
    group.reload();
    assert_eq!(rebootstrapped.abandoned, BTreeSet::from(in_part));
    let dropped: Vec<_> = rebootstrapped.dropped.iter().map(|(vhost, name)| format!("{vhost} {name}")).collect();
    assert_eq!(dropped, ["/ mine", "/ half", "old inside"]);
    assert!(group.machine.vhost("old").is_none());
    assert!(in_part.iter().all(|id| group.machine.group(*id).is_none()));
    assert!(group.machine.queue_named("/", "whole", session()).is_ok());
    assert_eq!([group.machine.restoring("/", "whole"), group.machine.restoring("/", "half")], [None, None]);
    group.lead(MetaCommand::BootStarted { member: MemberId(4), boot: BootId(401) });
    declare(&mut group, "half", false);
}

#[test]
fn a_restore_sets_the_password_of_the_new_clusters_user() {
    let user = |name: &str| NewUser { name: name.into(), hash: "new".into(), tags: vec!["administrator".into()] };
    for (name, tags) in [("app", "monitoring"), ("fresh", "administrator")] {
        let (mut group, _) = cluster();
        let wanted = Restoration { user: Some(user(name)), ..restoration(&[(META, 40)]) };
        group.machine.rebootstrap(&wanted).expect("a new cluster");
        let known = group.machine.user(name).expect("a user");
        assert_eq!((known.hash.as_str(), known.tags.as_slice()), ("new", [tags.to_owned()].as_slice()));
        assert_eq!(group.machine.vhosts_of(name).collect::<Vec<_>>(), ["/"]);
    }
}

#[test]
fn a_restore_under_the_old_cluster_id_is_refused() {
    let (mut group, _) = cluster();
    let same = Restoration { cluster_id: "c".into(), ..restoration(&[(META, 40)]) };
    assert_eq!(group.machine.rebootstrap(&same).map_err(|refusal| refusal.code), Err(406));
    assert!(MetaMachine::new().rebootstrap(&restoration(&[(META, 40)])).is_err());
    let many = Restoration { defaults: Some((3, 8)), ..restoration(&[(META, 40)]) };
    assert_eq!(group.machine.rebootstrap(&many).map_err(|refusal| refusal.code), Err(406));
}
