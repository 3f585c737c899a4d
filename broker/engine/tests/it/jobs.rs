//! Jobs that park, move and delete messages, and delivery rates: with consumers, limits, permissions and failures.

use holdfast_access::Identity;
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{
    AdminAction, AdminError, FindRequest, ImportedObject, JobReport, JobRequest, JobWait, ManagementAction,
    PermissionRecord, TypedRequest,
};
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind, parked_queue_arguments};
use holdfast_machines::queue::{Grouping, JobAction, JobId, JobSpec, JobState, PauseReason};
use holdfast_machines::selector::Selection;
use holdfast_machines::time::Duration;

use crate::test_cluster::recovery::{QUEUE, plan, recover, three_of_five};
use crate::test_cluster::{Client, Cluster, declare, short};

const PARKED: &str = "q.parked";

fn ask<A: TypedRequest>(cluster: &mut Cluster, ask: A) -> Result<A::Reply, AdminError> {
    cluster.admin(cluster.first_alive(), ask.into_action()).and_then(A::reply)
}

fn change(cluster: &mut Cluster, action: ManagementAction) {
    ask(cluster, AdminAction::Manage(action)).expect("the change");
}

fn guest() -> Identity {
    Identity::stored("guest", &[])
}

fn add_queue(cluster: &mut Cluster, name: &str, arguments: Arguments) {
    let what = ImportedObject::Queue { name: name.into(), durable: true, auto_delete: false, arguments };
    change(cluster, ManagementAction::Declare { vhost: "/".into(), what });
}

/// `good 0`, `bad 1`, `good 2` and so on, as far as they have this word.
fn bodies(word: &str, count: usize) -> Vec<String> {
    let all = (0..count).map(|number| format!("{} {number}", ["good", "bad"][number % 2]));
    all.filter(|body| body.contains(word)).collect()
}

/// Declares `q` and its parked queue, and publishes [`bodies`].
fn fill(cluster: &mut Cluster, declaration: Method, count: usize) -> Client {
    fill_with(cluster, declaration, &bodies("", count))
}

/// [`bodies`] of which a round takes two.
fn large_bodies(word: &str, count: usize) -> Vec<String> {
    bodies(word, count).into_iter().map(|body| body + &" ".repeat(50_000)).collect()
}

fn fill_with(cluster: &mut Cluster, declaration: Method, bodies: &[String]) -> Client {
    let mut client = cluster.client(0);
    client.call(cluster, 1, declaration);
    add_queue(cluster, PARKED, parked_queue_arguments("q"));
    client.confirm_select(cluster);
    bodies.iter().for_each(|body| client.publish(cluster, "q", body));
    client.wait_confirmed(cluster, bodies.len() as u64);
    client
}

fn plain() -> Method {
    declare("q", true, false)
}

fn with_argument(name: &str, value: FieldValue) -> Method {
    let mut method = plain();
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries([(name, value)]).expect("a short name");
    }
    method
}

fn for_bad(action: JobAction) -> JobSpec {
    let selection = Selection { selector: None, body_text: Some("bad".into()) };
    JobSpec { action, selection, max_messages: None, per_second: None, closes_consumers: false }
}

fn move_bad() -> JobSpec {
    for_bad(JobAction::Move { to: "target".into() })
}

fn request(queue: &str, request: JobRequest) -> manage::Job {
    manage::Job { vhost: "/".into(), name: queue.into(), user: guest(), request: Box::new(request) }
}

fn try_start(cluster: &mut Cluster, queue: &str, spec: JobSpec) -> Result<Option<JobId>, AdminError> {
    ask(cluster, request(queue, JobRequest::Start { spec, accepts_unsafe_target: false }))
}

fn start(cluster: &mut Cluster, spec: JobSpec) -> JobId {
    try_start(cluster, "q", spec).expect("a start").expect("an id")
}

fn jobs_after(cluster: &mut Cluster, seconds: u64) -> Vec<JobReport> {
    cluster.run(Duration::from_secs(seconds));
    ask(cluster, manage::Jobs { vhost: "/".into(), name: "q".into(), user: guest() }).expect("the jobs")
}

fn state_after(cluster: &mut Cluster, seconds: u64) -> JobState {
    jobs_after(cluster, seconds)[0].summary.state
}

fn resume(cluster: &mut Cluster, job: JobId, spec: JobSpec) -> Result<Option<JobId>, AdminError> {
    ask(cluster, request("q", JobRequest::Resume { job, spec, accepts_unsafe_target: false }))
}

fn set_policy(cluster: &mut Cluster, kind: PolicyKind, definition: Arguments) {
    let policy = NewPolicy { pattern: "^(q\\.|target)".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    ask(cluster, AdminAction::PutPolicy { kind, vhost: "/".into(), name: "p".into(), policy }).expect("a policy");
}

#[test]
fn a_deletion_leaves_other_messages_untouched_and_takes_no_later_one() {
    let cluster = &mut Cluster::ready(3);
    let mut client = fill(cluster, plain(), 40);
    start(cluster, JobSpec { per_second: Some(5), ..for_bad(JobAction::Delete) });
    client.publish(cluster, "q", "bad, but late");
    client.wait_confirmed(cluster, 41);
    assert!((5..15).contains(&jobs_after(cluster, 2)[0].summary.counts.done));
    assert_eq!(state_after(cluster, 3), JobState::Done);
    let left = Vec::from_iter(std::iter::from_fn(|| client.get(cluster, "q")));
    assert!(left.iter().all(|message| !message.redelivered));
    let expected = [bodies("good", 40), vec!["bad, but late".into()]].concat();
    assert_eq!(Vec::from_iter(left.into_iter().map(|message| message.body)), expected);
}

#[test]
fn every_kind_of_queue_parks_and_unparks_also_while_it_is_paused() {
    let kinds = [
        plain(),
        declare("q", false, false),
        with_argument("x-max-priority", FieldValue::I32(5)),
        with_argument("x-single-active-consumer", FieldValue::Bool(true)),
        with_argument(Grouping::BY, FieldValue::text("header:order")),
    ];
    for kind in kinds {
        let cluster = &mut Cluster::ready(3);
        fill(cluster, kind.clone(), 10);
        let set_paused =
            |is_paused| ManagementAction::SetPaused { vhost: "/".into(), name: "q".into(), user: guest(), is_paused };
        change(cluster, set_paused(true));
        start(cluster, for_bad(JobAction::Park));
        assert_eq!(state_after(cluster, 1), JobState::Done, "{kind:?}");
        assert_eq!([cluster.queue_counts("q"), cluster.queue_counts(PARKED)], [Some((5, 0)); 2], "{kind:?}");
        let unpark = JobRequest::Start { spec: for_bad(JobAction::Unpark), accepts_unsafe_target: true };
        ask(cluster, request(PARKED, unpark)).expect("a start");
        cluster.run(Duration::from_secs(1));
        change(cluster, set_paused(false));
        assert_eq!(cluster.take_all("q"), [bodies("good", 10), bodies("bad", 10)].concat(), "{kind:?}");
    }
}

#[test]
fn whichever_member_dies_in_whichever_step_nothing_is_lost_or_repeated() {
    let mut unfinished = 0;
    for (steps, victim) in (0..48).flat_map(|steps| (0..3).map(move |victim| (steps, victim))) {
        let cluster = &mut Cluster::ready(3);
        fill_with(cluster, plain(), &large_bodies("", 20));
        cluster.ask(
            0,
            request("q", JobRequest::Start { spec: for_bad(JobAction::Park), accepts_unsafe_target: false })
                .into_action(),
        );
        (0..steps).for_each(|_| cluster.run_one_round(Duration::from_millis(1)));
        let ended = |cluster: &Cluster| format!("{:?}", cluster.events).contains("is done");
        let had_ended = ended(cluster);
        cluster.kill(victim);
        let Some(job) = jobs_after(cluster, 8).pop() else { continue };
        unfinished += usize::from(!had_ended);
        assert_eq!((job.summary.state, job.summary.counts.done), (JobState::Done, 10), "{steps} {victim}");
        let found = [cluster.take_all("q"), cluster.take_all(PARKED)];
        assert!(found == [large_bodies("good", 20), large_bodies("bad", 20)], "{steps} {victim}");
    }
    assert!(unfinished > 20, "only {unfinished} jobs were under way");
}

#[test]
fn a_round_takes_one_log_entry_in_its_queue_and_one_in_its_target() {
    let entries_of_job = |rounds: usize| {
        let cluster = &mut Cluster::ready(3);
        fill_with(cluster, plain(), &large_bodies("", 4 * rounds));
        let before = cluster.member(0).metrics().raft.last;
        start(cluster, for_bad(JobAction::Park));
        assert_eq!(state_after(cluster, 2), JobState::Done);
        cluster.member(0).metrics().raft.last - before
    };
    assert_eq!(entries_of_job(14) - entries_of_job(4), 2 * 10);
}

#[test]
fn a_match_that_a_consumer_holds_is_parked_when_it_returns_unless_it_is_acknowledged() {
    let cluster = &mut Cluster::ready(3);
    let mut client = fill(cluster, plain(), 4);
    let held = [(); 4].map(|()| client.get(cluster, "q").expect("a message").tag);
    start(cluster, for_bad(JobAction::Park));
    let job = jobs_after(cluster, 1).remove(0);
    assert_eq!((job.marked, job.wait), (2, Some(JobWait::Consumers)));
    let refusal = try_start(cluster, "q", for_bad(JobAction::Delete));
    assert!(format!("{refusal:?}").contains("unfinished job"), "{refusal:?}");
    client.ack(cluster, held[1], false);
    [held[0], held[3]].into_iter().for_each(|tag| client.nack(cluster, tag, true));
    let summary = jobs_after(cluster, 1).remove(0).summary;
    assert_eq!((summary.state, summary.counts.done, summary.counts.consumed), (JobState::Done, 1, 1));
    assert_eq!([cluster.take_all("q"), cluster.take_all(PARKED)], [["good 0"], ["bad 3"]]);
}

#[test]
fn an_option_closes_only_the_consumer_that_holds_a_match() {
    let cluster = &mut Cluster::ready(3);
    let mut innocent = fill(cluster, plain(), 2);
    let mut stuck = cluster.client(1);
    innocent.get(cluster, "q");
    stuck.get(cluster, "q");
    start(cluster, JobSpec { closes_consumers: true, ..for_bad(JobAction::Park) });
    assert!(matches!(stuck.method(cluster), (0, Method::ConnectionClose { .. })));
    assert_eq!(state_after(cluster, 2), JobState::Done);
    innocent.expect_silence(cluster);
    assert_eq!(cluster.take_all(PARKED), ["bad 1"]);
}

#[test]
fn a_job_waits_at_a_length_limit_and_a_cancelled_one_returns_the_rest_to_its_places() {
    let cluster = &mut Cluster::ready(3);
    fill(cluster, plain(), 20);
    add_queue(cluster, "target", [("x-max-length", Value::I64(3))].into());
    let job = start(cluster, move_bad());
    assert_eq!(jobs_after(cluster, 2)[0].wait, Some(JobWait::FullTarget));
    assert_eq!(cluster.take_all("target"), ["bad 1", "bad 3", "bad 5"]);
    assert_eq!(jobs_after(cluster, 2)[0].summary.counts.done, 6);
    ask(cluster, request("q", JobRequest::Cancel { job, owner: "guest".into() })).expect("cancelled");
    assert_eq!(state_after(cluster, 1), JobState::Cancelled);
    assert_eq!(cluster.take_all("target"), ["bad 7", "bad 9", "bad 11"]);
    assert_eq!(cluster.take_all("q"), [&bodies("good", 12)[..], &bodies("", 20)[12..]].concat());
}

#[test]
fn a_job_pauses_when_its_target_is_gone_and_goes_on_with_a_new_one() {
    let cluster = &mut Cluster::ready(3);
    let mut client = fill(cluster, plain(), 4);
    add_queue(cluster, "target", [("x-max-length", Value::I64(0))].into());
    let job = start(cluster, move_bad());
    client.call(
        cluster,
        1,
        Method::QueueDelete { queue: short("target"), if_unused: false, if_empty: false, no_wait: false },
    );
    assert_eq!(state_after(cluster, 2), JobState::Paused { reason: PauseReason::TargetGone });
    assert!(resume(cluster, job, move_bad()).is_err());
    add_queue(cluster, "target", Arguments::default());
    resume(cluster, job, move_bad()).expect("resumed");
    assert_eq!(state_after(cluster, 2), JobState::Done);
    assert_eq!([cluster.take_all("q"), cluster.take_all("target")], [bodies("good", 4), bodies("bad", 4)]);
}

#[test]
fn a_target_that_may_drop_messages_needs_consent_also_if_it_becomes_one_later() {
    let cluster = &mut Cluster::ready(3);
    fill(cluster, plain(), 20);
    for (argument, value) in [
        ("x-message-ttl", Value::I64(9_000)),
        ("x-expires", Value::I64(90_000)),
        ("x-message-deduplication", Value::Bool(true)),
    ] {
        add_queue(cluster, argument, [(argument, value)].into());
        let spec = for_bad(JobAction::Move { to: argument.into() });
        let refusal = try_start(cluster, "q", spec.clone());
        assert!(format!("{refusal:?}").contains("may be lost there"), "{refusal:?}");
        ask(cluster, request("q", JobRequest::Check { spec, accepts_unsafe_target: true })).expect("accepted");
    }
    add_queue(cluster, "target", Arguments::default());
    start(cluster, JobSpec { per_second: Some(1), ..move_bad() });
    set_policy(cluster, PolicyKind::User, [("message-ttl", Value::I64(60_000))].into());
    assert_eq!(state_after(cluster, 2), JobState::Paused { reason: PauseReason::TargetUnsafe });
}

#[test]
fn a_job_pauses_when_its_user_loses_a_permission() {
    let cluster = &mut Cluster::ready(3);
    fill(cluster, plain(), 20);
    let permit = |cluster: &mut Cluster, configure: &str| {
        let (vhost, user, all) = ("/".to_owned(), "guest".to_owned(), || ".*".to_owned());
        let record = PermissionRecord { vhost, user, configure: configure.into(), write: all(), read: all() };
        change(cluster, ManagementAction::SetPermissions(record));
    };
    let spec = JobSpec { per_second: Some(2), ..for_bad(JobAction::Park) };
    let job = start(cluster, spec.clone());
    permit(cluster, "^q$");
    assert_eq!(state_after(cluster, 1), JobState::Paused { reason: PauseReason::PermissionDenied });
    assert!(jobs_after(cluster, 9)[0].summary.counts.done <= 1);
    assert!(resume(cluster, job, spec.clone()).is_err());
    permit(cluster, ".*");
    resume(cluster, job, spec).expect("resumed");
    assert_eq!(state_after(cluster, 9), JobState::Done);
    assert_eq!(cluster.take_all(PARKED), bodies("bad", 20));
}

#[test]
fn a_parked_queue_ignores_the_policies_of_users_and_waits_at_those_of_operators() {
    let cluster = &mut Cluster::ready(3);
    fill(cluster, plain(), 20);
    set_policy(cluster, PolicyKind::User, [("message-ttl", Value::I64(1)), ("max-length", Value::I64(1))].into());
    set_policy(cluster, PolicyKind::Operator, [("max-length", Value::I64(4))].into());
    start(cluster, for_bad(JobAction::Park));
    assert_eq!(jobs_after(cluster, 3)[0].wait, Some(JobWait::FullTarget));
    assert_eq!(cluster.take_all(PARKED), bodies("bad", 8));
}

#[test]
fn parking_does_not_adopt_the_queue_of_a_stranger() {
    let cluster = &mut Cluster::ready(1);
    ["q", PARKED].into_iter().for_each(|name| add_queue(cluster, name, Arguments::default()));
    cluster.run(Duration::from_secs(1));
    let refusal = try_start(cluster, "q", for_bad(JobAction::Park));
    assert!(format!("{refusal:?}").contains("is not the parked queue"), "{refusal:?}");
}

#[test]
fn a_forced_recovery_cancels_the_job_and_keeps_what_it_had_taken() {
    let mut state = three_of_five("when-synced");
    let cluster = &mut state.cluster;
    add_queue(cluster, "target", [("x-max-length", Value::I64(0))].into());
    start(cluster, JobSpec { selection: Selection::default(), ..move_bad() });
    assert_eq!(jobs_after(cluster, 2)[0].taken, 10);
    state.away.into_iter().for_each(|at| cluster.kill(at));
    cluster.run(Duration::from_secs(10));
    let hash = plan(cluster, state.coordinator, true).hash();
    recover(cluster, state.coordinator, true, Some(hash)).expect("recovered");
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE).is_some());
    assert_eq!(state_after(cluster, 5), JobState::Aborted);
    assert_eq!(cluster.take_all("q"), Vec::from_iter((1..=10).map(|number| number.to_string())));
}

fn resume_at_rate(per_second: u32) -> ManagementAction {
    ManagementAction::ResumeAtRate { vhost: "/".into(), name: "q".into(), user: guest(), per_second }
}

#[test]
fn a_rate_holds_over_all_consumers_and_under_a_new_leader() {
    let cluster = &mut Cluster::ready(3);
    fill(cluster, plain(), 1_000);
    change(cluster, resume_at_rate(20));
    let leader = cluster.leader_of(QUEUE).expect("a leader");
    let mut clients = [1, 2].map(|step| cluster.client((leader + step) % 3));
    clients.iter_mut().for_each(|client| client.consume_unanswered(cluster, "q", "worker"));
    let mut delivered_in = |cluster: &mut Cluster, seconds| {
        cluster.run(Duration::from_secs(seconds));
        clients.iter_mut().map(|client| client.bodies_by_consumer(cluster).len()).sum::<usize>()
    };
    let before = delivered_in(cluster, 10);
    cluster.kill(leader);
    let during = delivered_in(cluster, 5);
    let after = delivered_in(cluster, 10);
    assert!((180..=220).contains(&before) && (180..=220).contains(&after), "{before} {after}");
    change(
        cluster,
        ManagementAction::SetPaused { vhost: "/".into(), name: "q".into(), user: guest(), is_paused: false },
    );
    assert_eq!(before + during + after + delivered_in(cluster, 2), 1_000);
}

#[test]
fn nothing_of_this_is_tried_before_all_members_are_upgraded() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion(13), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    fill(cluster, plain(), 2);
    let find =
        manage::Find { vhost: "/".into(), name: "q".into(), user: guest(), request: Box::<FindRequest>::default() };
    let jobs = manage::Jobs { vhost: "/".into(), name: "q".into(), user: guest() };
    let start = request("q", JobRequest::Start { spec: for_bad(JobAction::Delete), accepts_unsafe_target: false });
    for action in [find.into_action(), jobs.into_action(), start.into_action(), AdminAction::Manage(resume_at_rate(1))]
    {
        let refusal = cluster.admin(0, action);
        assert!(format!("{refusal:?}").contains("finish the upgrade"), "{refusal:?}");
    }
}
