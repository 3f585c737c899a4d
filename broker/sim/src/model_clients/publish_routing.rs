//! A simulated client that checks routing by publishing while other clients create and remove queues and bindings.
//!
//! A route is an exchange and a routing key. While a route leads to a queue, published messages are stored. While it
//! leads to no queue, they are returned. Only for messages under way during a change are both outcomes allowed.
//!
//! The client goes on publishing while its member is paused. When the member resumes, it must not route the waiting
//! messages by an outdated view of the metadata.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::amqp_api::{Amqp, PublishTarget, Stop};
use super::amqp_connection::Outcome;
use super::lasted;
use super::shared_routing_model::{RouteKey, RouteTarget, SharedModel};
use crate::Violation;
use crate::ledger::MessageId;

/// Maximum number of unanswered publishes.
const WINDOW: usize = 150;

/// A publish on its way: its route, and what was known of the route at that time.
type Sent = (RouteKey, Option<(RouteTarget, u64)>);

pub(super) async fn live(amqp: Amqp, shared_model: Rc<RefCell<SharedModel>>) -> Result<(), Violation> {
    while !amqp.is_draining() {
        lasted(play(&amqp, &shared_model).await)?;
    }
    Ok(())
}

async fn play(amqp: &Amqp, shared_model: &RefCell<SharedModel>) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open_with_confirms(1).await?;
    let mut sent: BTreeMap<MessageId, Sent> = BTreeMap::new();
    loop {
        for (id, outcome) in channel.outcomes_so_far() {
            if let Some((route_key, before)) = sent.remove(&id) {
                judge(id, outcome, &route_key, before, &mut shared_model.borrow_mut())?;
            }
        }
        if amqp.is_draining() {
            return Ok(());
        }
        let ways = shared_model.borrow().routes();
        let free_slots = WINDOW.saturating_sub(sent.len()) as u64;
        for _ in 0..if ways.is_empty() { 0 } else { amqp.range(0, 4).min(free_slots) } {
            let route_key = ways[amqp.range(0, ways.len() as u64) as usize].clone();
            let before = shared_model.borrow().lookup(&route_key);
            let id = channel.publish(PublishTarget {
                exchange: &route_key.0,
                key: &route_key.1,
                mandatory: true,
                stays: false,
            });
            sent.insert(id, (route_key, before));
        }
        amqp.pause(amqp.range(0, 30_000)).await?;
    }
}

/// Compares the outcome of a publish with where its route has led since the message was sent.
fn judge(
    id: MessageId,
    outcome: Outcome,
    route_key: &RouteKey,
    before: Option<(RouteTarget, u64)>,
    shared_model: &mut SharedModel,
) -> Result<(), Stop> {
    let now = shared_model.lookup(route_key);
    let Some((leads, _)) = before.filter(|before| now.as_ref() == Some(before)) else { return Ok(()) };
    match (&leads, outcome) {
        (RouteTarget::To(queue), Outcome::Confirmed) => shared_model.stored(queue, id),
        (RouteTarget::Nowhere, Outcome::Returned) | (RouteTarget::Changing, _) => {}
        _ => {
            return Err(Stop::Broken(format!(
                "{id:?} to exchange '{}' with key '{}': {outcome:?}, and that leads {leads:?}",
                route_key.0, route_key.1
            )));
        }
    }
    Ok(())
}
