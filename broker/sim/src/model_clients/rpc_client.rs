//! A simulated client that sends requests through a queue and checks the replies, to test RabbitMQ's direct reply-to
//! (`amq.rabbitmq.reply-to`).
//!
//! Each answer must reach the channel that asked, and no other one, at most once, and after all answers that its sender
//! has sent before. While members or links fail, answers may be lost. Afterwards, each answer must arrive.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use holdfast_amqp_codec::{BasicProperties, FieldTable, ShortStr};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::{Outcome, ReceivedMessage};
use super::lasted;
use super::shared_routing_model::SharedModel;
use crate::Violation;
use crate::ledger::MessageId;

const REPLY_QUEUE: &str = "amq.rabbitmq.reply-to";
/// The queue in which answerers find the requests.
pub(super) const REQUESTS: &str = "requests";
/// The channels that ask.
const ASKS_ON: [u16; 2] = [2, 3];

/// The number of answers that a request gets.
pub(super) fn response_count(request: MessageId) -> u64 {
    1 + request.number % 3
}

/// A channel that asks.
struct RequestChannel {
    number: u16,
    channel: Channel,
    /// The number of answers to each request so far.
    requests: BTreeMap<MessageId, u64>,
    /// The last answer that came from each connection of an answerer.
    last: BTreeMap<(u32, u64), u64>,
}

pub(super) fn live(amqp: Amqp, shared_model: Rc<RefCell<SharedModel>>) -> impl Future<Output = Result<(), Violation>> {
    // Answerers go on until this client has ended, even if it connects late.
    shared_model.borrow_mut().add_rpc_client(amqp.id());
    async move {
        loop {
            let is_last = amqp.is_draining();
            if lasted(play(&amqp, &shared_model, is_last).await)? && is_last {
                break;
            }
        }
        shared_model.borrow_mut().remove_rpc_client(amqp.id());
        Ok(())
    }
}

/// Asks for a while. With `is_last`, nothing fails any more.
async fn play(amqp: &Amqp, shared_model: &RefCell<SharedModel>, is_last: bool) -> Result<(), Stop> {
    amqp.connected().await;
    let main = amqp.open(1).await?;
    main.declare(REQUESTS, false, FieldTable::default()).await?;
    let mut all = Vec::new();
    for number in ASKS_ON {
        all.push(RequestChannel::begin(amqp, number).await?);
    }
    for _ in 0..amqp.range(10, 80) {
        if amqp.is_draining() != is_last {
            break;
        }
        let asking = &mut all[amqp.range(0, ASKS_ON.len() as u64) as usize];
        match amqp.range(0, 100) {
            0..40 => asking.ask(amqp),
            40..52 => {
                // Answers to the old channel may still be on their way when its number is used again.
                asking.channel.close().await?;
                *asking = RequestChannel::begin(amqp, asking.number).await?;
            }
            _ => amqp.pause(amqp.range(0, 60_000)).await?,
        }
        for asking in &mut all {
            asking.take(shared_model)?;
        }
    }
    for asking in &mut all {
        while is_last && shared_model.borrow().has_rpc_server() && asking.is_owed() {
            let got = asking.channel.next().await?;
            asking.got(&got, shared_model)?;
        }
        asking.channel.close().await?;
    }
    main.close().await
}

impl RequestChannel {
    async fn begin(amqp: &Amqp, number: u16) -> Result<Self, Stop> {
        let channel = amqp.open_either_way(number).await?;
        channel.consume(REPLY_QUEUE, true).await?;
        Ok(Self { number, channel, requests: BTreeMap::new(), last: BTreeMap::new() })
    }

    fn ask(&mut self, amqp: &Amqp) {
        for _ in 0..amqp.range(1, 4) {
            let reply_to = Some(ShortStr::from_static(REPLY_QUEUE));
            let to = PublishTarget { exchange: "", key: REQUESTS, mandatory: true, stays: false };
            let id = self.channel.publish_with(to, BasicProperties { reply_to, ..BasicProperties::default() });
            self.requests.insert(id, 0);
        }
    }

    /// True while an answer has not arrived.
    fn is_owed(&self) -> bool {
        self.requests.iter().any(|(request, answers)| *answers < response_count(*request))
    }

    /// Takes what has arrived so far.
    fn take(&mut self, shared_model: &RefCell<SharedModel>) -> Result<(), Stop> {
        for (id, outcome) in self.channel.outcomes_so_far() {
            if outcome != Outcome::Confirmed {
                return Err(Stop::Broken(format!("request {id:?}: {outcome:?}")));
            }
        }
        while let Some(got) = self.channel.next_so_far() {
            self.got(&got, shared_model)?;
        }
        Ok(())
    }

    fn got(&mut self, got: &ReceivedMessage, shared_model: &RefCell<SharedModel>) -> Result<(), Stop> {
        let (number, id) = (self.number, got.id);
        let Some(answer) = shared_model.borrow_mut().take_response(id) else {
            return Err(Stop::Broken(format!("answer {id:?} came to channel {number}, and had arrived before")));
        };
        let Some(answers) = self.requests.get_mut(&answer.to) else {
            let request = answer.to;
            return Err(Stop::Broken(format!(
                "answer {id:?} came to channel {number}, which did not send {request:?}"
            )));
        };
        *answers += 1;
        match self.last.insert((id.producer, answer.connection), id.number) {
            Some(last) if last > id.number => {
                Err(Stop::Broken(format!("answer {id:?} came to channel {number} after answer {last}")))
            }
            _ => Ok(()),
        }
    }
}
