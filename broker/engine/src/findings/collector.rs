//! Collects the findings of one look. It applies the users' settings, and limits how many there are of each kind.

use std::collections::BTreeMap;

use holdfast_machines::ids::{RaftGroupId, SessionId};
use holdfast_machines::meta::{CANARY_VHOST, QueueInfo};

use super::settings::FindingSettings;
use crate::stats::{Finding, FindingClient, FindingKind, FindingObject, FindingSeverity, ObjectType};

/// For each kind and severity. One virtual host cannot crowd the others out.
const MAX_IN_VHOST: usize = 50;
const MAX_IN_ALL: usize = 500;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Object<'a> {
    pub(super) type_: ObjectType,
    pub(super) vhost: &'a str,
    pub(super) name: &'a str,
}

impl<'a> Object<'a> {
    /// A partition stands for its topic.
    pub(super) fn of_queue(info: &'a QueueInfo) -> Self {
        let (type_, name) = match info.kafka_topic() {
            Some(topic) => (ObjectType::Topic, topic),
            None if info.is_stream() => (ObjectType::Stream, info.name.as_str()),
            None => (ObjectType::Queue, info.name.as_str()),
        };
        Self { type_, vhost: &info.vhost, name }
    }

    pub(super) fn member(name: &'a str) -> Self {
        Self { type_: ObjectType::Member, vhost: "", name }
    }
}

/// The parts of a [`Finding`] that a rule writes.
#[derive(Default)]
pub(super) struct Details {
    pub(super) summary: String,
    pub(super) advice: String,
    pub(super) next_step: String,
    pub(super) figures: Vec<(&'static str, u64)>,
    pub(super) stream: Option<String>,
    pub(super) topic: Option<String>,
    pub(super) client: Option<FindingClient>,
    pub(super) consumer: Option<SessionId>,
}

pub(super) struct Found {
    pub(super) kind: FindingKind,
    /// The Raft group whose leader reports it.
    pub(super) group: Option<RaftGroupId>,
    pub(super) finding: Finding,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    kind: FindingKind,
    severity: FindingSeverity,
    is_muted: bool,
}

#[derive(Default)]
struct Count {
    all: usize,
    by_vhost: BTreeMap<String, usize>,
}

pub(super) struct Collector<'a> {
    pub(super) settings: &'a FindingSettings,
    /// That of the queue which is being judged.
    pub(super) group: Option<RaftGroupId>,
    /// Whether all entries are archived, and not only backups.
    pub(super) has_archive: bool,
    counts: BTreeMap<Class, Count>,
    found: Vec<Found>,
}

impl<'a> Collector<'a> {
    pub(super) fn new(settings: &'a FindingSettings) -> Self {
        Self { settings, group: None, has_archive: false, counts: BTreeMap::new(), found: Vec::new() }
    }

    /// No text is written for a finding beyond the limits.
    pub(super) fn add(
        &mut self,
        kind: FindingKind,
        severity: FindingSeverity,
        object: Object<'_>,
        details: impl FnOnce() -> Details,
    ) {
        let least = if self.settings.alerts(kind, object) { FindingSeverity::Warning } else { FindingSeverity::Notice };
        let (severity, is_muted) = (severity.max(least), self.settings.mutes(kind, object));
        let count = self.counts.entry(Class { kind, severity, is_muted }).or_default();
        let in_vhost = count.by_vhost.get(object.vhost).copied().unwrap_or(0);
        if count.all >= MAX_IN_ALL || in_vhost >= MAX_IN_VHOST || object.vhost == CANARY_VHOST {
            return;
        }
        count.all += 1;
        count.by_vhost.insert(object.vhost.to_owned(), in_vhost + 1);
        let Details { summary, advice, next_step, figures, stream, topic, client, consumer } = details();
        let finding = Finding {
            kind: kind.name().to_owned(),
            severity,
            object: FindingObject { type_: object.type_, vhost: object.vhost.to_owned(), name: object.name.to_owned() },
            stream,
            topic,
            summary,
            advice,
            next_step,
            figures: figures.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            client,
            consumer,
            is_muted,
            ..Finding::default()
        };
        self.found.push(Found { kind, group: self.group, finding });
    }

    pub(super) fn objects_of(&self, kind: FindingKind) -> impl Iterator<Item = &FindingObject> {
        self.found.iter().filter(move |it| it.kind == kind).map(|it| &it.finding.object)
    }

    pub(super) fn finish(self) -> Vec<Found> {
        self.found
    }
}
