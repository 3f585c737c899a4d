//! Classes each replicated command by what it does to the disk, which decides whether it may wait for space.
//!
//! The matches have no default, so a new command does not compile without its class.

use crate::codec::Message;
use crate::meta::mqtt_sessions::SessionCommand;
use crate::meta::{LinkCommand, MetaCommand, TopicCommand};
use crate::queue::{ConsumerGroupChange, ConsumerRules, QueueCommand};

/// What a command does to the disks of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEffect {
    /// Stores new content of this size.
    Adds(u64),
    /// Stores content of this size that is freed elsewhere afterwards: a dead letter, a job's message, or a part of
    /// the same log.
    Moves(u64),
    /// Creates a broker object, which stays until somebody deletes it.
    Defines,
    /// Leaves only its log entry, which the next compaction removes.
    Steers,
    /// Removes messages or objects. Like `Steers`, it never waits, because it may be what ends an alarm.
    Frees,
}

impl DiskEffect {
    /// The content that it writes.
    pub fn bytes(self) -> u64 {
        match self {
            Self::Adds(bytes) | Self::Moves(bytes) => bytes,
            Self::Defines | Self::Steers | Self::Frees => 0,
        }
    }

    /// About what a message takes in a log entry.
    pub fn bytes_of(message: &Message) -> u64 {
        let Message { exchange, routing_key, properties, body } = message;
        (exchange.len() + routing_key.len() + properties.len() + body.len()) as u64 + Self::OVERHEAD_BYTES
    }

    /// What a command takes besides its message.
    pub const OVERHEAD_BYTES: u64 = 32;

    /// A larger definition or selector counts as content. Each checkpoint of its group would copy it.
    pub const SMALL_BYTES: usize = 1 << 10;
}

impl ConsumerRules {
    /// Short selectors count as nothing, since their consumers may be what ends an alarm.
    pub fn content_bytes(&self) -> u64 {
        self.selector.as_ref().map(String::len).filter(|bytes| *bytes > DiskEffect::SMALL_BYTES).unwrap_or(0) as u64
    }
}

impl QueueCommand {
    pub fn disk_effect(&self) -> DiskEffect {
        use DiskEffect::{Adds, Defines, Frees, Moves, Steers};
        match self {
            Self::Publish { message, .. }
            | Self::Offer { message, .. }
            | Self::OfferMoved { message, .. }
            | Self::PublishOnce { message, .. }
            | Self::Forward { message, .. }
            | Self::Produce { message, .. }
            | Self::ProduceAs { message, .. }
            | Self::ProduceIn { message, .. }
            | Self::Restore { message, .. }
            | Self::RestoreDeadLetter { message, .. }
            | Self::AppendLost { message, .. } => Adds(DiskEffect::bytes_of(message)),
            Self::RestoreChunk { chunk, .. } => Adds(chunk.pack.contents.len() as u64),
            Self::RestoreReceipts { numbers, .. } => Adds(8 * numbers.len() as u64),
            Self::StoreGroups { changes: records, .. } | Self::RestoreOffsets { records, .. } => {
                let kept = records.iter().filter(|record| record.value.is_some());
                Adds(kept.map(ConsumerGroupChange::estimated_bytes).sum::<usize>() as u64)
            }
            Self::TakeDeadLetter { message, .. }
            | Self::OfferDeadLetter { message, .. }
            | Self::StoreForJob { message, .. }
            | Self::Survivor { message, .. } => Moves(DiskEffect::bytes_of(message)),
            Self::Pack { pack, .. } | Self::Compact { pack, .. } => Moves(pack.contents.len() as u64),
            Self::SubscribeWith { rules, .. } if rules.content_bytes() > 0 => Adds(rules.content_bytes()),
            Self::CreateQueue { .. } => Defines,
            Self::Settle { .. }
            | Self::Purge { .. }
            | Self::PurgeWithDeadLetters { .. }
            | Self::DeleteQueue { .. }
            | Self::DeadLettersStored { .. }
            | Self::Expire
            | Self::Repack { .. }
            | Self::Trim { .. }
            | Self::DeleteRecords { .. }
            | Self::ForgetProducers { .. }
            // Its marker is small, and retention waits for it.
            | Self::EndTransaction { .. } => Frees,
            Self::Subscribe { .. }
            | Self::SubscribeWith { .. }
            | Self::SubscribeToMove { .. }
            | Self::Assign { .. }
            | Self::Cancel { .. }
            | Self::SetPrefetch { .. }
            | Self::Credit { .. }
            | Self::Drain { .. }
            | Self::Get { .. }
            | Self::GetToMove { .. }
            | Self::Browse { .. }
            | Self::Stat { .. }
            | Self::CountDeadLetters { .. }
            | Self::CheckCapacity { .. }
            | Self::Mqtt { .. }
            | Self::Recover { .. }
            | Self::ChannelClosed { .. }
            | Self::SessionClosed { .. }
            | Self::BootEnded { .. }
            | Self::GroupMessages { .. }
            | Self::SetPaused { .. }
            | Self::ResumeAtRate { .. }
            | Self::Job { .. }
            | Self::Configure { .. }
            | Self::ConfigureStream { .. }
            | Self::RaiseVersion { .. }
            | Self::RenewLeases
            | Self::LeadersClock { .. }
            | Self::MoveDeadLetters { .. }
            | Self::EndRestore { .. }
            | Self::EndStreamRestore { .. }
            | Self::EndStreamRestoreAfter { .. }
            | Self::ReserveDeadLetterNumbers { .. }
            | Self::ChooseGap { .. }
            | Self::PauseTimers { .. }
            | Self::StartTimers { .. }
            | Self::LostProgress { .. }
            | Self::JoinStream { .. }
            | Self::ResumeName { .. }
            | Self::StoreOffset { .. }
            | Self::ResetOffset { .. }
            | Self::CloseChunk { .. }
            | Self::EndPass { .. }
            | Self::KeepProducer { .. } => Steers,
        }
    }
}

impl MetaCommand {
    /// What only an administrator can set counts as steering: it may be what ends an alarm.
    pub fn disk_effect(&self) -> DiskEffect {
        use DiskEffect::{Defines, Frees, Steers};
        match self {
            Self::Charged { charged } => charged.command.disk_effect(),
            Self::DeclareExchange { .. }
            | Self::Bind { .. }
            | Self::DeclareQueue { .. }
            | Self::DeclareQueueElsewhere { .. }
            | Self::CreateSuperStream { .. }
            | Self::PutPolicy { .. }
            | Self::BeginVhostRestore { .. }
            | Self::BeginQueueRestore { .. } => Defines,
            Self::Topics { command, .. } => match command {
                TopicCommand::Create { .. } | TopicCommand::Grow { .. } | TopicCommand::Repair { .. } => Defines,
                TopicCommand::Configure { .. }
                | TopicCommand::DeclareGroups { .. }
                | TopicCommand::ShowReplicas { .. }
                | TopicCommand::Restore { .. } => Steers,
            },
            Self::Mqtt { command, .. } => match command {
                SessionCommand::Claim { will, expiry_s, .. } | SessionCommand::ClaimWith { will, expiry_s, .. }
                    if will.is_some() || *expiry_s > 0 =>
                {
                    Defines
                }
                SessionCommand::Claim { .. } | SessionCommand::ClaimWith { .. } => Steers,
                SessionCommand::Release { .. }
                | SessionCommand::Supersede
                | SessionCommand::WillSent
                | SessionCommand::Expire
                | SessionCommand::Unsubscribe { .. } => Frees,
            },
            Self::Links { command } => match command {
                LinkCommand::Delete { .. } => Frees,
                LinkCommand::Put { .. } => Defines,
                LinkCommand::Restart { .. }
                | LinkCommand::Pause { .. }
                | LinkCommand::Resume { .. }
                | LinkCommand::ResumeRestored
                | LinkCommand::Restore { .. } => Steers,
            },
            Self::DeleteVhost { .. }
            | Self::DeleteUser { .. }
            | Self::ClearPermissions { .. }
            | Self::ClearTopicPermissions { .. }
            | Self::ClearGlobalParameter { .. }
            | Self::DeleteExchange { .. }
            | Self::DropTransientExchanges
            | Self::Unbind { .. }
            | Self::DeleteQueue { .. }
            | Self::DeleteSuperStream { .. }
            | Self::DeletePolicy { .. }
            | Self::Free { .. }
            | Self::AbandonRestore { .. }
            | Self::SessionEnded { .. }
            | Self::BootEnded { .. }
            | Self::RemoveMember { .. } => Frees,
            Self::Init { .. }
            | Self::SetExpected { .. }
            | Self::AddMember { .. }
            | Self::RetireMember { .. }
            | Self::BootStarted { .. }
            | Self::SetReplicas { .. }
            | Self::SetTarget { .. }
            | Self::RenewReplica { .. }
            | Self::Synchronise { .. }
            | Self::Synchronised { .. }
            | Self::CancelSynchronise { .. }
            | Self::Relocate { .. }
            | Self::Redirect { .. }
            | Self::SetFullMembers { .. }
            | Self::RaiseVersion { .. }
            | Self::PutVhost { .. }
            | Self::PutUser { .. }
            | Self::PutUserAndDisconnect { .. }
            | Self::SetPermissions { .. }
            | Self::SetTopicPermission { .. }
            | Self::KafkaAccess { .. }
            | Self::CloseQueues { .. }
            | Self::SetDefaultMinInSync { .. }
            | Self::SetReplicationFactor { .. }
            | Self::CompleteQueueRestore { .. }
            | Self::CompleteVhostRestore { .. }
            | Self::BeginNextIncarnations { .. }
            | Self::SetVhostLimits { .. }
            | Self::SetUserLimits { .. }
            | Self::SetVhostDetails { .. }
            | Self::SetGlobalParameter { .. }
            | Self::SetTracing { .. }
            | Self::SetDeletionProtection { .. }
            | Self::RecordCompatibility { .. }
            | Self::UseDefaultDlq { .. }
            | Self::Archive { .. }
            | Self::Offsets { .. } => Steers,
        }
    }
}
