//! Paces a move by the free capacity of its target queues.
//!
//! Each queue decides by itself whether it takes a moved message. But a move sends many at once. If a queue refused one
//! of them, a smaller one could overtake it, and the other queues of an exchange would keep copies of all that stay.
//! So a move sends only what the queues have said that they take. During an upgrade from a release whose queues do not
//! refuse moved messages, this is also the only guard.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use holdfast_engine::admin::MoveRoute;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::QueueCapacity;

use crate::Management;
use crate::responses::errors::Refusal;

/// What a message needs of its target queues.
pub(super) struct Demand {
    pub route: MoveRoute,
    pub body_bytes: u64,
}

/// What a move does with its next messages.
#[derive(Clone, Copy)]
pub(super) enum NextPart {
    /// This many fit.
    Send(usize),
    /// The queue is full, but may pass the next message straight to a consumer. So that one is sent alone.
    Try(QueueId),
    Stop(QueueId),
}

#[derive(Default)]
pub(super) struct TargetCapacity {
    /// What each queue has said that it takes, minus what was sent to it since.
    left: BTreeMap<QueueId, QueueCapacity>,
    /// These queues are not asked again, because they do not know of the delayed messages that were sent to them.
    behind_delay: BTreeSet<QueueId>,
}

impl TargetCapacity {
    /// The queues are asked again before they get more.
    pub(super) fn forget(&mut self) {
        self.left.retain(|queue, _| self.behind_delay.contains(queue));
    }

    /// All earlier parts must have been stored or refused.
    pub(super) async fn next_part(&mut self, demands: &[Demand], management: &Management) -> Result<NextPart, Refusal> {
        // Consumers may have made space meanwhile.
        if demands.first().is_some_and(|first| self.full_for(first).is_some()) {
            self.forget();
        }
        for (fitting, demand) in demands.iter().enumerate() {
            self.ask_unknown(&demand.route.limited, management).await?;
            match self.full_for(demand) {
                None => self.reserve(demand),
                Some(_) if fitting > 0 => return Ok(NextPart::Send(fitting)),
                Some(queue) if demand.route.is_safe_to_try => return Ok(NextPart::Try(queue)),
                Some(queue) => return Ok(NextPart::Stop(queue)),
            }
        }
        Ok(NextPart::Send(demands.len()))
    }

    async fn ask_unknown(&mut self, queues: &[QueueId], management: &Management) -> Result<(), Refusal> {
        let unknown: Vec<QueueId> = queues.iter().copied().filter(|queue| !self.left.contains_key(queue)).collect();
        let requests: Vec<_> = unknown.iter().map(|&queue| management.ask(manage::Capacity { queue })).collect();
        self.left.extend(unknown.into_iter().zip(try_join_all(requests).await?));
        Ok(())
    }

    fn full_for(&self, Demand { route, body_bytes }: &Demand) -> Option<QueueId> {
        route.limited.iter().copied().find(|queue| self.left.get(queue).is_some_and(|left| !left.fits(*body_bytes)))
    }

    fn reserve(&mut self, Demand { route, body_bytes }: &Demand) {
        self.behind_delay.extend(route.limited.iter().filter(|_| route.is_delayed));
        for queue in &route.limited {
            if let Some(left) = self.left.get_mut(queue) {
                left.messages = left.messages.saturating_sub(1);
                left.bytes = left.bytes.saturating_sub(*body_bytes);
            }
        }
    }
}
