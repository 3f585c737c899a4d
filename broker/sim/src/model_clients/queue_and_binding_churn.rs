//! A simulated client that declares, binds, unbinds, deletes and redeclares a queue while other clients publish to it.
//!
//! Before a queue is deleted, it must deliver all messages that were confirmed for it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};

use super::amqp_api::{Amqp, Channel, Stop};
use super::lasted;
use super::shared_routing_model::{RouteTarget, SharedModel};
use crate::Violation;
use crate::ledger::MessageId;

/// The exchange to which all queues are bound, each with its name as the routing key.
const EXCHANGE: &str = "routes";
/// The interval at which a queue is asked for messages that it must still deliver.
const LOOKS_EVERY_US: u64 = 20_000;

/// A queue name, and the messages that all queues of that name have delivered so far.
struct Bound {
    name: String,
    given: BTreeSet<MessageId>,
    /// Confirmed messages that the queue must still deliver.
    due: BTreeSet<MessageId>,
}

pub(super) async fn live(amqp: Amqp, shared_model: Rc<RefCell<SharedModel>>) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let name = format!("bound-{}-{names}", amqp.id());
        let mut bound = Bound { name, given: BTreeSet::new(), due: BTreeSet::new() };
        let is_whole = lasted(play(&amqp, &shared_model, &mut bound).await)?;
        {
            // The broker may still apply a change that was under way, so nobody uses the name any more.
            let mut shared_model = shared_model.borrow_mut();
            shared_model.forget("", &bound.name);
            shared_model.forget(EXCHANGE, &bound.name);
            bound.due.extend(shared_model.take_due(&bound.name));
        }
        while !is_whole && !lasted(empty_after_loss(&amqp, &mut bound).await)? {}
    }
    Ok(())
}

async fn play(amqp: &Amqp, shared_model: &RefCell<SharedModel>, bound: &mut Bound) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open(1).await?;
    let second = amqp.open(2).await?;
    declare_exchange(&channel).await?;
    while !amqp.is_draining() {
        let set = |exchange: &str, leads: RouteTarget| shared_model.borrow_mut().set(exchange, &bound.name, leads);
        let here = || RouteTarget::To(bound.name.clone());
        set("", RouteTarget::Changing);
        let counts = channel.declare(&bound.name, false, FieldTable::default()).await?;
        if counts.1 != 0 {
            return Err(Stop::Broken(format!("queue {} is new, and has {} consumers", bound.name, counts.1)));
        }
        set("", here());
        set(EXCHANGE, RouteTarget::Nowhere);
        for _ in 0..amqp.range(0, 4) {
            amqp.pause(amqp.range(0, 100_000)).await?;
            set(EXCHANGE, RouteTarget::Changing);
            channel.send(&binding(&bound.name));
            if amqp.chance(50) {
                // The answer to a repeat promises as much as the first one, which may still wait for a member.
                amqp.pause(amqp.range(0, 40_000)).await?;
                second.call(&binding(&bound.name)).await?;
                set(EXCHANGE, here());
            }
            channel.reply("queue.bind").await?;
            set(EXCHANGE, here());
            amqp.pause(amqp.range(0, 300_000)).await?;
            if amqp.chance(60) {
                set(EXCHANGE, RouteTarget::Changing);
                unbind(&channel, &bound.name).await?;
                set(EXCHANGE, RouteTarget::Nowhere);
            }
        }
        set("", RouteTarget::Changing);
        set(EXCHANGE, RouteTarget::Changing);
        bound.due = shared_model.borrow_mut().take_due(&bound.name);
        empty(amqp, &channel, bound).await?;
        channel.delete(&bound.name).await?;
        let set = |exchange: &str, leads: RouteTarget| shared_model.borrow_mut().set(exchange, &bound.name, leads);
        set("", RouteTarget::Nowhere);
        set(EXCHANGE, RouteTarget::Nowhere);
        amqp.pause(amqp.range(0, 200_000)).await?;
    }
    Ok(())
}

async fn empty_after_loss(amqp: &Amqp, bound: &mut Bound) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open(1).await?;
    channel.declare(&bound.name, false, FieldTable::default()).await?;
    empty(amqp, &channel, bound).await?;
    channel.delete(&bound.name).await?;
    channel.close().await
}

/// Takes messages until all confirmed ones have been delivered.
async fn empty(amqp: &Amqp, channel: &Channel, bound: &mut Bound) -> Result<(), Stop> {
    loop {
        while let Some(got) = channel.get(&bound.name, false).await? {
            if !bound.given.insert(got.id) && !got.redelivered {
                return Err(Stop::Broken(format!("queue {} gave {:?} twice", bound.name, got.id)));
            }
            channel.ack(got.tag);
        }
        let Some(missing) = bound.due.difference(&bound.given).next() else { return Ok(()) };
        amqp.set_waiting_for(format!("{missing:?} in queue {}, which was confirmed", bound.name));
        amqp.pause(LOOKS_EVERY_US).await?;
    }
}

async fn declare_exchange(channel: &Channel) -> Result<(), Stop> {
    let declare = Method::ExchangeDeclare {
        exchange: ShortStr::from_static(EXCHANGE),
        kind: ShortStr::from_static("direct"),
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    channel.call(&declare).await.map(drop)
}

fn binding(name: &str) -> Method {
    let name = ShortStr::truncated(name);
    Method::QueueBind {
        queue: name.clone(),
        exchange: ShortStr::from_static(EXCHANGE),
        routing_key: name,
        no_wait: false,
        arguments: FieldTable::default(),
    }
}

async fn unbind(channel: &Channel, name: &str) -> Result<(), Stop> {
    let name = ShortStr::truncated(name);
    let unbind = Method::QueueUnbind {
        queue: name.clone(),
        exchange: ShortStr::from_static(EXCHANGE),
        routing_key: name,
        arguments: FieldTable::default(),
    };
    channel.call(&unbind).await.map(drop)
}
