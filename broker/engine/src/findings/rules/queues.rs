//! The rules for queues.

use holdfast_machines::ids::{MessageRef, SessionId};
use holdfast_machines::queue::{DeathReason, DropCounts, Fate, PauseReason, ReturnStreak};

use super::exceeds;
use crate::findings::collector::{Collector, Details, Object};
use crate::findings::next_steps::{park_message, rabbitmqctl, replay, replay_advice};
use crate::findings::settings::Limit;
use crate::findings::trend::{Filling, Trend};
use crate::findings::wording::{counted, duration, list, number, per_second, waiting};
use crate::stats::FindingKind as Kind;
use crate::stats::FindingSeverity::{Notice, Warning};

/// A drop or a return is reported for this long, so that a scrape sees it.
const RECENT_S: u64 = 45;
/// A queue may fall behind only once a message has waited for this long.
const BEHIND_AFTER_S: u64 = 60;

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct QueueStats<'a> {
    pub object: Object<'a>,
    pub ready: u64,
    pub consumers: u64,
    pub dead_letters_waiting: u64,
    pub published: Trend,
    pub delivered: Trend,
    pub acknowledged: Trend,
    pub oldest_s: u64,
    pub paused_s: Option<u64>,
    /// The delivery rate that it was given, in messages a second.
    pub rate_limit: Option<u32>,
    pub job_paused_by: Option<PauseReason>,
    /// Of its length limits, the one that is used most.
    pub limit: Option<LengthLimit>,
    pub holds_dead_letters: bool,
    pub has_message_groups: bool,
    pub drops: Option<Drops>,
    pub returns: Option<Returns>,
    /// The consumer that has gone longest without settling any of its messages.
    pub idlest: Option<IdleConsumer>,
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct LengthLimit {
    /// Its key in a policy.
    pub name: &'static str,
    pub filling: Filling,
    pub is_reached: bool,
    pub rejects: bool,
    pub is_argument: bool,
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct Drops {
    /// Since the queue began to drop messages.
    pub counts: DropCounts,
    pub last_s: u64,
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct Returns {
    pub message: MessageRef,
    pub count: u64,
    pub by: SessionId,
    /// From the first return to the last, and since the last.
    pub lasted_s: u64,
    pub last_s: u64,
    pub is_first_in_queue: bool,
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct IdleConsumer {
    pub session: SessionId,
    pub unacked: u64,
    pub idle_s: u64,
}

pub(super) fn list_backlogs(vhost: &str) -> String {
    let columns = ["name", "messages_ready", "messages_unacknowledged", "message_bytes", "consumers"];
    rabbitmqctl("list_queues", Some(vhost), &columns)
}

fn list_settings(vhost: &str) -> String {
    rabbitmqctl("list_queues", Some(vhost), &["name", "arguments", "policy", "effective_policy_definition"])
}

fn list_consumers(vhost: &str) -> String {
    rabbitmqctl("list_consumers", Some(vhost), &["queue_name", "channel_pid", "messages_unacknowledged"])
}

pub(super) fn judge(queue: &QueueStats<'_>, out: &mut Collector<'_>) {
    judge_returns(queue, out);
    judge_drops(queue, out);
    judge_idle_consumer(queue, out);
    judge_job(queue, out);
    let is_full = judge_limit(queue, out);
    let is_explained = judge_waiting_messages(queue, is_full, out);
    judge_backlog(queue, is_full || is_explained, out);
}

fn judge_returns(queue: &QueueStats<'_>, out: &mut Collector<'_>) {
    let Some(returns) = queue.returns.filter(|it| it.count >= 4 && it.lasted_s >= 15) else { return };
    let awaits_next_crash = returns.is_first_in_queue && returns.last_s <= ReturnStreak::MAX_PAUSE_MS / 1_000;
    if returns.last_s > RECENT_S && !awaits_next_crash {
        return;
    }
    // A message also returns a few times while the workers that hold it are replaced.
    let blocks_queue = queue.ready > 1 && queue.acknowledged.recent_growth() == 0;
    let severity = if returns.count >= 10 || blocks_queue { Warning } else { Notice };
    let Object { vhost, name, .. } = queue.object;
    out.add(Kind::RedeliveryLoop, severity, queue.object, || Details {
        summary: format!("has delivered one message {} times in {}", number(returns.count), duration(returns.lasted_s)),
        advice: "Park that message, and unpark it once its consumer is fixed. A delivery limit prevents this.".into(),
        next_step: park_message(vhost, name, returns.message),
        figures: vec![("deliveries", returns.count), ("messages_ready", queue.ready)],
        consumer: Some(returns.by),
        ..Details::default()
    });
}

fn judge_drops(queue: &QueueStats<'_>, out: &mut Collector<'_>) {
    let Some(Drops { counts, .. }) = queue.drops.filter(|it| it.last_s <= RECENT_S) else { return };
    let cause = |reason| match reason {
        DeathReason::Rejected => "rejected",
        DeathReason::DeliveryLimit => "over the delivery limit",
        DeathReason::Expired => "expired",
        DeathReason::MaxLength => "over the length limit",
    };
    let reasons = || DropCounts::REASONS.into_iter().filter(|reason| counts.of(*reason) > 0);
    let severity = if counts.of(DeathReason::DeliveryLimit) > 0 { Warning } else { Notice };
    let (Object { vhost, name, .. }, has_archive) = (queue.object, out.has_archive);
    out.add(Kind::MessagesDropped, severity, queue.object, || {
        let parts: Vec<String> = reasons().map(|it| format!("{} {}", number(counts.of(it)), cause(it))).collect();
        let by_reason = reasons().map(|reason| (reason.as_str(), counts.of(reason)));
        Details {
            summary: format!("has dropped {}: {}", counted(counts.total(), "message"), list(&parts, "and")),
            advice: format!(
                "To keep such messages, add a dead-letter exchange to the queue's policy. {}",
                replay_advice(has_archive)
            ),
            next_step: match has_archive {
                true => replay(vhost, name, &DropCounts::REASONS.map(Fate::of_dropped)),
                false => list_settings(vhost),
            },
            figures: [("dropped", counts.total())].into_iter().chain(by_reason).collect(),
            ..Details::default()
        }
    });
}

fn judge_idle_consumer(queue: &QueueStats<'_>, out: &mut Collector<'_>) {
    let Some(IdleConsumer { session, unacked, idle_s }) = queue.idlest else { return };
    let Some(severity) = exceeds(Limit::Idle, idle_s, queue.object, out) else { return };
    out.add(Kind::StuckConsumer, severity, queue.object, || Details {
        summary: format!(
            "has a consumer that holds {} and has acknowledged none for {}",
            counted(unacked, "message"),
            duration(idle_s)
        ),
        advice: "Unless its jobs are long or scheduled, close its connection, with any publishers on it. Its messages \
                 are then delivered again."
            .into(),
        next_step: list_consumers(queue.object.vhost),
        figures: vec![("idle_seconds", idle_s), ("messages_unacknowledged", unacked), ("messages_ready", queue.ready)],
        consumer: Some(session),
        ..Details::default()
    });
}

fn judge_job(queue: &QueueStats<'_>, out: &mut Collector<'_>) {
    let Some(reason) = queue.job_paused_by else { return };
    let Object { vhost, name, .. } = queue.object;
    out.add(Kind::JobPaused, Notice, queue.object, || Details {
        summary: format!("has a job that is paused, since {}", reason.text()),
        advice: "Resume it or cancel it. Until then, nobody gets the messages that it has taken.".into(),
        next_step: rabbitmqctl("list_jobs", Some(vhost), &[name]),
        figures: vec![("messages_ready", queue.ready)],
        ..Details::default()
    });
}

/// Returns whether the queue rejects publishes.
fn judge_limit(queue: &QueueStats<'_>, out: &mut Collector<'_>) -> bool {
    let Some(LengthLimit { name, filling, is_reached, rejects, is_argument }) = queue.limit else { return false };
    let details = |summary: String, figures| {
        let consume = if queue.consumers > 0 { "Add consumers" } else { "Start its consumers" };
        let advice = match is_argument {
            true => format!(
                "{consume}. No policy can raise its limit, the argument x-{name}: for a higher one, declare the queue again."
            ),
            false => format!("{consume}, or raise {name} in its policy."),
        };
        Details { summary, advice, next_step: list_settings(queue.object.vhost), figures, ..Details::default() }
    };
    if is_reached && rejects {
        let summary = || format!("is full with {}: publishes are rejected", counted(queue.ready, "message"));
        out.add(Kind::QueueFull, Warning, queue.object, || details(summary(), vec![("messages_ready", queue.ready)]));
    } else if let Some(forecast) = filling.forecast().filter(|_| !is_reached) {
        // A queue that drops its oldest messages is often meant to be full.
        out.add(Kind::QueueFilling, if rejects { forecast.severity } else { Notice }, queue.object, || {
            let then = if rejects { "rejects publishes" } else { "gives up its oldest messages" };
            let summary = format!("reaches its {name} in about {}, and then {then}", duration(forecast.seconds_left));
            details(summary, vec![("messages_ready", queue.ready), ("seconds_left", forecast.seconds_left)])
        });
    }
    is_reached && rejects
}

/// Returns whether it has found why the messages wait.
fn judge_waiting_messages(queue: &QueueStats<'_>, is_full: bool, out: &mut Collector<'_>) -> bool {
    let Object { vhost, name, .. } = queue.object;
    // Dead letters on their way are no finding, so the queue must be full, or get no new ones.
    let is_still = queue.published.recent_growth() + queue.delivered.recent_growth() == 0;
    if let Some(paused_s) = queue.paused_s {
        out.add(Kind::QueuePaused, Notice, queue.object, || Details {
            summary: format!("is paused for {}; {}", duration(paused_s), waiting(queue.ready)),
            advice: "Resume it when its consumers are ready.".into(),
            next_step: rabbitmqctl("resume_queue", Some(vhost), &[name]),
            figures: vec![("paused_seconds", paused_s), ("messages_ready", queue.ready)],
            ..Details::default()
        });
    } else if let Some(rate) = queue.rate_limit {
        out.add(Kind::QueueRateLimited, Notice, queue.object, || Details {
            summary: format!("delivers at most {}; {}", per_second(rate.into()), waiting(queue.ready)),
            advice: "Remove the rate when its consumers can take more.".into(),
            next_step: rabbitmqctl("resume_queue", Some(vhost), &[name]),
            figures: vec![("messages_ready", queue.ready), ("rate", rate.into())],
            ..Details::default()
        });
    } else if queue.dead_letters_waiting > queue.ready && (is_full || is_still) {
        out.add(Kind::DeadLettersWaiting, Notice, queue.object, || Details {
            summary: format!("has {} waiting", counted(queue.dead_letters_waiting, "dead letter")),
            advice: "Make room in the queues that they go to, or bind a queue for them.".into(),
            next_step: list_settings(vhost),
            figures: vec![("dead_letters", queue.dead_letters_waiting)],
            ..Details::default()
        });
    } else if queue.holds_dead_letters && queue.ready > 0 && queue.consumers == 0 {
        // With consumers, it is a work queue to which retries come back.
        out.add(Kind::DeadLetters, Notice, queue.object, || Details {
            summary: format!("holds {}", counted(queue.ready, "dead letter")),
            advice: "Find the cause, then send them back with retry_messages.".into(),
            next_step: rabbitmqctl("find_messages", Some(vhost), &[name]),
            figures: vec![("dead_letters", queue.ready)],
            ..Details::default()
        });
    } else {
        return false;
    }
    true
}

fn judge_backlog(queue: &QueueStats<'_>, is_explained: bool, out: &mut Collector<'_>) {
    let (published, delivered) = (queue.published.per_s(), queue.delivered.per_s());
    let has_waited = queue.oldest_s > BEHIND_AFTER_S && !is_explained;
    let details = |summary: String| Details {
        summary: format!("{summary}; {}", waiting(queue.ready)),
        advice: match queue.consumers {
            0 => "Start its consumers.",
            _ if queue.has_message_groups => "See whether groups are held back: more consumers do not speed those up.",
            _ => "Add consumers, or see whether they are stuck.",
        }
        .into(),
        next_step: if queue.consumers == 0 {
            list_backlogs(queue.object.vhost)
        } else {
            list_consumers(queue.object.vhost)
        },
        figures: vec![("messages_ready", queue.ready), ("oldest_seconds", queue.oldest_s)],
        ..Details::default()
    };
    let too_old = exceeds(Limit::Age, queue.oldest_s, queue.object, out);
    let is_old = || details(format!("has a message that has waited for {}", duration(queue.oldest_s)));
    if too_old == Some(Warning) {
        out.add(Kind::OldMessages, Warning, queue.object, is_old);
    } else if has_waited && queue.consumers == 0 && queue.published.growth() > 0 {
        let summary = || format!("has no consumer, and gets {}", per_second(published));
        out.add(Kind::NoConsumer, Notice, queue.object, || details(summary()));
    } else if has_waited && queue.consumers > 0 && published > 1.5 * delivered {
        let summary = || format!("gets {} and delivers {}", per_second(published), per_second(delivered));
        out.add(Kind::FallingBehind, Notice, queue.object, || details(summary()));
    } else if has_waited && queue.consumers > 0 && too_old.is_some() {
        out.add(Kind::OldMessages, Notice, queue.object, is_old);
    }
}
