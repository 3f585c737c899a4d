//! Closes the channels of consumers that do not acknowledge in time (`x-consumer-timeout`, `consumer-timeout`). Their
//! messages return to the queues. A cluster that imitates RabbitMQ 4.3 releases the overdue messages and stops only the
//! consumer, if its client can be told so.
//!
//! Every message that a client holds counts from its delivery, even if its consumer has ended or the limit came later.
//! The times of deliveries are therefore recorded with and without a limit.

use std::collections::{BTreeMap, VecDeque};

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::ids::{ConsumerId, QueueId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Delivery, Outcome, QueueCommand, Span};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::Refusal;

use crate::clients::connections::session_state::Client;
use crate::clients::consumers::{Consumer, ConsumerContext, place_of};
use crate::clients::{Connections, Consumers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::raft_group_ids::group_of;

/// Deliveries within this fraction of the time limit share one record. A channel may therefore be closed up to 1/16 of
/// the limit too late.
const TOGETHER: u32 = 16;
/// The longest time that deliveries share a record when they are made. A short limit may come at any time.
const TOGETHER_AT_MOST: Duration = Duration::from_millis(100);
/// Records are tidied up only if there are at least this many.
const MANY: usize = 16;

/// A `basic.get` or an ended consumer whose client may still hold messages.
#[derive(Debug)]
struct UnackedHolder {
    id: ConsumerId,
    queue: QueueId,
    own_timeout_ms: Option<u64>,
    timeout: AckTimeout,
}

#[derive(Default)]
pub(in crate::clients) struct UnackedHolders {
    timed: Vec<UnackedHolder>,
    /// Those without a limit. They cost no time at a tick.
    others: Vec<UnackedHolder>,
    /// How many were left when they were last tidied up.
    kept: usize,
}

/// Deliveries `..=last`, sent between `first_at` and `last_at`.
#[derive(Debug)]
struct SentRange {
    last: u64,
    first_at: Instant,
    last_at: Instant,
}

/// The deliveries that a consumer must acknowledge in time, with the times when they were sent.
#[derive(Debug, Default)]
pub(crate) struct AckTimeout {
    /// 0 = no limit.
    limit_ms: u64,
    sent: VecDeque<SentRange>,
    /// Its client was told that a timeout has cancelled the consumer, so later timeouts need not close the channel.
    has_cancelled: bool,
}

/// A consumer or `basic.get` whose deliveries up to the number `through` have timed out.
struct Overdue {
    id: ConsumerId,
    queue: QueueId,
    through: u64,
    limit_ms: u64,
    has_cancelled: bool,
}

impl AckTimeout {
    pub(crate) fn limit_ms(&self) -> u64 {
        self.limit_ms
    }

    fn limit(&self) -> Duration {
        Duration::from_millis(self.limit_ms)
    }

    fn sent(&mut self, number: u64, now: Instant) {
        let together =
            if self.limit_ms == 0 { TOGETHER_AT_MOST } else { TOGETHER_AT_MOST.min(self.limit() / TOGETHER) };
        match self.sent.back_mut().filter(|sent| now.since(sent.first_at) < together) {
            Some(sent) => (sent.last, sent.last_at) = (number, now),
            None => self.sent.push_back(SentRange { last: number, first_at: now, last_at: now }),
        }
    }

    /// Before the records need more memory, drops those of acknowledged deliveries, and joins those that are close
    /// together for their age. Any limit is then still kept as exactly as [`TOGETHER`] says.
    fn tidy(&mut self, now: Instant, oldest: impl Fn() -> Option<u64>) {
        if self.sent.len() < MANY.max(self.sent.capacity()) {
            return;
        }
        // The last record stays, because its deliveries may still wait for the channel's prefetch.
        let oldest = oldest().or(self.sent.back().map(|sent| sent.last)).unwrap_or_default();
        let mut kept: VecDeque<SentRange> = VecDeque::new();
        for next in self.sent.drain(..).filter(|sent| sent.last >= oldest) {
            let is_close =
                |sent: &&mut SentRange| next.last_at.since(sent.first_at) <= now.since(next.last_at) / TOGETHER;
            match kept.back_mut().filter(is_close) {
                Some(sent) => (sent.last, sent.last_at) = (next.last, next.last_at),
                None => kept.push_back(next),
            }
        }
        kept.reserve(kept.len());
        self.sent = kept;
    }

    /// Tells whether the oldest unacknowledged delivery is overdue. `oldest` returns its number.
    fn is_over(&mut self, now: Instant, oldest: impl Fn() -> Option<u64>) -> bool {
        let limit = self.limit();
        while let Some(first) = self.sent.front().filter(|sent| now.since(sent.last_at) >= limit) {
            let is_late = oldest().is_some_and(|number| number <= first.last);
            planted_bug!(TimedOutAnyway => let is_late = true);
            if is_late {
                return true;
            }
            self.sent.pop_front();
        }
        false
    }

    /// Forgets the overdue deliveries, after [`AckTimeout::is_over`] has found some.
    fn take_overdue(&mut self, id: ConsumerId, queue: QueueId, now: Instant) -> Overdue {
        let count = self.sent.partition_point(|sent| now.since(sent.last_at) >= self.limit());
        let through = self.sent.drain(..count).next_back().map_or(0, |sent| sent.last);
        Overdue { id, queue, through, limit_ms: self.limit_ms, has_cancelled: self.has_cancelled }
    }
}

/// The time limit for messages of a queue: the consumer's own argument, or else that of the queue. 0 = no limit.
fn timeout_ms(queue: QueueId, own_timeout_ms: Option<u64>, metadata: Option<&MetaMachine>) -> u64 {
    let own_timeout_ms = own_timeout_ms.filter(|_| metadata.is_none_or(|meta| meta.has_consumer_timeouts(queue)));
    own_timeout_ms.or_else(|| metadata?.consumer_timeout_ms(queue)).unwrap_or_default()
}

impl Client {
    /// Records the time of a delivery to a consumer.
    pub(super) fn time_delivery(&mut self, Delivery { consumer: id, number, .. }: &Delivery, now: Instant) {
        let (_, channel) = place_of(id);
        let consumer = self.channels.get_mut(&channel).and_then(|open| open.consumers.get_mut(&id.number));
        if let Some(timeout) = consumer.and_then(|consumer| consumer.timeout.as_mut()) {
            timeout.tidy(now, || self.session.oldest_unacked(channel, id.number));
            timeout.sent(*number, now);
        }
    }
}

impl Consumers {
    /// Sets the time limit of a consumer.
    pub(super) fn set_timeout(&mut self, id: &ConsumerId, connections: &mut Connections, cluster: &Cluster) {
        let is_of_link = connections.endpoint(place_of(id).0).is_some_and(|it| it.caller.is_link());
        let Some(consumer) = connections.consumer_mut(id, cluster).filter(|consumer| !consumer.no_ack) else { return };
        // A link keeps its messages while its destination refuses them. Returning them would use up their delivery limit.
        let limit_ms =
            if is_of_link { 0 } else { timeout_ms(consumer.queue, consumer.own_timeout_ms, cluster.metadata()) };
        consumer.timeout.get_or_insert_default().limit_ms = limit_ms;
        match limit_ms {
            0 => self.timed.remove(id),
            _ => self.timed.set(*id, Instant(0)),
        }
    }

    /// Sets all time limits again after a change of the policies.
    pub(crate) fn set_timeouts(&mut self, connections: &mut Connections, cluster: &Cluster) {
        let of = |client: &crate::clients::connections::session_state::Client| {
            let ids = client.channels.iter().flat_map(|(channel, open)| {
                open.consumers.keys().map(|number| client.consumer_id(*channel, *number)).collect::<Vec<_>>()
            });
            ids.collect::<Vec<_>>()
        };
        let all: Vec<ConsumerId> = connections.connected.values().flat_map(of).collect();
        all.iter().for_each(|id| self.set_timeout(id, connections, cluster));
        let (timed, others) = (std::mem::take(&mut self.holders.timed), std::mem::take(&mut self.holders.others));
        for mut holder in timed.into_iter().chain(others) {
            holder.timeout.limit_ms = timeout_ms(holder.queue, holder.own_timeout_ms, cluster.metadata());
            self.add_holder(holder);
        }
    }

    /// Records the time of a message from `basic.get`.
    pub(in crate::clients) fn time_got(&mut self, delivery: &Delivery, cluster: &Cluster, cx: &Cx) {
        let sent = VecDeque::from([SentRange { last: delivery.number, first_at: cx.now, last_at: cx.now }]);
        let timeout =
            AckTimeout { limit_ms: timeout_ms(delivery.queue, None, cluster.metadata()), sent, has_cancelled: false };
        self.add_holder(UnackedHolder { id: delivery.consumer, queue: delivery.queue, own_timeout_ms: None, timeout });
    }

    /// Keeps the times of the deliveries of a consumer that has ended, since its client still has to acknowledge them.
    pub(super) fn time_ended(&mut self, id: ConsumerId, Consumer { queue, own_timeout_ms, timeout, .. }: Consumer) {
        if let Some(timeout) = timeout.filter(|timeout| !timeout.sent.is_empty()) {
            self.add_holder(UnackedHolder { id, queue, own_timeout_ms, timeout });
        }
    }

    fn add_holder(&mut self, holder: UnackedHolder) {
        match holder.timeout.limit_ms {
            0 => self.holders.others.push(holder),
            _ => self.holders.timed.push(holder),
        }
    }

    /// Forgets the holders without messages, each time that there are twice as many holders as after the last time.
    fn tidy_holders(&mut self, connections: &Connections) {
        let UnackedHolders { timed, others, kept } = &mut self.holders;
        if timed.len() + others.len() < MANY + 2 * *kept {
            return;
        }
        let mut holding = BTreeMap::new();
        let mut holds = |holder: &UnackedHolder| {
            let (conn, channel) = place_of(&holder.id);
            let Some(client) = connections.connected.get(&conn) else { return false };
            let numbers = holding.entry((conn, channel)).or_insert_with(|| client.session.holders(channel));
            // The answer to the latest `basic.get` may not have reached the session yet.
            let getting = client.channels.get(&channel).and_then(|open| open.getting);
            numbers.contains(&holder.id.number) || getting.is_some_and(|(.., number)| number == holder.id.number)
        };
        timed.retain(&mut holds);
        others.retain(&mut holds);
        *kept = timed.len() + others.len();
    }

    fn find_overdue(&mut self, connections: &mut Connections, cluster: &Cluster, cx: &Cx) -> Vec<Overdue> {
        self.tidy_holders(connections);
        let mut late = Vec::new();
        self.holders.timed.retain_mut(|UnackedHolder { id, queue, timeout, .. }| {
            let (conn, channel) = place_of(id);
            // The messages of a deleted queue cannot go back.
            let oldest = || {
                cluster.metadata()?.queue(*queue).filter(|_| id.boot() == cluster.local.boot())?;
                connections.connected.get(&conn)?.session.oldest_unacked(channel, id.number)
            };
            if timeout.is_over(cx.now, oldest) {
                late.push(timeout.take_overdue(*id, *queue, cx.now));
            }
            !timeout.sent.is_empty()
        });
        for id in self.timed.take_due(cx.now) {
            let (conn, channel) = place_of(&id);
            let Some(client) = connections.connected.get_mut(&conn).filter(|_| id.boot() == cluster.local.boot())
            else {
                continue;
            };
            let consumer = client.channels.get_mut(&channel).and_then(|open| open.consumers.get_mut(&id.number));
            let Some(Consumer { queue, timeout: Some(timeout), .. }) = consumer else { continue };
            let session = &client.session;
            if timeout.is_over(cx.now, || session.oldest_unacked(channel, id.number)) {
                late.push(timeout.take_overdue(id, *queue, cx.now));
            }
            let oldest = timeout.sent.front().map_or(cx.now, |sent| sent.last_at);
            self.timed.set(id, Instant(oldest.0.saturating_add(timeout.limit_ms.saturating_mul(1000))));
        }
        late
    }
}

impl ConsumerContext<'_> {
    pub(crate) fn tick_timeouts(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        for overdue in self.consumers.find_overdue(self.connections, cluster, cx) {
            let keeps_channel =
                cluster.rabbitmq_behaviour().timeouts_cancel_consumers && self.release_overdue(&overdue, cluster, cx);
            if !keeps_channel {
                acknowledged_too_late(&overdue.id, overdue.limit_ms, self.connections, cx);
            }
        }
    }

    /// Stops the consumer, and requeues its overdue messages without a failure. The session still accepts their
    /// acknowledgements, which have no effect. Returns false if only closing the channel can tell the client.
    fn release_overdue(&mut self, overdue: &Overdue, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let &Overdue { id, queue, through, has_cancelled, .. } = overdue;
        let Some(group) = cluster.metadata().and_then(|meta| group_of(meta, queue)) else { return false };
        let is_told = has_cancelled || self.stop_overdue_consumer(overdue, cluster, cx);
        let spans = vec![Span { first: 0, last: through }];
        self.commands.notify(
            group,
            QueueCommand::Settle { queue, consumer: id, spans, outcome: Outcome::Release },
            cluster,
        );
        is_told
    }

    fn stop_overdue_consumer(&mut self, overdue: &Overdue, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let &Overdue { id, queue, through, .. } = overdue;
        let (conn, channel) = place_of(&id);
        let Some(&mut super::Consumer { reserves_messages, .. }) = self.connections.consumer_mut(&id, cluster) else {
            return false;
        };
        let Some(client) = self.connections.connected.get_mut(&conn) else { return false };
        if client.session.needs().credit {
            // A consumer that only gives up its credit would stay the active one, or keep its message groups.
            let holds_others_up = reserves_messages
                || cluster.metadata().is_some_and(|meta| {
                    meta.grouping_of(queue).is_some() || meta.settings_of(queue).is_some_and(|(_, it)| it.single_active)
                });
            if !holds_others_up {
                client.session.deliveries_timed_out(channel, id.number, through);
                self.connections.touch(conn);
            }
            return !holds_others_up;
        }
        // The cancellation would delete an auto-delete queue, together with the overdue messages.
        let is_kept = cluster.metadata().and_then(|meta| meta.queue(queue)).is_some_and(|info| !info.auto_delete);
        if !is_kept || !client.session.continues_after_cancel(channel) {
            return false;
        }
        if let Some(timeout) = self.connections.consumer_mut(&id, cluster).and_then(|it| it.timeout.as_mut()) {
            timeout.has_cancelled = true;
        }
        self.end_consumer(id, cluster, cx);
        true
    }
}

fn acknowledged_too_late(id: &ConsumerId, limit_ms: u64, connections: &mut Connections, cx: &Cx) {
    let (conn, channel) = place_of(id);
    let Some(client) = connections.connected.get_mut(&conn) else { return };
    let text = format!(
        "delivery acknowledgement on channel {} timed out. Timeout value used: {limit_ms} ms. This timeout value can be \
             configured, see consumers doc guide to learn more",
        channel.number
    );
    client.session.close_channel(channel, Refusal::new(ReplyCode::PreconditionFailed, text), cx.now.0);
    connections.touch(conn);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_unacked_for_the_whole_limit_time_out() {
        let mut timeout = AckTimeout { limit_ms: 1_600, ..AckTimeout::default() };
        let at = |ms: u64| Instant(ms * 1000);
        (1..=400).for_each(|number| timeout.sent(number, at(number)));
        assert!(timeout.sent.len() <= 5, "what was sent within 100 ms is remembered together");
        assert!(!timeout.is_over(at(1_600), || Some(1)), "it was sent 1 ms after the beginning");
        assert!(timeout.is_over(at(1_701), || Some(1)));
        assert!(!timeout.is_over(at(1_701), || Some(250)) && !timeout.is_over(at(9_000), || None));
        assert!(timeout.sent.is_empty());
    }

    #[test]
    fn a_day_of_deliveries_takes_few_records_and_keeps_a_later_limit() {
        let at = |s: u64| Instant(s * 1_000_000);
        let (mut holds_all, mut holds_none) = (AckTimeout::default(), AckTimeout::default());
        for number in 1..=86_400 {
            holds_all.tidy(at(number), || Some(1));
            holds_none.tidy(at(number), || None);
            [&mut holds_all, &mut holds_none].into_iter().for_each(|timeout| timeout.sent(number, at(number)));
        }
        assert!(holds_all.sent.len() < 1_000 && holds_none.sent.len() <= MANY, "{}", holds_all.sent.len());
        holds_all.limit_ms = 3_200_000;
        assert!(holds_all.is_over(at(86_400), || Some(86_400 - 3_400)));
        assert!(!holds_all.is_over(at(86_400), || Some(86_400 - 3_199)));
    }
}
