//! A simulated client whose consumers come and go, with selectors and JMS groups, on a queue with priorities.
//!
//! - A consumer gets only what it selects, and only what nobody holds.
//! - A message is delivered whenever a consumer with capacity may have it, also after a requeue or a new leader.
//! - A group stays with its consumer, and its messages come in order.

use std::collections::BTreeMap;
use std::ops::Range;

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, JMS_GROUP_HEADER};
use holdfast_machines::selector::{GROUPS_ARGUMENT, SELECTOR_ARGUMENT};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::{Outcome, ReceivedMessage};
use super::lasted;
use super::message_groups::delete;
use crate::Violation;

const WORKERS: [u16; 3] = [2, 3, 4];
const KINDS: u64 = 6;

#[derive(Clone, Copy)]
struct Held {
    channel: u16,
    tag: u64,
}

#[derive(Clone, Copy)]
struct OpenMessage {
    kind: u64,
    was_delivered: bool,
    held: Option<Held>,
}

struct Worker {
    channel: Channel,
    prefetch: u16,
    kinds: Range<u64>,
}

struct Workers<'a> {
    amqp: &'a Amqp,
    queue: &'a str,
    /// Each kind below this is also a group.
    groups: u64,
    /// By their channels.
    workers: BTreeMap<u16, Worker>,
    /// The channel of each group.
    owners: BTreeMap<u64, u16>,
    /// By their numbers, which is the order of publishing.
    open: BTreeMap<u64, OpenMessage>,
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    for number in (1..).take_while(|_| !amqp.is_draining()) {
        let (queue, groups) = (&format!("selected-{}-{number}", amqp.id()), amqp.pick(&[0, 3, KINDS]));
        let (workers, owners, open) = Default::default();
        lasted(Workers { amqp: &amqp, queue, groups, workers, owners, open }.play().await)?;
        while !lasted(delete(&amqp, queue).await)? {}
    }
    Ok(())
}

impl Workers<'_> {
    async fn play(mut self) -> Result<(), Stop> {
        let amqp = self.amqp;
        amqp.connected().await;
        let main = amqp.open_with_confirms(1).await?;
        let arguments = [
            ("x-max-priority", FieldValue::I32(2)),
            ("x-delayed-retry-type", FieldValue::text(if self.groups == 0 { "all" } else { "disabled" })),
            ("x-delayed-retry-min", FieldValue::I32(30)),
        ];
        main.declare(self.queue, false, FieldTable::from_entries(arguments).unwrap_or_default()).await?;
        for number in WORKERS {
            self.add_worker(number).await?;
        }
        for _ in (0..amqp.range(10, 80)).take_while(|_| !amqp.is_draining()) {
            match amqp.range(0, 100) {
                0..30 => self.publish(&main).await?,
                30..80 => self.settle(),
                80..85 => amqp.pause(amqp.range(0, 200_000)).await?,
                _ => self.replace(amqp.pick(&WORKERS)).await?,
            }
            self.take().await?;
        }
        for worker in self.workers.values() {
            worker.channel.close().await?;
        }
        main.close().await
    }

    async fn add_worker(&mut self, number: u16) -> Result<(), Stop> {
        let (channel, prefetch) = (self.amqp.open(number).await?, self.amqp.pick(&[0, 1, 3]));
        let (mut kinds, mut arguments) = (0..KINDS, vec![(GROUPS_ARGUMENT, FieldValue::Bool(true))]);
        if self.amqp.chance(75) {
            kinds.start = self.amqp.range(0, KINDS);
            kinds.end = kinds.start + self.amqp.range(1, 5);
            let selector = format!("kind >= {} AND kind < {}", kinds.start, kinds.end);
            arguments.push((SELECTOR_ARGUMENT, FieldValue::text(&selector)));
        }
        channel.sync(prefetch, false).await?;
        channel.consume_with(self.queue, false, FieldTable::from_entries(arguments).unwrap_or_default()).await?;
        self.workers.insert(number, Worker { channel, prefetch, kinds });
        Ok(())
    }

    async fn replace(&mut self, number: u16) -> Result<(), Stop> {
        self.open.values_mut().for_each(|message| message.held = message.held.filter(|it| it.channel != number));
        self.owners.retain(|_, owner| *owner != number);
        self.workers[&number].channel.close().await?;
        self.add_worker(number).await
    }

    async fn publish(&mut self, main: &Channel) -> Result<(), Stop> {
        for _ in 0..self.amqp.range(1, 10) {
            let kind = self.amqp.range(0, KINDS);
            let names = std::iter::once("kind").chain((kind < self.groups).then_some(JMS_GROUP_HEADER));
            let headers = FieldTable::from_entries(names.map(|name| (name, FieldValue::I64(kind as i64)))).ok();
            let properties = BasicProperties { headers, priority: Some(kind as u8 % 3), ..BasicProperties::default() };
            let to = PublishTarget { exchange: "", key: self.queue, mandatory: true, stays: false };
            let id = main.publish_with(to, properties);
            self.open.insert(id.number, OpenMessage { kind, was_delivered: false, held: None });
        }
        match main.outcomes().await?.into_iter().find(|(_, outcome)| *outcome != Outcome::Confirmed) {
            Some((id, outcome)) => Err(Stop::Broken(format!("{id:?} to queue {}: {outcome:?}", self.queue))),
            None => Ok(()),
        }
    }

    /// Acknowledges or requeues some of the messages that workers hold.
    fn settle(&mut self) {
        self.open.retain(|_, message| {
            let Some(Held { channel, tag }) = message.held.take_if(|_| self.amqp.chance(60)) else { return true };
            let (channel, is_requeued) = (&self.workers[&channel].channel, self.amqp.chance(25));
            if is_requeued {
                channel.requeue(tag)
            } else {
                channel.ack(tag)
            }
            is_requeued
        });
    }

    /// Why the worker may not get the message now.
    fn obstacle(&self, number: u16, message: &OpenMessage) -> Option<&'static str> {
        let Worker { prefetch, kinds, .. } = &self.workers[&number];
        let held = || self.open.values().filter_map(|it| it.held).filter(|it| it.channel == number).count();
        if message.held.is_some() {
            Some("it is held")
        } else if !kinds.contains(&message.kind) {
            Some("it is not selected")
        } else if self.owners.get(&message.kind).is_some_and(|owner| *owner != number) {
            Some("another consumer has its group")
        } else {
            (*prefetch > 0 && held() >= usize::from(*prefetch)).then_some("the prefetch is used up")
        }
    }

    /// Takes all messages that are due, and any others that have come.
    async fn take(&mut self) -> Result<(), Stop> {
        loop {
            for number in WORKERS {
                while let Some(got) = self.workers[&number].channel.next_so_far() {
                    self.judge(number, &got).map_err(|why| {
                        Stop::Broken(format!("queue {}: {got:?} came to channel {number}, although {why}", self.queue))
                    })?;
                }
            }
            let is_due = |message| WORKERS.iter().any(|number| self.obstacle(*number, message).is_none());
            let Some((due, _)) = self.open.iter().find(|(_, message)| is_due(*message)) else { return Ok(()) };
            let what = Some(format!("the selected message {due} of queue {}", self.queue));
            let delivery = self.amqp.until(what, |wire| {
                WORKERS.into_iter().find(|number| wire.channels.get(number).is_some_and(|it| !it.got.is_empty()))
            });
            delivery.await?;
        }
    }

    fn judge(&mut self, channel: u16, got: &ReceivedMessage) -> Result<(), &'static str> {
        let message = *self.open.get(&got.id.number).ok_or("it is settled")?;
        self.obstacle(channel, &message).map_or(Ok(()), Err)?;
        if message.kind < self.groups {
            self.owners.insert(message.kind, channel);
            if self.open.range(..got.id.number).any(|(_, it)| it.kind == message.kind && !it.was_delivered) {
                return Err("an earlier message of its group has not come");
            }
        }
        let held = Some(Held { channel, tag: got.tag });
        self.open.insert(got.id.number, OpenMessage { was_delivered: true, held, ..message });
        Ok(())
    }
}
