//! The metadata state machine's part in restoring backed-up streams into a running cluster.
//!
//! A restore covers one Kafka topic, one stream, or the streams of a virtual host.
//!
//! Each stream is filled like a queue (`in_place_restore.rs`), but all stay locked until one command opens them, and adds their
//! exchanges and bindings. So no client sees some partitions without the others, or without its group's offsets.
//!
//! Several processes may share a restore, each with some groups of the backup. Its record tells each what the others
//! have read: which streams there are, and how their transactions were decided.

use super::in_place_restore::{QueueToRestore, WHOLE};
use super::partitions_to_restore::{RestoredStream, StreamLayout};
use crate::codec::{codec_enum, codec_struct};
use crate::ids::{MemberId, QueueId, SessionId};
use crate::in_place_restore_types::RestoreTarget;
use crate::machine::ApplyMeta;
use crate::meta::command::Binding;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::protocols::kafka_topic_settings::TopicCommand;
use crate::meta::record_types::ExchangeInfo;
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Each can be repeated, and none changes a complete restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamRestoreCommand {
    /// Creates the streams, and locks all names. A virtual host may get its streams in several such commands.
    Begin {
        layout: Box<StreamLayout>,
    },
    /// The backup's queue of Kafka's groups was read. With `has_offsets`, the cluster needs such a queue too.
    GroupsRead {
        decisions: Bytes,
        has_offsets: bool,
    },
    OffsetsStored,
    /// Refused until the offsets are stored, and all streams are whole.
    Complete,
}

codec_enum!(StreamRestoreCommand, "command to a restore of streams" {
    1 => Begin { layout },
    2 => GroupsRead { decisions, has_offsets },
    3 => OffsetsStored,
    4 => Complete,
});

/// It stays until its last stream is deleted, so that a repeated restore recognises its own result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamRestore {
    pub id: String,
    pub complete: bool,
    /// By their new names: their ids in the backup.
    pub streams: BTreeMap<String, QueueId>,
    pub exchanges: BTreeMap<String, ExchangeInfo>,
    bindings: Vec<Binding>,
    pub former_topic: Option<String>,
    /// The transactions that were committed, but not completed in their partitions. The machine does not read this.
    pub decisions: Option<Bytes>,
    pub has_offsets: bool,
}

codec_struct! {
    StreamRestore { id, complete, streams, exchanges, bindings, former_topic, decisions, has_offsets }
}

fn conflict(text: String) -> Refusal {
    Refusal { code: 406, text }
}

fn exists(kind: &str, vhost: &str, name: &str) -> Refusal {
    conflict(format!("{kind} '{name}' in vhost '{vhost}' exists already, and not by this restore"))
}

impl MetaMachine {
    /// The restore that has created a topic or stream or, with an empty name, the streams of a virtual host.
    pub fn stream_restore(&self, vhost: &str, name: &str) -> Option<&StreamRestore> {
        self.stream_restores.get(vhost)?.get(name)
    }

    fn open_stream_restores(&self, vhost: &str) -> impl Iterator<Item = (&String, &StreamRestore)> {
        self.stream_restores.get(vhost).into_iter().flatten().filter(|(_, restore)| !restore.complete)
    }

    pub(super) fn awaits_other_streams(&self, vhost: &str, stream: &str) -> bool {
        self.open_stream_restores(vhost).any(|(_, restore)| restore.streams.contains_key(stream))
    }

    /// Checks the name of a new exchange, topic or stream.
    ///
    /// # Errors
    /// 405 if a topic or stream that is being restored needs it.
    pub fn check_not_locked(&self, vhost: &str, name: &str) -> Result<(), Refusal> {
        match self.open_stream_restores(vhost).find(|(of, it)| *of == name || it.exchanges.contains_key(name)) {
            Some((of, _)) => {
                let text = format!("'{of}' in vhost '{vhost}' is being restored from a backup, and not complete");
                Err(Refusal { code: 405, text })
            }
            None => Ok(()),
        }
    }

    pub(in crate::meta) fn run_stream_restore(
        &mut self,
        meta: &ApplyMeta,
        target: &RestoreTarget,
        command: StreamRestoreCommand,
        silent: &[MemberId],
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let RestoreTarget { vhost, name, id } = target;
        let known = self.stream_restores.get_mut(vhost).and_then(|all| all.get_mut(name)).filter(|it| it.id == *id);
        match (command, known) {
            (_, Some(StreamRestore { complete: true, .. })) => {}
            (StreamRestoreCommand::Begin { layout }, _) => self.begin_streams(meta, target, *layout, changes)?,
            (_, None) => {
                return Err(Refusal {
                    code: 404,
                    text: format!("no restore of '{name}' in vhost '{vhost}' has begun"),
                });
            }
            (StreamRestoreCommand::GroupsRead { decisions, has_offsets }, Some(restore)) => {
                restore.decisions = Some(decisions);
                if has_offsets && self.consumer_groups_queue(vhost).is_none() {
                    self.run_topics(meta, TopicCommand::DeclareGroups { vhost: vhost.clone() }, silent, changes)?;
                }
            }
            (StreamRestoreCommand::OffsetsStored, Some(restore)) => restore.has_offsets = true,
            (StreamRestoreCommand::Complete, Some(restore)) => {
                let restore = restore.clone();
                self.complete_streams(meta, target, restore, changes)?;
            }
        }
        Ok(MetaReply::Done)
    }

    fn check_free(&self, target: &RestoreTarget, layout: &StreamLayout) -> Result<(), Refusal> {
        let RestoreTarget { vhost, name, id } = target;
        let known = self.vhost(vhost).ok_or_else(|| conflict(format!("there is no vhost '{vhost}'")))?;
        if name != WHOLE && self.stream_restore(vhost, name).is_none_or(|it| it.id != *id) {
            layout.exchanges.keys().chain([name]).try_for_each(|it| self.check_not_locked(vhost, it))?;
            // Kafka clients would see only one of the two.
            if self.is_super_stream(vhost, name) || known.queues.get(name).is_some_and(|it| self.is_stream(*it)) {
                return Err(exists("topic or stream", vhost, name));
            }
        }
        if let Some(taken) = layout.exchanges.keys().find(|it| known.exchanges.contains_key(*it)) {
            return Err(exists("exchange", vhost, taken));
        }
        if let Some(reserved) = layout.exchanges.keys().find(|it| it.starts_with("amq.")) {
            return Err(conflict(format!("exchange name '{reserved}' contains reserved prefix 'amq.*'")));
        }
        if let Some(taken) = layout.streams.iter().find(|it| known.queues.contains_key(&it.name)) {
            return Err(exists("queue", vhost, &taken.name));
        }
        let queues = self.counted_queues(vhost) + layout.streams.len() as u64;
        match self.vhost_limits(vhost).queues.filter(|max| queues > *max && !layout.streams.is_empty()) {
            Some(max) => Err(conflict(format!("'{name}' would exceed the limit of {max} queues in vhost '{vhost}'"))),
            None => Ok(()),
        }
    }

    fn begin_streams(
        &mut self,
        meta: &ApplyMeta,
        target: &RestoreTarget,
        mut layout: StreamLayout,
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        let RestoreTarget { vhost, name, id } = target;
        if name == WHOLE && !self.is_restoring_vhost(vhost, id)? {
            return Ok(());
        }
        let earlier = self.stream_restore(vhost, name).filter(|it| it.id == *id).cloned().unwrap_or_default();
        layout
            .streams
            .retain(|it| !earlier.streams.contains_key(&it.name) || self.restoring(vhost, &it.name).is_none());
        self.check_free(target, &layout)?;
        let StreamLayout { streams, exchanges, bindings, former_topic } = layout;
        let mut restore = StreamRestore { id: id.clone(), exchanges, bindings, former_topic, ..earlier };
        // Its own lock must not refuse its streams.
        self.forget_stream_restore(vhost, name);
        let declared = streams.into_iter().try_for_each(|RestoredStream { original, name, arguments, settings }| {
            let queue = QueueToRestore {
                vhost: vhost.clone(),
                name: name.clone(),
                id: id.clone(),
                auto_delete: false,
                arguments,
            };
            self.begin_queue_restore(meta, queue, changes)?;
            self.set_topic_settings(QueueId(self.last_queue), settings);
            restore.streams.insert(name, original);
            restore.has_offsets = false;
            Ok(())
        });
        if !restore.streams.is_empty() {
            self.stream_restores.entry(vhost.clone()).or_default().insert(name.clone(), restore);
        }
        declared
    }

    fn complete_streams(
        &mut self,
        meta: &ApplyMeta,
        RestoreTarget { vhost, name, .. }: &RestoreTarget,
        StreamRestore { id, streams, exchanges, bindings, has_offsets, .. }: StreamRestore,
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        if let Some(lacking) = streams.keys().find(|it| self.restoring(vhost, it).is_none_or(|mark| !mark.complete)) {
            return Err(conflict(format!("stream '{lacking}' in vhost '{vhost}' is not whole yet")));
        }
        if !has_offsets {
            return Err(conflict(format!("the offsets of Kafka's groups in vhost '{vhost}' are not restored yet")));
        }
        let complete =
            StreamRestore { id: id.clone(), complete: true, streams: streams.clone(), ..StreamRestore::default() };
        self.stream_restores.entry(vhost.clone()).or_default().insert(name.clone(), complete);
        for stream in streams.keys() {
            self.complete_queue_restore(vhost, stream, &id, &mut Vec::new())?;
        }
        changes.push(Change::Replication);
        for (name, info) in exchanges {
            self.declare_exchange(meta, vhost, &name, info.kind.name(), info, changes)?;
        }
        for binding in bindings {
            // The super stream of a single partition may be gone.
            if self.exchange(vhost, &binding.source).is_ok() {
                self.bind(vhost, binding, SessionId::default())?;
            }
        }
        Ok(())
    }

    fn forget_stream_restore(&mut self, vhost: &str, name: &str) -> Option<StreamRestore> {
        let restore = self.stream_restores.get_mut(vhost)?.remove(name);
        self.stream_restores.retain(|_, all| !all.is_empty());
        restore
    }

    /// Deletes the streams of a restore, and frees its names.
    pub(super) fn abandon_streams(&mut self, vhost: &str, name: &str, changes: &mut Vec<Change>) {
        let Some(StreamRestore { id, streams, .. }) = self.forget_stream_restore(vhost, name) else { return };
        for stream in streams.keys() {
            let is_own = self.restoring(vhost, stream).is_some_and(|mark| mark.id == id);
            if let Some(&queue) = self.vhost(vhost).and_then(|vhost| vhost.queues.get(stream)).filter(|_| is_own) {
                self.drop_queue(queue, changes);
            }
        }
    }

    pub(super) fn end_all_stream_restores(&mut self, changes: &mut Vec<Change>) {
        for (vhost, all) in self.stream_restores.clone() {
            for (name, _) in all.iter().filter(|(_, restore)| !restore.complete) {
                self.abandon_streams(&vhost, name, changes);
            }
        }
        self.stream_restores.clear();
    }

    /// An incomplete restore keeps the name of a deleted stream, so that it cannot be completed without it.
    pub(super) fn forget_restored_stream(&mut self, vhost: &str, stream: &str) {
        let Some(all) = self.stream_restores.get_mut(vhost) else { return };
        for restore in all.values_mut().filter(|restore| restore.complete) {
            restore.streams.remove(stream);
        }
        all.retain(|_, restore| !restore.streams.is_empty());
        self.stream_restores.retain(|_, all| !all.is_empty());
    }
}
