//! Helper methods that derive values, such as the id, target and deadline of a restore, from a `MessageQueueRestore`
//! resource. They do no I/O.

use std::{fmt, time::Duration};

use jiff::Timestamp;
use kube::ResourceExt;

use super::{
    MessageQueueRestore, MessageQueueRestoreSpec, MessageQueueRestoreStatus, MessageSelection, RecoverySource, Replay,
    RestorePhase, RestoreSource,
};

/// On a Job and its pod: the UID of their restore. A later restore of the same name has another one.
pub const RESTORE_UID_LABEL: &str = "holdfast.dev/restore-uid";
/// On a restore, while the cluster may hold its partial data. That data is hidden from clients, but occupies the name
/// of the new queue or virtual host.
pub const RESTORE_FINALIZER: &str = "holdfast.dev/restore";

impl MessageQueueRestore {
    pub fn status_or_default(&self) -> MessageQueueRestoreStatus {
        self.status.clone().unwrap_or_default()
    }

    /// The restore's id on the brokers, which marks its data there.
    pub fn id(&self) -> String {
        self.uid().unwrap_or_default()
    }

    /// When work on the restore began. If that is unknown: when the object was created, or else `now`.
    pub fn started_at(&self, now: Timestamp) -> Timestamp {
        let started = self.status.as_ref().and_then(|status| status.started_at.as_ref()?.parse().ok());
        started.or(self.metadata.creation_timestamp.as_ref().map(|time| time.0)).unwrap_or(now)
    }

    /// Has a restore of lost messages yet to list them?
    pub fn is_listing(&self) -> bool {
        self.spec.lost_messages.is_some() && self.status.as_ref().is_none_or(|status| status.lost_messages.is_none())
    }

    /// Does the finalizer keep the object until its partial data is removed from the cluster?
    pub fn is_kept(&self) -> bool {
        self.finalizers().iter().any(|name| name == RESTORE_FINALIZER)
    }
}

impl MessageQueueRestoreSpec {
    /// After this time an incomplete restore has failed.
    pub fn deadline(&self) -> Duration {
        Duration::from_secs(self.deadline_seconds.max(1) as u64)
    }

    /// The name of the field `replay` or `history`, if one is set, and its messages.
    pub fn past_messages(&self) -> Option<(&'static str, &MessageSelection)> {
        let replay = self.replay.as_ref().map(|replay| ("replay", &replay.messages));
        replay.or(self.history.as_ref().map(|history| ("history", &history.messages)))
    }

    /// Does the cluster hide the data until it is complete? Only such data is removed after a failure.
    pub fn hides_partial_data(&self) -> bool {
        self.lost_messages.is_none() && self.past_messages().is_none()
    }

    /// The target: its virtual host, and its queue or topic unless a whole virtual host is restored.
    pub fn target(&self) -> (&str, Option<&str>) {
        match (self.queue.as_ref().or(self.topic.as_ref()), &self.vhost) {
            (Some(queue), _) => (queue.new_vhost.as_ref().unwrap_or(&queue.vhost), Some(&queue.new_name)),
            (None, Some(vhost)) => (&vhost.new_name, None),
            // The other modes hide nothing.
            (None, None) => ("", None),
        }
    }
}

impl Replay {
    /// The virtual host of the new queue.
    pub fn target_vhost(&self) -> &str {
        self.new_vhost.as_ref().unwrap_or(&self.vhost)
    }
}

impl RestoreSource {
    /// The fields that name a backup in snapshots.
    pub fn snapshots(&self) -> RecoverySource {
        RecoverySource {
            backup: self.backup.clone(),
            volume_snapshots: self.volume_snapshots.clone(),
            storage_class_name: self.storage_class_name.clone(),
            archive: None,
            offset_gap: None,
        }
    }
}

/// The target, as part of a message.
impl fmt::Display for MessageQueueRestoreSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(replay) = &self.replay {
            let Replay { queue, new_name, .. } = replay;
            return write!(f, "the replay of '{queue}' into '{new_name}' in vhost '{}'", replay.target_vhost());
        }
        if let Some(history) = &self.history {
            let queue = history.queue.as_ref().map(|queue| format!("'{queue}' in ")).unwrap_or_default();
            return write!(f, "the history of {queue}vhost '{}'", history.vhost);
        }
        match self.target() {
            _ if self.lost_messages.is_some() => f.write_str("what the failover has lost"),
            (vhost, Some(topic)) if self.topic.is_some() => write!(f, "topic '{topic}' in vhost '{vhost}'"),
            (vhost, Some(queue)) => write!(f, "queue '{queue}' in vhost '{vhost}'"),
            (vhost, None) => write!(f, "vhost '{vhost}'"),
        }
    }
}

impl RestorePhase {
    /// Has the restore ended, whether it completed or failed?
    pub fn is_finished(self) -> bool {
        matches!(self, Self::Completed | Self::Failed)
    }
}
