//! A simulated client that checks the broker's timeout for unacknowledged messages (`x-consumer-timeout`). It runs two
//! consumers on one queue.
//!
//! The first one never acknowledges: its channel must be closed, and its messages go to the second one. The second one
//! always acknowledges in time, so its channel must stay open.

use std::cell::RefCell;
use std::rc::Rc;

use holdfast_amqp_codec::{FieldTable, FieldValue, Method};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::Outcome;
use super::lasted;
use super::queue_model::QueueModel;
use super::shared_routing_model::SharedModel;
use crate::Violation;

const NEVER_ACKS_ON: u16 = 2;
const ACKS_ON: u16 = 3;
const MS_US: u64 = 1_000;
const PRECONDITION_FAILED: u16 = 406;
/// The time between the sending of a message and its arrival.
const TRAVELS_US: u64 = 2 * MS_US;

pub(super) async fn live(amqp: Amqp, shared_model: Rc<RefCell<SharedModel>>) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let mut model = QueueModel::new(format!("timed-{}-{names}", amqp.id()), amqp.id());
        if !lasted(play(&amqp, &mut model, &shared_model).await)? {
            model.connection_lost();
        }
        while !lasted(model.drain(&amqp).await)? {}
    }
    Ok(())
}

async fn play(amqp: &Amqp, model: &mut QueueModel, shared_model: &RefCell<SharedModel>) -> Result<(), Stop> {
    amqp.connected().await;
    let main = amqp.open_with_confirms(1).await?;
    main.call(&model.declaration()).await?;
    publish(amqp, &main, model).await?;
    let limit_us = amqp.range(300, 2_000) * MS_US;
    let late = begin(amqp, NEVER_ACKS_ON, amqp.range(1, 5) as u16, limit_us, model).await?;
    let got = late.next().await?;
    let since_us = amqp.now_us();
    model.on_delivery(&got, NEVER_ACKS_ON, false, true)?;
    let prompt = begin(amqp, ACKS_ON, amqp.range(1, 20) as u16, limit_us, model).await?;
    let (mut is_late_open, mut is_prompt_open) = (true, true);
    while is_prompt_open && (is_late_open || model.ready() > 0) {
        while is_late_open && let Some(got) = late.next_so_far() {
            model.on_delivery(&got, NEVER_ACKS_ON, false, false)?;
        }
        if is_late_open && is_timed_out(&late)? {
            if amqp.now_us() + TRAVELS_US < since_us + limit_us {
                return Err(Stop::Broken(format!("queue {}: a consumer had less than {limit_us} us", model.queue)));
            }
            is_late_open = false;
            model.channel_ended(NEVER_ACKS_ON);
        }
        let mut last = None;
        while let Some(got) = prompt.next_so_far() {
            model.on_delivery(&got, ACKS_ON, false, false)?;
            last = Some(got.tag);
        }
        let from_us = amqp.now_us();
        amqp.set_waiting_for(format!("the end of a consumer of queue {} that never acknowledges", model.queue));
        // A message that arrives during this pause is acknowledged after the following pause. Both pauses together are
        // shorter than the time limit.
        amqp.pause(amqp.range(0, limit_us * 3 / 8)).await?;
        if is_timed_out(&prompt)? {
            if !shared_model.borrow().was_paused(from_us.saturating_sub(limit_us)) {
                return Err(Stop::Broken(format!(
                    "queue {}: a consumer that acknowledged in time is closed",
                    model.queue
                )));
            }
            is_prompt_open = false;
        } else if let Some(delivery_tag) = last {
            let held = model.held_on(ACKS_ON);
            prompt.send(&Method::BasicAck { delivery_tag, multiple: true });
            model.settled(ACKS_ON, &held);
        }
    }
    if is_prompt_open {
        prompt.close().await?;
        model.synced(ACKS_ON);
    }
    model.channel_ended(ACKS_ON);
    if is_late_open {
        late.close().await?;
        model.channel_ended(NEVER_ACKS_ON);
    }
    main.close().await
}

async fn publish(amqp: &Amqp, main: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    for _ in 0..amqp.range(1, 30) {
        model.sent(main.publish(PublishTarget { exchange: "", key: &model.queue, mandatory: true, stays: true }));
    }
    for (id, outcome) in main.outcomes().await? {
        if outcome != Outcome::Confirmed {
            return Err(Stop::Broken(format!("{id:?} to queue {}: {outcome:?}", model.queue)));
        }
    }
    model.all_stored();
    Ok(())
}

async fn begin(amqp: &Amqp, number: u16, prefetch: u16, limit_us: u64, model: &QueueModel) -> Result<Channel, Stop> {
    let channel = amqp.open(number).await?;
    channel.sync(prefetch, false).await?;
    let limit = ("x-consumer-timeout", FieldValue::I64((limit_us / MS_US) as i64));
    channel.consume_with(&model.queue, false, FieldTable::from_entries([limit]).unwrap_or_default()).await?;
    Ok(channel)
}

/// True if the broker has closed the channel because messages were not acknowledged in time.
fn is_timed_out(channel: &Channel) -> Result<bool, Stop> {
    match channel.failure() {
        None => Ok(false),
        Some((PRECONDITION_FAILED, text)) if text.contains("timed out") => Ok(true),
        Some((code, text)) => Err(Stop::Broken(format!("a channel was closed with {code}: {text}"))),
    }
}
