//! A simulated client that checks message groups (ordered delivery of messages with the same key) on a queue whose
//! consumers come and go.
//!
//! - **Order**: a message comes only when all earlier ones of its group have come. With one message of a group out at
//!   a time, they must also be settled, and not requeued.
//! - **Exclusiveness**: no worker gets a message of a group of which another one holds any.
//! - A group that nobody holds gets its next message out, however long other groups are held.

use std::collections::BTreeMap;

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, Method};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::{Outcome, ReceivedMessage};
use super::lasted;
use crate::Violation;

const FIRST_WORKER: u16 = 2;
const PREFETCHES: [u16; 4] = [0, 1, 3, 20];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    New,
    Held { channel: u16, tag: u64 },
    Requeued,
}

/// A message that is not settled for good.
#[derive(Clone, Copy, Debug)]
struct UnsettledMessage {
    group: u64,
    state: State,
}

impl UnsettledMessage {
    fn holder(&self) -> Option<u16> {
        if let State::Held { channel, .. } = self.state { Some(channel) } else { None }
    }
}

struct Worker {
    channel: Channel,
    prefetch: u16,
}

struct WorkerPool<'a> {
    amqp: &'a Amqp,
    queue: &'a str,
    groups: u64,
    max_unacked: usize,
    /// By their channels.
    workers: BTreeMap<u16, Worker>,
    /// By their numbers, which is the order of publishing.
    open: BTreeMap<u64, UnsettledMessage>,
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let queue = &format!("grouped-{}-{names}", amqp.id());
        let (groups, max_unacked) = (amqp.range(1, 8), amqp.pick(&[1, 1, 2, 5]));
        let shop =
            WorkerPool { amqp: &amqp, queue, groups, max_unacked, workers: BTreeMap::new(), open: BTreeMap::new() };
        lasted(shop.play().await)?;
        while !lasted(delete(&amqp, queue).await)? {}
    }
    Ok(())
}

pub(super) async fn delete(amqp: &Amqp, queue: &str) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open(1).await?;
    channel.delete(queue).await?;
    channel.close().await
}

impl WorkerPool<'_> {
    async fn play(mut self) -> Result<(), Stop> {
        let amqp = self.amqp;
        amqp.connected().await;
        let main = amqp.open_with_confirms(1).await?;
        let arguments = [
            ("x-message-group-by", FieldValue::text("header:order")),
            ("x-message-group-max-unacked", FieldValue::I64(self.max_unacked as i64)),
            ("x-delayed-retry-type", FieldValue::text(amqp.pick(&["all", "disabled"]))),
            ("x-delayed-retry-min", FieldValue::I32(30)),
        ];
        main.declare(self.queue, false, FieldTable::from_entries(arguments).unwrap_or_default()).await?;
        let channels: Vec<u16> = (FIRST_WORKER..).take(amqp.range(2, 5) as usize).collect();
        for channel in &channels {
            self.add_worker(*channel).await?;
        }
        for _ in (0..amqp.range(10, 80)).take_while(|_| !amqp.is_draining()) {
            match amqp.range(0, 100) {
                0..25 => self.publish(&main).await?,
                25..85 => self.settle(),
                85..92 => amqp.pause(amqp.range(0, 300_000)).await?,
                _ => self.replace(amqp.pick(&channels)).await?,
            }
            self.take().await?;
        }
        while !self.open.is_empty() {
            self.settle();
            self.take().await?;
        }
        for worker in self.workers.values() {
            worker.channel.close().await?;
        }
        main.close().await
    }

    async fn add_worker(&mut self, number: u16) -> Result<(), Stop> {
        let (channel, prefetch) = (self.amqp.open(number).await?, self.amqp.pick(&PREFETCHES));
        channel.sync(prefetch, false).await?;
        channel.consume(self.queue, false).await?;
        self.workers.insert(number, Worker { channel, prefetch });
        Ok(())
    }

    async fn replace(&mut self, number: u16) -> Result<(), Stop> {
        self.open.values_mut().filter(|it| it.holder() == Some(number)).for_each(|it| it.state = State::Requeued);
        self.workers[&number].channel.close().await?;
        self.add_worker(number).await
    }

    async fn publish(&mut self, main: &Channel) -> Result<(), Stop> {
        for _ in 0..self.amqp.range(1, 10) {
            let group = self.amqp.range(0, self.groups);
            let headers = FieldTable::from_entries([("order", FieldValue::I64(group as i64))]).ok();
            let to = PublishTarget { exchange: "", key: self.queue, mandatory: true, stays: false };
            let id = main.publish_with(to, BasicProperties { headers, ..BasicProperties::default() });
            self.open.insert(id.number, UnsettledMessage { group, state: State::New });
        }
        match main.outcomes().await?.into_iter().find(|(_, outcome)| *outcome != Outcome::Confirmed) {
            Some((id, outcome)) => Err(Stop::Broken(format!("{id:?} to queue {}: {outcome:?}", self.queue))),
            None => Ok(()),
        }
    }

    /// Acknowledges, rejects or requeues some of the messages that workers hold.
    fn settle(&mut self) {
        self.open.retain(|_, message| {
            let State::Held { channel, tag } = message.state else { return true };
            let channel = &self.workers[&channel].channel;
            match self.amqp.range(0, 100) {
                0..40 => return true,
                40..55 => {
                    channel.requeue(tag);
                    message.state = State::Requeued;
                    return true;
                }
                55..60 => channel.send(&Method::BasicReject { delivery_tag: tag, requeue: false }),
                _ => channel.ack(tag),
            }
            false
        });
    }

    fn has_credit(&self, number: u16) -> bool {
        let held = self.open.values().filter(|it| it.holder() == Some(number)).count();
        self.workers.get(&number).is_some_and(|worker| worker.prefetch == 0 || held < usize::from(worker.prefetch))
    }

    /// The channel of each message of the group that a worker holds.
    fn holders(&self, group: u64) -> Vec<u16> {
        self.open.values().filter(|it| it.group == group).filter_map(UnsettledMessage::holder).collect()
    }

    /// Whether the queue must deliver a message without any further step of the workers.
    fn is_due(&self, group: u64) -> bool {
        let holders = self.holders(group);
        let may_get = |number: &u16| holders.iter().all(|holder| holder == number) && self.has_credit(*number);
        holders.len() < self.max_unacked
            && self.open.values().any(|it| it.group == group && it.holder().is_none())
            && self.workers.keys().any(may_get)
    }

    /// Takes all messages that are due, and any others that have come.
    async fn take(&mut self) -> Result<(), Stop> {
        loop {
            while let Some((number, got)) =
                self.workers.iter().find_map(|(number, it)| Some((*number, it.channel.next_so_far()?)))
            {
                self.judge(number, &got)?;
            }
            let Some(group) = (0..self.groups).find(|group| self.is_due(*group)) else { return Ok(()) };
            let what = format!("a message of group {group} in queue {}", self.queue);
            self.amqp
                .until(Some(what), |wire| {
                    self.workers.keys().find(|number| wire.channels.get(number).is_some_and(|it| !it.got.is_empty()))
                })
                .await?;
        }
    }

    fn judge(&mut self, channel: u16, got: &ReceivedMessage) -> Result<(), Stop> {
        let broken = |what: String| {
            Err(Stop::Broken(format!("queue {}: {got:?} came to channel {channel}, {what}", self.queue)))
        };
        let Some(&UnsettledMessage { group, state: State::New | State::Requeued }) = self.open.get(&got.id.number)
        else {
            return broken("although it is held or settled".to_owned());
        };
        let holders = self.holders(group);
        if holders.len() >= self.max_unacked || holders.iter().any(|holder| *holder != channel) {
            return broken(format!("while the channels {holders:?} hold messages of its group"));
        }
        // With several out at a time, a delivery may have been on its way when an earlier message was requeued.
        let must_precede =
            |it: &UnsettledMessage| it.group == group && (it.state == State::New || self.max_unacked == 1);
        if let Some((earlier, _)) = self.open.range(..got.id.number).find(|(_, it)| must_precede(it)) {
            return broken(format!("before message {earlier} of its group"));
        }
        self.open.insert(got.id.number, UnsettledMessage { group, state: State::Held { channel, tag: got.tag } });
        Ok(())
    }
}
