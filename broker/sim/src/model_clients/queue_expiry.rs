//! A simulated client that checks queue expiry (`x-expires`): its queue must exist while it is in use, and be deleted
//! once it is not.
//!
//! Nobody else uses the queue. Before it is deleted, its messages that are due must be in their dead-letter queue.
//!
//! The time of `x-expires` does not run while the queue has no leader, and begins again with its next leader. The
//! module [`super::shared_routing_model`] knows when no queue could have a leader.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, Method, ShortStr};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop, consume, declare};
use super::amqp_connection::Outcome;
use super::lasted;
use super::shared_routing_model::SharedModel;
use crate::Violation;
use crate::ledger::MessageId;

/// Queues count in milliseconds.
const MS_US: u64 = 1_000;
const NOT_FOUND: u16 = 404;
/// The channel of the consumer.
const CONSUMES_ON: u16 = 2;

/// What is known of the queue and of its dead-letter queue.
struct ExpiringQueue {
    queue: String,
    dead_letter_queue: String,
    expires_us: u64,
    shared_model: Rc<RefCell<SharedModel>>,
    is_declared: bool,
    /// How many more times the client uses the queue.
    uses: u64,
    /// When the last use that was answered began.
    used_us: u64,
    /// The number of stored messages that never expire.
    kept: u32,
    /// When each of the other stored messages is due at the latest.
    expiring: BTreeMap<MessageId, u64>,
    /// Messages whose publish was not answered before the connection was lost.
    unsure: BTreeSet<MessageId>,
    /// Dead letters that the dead-letter queue has delivered.
    given: BTreeSet<MessageId>,
    /// Whether the client has begun to read the dead-letter queue.
    is_inherited: bool,
    /// Whether the connection was lost. Then messages may be on their way back, and the queue does not count them.
    was_lost: bool,
}

pub(super) async fn live(amqp: Amqp, shared_model: Rc<RefCell<SharedModel>>) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let queue = format!("leased-{}-{names}", amqp.id());
        let mut leased = ExpiringQueue {
            dead_letter_queue: format!("{queue}-heir"),
            queue,
            expires_us: amqp.range(200, 3_000) * MS_US,
            shared_model: shared_model.clone(),
            is_declared: false,
            uses: amqp.range(3, 15),
            used_us: 0,
            kept: 0,
            expiring: BTreeMap::new(),
            unsure: BTreeSet::new(),
            given: BTreeSet::new(),
            is_inherited: false,
            was_lost: false,
        };
        while !lasted(leased.play(&amqp).await)? {
            leased.was_lost = true;
        }
    }
    Ok(())
}

impl ExpiringQueue {
    async fn play(&mut self, amqp: &Amqp) -> Result<(), Stop> {
        amqp.connected().await;
        let channel = amqp.open_with_confirms(1).await?;
        if !self.is_declared {
            self.used_us = amqp.now_us();
            channel.declare(&self.dead_letter_queue, false, FieldTable::default()).await?;
            channel.declare(&self.queue, false, self.arguments()).await?;
            self.is_declared = true;
        }
        while self.uses > 0 && !amqp.is_draining() {
            if !self.is_there(amqp, &channel).await? {
                return self.read_dead_letters(amqp).await;
            }
            self.uses -= 1;
            self.publish(amqp, &channel).await?;
            if amqp.chance(20) {
                self.consume(amqp).await?;
            }
            amqp.pause(amqp.range(0, self.expires_us * 5 / 4)).await?;
        }
        // From now on, only these questions use the queue.
        while self.is_there(amqp, &channel).await? {
            amqp.set_waiting_for(format!("the end of queue {}, which nobody uses", self.queue));
            amqp.pause(self.expires_us + amqp.range(10, 300) * MS_US).await?;
        }
        self.read_dead_letters(amqp).await
    }

    fn arguments(&self) -> FieldTable {
        let arguments = [
            ("x-expires", FieldValue::I64((self.expires_us / MS_US) as i64)),
            ("x-dead-letter-exchange", FieldValue::text("")),
            ("x-dead-letter-routing-key", FieldValue::text(&self.dead_letter_queue)),
        ];
        FieldTable::from_entries(arguments).unwrap_or_default()
    }

    /// Returns the earliest time at which the queue may go.
    fn stays_until_us(&self) -> u64 {
        self.shared_model.borrow().earliest_end(self.used_us, self.expires_us).saturating_sub(MS_US)
    }

    /// Handles the news that the queue is gone.
    fn is_gone(&self, amqp: &Amqp) -> Result<(), Stop> {
        let (now_us, until_us) = (amqp.now_us(), self.stays_until_us());
        match now_us >= until_us {
            true => Ok(()),
            false => Err(Stop::Broken(format!(
                "queue {} is gone at {now_us} us. It was used at {} us, and has to stay until {until_us} us",
                self.queue, self.used_us
            ))),
        }
    }

    /// Uses the queue. Returns false if it is gone.
    async fn is_there(&mut self, amqp: &Amqp, channel: &Channel) -> Result<bool, Stop> {
        let asked_us = amqp.now_us();
        let passive = declare(&self.queue, true, FieldTable::default());
        let Some(answer) = channel.call_unless(NOT_FOUND, &passive).await? else {
            self.is_gone(amqp)?;
            return Ok(false);
        };
        self.used_us = asked_us;
        match answer {
            Method::QueueDeclareOk { message_count, .. } if message_count < self.kept && !self.was_lost => {
                let (queue, kept) = (&self.queue, self.kept);
                Err(Stop::Broken(format!("queue {queue} has {message_count} messages, and {kept} never expire")))
            }
            _ => Ok(true),
        }
    }

    async fn publish(&mut self, amqp: &Amqp, channel: &Channel) -> Result<(), Stop> {
        let mut lives = BTreeMap::new();
        for _ in 0..amqp.range(1, 5) {
            let ttl_ms = amqp.chance(60).then(|| amqp.range(0, self.expires_us / MS_US));
            let expiration = ttl_ms.map(|ttl_ms| ShortStr::truncated(&ttl_ms.to_string()));
            let to = PublishTarget { exchange: "", key: &self.queue, mandatory: true, stays: false };
            let id = channel.publish_with(to, BasicProperties { expiration, ..BasicProperties::default() });
            self.unsure.insert(id);
            lives.insert(id, ttl_ms);
        }
        for (id, outcome) in channel.outcomes().await? {
            match (outcome, lives.get(&id).copied().flatten()) {
                (Outcome::Returned, _) => self.is_gone(amqp)?,
                (Outcome::Refused, _) => return Err(Stop::Broken(format!("queue {} refused {id:?}", self.queue))),
                (Outcome::Confirmed, Some(ttl_ms)) => {
                    self.expiring.insert(id, amqp.now_us() + (ttl_ms + 1) * MS_US);
                }
                (Outcome::Confirmed, None) => self.kept += 1,
            }
            self.unsure.remove(&id);
        }
        Ok(())
    }

    /// Consumes for a while, which may be longer than an unused queue stays.
    async fn consume(&mut self, amqp: &Amqp) -> Result<(), Stop> {
        let channel = amqp.open(CONSUMES_ON).await?;
        let asked_us = amqp.now_us();
        let consume = consume(&self.queue, false, FieldTable::default());
        if channel.call_unless(NOT_FOUND, &consume).await?.is_none() {
            return self.is_gone(amqp);
        }
        self.used_us = asked_us;
        amqp.pause(amqp.range(0, self.expires_us * 2)).await?;
        let ended_us = amqp.now_us();
        channel.close().await?;
        self.used_us = ended_us;
        Ok(())
    }

    /// Checks what the queue that is gone has left to its dead-letter queue, and deletes that one.
    async fn read_dead_letters(&mut self, amqp: &Amqp) -> Result<(), Stop> {
        // Only the first attempt can tell that a message is missing. If the connection was lost during an earlier one,
        // the message may still be on its way back to the dead-letter queue, or that queue may be deleted already.
        let is_first = !std::mem::replace(&mut self.is_inherited, true);
        let channel = amqp.open(1).await?;
        channel.declare(&self.dead_letter_queue, false, FieldTable::default()).await?;
        while let Some(got) = channel.get(&self.dead_letter_queue, false).await? {
            let is_expected = self.expiring.contains_key(&got.id) || self.unsure.contains(&got.id);
            if !is_expected || (!self.given.insert(got.id) && !got.redelivered) {
                return Err(Stop::Broken(format!(
                    "queue {} gave {got:?}, of {:?}",
                    self.dead_letter_queue, self.expiring
                )));
            }
            channel.ack(got.tag);
        }
        let until_us = self.stays_until_us();
        let is_missing = |(id, due_us): &(&MessageId, &u64)| **due_us <= until_us && !self.given.contains(id);
        if let Some((id, due_us)) = self.expiring.iter().find(is_missing).filter(|_| is_first) {
            return Err(Stop::Broken(format!(
                "queue {} is gone. Its message {id:?} was due at {due_us} us, and is not in queue {}",
                self.queue, self.dead_letter_queue
            )));
        }
        channel.delete(&self.dead_letter_queue).await?;
        channel.close().await
    }
}
