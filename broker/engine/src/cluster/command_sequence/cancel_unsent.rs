//! Cancels commands that have become unnecessary while waiting to be sent to a Raft group.
//!
//! Later commands take over the sequence numbers of the cancelled ones.

use holdfast_machines::codec::Codec;
use holdfast_machines::invariant;
use holdfast_machines::time::{Duration, Instant};

use super::GatewaySequence;

impl<C: Codec + Clone, P: Copy, W> GatewaySequence<C, P, W> {
    /// When commands were last sent. Commands that were added later are still unsent.
    pub(crate) fn last_sent(&self) -> Instant {
        self.last_sent
    }

    /// How long unsent commands have waited, measured from the first call that found some.
    pub(crate) fn held_back(&mut self, now: Instant) -> Duration {
        if self.first + self.retained.len() as u64 <= self.ever_sent + 1 {
            self.held_since = None;
            return Duration::ZERO;
        }
        now.since(*self.held_since.get_or_insert(now))
    }

    /// Removes the unsent commands for which `is_idle` returns true. It gets each command with its publish and its
    /// waiter.
    pub(crate) fn withdraw(&mut self, mut is_idle: impl FnMut(&C, Option<&P>, Option<&W>) -> bool) {
        let next = self.first.max(self.ever_sent + 1);
        let unsent = self.retained.split_off(self.retained.len().min((next - self.first) as usize));
        let mut waiting = self.waiting.split_off(&next);
        for (seq, retained) in (next..).zip(unsent) {
            let waiter = waiting.remove(&seq);
            self.retained_bytes -= retained.size;
            if is_idle(&retained.command, retained.publish.as_ref(), waiter.as_ref()) {
                continue;
            }
            let place = self.retain(retained);
            if let Some(waiter) = waiter {
                self.waiting.insert(place, waiter);
            }
        }
        invariant!(waiting.is_empty(), "each waiter of an unsent command moves or goes with it");
        self.held_since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::ids::{BootId, MemberId, QueueId};
    use holdfast_machines::queue::QueueCommand;

    const BOOT: BootId = BootId(7);
    const NOW: Instant = Instant(1_000_000);

    fn purge(queue: u64) -> QueueCommand {
        QueueCommand::Purge { queue: QueueId(queue) }
    }

    #[test]
    fn only_commands_that_were_never_sent_are_withdrawn() {
        let mut sequence: GatewaySequence<QueueCommand, u32, char> = GatewaySequence::default();
        sequence.led_by(MemberId(1), 4);
        assert!(!sequence.begin_attach(false, NOW));
        sequence.push(purge(1), 10, Some('a'));
        sequence.push_tracked(purge(2), 10, 2, 0);
        sequence.next_batch(BOOT, NOW).expect("two");
        assert!(sequence.confirmed(1, 0, NOW).is_empty());
        assert_eq!(sequence.held_back(NOW), Duration::ZERO, "all have left");
        sequence.detach();
        sequence.push_tracked(purge(3), 10, 3, 0);
        sequence.push(purge(4), 10, Some('b'));
        sequence.push(purge(5), 10, Some('c'));
        sequence.push_tracked(purge(6), 10, 6, 0);
        assert_eq!(sequence.held_back(NOW), Duration::ZERO);
        assert_eq!(sequence.held_back(NOW + Duration::from_secs(3)), Duration::from_secs(3));

        let idle = [purge(1), purge(2), purge(3), purge(4)];
        sequence.withdraw(|command, _, _| idle.contains(command));
        assert_eq!(sequence.find_waiting(|waiter| *waiter == 'b'), None);
        assert_eq!(sequence.retained_bytes(), 30);
        assert!(sequence.begin_attach(false, NOW));
        sequence.attached(4, NOW);
        let batch = sequence.next_batch(BOOT, NOW).expect("the rest");
        assert_eq!((batch.origin.expect("numbered").first, batch.commands), (2, vec![purge(2), purge(5), purge(6)]));
        assert_eq!((sequence.replied(3, NOW), sequence.replied(1, NOW)), (Some('c'), Some('a')));
        assert_eq!(sequence.confirmed(4, 0, NOW), [2, 6]);
        assert_eq!(sequence.retained_bytes(), 0);
    }
}
