//! Stops a shovel or federation link without duplicating or requeueing messages.
//!
//! The link cancels its consumer, forwards and acknowledges what it has received, and closes both connections in an
//! orderly way.

use super::connection_state::Caller;
use super::events_and_actions::Action;
use super::source::Consuming;
use super::{Runner, SIDES};
use crate::link_behavior::StopReason;
use crate::link_config::AckMode;
use crate::status::Side;

/// For confirms and the route's last calls, and then for the brokers' answers to `connection.close`.
const DRAIN_US: u64 = 2_500_000;
const CLOSE_US: u64 = 1_500_000;
/// The last part of [`DRAIN_US`] is left to confirms.
const CONFIRM_US: u64 = 1_000_000;
/// For both, in a shovel that has done its work: nobody waits for it, and without confirms its last messages are safe
/// only once the destination has answered.
const FINISH_US: u64 = 30_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// `src-delete-after` is reached.
    Finish,
    /// The link has no `reconnect-delay`.
    Fail,
    Stop,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Drains,
    Closes,
    Over,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Shutdown {
    goal: Goal,
    stage: Stage,
    until_us: u64,
    /// Whether the driver waits for [`Action::Stopped`].
    is_stopped: bool,
}

impl Shutdown {
    pub(super) fn next_deadline(&self) -> Option<u64> {
        (self.stage != Stage::Over).then_some(self.until_us)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.goal == Goal::Fail || self.stage == Stage::Over
    }
}

impl Runner {
    pub(super) fn end_with(&mut self, goal: Goal) {
        let until_us = self.now_us + if goal == Goal::Finish { FINISH_US } else { DRAIN_US };
        self.ending.get_or_insert(Shutdown { goal, stage: Stage::Drains, until_us, is_stopped: false });
        (self.quota.count_at_us, self.quota.ends_at_us, self.source.check_at_us) = (None, None, None);
    }

    pub(super) fn stop(&mut self, reason: StopReason) {
        self.end_with(Goal::Stop);
        let Some(farewell) = self.ending.as_mut().filter(|farewell| !farewell.is_stopped) else { return };
        farewell.is_stopped = true;
        farewell.until_us = farewell.until_us.min(self.now_us + DRAIN_US);
        if farewell.stage == Stage::Over {
            self.actions.push_back(Action::Stopped);
        }
        self.last_word = Some(reason);
    }

    /// Whether the source still has the messages that the link holds.
    pub(super) fn is_source_keeping(&self) -> bool {
        self.transfer.ack_mode != AckMode::NoAck && self.route.redelivers()
    }

    /// A message that is published too late for its confirm would arrive twice.
    pub(super) fn has_time_to_publish(&self) -> bool {
        self.ending.is_none_or(|farewell| self.now_us + CONFIRM_US < farewell.until_us) || !self.is_source_keeping()
    }

    pub(super) fn is_closing(&self) -> bool {
        self.ending.is_some_and(|farewell| farewell.stage != Stage::Drains)
    }

    pub(super) fn advance_shutdown(&mut self) {
        let Some(mut farewell) = self.ending else { return };
        for side in SIDES {
            if !self.end(side).is_open() && !self.end(side).is_unconnected() {
                self.disconnect(side);
            }
        }
        if farewell.stage == Stage::Drains && (self.is_drained() || farewell.until_us <= self.now_us) {
            let is_awaited = farewell.goal != Goal::Finish || farewell.is_stopped;
            farewell.stage = Stage::Closes;
            farewell.until_us = self.now_us + if is_awaited { CLOSE_US } else { FINISH_US };
            self.ends.iter_mut().for_each(|end| end.close());
        }
        let is_closed = self.ends.iter().all(|end| end.is_unconnected());
        if farewell.stage == Stage::Closes && (is_closed || farewell.until_us <= self.now_us) {
            SIDES.into_iter().for_each(|side| self.disconnect(side));
            farewell.stage = Stage::Over;
            self.warn_of_lost_messages();
            self.actions.extend((farewell.goal == Goal::Finish).then_some(Action::Finished));
            self.actions.extend(farewell.is_stopped.then_some(Action::Stopped));
        }
        self.ending = Some(farewell);
    }

    fn is_drained(&mut self) -> bool {
        let can_publish = self.has_time_to_publish() && self.may_publish() && self.held.has_unpublished();
        if self.source.consuming != Consuming::No || self.held.is_in_flight() || can_publish {
            return false;
        }
        // Only now may the route remove the queue that the messages came from.
        if let Some(reason) = self.last_word.take() {
            self.route.stop(reason);
            self.route_changed();
            SIDES.into_iter().for_each(|side| self.make_calls(side));
        }
        self.ends.iter().all(|end| end.session.calls.as_ref().is_none_or(|calls| calls.caller != Caller::Route))
    }

    fn warn_of_lost_messages(&mut self) {
        let lost = std::mem::take(&mut self.held).only_copies();
        if lost > 0 {
            let source = self.end(Side::Source).name();
            let text = format!("has ended with {lost} messages that {source} does not keep; they are lost");
            self.actions.push_back(Action::Log { is_warning: true, text });
        }
    }
}
