//! Selects the streams to restore from a backup into a running cluster, and checks that they are complete and that
//! their new names are usable.

use holdfast_admin::NamedQueues;
use holdfast_kafka::topics::is_legal;
use holdfast_machines::MachineVersion;
use holdfast_machines::meta::{KAFKA_TOPIC, MetaMachine, StreamLayout, Vhost};
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::Value;

use crate::archive::check_recovery_point::named_within;
use crate::archive::queues_text;
use crate::backup::restore_client::{RestoreClient, refuse_incomplete};
use crate::backup::restore_into_running_cluster::{Kind, Scope, SourceArgs};

/// The streams of what is restored. There are none if that is a queue, or is not in these metadata.
pub fn layout_of(meta: &MetaMachine, scope: &Scope<'_>) -> StreamLayout {
    let Some(queues) = meta.vhost(scope.vhost).map(|vhost| &vhost.queues) else { return StreamLayout::default() };
    let Some((name, new_name)) = scope.queue else {
        let streams = queues.values().filter_map(|id| meta.stream_to_restore(*id)).collect();
        return StreamLayout { streams, ..StreamLayout::default() };
    };
    let is_queue = scope.kind == Kind::Queue && queues.contains_key(name);
    let topic = meta.layout_of_super_stream(scope.vhost, name, new_name).filter(|_| !is_queue);
    topic.or_else(|| meta.layout_of_stream(scope.vhost, name, new_name)).unwrap_or_default()
}

/// Refuses streams that are incomplete in the backup, and a new name that would hide a topic from its clients.
pub fn check(layout: &StreamLayout, meta: &MetaMachine) -> Result<(), Failure> {
    layout.streams.iter().filter_map(|it| meta.queue(it.original)).try_for_each(|it| refuse_incomplete(meta, it))?;
    let mut topics = layout.streams.iter().filter_map(|it| it.arguments.get(KAFKA_TOPIC)?.as_text());
    match topics.find(|name| layout.former_topic.is_some() && !is_legal(name)) {
        Some(name) => Err(Failure::new(
            ExitKind::Config,
            format!("--new-name: Kafka clients cannot use a topic named '{name}'"),
            "use only letters, digits, '.', '_' and '-'",
        )),
        None => Ok(()),
    }
}

/// The streams of a virtual host that is restored without them.
pub struct SkippedStreams {
    names: NamedQueues,
    why: &'static str,
}

impl SkippedStreams {
    /// The result of a pod has little space, and may name queues that are behind too.
    const NAMES_BYTES: usize = 1000;

    /// `None` if these streams can be restored.
    ///
    /// # Errors
    /// They cannot, and nothing else is asked for.
    pub async fn of(
        streams: Vec<String>,
        args: &SourceArgs,
        scope: &Scope<'_>,
        loader: &mut RestoreClient,
    ) -> Result<Option<Self>, Failure> {
        let (why, remedy) = if streams.is_empty() {
            return Ok(None);
        } else if args.after_failover {
            ("a stream's lost messages can only be appended to it", "use `restore lost-messages` (lostMessages)")
        } else if loader.machine_version().await? < MachineVersion::RESTORED_STREAMS {
            ("the cluster's machine version is too old for streams", "finish the upgrade of all members first")
        } else {
            return Ok(None);
        };
        match scope.queue {
            None => Ok(Some(Self { names: named_within(streams, Self::NAMES_BYTES), why })),
            Some((name, _)) => {
                Err(Failure::new(ExitKind::Config, format!("'{name}' cannot be restored, since {why}"), remedy))
            }
        }
    }

    /// Removes the exchanges of super streams. Without partitions, they would only block the names of their topics.
    pub fn remove_exchanges(content: &mut Vhost, meta: &MetaMachine, vhost: &str) {
        let topics = content.exchanges.keys().filter(|name| meta.is_super_stream(vhost, name));
        for exchange in topics.flat_map(|name| meta.exchanges_of_super_stream(vhost, name)).collect::<Vec<_>>() {
            content.exchanges.remove(&exchange);
        }
        content.bindings.retain(|_, bindings| {
            bindings.retain(|binding| content.exchanges.contains_key(&binding.source));
            !bindings.is_empty()
        });
    }

    /// Adds them to both forms of a result.
    pub fn add_to(&self, result: &mut Value, in_words: &mut String) {
        let names = queues_text(&self.names);
        *in_words += &format!("\nthese streams are left out, since {}: {names}", self.why);
        result["streamsLeftOut"] = names.into();
    }
}
