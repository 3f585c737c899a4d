//! A helper method of the `MessageQueueBackupSchedule` resource, which tells from the status whether the schedule is
//! deliberately making no backups.

use super::{ConditionType, MessageQueueBackupSchedule, Reason};

impl MessageQueueBackupSchedule {
    /// The reasons of the condition Ready with which no backups are due.
    pub const IDLE_REASONS: [Reason; 6] = [
        Reason::Hibernated,
        Reason::Suspended,
        Reason::Standby,
        Reason::HandingOver,
        Reason::HandedOver,
        Reason::Superseded,
    ];

    /// Did the last pass create nothing because the schedule is suspended, or the cluster is hibernated or refuses
    /// clients by intent?
    pub fn is_idle(&self) -> bool {
        let mut conditions = self.status.iter().flat_map(|status| &status.conditions);
        let ready = conditions.find(|condition| condition.type_ == ConditionType::Ready.to_string());
        let idle_reasons = Self::IDLE_REASONS.map(|reason| reason.to_string());
        ready.is_some_and(|ready| idle_reasons.contains(&ready.reason))
    }
}
