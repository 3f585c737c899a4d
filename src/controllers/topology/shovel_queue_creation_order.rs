//! Lets a `Shovel` resource and the `Queue` resource that it uses be applied in either order.
//!
//! A shovel declares a missing queue itself, possibly with other arguments than the `Queue` has. So a new shovel waits
//! for the `Queue`. A `Queue` that comes too late replaces the shovel's queue, provided that nothing else uses that
//! queue.

use std::{collections::BTreeSet, time::Duration};

use kube::{ResourceExt, runtime::events::EventType};
use serde_json::{Value, json};

use super::{
    Pass,
    close_queues_before_delete::{Closed, Queues},
    compact_resource::{Stage, TopologyResource},
    kinds::{Comparison, Inputs, Key, Listed, Listing, Request, path},
    management_client::{Cluster, Listings},
    operator_users,
    status_writer::Interruption,
};
use crate::{
    api::v1alpha1::{
        ConditionType, Reason,
        topology::{DeclaredQueue, TopologyStatus},
    },
    reconciler::{blocked_reason::Blocker, elapsed},
};

/// For this time after a shovel's creation, a `Queue` may still follow in the same apply.
const EXPECTED_FOR: Duration = Duration::from_secs(10);

/// The missing queues of this cluster that the shovel will declare. Fails while it should wait for one.
pub(super) fn left_to(
    pass: &Pass,
    cluster: &Cluster,
    shovel: &TopologyResource,
    inputs: &Inputs,
    listed: &Listed,
) -> Result<Vec<DeclaredQueue>, Interruption> {
    let (name, namespace) = (cluster.object.name_any(), cluster.object.namespace().unwrap_or_default());
    let is_own = |host: &str| {
        let service = host.split_once(".svc").map_or(host, |(service, _)| service);
        ["", "localhost", &name, &format!("{name}.{namespace}")].contains(&service)
    };
    let mut missing = shovel.broker_object.declared_queues(inputs, &is_own);
    missing.retain(|queue| listed.row(&key_of(queue)).is_none());
    let left = shovel.created.map_or(Duration::ZERO, |at| EXPECTED_FOR.saturating_sub(elapsed(at, pass.now)));
    for key in missing.iter().map(key_of) {
        let is_coming = |it: &&TopologyResource| {
            !it.is_deleting() && !it.has_ready_reason(Reason::NotAllowed) && it.broker_object.key("") == key
        };
        if let Some(object) = pass.of_stage(Stage::Queues).into_iter().find(is_coming) {
            return Err(Interruption::waits(
                Reason::QueueMissing,
                format!("waiting for {key}: see the status of {object}"),
            ));
        }
        if !left.is_zero() {
            pass.next_within(left);
            let message = format!("waiting up to 10 s for a Queue object, before the shovel declares {key} itself");
            return Err(Interruption::waits(Reason::QueueMissing, message));
        }
    }
    Ok(missing)
}

fn key_of(queue: &DeclaredQueue) -> Key {
    Key::of_queue(&queue.vhost, &queue.name)
}

/// Replaces the queue if a shovel of the object's namespace has declared it, and it has no messages, bindings or other
/// consumers. Returns whether it has. `status` is recorded first.
pub(super) async fn replace(
    pass: &Pass<'_>,
    cluster: &Cluster,
    object: &TopologyResource,
    status: TopologyStatus,
) -> Result<bool, Interruption> {
    let key = object.broker_object.key("");
    let mut shovels = pass.of_stage(Stage::Links);
    shovels.retain(|it| it.namespace == object.namespace && !it.is_deleting() && it.owns_object_in(&cluster.uid));
    shovels.retain(|it| it.status().declared_queues.iter().any(|queue| key_of(queue) == key));
    let declaration = object.broker_object.compare(&Inputs::default(), &Listed::default());
    let (false, Some(vhost), Ok(Comparison::Missing(declaration))) = (shovels.is_empty(), &key.vhost, declaration)
    else {
        return Ok(false);
    };
    let mut listings = Listings::default();
    listings.read(pass.ctx, cluster, BTreeSet::from([Listing::Bindings, Listing::Shovels])).await?;
    let is_bound = |(_, row): (&Key, Value)| row["destination_type"] == "queue" && row["destination"] == key.name();
    let value_of = |shovel: &TopologyResource| {
        listings.listed.row(&shovel.broker_object.key("")).unwrap_or_default()["value"].take()
    };
    let consumers = shovels.iter().filter(|it| value_of(it)["src-queue"] == key.name()).count() as u64;
    let queue = path(&["queues", vhost, key.name()]);
    let has_bindings = listings.listed.rows_in(Listing::Bindings, vhost).any(is_bound);
    if has_bindings || !is_unused(pass, cluster, &queue, consumers).await? {
        return Ok(false);
    }
    let why = Blocker { reason: Reason::Declaring, message: format!("declaring {key}") };
    pass.set_finalizer(object, true).await?;
    pass.report(object, status, ConditionType::Reconciling, &why).await?;
    let refused = |error| cluster.refused(&key.to_string(), error);
    // The shovels must not declare the queue again. Their own stage then sets them back to their specs.
    for shovel in shovels {
        let (name, mut value) = (shovel.broker_object.key(""), value_of(shovel));
        if !value.is_object() {
            continue;
        }
        let why = Blocker { reason: Reason::QueueMissing, message: format!("waiting for {object} to replace {key}") };
        pass.report(shovel, shovel.status(), ConditionType::Reconciling, &why).await?;
        (value["src-predeclared"], value["dest-predeclared"]) = (json!(true), json!(true));
        let at = path(&["parameters", "shovel", name.vhost.as_deref().unwrap_or_default(), name.name()]);
        operator_users::send(pass.ctx, cluster, shovel, &[Request::put(at, json!({ "value": value }))])
            .await
            .map_err(refused)?;
    }
    let closed = Closed::new(pass.ctx, cluster, vhost, Queues::Named(vec![key.name()])).await?;
    let mut done = is_unused(pass, cluster, &queue, consumers).await.map(|is| is && !closed.has_run_out(pass.ctx));
    if matches!(done, Ok(true)) {
        let requests = [vec![Request::delete(format!("{queue}?if-empty=true"))], declaration].concat();
        done = operator_users::send(pass.ctx, cluster, object, &requests).await.map(|()| true).map_err(refused);
    }
    closed.reopen(pass.ctx, cluster).await;
    if matches!(done, Ok(true)) {
        let note =
            format!("{key} was declared by a shovel and is empty, and is declared again as this object specifies");
        pass.publish_event(object, EventType::Normal, Reason::Adopted, &note).await;
    }
    done
}

async fn is_unused(pass: &Pass<'_>, cluster: &Cluster, queue: &str, shovels: u64) -> Result<bool, Interruption> {
    let found = cluster.get_json(pass.ctx, &format!("{queue}?columns=messages,consumers,stale_since_ms")).await;
    let row: Value = found.map_err(|error| cluster.refused("the count of messages", error))?;
    let has_no_others = row["consumers"].as_u64().is_some_and(|count| count <= shovels);
    Ok(row["messages"] == 0 && row["stale_since_ms"].is_null() && has_no_others)
}
