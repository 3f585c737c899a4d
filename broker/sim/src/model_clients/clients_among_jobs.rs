//! The publisher and the consumers of the profile `jobs`. They record what they do in the history of [`crate::jobs`].
//!
//! Consumers hold messages, return them, and stay away for a while, so that jobs find matches in every state.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::{Outcome, ReceivedMessage};
use super::lasted;
use super::shared_routing_model::SharedModel;
use crate::Violation;
use crate::jobs::history_checker::{Delivery, JOB_HEADER, JobHistory};
use crate::jobs::queues::{Queue, Source};
use crate::run_plan::SECOND_US;

const MESSAGE_GROUPS: u64 = 16;
const MAX_PREFETCH: u16 = 10;

pub(super) struct Client {
    pub amqp: Amqp,
    pub shared_model: Rc<RefCell<SharedModel>>,
}

impl Client {
    fn history(&self) -> RefMut<'_, JobHistory> {
        RefMut::map(self.shared_model.borrow_mut(), |model| &mut model.jobs)
    }

    fn is_ending(&self) -> bool {
        self.history().is_ending
    }

    pub(super) async fn publish(self) -> Result<(), Violation> {
        while !self.is_ending() {
            lasted(self.publish_on_one_connection().await)?;
        }
        Ok(())
    }

    async fn publish_on_one_connection(&self) -> Result<(), Stop> {
        self.amqp.connected().await;
        let channel = self.amqp.open_with_confirms(1).await?;
        while !self.is_ending() {
            for _ in 0..self.amqp.range(10, 30) {
                self.publish_one(&channel);
            }
            for (id, _) in channel.outcomes().await?.into_iter().filter(|(_, it)| *it == Outcome::Confirmed) {
                self.history().confirmed(id, self.amqp.now_us());
            }
            self.amqp.pause(self.amqp.range(0, 150_000)).await?;
        }
        Ok(())
    }

    fn publish_one(&self, channel: &Channel) {
        let (amqp, source) = (&self.amqp, self.amqp.pick(&Source::ALL));
        let queue = Queue::Source(source);
        let job = self.history().last_job(queue) + amqp.range(0, 3);
        let headers = [(JOB_HEADER, job), ("order", amqp.range(0, MESSAGE_GROUPS))];
        let headers = FieldTable::from_entries(headers.map(|(name, it)| (name, FieldValue::I64(it as i64)))).ok();
        let properties = BasicProperties { headers, priority: Some(amqp.range(0, 4) as u8), ..Default::default() };
        let to = PublishTarget { exchange: "", key: &queue.name(), mandatory: true, stays: false };
        self.history().sent(channel.publish_with(to, properties), source, job);
    }

    pub(super) async fn consume(self, queue: Queue) -> Result<(), Violation> {
        while !self.amqp.is_draining() {
            lasted(self.consume_a_while(queue).await)?;
        }
        Ok(())
    }

    async fn consume_a_while(&self, queue: Queue) -> Result<(), Stop> {
        let amqp = &self.amqp;
        amqp.connected().await;
        // The consumers of a queue with a rate must be able to take it.
        let is_eager = self.history().rated == Some(queue) || self.is_ending();
        amqp.pause(if is_eager { 0 } else { amqp.range(0, 2 * SECOND_US) }).await?;
        let prefetch = if is_eager { MAX_PREFETCH } else { amqp.pick(&[2, 4, MAX_PREFETCH]) };
        let channel = amqp.open(1).await?;
        channel.sync(prefetch, false).await?;
        channel.consume(&queue.name(), false).await?;
        let (until_us, mut held) = (amqp.now_us() + amqp.range(100_000, 2 * SECOND_US), Vec::new());
        // The deliveries that are under way when a consumer ends come again as redelivered.
        let stays = self.history().is_calm;
        while amqp.now_us() < until_us || stays && !amqp.is_draining() {
            amqp.pause(if self.is_ending() { 1 } else { amqp.range(0, 60_000) }).await?;
            held.extend(self.arrived(queue, &channel)?);
            self.settle_some(&channel, prefetch, &mut held).await?;
        }
        if amqp.chance(20) {
            amqp.amqp_connection().gave_up = true;
            return Err(Stop::Lost);
        }
        channel.close().await
    }

    fn arrived(&self, queue: Queue, channel: &Channel) -> Result<Vec<ReceivedMessage>, Violation> {
        let all = Vec::from_iter(std::iter::from_fn(|| channel.next_so_far()));
        for got in &all {
            let delivery = Delivery { id: got.id, queue, is_redelivered: got.redelivered, at_us: got.arrived_us };
            self.history().delivered(&delivery)?;
        }
        Ok(all)
    }

    async fn settle_some(&self, channel: &Channel, prefetch: u16, held: &mut Vec<ReceivedMessage>) -> Result<(), Stop> {
        let mut acked = Vec::new();
        for got in std::mem::take(held) {
            match self.amqp.range(0, 100) {
                0..55 if !self.is_ending() => held.push(got),
                55..70 if !self.is_ending() => channel.requeue(got.tag),
                _ => {
                    channel.ack(got.tag);
                    self.history().acked(got.id, self.amqp.now_us());
                    acked.push(got.id);
                }
            }
        }
        if !acked.is_empty() {
            channel.sync(prefetch, false).await?;
        }
        Ok(acked.into_iter().try_for_each(|id| self.history().consumed(id, self.amqp.now_us()))?)
    }
}
