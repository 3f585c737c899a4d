//! Runs exchange federation: fetches messages from an exchange on an upstream broker, and republishes them to the local
//! exchange.
//!
//! At the upstream, the federation link keeps a durable queue, fed by an internal exchange called the *collector*. The
//! collector is bound to the upstream's exchange in the same way as local queues are bound to the local one.
//!
//! The link keeps no state, and so does not know which stale bindings an earlier run has left. On each connection it
//! therefore fills the collector A, recreates B, and deletes A. One of them has all bindings at any time, wherever a
//! run is interrupted, and a message that passes both is still queued once.

use holdfast_amqp_codec::{FieldValue, Method, ShortStr};

use super::binding_sync::{BindingSync, Stamp};
use super::hop_headers::{self, RECEIVED_FROM, Site};
use super::{Binding, Declaration, Local, NOT_FOUND, load_balancing_exchanges, refused, table};
use crate::link_behavior::{Consumer, Delivery, Peer, Publish, Refusal, Route, StopReason, Unroutable};
use crate::link_config::Upstream;
use crate::status::{Problem, Side};

const COLLECTOR_TYPE: &str = "x-federation-upstream";
/// The longest name of the queue, which leaves space for the letter of a collector.
const MAX_NAME_BYTES: usize = 253;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Collector {
    A,
    B,
}

/// The calls that are next, or under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Idle,
    FindExchange,
    DeclareExchange,
    /// Declares the exchange although it exists, to learn its type.
    LearnType,
    /// Deletes the collectors of an exchange that this upstream cannot federate, and counts what they have left.
    Unbind,
    FindQueue,
    DeclareQueue,
    /// Declares the collector. B is deleted before.
    Declare,
    /// Binds the queue to the collector.
    Join,
    /// Gives the collector its first bindings.
    Fill,
    /// Deletes A, once B is filled.
    Retire,
    /// Passes on what changes. Here the link stays.
    Follow,
    /// Counts the queue's consumers, and makes sure that the bindings are still there.
    Check,
    /// A deleted link asks whether others consume from its queue: two upstreams that lead to one cluster share it.
    Leave,
    /// Waits for that answer.
    Count,
    /// Deletes the queue and the collectors.
    Remove,
}

pub(super) struct ExchangeLink {
    here: Site,
    local: String,
    remote: ShortStr,
    upstream: Upstream,
    tag: ShortStr,
    declared: Option<Declaration>,
    bindings: Vec<Binding>,
    /// `fanout` for an upstream that lacks the type of collectors. Hops are then counted only on arrival.
    collector_type: &'static str,
    /// False once the upstream has closed a connection at [`Step::LearnType`], as RabbitMQ 3 does for an unknown type.
    may_learn_type: bool,
    warning: Option<Problem>,
    is_stopped: bool,

    // The rest belongs to the present connection.
    there: Site,
    machine_version: Option<i64>,
    /// Why this upstream cannot federate the exchange. The link then only drains its queue.
    failure: Option<Problem>,
    /// The upstream's URI, without user and password.
    address: FieldValue,
    queue: String,
    step: Step,
    collector: Collector,
    binding_sync: Option<BindingSync>,
    consumes: bool,
    is_check_due: bool,
    /// Whether the calls of `Fill` that are under way are its last.
    ends_filling: bool,
}

impl ExchangeLink {
    pub(super) fn new(here: Site, local: &str, remote: &str, upstream: &Upstream, tag: ShortStr) -> ExchangeLink {
        ExchangeLink {
            here,
            local: local.to_owned(),
            remote: ShortStr::truncated(remote),
            upstream: upstream.clone(),
            tag,
            declared: None,
            bindings: Vec::new(),
            collector_type: COLLECTOR_TYPE,
            may_learn_type: true,
            warning: None,
            is_stopped: false,
            there: Site::default(),
            machine_version: None,
            failure: None,
            address: FieldValue::Void,
            queue: String::new(),
            step: Step::Idle,
            collector: Collector::A,
            binding_sync: None,
            consumes: false,
            is_check_due: false,
            ends_filling: false,
        }
    }

    fn own_name(&self) -> &str {
        self.here.cluster_name.as_deref().unwrap_or_default()
    }

    /// The name says where the messages go, as far as that differs from where they are.
    fn queue_name(&self) -> String {
        let (name, local, vhost) = (self.own_name(), &self.local, &self.here.vhost);
        let to = match (*vhost == self.there.vhost, self.remote == local.as_str()) {
            (true, true) => String::new(),
            (true, false) => format!(":{local}"),
            (false, _) => format!(":{vhost}:{local}"),
        };
        format!("federation: {} -> {name}{to}", self.remote)
    }

    fn queue(&self) -> ShortStr {
        ShortStr::truncated(&self.queue)
    }

    fn name_of(&self, collector: Collector) -> ShortStr {
        ShortStr::truncated(&format!("{} {collector:?}", self.queue))
    }

    fn declare_queue(&self, passive: bool) -> Method {
        let time = |ms: Option<u64>| ms.map(|ms| FieldValue::I64(i64::try_from(ms).unwrap_or(i64::MAX)));
        let arguments = [
            ("x-expires", time(self.upstream.expires_ms)),
            ("x-message-ttl", time(self.upstream.message_ttl_ms)),
            ("x-internal-purpose", Some(FieldValue::text("federation"))),
            ("x-queue-type", self.upstream.queue_type.as_deref().map(FieldValue::text)),
        ];
        let arguments = table(arguments.into_iter().filter_map(|(key, value)| Some((key, value?))));
        Declaration { durable: true, arguments, ..Declaration::default() }.of_queue(&self.queue(), passive)
    }

    fn declare_collector(&self) -> Method {
        let arguments = table([
            ("x-max-hops", FieldValue::I64(self.upstream.max_hops.into())),
            ("x-downstream-name", FieldValue::text(self.own_name())),
            ("x-downstream-vhost", FieldValue::text(&self.here.vhost)),
            ("x-internal-purpose", FieldValue::text("federation")),
        ]);
        let declaration = Declaration { kind: self.collector_type, durable: true, auto_delete: true, arguments };
        declaration.of_exchange(&self.name_of(self.collector), false, true)
    }

    fn delete(&self, collector: Collector) -> Method {
        Method::ExchangeDelete { exchange: self.name_of(collector), if_unused: false, no_wait: false }
    }

    fn join(&self) -> Method {
        let (queue, exchange) = (self.queue(), self.name_of(self.collector));
        Method::QueueBind { queue, exchange, routing_key: ShortStr::EMPTY, no_wait: false, arguments: table([]) }
    }

    fn begin(&mut self) -> Step {
        (self.collector, self.binding_sync) = (Collector::A, None);
        Step::FindExchange
    }

    /// The step after all that can be known of the type of the upstream's exchange is known.
    fn judge_type(&mut self, refusal: Option<&Refusal>) -> Result<Step, Problem> {
        match self.declared.as_ref().and_then(|local| load_balancing_exchanges::upstream_type(local, refusal)) {
            None => Ok(Step::FindQueue),
            Some(_) if self.machine_version == Some(0) => Err(load_balancing_exchanges::version_unknown()),
            Some(kind) => {
                self.failure = Some(load_balancing_exchanges::cannot_federate(&self.remote, kind));
                Ok(Step::Unbind)
            }
        }
    }

    /// The messages in the queue have reached no other one, so the link forwards them before it fails.
    fn drain(&mut self, count: Option<&Method>) -> Result<Step, Problem> {
        self.consumes = matches!(count, Some(Method::QueueDeclareOk { message_count: 1.., .. }));
        self.failure.clone().filter(|_| !self.consumes).map_or(Ok(Step::Idle), Err)
    }

    fn begin_to_fill(&mut self) -> Step {
        let stamp = Stamp {
            here: self.here.clone(),
            upstream: self.there.clone(),
            exchange: format!("{}:{} {:?}", self.here.vhost, self.local, self.collector),
            max_hops: self.upstream.max_hops,
        };
        self.binding_sync =
            Some(BindingSync::new(self.remote.clone(), self.name_of(self.collector), stamp, &self.bindings));
        Step::Fill
    }

    fn filled(&mut self) -> Step {
        self.consumes = true;
        match self.collector {
            Collector::A => Step::Follow,
            Collector::B => Step::Retire,
        }
    }

    /// The step after one whose calls have succeeded.
    fn after(&mut self, replies: &[Method]) -> Result<Step, Problem> {
        let consumers = match replies.first() {
            Some(Method::QueueDeclareOk { consumer_count, .. }) => *consumer_count,
            _ => 0,
        };
        // A check follows a connection at once only if the queue had no consumer. Later, an earlier run has timed out.
        if self.step == Step::Check && consumers > 1 {
            self.warning = Some(self.shared_queue());
        }
        let gives_copies = self.machine_version >= Some(load_balancing_exchanges::COPIES_FROM_VERSION);
        Ok(match self.step {
            Step::FindExchange | Step::DeclareExchange if gives_copies => Step::FindQueue,
            Step::FindExchange if self.may_learn_type => Step::LearnType,
            Step::FindExchange | Step::DeclareExchange | Step::LearnType => self.judge_type(None)?,
            Step::Unbind => self.drain(replies.last())?,
            // An earlier run has left the queue. What waits in it need not wait for the bindings.
            Step::FindQueue => {
                self.is_check_due = consumers <= u32::from(self.consumes);
                self.consumes = true;
                Step::DeclareQueue
            }
            Step::DeclareQueue => Step::Declare,
            Step::Declare => Step::Join,
            Step::Join => self.begin_to_fill(),
            Step::Fill if self.ends_filling => self.filled(),
            // While the upstream has an earlier run's connection, a late deletion of that run may still arrive. Together
            // with one of this run it would leave no collector, so B waits until this run is the only consumer.
            Step::Check if self.collector == Collector::A && consumers <= 1 => {
                (self.collector, self.binding_sync) = (Collector::B, None);
                Step::Declare
            }
            Step::Retire | Step::Check => Step::Follow,
            Step::Count if consumers == 0 => Step::Remove,
            Step::Count => Step::Idle,
            step @ (Step::Idle | Step::Fill | Step::Follow | Step::Leave | Step::Remove) => step,
        })
    }

    /// The step after one whose calls were refused.
    fn instead(&mut self, refusal: &Refusal) -> Result<Step, Problem> {
        let is_missing = refusal.code == NOT_FOUND;
        let differs = refusal.code == 406 && refusal.text.contains("inequivalent arg");
        let attempt = match self.step {
            Step::FindExchange if is_missing => return Ok(Step::DeclareExchange),
            Step::LearnType => {
                self.may_learn_type = refusal.code < 500;
                return self.judge_type(Some(refusal));
            }
            Step::Unbind if is_missing => return self.drain(None),
            Step::Unbind => format!("unbind the queue '{}'", self.queue),
            Step::FindQueue if is_missing => {
                self.is_check_due = true;
                return Ok(Step::DeclareQueue);
            }
            // To recreate the queue would lose its messages.
            Step::DeclareQueue if differs => {
                self.warning = Some(Problem {
                    cause: format!("the upstream's queue keeps its earlier settings: {}", refusal.text),
                    advice: format!(
                        "delete the queue '{}' there while it is empty; the link creates it again",
                        self.queue
                    ),
                });
                return Ok(Step::Declare);
            }
            // A was left with an earlier `max-hops`. It serves until B is filled.
            Step::Declare if differs && self.collector == Collector::A => return Ok(Step::Join),
            Step::Declare if matches!(refusal.code, 406 | 503) && self.collector_type == COLLECTOR_TYPE => {
                self.collector_type = "fanout";
                return Ok(Step::Declare);
            }
            Step::Follow | Step::Check if is_missing => return Ok(self.begin()),
            Step::FindExchange | Step::DeclareExchange => format!("declare the exchange '{}'", self.remote),
            Step::FindQueue | Step::DeclareQueue => format!("declare the queue '{}'", self.queue),
            Step::Declare | Step::Join | Step::Retire => format!("set up the exchanges of the queue '{}'", self.queue),
            _ => format!("take the bindings of the exchange '{}'", self.local),
        };
        Err(refused(&attempt, refusal))
    }

    fn shared_queue(&self) -> Problem {
        Problem {
            cause: format!(
                "the upstream's queue '{}' has another consumer, which takes a share of the messages: probably another \
                 cluster that is also named '{}'",
                self.queue,
                self.own_name()
            ),
            advice: "give each cluster a unique name with `rabbitmqctl set_cluster_name`. If the consumer is a second \
                     link of this cluster to the same upstream, no message is lost"
                .to_owned(),
        }
    }

    fn too_long(&self) -> Problem {
        Problem {
            cause: format!(
                "the name of the upstream's queue would have more than {MAX_NAME_BYTES} bytes: {}",
                self.queue
            ),
            advice: "shorten the name of the exchange, of the virtual host or of this cluster".to_owned(),
        }
    }
}

impl Route for ExchangeLink {
    fn connected(&mut self, side: Side, peer: &Peer<'_>) {
        if side == Side::Destination {
            return;
        }
        (self.there, self.address, self.consumes) = (Site::of(peer), FieldValue::text(&peer.uri.to_string()), false);
        self.queue = self.queue_name();
        (self.machine_version, self.failure) = (peer.machine_version(), None);
        if !self.is_stopped {
            self.step = self.begin();
        }
        if self.there == self.here && self.remote == self.local.as_str() {
            self.warning = Some(Problem {
                cause: format!("the upstream has the name of this cluster, '{}'", self.own_name()),
                advice: "give each cluster a name of its own, and federate no exchange from itself".to_owned(),
            });
        }
    }

    fn calls(&mut self, side: Side) -> Vec<Method> {
        let Some(declared) = self.declared.as_ref().filter(|_| side == Side::Source) else { return Vec::new() };
        match (self.step, &mut self.binding_sync) {
            (Step::FindExchange, _) => vec![declared.of_exchange(&self.remote, true, false)],
            (Step::DeclareExchange | Step::LearnType, _) => vec![declared.of_exchange(&self.remote, false, false)],
            (Step::Unbind, _) => vec![self.delete(Collector::A), self.delete(Collector::B), self.declare_queue(true)],
            (Step::FindQueue, _) => vec![self.declare_queue(true)],
            (Step::DeclareQueue, _) => vec![self.declare_queue(false)],
            (Step::Declare, _) if self.collector == Collector::A => vec![self.declare_collector()],
            (Step::Declare, _) => vec![self.delete(Collector::B), self.declare_collector()],
            (Step::Join, _) => vec![self.join()],
            (Step::Fill, Some(binding_sync)) => {
                let calls = binding_sync.changes();
                self.ends_filling = binding_sync.is_filled();
                if calls.is_empty() {
                    self.step = self.filled();
                    return self.calls(side);
                }
                calls
            }
            (Step::Retire, _) => vec![self.delete(Collector::A)],
            (Step::Follow, Some(binding_sync)) if !self.is_check_due => binding_sync.changes(),
            (Step::Follow, Some(binding_sync)) => {
                // A has just been filled, or is about to be replaced.
                let repeated = if self.collector == Collector::B { binding_sync.repetition() } else { Vec::new() };
                (self.step, self.is_check_due) = (Step::Check, false);
                [self.declare_queue(true), self.join()].into_iter().chain(repeated).collect()
            }
            (Step::Leave, _) => {
                self.step = Step::Count;
                vec![self.declare_queue(true)]
            }
            (Step::Remove, _) => {
                self.step = Step::Idle;
                let queue =
                    Method::QueueDelete { queue: self.queue(), if_unused: false, if_empty: false, no_wait: false };
                vec![queue, self.delete(Collector::A), self.delete(Collector::B)]
            }
            (Step::Idle | Step::Check | Step::Count, _) | (Step::Fill | Step::Follow, None) => Vec::new(),
        }
    }

    fn answered(&mut self, _side: Side, answer: Result<Vec<Method>, Refusal>) -> Result<(), Problem> {
        if self.is_stopped {
            if self.step == Step::Count {
                self.step = answer.map_or(Ok(Step::Idle), |replies| self.after(&replies))?;
            }
            return Ok(());
        }
        if self.queue.len() > MAX_NAME_BYTES {
            return Err(self.too_long());
        }
        self.step = match answer {
            Ok(replies) => self.after(&replies)?,
            Err(refusal) => self.instead(&refusal)?,
        };
        Ok(())
    }

    fn check(&mut self) {
        self.is_check_due = true;
    }

    fn warning(&mut self) -> Option<Problem> {
        self.warning.take()
    }

    fn failure_when_drained(&self) -> Option<Problem> {
        self.failure.clone().filter(|_| self.step == Step::Idle)
    }

    fn consumer(&self) -> Option<Consumer> {
        self.consumes.then(|| Consumer { queue: self.queue(), tag: self.tag.clone(), arguments: table([]) })
    }

    fn forward(&mut self, delivery: Delivery, _wall_ms: u64) -> Option<Publish> {
        let headers = hop_headers::headers_of(&delivery.properties);
        let stops = hop_headers::hops(&headers, RECEIVED_FROM);
        if stops.len() >= usize::from(self.upstream.max_hops) || self.here.is_in(&stops) {
            return None;
        }
        let exchange = ShortStr::truncated(&self.local);
        let stop = [
            ("uri", self.address.clone()),
            ("exchange", FieldValue::LongStr(exchange.as_bytes().clone())),
            ("redelivered", FieldValue::Bool(delivery.redelivered)),
        ];
        let headers =
            hop_headers::extended(&headers, RECEIVED_FROM, table(stop.into_iter().chain(self.there.entries())), stops);
        let properties = hop_headers::arriving(&delivery.properties, headers, self.upstream.trusts_user_id);
        Some(Publish { exchange, routing_key: delivery.routing_key, properties })
    }

    fn unroutable(&self) -> Unroutable {
        Unroutable::IsDropped
    }

    fn local(&mut self, local: Local) {
        let Local::Exchange { declared, bindings } = local else { return };
        if let Some(binding_sync) = &mut self.binding_sync {
            binding_sync.want(&bindings);
        }
        (self.declared, self.bindings) = (Some(declared), bindings);
    }

    fn stop(&mut self, reason: StopReason) {
        let leaves =
            reason == StopReason::Deleted && !self.upstream.keeps_resources && self.queue.len() <= MAX_NAME_BYTES;
        (self.is_stopped, self.step) = (true, if leaves { Step::Leave } else { Step::Idle });
    }
}
