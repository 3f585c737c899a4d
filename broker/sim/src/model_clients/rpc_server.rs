//! A simulated application that answers RPC requests, using RabbitMQ's direct reply-to.
//!
//! It serves all RPC clients, through whichever member it is connected to. Like many real servers, it sometimes asks
//! the broker whether a client is still waiting before it replies.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use holdfast_amqp_codec::FieldTable;

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop, declare};
use super::amqp_connection::{Outcome, ReceivedMessage};
use super::lasted;
use super::rpc_client::{REQUESTS, response_count};
use super::shared_routing_model::{RpcResponse, SharedModel};
use crate::Violation;
use crate::ledger::MessageId;

const NOT_FOUND: u16 = 404;
/// The channel that asks whether a client still waits.
const LOOKS_ON: u16 = 3;

pub(super) fn live(amqp: Amqp, shared_model: Rc<RefCell<SharedModel>>) -> impl Future<Output = Result<(), Violation>> {
    shared_model.borrow_mut().add_rpc_server();
    async move {
        let mut connection = 0;
        loop {
            connection += 1;
            if lasted(play(&amqp, &shared_model, connection).await)? {
                return Ok(());
            }
        }
    }
}

async fn play(amqp: &Amqp, shared_model: &RefCell<SharedModel>, connection: u64) -> Result<(), Stop> {
    amqp.connected().await;
    let answers = amqp.open_either_way(1).await?;
    answers.declare(REQUESTS, false, FieldTable::default()).await?;
    let requests = amqp.open(2).await?;
    requests.sync(amqp.range(1, 20) as u16, false).await?;
    requests.consume(REQUESTS, false).await?;
    // An answer is nacked while the member of its client is silent, which ends with the faults.
    let mut may_be_refused = BTreeSet::new();
    while shared_model.borrow().has_rpc_clients() {
        while let Some(request) = requests.next_so_far() {
            if amqp.chance(80) || is_awaited(amqp, &request).await? {
                let sent = answer(amqp, &answers, &request, shared_model, connection);
                may_be_refused.extend(sent.into_iter().filter(|_| !amqp.is_draining()));
            }
            requests.ack(request.tag);
        }
        for (id, outcome) in answers.outcomes_so_far() {
            if !may_be_refused.remove(&id) && outcome == Outcome::Refused {
                return Err(Stop::Broken(format!("answer {id:?} is refused")));
            }
        }
        amqp.set_waiting_for("requests, until nobody asks any more".to_owned());
        amqp.pause(amqp.range(0, 10_000)).await?;
    }
    requests.close().await?;
    answers.delete(REQUESTS).await?;
    answers.close().await
}

fn answer(
    amqp: &Amqp,
    answers: &Channel,
    request: &ReceivedMessage,
    shared_model: &RefCell<SharedModel>,
    connection: u64,
) -> Vec<MessageId> {
    let mut sent = Vec::new();
    for _ in 0..response_count(request.id) {
        let to =
            PublishTarget { exchange: "", key: request.reply_to.as_str(), mandatory: amqp.chance(50), stays: false };
        let id = answers.publish(to);
        shared_model.borrow_mut().record_response(id, RpcResponse { to: request.id, connection });
        sent.push(id);
    }
    sent
}

/// Asks the broker whether the client still waits for an answer.
async fn is_awaited(amqp: &Amqp, request: &ReceivedMessage) -> Result<bool, Stop> {
    let channel = amqp.open(LOOKS_ON).await?;
    let passive = declare(request.reply_to.as_str(), true, FieldTable::default());
    let is_there = channel.call_unless(NOT_FOUND, &passive).await?.is_some();
    if is_there {
        channel.close().await?;
    }
    Ok(is_there)
}
