//! Publishes along routes that other clients create and remove. While a route leads to a queue, published messages are
//! stored. While it leads to no queue, they are returned. Only for messages under way during a change are both outcomes
//! allowed.
//!
//! The client goes on publishing while its member is paused. When the member resumes, it must not route the waiting
//! messages by an outdated view of the metadata.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::amqp::{Amqp, Stop, To};
use super::board::{Board, Leads, Way};
use super::lasted;
use super::wire::Outcome;
use crate::Violation;
use crate::ledger::MessageId;

/// Maximum number of unanswered publishes.
const WINDOW: usize = 150;

/// A publish on its way: its route, and what was known of the route at that time.
type Sent = (Way, Option<(Leads, u64)>);

pub(super) async fn live(amqp: Amqp, board: Rc<RefCell<Board>>) -> Result<(), Violation> {
    while !amqp.is_draining() {
        lasted(play(&amqp, &board).await)?;
    }
    Ok(())
}

async fn play(amqp: &Amqp, board: &RefCell<Board>) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open_with_confirms(1).await?;
    let mut sent: BTreeMap<MessageId, Sent> = BTreeMap::new();
    loop {
        for (id, outcome) in channel.outcomes_so_far() {
            if let Some((way, before)) = sent.remove(&id) {
                judge(id, outcome, &way, before, &mut board.borrow_mut())?;
            }
        }
        if amqp.is_draining() {
            return Ok(());
        }
        let ways = board.borrow().ways();
        let room = WINDOW.saturating_sub(sent.len()) as u64;
        for _ in 0..if ways.is_empty() { 0 } else { amqp.range(0, 4).min(room) } {
            let way = ways[amqp.range(0, ways.len() as u64) as usize].clone();
            let before = board.borrow().look(&way);
            let id = channel.publish(To { exchange: &way.0, key: &way.1, mandatory: true, stays: false });
            sent.insert(id, (way, before));
        }
        amqp.pause(amqp.range(0, 30_000)).await?;
    }
}

/// Compares the outcome of a publish with where its route has led since the message was sent.
fn judge(
    id: MessageId,
    outcome: Outcome,
    way: &Way,
    before: Option<(Leads, u64)>,
    board: &mut Board,
) -> Result<(), Stop> {
    let now = board.look(way);
    let Some((leads, _)) = before.filter(|before| now.as_ref() == Some(before)) else { return Ok(()) };
    match (&leads, outcome) {
        (Leads::To(queue), Outcome::Confirmed) => board.stored(queue, id),
        (Leads::Nowhere, Outcome::Returned) | (Leads::Changing, _) => {}
        _ => {
            return Err(Stop::Broken(format!(
                "{id:?} to exchange '{}' with key '{}': {outcome:?}, and that leads {leads:?}",
                way.0, way.1
            )));
        }
    }
    Ok(())
}
