//! A simulated client that checks a channel-wide prefetch limit by consuming from several queues on one channel.
//!
//! Together its consumers must not receive more than the limit allows, and every message of every queue must be
//! delivered eventually.

use holdfast_amqp_codec::{FieldTable, Method};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::lasted;
use super::queue_model::QueueModel;
use crate::Violation;

/// The channel of the consumers.
const CONSUMES_ON: u16 = 2;

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut round = 0;
    while !amqp.is_draining() {
        round += 1;
        let name = |queue: u64| format!("shared-{}-{round}-{queue}", amqp.id());
        let mut books: Vec<QueueModel> =
            (0..amqp.range(1, 4)).map(|queue| QueueModel::new(name(queue), amqp.id())).collect();
        if !lasted(play(&amqp, &mut books).await)? {
            books.iter_mut().for_each(QueueModel::connection_lost);
        }
        for book in &mut books {
            while !lasted(book.drain(&amqp).await)? {}
        }
    }
    Ok(())
}

async fn play(amqp: &Amqp, books: &mut [QueueModel]) -> Result<(), Stop> {
    amqp.connected().await;
    let main = amqp.open_with_confirms(1).await?;
    for book in books.iter() {
        main.declare(&book.queue, false, FieldTable::default()).await?;
    }
    let prefetch = amqp.range(1, 30) as u16;
    let channel = amqp.open(CONSUMES_ON).await?;
    channel.sync(prefetch, true).await?;
    for book in books.iter() {
        for _ in 0..amqp.range(1, 3) {
            channel.consume(&book.queue, false).await?;
        }
    }
    for _ in 0..amqp.range(1, 6) {
        publish(amqp, &main, books).await?;
        take_all(amqp, &channel, usize::from(prefetch), books).await?;
        if amqp.is_draining() {
            break;
        }
    }
    channel.close().await?;
    main.close().await
}

async fn publish(amqp: &Amqp, main: &Channel, books: &mut [QueueModel]) -> Result<(), Stop> {
    for _ in 0..amqp.range(1, 80) {
        let at = amqp.range(0, books.len() as u64) as usize;
        let to = PublishTarget { exchange: "", key: &books[at].queue, mandatory: true, stays: false };
        let id = main.publish(to);
        books[at].sent(id);
    }
    main.outcomes().await?;
    books.iter_mut().for_each(|book| drop(book.all_stored()));
    Ok(())
}

/// Takes and settles messages until none is left.
async fn take_all(amqp: &Amqp, channel: &Channel, prefetch: usize, books: &mut [QueueModel]) -> Result<(), Stop> {
    loop {
        let held: usize = books.iter().map(|book| book.held_on(CONSUMES_ON).len()).sum();
        let waiting: u32 = books.iter().map(QueueModel::ready).sum();
        if held == 0 && waiting == 0 {
            channel.sync(prefetch as u16, true).await?;
            books.iter_mut().for_each(|book| book.synced(CONSUMES_ON));
            return Ok(());
        }
        if waiting > 0 && held < prefetch {
            let got = channel.next().await?;
            let Some(book) = books.iter_mut().find(|book| book.knows(&got)) else {
                return Err(Stop::Broken(format!("{got:?} came, which is gone for good")));
            };
            book.on_delivery(&got, CONSUMES_ON, false, false)?;
            continue;
        }
        if let Some(got) = channel.next_so_far() {
            return Err(Stop::Broken(format!("{got:?} came beyond the shared prefetch {prefetch}")));
        }
        settle_one(amqp, channel, books);
    }
}

fn settle_one(amqp: &Amqp, channel: &Channel, books: &mut [QueueModel]) {
    let held = |(at, book): (usize, &QueueModel)| book.held_on(CONSUMES_ON).into_iter().map(move |tag| (at, tag));
    let all: Vec<(usize, u64)> = books.iter().enumerate().flat_map(held).collect();
    let (at, tag) = all[amqp.range(0, all.len() as u64) as usize];
    if amqp.chance(85) {
        channel.ack(tag);
        books[at].settled(CONSUMES_ON, &[tag]);
    } else {
        channel.send(&Method::BasicNack { delivery_tag: tag, multiple: false, requeue: true });
        books[at].requeued(CONSUMES_ON, &[tag]);
    }
}
