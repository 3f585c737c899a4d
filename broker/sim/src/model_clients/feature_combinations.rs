//! A client that checks random combinations of queue features: deduplication, TTL, a length limit, priorities, a
//! delivery limit, dead-lettering, and transient queues.
//!
//! It has its queues to itself. It publishes along every kind of route, with confirms, without, and in transactions.
//! `possible_queue_states` checks the responses.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, Method, ShortStr};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::Outcome;
use super::lasted;
use super::possible_queue_states::{Features, PossibleStates, Sent, Settlement, TimeRange};
use super::queue_model::Limit;
use crate::Violation;

const MAIN: u16 = 1;
/// The channel for the queue of the dead letters.
const DEAD_LETTER_CHANNEL: u16 = 2;
/// A routing key that leads nowhere.
const ABSENT: &str = "absent";
const PRECONDITION_FAILED: u16 = 406;
/// The number of different values of `x-deduplication-header`.
const VALUES: u64 = 4;
/// The longest time to live. Some messages outlive a change of leader, and others do not.
const LONGEST_MS: u64 = 1_500;
/// Limits of the outlook's cost: the messages that can expire, and the states after which a queue is given up.
const MAX_EXPIRING: usize = 5;
const MAX_STATES: usize = 64;
/// The interval at which the client looks for dead letters that have to come.
const LOOKS_EVERY_US: u64 = 40_000;

/// How a channel publishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PublishMode {
    Confirms,
    NoConfirms,
    Transactions,
}

/// How a message finds its queue.
#[derive(Clone, Copy, Debug)]
enum Route {
    DefaultExchange,
    Binding,
    /// The exchange has no binding for the key, and its alternate exchange leads to the queue.
    Alternate,
    /// The routing key leads nowhere, and this header names the queue.
    Header(&'static str),
    Nowhere,
}

const ROUTES: [Route; 7] = [
    Route::DefaultExchange,
    Route::DefaultExchange,
    Route::Binding,
    Route::Alternate,
    Route::Header("CC"),
    Route::Header("BCC"),
    Route::Nowhere,
];

/// A queue, and what belongs to it.
struct Setup {
    /// The name of the queue, and of an exchange that is bound to it.
    queue: String,
    /// The name of the queue for dead letters, and of the alternate exchange.
    second: String,
    is_exclusive: bool,
    features: Features,
}

struct User<'a> {
    amqp: &'a Amqp,
    setup: &'a Setup,
    channel: Channel,
    mode: PublishMode,
    possible_states: PossibleStates,
    /// The numbers of the messages that the channel holds, by delivery tag.
    held: BTreeMap<u64, u64>,
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let setup = Setup::draw(&amqp, format!("combined-{}-{names}", amqp.id()));
        lasted(play(&amqp, &setup).await).map_err(|what| format!("queue {}: {what}", setup.queue))?;
        while !lasted(setup.delete(&amqp).await)? {}
    }
    Ok(())
}

async fn play(amqp: &Amqp, setup: &Setup) -> Result<(), Stop> {
    amqp.connected().await;
    let dead_letter_channel = amqp.open(DEAD_LETTER_CHANNEL).await?;
    setup.declare(&dead_letter_channel).await?;
    let (channel, mode) = open(amqp).await?;
    let mut user = User {
        amqp,
        setup,
        channel,
        mode,
        possible_states: PossibleStates::new(setup.features),
        held: BTreeMap::new(),
    };
    for _ in 0..amqp.range(20, 80) {
        if amqp.is_draining() || user.possible_states.state_count() > MAX_STATES {
            break;
        }
        match amqp.range(0, 100) {
            0..32 => user.publish().await?,
            32..60 => user.get().await?,
            60..78 => user.settle().await?,
            78..80 => user.purge().await?,
            80..86 => user.reopen().await?,
            86..90 => user.read_dead_letters(&dead_letter_channel).await?,
            _ => amqp.pause(amqp.range(0, 400_000)).await?,
        }
    }
    user.read_dead_letters(&dead_letter_channel).await?;
    user.channel.close().await?;
    dead_letter_channel.delete(&setup.queue).await?;
    dead_letter_channel.close().await
}

async fn open(amqp: &Amqp) -> Result<(Channel, PublishMode), Stop> {
    let mode = amqp.pick(&[PublishMode::Confirms, PublishMode::NoConfirms, PublishMode::Transactions]);
    let channel = match mode {
        PublishMode::Confirms => amqp.open_with_confirms(MAIN).await?,
        PublishMode::NoConfirms => amqp.open(MAIN).await?,
        PublishMode::Transactions => amqp.open_with_transactions(MAIN).await?,
    };
    Ok((channel, mode))
}

fn table(entries: Vec<(&str, FieldValue)>) -> FieldTable {
    FieldTable::from_entries(entries).unwrap_or_default()
}

impl Setup {
    fn draw(amqp: &Amqp, queue: String) -> Self {
        let limit = amqp.chance(50).then(|| Limit { messages: amqp.range(1, 6) as u32, refuses: amqp.chance(50) });
        let features = Features {
            deduplicates: amqp.chance(70),
            ttl_ms: amqp.chance(25).then(|| amqp.range(0, LONGEST_MS)),
            limit,
            max_priority: if amqp.chance(30) { amqp.range(1, 4) as u8 } else { 0 },
            delivery_limit: amqp.chance(25).then(|| amqp.range(0, 3) as u32),
            // No client can know how many dead letters still take up capacity in a queue that refuses publishes.
            has_dead_letters: amqp.chance(40) && !limit.is_some_and(|limit| limit.refuses),
        };
        Self { second: format!("{queue}-second"), queue, is_exclusive: amqp.chance(15), features }
    }

    fn arguments(&self) -> FieldTable {
        let Features { deduplicates, ttl_ms, limit, max_priority, delivery_limit, has_dead_letters } = self.features;
        let overflow = |limit: Limit| if limit.refuses { "reject-publish" } else { "drop-head" };
        let all = [
            ("x-message-deduplication", deduplicates.then_some(FieldValue::Bool(true))),
            ("x-message-ttl", ttl_ms.map(|ttl_ms| FieldValue::I64(ttl_ms as i64))),
            ("x-max-length", limit.map(|limit| FieldValue::I64(limit.messages.into()))),
            ("x-overflow", limit.map(|limit| FieldValue::text(overflow(limit)))),
            ("x-max-priority", (max_priority > 0).then_some(FieldValue::I32(max_priority.into()))),
            ("x-delivery-limit", delivery_limit.map(|limit| FieldValue::I64(limit.into()))),
            ("x-dead-letter-exchange", has_dead_letters.then(|| FieldValue::text(""))),
            ("x-dead-letter-routing-key", has_dead_letters.then(|| FieldValue::text(&self.second))),
        ];
        table(all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect())
    }

    async fn declare(&self, channel: &Channel) -> Result<(), Stop> {
        let queue = ShortStr::truncated(&self.queue);
        if self.features.has_dead_letters {
            channel.declare(&self.second, false, FieldTable::default()).await?;
        }
        let declare = Method::QueueDeclare {
            queue: queue.clone(),
            passive: false,
            durable: !self.is_exclusive,
            exclusive: self.is_exclusive,
            auto_delete: false,
            no_wait: false,
            arguments: self.arguments(),
        };
        channel.call(&declare).await?;
        let alternate = vec![("alternate-exchange", FieldValue::text(&self.second))];
        for (name, kind, arguments) in [(&self.second, "fanout", Vec::new()), (&self.queue, "direct", alternate)] {
            let exchange = ShortStr::truncated(name);
            // The exchanges go with the queue's bindings.
            let declare = Method::ExchangeDeclare {
                exchange: exchange.clone(),
                kind: ShortStr::from_static(kind),
                passive: false,
                durable: true,
                auto_delete: true,
                internal: false,
                no_wait: false,
                arguments: table(arguments),
            };
            channel.call(&declare).await?;
            let (queue, routing_key, arguments) = (queue.clone(), queue.clone(), FieldTable::default());
            channel.call(&Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments }).await?;
        }
        Ok(())
    }

    /// Deletes what is left of the queues. An exclusive one goes with its connection.
    async fn delete(&self, amqp: &Amqp) -> Result<(), Stop> {
        amqp.connected().await;
        let channel = amqp.open(MAIN).await?;
        if !self.is_exclusive {
            channel.delete(&self.queue).await?;
        }
        channel.delete(&self.second).await?;
        channel.close().await
    }
}

impl User<'_> {
    fn since(&self, from_us: u64) -> TimeRange {
        TimeRange { from_us, until_us: self.amqp.now_us() }
    }

    /// Counts the messages. The answer shows that the queue has carried out all earlier requests of the channel.
    async fn count(&self) -> Result<u32, Stop> {
        Ok(self.channel.declare(&self.setup.queue, true, FieldTable::default()).await?.0)
    }

    /// Publishes a few messages. Returns those that go to the queue, and the numbers of those that have to come back.
    fn send(&self) -> (Vec<Sent>, BTreeSet<u64>) {
        let (amqp, Setup { queue, features, .. }) = (self.amqp, self.setup);
        let (mut to_queue, mut to_come_back) = (Vec::new(), BTreeSet::new());
        let mut mortals = self.possible_states.expiring_count();
        for _ in 0..amqp.range(1, 5) {
            let ttl_ms = (mortals < MAX_EXPIRING && amqp.chance(30)).then(|| amqp.range(0, LONGEST_MS));
            mortals += usize::from(ttl_ms.or(features.ttl_ms).is_some());
            if features.ttl_ms.is_some() && mortals > MAX_EXPIRING {
                break;
            }
            let (value, priority) = (amqp.chance(85).then(|| amqp.range(0, VALUES)), amqp.range(0, 5) as u8);
            let mut headers =
                Vec::from_iter(value.map(|value| ("x-deduplication-header", FieldValue::I64(value as i64))));
            let route = amqp.pick(&ROUTES);
            let (exchange, key) = match route {
                Route::DefaultExchange => ("", queue.as_str()),
                Route::Binding => (queue.as_str(), queue.as_str()),
                Route::Alternate => (queue.as_str(), ABSENT),
                Route::Header(name) => {
                    let keys = FieldArray::from_values([FieldValue::text(queue)]);
                    headers.push((name, FieldValue::Array(keys)));
                    ("", ABSENT)
                }
                Route::Nowhere => ("", ABSENT),
            };
            let properties = BasicProperties {
                headers: Some(table(headers)),
                priority: (priority > 0).then_some(priority),
                expiration: ttl_ms.map(|ttl_ms| ShortStr::truncated(&ttl_ms.to_string())),
                ..BasicProperties::default()
            };
            let mandatory = amqp.chance(60);
            let number =
                self.channel.publish_with(PublishTarget { exchange, key, mandatory, stays: false }, properties).number;
            match route {
                Route::Nowhere => to_come_back.extend(mandatory.then_some(number)),
                _ => to_queue.push(Sent { number, value, priority, ttl_ms }),
            }
        }
        (to_queue, to_come_back)
    }

    async fn publish(&mut self) -> Result<(), Stop> {
        let from_us = self.amqp.now_us();
        let (to_queue, to_come_back) = self.send();
        let came_back = match self.mode {
            PublishMode::Confirms => {
                let outcomes = self.channel.outcomes().await?;
                let with = |wanted: Outcome| {
                    let found = outcomes.iter().filter(|(_, outcome)| *outcome == wanted);
                    found.map(|(id, _)| id.number).collect::<BTreeSet<u64>>()
                };
                let (at, mut refused) = (self.since(from_us), with(Outcome::Refused));
                for sent in to_queue {
                    self.possible_states.published(at, &[sent], Some(!refused.remove(&sent.number)))?;
                }
                if !refused.is_empty() {
                    return Err(Stop::Broken(format!("the unroutable messages {refused:?} are refused")));
                }
                with(Outcome::Returned)
            }
            PublishMode::NoConfirms => {
                let count = self.count().await?;
                let at = self.since(from_us);
                for sent in to_queue {
                    self.possible_states.published(at, &[sent], None)?;
                }
                self.possible_states.counted(at, count)?;
                self.channel.returned_so_far()
            }
            PublishMode::Transactions => {
                let is_taken = self.channel.call_unless(PRECONDITION_FAILED, &Method::TxCommit {}).await?.is_some();
                let at = self.since(from_us);
                self.possible_states.published(at, &to_queue, Some(is_taken))?;
                if !is_taken {
                    return self.begin_again(from_us).await;
                }
                self.channel.returned_so_far()
            }
        };
        match came_back == to_come_back {
            true => Ok(()),
            false => Err(Stop::Broken(format!("{came_back:?} came back, not {to_come_back:?}, with {:?}", self.mode))),
        }
    }

    async fn get(&mut self) -> Result<(), Stop> {
        let (from_us, no_ack) = (self.amqp.now_us(), self.amqp.chance(20));
        let got = self.channel.get(&self.setup.queue, no_ack).await?;
        let at = self.since(from_us);
        self.possible_states.on_get(at, got.as_ref().map(|got| (got.id.number, got.left)))?;
        match got {
            Some(got) if no_ack => self.possible_states.settled(at, got.id.number, Settlement::Ack)?,
            Some(got) => self.held.extend([(got.tag, got.id.number)]),
            None => {}
        }
        Ok(())
    }

    async fn settle(&mut self) -> Result<(), Stop> {
        let (amqp, from_us) = (self.amqp, self.amqp.now_us());
        let mut settled = Vec::new();
        for (delivery_tag, number) in self.held.extract_if(.., |_, _| amqp.chance(60)) {
            let how = amqp.pick(&[Settlement::Ack, Settlement::Reject, Settlement::Requeue]);
            let requeue = how == Settlement::Requeue;
            self.channel.send(&match how {
                Settlement::Ack => Method::BasicAck { delivery_tag, multiple: false },
                _ if amqp.chance(50) => Method::BasicReject { delivery_tag, requeue },
                _ => Method::BasicNack { delivery_tag, multiple: false, requeue },
            });
            settled.push((number, how));
        }
        if self.mode == PublishMode::Transactions {
            self.channel.call(&Method::TxCommit {}).await?;
        }
        self.count_after(from_us, settled).await
    }

    /// Counts the messages after settlements that began at `from_us`.
    async fn count_after(&mut self, from_us: u64, settled: Vec<(u64, Settlement)>) -> Result<(), Stop> {
        let count = self.count().await?;
        let at = self.since(from_us);
        for (number, how) in settled {
            self.possible_states.settled(at, number, how)?;
        }
        self.possible_states.counted(at, count)
    }

    async fn purge(&mut self) -> Result<(), Stop> {
        let (from_us, queue) = (self.amqp.now_us(), ShortStr::truncated(&self.setup.queue));
        let answer = self.channel.call(&Method::QueuePurge { queue, no_wait: false }).await?;
        let Method::QueuePurgeOk { message_count } = answer else {
            return Err(Stop::Broken(format!("{} answers a purge", answer.name())));
        };
        let at = self.since(from_us);
        self.possible_states.purged(at, message_count)
    }

    async fn reopen(&mut self) -> Result<(), Stop> {
        let from_us = self.amqp.now_us();
        self.channel.close().await?;
        self.begin_again(from_us).await
    }

    /// Goes on with a new channel, which may publish in another manner. The old one has ended after `from_us`, and has
    /// returned the messages that it held.
    async fn begin_again(&mut self, from_us: u64) -> Result<(), Stop> {
        (self.channel, self.mode) = open(self.amqp).await?;
        let returned = std::mem::take(&mut self.held).into_values().map(|number| (number, Settlement::Requeue));
        self.count_after(from_us, returned.collect()).await
    }

    /// Takes the dead letters that have arrived, and waits for those that have to come.
    async fn read_dead_letters(&mut self, channel: &Channel) -> Result<(), Stop> {
        self.count_after(self.amqp.now_us(), Vec::new()).await?;
        if !self.setup.features.has_dead_letters {
            return Ok(());
        }
        loop {
            while let Some(got) = channel.get(&self.setup.second, false).await? {
                self.possible_states.on_dead_letter(self.amqp.now_us(), got.id.number)?;
                channel.ack(got.tag);
            }
            if !self.possible_states.owes_dead_letter() {
                return Ok(());
            }
            self.amqp.set_waiting_for(format!("a dead letter of queue {}", self.setup.queue));
            self.amqp.pause(LOOKS_EVERY_US).await?;
        }
    }
}
