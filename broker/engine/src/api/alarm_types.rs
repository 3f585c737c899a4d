//! The types that describe a member's resource alarms, such as those for memory and disk.
//!
//! `cluster/alarms.rs` raises and ends them.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Alarms {
    /// Whether more memory is in use than the watermark allows.
    pub memory: bool,
    /// Whether the disk is nearly full ([`holdfast_journal::Space::low`]).
    pub disk: bool,
    /// Whether the member's transient queues exceed their budget. Only publishers to these queues wait.
    pub transient: bool,
}

impl Alarms {
    /// Tells whether there is a memory or disk alarm.
    pub fn any(self) -> bool {
        self.memory || self.disk
    }

    /// Combines two sets of alarms.
    pub fn and(self, other: Alarms) -> Alarms {
        Alarms {
            memory: self.memory || other.memory,
            disk: self.disk || other.disk,
            transient: self.transient || other.transient,
        }
    }

    /// Returns the reason for `connection.blocked`, in RabbitMQ's words.
    pub fn reason(self) -> Option<&'static str> {
        match (self.memory, self.disk) {
            (true, true) => Some("low on memory & disk"),
            (true, false) => Some("low on memory"),
            (false, true) => Some("low on disk"),
            (false, false) => None,
        }
    }
}
