//! Management API routes that browse, move and delete the messages in a queue.
//!
//! Browsing does not consume messages, and deleting affects only the selected ones. Messages can move to another queue
//! or exchange, or from a dead-letter queue back to their original queue.
//!
//! A moved message is removed from its queue only after its copy is stored, so no message is lost. If this process ends
//! between the two steps, the message is in both queues. A move stops at a target queue's length limit, whatever that
//! queue does with the messages of publishers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use holdfast_amqp_codec::{FieldTable, Method, Properties, ShortStr};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{MoveRoute, WaitingMessage};
use holdfast_machines::LastDeath;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{QueueInfo, QueueOperation, TOPICS_EXCHANGE};
use holdfast_machines::queue::Grouping;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::messages::amqp_session::{AmqpSession, Content, short};
use crate::messages::message_group_order::{MessageGroup, MessageGroupOrder, rounds};
use crate::messages::move_in_batches::{Destination, PublishOutcome, UnackedMessage};
use crate::messages::moved_message_routing::{self, Mover};
use crate::messages::publish_get_purge::{payload_of, properties_json};
use crate::messages::select_by_id::{SelectedMessages, id_of, without_count};
use crate::messages::target_capacity::{Demand, NextPart, TargetCapacity};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::QueryParams;
use crate::{ApiResult, Management, Shared, json as answer, parse};

/// Maximum number of messages that are taken in one batch and moved.
const TOGETHER: u16 = 500;
/// After a batch with more bytes than this, the next batch has fewer messages, since this process keeps a whole batch
/// in memory.
const LARGE_BATCH_BYTES: usize = 1 << 20;
/// A request ends after this time, even if messages are left. `done` in the answer is then false, and the caller can
/// send the request again.
const RESPOND_AFTER: Duration = Duration::from_secs(15);

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/queues/{vhost}/{name}/messages", get(messages))
        .route("/holdfast/queues/{vhost}/{name}/move", post(move_messages))
        .route("/holdfast/queues/{vhost}/{name}/delete-messages", post(delete_messages))
}

async fn messages(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    let number = |key: &str, default: u64| match query.get(key) {
        None => Ok(default),
        Some(text) => text.parse().map_err(|_| Refusal::bad(format!("`{key}` must be a number"))),
    };
    let (skip, count) = (number("skip", 0)?, number("count", 20)?);
    let action = manage::Messages { vhost, name, user: caller.identity, skip, count };
    let waiting = management.ask(action).await?;
    answer(Json::Array(waiting.iter().map(waiting_json).collect()))
}

pub(super) fn waiting_json(waiting: &WaitingMessage) -> Json {
    let message = &waiting.message;
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let (exchange, routing_key) = (text(&message.exchange), text(&message.routing_key));
    let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
    let (payload, encoding) = payload_of(&message.body, None, true);
    json!({
        "id": id_of(waiting.at, &exchange, &routing_key, &properties, waiting.body_bytes, &message.body),
        "exchange": exchange,
        "routing_key": routing_key,
        "properties": properties_json(&properties),
        "payload": payload,
        "payload_encoding": encoding,
        "payload_bytes": waiting.body_bytes,
        "delivery_count": waiting.delivery_count,
        "expires_in_ms": waiting.expires_in_ms,
        "rests_for_ms": waiting.rests_for_ms,
    })
}

/// The body of a move. Exactly one destination is named.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct MoveBody {
    /// A queue of the same virtual host.
    to_queue: Option<String>,
    /// Whether messages keep their exchange and routing key in `to_queue`. Default: in a stream, where keys name message
    /// groups, and those of `amq.topic`.
    keep_routing_key: Option<bool>,
    to_exchange: Option<String>,
    /// The routing key for `to_exchange`. Without it, each message keeps its own routing key.
    routing_key: Option<String>,
    /// Each message goes back to the queue that last dead-lettered it.
    to_origin: bool,
    /// Maximum number of messages to move. Without it, all messages that are in the queue when the request begins are
    /// moved.
    count: Option<u64>,
    /// Moves only messages that were last dead-lettered by this queue.
    died_in: Option<String>,
    /// Moves only messages that were last dead-lettered for this reason: `rejected`, `expired`, `maxlen`,
    /// `delivery_limit`.
    reason: Option<String>,
    /// Moves only these messages.
    #[serde(deserialize_with = "SelectedMessages::unless_missing")]
    messages: Option<SelectedMessages>,
}

/// The body of a deletion.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct DeleteBody {
    messages: SelectedMessages,
}

/// What a request does with messages of a queue.
enum MessageOperation {
    Move(MoveBody),
    Delete(SelectedMessages),
}

/// What becomes of a message that was taken from its queue.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// It goes back, since it only was in front of a chosen message.
    Passes,
    /// It goes back, since the filters exclude it or `to_origin` finds no queue that has dead-lettered it.
    Stays,
    Moves(Destination),
    /// It goes to this queue alone, and has this address there.
    MovesInto {
        queue: String,
        address: Destination,
    },
    IsDeleted,
}

impl MessageOperation {
    /// The messages that the request names by their ids and that were not found yet. Without ids it is `None`.
    fn chosen(&mut self) -> Option<&mut SelectedMessages> {
        match self {
            Self::Move(wanted) => wanted.messages.as_mut(),
            Self::Delete(chosen) => Some(chosen),
        }
    }

    fn missing(&mut self) -> Option<u64> {
        self.chosen().map(|chosen| chosen.missing())
    }

    fn step(&mut self, taken: &UnackedMessage) -> Step {
        let UnackedMessage { place, exchange, routing_key, content, .. } = taken;
        let Content { properties, body } = content;
        if let Some(chosen) = self.chosen() {
            let id = |place| id_of(place, exchange, &routing_key.to_string(), properties, body.len() as u64, body);
            if !place.is_some_and(|place| chosen.find(place, || id(place))) {
                return Step::Passes;
            }
        }
        match self {
            Self::Delete(_) => Step::IsDeleted,
            Self::Move(wanted) => {
                let headers = properties.headers().ok().flatten().unwrap_or_default();
                let Some(destination) = wanted.destination(routing_key, &headers) else { return Step::Stays };
                let queue = destination.routing_key.to_string();
                match wanted.address_in(&queue, taken, &headers).filter(|_| destination.exchange.is_empty()) {
                    Some(address) => Step::MovesInto { queue, address },
                    None => Step::Moves(destination),
                }
            }
        }
    }
}

impl MoveBody {
    fn check(&self, queue: &str) -> Result<(), Refusal> {
        let named = [self.to_queue.is_some(), self.to_exchange.is_some(), self.to_origin];
        if named.into_iter().filter(|is_named| *is_named).count() != 1 {
            return Err(Refusal::bad("name one destination: `to_queue`, `to_exchange` or `to_origin`"));
        }
        if self.keep_routing_key.is_some() && self.to_queue.is_none() {
            return Err(Refusal::bad("`keep_routing_key` needs `to_queue`"));
        }
        self.to_queue.iter().chain(&self.routing_key).try_for_each(|name| short(name).map(drop))?;
        match self.to_queue.as_deref() == Some(queue) {
            true => Err(Refusal::bad("the messages are in that queue already")),
            false => Ok(()),
        }
    }

    /// `None` if the message gets the queue's name as its key.
    fn address_in(&self, queue: &str, taken: &UnackedMessage, headers: &FieldTable) -> Option<Destination> {
        let UnackedMessage { exchange, routing_key, .. } = taken;
        let keeps = self.to_queue.is_some() && self.keep_routing_key.unwrap_or(exchange == TOPICS_EXCHANGE);
        // With the default exchange, the key only names the queue that the message leaves.
        let own = (keeps && !exchange.is_empty())
            .then(|| Destination { exchange: exchange.clone(), routing_key: routing_key.clone() });
        moved_message_routing::for_mqtt(queue, taken, headers).or(own)
    }

    /// Returns where the message goes, or `None` if it stays.
    fn destination(&self, routing_key: &ShortStr, headers: &FieldTable) -> Option<Destination> {
        let death = LastDeath::in_headers(headers);
        let is_meant =
            |wanted: &Option<String>, known: Option<&String>| wanted.as_ref().is_none_or(|it| Some(it) == known);
        if !is_meant(&self.died_in, death.as_ref().map(|death| &death.queue))
            || !is_meant(&self.reason, death.as_ref().map(|death| &death.reason))
        {
            return None;
        }
        let to_queue = self.to_queue.clone().or_else(|| death.filter(|_| self.to_origin).map(|death| death.queue));
        match (&self.to_exchange, to_queue) {
            (Some(exchange), _) => {
                let routing_key = self.routing_key.as_deref().map_or_else(|| routing_key.clone(), ShortStr::truncated);
                Some(Destination { exchange: exchange.clone(), routing_key })
            }
            (None, Some(queue)) => {
                Some(Destination { exchange: String::new(), routing_key: ShortStr::new(queue).ok()? })
            }
            (None, None) => None,
        }
    }
}

/// What a request has done so far.
#[derive(Default)]
struct Progress {
    /// Messages that were moved or deleted.
    gone: u64,
    /// Messages that stay in their queue, see [`Step::Stays`].
    kept: u64,
    /// Messages without a route, and those behind them in their message groups.
    unroutable: u64,
    order: MessageGroupOrder,
    /// A queue did not take a message, so the move ends.
    is_refused: bool,
    /// That queue, if it is known.
    full_queue: Option<QueueId>,
    /// Whether nothing is left to do. If not, the time has run out.
    is_done: bool,
}

async fn move_messages(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let mut wanted: MoveBody = parse(&body)?;
    wanted.check(&name)?;
    let queue = Queue { management: &management, caller: &caller, vhost: &vhost, name: &name };
    let groups_by_key = |info: &QueueInfo| Grouping::is_by_routing_key(&info.arguments);
    if let Some(target) = wanted.to_queue.as_deref().map(|name| Queue { name, ..queue })
        && (target.is(|info| info.is_stream() || groups_by_key(info)).await? || queue.is(groups_by_key).await?)
    {
        wanted.keep_routing_key.get_or_insert(true);
    }
    let mut operation = MessageOperation::Move(wanted);
    if operation.chosen().is_none() {
        queue.check_groups_are_whole().await?;
    }
    let Progress { gone, kept, unroutable, is_done, .. } = queue.carry_out(&mut operation).await?;
    let mut json = json!({ "moved": gone, "kept": kept, "unroutable": unroutable, "done": is_done });
    if let Some(missing) = operation.missing() {
        json["missing"] = json!(missing);
    }
    answer(json)
}

/// Deletes messages without dead-lettering them, as a purge does.
async fn delete_messages(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let DeleteBody { messages } = parse(&body)?;
    let mut operation = MessageOperation::Delete(messages);
    let queue = Queue { management: &management, caller: &caller, vhost: &vhost, name: &name };
    let Progress { gone, is_done, .. } = queue.carry_out(&mut operation).await?;
    answer(json!({ "deleted": gone, "missing": operation.missing(), "done": is_done }))
}

/// The queue with the messages, and who moves or deletes them.
struct Queue<'a> {
    management: &'a Management,
    caller: &'a Caller,
    vhost: &'a str,
    name: &'a str,
}

impl Queue<'_> {
    async fn is(&self, of_a_kind: impl Fn(&QueueInfo) -> bool) -> Result<bool, Refusal> {
        let found = self.management.queues(self.caller.sees(self.vhost)?, Some(self.name.to_owned()), false).await?;
        Ok(found.iter().any(|queue| of_a_kind(&queue.info)))
    }

    /// The messages that consumers hold would stay behind, and be overtaken by the rest of their groups.
    async fn check_groups_are_whole(&self) -> Result<(), Refusal> {
        if !self.is(|info| info.arguments.get(Grouping::BY).is_some()).await? {
            return Ok(());
        }
        let (vhost, name, user) = (self.vhost.to_owned(), self.name.to_owned(), self.caller.identity.clone());
        let page =
            self.management.ask(manage::Unacked { vhost, name, user, after: Default::default(), count: 1 }).await?;
        match page.total {
            0 => Ok(()),
            held => Err(Refusal::bad(format!(
                "a move would reorder the message groups of '{}', since consumers hold {held} of its messages: pause the \
                 queue, and wait for these consumers or close their connections",
                self.name
            ))),
        }
    }

    /// Goes through the messages that are in the queue now, until nothing is left to do or the time has run out.
    async fn carry_out(&self, operation: &mut MessageOperation) -> Result<Progress, Refusal> {
        QueueOperation::Consume
            .check(self.vhost, self.name)
            .map_err(|refusal| Refusal::not_authorised(refusal.text))?;
        if self.is(QueueInfo::is_stream).await? {
            let advice = "trim it, or copy its messages with a shovel";
            return Err(Refusal::bad(format!("'{}' is a stream, whose messages stay: {advice}", self.name)));
        }
        // A `user_id` says who has sent a message to its queue. So only administrators may send it to another one.
        let goes_back = matches!(operation, MessageOperation::Move(MoveBody { to_origin: true, .. }));
        let Queue { management, caller, vhost, .. } = *self;
        let takes_any_user_id = goes_back || caller.is_administrator();
        let mut mover = Mover { management, caller, vhost, takes_any_user_id, into: None };
        let mut session = mover.open(None).await?;
        let there = session.count_messages(self.name).await?;
        let (until, mut progress) = (Instant::now() + RESPOND_AFTER, Progress::default());
        let max =
            if let MessageOperation::Move(MoveBody { count: Some(max), .. }) = operation { *max } else { u64::MAX };
        let (mut left, mut together, mut is_first) = (there, 1, true);
        let mut capacity = TargetCapacity::default();
        loop {
            progress.is_done = left == 0 || progress.gone >= max || operation.missing() == Some(0);
            if progress.is_done || progress.is_refused || Instant::now() >= until {
                break;
            }
            let mut batch = Batch::default();
            let mut see = |taken: UnackedMessage| {
                batch.add(operation.step(&taken), taken);
                batch.bytes <= LARGE_BATCH_BYTES && Instant::now() < until
            };
            // The first message is taken with `basic.get`. If the queue lets nobody else take messages, for example
            // because of a single active consumer, `basic.get` fails with the reason. [`AmqpSession::take`] would only find no
            // messages.
            let was_first = std::mem::take(&mut is_first);
            let taken = if was_first {
                session.take_one(self.name).await?.map(&mut see).into_iter().count() as u64
            } else {
                let next = u64::from(together).min(left).min(max - progress.gone);
                session.take(self.name, next as u16, see).await?
            };
            left = left.saturating_sub(taken);
            // A batch leaves out the messages in front of chosen ones, so any number of them can be taken together.
            together = match operation.missing() {
                Some(_) => u16::MAX,
                None if batch.bytes > LARGE_BATCH_BYTES => (together / 2).max(1),
                None => (together * 4).min(TOGETHER),
            };
            session.settle(self.name, batch, &mut capacity, &mut mover, &mut progress).await?;
            if was_first || taken == 0 || left == 0 {
                // Others may have taken messages, or returned some to the front of the queue.
                left = match self.reach(operation).await? {
                    Some(reach) => reach,
                    None => left.min(session.count_messages(self.name).await?),
                };
            }
        }
        // Returns everything that was taken and not acknowledged: the tag 0 stands for all of it.
        session.send(Method::BasicNack { delivery_tag: 0, multiple: true, requeue: true }).await?;
        session.close().await?;
        mover.close().await?;
        if progress.is_refused { Err(self.stopped_move(&progress).await) } else { Ok(progress) }
    }

    async fn stopped_move(&self, progress: &Progress) -> Refusal {
        let queues = Vec::from_iter(progress.full_queue);
        let full = self.management.ask(manage::SomeQueues { queues, counted: false }).await.unwrap_or_default();
        let cause = match full.first() {
            Some(queue) => format!("queue '{}' is at its length limit", queue.info.name),
            None => "a target queue is full, has too few replicas, or is being deleted".to_owned(),
        };
        let moved = if progress.gone == 1 { "1 message".to_owned() } else { format!("{} messages", progress.gone) };
        Refusal::bad(format!(
            "{} The move has stopped after {moved}, since {cause}. The rest is still in '{}'.",
            Refusal::full().reason(),
            self.name
        ))
    }

    /// Returns how many messages there are up to the last chosen one that was not found yet, so that none behind it is
    /// taken. `None` if no messages were chosen.
    async fn reach(&self, operation: &mut MessageOperation) -> Result<Option<u64>, Refusal> {
        let Some(messages) = operation.chosen().map(|chosen| chosen.places()) else { return Ok(None) };
        let (vhost, name, user) = (self.vhost.to_owned(), self.name.to_owned(), self.caller.identity.clone());
        let reach = self.management.ask(manage::Reach { vhost, name, user, messages }).await?;
        Ok(Some(reach))
    }
}

/// Messages that were taken together, without those that only were in front of a chosen one.
#[derive(Default)]
struct Batch {
    steps: Vec<(Step, UnackedMessage)>,
    /// Size of their bodies.
    bytes: usize,
}

impl Batch {
    fn add(&mut self, step: Step, taken: UnackedMessage) {
        if step != Step::Passes {
            self.bytes += taken.content.body.len();
            self.steps.push((step, taken));
        }
    }
}

/// A message that stays in its queue until its copy is stored.
struct Original {
    delivery_tag: u64,
    /// Its message groups, in the source and in the destination.
    groups: Vec<MessageGroup>,
}

/// A message that is to be moved.
struct Transfer {
    original: Original,
    /// The queue of [`Step::MovesInto`].
    into: Option<String>,
    address: Destination,
    content: Content,
    route: MoveRoute,
}

impl Transfer {
    /// What decides its route.
    fn without_body(&self) -> Message {
        let (exchange, routing_key) = match &self.into {
            Some(queue) => (Bytes::new(), queue.clone().into()),
            None => (self.address.exchange.clone().into(), self.address.routing_key.clone().into_bytes()),
        };
        Message { exchange, routing_key, properties: self.content.properties.clone().into_bytes(), body: Bytes::new() }
    }
}

/// Consecutive messages that take the same session. Each run is stored before the next, which keeps their order.
#[derive(Default)]
struct Run {
    /// The queue of [`Step::MovesInto`].
    into: Option<String>,
    originals: Vec<Original>,
    messages: Vec<(Destination, Content)>,
    demands: Vec<Demand>,
}

impl AmqpSession {
    async fn count_messages(&mut self, queue: &str) -> Result<u64, Refusal> {
        let declare = Method::QueueDeclare {
            queue: short(queue)?,
            passive: true,
            durable: false,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        match self.call(declare).await? {
            Method::QueueDeclareOk { message_count, .. } => Ok(u64::from(message_count)),
            _ => Err(Refusal::unexpected_reply()),
        }
    }

    /// Moves or deletes the taken messages that the request selects.
    async fn settle(
        &mut self,
        source: &str,
        batch: Batch,
        capacity: &mut TargetCapacity,
        mover: &mut Mover<'_>,
        progress: &mut Progress,
    ) -> Result<(), Refusal> {
        let mut transfers = Vec::new();
        for (step, UnackedMessage { delivery_tag, exchange, routing_key, content, .. }) in batch.steps {
            let (into, address) = match step {
                Step::Passes => continue,
                Step::Stays => {
                    progress.kept += 1;
                    continue;
                }
                Step::IsDeleted => {
                    self.send(Method::BasicAck { delivery_tag, multiple: false }).await?;
                    progress.gone += 1;
                    continue;
                }
                Step::Moves(destination) => (None, destination),
                Step::MovesInto { queue, address } => (Some(queue), address),
            };
            let old_address = Destination { exchange, routing_key };
            let mut groups = Vec::from_iter(progress.order.group_in(source, &old_address, &content, mover).await?);
            let targets = match &into {
                Some(queue) => vec![queue.clone()],
                None => progress.order.targets_of(&address, mover).await?,
            };
            for target in &targets {
                groups.extend(progress.order.group_in(target, &address, &content, mover).await?);
            }
            let original = Original { delivery_tag, groups };
            transfers.push(Transfer { original, into, address, content, route: MoveRoute::default() });
        }
        let messages = transfers.iter().map(Transfer::without_body).collect();
        let routes = mover.management.ask(manage::MoveRoutes { vhost: mover.vhost.to_owned(), messages }).await?;
        transfers.iter_mut().zip(routes).for_each(|(transfer, route)| transfer.route = route);
        capacity.forget();
        for round in rounds(transfers, |transfer| &transfer.original.groups) {
            self.move_round(round, capacity, mover, progress).await?;
        }
        Ok(())
    }

    /// Moves messages of different message groups, unless the destination has already rejected one.
    async fn move_round(
        &mut self,
        round: Vec<Transfer>,
        capacity: &mut TargetCapacity,
        mover: &mut Mover<'_>,
        progress: &mut Progress,
    ) -> Result<(), Refusal> {
        let mut runs: Vec<Run> = Vec::new();
        for Transfer { original, into, address, content, route } in round {
            if progress.order.is_blocked(&original.groups) {
                progress.order.block(original.groups);
                progress.unroutable += 1;
                continue;
            }
            let mut run = runs.pop_if(|run| run.into == into).unwrap_or(Run { into, ..Run::default() });
            run.originals.push(original);
            run.demands.push(Demand { route, body_bytes: content.body.len() as u64 });
            run.messages.push((address, Content { properties: without_count(&content.properties), ..content }));
            runs.push(run);
        }
        for run in runs {
            self.move_run(run, capacity, mover, progress).await?;
        }
        Ok(())
    }

    /// Moves a run in parts that fit into their target queues.
    async fn move_run(
        &mut self,
        mut run: Run,
        capacity: &mut TargetCapacity,
        mover: &mut Mover<'_>,
        progress: &mut Progress,
    ) -> Result<(), Refusal> {
        while !run.messages.is_empty() && !progress.is_refused {
            let (count, full_queue) = match capacity.next_part(&run.demands, mover.management).await? {
                NextPart::Send(count) => (count, None),
                NextPart::Try(queue) => (1, Some(queue)),
                NextPart::Stop(queue) => {
                    (progress.is_refused, progress.full_queue) = (true, Some(queue));
                    break;
                }
            };
            progress.full_queue = full_queue;
            run.demands.drain(..count);
            let part: Vec<_> = run.messages.drain(..count).collect();
            let fates = match &run.into {
                Some(queue) => mover.store(queue, &part).await?,
                None => self.store_all(&part).await?,
            };
            self.remove_stored(run.originals.drain(..count).collect(), &fates, progress).await?;
        }
        Ok(())
    }

    async fn remove_stored(
        &mut self,
        originals: Vec<Original>,
        fates: &[PublishOutcome],
        progress: &mut Progress,
    ) -> Result<(), Refusal> {
        for (Original { delivery_tag, groups }, fate) in originals.into_iter().zip(fates) {
            if *fate == PublishOutcome::Stored {
                self.send(Method::BasicAck { delivery_tag, multiple: false }).await?;
                progress.gone += 1;
            } else {
                progress.order.block(groups);
                progress.unroutable += u64::from(*fate == PublishOutcome::Unroutable);
                progress.is_refused |= *fate == PublishOutcome::Refused;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_amqp_codec::FieldValue;

    use super::*;
    use holdfast_amqp_codec::FieldArray;
    use holdfast_machines::ids::MessageRef;

    fn dead(queue: &str, reason: &str) -> FieldTable {
        let death = [("queue", FieldValue::text(queue)), ("reason", FieldValue::text(reason))];
        let death = FieldValue::Table(FieldTable::from_entries(death).unwrap());
        FieldTable::from_entries([("x-death", FieldValue::Array(FieldArray::from_values([death])))]).unwrap()
    }

    #[test]
    fn dead_letters_can_be_moved_back_to_their_last_queue() {
        let wanted = |json: Json| serde_json::from_value::<MoveBody>(json).unwrap();
        let to = |exchange: &str, key: &str| {
            Some(Destination { exchange: exchange.into(), routing_key: ShortStr::truncated(key) })
        };
        let key = ShortStr::from_static("k");
        let origin = wanted(json!({ "to_origin": true, "reason": "rejected" }));
        assert_eq!(origin.destination(&key, &dead("orders", "rejected")), to("", "orders"));
        assert_eq!(origin.destination(&key, &dead("orders", "expired")), None);
        assert_eq!(origin.destination(&key, &FieldTable::default()), None);
        let exchange = wanted(json!({ "to_exchange": "e", "died_in": "orders" }));
        assert_eq!(exchange.destination(&key, &dead("orders", "expired")), to("e", "k"));
        assert_eq!(exchange.destination(&key, &dead("bills", "expired")), None);
        assert!(wanted(json!({})).check("q").is_err(), "nothing moves without a destination");
        assert!(wanted(json!({ "to_queue": "q" })).check("q").is_err());
        assert!(wanted(json!({ "to_queue": "q", "to_origin": true })).check("p").is_err());
    }

    #[test]
    fn a_request_with_ids_touches_no_other_message() {
        let place = MessageRef { index: 9, sub: 0 };
        let taken = |queue: &str| UnackedMessage {
            place: Some(place),
            delivery_tag: 1,
            exchange: "e".into(),
            routing_key: ShortStr::from_static("k"),
            content: Content {
                properties: Properties::default().with_headers(Some(&dead(queue, "expired"))),
                body: Bytes::from_static(b"body"),
            },
        };
        let id = id_of(place, "e", "k", &taken("orders").content.properties, 4, b"body");
        let to =
            |key: &str| Step::Moves(Destination { exchange: String::new(), routing_key: ShortStr::truncated(key) });
        let move_of = |json: Json| MessageOperation::Move(serde_json::from_value(json).unwrap());
        // Each case: the request, and what becomes of a message with another id and of two with this id.
        let cases = [
            (move_of(json!({ "to_origin": true })), [to("bills"), to("orders"), to("orders")]),
            (move_of(json!({ "to_origin": true, "messages": [id] })), [Step::Passes, to("orders"), Step::Passes]),
            (move_of(json!({ "to_queue": "q", "messages": [id, id] })), [Step::Passes, to("q"), Step::Passes]),
            (
                move_of(json!({ "to_queue": "q", "died_in": "bills", "messages": [id] })),
                [Step::Passes, Step::Stays, Step::Passes],
            ),
            (
                MessageOperation::Delete(serde_json::from_value(json!([id])).unwrap()),
                [Step::Passes, Step::IsDeleted, Step::Passes],
            ),
        ];
        for (number, (mut operation, expected)) in cases.into_iter().enumerate() {
            assert_eq!(["bills", "orders", "orders"].map(|queue| operation.step(&taken(queue))), expected, "{number}");
        }
        for bad in [json!({}), json!({ "messages": null }), json!({ "messages": [id], "count": 1 })] {
            assert!(serde_json::from_value::<DeleteBody>(bad.clone()).is_err(), "{bad}");
        }
        let lost = json!({ "to_queue": "q", "messages": null });
        assert!(serde_json::from_value::<MoveBody>(lost).is_err(), "a lost list of ids does not move everything");
    }
}
