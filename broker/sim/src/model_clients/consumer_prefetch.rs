//! Checks that the only consumer of a queue receives as many messages as its prefetch allows, in order, and no more.

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};

use super::amqp_api::{Amqp, Channel, Stop, declare};
use super::queue_model::QueueModel;
use super::queue_operations::{count, publish, purge, settle};

/// The channel of the consumer.
const CONSUMES_ON: u16 = 2;
/// The prefetch limits to choose from; 0 means no limit. If the limit is 0 or above 64, the queue also needs credit
/// from the gateway for each message that it sends.
const PREFETCHES: [u16; 10] = [0, 0, 1, 2, 5, 20, 64, 65, 100, 300];

/// The options of the consumer.
#[derive(Clone, Copy)]
struct ConsumerOptions {
    prefetch: u16,
    /// Whether the prefetch applies to the whole channel.
    is_shared: bool,
    no_ack: bool,
}

impl ConsumerOptions {
    fn has_credit(self, model: &QueueModel) -> bool {
        self.no_ack || self.prefetch == 0 || model.held_on(CONSUMES_ON).len() < usize::from(self.prefetch)
    }
}

/// Consumes for a while, and then ends the consumer in one of the possible ways. `main` is the channel for everything
/// else.
pub(super) async fn play(amqp: &Amqp, main: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    let prefetch = amqp.pick(&PREFETCHES);
    let mut style = ConsumerOptions { prefetch, is_shared: prefetch > 0 && amqp.chance(25), no_ack: amqp.chance(25) };
    if amqp.chance(40) {
        publish(amqp, main, model, amqp.range(20, 200), true).await?;
    }
    let channel = amqp.open(CONSUMES_ON).await?;
    channel.sync(prefetch, style.is_shared).await?;
    model.is_poured_out = style.no_ack;
    let consumer = channel.consume(&model.queue, style.no_ack).await?;
    for round in 0..amqp.range(1, 10) {
        // With a shared prefetch, the order cannot be checked: the gateway keeps messages that the consumer may not
        // take yet, and delivers them before those that were returned to the queue. With priorities, only the first
        // round can be checked: later, the consumer may receive a message before one with a higher priority is
        // published.
        let in_order = !style.is_shared && (model.max_priority == 0 || round == 0);
        take(&channel, style, model, in_order).await?;
        if !style.is_shared {
            // This cannot be checked if the whole channel shares the prefetch: then the queue sends more messages than
            // the consumer may take. They wait in the gateway, and the queue does not count them.
            count(main, model, 1).await?;
        }
        if let Some(got) = channel.next_so_far() {
            let prefetch = style.prefetch;
            return Err(Stop::Broken(format!("queue {}: {got:?} came beyond the prefetch {prefetch}", model.queue)));
        }
        match amqp.range(0, 100) {
            0..30 => publish(amqp, main, model, amqp.range(1, 10), false).await?,
            30..85 => settle(amqp, &channel, CONSUMES_ON, model),
            85..90 if !style.is_shared => purge(main, model).await?,
            85..95 if style.is_shared => {
                style.prefetch = amqp.range(1, 100) as u16;
                channel.sync(style.prefetch, true).await?;
            }
            _ => amqp.pause(amqp.range(0, 1_500_000)).await?,
        }
    }
    take(&channel, style, model, !style.is_shared && model.max_priority == 0).await?;
    end(amqp, &channel, consumer, model).await?;
    model.is_poured_out = false;
    Ok(())
}

/// Takes the messages that the consumer must receive now.
async fn take(channel: &Channel, style: ConsumerOptions, model: &mut QueueModel, in_order: bool) -> Result<(), Stop> {
    while style.has_credit(model) && model.ready() > 0 {
        let got = channel.next().await?;
        model.on_delivery(&got, CONSUMES_ON, style.no_ack, in_order)?;
    }
    Ok(())
}

async fn end(amqp: &Amqp, channel: &Channel, consumer: ShortStr, model: &mut QueueModel) -> Result<(), Stop> {
    match amqp.range(0, 3) {
        0 => {
            channel.cancel(consumer).await?;
            model.is_poured_out = false;
            model.synced(CONSUMES_ON);
            // After the cancel, the channel still holds the unacknowledged messages, and can acknowledge them.
            let held = model.held_on(CONSUMES_ON);
            if let Some(tag) = held.last() {
                channel.send(&Method::BasicAck { delivery_tag: *tag, multiple: true });
                model.settled(CONSUMES_ON, &held);
            }
            channel.close().await?;
        }
        1 => channel.close().await?,
        _ => {
            channel.send(&declare("absent", true, FieldTable::default()));
            channel.fails_with(404).await?;
        }
    }
    model.synced(CONSUMES_ON);
    model.channel_ended(CONSUMES_ON);
    Ok(())
}
