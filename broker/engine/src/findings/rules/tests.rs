//! The table of cases: the stats of incidents and of healthy habits, and what is found in each.

use std::collections::BTreeSet;

use holdfast_kafka::groups::Joiner;
use holdfast_machines::meta::Limits;
use holdfast_machines::queue::{DeathReason, DropCounts, Overtaken, PauseReason};

use super::clients::{ClientStats, ExchangeStats, Reading};
use super::members::{AlarmStats, OutageStats};
use super::queues::{Drops, IdleConsumer, LengthLimit, QueueStats, Returns};
use super::readers::{GroupStats, ReaderStats, StreamStats};
use super::space::{Backlog, QuotaStats, VolumeStats};
use super::{Stats, judge};
use crate::api::alarm_types::Alarms;
use crate::clients::connections::client_activity::ClientKey;
use crate::findings::collector::{Collector, Object};
use crate::findings::settings::FindingSettings;
use crate::findings::trend::{Filling, HALF_S, Trend};
use crate::stats::{Finding, FindingKind, HoldReason, ObjectType};

const MIB: u64 = 1 << 20;

fn named(name: &str) -> Object<'_> {
    Object { type_: ObjectType::Queue, vhost: "/", name }
}

fn growing(now: u64, per_s: u64) -> Trend {
    Trend { oldest: now.saturating_sub(2 * HALF_S * per_s), middle: now.saturating_sub(HALF_S * per_s), now }
}

fn filling(used: u64, per_s: u64, free: u64) -> Filling {
    Filling { used: growing(used, per_s), free }
}

fn queue<'a>(change: impl FnOnce(&mut QueueStats<'a>)) -> Stats<'a> {
    let mut stats = QueueStats { object: named("q"), ready: 1_000, consumers: 1, ..QueueStats::default() };
    change(&mut stats);
    Stats::Queue(stats)
}

fn reader<'a>(change: impl FnOnce(&mut ReaderStats<'a>)) -> Stats<'a> {
    let mut stats = ReaderStats { object: named("g"), stream: "t-0", lag: 21, gone_s: Some(30), ..Default::default() };
    change(&mut stats);
    Stats::Reader(stats)
}

fn returns(count: u64, lasted_s: u64, last_s: u64) -> Option<Returns> {
    Some(Returns { count, lasted_s, last_s, ..Returns::default() })
}

fn drops(reason: DeathReason, last_s: u64) -> Option<Drops> {
    let mut counts = DropCounts::default();
    counts.add(reason, 1_212);
    Some(Drops { counts, last_s })
}

fn backlog(name: &str, mib: u64, mib_per_s: u64) -> Backlog<'_> {
    Backlog {
        object: named(name),
        bytes: growing(mib * MIB, mib_per_s * MIB),
        headroom: u64::MAX,
        ..Default::default()
    }
}

fn volume<'a>(free_mib: u64, backlogs: &'a [Backlog<'a>]) -> Stats<'a> {
    let (total_bytes, free_bytes) = ((free_mib + 1_000) * MIB, free_mib * MIB);
    Stats::Volume(VolumeStats { member: "m0", total_bytes, free_bytes, has_alarm: free_mib == 0, backlogs })
}

fn found(stats: &Stats<'_>, settings: &str) -> Vec<Finding> {
    let settings = FindingSettings::parse(settings).expect("valid settings");
    let mut out = Collector::new(&settings);
    judge(stats, &mut out);
    out.finish().into_iter().map(|it| it.finding).collect()
}

fn brief(findings: &[Finding]) -> String {
    let one = |it: &Finding| {
        format!("{}{} {} {}", if it.is_muted { "muted " } else { "" }, it.severity.name(), it.kind, it.object.name)
    };
    findings.iter().map(one).collect::<Vec<_>>().join(", ")
}

#[test]
#[rustfmt::skip]
fn incidents_are_named_and_healthy_habits_do_not_alert() {
    let key = ClientKey { vhost: "/".into(), user: "app".into(), host: "h".into() };
    let client = ClientStats { key: Some(&key), ..ClientStats::default() };
    let keys = ["order.created".to_owned()];
    let exchange = ExchangeStats { name: "x", dropped: 9, routing_key: "k", publisher: &key, binding_keys: &keys, has_more_bindings: false, takes_policy: true };
    let limit = LengthLimit { name: "max-length", filling: filling(600, 10, 400), rejects: true, ..LengthLimit::default() };
    let idle = Some(IdleConsumer { unacked: 1, idle_s: 590, ..IdleConsumer::default() });
    let lost = Overtaken { messages: 2_198, is_exact: true };
    let reading = Reading { bytes_per_s: 90 * MIB, messages_per_s: 9e4, others_per_s: 2e3, published_per_s: 2e3, ..Reading::default() };
    let (fan_out, batch) = ([backlog("stuck", 400, 3), backlog("consumed", 1, 0)], [backlog("batch", 400, 10)]);
    let bounded = [Backlog { headroom: 50 * MIB, ..backlog("topic", 400, 3) }];
    let beside_bounded = |mib| [Backlog { headroom: 200 * MIB, ..backlog("topic", 400, 3) }, backlog("q", mib, 1)];
    let (small_beside, large_beside) = (beside_bounded(100), beside_bounded(500));
    let full = [backlog("old", 800, 0), Backlog { was_named: true, ..backlog("culprit", 100, 0) }, backlog("small", 100, 0)];
    let (spread, little) = (["a", "b", "c", "d", "e"].map(|name| backlog(name, 100, 1)), [backlog("q", 5, 0)]);
    let joiner = Joiner::default();
    let cases = [
        ("all is well", queue(|_| {}), ""),
        ("a consumer crashes on a message", queue(|it| it.returns = returns(4, 30, 2)), "warning redelivery-loop q"),
        ("a requeue loop beside other work", queue(|it| (it.returns, it.acknowledged) = (returns(900, 20, 0), growing(900, 9))), "warning redelivery-loop q"),
        ("a crash loop with a backoff", queue(|it| it.returns = returns(6, 300, 200).map(|it| Returns { is_first_in_queue: true, ..it })), "warning redelivery-loop q"),
        ("a loop that has ended", queue(|it| it.returns = returns(900, 20, 50)), ""),
        ("requeues during a short outage", queue(|it| it.returns = returns(900, 3, 9)), ""),
        ("workers with countdowns are replaced", queue(|it| (it.returns, it.ready) = (returns(5, 90, 1), 0)), "notice redelivery-loop q"),
        ("a job takes ten minutes", queue(|it| it.idlest = idle), "notice stuck-consumer q"),
        ("events expire", queue(|it| it.drops = drops(DeathReason::Expired, 1)), "notice messages-dropped q"),
        ("a delivery limit drops", queue(|it| it.drops = drops(DeathReason::DeliveryLimit, 1)), "warning messages-dropped q"),
        ("drops that have ended", queue(|it| it.drops = drops(DeathReason::DeliveryLimit, 50)), ""),
        ("a length limit is near", queue(|it| it.limit = Some(limit)), "warning queue-filling q"),
        ("a ring buffer fills", queue(|it| it.limit = Some(LengthLimit { rejects: false, ..limit })), "notice queue-filling q"),
        ("a full queue", queue(|it| it.limit = Some(LengthLimit { is_reached: true, ..limit })), "warning queue-full q"),
        ("a delivery rate explains old messages", queue(|it| (it.rate_limit, it.oldest_s) = (Some(100), 700)), "notice queue-rate-limited q"),
        ("a job has lost its target", queue(|it| it.job_paused_by = Some(PauseReason::TargetGone)), "notice job-paused q"),
        ("a pause explains old messages", queue(|it| (it.paused_s, it.oldest_s) = (Some(700), 700)), "notice queue-paused q"),
        ("dead letters have no target", queue(|it| it.dead_letters_waiting = 2_000), "notice dead-letters-waiting q"),
        ("a dead-letter queue", queue(|it| (it.holds_dead_letters, it.consumers) = (true, 0)), "notice dead-letters q"),
        ("retries come back to a work queue", queue(|it| it.holds_dead_letters = true), ""),
        ("no consumer", queue(|it| (it.consumers, it.oldest_s, it.published) = (0, 61, growing(99, 1))), "notice no-consumer q"),
        ("no consumer for a moment", queue(|it| (it.consumers, it.oldest_s, it.published) = (0, 5, growing(99, 1))), ""),
        ("slow consumers", queue(|it| (it.oldest_s, it.published, it.delivered) = (61, growing(999, 9), growing(99, 1))), "notice falling-behind q"),
        ("a batch is worked off", queue(|it| (it.oldest_s, it.delivered) = (700, growing(99, 1))), "notice old-messages q"),
        ("one queue of a fan-out fills the volume", volume(600, &fan_out), "warning disk-filling stuck"),
        ("a nightly batch on a large volume", volume(20_000, &batch), ""),
        ("retention ends the growth in time", volume(600, &bounded), ""),
        ("a small backlog beside a topic that nears its retention", volume(600, &small_beside), "notice disk-filling q"),
        ("a large one takes what that topic leaves", volume(600, &large_beside), "warning disk-filling q"),
        ("the alarm has begun", volume(0, &full), "critical disk-filling old, critical disk-filling culprit"),
        ("a restart has ended the alarm", volume(50, &full[..1]), "warning disk-filling old"),
        ("many queues of one tenant", volume(500, &spread), "warning disk-filling /"),
        ("something else has filled the volume", volume(0, &little), ""),
        ("a quota is near", Stats::Quota(QuotaStats { vhost: "/", filling: filling(600, 5, 400), largest: Some((named("q"), 500)) }), "warning quota-filling q"),
        ("a quota is far", Stats::Quota(QuotaStats { vhost: "/", filling: filling(600, 5, 400_000), largest: None }), ""),
        ("retention has overtaken a group", reader(|it| it.overtaken = lost), "critical retention-loss g"),
        ("an abandoned group", reader(|it| (it.overtaken, it.gone_s) = (lost, Some(86_400))), "notice retention-loss g"),
        ("retention comes closer", reader(|it| it.retention = filling(600, 5, 400)), "warning retention-risk g"),
        ("a group is stuck on a record", reader(|it| it.still_s = 65), "notice consumer-stalled g"),
        ("a group is behind", reader(|it| it.lag_s = 700), "notice consumer-behind g"),
        ("endless rebalances", Stats::Group(GroupStats { object: named("g"), rebalances: growing(99, 1), last_joined: &joiner }), "notice group-rebalancing g"),
        ("no retention", Stats::Stream(StreamStats { object: named("s"), bytes: 0, has_no_limit: true }), "notice unlimited-stream s"),
        ("a wrong binding key", Stats::Exchange(exchange), "notice unroutable x"),
        ("MQTT without subscribers", Stats::Exchange(ExchangeStats { name: "amq.topic", binding_keys: &[], ..exchange }), ""),
        ("a producer for each record", Stats::Client(ClientStats { producers: growing(999, 9), ..client }), "warning producer-leak app@h"),
        ("a leak that is throttled", Stats::Client(ClientStats { is_throttled_leak: true, ..client }), "warning producer-leak app@h"),
        ("many producers start at once", Stats::Client(ClientStats { producers: Trend { oldest: 0, middle: 0, now: 999 }, ..client }), ""),
        ("a connection for each message", Stats::Client(ClientStats { connects: growing(9_999, 60), ..client }), "notice connection-churn app@h"),
        ("connections leak", Stats::Client(ClientStats { connections: filling(600, 5, 400), channels: filling(600, 5, u64::MAX), ..client }), "warning connection-leak app@h"),
        ("channels leak", Stats::Client(ClientStats { channels: filling(600, 5, u64::MAX), ..client }), "notice channel-leak app@h"),
        ("queues leak", Stats::Client(ClientStats { queues: filling(600, 5, 400), ..client }), "warning queue-leak app@h"),
        ("readers loop over a topic", Stats::Client(ClientStats { reading, ..client }), "notice heavy-reader app@h"),
        ("a busy consumer", Stats::Client(ClientStats { reading: Reading { published_per_s: 9e4, ..reading }, ..client }), ""),
        ("a rate quota", Stats::Client(ClientStats { held: Some(HoldReason::RateQuota), ..client }), "notice publishers-slowed app@h"),
        ("a memory alarm", Stats::Alarms(AlarmStats { member: "m0", alarms: Alarms { memory: true, ..Alarms::default() }, blocked_connections: 1 }), "critical publishers-blocked m0"),
        ("a rolling restart", Stats::Outage(OutageStats { members: vec!["m1".into()], queues: 5, needed: 0 }), "notice member-unreachable m1"),
        ("two members are down", Stats::Outage(OutageStats { members: vec!["m1".into(), "m2".into()], queues: 5, needed: 1 }), "critical quorum-lost m1 and m2"),
        ("an election", Stats::Leaderless(named("q")), "notice no-leader q"),
    ];
    let mut kinds = BTreeSet::new();
    for (case, stats, expected) in &cases {
        let findings = found(stats, "[]");
        assert_eq!(brief(&findings), *expected, "{case}");
        assert!(findings.iter().all(|it| it.next_step.starts_with("rabbitmqctl ") && it.advice.ends_with('.')), "{case}");
        kinds.extend(findings.into_iter().map(|it| it.kind));
    }
    assert_eq!(kinds, FindingKind::NAMES.map(String::from).into(), "each kind has a case");
}

#[test]
fn users_mute_kinds_make_them_alert_and_set_limits() {
    let stats = queue(|it| (it.oldest_s, it.drops) = (700, drops(DeathReason::Expired, 1)));
    for (settings, expected) in [
        (r#"[{"pattern": "^q$", "mute": ["all"]}]"#, "muted notice messages-dropped q, muted notice old-messages q"),
        (
            r#"[{"vhost": "other", "mute": ["all"]}, {"type": "group", "mute": ["all"]}]"#,
            "notice messages-dropped q, notice old-messages q",
        ),
        (r#"[{"alert": ["messages-dropped"], "max-age-seconds": 3600}]"#, "warning messages-dropped q"),
        (
            r#"[{"max-age-seconds": 30}, {"max-age-seconds": 3600}]"#,
            "notice messages-dropped q, warning old-messages q",
        ),
    ] {
        assert_eq!(brief(&found(&stats, settings)), expected, "{settings}");
    }
}

#[test]
fn the_suggested_quota_keeps_the_tenants_other_limits() {
    let tenant = Some(Limits { connections: Some(7), ..Limits::default() });
    let findings = found(&volume(600, &[Backlog { tenant, ..backlog("q", 400, 3) }]), "[]");
    let expected = r#"rabbitmqctl set_vhost_limits -p / '{"max-connections":7,"max-stored-bytes":838860800}'"#;
    assert_eq!(findings[0].next_step, expected);
}

#[test]
fn trimming_is_suggested_only_if_it_frees_much() {
    for (consumed_mib, command) in [(0, "list_queues"), (100, "list_queues"), (700, "trim_consumed --execute -p / t")] {
        let topic = Backlog { consumed_bytes: consumed_mib * MIB, ..backlog("t", 800, 0) };
        let next_step = found(&volume(0, &[topic]), "[]").remove(0).next_step;
        assert!(next_step.starts_with(&format!("rabbitmqctl {command}")), "{consumed_mib} MiB: {next_step}");
    }
}

#[test]
fn the_manual_has_a_section_for_each_kind() {
    let page = include_str!("../../../../../docs/findings.md");
    let headings: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("### ")).collect();
    assert_eq!(headings, FindingKind::NAMES);
}
