//! Sends an exclusive queue's remaining dead letters after its connection has ended, before the queue is deleted.
//!
//! The dead letters can wait no longer, so they bypass the limits of their target queues.

use holdfast_machines::ids::{RaftGroupId, SessionId};
use holdfast_machines::meta::MetaCommand;
use holdfast_machines::time::{Duration, Instant};

use super::DeadLetters;
use crate::command_waiters::Waiter;
use crate::io::Severity;
use crate::leaders::dead_letters::DeadLetterPublisher;

/// Less than a client waits for the answer to its close.
const LAND_WITHIN: Duration = Duration::from_secs(4);

/// A session whose exclusive queues have not been deleted yet.
pub(super) struct ClosingSession {
    session: SessionId,
    waiter: Waiter,
    until: Instant,
}

impl DeadLetters {
    pub(super) fn is_closing(&self, session: SessionId) -> bool {
        self.closing.iter().any(|closing| closing.session == session)
    }

    /// Makes all waiting letters of a group be routed again, although the metadata have not changed.
    fn route_again(&mut self, group: RaftGroupId, now: Instant) {
        let Some(letters) = self.groups.get_mut(&group) else { return };
        letters.stuck.values_mut().for_each(|metadata| *metadata = 0);
        letters.round.begin_again();
        letters.round.hurry(now);
        self.due.insert(group);
    }
}

impl DeadLetterPublisher<'_> {
    /// Deletes the exclusive queues of a connection that has ended, once their dead letters have left.
    pub(crate) fn session_closed(&mut self, session: SessionId, waiter: Waiter) {
        self.end_or_wait(ClosingSession { session, waiter, until: self.cx.now + LAND_WITHIN });
    }

    pub(crate) fn tick_closing_sessions(&mut self) {
        for closing in std::mem::take(&mut self.leaders.dead_letters.closing) {
            self.end_or_wait(closing);
        }
    }

    fn end_or_wait(&mut self, closing: ClosingSession) {
        let session = closing.session;
        let letters = self.dead_letters_of(session);
        if letters > 0 && self.cx.now < closing.until {
            self.leaders.dead_letters.route_again(self.cluster.local.transient_group(), self.cx.now);
            return self.leaders.dead_letters.closing.push(closing);
        }
        if letters > 0 {
            let text = format!(
                "exclusive queues were deleted with their connection, and {letters} of their dead letters are lost: \
                 the queues of their dead-letter exchanges have not accepted them within {} s",
                LAND_WITHIN.as_secs()
            );
            self.cx.event(Severity::Warning, text);
        }
        self.cluster.ask_metadata(MetaCommand::SessionEnded { session }, closing.waiter);
    }

    /// The dead letters of a session's exclusive queues; 0 if no letter of a transient queue waits for its turn.
    fn dead_letters_of(&self, session: SessionId) -> u64 {
        let of_group = self.leaders.dead_letters.groups.get(&self.cluster.local.transient_group());
        let waits = of_group.is_some_and(|letters| !letters.backlogs.is_empty());
        let Some(meta) = self.cluster.metadata().filter(|_| waits) else { return 0 };
        let machine = self.leaders.transient_machine();
        let is_own = |queue: &_| meta.queue(*queue).is_some_and(|info| info.exclusive == Some(session));
        machine.queues_with_dead_letters().filter(is_own).map(|queue| machine.dead_letters_of(queue)).sum()
    }
}
