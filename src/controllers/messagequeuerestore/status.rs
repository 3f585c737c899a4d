//! Writes the status of a `MessageQueueRestore`, and publishes its Kubernetes Events.
//!
//! This is step 6 of a reconcile.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::{Resource, runtime::events::EventType};

use super::plan::{RestorePlan, RestoreStep};
use crate::{
    api::v1alpha1::{
        ArchiveReading, ConditionType, LeftOut, LostMessages, LostMessagesStatus, MessageQueueRestore,
        MessageQueueRestoreStatus, ReadingState, Reason, ReplayStatus, RestoreFailure, RestorePhase, SnapshotReading,
    },
    formats::pluralize::counted,
    reconciler::{
        Context, Error,
        blocked_reason::Blocker,
        conditions::{ConditionState, ConditionStatus, merged},
        outdated_crd_check::is_undeclared_field,
        status::{publish_event, write_status},
    },
};

/// Writes the status if it changed, and publishes Events.
pub async fn report(
    ctx: &Context,
    restore: &MessageQueueRestore,
    plan: &RestorePlan,
    failure: Option<&Error>,
    now: Timestamp,
) -> Result<(), Error> {
    let before = restore.status_or_default();
    let after = next(restore, plan, failure, now);
    if before == after {
        return Ok(());
    }
    match (write_status(ctx, restore, &after).await, &after.lost_messages) {
        // The CRD of 0.4.0 lacks this field. The condition's message has the same facts.
        (Err(Error::Api { source, .. }), Some(list)) if is_undeclared_field(&source) => {
            let list = LostMessagesStatus { transactions_left_out: None, ..list.clone() };
            let reduced = MessageQueueRestoreStatus { lost_messages: Some(list), ..after.clone() };
            write_status(ctx, restore, &reduced).await?;
        }
        (written, _) => written?,
    }
    let reference = restore.object_ref(&());
    for (type_, reason, note) in new_events(restore, &before, &after) {
        publish_event(ctx, &reference, type_, reason, &note).await;
    }
    Ok(())
}

fn new_events(
    restore: &MessageQueueRestore,
    before: &MessageQueueRestoreStatus,
    after: &MessageQueueRestoreStatus,
) -> Vec<(EventType, Reason, String)> {
    let errors = |status: &MessageQueueRestoreStatus| -> Vec<String> {
        status.snapshots.iter().filter_map(|reading| reading.error.clone()).collect()
    };
    let known = errors(before);
    let mut new_events: Vec<_> = errors(after)
        .into_iter()
        .filter(|error| !known.contains(error))
        .map(|error| (EventType::Warning, Reason::SnapshotUnusable, error))
        .collect();
    if before.started_at.is_none() && after.started_at.is_some() {
        new_events.push((EventType::Normal, Reason::Restoring, in_progress(restore)));
    }
    match (&before.failure, &after.failure) {
        (None, Some(failure)) => {
            new_events.push((
                EventType::Warning,
                Reason::RestoreFailed,
                format!("{}: {}", failure.reason, failure.message),
            ));
        }
        // Partial data that could not be removed gets an Event of its own. One Event has no space for both messages,
        // and the object may soon be gone.
        (Some(failure), Some(after)) if after != failure => {
            let left = after.message.strip_prefix(&format!("{}; ", failure.message)).unwrap_or(&after.message);
            new_events.push((EventType::Warning, Reason::LeftInPart, left.to_owned()));
        }
        _ => {}
    }
    if after.phase == RestorePhase::Completed {
        new_events.push((EventType::Normal, Reason::Restored, done(restore, after)));
    }
    new_events
}

/// The next status. Pure.
pub fn next(
    restore: &MessageQueueRestore,
    plan: &RestorePlan,
    failure: Option<&Error>,
    now: Timestamp,
) -> MessageQueueRestoreStatus {
    let mut status = restore.status_or_default();
    status.observed_generation = restore.metadata.generation;
    if failure.is_none() {
        advance(&mut status, &plan.step, now);
    }
    let verdict = match failure {
        Some(failure) => ConditionState::new(ConditionStatus::False, Reason::ApplyFailed, failure.to_string()),
        None => verdict(restore, &status, &plan.step),
    };
    let mut verdicts = vec![(ConditionType::Ready, verdict.clone())];
    match status.phase {
        RestorePhase::Completed => {}
        RestorePhase::Failed => {
            verdicts.push((ConditionType::Stalled, ConditionState { status: ConditionStatus::True, ..verdict }))
        }
        _ => verdicts.push((ConditionType::Reconciling, ConditionState { status: ConditionStatus::True, ..verdict })),
    }
    status.conditions = merged(&status.conditions, verdicts, restore.metadata.generation, now);
    status
}

fn advance(status: &mut MessageQueueRestoreStatus, step: &RestoreStep, now: Timestamp) {
    status.history_pod = None;
    match step {
        RestoreStep::Serving(pod) => status.history_pod = Some(pod.clone()),
        RestoreStep::Choose(readings) => {
            status.phase = RestorePhase::Restoring;
            status.started_at.get_or_insert_with(|| now.to_string());
            status.snapshots = readings.clone();
        }
        RestoreStep::Load { readings, .. } => status.snapshots = readings.clone(),
        RestoreStep::Complete(readings) => {
            status.phase = RestorePhase::Completed;
            status.ended_at = Some(now.to_string());
            status.queues = sum(readings, |reading| reading.queues);
            status.messages = sum(readings, |reading| reading.messages);
            status.streams_left_out = readings.iter().find_map(|reading| reading.streams_left_out.clone());
            status.snapshots = readings.clone();
        }
        RestoreStep::ChooseArchive(reading) => {
            status.phase = RestorePhase::Restoring;
            status.started_at = Some(now.to_string());
            status.archive = Some((**reading).clone());
        }
        RestoreStep::Listed(list) => status.lost_messages = Some(list.clone()),
        RestoreStep::CompleteFromArchive(result) => {
            status.lost_messages.clone_from(&result.lost_messages);
            status.replay.clone_from(&result.replay);
            status.phase = RestorePhase::Completed;
            status.ended_at = Some(now.to_string());
            (status.queues, status.messages) = (result.queues, result.messages);
            status.streams_left_out.clone_from(&result.streams_left_out);
            result.add_to(status.archive.get_or_insert_default());
        }
        RestoreStep::GiveUp(Blocker { reason, message }) => {
            status.failure = Some(RestoreFailure { reason: *reason, message: message.clone(), at: now.to_string() });
            // Before the first Job there is no partial data.
            status.phase = match status.phase {
                RestorePhase::Pending => RestorePhase::Failed,
                _ => RestorePhase::CleaningUp,
            };
        }
        RestoreStep::End(left) => {
            status.phase = RestorePhase::Failed;
            if let (Some(failure), Some(left)) = (&mut status.failure, left) {
                failure.message = format!("{}; {left}", failure.message);
            }
        }
        RestoreStep::Wait(_)
        | RestoreStep::ReadArchive { .. }
        | RestoreStep::Stop(_)
        | RestoreStep::Abandon(_)
        | RestoreStep::Await => {}
    }
    if status.phase == RestorePhase::Failed {
        status.ended_at.get_or_insert_with(|| now.to_string());
    }
}

/// The sum over all finished snapshots. None if one value is unknown.
fn sum(readings: &[SnapshotReading], of: impl Fn(&SnapshotReading) -> Option<i64>) -> Option<i64> {
    readings.iter().filter(|reading| reading.state == ReadingState::Done).map(of).sum()
}

fn verdict(restore: &MessageQueueRestore, status: &MessageQueueRestoreStatus, step: &RestoreStep) -> ConditionState {
    let no = |reason, message: String| ConditionState::new(ConditionStatus::False, reason, message);
    match (status.phase, &status.failure, step) {
        (RestorePhase::Completed, ..) => {
            ConditionState::new(ConditionStatus::True, Reason::Restored, done(restore, status))
        }
        (_, Some(failure), _) if status.lost_messages.is_some() => no(
            failure.reason,
            format!("{}; appended messages stay, and another restore adds only the rest", failure.message),
        ),
        (_, Some(RestoreFailure { reason: reason @ Reason::DeadlineExceeded, message, .. }), _)
            if restore.spec.replay.is_some() && status.started_at.is_some() =>
        {
            no(
                *reason,
                format!("{message}; the new queue stays, and a restore with the same replay adds only the rest"),
            )
        }
        (RestorePhase::CleaningUp, Some(failure), _) if restore.spec.hides_partial_data() => {
            no(failure.reason, format!("{}; the partial data is being removed", failure.message))
        }
        (_, Some(failure), _) => no(failure.reason, failure.message.clone()),
        (
            _,
            None,
            RestoreStep::Wait(Blocker { reason, message })
            | RestoreStep::Load { state: Blocker { reason, message }, .. }
            | RestoreStep::ReadArchive { state: Blocker { reason, message }, .. },
        ) => no(*reason, message.clone()),
        (_, None, _) => no(Reason::Restoring, in_progress(restore)),
    }
}

fn in_progress(restore: &MessageQueueRestore) -> String {
    if restore.spec.past_messages().is_some() {
        return format!("{} is in progress", restore.spec);
    }
    format!("{} is being {}", restore.spec, if restore.is_listing() { "listed" } else { "restored" })
}

fn losses(asked: &LostMessages, list: &LostMessagesStatus, point: &str) -> String {
    let outcome = match list.pending {
        _ if list.lost == 0 => String::new(),
        0 => ", all appended".into(),
        pending if asked.list_only => format!(", {pending} not appended because of listOnly"),
        pending => format!(", {pending} not appended because their queues are missing"),
    };
    let more = if list.tail_incomplete {
        " (the former primary may have more: restore again once it has archived all)"
    } else {
        ""
    };
    let left_out = list.transactions_left_out.as_ref().map_or_else(String::new, |it| {
        format!(
            ", and left out {} of Kafka transactions ({}), since their offsets do not return and applications may \
             write them again; if none does, restore again with includeTransactions",
            counted(it.records, "record"),
            it.streams
        )
    });
    format!("found {}{outcome}{more}{point}{left_out}", counted(list.lost, "lost message"))
}

/// The fates and the holes of a replay, as the end of a message.
fn replayed(replay: &ReplayStatus) -> String {
    let list = |fates: &BTreeMap<String, i64>| {
        let counts = fates.iter().filter(|(_, count)| **count > 0).map(|(fate, count)| format!("{count} {fate}"));
        Some(Vec::from_iter(counts).join(", ")).filter(|list| !list.is_empty())
    };
    let mut text = list(&replay.fates).map(|list| format!(" ({list})")).unwrap_or_default();
    text.extend(list(&replay.left_out).map(|list| format!("; left out: {list}")));
    if replay.hole_count > 0 {
        let (holes, named) = (counted(replay.hole_count, "hole"), replay.holes.join("; "));
        text.push_str(&format!("; messages may be missing, since the archive has {holes}: {named}"));
        let more = replay.hole_count - replay.holes.len() as i64;
        text.extend((more > 0).then(|| format!("; and {more} more")));
    }
    text
}

pub fn done(restore: &MessageQueueRestore, status: &MessageQueueRestoreStatus) -> String {
    let messages =
        status.messages.map(|messages| format!(", with {}", counted(messages, "message"))).unwrap_or_default();
    if restore.spec.past_messages().is_some() {
        let found = status.replay.as_ref().map(replayed).unwrap_or_default();
        return format!("{} is complete{messages}{found}", restore.spec);
    }
    let point = status.archive.as_ref().and_then(point).unwrap_or_default();
    let streams = status.streams_left_out.as_ref().map(|names| format!("; these streams are left out: {names}"));
    if let Some((asked, list)) = restore.spec.lost_messages.as_ref().zip(status.lost_messages.as_ref()) {
        return format!("the restore {}{}", losses(asked, list, &point), streams.unwrap_or_default());
    }
    format!("{} is restored{messages}{point}{}", restore.spec, streams.unwrap_or_default())
}

/// Names the restored point and what it lacks, as the end of a message.
fn point(reading: &ArchiveReading) -> Option<String> {
    let mut text = format!(", as of {} (point {})", reading.point_time.as_ref()?, reading.point?);
    if let Some(seconds) = reading.short_seconds.filter(|seconds| *seconds > 0) {
        text.push_str(&format!(", {seconds} s before the requested time"));
    }
    let behind = LeftOut { queues: reading.queues_behind.clone(), count: reading.queues_behind_count.unwrap_or(0) };
    if !behind.is_empty() {
        text.push_str(&format!("; these queues were behind, and have an earlier state or none: {behind}"));
    }
    Some(text)
}
