//! Formats the plan and the results of the chaos test (`kubectl holdfast drill`), without I/O.

use holdfast_load::ledger::Ledger;
use serde::Serialize;

use super::pod_removal::Method;
use super::resource_usage::Usage;
use crate::output::table;

/// More violations than this tell nothing new.
const MAX_VIOLATIONS: usize = 10;

#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    pub cluster: String,
    pub namespace: String,
    /// The address of the API server.
    pub server: String,
    pub method: Method,
    pub pods: Vec<String>,
    pub vhost: String,
    pub queue: String,
    pub rate: u64,
}

/// The removal of one pod. Times count from the removal, and are absent if the drill has ended before.
#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct Round {
    pub pod: String,
    pub led_the_queue: bool,
    /// The longest time for which a producer had no confirm. That of the removed member has to connect again.
    pub longest_pause_ms: Option<u128>,
    pub pod_ready_ms: Option<u128>,
    /// Until the member accepted clients, and all replicas had caught up.
    pub recovered_ms: Option<u128>,
    /// It has not recovered in time.
    pub overdue: bool,
}

#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct Messages {
    sent: u64,
    confirmed: u64,
    received: u64,
    /// Confirmed, and not received.
    lost: u64,
    /// Delivered as new more often than they were sent.
    duplicates: u64,
    /// All deliveries after the first of a message. Most follow a broken connection, and AMQP allows them.
    repeated: u64,
    /// Refused with a nack.
    refused: u64,
    /// Neither confirmed nor refused.
    unanswered: u64,
    violations: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    passed: bool,
    /// Why the drill has not carried out all of its plan.
    stopped: Option<String>,
    plan: Plan,
    rounds: Vec<Round>,
    messages: Messages,
    usage: Vec<Usage>,
}

impl Plan {
    pub fn text(&self) -> String {
        let Self { cluster, namespace, server, vhost, queue, rate, .. } = self;
        format!(
            "A drill on the cluster '{cluster}' in the namespace '{namespace}' at {server}:\n- It sends {rate} \
             messages a second through a new queue, {queue} in vhost '{vhost}', and deletes it at the end.\n- These \
             pods are {}, each when all replicas have caught up: {}.\n- Your clients on such a pod lose their \
             connections. While it is down, the cluster may not survive another failure.",
            self.method.done(),
            self.pods.join(", "),
        )
    }
}

impl Messages {
    pub fn counted(sent: u64, ledger: &Ledger) -> Self {
        let mut verdict = ledger.verdict();
        verdict.violations.truncate(MAX_VIOLATIONS);
        Self {
            sent,
            confirmed: verdict.confirmed,
            received: verdict.consumed,
            lost: verdict.lost,
            duplicates: verdict.duplicates,
            repeated: ledger.repeat_count(),
            refused: sent.saturating_sub(verdict.confirmed + verdict.unknown),
            unanswered: verdict.unknown,
            violations: verdict.violations,
        }
    }
}

impl Report {
    pub fn new(plan: Plan, rounds: Vec<Round>, messages: Messages, usage: Vec<Usage>, stopped: Option<String>) -> Self {
        let mut report = Self { passed: false, stopped, plan, rounds, messages, usage };
        report.passed = report.stopped.is_none() && !report.is_bad();
        report
    }

    /// Whether the cluster has broken a promise, or has not recovered.
    pub fn is_bad(&self) -> bool {
        let Messages { lost, duplicates, violations, .. } = &self.messages;
        lost + duplicates > 0 || !violations.is_empty() || self.rounds.iter().any(|round| round.overdue)
    }

    pub fn text(&self) -> String {
        let Messages { sent, confirmed, received, lost, duplicates, repeated, refused, unanswered, .. } = self.messages;
        let mut parts = Vec::new();
        if !self.rounds.is_empty() {
            parts.extend([self.rounds_table(), self.usage_table()]);
        }
        let counts = [
            (
                "Messages:",
                format!(
                    "{sent} sent, {confirmed} confirmed, {received} received, {refused} refused, {unanswered} unanswered"
                ),
            ),
            ("Lost:", lost.to_string()),
            (
                "Duplicates:",
                format!("{duplicates} ({repeated} deliveries were repeated in all, as after a broken connection)"),
            ),
        ];
        let violations = self.messages.violations.iter().map(|violation| ("Violation:", violation.clone()));
        parts.push(table(&[], counts.into_iter().chain(violations).map(|(name, text)| vec![name.to_owned(), text])));
        parts.push(match (&self.stopped, self.is_bad()) {
            (None, false) => "The drill has passed.".to_owned(),
            (None, true) => "The drill has FAILED.".to_owned(),
            (Some(why), false) => format!("The drill has stopped early: {why}"),
            (Some(why), true) => format!("The drill has FAILED, and has stopped early: {why}"),
        });
        parts.join("\n\n")
    }

    fn rounds_table(&self) -> String {
        let seconds = |ms: Option<u128>| or_dash(ms.map(|ms| format!("{:.2} s", ms as f64 / 1000.0)));
        let row = |round: &Round| {
            let led = if round.led_the_queue { "yes" } else { "no" };
            let times = [round.longest_pause_ms, round.pod_ready_ms, round.recovered_ms].map(seconds);
            [round.pod.clone(), led.to_owned()].into_iter().chain(times).collect()
        };
        let removed = self.plan.method.done().to_uppercase();
        table(&[&removed, "LED THE QUEUE", "LONGEST PAUSE", "POD READY", "RECOVERED"], self.rounds.iter().map(row))
    }

    fn usage_table(&self) -> String {
        let cpu = |cores: Option<f64>| or_dash(cores.map(|cores| format!("{:.0}m", cores * 1000.0)));
        let row = |usage: &Usage| {
            let memory = or_dash(usage.peak_memory_bytes.map(|bytes| format!("{}Mi", bytes.div_ceil(1 << 20))));
            vec![usage.pod.clone(), cpu(usage.mean_cpu_cores), cpu(usage.peak_cpu_cores), memory]
        };
        let mut text = table(&["MEMBER", "MEAN CPU", "PEAK CPU", "PEAK MEMORY"], self.usage.iter().map(row));
        if self.usage.iter().any(|usage| usage.mean_cpu_cores.is_none()) {
            text += "\nOlder brokers do not report their CPU. For them it needs metrics-server.";
        }
        text
    }
}

fn or_dash(value: Option<String>) -> String {
    value.unwrap_or_else(|| "-".to_owned())
}

#[cfg(test)]
mod tests {
    use holdfast_load::ledger::{MessageId, encode_body};

    use super::*;

    /// One message was confirmed. Each of `deliveries` says whether it had the flag `redelivered`.
    fn report(deliveries: &[bool], round: Round, stopped: Option<&str>) -> Report {
        let (ledger, id) = (Ledger::default(), MessageId { producer: 0, number: 1 });
        ledger.sent(id);
        ledger.confirmed(id);
        for redelivered in deliveries {
            ledger.delivered(0, &encode_body(id, 16), *redelivered);
            ledger.settling(id);
        }
        Report::new(Plan::default(), vec![round], Messages::counted(1, &ledger), Vec::new(), stopped.map(str::to_owned))
    }

    #[test]
    fn a_drill_passes_only_if_it_is_whole_and_no_promise_is_broken() {
        type Row = (&'static [bool], bool, Option<&'static str>, &'static [&'static str]);
        let table: [Row; 6] = [
            (&[false], false, None, &["Lost: 0", "Duplicates: 0 (0", "has passed"]),
            (&[false, true], false, None, &["Duplicates: 0 (1", "has passed"]),
            (&[], false, None, &["Lost: 1", "FAILED"]),
            (&[false, false], false, None, &["Duplicates: 1 (1", "FAILED"]),
            (&[false], true, Some("too late"), &["FAILED, and has stopped early: too late"]),
            (&[false], false, Some("interrupted"), &["drill has stopped early: interrupted"]),
        ];
        for (deliveries, overdue, stopped, expected) in table {
            let report = report(deliveries, Round { overdue, ..Round::default() }, stopped);
            let text = report.text().split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(expected.iter().all(|part| text.contains(part)), "{text}");
            assert_eq!((report.passed, report.is_bad()), (text.contains("passed"), text.contains("FAILED")), "{text}");
        }
    }
}
