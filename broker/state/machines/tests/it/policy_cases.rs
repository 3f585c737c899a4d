//! Policies: which one applies to a queue, which values they accept, and where they place replicas.

use crate::support::*;
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, MemberId, QueueId, RaftGroupId, SessionId};
use holdfast_machines::meta::{
    ApplyTo, Change, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember, NewPolicy, Placement, PolicyKind,
    keys_not_honoured,
};

fn boot(member: u64) -> BootId {
    BootId(member * 100)
}

fn session(member: u64) -> SessionId {
    SessionId { boot: boot(member), conn: 1 }
}

/// Member `n`, which runs in one of the zones a, b and c.
fn member(n: u64) -> NewMember {
    let zone = ["a", "b", "c"][(n as usize - 1) % 3].to_owned();
    NewMember { uuid: format!("uuid-{n}"), name: format!("m{n}"), zone, address: String::new(), boot: Some(boot(n)) }
}

fn cluster(members: u64) -> Group<MetaMachine> {
    bootstrapped(members, 3, member)
}

/// Sends a command as a gateway does, and returns the reply.
fn ask(group: &mut Group<MetaMachine>, command: MetaCommand) -> MetaReply {
    let effects = group.send(HOME, vec![command]);
    let reply = effects.into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply),
        _ => None,
    });
    reply.expect("an answer")
}

fn refusal(group: &mut Group<MetaMachine>, command: MetaCommand) -> (u16, String) {
    match ask(group, command) {
        MetaReply::Refused { refusal } => (refusal.code, refusal.text),
        other => panic!("{other:?} instead of a refusal"),
    }
}

fn declare(group: &mut Group<MetaMachine>, name: &str, arguments: Arguments) -> QueueId {
    let command = MetaCommand::DeclareQueue {
        vhost: "/".into(),
        name: name.into(),
        durable: true,
        exclusive: false,
        auto_delete: false,
        arguments,
        session: session(1),
    };
    match ask(group, command) {
        MetaReply::QueueDeclared { queue, .. } => queue,
        other => panic!("{other:?}"),
    }
}

fn policy(pattern: &str, priority: i64, definition: Arguments) -> NewPolicy {
    NewPolicy { pattern: pattern.into(), apply_to: ApplyTo::All, priority, definition }
}

fn put(kind: PolicyKind, name: &str, policy: NewPolicy) -> MetaCommand {
    MetaCommand::PutPolicy { kind, vhost: "/".into(), name: name.into(), policy }
}

fn number(value: i64) -> Value {
    Value::I64(value)
}

fn names(names: &[&str]) -> Value {
    Value::Array(names.iter().map(|name| Value::string(*name)).collect())
}

fn exactly(count: i64) -> Arguments {
    Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", number(count))])
}

fn all() -> Arguments {
    Arguments::from([("ha-mode", Value::string("all"))])
}

fn group_of(group: &Group<MetaMachine>, queue: QueueId) -> RaftGroupId {
    match group.machine.queue(queue).expect("declared").placement {
        Placement::Replicated { group } => group,
        Placement::Transient { .. } => panic!("not replicated"),
    }
}

/// The members that should have a voter of the queue, and the one that should lead it.
fn target(group: &Group<MetaMachine>, queue: QueueId) -> (Vec<u64>, u64) {
    let info = group.machine.group(group_of(group, queue)).expect("there");
    let voters = info.target.voters.iter().map(|replica| replica.member.0).collect();
    (voters, info.target.preferred_leader.0)
}

fn names_of(group: &Group<MetaMachine>, queue: QueueId) -> (Option<&str>, Option<&str>) {
    let policy = group.machine.policy_of(queue);
    (policy.and_then(|policy| policy.user.as_deref()), policy.and_then(|policy| policy.operator.as_deref()))
}

#[test]
fn the_matching_policy_with_the_highest_priority_applies() {
    let mut group = cluster(3);
    let orders = declare(&mut group, "orders.eu", Arguments::default());
    let quorum = declare(&mut group, "orders.q", Arguments::from([("x-queue-type", Value::string("quorum"))]));
    let limit = |length| Arguments::from([("max-length", number(length))]);
    assert_eq!(names_of(&group, orders), (None, None));
    for (name, pattern, priority) in [("b", "^orders", 1), ("a", "orders", 1), ("low", "", 0), ("other", "^eu", 9)] {
        assert_eq!(ask(&mut group, put(PolicyKind::User, name, policy(pattern, priority, limit(5)))), MetaReply::Done);
    }
    assert_eq!(names_of(&group, orders), (Some("a"), None));
    let only_quorum = NewPolicy { apply_to: ApplyTo::QuorumQueues, ..policy(".*", 7, limit(1)) };
    let exchanges = NewPolicy { apply_to: ApplyTo::Exchanges, ..policy(".*", 8, Arguments::default()) };
    ask(&mut group, put(PolicyKind::User, "quorum", only_quorum));
    ask(&mut group, put(PolicyKind::User, "exchanges", exchanges));
    assert_eq!((names_of(&group, orders).0, names_of(&group, quorum).0), (Some("a"), Some("quorum")));
    let exchange = group.machine.policy_of_exchange("/", "amq.topic").expect("it matches");
    assert_eq!(exchange.user.as_deref(), Some("exchanges"));
    let delete =
        |name: &str| MetaCommand::DeletePolicy { kind: PolicyKind::User, vhost: "/".into(), name: name.into() };
    ask(&mut group, delete("a"));
    assert_eq!(names_of(&group, orders).0, Some("b"));
    group.reload();
    assert_eq!(names_of(&group, orders).0, Some("b"), "it is derived anew from a snapshot");
    assert_eq!(refusal(&mut group, delete("a")).0, 404);
}

#[test]
fn the_stricter_of_user_and_operator_policy_applies() {
    let mut group = cluster(3);
    let queue = declare(&mut group, "q", Arguments::default());
    let user = Arguments::from([
        ("max-length", number(100)),
        ("message-ttl", number(5)),
        ("ha-mode", Value::string("nodes")),
        ("ha-params", names(&["m1"])),
        ("dead-letter-exchange", Value::string("dlx")),
    ]);
    let operator = Arguments::from([
        ("max-length", number(10)),
        ("message-ttl", number(50)),
        ("min-in-sync-replicas", number(2)),
        ("ha-mode", Value::string("all")),
    ]);
    ask(&mut group, put(PolicyKind::User, "u", policy("", 0, user)));
    ask(&mut group, put(PolicyKind::Operator, "o", policy("", 0, operator)));
    let effective = group.machine.policy_of(queue).expect("both match");
    let expected = Arguments::from([
        ("dead-letter-exchange", Value::string("dlx")),
        ("ha-mode", Value::string("all")),
        ("max-length", number(10)),
        ("message-ttl", number(5)),
        ("min-in-sync-replicas", number(2)),
    ]);
    assert_eq!(effective.definition, expected, "the operator's ha-mode leaves the user's ha-params behind");
    assert_eq!(names_of(&group, queue), (Some("u"), Some("o")));
    ask(&mut group, put(PolicyKind::User, "u", policy("", 0, Arguments::from([("min-in-sync-replicas", number(3))]))));
    assert_eq!(group.machine.min_in_sync_replicas(queue), 3);
}

#[test]
fn a_consumer_timeout_of_zero_lifts_no_other_limit() {
    let timeout = |limit| Arguments::from([("consumer-timeout", number(limit))]);
    // The queue's argument, the user policy, the operator policy, and what applies.
    let table = [
        (Some(0), None, Some(5_000), Some(5_000)),
        (None, Some(0), Some(5_000), Some(5_000)),
        (None, Some(5_000), Some(0), Some(5_000)),
        (Some(3_000), Some(0), Some(0), Some(3_000)),
        (Some(9_000), Some(7_000), Some(8_000), Some(7_000)),
        (Some(0), Some(0), None, None),
    ];
    for (argument, user, operator, expected) in table {
        let mut group = cluster(3);
        for (kind, limit) in [(PolicyKind::User, user), (PolicyKind::Operator, operator)] {
            let Some(limit) = limit else { continue };
            assert_eq!(ask(&mut group, put(kind, "p", policy("", 0, timeout(limit)))), MetaReply::Done);
        }
        let arguments = argument.map(|limit| Arguments::from([("x-consumer-timeout", number(limit))]));
        let queue = declare(&mut group, "q", arguments.unwrap_or_default());
        let found = group.machine.consumer_timeout_ms(queue);
        assert_eq!(found, expected, "argument {argument:?}, user {user:?}, operator {operator:?}");
    }
}

#[test]
fn two_policies_together_never_need_more_copies_than_replicas() {
    let three = || Arguments::from([("min-in-sync-replicas", number(3))]);
    for (copies, replicas) in [(PolicyKind::User, PolicyKind::Operator), (PolicyKind::Operator, PolicyKind::User)] {
        let mut group = cluster(3);
        let queue = declare(&mut group, "q", Arguments::default());
        ask(&mut group, put(copies, "copies", policy("", 0, three())));
        assert_eq!(group.machine.min_in_sync_replicas(queue), 3);
        ask(&mut group, put(replicas, "replicas", policy("", 0, exactly(2))));
        assert_eq!(group.machine.min_in_sync_replicas(queue), 2, "with 3 no publish could ever be taken");
    }
}

#[test]
fn an_invalid_policy_is_refused_with_the_allowed_values() {
    let text = |value: &str| Value::string(value);
    #[rustfmt::skip]
    let cases: Vec<(Arguments, &str)> = vec![
        (Arguments::from([("max-lenght", number(1))]), "'max-lenght' is not a key of a policy; there are: alternate-exchange"),
        (Arguments::from([("max-length", number(-1))]), "max-length must be a number of at least 0, not '-1'"),
        (Arguments::from([("max-length", text("1"))]), "max-length must be a number"),
        (Arguments::from([("expires", number(0))]), "at least 1"),
        (Arguments::from([("overflow", text("drop"))]), "must be one of: drop-head, reject-publish, reject-publish-dlx"),
        (Arguments::from([("min-in-sync-replicas", number(8))]), "a number from 1 to 7"),
        (Arguments::from([("ha-mode", text("some"))]), "must be one of: all, exactly, nodes"),
        (Arguments::from([("ha-mode", text("exactly"))]), "ha-mode exactly needs ha-params: a number from 1 to 7"),
        (exactly(0), "a number from 1 to 7"),
        (exactly(8), "a number from 1 to 7"),
        (Arguments::from([("ha-mode", text("nodes")), ("ha-params", number(2))]), "a list of 1 to 7 member names"),
        (Arguments::from([("ha-mode", text("nodes")), ("ha-params", names(&[]))]), "a list of 1 to 7 member names"),
        (Arguments::from([("ha-mode", text("all")), ("ha-params", number(2))]), "takes no ha-params"),
        (Arguments::from([("ha-params", number(2))]), "ha-params needs ha-mode"),
        (Arguments::from([("ha-sync-mode", text("never"))]), "must be one of: automatic, manual"),
        (Arguments::from([("ha-promote-on-failure", text("never"))]), "must be one of: when-synced, always"),
        (Arguments::from([("expires", number(5)), ("expires", number(6))]), "given twice"),
        (Arguments([exactly(2).0, vec![("min-in-sync-replicas".into(), number(3))]].concat()), "no publish could be taken"),
    ];
    let mut group = cluster(3);
    for (definition, says) in cases {
        let (code, text) = refusal(&mut group, put(PolicyKind::User, "p", policy("", 0, definition)));
        assert_eq!(code, 406);
        assert!(text.starts_with("policy 'p': ") && text.contains(says), "{text}");
    }
    let dlx = Arguments::from([("dead-letter-exchange", text("x"))]);
    let (_, text) = refusal(&mut group, put(PolicyKind::Operator, "p", policy("", 0, dlx)));
    assert!(text.contains("is not a key of an operator policy"), "{text}");
    let (_, text) = refusal(&mut group, put(PolicyKind::User, "p", policy("(", 0, all())));
    assert!(text.contains("'(' is not a regular expression"), "{text}");
    assert_eq!(refusal(&mut group, put(PolicyKind::User, "", policy("", 0, all()))).0, 406);
    let long = "x".repeat(256);
    assert_eq!(refusal(&mut group, put(PolicyKind::User, "p", policy(&long, 0, all()))).0, 406);
    let (kind, vhost, name) = (PolicyKind::User, "none".to_owned(), "p".to_owned());
    assert_eq!(refusal(&mut group, MetaCommand::PutPolicy { kind, vhost, name, policy: policy("", 0, all()) }).0, 404);
    assert_eq!(group.machine.policies(PolicyKind::User).count(), 0);
}

#[test]
fn a_changed_policy_moves_the_replicas_of_its_queues() {
    struct Case {
        what: &'static str,
        members: u64,
        definition: Arguments,
        voters: &'static [u64],
        leader: u64,
    }
    let nodes = |list: &[&str]| Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", names(list))]);
    #[rustfmt::skip]
    let cases = [
        Case { what: "without a word on replicas the factor", members: 5, definition: Arguments::default(), voters: &[1, 2, 3], leader: 1 },
        Case { what: "all", members: 5, definition: all(), voters: &[1, 2, 3, 4, 5], leader: 1 },
        Case { what: "all, but no more than seven", members: 9, definition: all(), voters: &[1, 2, 3, 4, 5, 6, 7], leader: 1 },
        Case { what: "exactly one", members: 5, definition: exactly(1), voters: &[1], leader: 1 },
        Case { what: "exactly two", members: 5, definition: exactly(2), voters: &[1, 2], leader: 1 },
        Case { what: "exactly five", members: 5, definition: exactly(5), voters: &[1, 2, 3, 4, 5], leader: 1 },
        Case { what: "exactly more than there are", members: 3, definition: exactly(5), voters: &[1, 2, 3], leader: 1 },
        Case { what: "those named, elsewhere", members: 5, definition: nodes(&["m4", "m5"]), voters: &[4, 5], leader: 4 },
        Case { what: "those named that there are", members: 5, definition: nodes(&["m5", "m1", "m77"]), voters: &[1, 5], leader: 1 },
        Case { what: "nobody is named that is there", members: 5, definition: nodes(&["x"]), voters: &[1, 2, 3], leader: 1 },
    ];
    for case in cases {
        let mut group = cluster(case.members);
        let old = declare(&mut group, "old", Arguments::default());
        assert_eq!(target(&group, old), (vec![1, 2, 3], 1));
        assert_eq!(ask(&mut group, put(PolicyKind::User, "p", policy("", 0, case.definition))), MetaReply::Done);
        assert_eq!(target(&group, old), (case.voters.to_vec(), case.leader), "{}: one that was there", case.what);
        let actual: Vec<u64> =
            group.machine.group(group_of(&group, old)).expect("there").voters.iter().map(|it| it.member.0).collect();
        assert_eq!(actual, [1, 2, 3], "{}: where it is changes only as it moves", case.what);
        let new = declare(&mut group, "new", Arguments::default());
        assert_eq!(target(&group, new).0.len(), case.voters.len(), "{}: a new one", case.what);
        let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "p".to_owned());
        assert_eq!(ask(&mut group, MetaCommand::DeletePolicy { kind, vhost, name }), MetaReply::Done);
        assert_eq!(target(&group, old).0.len(), 3, "{}: without the policy again", case.what);
    }
}

#[test]
fn queues_spread_to_new_members_if_their_policy_says_so() {
    let mut group = cluster(2);
    let plain = declare(&mut group, "plain", Arguments::default());
    let everywhere = declare(&mut group, "everywhere", Arguments::default());
    let named = declare(&mut group, "named", Arguments::default());
    let nodes = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", names(&["m4"]))]);
    ask(&mut group, put(PolicyKind::User, "all", policy("every", 0, all())));
    ask(&mut group, put(PolicyKind::User, "nodes", policy("named", 0, nodes)));
    assert_eq!(target(&group, plain).0, [1, 2]);
    group.lead(MetaCommand::AddMember { member: member(3) });
    assert_eq!(target(&group, plain).0, [1, 2, 3], "it has its factor once there are enough");
    group.lead(MetaCommand::AddMember { member: member(4) });
    assert_eq!(target(&group, plain).0, [1, 2, 3]);
    assert_eq!(target(&group, everywhere).0, [1, 2, 3, 4]);
    assert_eq!(target(&group, named), (vec![4], 4));
    let retire = MetaCommand::RetireMember { member: MemberId(2) };
    assert_eq!(ask(&mut group, retire), MetaReply::Done, "`ha-mode: all` needs one replica less then");
    assert_eq!((target(&group, everywhere).0, target(&group, plain).0), (vec![1, 3, 4], vec![1, 3, 4]));
}

#[test]
fn leaders_move_to_the_zones_that_a_policy_prefers() {
    let mut group = cluster(2); // In the zones a and b.
    let queue = declare(&mut group, "paid", Arguments::default());
    assert_eq!(target(&group, queue).1, 1, "the declaring member");
    let zones = |zones: &[&str]| {
        let names = zones.iter().map(|zone| Value::string(*zone)).collect();
        Arguments::from([("queue-leader-zones", Value::Array(names))])
    };
    ask(&mut group, put(PolicyKind::User, "near", policy("paid", 0, zones(&["c", "b"]))));
    assert_eq!(target(&group, queue).1, 2, "a queue that exists moves its leader");
    let new = declare(&mut group, "paid.new", Arguments::default());
    assert_eq!(target(&group, new).1, 2, "a new one begins there");
    group.lead(MetaCommand::AddMember { member: member(3) });
    assert_eq!([queue, new].map(|queue| target(&group, queue).1), [3, 3], "a better zone has a member at last");
    let (code, text) = refusal(&mut group, put(PolicyKind::User, "none", policy("x", 0, zones(&[]))));
    assert_eq!(code, 406);
    assert!(text.contains("queue-leader-zones must be a list of names"), "{text}");
}

#[test]
fn a_policy_overrides_the_declared_number_of_replicas() {
    let mut group = cluster(5);
    let size = |count| Arguments::from([("x-quorum-initial-group-size", number(count))]);
    let five = declare(&mut group, "five", size(5));
    assert_eq!(target(&group, five).0.len(), 5);
    let capped = declare(&mut group, "capped", size(100));
    assert_eq!(group.machine.replicas_wanted(capped), 7);
    ask(&mut group, put(PolicyKind::User, "p", policy("five", 0, exactly(2))));
    assert_eq!(target(&group, five).0.len(), 2);
    let locator = |value| Arguments::from([("x-queue-leader-locator", Value::string(value))]);
    let local = declare(&mut group, "local", locator("client-local"));
    assert_eq!(target(&group, local).1, 1, "the declaring member");
    let balanced = declare(&mut group, "balanced", locator("balanced"));
    let leads_nothing = target(&group, balanced).1;
    assert_ne!(leads_nothing, 1, "a member that leads nothing yet");
    let by_policy = Arguments::from([("queue-leader-locator", Value::string("balanced"))]);
    ask(&mut group, put(PolicyKind::User, "spread", policy("spread", 0, by_policy)));
    let spread = declare(&mut group, "spread", Arguments::default());
    assert!(![1, leads_nothing].contains(&target(&group, spread).1), "the next one");
    let argued = declare(&mut group, "spread.but", locator("client-local"));
    assert_eq!(target(&group, argued).1, 1, "an argument outweighs a policy");
    let wrong = MetaCommand::DeclareQueue {
        vhost: "/".into(),
        name: "wrong".into(),
        durable: true,
        exclusive: false,
        auto_delete: false,
        arguments: locator("nearby"),
        session: session(1),
    };
    assert_eq!(refusal(&mut group, wrong).0, 406);
}

#[test]
fn the_default_min_in_sync_replicas_applies_without_a_policy() {
    let mut group = cluster(3);
    let plain = declare(&mut group, "plain", Arguments::default());
    let single = declare(&mut group, "single", Arguments::default());
    let strict = declare(&mut group, "strict", Arguments::default());
    ask(&mut group, put(PolicyKind::User, "single", policy("single", 0, exactly(1))));
    let three = Arguments::from([("min-in-sync-replicas", number(3))]);
    ask(&mut group, put(PolicyKind::User, "strict", policy("strict", 0, three)));
    let wanted =
        |group: &Group<MetaMachine>| [plain, single, strict].map(|queue| group.machine.min_in_sync_replicas(queue));
    assert_eq!(wanted(&group), [0, 0, 3]);
    ask(&mut group, MetaCommand::SetDefaultMinInSync { min_in_sync_replicas: 2 });
    assert_eq!(wanted(&group), [2, 1, 3]);
    assert_eq!(refusal(&mut group, MetaCommand::SetDefaultMinInSync { min_in_sync_replicas: 8 }).0, 406);
    let effects = group.lead(MetaCommand::SetDefaultMinInSync { min_in_sync_replicas: 0 });
    assert!(effects.contains(&MetaEffect::Changed { change: Change::Replication }), "leaders look at their groups");
    assert_eq!(wanted(&group), [0, 0, 3]);
}

/// Regression: a policy named no member of the cluster. Confirms then waited for fewer copies than the cluster's
/// default. A queue that had only one replica left was not reported as under-replicated.
#[test]
fn a_policy_for_unknown_members_keeps_the_default_copies() {
    let mut group = cluster(3);
    let queue = declare(&mut group, "q", Arguments::default());
    let id = group_of(&group, queue);
    assert_eq!(ask(&mut group, MetaCommand::SetDefaultMinInSync { min_in_sync_replicas: 3 }), MetaReply::Done);
    let nodes = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", names(&["rabbit@a"]))]);
    assert_eq!(ask(&mut group, put(PolicyKind::User, "imported", policy("", 0, nodes))), MetaReply::Done);
    let meta = &group.machine;
    assert_eq!((meta.replicas_wanted(queue), meta.min_in_sync_replicas(queue), meta.voters_expected(id)), (3, 3, 3));
}

/// Regression: a user policy named no member of the cluster. Confirms still waited for at most as many copies as the
/// policy had names, although the operator policy asked for more.
#[test]
fn a_policy_for_unknown_members_keeps_the_operators_copies() {
    let mut group = cluster(3);
    let queue = declare(&mut group, "q", Arguments::default());
    let three = Arguments::from([("min-in-sync-replicas", number(3))]);
    ask(&mut group, put(PolicyKind::Operator, "copies", policy("", 0, three)));
    for (names_of_members, copies) in [(["rabbit@a", "rabbit@b"], 3), (["m1", "m2"], 2)] {
        let nodes = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", names(&names_of_members))]);
        ask(&mut group, put(PolicyKind::User, "nodes", policy("", 0, nodes)));
        assert_eq!(group.machine.min_in_sync_replicas(queue), copies, "{names_of_members:?}");
    }
}

/// Regression: `ha-params` had a name that no member has, or one name twice. The queue got fewer replicas than a
/// confirm needed copies, and each publish was refused.
#[test]
fn a_confirm_never_needs_copies_on_members_that_do_not_exist() {
    for of_policy in [false, true] {
        for (named, copies) in [(["m1", "typo"], 1), (["m1", "m1"], 1), (["m1", "m2"], 2), (["typo", "slip"], 2)] {
            let mut group = cluster(3);
            let queue = declare(&mut group, "q", Arguments::default());
            let mut definition = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", names(&named))]);
            if of_policy {
                definition.0.push(("min-in-sync-replicas".into(), number(2)));
            } else {
                ask(&mut group, MetaCommand::SetDefaultMinInSync { min_in_sync_replicas: 2 });
            }
            assert_eq!(ask(&mut group, put(PolicyKind::User, "nodes", policy("", 0, definition))), MetaReply::Done);
            assert_eq!(group.machine.min_in_sync_replicas(queue), copies, "{named:?}, by policy: {of_policy}");
            assert!(target(&group, queue).0.len() >= copies as usize, "{named:?}");
        }
    }
}

/// Regression: queues whose policy named only the leaving member kept one replica for ever, while publishers waited for
/// two copies.
#[test]
fn a_queue_placed_only_on_a_retired_member_gets_other_replicas() {
    for (mode, voters) in [("automatic", 3), ("manual", 1)] {
        let mut group = cluster(4);
        let nodes = [("ha-mode", Value::string("nodes")), ("ha-params", names(&["m4"]))];
        let definition =
            Arguments([Arguments::from(nodes).0, vec![("ha-sync-mode".into(), Value::string(mode))]].concat());
        ask(&mut group, put(PolicyKind::User, "nodes", policy("", 0, definition)));
        let queue = declare(&mut group, "q", Arguments::default());
        assert_eq!(target(&group, queue), (vec![4], 4));
        assert_eq!(ask(&mut group, MetaCommand::RetireMember { member: MemberId(4) }), MetaReply::Done);
        let wanted = &group.machine.group(group_of(&group, queue)).expect("there").target;
        assert_eq!((wanted.voters.len(), wanted.unsynchronised.len()), (voters, 3 - voters), "{mode}");
    }
}

#[test]
fn queues_without_a_policy_follow_the_replication_factor() {
    let mut group = cluster(3);
    let plain = declare(&mut group, "plain", Arguments::default());
    let strict = declare(&mut group, "strict", Arguments::default());
    ask(&mut group, put(PolicyKind::User, "strict", policy("strict", 0, exactly(3))));
    let voters = |group: &Group<MetaMachine>| {
        [plain, strict].map(|queue| group.machine.group(group_of(group, queue)).expect("a group").target.voters.len())
    };
    for (replicas, expected) in [(1, [1, 3]), (3, [3, 3]), (3, [3, 3])] {
        assert_eq!(ask(&mut group, MetaCommand::SetReplicationFactor { replicas }), MetaReply::Done);
        assert_eq!(voters(&group), expected, "{replicas}");
    }
    for replicas in [0, 8] {
        assert_eq!(refusal(&mut group, MetaCommand::SetReplicationFactor { replicas }).0, 406);
    }
}

/// Members refuse to propose such a policy, but an old log may contain it.
#[test]
fn a_stored_policy_with_a_pattern_that_is_too_large_applies_and_can_be_deleted() {
    let mut group = cluster(3);
    let [fits, other] = ["box", "bag"].map(|name| declare(&mut group, name, Arguments::default()));
    let command = put(PolicyKind::User, "costly", policy("(.?){9000}x", 0, exactly(1)));
    assert!(command.check_patterns().is_err());
    assert_eq!(ask(&mut group, command), MetaReply::Done);
    let restored =
        <MetaMachine as holdfast_machines::Machine>::restore(&holdfast_machines::Machine::snapshot(&group.machine));
    let restored = restored.expect("a snapshot");
    assert!(restored.policy_of(fits).is_some() && restored.policy_of(other).is_none());
    let delete = MetaCommand::DeletePolicy { kind: PolicyKind::User, vhost: "/".into(), name: "costly".into() };
    assert_eq!(ask(&mut group, delete), MetaReply::Done);
    assert_eq!(group.machine.policy_of(fits), None);
}

/// A released build refused these, and wrote the refused command to its log.
#[test]
fn keys_of_a_later_version_are_refused_until_the_cluster_has_it() {
    let (user, operator) = (PolicyKind::User, PolicyKind::Operator);
    let cases = [
        (user, "ha-sync-batch-size", number(100)),
        (user, "max-in-memory-length", number(0)),
        (operator, "max-in-memory-bytes", number(1000)),
        (user, "max-age", Value::string("7D")),
        (user, "initial-cluster-size", number(3)),
        (user, "stream-max-segment-size-bytes", number(1000)),
        (user, "stream-filter-size-bytes", number(16)),
        (operator, "target-group-size", number(3)),
        (user, "delivery-limit", number(-1)),
        (operator, "queue-version", number(2)),
    ];
    for (kind, key, value) in cases {
        let definition = Arguments::from([(key, value), ("max-length", number(5))]);
        let command = || put(kind, "p", policy("", 0, definition.clone()));
        for version in [MachineVersion(7), MachineVersion(8)] {
            let mut old = bootstrapped_in(MetaMachine::new().of_version(version), 3, 3, member);
            let (_, text) = refusal(&mut old, command());
            assert!(text.contains(key) && !text.contains(", target-group-size"), "{text}");
        }
        if key != "queue-version" {
            assert_eq!(keys_not_honoured(&definition, MachineVersion(8)), [key]);
        }
        assert!(keys_not_honoured(&definition, MachineVersion::MORE_POLICY_KEYS).is_empty());
        let mut group = cluster(3);
        let queue = declare(&mut group, "q", Arguments::default());
        assert_eq!(ask(&mut group, command()), MetaReply::Done, "{key}");
        // A policy for streams applies to no queue.
        let applies = !["max-age", "initial-cluster-size", "stream-max-segment-size-bytes"].contains(&key);
        assert_eq!(group.machine.settings_of(queue).expect("declared").1.max_length, applies.then_some(5), "{key}");
    }
}

#[test]
fn a_negative_delivery_limit_is_no_limit_and_lifts_no_other() {
    // The limits of the argument, the policy and the operator policy, and the one that counts.
    let cases = [
        (None, Some(-1), None, None),
        (None, Some(-1), Some(-1), None),
        (Some(4), Some(-1), None, Some(4)),
        (None, Some(-1), Some(3), Some(3)),
        (None, Some(2), Some(-1), Some(2)),
        (None, Some(0), Some(3), Some(0)),
    ];
    for (argument, user, operator, expected) in cases {
        let only =
            |key: &str, limit: Option<i64>| Arguments(limit.iter().map(|it| (key.into(), number(*it))).collect());
        let mut group = cluster(3);
        let queue = declare(&mut group, "q", only("x-delivery-limit", argument));
        for (kind, limit) in [(PolicyKind::User, user), (PolicyKind::Operator, operator)] {
            let command = put(kind, "p", policy("", 0, only("delivery-limit", limit)));
            assert_eq!(ask(&mut group, command), MetaReply::Done);
        }
        let (settings, _) = group.machine.settings_of(queue).expect("declared");
        assert_eq!(settings.delivery_limit, expected, "{argument:?} {user:?} {operator:?}");
    }
}

#[test]
fn the_target_group_size_sets_the_replicas() {
    let size = |count| Arguments::from([("target-group-size", number(count))]);
    let none = Arguments::default;
    // The policy, the operator policy, and the replicas.
    let cases = [
        (size(5), none(), 5),
        (size(1), none(), 1),
        (size(99), none(), 7),
        (size(5), size(2), 5),
        (size(2), size(5), 5),
        (exactly(1), size(5), 5),
        (size(5), exactly(2), 2),
        (Arguments([exactly(2).0, size(5).0].concat()), none(), 2),
    ];
    for (user, operator, replicas) in cases {
        let mut group = cluster(8);
        let before = declare(&mut group, "before", none());
        for (kind, definition) in [(PolicyKind::User, &user), (PolicyKind::Operator, &operator)] {
            assert_eq!(ask(&mut group, put(kind, "p", policy("", 0, definition.clone()))), MetaReply::Done);
        }
        for queue in [before, declare(&mut group, "after", none())] {
            assert_eq!(target(&group, queue).0.len(), replicas, "{user:?} {operator:?}");
        }
    }
    let too_few = Arguments([size(2).0, vec![("min-in-sync-replicas".into(), number(3))]].concat());
    for definition in [size(0), too_few] {
        assert_eq!(refusal(&mut cluster(3), put(PolicyKind::User, "p", policy("", 0, definition))).0, 406);
    }
}

#[test]
fn only_a_restore_can_exempt_a_queue_from_the_ttl_of_an_operator() {
    let marked = || holdfast_machines::meta::replay_queue_arguments("q");
    let mut group = bootstrapped_in(MetaMachine::new().of_version(MachineVersion(13)), 3, 3, member);
    let definition = Arguments::from([("max-length", number(10)), ("message-ttl", number(50))]);
    ask(&mut group, put(PolicyKind::Operator, "o", policy("", 0, definition)));
    declare(&mut group, "before", marked());
    group.lead(MetaCommand::RaiseVersion { version: MachineVersion::REPLAYS });
    declare(&mut group, "after", marked());
    let (vhost, name, id) = ("/".into(), "replay".into(), "id".into());
    ask(&mut group, MetaCommand::BeginQueueRestore { vhost, name, id, auto_delete: false, arguments: marked() });
    let limits = group.machine.queues().filter_map(|(id, _)| group.machine.settings_of(id));
    let limits = Vec::from_iter(limits.map(|(_, it)| (it.message_ttl_ms, it.max_length)));
    assert_eq!(limits, [(Some(50), Some(10)), (Some(50), Some(10)), (None, Some(10))]);
}
