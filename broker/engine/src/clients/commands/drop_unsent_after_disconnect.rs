//! Drops operations, such as publishes, that a disconnected client has left waiting to be sent to a Raft group. This
//! happens only after the group has had no leader for a while.
//!
//! Clients may reconnect again and again while a queue is unavailable, and each session leaves publishes and consumers
//! behind.
//!
//! No client was told that these commands were accepted. They are still kept for a while, so that none is lost during a
//! usual election. Acknowledgements are always kept, and so are commands that may have reached a leader.

use holdfast_machines::queue::QueueCommand;
use holdfast_machines::time::{Duration, Instant};

use crate::clients::connections::session_state::Client;
use crate::clients::consumers::place_of;
use crate::clients::{Commands, Connections};
use crate::command_waiters::{Continuation, Tracked, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;

/// How long commands wait for a leader before the useless ones are dropped.
const KEPT_FOR: Duration = Duration::from_secs(10);
/// As [`KEPT_FOR`], while these commands use up the budget for unconfirmed messages.
const KEPT_FOR_UNDER_PRESSURE: Duration = Duration::from_secs(1);

impl Commands {
    pub(crate) fn drop_orphaned_commands(&mut self, connections: &Connections, cx: &Cx) {
        let (now, clients) = (cx.now, &connections.connected);
        let kept_for = if connections.flow.is_over_budget() { KEPT_FOR_UNDER_PRESSURE } else { KEPT_FOR };
        let is_over = |conn: &ConnId| clients.get(conn).is_none_or(Client::has_ended);
        self.sequences.visit_busy(|_, sequence| {
            if sequence.held_back(now) >= kept_for {
                let last_sent = sequence.last_sent();
                sequence.withdraw(|command, tracked, waiter| match (tracked, waiter) {
                    (Some(tracked), _) => is_tracked_in_vain(tracked, last_sent, is_over),
                    // Deletes have a time limit of their own, and are carried out even if the client no longer waits.
                    (
                        None,
                        Some(Waiter::Call {
                            continuation: Continuation::Delete { .. } | Continuation::DeleteOnceStored(_),
                            ..
                        }),
                    ) => false,
                    (None, Some(Waiter::Call { conn, .. })) => is_over(conn),
                    (None, Some(_)) => false,
                    (None, None) => is_said_in_vain(command, is_over),
                });
            }
        });
    }
}

fn is_tracked_in_vain(tracked: &Tracked, last_sent: Instant, is_over: impl Fn(&ConnId) -> bool) -> bool {
    match tracked {
        Tracked::Publish { conn, .. } => is_over(conn),
        // A group does not know channels that were opened after the last command was sent to it. It need not hear of
        // their end.
        Tracked::End { conn, opened } => is_over(conn) && *opened > last_sent,
        Tracked::Kafka(_)
        | Tracked::Job(_)
        | Tracked::Settle { .. }
        | Tracked::DeadLetter { .. }
        | Tracked::HandedOver { .. }
        | Tracked::Trace { .. }
        | Tracked::Will { .. } => false,
    }
}

fn is_said_in_vain(command: &QueueCommand, is_over: impl Fn(&ConnId) -> bool) -> bool {
    match command {
        // This command replaces a withdrawn request, and has no effect.
        QueueCommand::Stat { .. } => true,
        QueueCommand::Credit { consumer, .. } => is_over(&place_of(consumer).0),
        _ => false,
    }
}
