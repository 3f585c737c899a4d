//! Creates and deletes super streams (partitioned streams).
//!
//! As in RabbitMQ, a super stream is not an object of its own: it is a direct exchange with `x-super-stream`, and the
//! streams that are bound to it, its partitions. Clients and definitions can also declare these one by one. The
//! commands here create or delete all of them in one step.

use crate::codec::{codec_enum, codec_struct};
use crate::field_table::{Arguments, Value};
use crate::ids::{BootId, MemberId, QueueId, SessionId};
use crate::machine::ApplyMeta;
use crate::meta::command::{Binding, Destination};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::{ExchangeInfo, ExchangeKind, Owner, Placement, QueueInfo};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::settings::streams::PARTITION_ORDER;
use crate::meta::topology::queue_types::QueueType;
use crate::meta::topology::queues::{Declarer, check_arguments};
use crate::version::MachineVersion;
use std::collections::{BTreeMap, BTreeSet};

/// The argument that marks the direct exchange of a super stream.
const SUPER_STREAM: &str = "x-super-stream";
pub const MAX_PARTITIONS: usize = 1000;
/// Clients send names as short strings, which cannot be longer.
pub(super) const MAX_NAME_BYTES: usize = 255;

/// A super stream as [`MetaCommand::CreateSuperStream`](crate::meta::MetaCommand::CreateSuperStream) makes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewSuperStream {
    pub vhost: String,
    pub name: String,
    pub partitions: Partitions,
    /// The arguments of each partition.
    pub arguments: Arguments,
}

codec_struct! {
    NewSuperStream { vhost, name, partitions, arguments }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Partitions {
    /// Their binding keys are `0`, `1` and so on. A second exchange chooses among them by the hash of the routing key.
    Numbered { count: u32 },
    /// One for each binding key.
    Named { keys: Vec<String> },
    /// As `Numbered`, for a topic that a Kafka client creates. The streams are named `NAME#N`, which no topic can be,
    /// and keys are hashed as by Kafka's Java client.
    OfTopic { count: u32 },
}

codec_enum!(Partitions, "partitions" { 1 => Numbered { count }, 2 => Named { keys }, 3 => OfTopic { count } });

/// The name of a super stream's exchange for publishing by key.
pub fn exchange_by_key(super_stream: &str) -> String {
    format!("{super_stream}.by-key")
}

pub(super) fn partition_binding(source: &str, number: i64, key: String, stream: String) -> Binding {
    let arguments = [(PARTITION_ORDER, Value::I64(number))].into();
    Binding {
        source: source.to_owned(),
        destination: Destination::Queue { name: stream },
        routing_key: key.into(),
        arguments,
    }
}

impl NewSuperStream {
    pub fn count(&self) -> usize {
        match &self.partitions {
            Partitions::Numbered { count } | Partitions::OfTopic { count } => *count as usize,
            Partitions::Named { keys } => keys.len(),
        }
    }

    /// The binding key and the name of each partition, in their order.
    pub fn streams(&self) -> impl Iterator<Item = (String, String)> {
        let key = |number: usize| match &self.partitions {
            Partitions::Numbered { .. } | Partitions::OfTopic { .. } => number.to_string(),
            Partitions::Named { keys } => keys[number].clone(),
        };
        let separator = if self.is_topic() { '#' } else { '-' };
        (0..self.count()).map(key).map(move |key| (key.clone(), format!("{}{separator}{key}", self.name)))
    }

    pub fn is_topic(&self) -> bool {
        matches!(self.partitions, Partitions::OfTopic { .. })
    }

    /// The names and types of the exchanges.
    pub fn exchanges(&self) -> impl Iterator<Item = (String, ExchangeKind)> {
        let is_numbered = !matches!(self.partitions, Partitions::Named { .. });
        let by_key = is_numbered.then(|| (exchange_by_key(&self.name), ExchangeKind::ModulusHash));
        std::iter::once((self.name.clone(), ExchangeKind::Direct)).chain(by_key)
    }

    /// The declaration of its exchange of this type.
    pub fn exchange(&self, kind: ExchangeKind) -> ExchangeInfo {
        let arguments = match kind {
            ExchangeKind::Direct => [(SUPER_STREAM, Value::Bool(true))].into(),
            _ if self.is_topic() => [("hash", Value::string("murmur2"))].into(),
            _ => Arguments::default(),
        };
        ExchangeInfo { durable: true, arguments, ..ExchangeInfo::default() }
    }

    fn partition(&self, name: String) -> QueueInfo {
        let mut arguments = self.arguments.clone();
        QueueType::Stream.add_as_default(&mut arguments);
        QueueInfo {
            vhost: self.vhost.clone(),
            name,
            durable: true,
            exclusive: None,
            auto_delete: false,
            arguments,
            placement: Placement::Transient { owner: Owner { member: MemberId(0), boot: BootId(0) } },
        }
    }
}

impl MetaMachine {
    pub fn is_super_stream(&self, vhost: &str, name: &str) -> bool {
        self.exchange(vhost, name).is_ok_and(|it| it.arguments.get(SUPER_STREAM) == Some(&Value::Bool(true)))
    }

    /// The partitions of a super stream, in their order. Other queues that are bound to its exchange are left out, and so
    /// are streams whose binding gives them no number.
    pub fn partitions_of(&self, vhost: &str, name: &str) -> Vec<QueueId> {
        let numbered = |binding: &Binding| {
            let Destination::Queue { name } = &binding.destination else { return None };
            let id = *self.vhost(vhost)?.queues.get(name)?;
            Some((binding.partition().filter(|_| self.is_stream(id))?, id))
        };
        let all: BTreeSet<(u32, QueueId)> = self.bindings_from(vhost, name).filter_map(numbered).collect();
        let mut seen = BTreeSet::new();
        all.into_iter().map(|(_, id)| id).filter(|id| seen.insert(*id)).collect()
    }

    /// # Errors
    /// Says why a part of the super stream could not be created.
    pub fn check_super_stream(&self, new: &NewSuperStream) -> Result<(), Refusal> {
        self.check_partitions(new, 0)
    }

    /// As [`Self::check_super_stream`], for one that has its first `from` partitions already.
    ///
    /// # Errors
    /// Says why a part could not be created.
    pub fn check_partitions(&self, new: &NewSuperStream, from: usize) -> Result<(), Refusal> {
        let NewSuperStream { vhost, name, .. } = new;
        let Some(known) = self.vhost(vhost) else {
            return Err(Refusal { code: 404, text: format!("no vhost '{vhost}'") });
        };
        if name.is_empty() || name.len() > MAX_NAME_BYTES || format!("{name}.").starts_with("amq.") {
            let text = format!("the name of a super stream has 1 to {MAX_NAME_BYTES} bytes, and no prefix 'amq.'");
            return Err(Refusal { code: 406, text });
        }
        let refuse =
            |why: String| Err(Refusal { code: 406, text: format!("super stream '{name}' in vhost '{vhost}': {why}") });
        if self.version < MachineVersion::STREAMS {
            return refuse("streams can be used once all members run this release".to_owned());
        }
        if self.is_being_restored(vhost, "") {
            return refuse("the vhost is being restored from a backup".to_owned());
        }
        if !(1..=MAX_PARTITIONS).contains(&new.count()) {
            return refuse(format!("it must have 1 to {MAX_PARTITIONS} partitions, not {}", new.count()));
        }
        let too_long = || refuse(format!("the name of one of its parts would have more than {MAX_NAME_BYTES} bytes"));
        for (exchange, _) in new.exchanges().filter(|_| from == 0) {
            if exchange.len() > MAX_NAME_BYTES {
                return too_long();
            }
            self.check_not_locked(vhost, &exchange)?;
            if known.exchanges.contains_key(&exchange) {
                return refuse(format!("there is already an exchange named '{exchange}'"));
            }
        }
        let mut keys = BTreeSet::new();
        for (key, stream) in new.streams().skip(from) {
            if stream.len() > MAX_NAME_BYTES {
                return too_long();
            }
            if known.queues.contains_key(&stream) {
                return refuse(format!("there is already a queue named '{stream}'"));
            }
            self.check_not_locked(vhost, &stream)?;
            if key.is_empty() || !keys.insert(key) {
                return refuse("its binding keys must differ, and none may be empty".to_owned());
            }
        }
        let queues = self.counted_queues(vhost) + new.count().saturating_sub(from) as u64;
        if let Some(max) = self.vhost_limits(vhost).queues.filter(|max| queues > *max) {
            return refuse(format!("its partitions would exceed the vhost's limit of {max} queues"));
        }
        let partition = new.partition(new.streams().next().unwrap_or_default().1);
        if !partition.is_stream() {
            return refuse(format!("{} can only be 'stream'", QueueType::ARGUMENT));
        }
        check_arguments(&partition, self)
    }

    /// Creates all of a super stream, or nothing. No member declares the partitions, so their leaders are spread.
    pub(in crate::meta) fn create_super_stream(
        &mut self,
        meta: &ApplyMeta,
        new: &NewSuperStream,
        silent: &[MemberId],
        changes: &mut Vec<Change>,
    ) -> Outcome {
        self.check_super_stream(new)?;
        self.declare_partitions(meta, new, silent, changes)?;
        for (source, kind) in new.exchanges() {
            self.declare_exchange(meta, &new.vhost, &source, kind.name(), new.exchange(kind), changes)?;
            self.bind_partitions(new, 0, &source)?;
        }
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn declare_partitions(
        &mut self,
        meta: &ApplyMeta,
        new: &NewSuperStream,
        silent: &[MemberId],
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        let mut loads = BTreeMap::new();
        self.partitions_of(&new.vhost, &new.name).into_iter().for_each(|queue| self.count_partition(queue, &mut loads));
        for name in self.missing_partitions(new) {
            let siblings = (self.version >= MachineVersion::PLACEMENT_BY_BYTES).then_some(&loads);
            let by = Declarer { silent, siblings, ..Declarer::default() };
            if let MetaReply::QueueDeclared { queue, .. } =
                self.declare_queue(meta, new.partition(name), by, changes)?
            {
                self.count_partition(queue, &mut loads);
            }
        }
        Ok(())
    }

    pub(in crate::meta) fn bind_partitions(
        &mut self,
        new: &NewSuperStream,
        from: usize,
        source: &str,
    ) -> Result<(), Refusal> {
        for (number, (key, name)) in (0..).zip(new.streams()).skip(from) {
            self.bind(&new.vhost, partition_binding(source, number, key, name), SessionId::default())?;
        }
        Ok(())
    }

    /// The exchanges that go with a super stream: its own, and the one for publishing by key if that leads only to its
    /// partitions.
    pub fn exchanges_of_super_stream(&self, vhost: &str, name: &str) -> Vec<String> {
        let by_key = exchange_by_key(name);
        let partitions: BTreeSet<&String> =
            self.partitions_of(vhost, name).into_iter().filter_map(|id| Some(&self.queue(id)?.name)).collect();
        let is_own = self.exchange(vhost, &by_key).is_ok_and(|exchange| exchange.kind == ExchangeKind::ModulusHash)
            && self.bindings_from(vhost, &by_key).all(
                |binding| matches!(&binding.destination, Destination::Queue { name } if partitions.contains(name)),
            );
        std::iter::once(name.to_owned()).chain(is_own.then_some(by_key)).collect()
    }

    pub(in crate::meta) fn delete_super_stream(
        &mut self,
        vhost: &str,
        exchanges: &[String],
        partitions: &[QueueId],
        changes: &mut Vec<Change>,
    ) -> Outcome {
        for exchange in exchanges {
            self.delete_exchange(vhost, exchange, false)?;
        }
        for partition in partitions {
            self.drop_queue(*partition, changes);
        }
        Ok(MetaReply::Done)
    }

    /// Notes that a stream's number as a partition may change, because this binding is added or removed.
    pub(in crate::meta) fn record_partition_change(&self, binding: &Binding, changes: &mut Vec<Change>) {
        if self.version >= MachineVersion::STREAMS && binding.partition().is_some() {
            changes.push(Change::Replication);
        }
    }
}
