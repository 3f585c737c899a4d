//! A simulated client that checks `x-single-active-consumer`: only one of a queue's consumers may receive messages at a
//! time.
//!
//! The consumer that was started first receives all messages, in their order in the queue, until it ends. If the
//! consumers have priorities, one with a higher priority takes over once the present one holds nothing. Until then,
//! nobody receives a message.

use std::cmp::Reverse;

use holdfast_amqp_codec::{FieldTable, FieldValue};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::Outcome;
use super::lasted;
use super::queue_model::QueueModel;
use super::queue_operations::settle;
use crate::Violation;

/// The first channel with a consumer.
const FIRST: u16 = 2;
const PREFETCHES: [u16; 4] = [0, 1, 3, 20];
/// More than the number of consumers, so that each can have a priority of its own.
const PRIORITIES: u64 = 10;

/// A consumer on a channel of its own.
struct Consumer {
    number: u16,
    channel: Channel,
    prefetch: u16,
    priority: i32,
}

impl Consumer {
    fn has_credit(&self, model: &QueueModel) -> bool {
        self.prefetch == 0 || model.held_on(self.number).len() < usize::from(self.prefetch)
    }
}

/// The consumers of a queue.
struct ConsumerSet {
    /// Whether no two consumers have the same priority. Otherwise all have the priority 0.
    has_priorities: bool,
    /// All consumers, in the order in which they began.
    consumers: Vec<Consumer>,
    /// The channel of the consumer that has received the last messages, if it has not ended.
    active: Option<u16>,
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let mut model = QueueModel::new(format!("single-{}-{names}", amqp.id()), amqp.id());
        model.is_single_active = true;
        if !lasted(play(&amqp, &mut model).await)? {
            model.connection_lost();
        }
        while !lasted(model.drain(&amqp).await)? {}
    }
    Ok(())
}

async fn play(amqp: &Amqp, model: &mut QueueModel) -> Result<(), Stop> {
    amqp.connected().await;
    let main = amqp.open_with_confirms(1).await?;
    main.call(&model.declaration()).await?;
    let mut consumer_set = ConsumerSet { has_priorities: amqp.chance(50), consumers: Vec::new(), active: None };
    for number in FIRST..FIRST + amqp.range(2, 5) as u16 {
        consumer_set.begin(amqp, number, model).await?;
    }
    for _ in 0..amqp.range(10, 80) {
        if amqp.is_draining() {
            break;
        }
        consumer_set.take(model).await?;
        match amqp.range(0, 100) {
            0..35 => publish(amqp, &main, model).await?,
            35..70 => {
                if let Some(active) = consumer_set.active() {
                    settle(amqp, &active.channel, active.number, model);
                }
            }
            70..85 => amqp.pause(amqp.range(0, 500_000)).await?,
            _ => {
                let number = match consumer_set.active {
                    Some(number) if amqp.chance(70) => number,
                    _ => consumer_set.consumers[amqp.range(0, consumer_set.consumers.len() as u64) as usize].number,
                };
                consumer_set.end(number, model).await?;
                // If the ended consumer was the active one, another one takes over now and gets its messages. Only then
                // does a new consumer begin.
                consumer_set.take(model).await?;
                consumer_set.begin(amqp, number, model).await?;
            }
        }
    }
    while let Some(consumer) = consumer_set.consumers.last() {
        consumer_set.end(consumer.number, model).await?;
    }
    main.close().await
}

async fn publish(amqp: &Amqp, main: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    for _ in 0..amqp.range(1, 10) {
        model.sent(main.publish(PublishTarget { exchange: "", key: &model.queue, mandatory: true, stays: false }));
    }
    for (id, outcome) in main.outcomes().await? {
        if outcome != Outcome::Confirmed {
            return Err(Stop::Broken(format!("{id:?} to queue {}: {outcome:?}", model.queue)));
        }
    }
    model.all_stored();
    Ok(())
}

impl ConsumerSet {
    async fn begin(&mut self, amqp: &Amqp, number: u16, model: &QueueModel) -> Result<(), Stop> {
        let priority = loop {
            let priority = if self.has_priorities { amqp.range(0, PRIORITIES) as i32 } else { 0 };
            if !self.has_priorities || self.consumers.iter().all(|other| other.priority != priority) {
                break priority;
            }
        };
        let (channel, prefetch) = (amqp.open(number).await?, amqp.pick(&PREFETCHES));
        channel.sync(prefetch, false).await?;
        let arguments = FieldTable::from_entries([("x-priority", FieldValue::I32(priority))]).unwrap_or_default();
        channel.consume_with(&model.queue, false, arguments).await?;
        self.consumers.push(Consumer { number, channel, prefetch, priority });
        Ok(())
    }

    async fn end(&mut self, number: u16, model: &mut QueueModel) -> Result<(), Stop> {
        self.active.take_if(|active| *active == number);
        for consumer in self.consumers.extract_if(.., |consumer| consumer.number == number) {
            consumer.channel.close().await?;
        }
        model.synced(number);
        model.channel_ended(number);
        Ok(())
    }

    fn active(&self) -> Option<&Consumer> {
        self.consumers.iter().find(|consumer| Some(consumer.number) == self.active)
    }

    /// Returns the consumer that must receive the next message as soon as it has prefetch capacity. `None` if another
    /// one is about to take over, and must wait until the present one holds nothing.
    fn choose(&self, model: &QueueModel) -> Option<&Consumer> {
        let with_capacity = self.consumers.iter().filter(|consumer| consumer.has_credit(model));
        let first = with_capacity.min_by_key(|consumer| Reverse(consumer.priority));
        match (self.active(), first) {
            (Some(active), Some(first)) if first.priority > active.priority => {
                model.held_on(active.number).is_empty().then_some(first)
            }
            (Some(active), _) => Some(active),
            (None, first) => first,
        }
    }

    /// Takes the messages that the active consumer must receive now. The other consumers must receive none.
    async fn take(&mut self, model: &mut QueueModel) -> Result<(), Stop> {
        while model.ready() > 0
            && let Some(next) = self.choose(model)
        {
            let number = next.number;
            let got = if next.has_credit(model) { Some(next.channel.next().await?) } else { None };
            self.active = Some(number);
            let Some(got) = got else { break };
            model.on_delivery(&got, number, false, true)?;
        }
        for consumer in &self.consumers {
            if let Some(got) = consumer.channel.next_so_far() {
                let (queue, number, active) = (&model.queue, consumer.number, self.active);
                return Err(Stop::Broken(format!(
                    "queue {queue}: {got:?} came to channel {number}. The active consumer is that of channel {active:?}, \
                     and nobody may receive more now"
                )));
            }
        }
        Ok(())
    }
}
