//! Kills an operator at each of its calls, and checks that a new operator completes the task.
//!
//! A killed operator leaves nothing but the state of the API server and of the brokers. So the task is first done once
//! without a kill. Meanwhile, the state is copied twice at each call: before the request reaches the server, and after
//! the server has carried it out, when the operator does not know that yet. From each copy, a new operator must reach
//! the same end.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;

use super::{scale_down::names, *};

mod canary;
mod crash_points;
mod failback;
mod members;
mod recovery;
mod restore;
mod topology;

use crash_points::{CrashPoint, Watch, state};

/// The most rounds that a task may take.
const MAX_ROUNDS: usize = 80;

/// A task of the operator, and its surroundings.
#[derive(Clone, Copy)]
pub struct Task {
    /// One pass of the operator over each object.
    round: for<'a> fn(&'a World) -> BoxFuture<'a, ()>,
    /// What the brokers, Kubernetes and the user do between two rounds.
    meanwhile: fn(&World),
    is_done: fn(&World) -> bool,
}

/// How long each operator lives.
#[derive(Clone, Copy, PartialEq)]
enum Life {
    Long,
    /// Each operator is killed after its first change of an object.
    OneChange,
}

/// Does the task without a kill, then once more from each moment at which the operator could have been killed, and at
/// last with operators that are killed again and again. Checks that the end is always the same. Returns the world of
/// the run without a kill.
async fn is_continued(mut world: World, task: Task) -> World {
    let mut start = world.copy();
    let cuts = finish(&mut world, task, Life::Long, "undisturbed").await;
    let end = end_of(&world);
    for CrashPoint { moment, world: mut left } in cuts {
        // The next operator starts at once, or only after the brokers and Kubernetes have continued without one.
        let mut late = left.copy();
        (task.meanwhile)(&late);
        if end_of(&late) != end_of(&left) {
            let who = format!("{moment}, with a late successor");
            finish(&mut late, task, Life::Long, &who).await;
            assert_same(&end, &end_of(&late), &who);
        }
        finish(&mut left, task, Life::Long, &moment).await;
        assert_same(&end, &end_of(&left), &moment);
    }
    finish(&mut start, task, Life::OneChange, "killed after each change").await;
    assert_same(&end, &end_of(&start), "killed after each change");
    world
}

/// Does the task with a new operator, until nothing changes any more. Returns the states that the operator would have
/// left if it had been killed.
async fn finish(world: &mut World, task: Task, life: Life, who: &str) -> Vec<CrashPoint> {
    let mut watch = Watch::start_operator(world);
    let mut cuts = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let before = state(&world.api, &world.brokers);
        (task.round)(world).await;
        let mut left = watch.crash_points(world);
        for crash_point in &left {
            assert_majority(&crash_point.world, who);
        }
        let has_changed = |crash_point: &CrashPoint| crash_point.world.api.version() != before.0;
        if let (Life::OneChange, Some(at)) = (life, left.iter().position(has_changed)) {
            *world = left.swap_remove(at).world;
            watch = Watch::start_operator(world);
        }
        cuts.extend(left);
        (task.meanwhile)(world);
        assert_majority(world, who);
        if (task.is_done)(world) && state(&world.api, &world.brokers) == before {
            return cuts;
        }
    }
    panic!("{who}: not done: {:#?}", world.status());
}

/// Checks that the operator leaves the brokers their majority: if a broker has a quorum, more than half of the members
/// must run, unless the cluster is superseded.
fn assert_majority(world: &World, who: &str) {
    let brokers = (0..9).filter_map(|number| world.brokers.get(&format!("demo-{number}-0")));
    let serves = |health: &Health| health.quorum && health.archive.as_ref().is_none_or(|it| it.superseded.is_none());
    let Some(health) = brokers.into_iter().find(serves) else { return };
    let joined: Vec<String> = health.members.into_iter().filter(|m| m.id.is_some()).map(|m| m.name).collect();
    let runs = |name: &&String| world.brokers.get(name).is_some() && names(world, PODS).contains(name);
    let running: Vec<&String> = joined.iter().filter(runs).collect();
    assert!(running.len() * 2 > joined.len(), "{who}: of {joined:?} only {running:?} run");
}

/// The state that must be the same after each run: all objects, the brokers' reports about themselves, the requests to
/// remove members, and the number of forced recoveries. Values that depend on the time are left out.
fn end_of(world: &World) -> BTreeMap<String, Value> {
    let object = |path: String| (path.clone(), lasting(world.api.get(&path).expect("listed")));
    let mut end: BTreeMap<String, Value> = world.api.below("/").into_iter().map(object).collect();
    for pod in names(world, PODS) {
        let health = serde_json::to_value(world.brokers.get(&pod)).expect("JSON");
        end.insert(format!("broker {pod}"), health);
    }
    end.insert("removals".into(), removals(world).into());
    // Compare the number of different nonces. Members that have recovered with different nonces belong to different
    // clusters.
    end.insert("recoveries".into(), world.brokers.recoveries().len().into());
    end
}

/// The members that the brokers were asked to remove, once for each request.
fn removals(world: &World) -> Vec<String> {
    let removed = |call: &String| Some(call.strip_prefix("remove ")?.split(' ').next()?.to_owned());
    world.brokers.calls().iter().filter_map(removed).collect()
}

/// Removes the fields for the identity, the times and the history of an object.
fn lasting(mut value: Value) -> Value {
    const PASSING: [&str; 8] = [
        "uid",
        "resourceVersion",
        "creationTimestamp",
        "lastTransitionTime",
        "since",
        "startedAt",
        "endedAt",
        "decisions",
    ];
    match &mut value {
        Value::Object(fields) => {
            fields.retain(|key, _| !PASSING.contains(&key.as_str()));
            if let Some(outcome) = fields.get_mut("holdfast.dev/outcome") {
                *outcome = serde_json::from_str(outcome.as_str().expect("text")).expect("JSON");
            }
            fields.values_mut().for_each(|field| *field = lasting(field.take()));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| *item = lasting(item.take())),
        _ => {}
    }
    value
}

fn assert_same(expected: &BTreeMap<String, Value>, found: &BTreeMap<String, Value>, who: &str) {
    let all: BTreeSet<&String> = expected.keys().chain(found.keys()).collect();
    for what in all {
        let (expected, found) = (expected.get(what), found.get(what));
        assert!(found == expected, "{who}: {what} is {found:#?}\ninstead of {expected:#?}");
    }
}
