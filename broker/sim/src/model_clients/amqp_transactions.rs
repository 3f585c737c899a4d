//! A simulated client that tests AMQP transactions: it publishes and acknowledges messages in transactions that span
//! several queues.
//!
//! The client has these queues to itself.
//!
//! Each queue must have all messages that a commit publishes to it, or none of them, even if the connection is lost
//! before the answer. Nothing of a transaction that was not committed may be there. If a commit has acknowledged a
//! message, all queues must have what the same commit publishes.

use holdfast_amqp_codec::{FieldTable, Method};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::lasted;
use super::queue_model::{Limit, QueueModel};
use crate::Violation;
use crate::ledger::MessageId;

/// The channel with transactions.
const COMMITS_ON: u16 = 1;
/// The channel on which the messages in the queues are counted.
const COUNTS_ON: u16 = 2;
const PRECONDITION_FAILED: u16 = 406;

/// What is done in the open transaction. Queues are given by their places in the list of books.
#[derive(Default)]
struct OpenTransaction {
    published: Vec<(usize, MessageId)>,
    /// Delivery tags of settled messages, and whether these messages return to their queue.
    settled: Vec<(usize, u64, bool)>,
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut round = 0;
    while !amqp.is_draining() {
        round += 1;
        let model = |place: u64| {
            let mut model = QueueModel::new(format!("committed-{}-{round}-{place}", amqp.id()), amqp.id());
            model.is_committed = true;
            model.limit = amqp.chance(30).then(|| Limit { messages: amqp.range(1, 20) as u32, refuses: true });
            model
        };
        let mut books: Vec<QueueModel> = (0..amqp.range(2, 5)).map(model).collect();
        if !lasted(play(&amqp, &mut books).await)? {
            books.iter_mut().for_each(QueueModel::connection_lost);
        }
        drain(&amqp, &mut books).await?;
    }
    Ok(())
}

async fn play(amqp: &Amqp, books: &mut [QueueModel]) -> Result<(), Stop> {
    amqp.connected().await;
    let counts = amqp.open(COUNTS_ON).await?;
    for model in books.iter() {
        counts.call(&model.declaration()).await?;
    }
    let mut channel = amqp.open_with_transactions(COMMITS_ON).await?;
    for _ in 0..amqp.range(5, 30) {
        if amqp.is_draining() {
            break;
        }
        let open = fill(amqp, &channel, books).await?;
        let is_over = match amqp.range(0, 100) {
            0..65 => !commit(&channel, books, open).await?,
            65..85 => {
                channel.roll_back().await?;
                false
            }
            _ => {
                channel.close().await?;
                true
            }
        };
        if is_over {
            books.iter_mut().for_each(|model| model.channel_ended(COMMITS_ON));
            channel = amqp.open_with_transactions(COMMITS_ON).await?;
        }
        for model in books.iter() {
            let (messages, _) = counts.declare(&model.queue, true, FieldTable::default()).await?;
            model.counts("a declare", messages)?;
        }
    }
    channel.close().await?;
    books.iter_mut().for_each(|model| model.channel_ended(COMMITS_ON));
    counts.close().await
}

/// Takes messages, publishes others, and settles some of those that the channel holds.
async fn fill(amqp: &Amqp, channel: &Channel, books: &mut [QueueModel]) -> Result<OpenTransaction, Stop> {
    let mut open = OpenTransaction::default();
    for _ in 0..amqp.range(1, 8) {
        let place = amqp.range(0, books.len() as u64) as usize;
        let model = &mut books[place];
        if amqp.chance(50) {
            match channel.get(&model.queue, false).await? {
                Some(got) => model.on_delivery(&got, COMMITS_ON, false, true)?,
                None => model.is_empty()?,
            }
            continue;
        }
        for _ in 0..amqp.range(1, 6) {
            let to = PublishTarget { exchange: "", key: &model.queue, mandatory: true, stays: true };
            open.published.push((place, channel.publish(to)));
        }
    }
    for (place, model) in books.iter().enumerate() {
        // The last message stays unsettled. When it comes back after the loss of the connection, all others that were
        // not acknowledged are back, too (see `drain`).
        let held = model.held_on(COMMITS_ON);
        for delivery_tag in held.iter().rev().skip(1).copied().filter(|_| amqp.chance(60)) {
            let requeue = amqp.chance(30);
            channel.send(&match requeue {
                true => Method::BasicNack { delivery_tag, multiple: false, requeue },
                false => Method::BasicAck { delivery_tag, multiple: false },
            });
            open.settled.push((place, delivery_tag, requeue));
        }
    }
    Ok(open)
}

/// Commits the transaction. Returns false if a queue has no capacity for its messages. Then the other queues have
/// theirs, nothing is settled, and the channel is over.
async fn commit(channel: &Channel, books: &mut [QueueModel], open: OpenTransaction) -> Result<bool, Stop> {
    let mut is_accepted = true;
    for (place, model) in books.iter_mut().enumerate() {
        let ids = || open.published.iter().filter(|(to, _)| *to == place).map(|(_, id)| *id);
        match model.has_capacity_for(ids().count()) {
            true => ids().for_each(|id| model.sent(id)),
            false => is_accepted = false,
        }
    }
    if is_accepted {
        for (place, tag, is_returned) in open.settled {
            match is_returned {
                true => books[place].requeued(COMMITS_ON, &[tag]),
                false => books[place].settled(COMMITS_ON, &[tag]),
            }
        }
        channel.commit().await?;
    } else {
        channel.send(&Method::TxCommit {});
        channel.fails_with(PRECONDITION_FAILED).await?;
    }
    for model in books {
        model.committed();
        model.synced(COMMITS_ON);
    }
    Ok(is_accepted)
}

/// Takes all remaining messages, and deletes the queues. If the connection was lost during a commit, the first queue
/// tells whether the commit has acknowledged messages there. If it has, the other queues must have what it published.
async fn drain(amqp: &Amqp, books: &mut [QueueModel]) -> Result<(), Violation> {
    let Some((first, others)) = books.split_first_mut() else { return Ok(()) };
    let mut attempts = 1;
    while !lasted(first.drain(amqp).await)? {
        attempts += 1;
    }
    // If a message that the commit acknowledges has not come again, the commit was carried out. After a lost attempt,
    // that is not certain: the message may have been delivered on the lost connection, and returns to the queue later.
    if attempts == 1 && first.is_leaving(COMMITS_ON) {
        first.has_all_committed()?;
        others.iter_mut().for_each(QueueModel::committed);
    }
    for model in others {
        while !lasted(model.drain(amqp).await)? {}
    }
    Ok(())
}
