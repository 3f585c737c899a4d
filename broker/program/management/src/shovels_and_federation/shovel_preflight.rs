//! Finds problems that would stop a correctly defined shovel from running, as far as they can be detected before the
//! shovel connects.

use holdfast_amqp_codec::FieldValue;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{AdminAction, DryRun, ImportedObject, ManagementAction};
use holdfast_machines::meta::{Component, ParameterName, interval_ms};
use holdfast_shovel::link_config::{AckMode, BrokerObject, End, Plan, Shovel};
use holdfast_shovel::parameters;
use serde_json::{Value as Json, json};

use crate::Management;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;

/// The virtual host and name of an end's queue, if that is in this cluster.
fn local_queue(end: &End) -> Option<(&str, &str)> {
    let (BrokerObject::Queue { name, .. }, [uri]) = (&end.object, &end.uris[..]) else { return None };
    uri.host.is_none().then_some((uri.vhost(), name))
}

/// Whether the shovel declares a missing local queue in a way that may be rejected.
fn may_be_rejected(end: &End) -> bool {
    let BrokerObject::Queue { name, arguments } = &end.object else { return false };
    local_queue(end).is_some() && !end.is_predeclared && (!arguments.is_empty() || name.starts_with("amq."))
}

/// What a stream needs of its consumer, and this shovel lacks.
fn needed_by_stream(shovel: &Shovel) -> Option<&'static str> {
    let is_offset = |value: FieldValue| match value.as_text() {
        Some(text) => ["first", "last", "next"].contains(&text) || interval_ms(text).is_some(),
        None => value.as_i64().is_some(),
    };
    let Shovel { transfer, consumer_arguments: arguments, .. } = shovel;
    let needs = [
        (transfer.ack_mode != AckMode::NoAck, "an `ack-mode` other than no-ack"),
        (transfer.prefetch > 0 || shovel.delete_after != Default::default(), "a `src-prefetch-count` above 0"),
        (arguments.get("x-priority").is_none(), "`src-consumer-args` without x-priority"),
        (
            arguments.get("x-stream-offset").is_none_or(is_offset),
            "an x-stream-offset that is first, last, next, a number, or an interval such as 1h",
        ),
    ];
    needs.into_iter().find(|(is_met, _)| !is_met).map(|(_, need)| need)
}

/// Prepares the shovel's local ends in a copy of the metadata. `value` is its parameter.
fn preflight(shovel: &Shovel, value: &Json, copy: &mut DryRun) -> Result<(), String> {
    let find = |copy: &DryRun, vhost: &str, name: &str| copy.metadata().vhost(vhost)?.queues.get(name).copied();
    for (end, key) in [(&shovel.source, "src-queue-args"), (&shovel.destination, "dest-queue-args")] {
        let Some((vhost, name)) = local_queue(end) else { continue };
        if copy.metadata().vhost(vhost).is_none() {
            return Err(format!("there is no vhost '{vhost}'"));
        }
        if may_be_rejected(end) && find(copy, vhost, name).is_none() {
            let arguments = amqp_table_json::from_json(&value[key]).unwrap_or_default();
            let what = ImportedObject::Queue { name: name.to_owned(), durable: true, auto_delete: false, arguments };
            let declared =
                copy.change(AdminAction::Manage(ManagementAction::Declare { vhost: vhost.to_owned(), what }));
            declared
                .map_err(|error| format!("queue '{name}' cannot be declared: {}", Refusal::from(error).reason()))?;
        }
    }
    match local_queue(&shovel.source).zip(needed_by_stream(shovel)) {
        Some(((vhost, name), need)) if find(copy, vhost, name).is_some_and(|id| copy.metadata().is_stream(id)) => {
            Err(format!("the source '{name}' is a stream, which needs {need}"))
        }
        _ => Ok(()),
    }
}

/// The blockers and warnings of all links in the copy.
pub(crate) fn warnings(copy: &mut DryRun) -> Vec<Json> {
    let all = copy.metadata().link_parameters().map(|(vhost, component, name, parameter)| {
        (ParameterName { vhost: vhost.to_owned(), component, name: name.to_owned() }, parameter.json.clone())
    });
    let mut found: Vec<Json> = Vec::new();
    for (ParameterName { vhost, component, name }, json) in all.collect::<Vec<_>>() {
        let plan = match component {
            Component::Shovel => parameters::shovel(&json).map(|it| Plan::Shovel(it.into())),
            Component::Upstream => parameters::upstream(&json).map(|it| Plan::Federation(it.into())),
            Component::UpstreamSet => continue,
        };
        let mut reasons = plan.as_ref().map(Plan::warnings).unwrap_or_default();
        if let Ok(Plan::Shovel(shovel)) = &plan
            && let Err(why) = preflight(shovel, &serde_json::from_str(&json).unwrap_or_default(), copy)
        {
            reasons.push(format!("it cannot run: {why}"));
        }
        let described =
            |reason: String| json!({ "vhost": vhost, "component": component.name(), "name": name, "reason": reason });
        found.extend(reasons.into_iter().map(described));
    }
    found
}

impl Management {
    /// Rejects a shovel with a blocker. Most shovels need no copy of the metadata for that.
    pub(super) async fn check_blockers(&self, name: &ParameterName, value: &Json) -> Result<(), Refusal> {
        let Ok(shovel) = parameters::shovel(&value.to_string()) else { return Ok(()) };
        let may_be_unfit = local_queue(&shovel.source).and(needed_by_stream(&shovel)).is_some();
        if !may_be_unfit && !may_be_rejected(&shovel.source) && !may_be_rejected(&shovel.destination) {
            return Ok(());
        }
        let mut copy = DryRun(*self.ask(manage::CopyMetadata {}).await?);
        preflight(&shovel, value, &mut copy).map_err(|why| Refusal::bad(format!("{name} cannot run: {why}")))
    }
}
