//! An AMQP client for a drill's setup and checks, as opposed to its load. Each step has a time limit.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::StreamExt as _;
use holdfast_e2e::producers_and_consumers::{Endpoints, connect, within};
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicGetOptions, BasicNackOptions, BasicPublishOptions, BasicQosOptions,
    ConfirmSelectOptions, QueueDeclareOptions, QueueDeleteOptions, QueuePurgeOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settle {
    Ack,
    /// Returned to its place in the queue.
    GiveBack,
    /// Rejected for good.
    Refuse,
}

/// A member without a majority refuses a login only after 10 s, because the majority may return.
const REFUSED_WITHIN: Duration = Duration::from_secs(15);

/// Returns the message with which a member refuses a client.
///
/// # Errors
/// If it accepts the client, or does not answer.
pub async fn refusal(uri: &str) -> Result<String> {
    let attempt = Connection::connect(uri, ConnectionProperties::default());
    match tokio::time::timeout(REFUSED_WITHIN, attempt).await {
        Ok(Ok(_)) => anyhow::bail!("the client was accepted"),
        Ok(Err(error)) => Ok(error.to_string()),
        Err(_) => anyhow::bail!("no answer within {} s", REFUSED_WITHIN.as_secs()),
    }
}

/// A connection with one channel in confirm mode.
pub struct Client {
    /// Closed when the client is dropped.
    _connection: Connection,
    channel: Channel,
}

impl Client {
    /// Connects and logs in, preferably at member `preferred`.
    ///
    /// # Errors
    /// If no member answers.
    pub async fn connect(endpoints: &Endpoints, preferred: usize) -> Result<Self> {
        let connection = connect(endpoints, preferred).await?;
        let channel = within("channel.open", connection.create_channel()).await?;
        within("confirm.select", channel.confirm_select(ConfirmSelectOptions::default())).await?;
        Ok(Self { _connection: connection, channel })
    }

    /// Declares a durable queue.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn declare(&self, queue: &str) -> Result<()> {
        let declare = self.channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), FieldTable::default());
        within("queue.declare", declare).await.map(|_| ())
    }

    /// Declares a durable queue. A message that a consumer rejects, or that consumers give back to the queue more than
    /// `limit` times, goes to the queue `to`.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn declare_with_dead_letters(&self, queue: &str, to: &str, limit: u32) -> Result<()> {
        let mut arguments = FieldTable::default();
        let text = |text: &str| AMQPValue::LongString(text.into());
        arguments.insert("x-dead-letter-exchange".into(), text(""));
        arguments.insert("x-dead-letter-routing-key".into(), text(to));
        arguments.insert("x-dead-letter-strategy".into(), text("at-least-once"));
        arguments.insert("x-delivery-limit".into(), AMQPValue::LongUInt(limit));
        let declare = self.channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments);
        within("queue.declare", declare).await.map(|_| ())
    }

    /// Consumes messages until none has arrived for `silence`, and settles each as `verdict` decides by its body.
    /// Returns how often each message arrived.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn settle_all(
        &self,
        queue: &str,
        silence: Duration,
        verdict: impl Fn(&str) -> Settle,
    ) -> Result<BTreeMap<String, u32>> {
        within("basic.qos", self.channel.basic_qos(100, BasicQosOptions::default())).await?;
        let (options, arguments) = (BasicConsumeOptions::default(), FieldTable::default());
        let tag = format!("settles-{queue}");
        let consume = self.channel.basic_consume(queue.into(), tag.as_str().into(), options, arguments);
        let mut deliveries = within("basic.consume", consume).await?;
        let mut seen = BTreeMap::new();
        while let Ok(next) = tokio::time::timeout(silence, deliveries.next()).await {
            let delivery = next.context("the consumer was cancelled")??;
            let body = String::from_utf8_lossy(&delivery.data).into_owned();
            let settled = match verdict(&body) {
                Settle::Ack => delivery.ack(BasicAckOptions::default()).await,
                Settle::GiveBack => delivery.nack(BasicNackOptions { multiple: false, requeue: true }).await,
                Settle::Refuse => delivery.nack(BasicNackOptions { multiple: false, requeue: false }).await,
            };
            settled.context("basic.ack")?;
            *seen.entry(body).or_default() += 1;
        }
        Ok(seen)
    }

    /// Publishes `count` small messages, and waits for their confirms.
    ///
    /// # Errors
    /// If the broker refuses, or does not confirm.
    pub async fn publish(&self, queue: &str, count: u64) -> Result<()> {
        let mut confirms = Vec::new();
        for number in 0..count {
            let body = number.to_string();
            let properties = BasicProperties::default().with_delivery_mode(2);
            let options = BasicPublishOptions::default();
            let publish = self.channel.basic_publish("".into(), queue.into(), options, body.as_bytes(), properties);
            confirms.push(within("basic.publish", publish).await?);
        }
        for confirm in confirms {
            let confirmed = tokio::time::timeout(Duration::from_secs(10), confirm).await;
            anyhow::ensure!(confirmed.context("no confirm within 10 s")??.is_ack(), "a message was refused");
        }
        Ok(())
    }

    /// Gets and acknowledges up to `count` messages, and returns their number. Each answer proves that the earlier
    /// acknowledgements are durable. Only the last acknowledgement may still be lost.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn take(&mut self, count: u64, queue: &str) -> Result<u64> {
        for taken in 0..count {
            let get = self.channel.basic_get(queue.into(), BasicGetOptions::default());
            let Some(message) = within("basic.get", get).await? else { return Ok(taken) };
            let ack = async { message.ack(BasicAckOptions::default()).await.map(|_| ()) };
            within("basic.ack", ack).await?;
        }
        Ok(count)
    }

    /// Gets the first message of a queue, and returns it to its place.
    ///
    /// # Errors
    /// If the broker refuses or does not reply, or the queue is empty.
    pub async fn peek(&self, queue: &str) -> Result<()> {
        let get = self.channel.basic_get(queue.into(), BasicGetOptions::default());
        let message = within("basic.get", get).await?.with_context(|| format!("{queue} has no message"))?;
        let give_back = async { message.nack(BasicNackOptions { multiple: false, requeue: true }).await.map(|_| ()) };
        within("basic.nack", give_back).await
    }

    /// Consumes with this prefetch, but acknowledges nothing. Returns how many messages came until there was none for
    /// two seconds. The client holds them until it is dropped.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn hold(&self, queue: &str, prefetch: u16) -> Result<u64> {
        within("basic.qos", self.channel.basic_qos(prefetch, BasicQosOptions::default())).await?;
        let (options, arguments) = (BasicConsumeOptions::default(), FieldTable::default());
        let consume = self.channel.basic_consume(queue.into(), "".into(), options, arguments);
        let mut deliveries = within("basic.consume", consume).await?;
        let mut held = 0;
        while let Ok(next) = tokio::time::timeout(Duration::from_secs(2), deliveries.next()).await {
            next.context("the consumer was cancelled")??;
            held += 1;
        }
        Ok(held)
    }

    /// Purges a queue. Returns the number of purged messages.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn purge(&self, queue: &str) -> Result<u64> {
        within("queue.purge", self.channel.queue_purge(queue.into(), QueuePurgeOptions::default())).await.map(u64::from)
    }

    /// Deletes a queue.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn delete(&self, queue: &str) -> Result<()> {
        within("queue.delete", self.channel.queue_delete(queue.into(), QueueDeleteOptions::default())).await.map(|_| ())
    }
}
