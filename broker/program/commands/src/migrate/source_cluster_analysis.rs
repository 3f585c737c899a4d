//! Analyses the RabbitMQ cluster's definitions and queues for the migration report, and decides which queues' messages
//! can be moved.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::meta::Pattern;
use serde_json::Value as Json;

use super::definition_filter::{ImportDecision, Selection, chosen, left_out};
use super::formatting::{Name, counted, items, one_line, shown, text};
use super::import_definitions::DryRunOutcome;
use super::inventory::ClusterInventory;
use super::message_loss_checks::stricter_settings;
use super::queue_info::{Queue, QueueName};
use super::report::{Report, Section};
use super::shovels::{self, SourceAddress};
use super::{plugin_compatibility, version_compatibility};

/// The keys of policies that decide whether a message stays in its queue.
const DROPPING: [&str; 6] =
    ["message-ttl", "expires", "max-length", "max-length-bytes", "delivery-limit", "dead-letter-exchange"];

/// A queue of the old cluster.
#[derive(Clone)]
pub struct Source {
    pub name: QueueName,
    /// As it was last seen.
    pub queue: Queue,
    pub blocker: Option<Blocker>,
    /// Whether its messages may have other routing keys than its name.
    pub has_own_keys: bool,
}

/// Why a queue is not drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocker {
    Stream,
    Exclusive,
    AutoDelete,
    OfFederation,
    NotReadable,
    Refused,
    /// Its virtual host has more queues than `max-queues` allows.
    OverLimit,
    NotDurable,
    WouldLose,
    /// It was declared after the report.
    New,
}

impl Blocker {
    /// A blocker that a queue has wherever it is to go.
    pub fn of(queue: &Queue) -> Option<Self> {
        match left_out("queues", &queue.0) {
            _ if queue.kind() == "stream" => Some(Self::Stream),
            _ if queue.is("exclusive") => Some(Self::Exclusive),
            Some(ImportDecision::OfFederation) => Some(Self::OfFederation),
            fate => fate.map(|_| Self::AutoDelete),
        }
    }

    /// Whether the user can remove it, so that the next run drains the queue.
    pub fn can_be_removed(self) -> bool {
        matches!(
            self,
            Self::NotReadable | Self::Refused | Self::OverLimit | Self::NotDurable | Self::WouldLose | Self::New
        )
    }

    pub fn explanation(self) -> &'static str {
        match self {
            Self::Stream => {
                "Streams are created empty, and their offsets begin at 0. Let readers finish in the old cluster, and \
                 drop the offsets that they have stored."
            }
            Self::Exclusive => {
                "Exclusive queues belong to one connection, whose client declares a new one in Holdfast."
            }
            Self::AutoDelete => {
                "RabbitMQ would delete an auto-delete queue when the shovel leaves. It is not imported either: its \
                 client declares it in Holdfast."
            }
            Self::OfFederation => {
                "Another cluster federates through this. Let its link catch up, then give it Holdfast as its upstream."
            }
            Self::NotReadable => {
                "The user of the shovels may not read this queue in RabbitMQ. Permit it: \
                 rabbitmqctl set_permissions -p VHOST USER '.*' '' '.*'"
            }
            Self::Refused => "Holdfast refuses this queue. Declare one of its name there, and run the command again.",
            Self::NotDurable => "Holdfast has a queue of this name that would not keep the messages. Delete it there.",
            Self::OverLimit => {
                "Its virtual host has more queues than its max-queues allows. Raise that limit first, with \
                 `rabbitmqctl set_vhost_limits`: in RabbitMQ, or in Holdfast once the definitions are imported."
            }
            Self::WouldLose => {
                "Holdfast could drop messages that RabbitMQ keeps, since the queue gets other settings: RabbitMQ skips \
                 a policy with a key that the queue's type lacks. Import with --definitions-only and correct them in \
                 Holdfast, or use --accept-loss."
            }
            Self::New => "It is newer than the report. Run the command again.",
        }
    }
}

/// `source` is `None` if no messages are moved.
pub fn of(
    inventory: &ClusterInventory,
    selection: &Selection,
    preflighted: &DryRunOutcome,
    source: Option<&SourceAddress>,
    accepts_loss: bool,
) -> (Report, Vec<Source>) {
    let mut report = Report::default();
    add_definitions(inventory, selection, preflighted, &mut report);
    plugin_compatibility::add_findings(inventory, &mut report);
    version_compatibility::add_findings(inventory, &mut report);
    let sources = sources(inventory, preflighted, source.map_or(&inventory.user, |source| &source.user), accepts_loss);
    let mut consumers = BTreeMap::new();
    for consumer in items(&inventory.consumers).iter().filter(|it| it["consumer_tag"] != shovels::CONSUMER) {
        *consumers.entry(QueueName::of(&consumer["queue"])).or_default() += 1;
    }
    for Source { name, queue, blocker, .. } in &sources {
        match (blocker, preflighted.queues.get(name)) {
            (Some(blocker @ Blocker::WouldLose), Some(new)) => {
                let remark = with_policy(new, &stricter_settings(queue, new));
                report.add_with(Section::Undrained, blocker.explanation(), name.in_report(), &remark);
            }
            (Some(blocker), _) => {
                let remark =
                    queue.count("messages").map_or("not counted".to_owned(), |count| counted(count, "message"));
                report.add_with(Section::Undrained, blocker.explanation(), name.in_report(), &remark);
            }
            (None, Some(new)) => add_queue(name, queue, new, consumers.get(name).copied(), &mut report),
            (None, None) => {}
        }
    }
    for shovel in inventory
        .chosen(&inventory.new_definitions["parameters"])
        .filter(|it| text(it, "name").starts_with(shovels::PREFIX))
    {
        let why = "Shovels of an earlier run still drain RabbitMQ. This run takes them over if it moves messages.";
        report.add(Section::Differs, why, Name::of("parameters", shovel));
    }
    add_delayed(inventory, &mut report);
    if !inventory.is_from_holdfast() {
        add_holding_shovels(inventory, preflighted, &mut report);
        let text = "All durable queues are replicated, and consumers have no timeout unless an argument or a policy sets \
                    one. The cluster keeps its own name. rabbitmq.conf is not read.";
        report.add_general(Section::Differs, text);
    }
    let text = "A moved message keeps its body, properties and routing key, but not the name of its exchange. After a \
                failure, some may arrive twice.";
    report.add_general(Section::Differs, text);
    report.complete(
        selection.fates.iter().filter(|(_, fate)| *fate == ImportDecision::Copied).map(|(name, _)| name.clone()),
    );
    (report, sources)
}

fn add_definitions(
    inventory: &ClusterInventory,
    selection: &Selection,
    preflighted: &DryRunOutcome,
    report: &mut Report,
) {
    let present = |list| items(&inventory.new_definitions[list]).iter().map(move |object| Name::of(list, object));
    let present: BTreeSet<Name> = present("queues").chain(present("exchanges")).collect();
    for (name, reason) in &preflighted.refused {
        match present.contains(name) {
            true => {
                report.add(Section::Differs, &format!("Holdfast keeps the one that it has: {reason}"), name.clone())
            }
            false => report.add(Section::Unsupported, reason, name.clone()),
        }
    }
    for (name, fate) in selection.fates.iter().filter(|(name, _)| !preflighted.refused.contains_key(name)) {
        let why = match (fate, name.kind) {
            (ImportDecision::Kept, "users") => {
                "Holdfast has a user of this name, who keeps the password and the tags there."
            }
            (ImportDecision::Kept, _) => "Holdfast keeps the one that it has, with other settings.",
            (ImportDecision::Guest, _) => {
                "Not imported: in Holdfast it could log in from any host. Create it if clients need it."
            }
            (ImportDecision::Widened, _) => "The user of --to gets all permissions, which the shovels need.",
            (ImportDecision::OfFederation, "exchanges") => {
                "Not imported: the federation link of another cluster has made it."
            }
            (ImportDecision::Copied, "shovels" | "upstreams") => {
                "Links arrive paused. Check their URIs, end them in RabbitMQ, and then run `rabbitmqctl resume_links`."
            }
            _ => continue,
        };
        report.add(Section::Differs, why, name.clone());
    }
    for warning in items(&preflighted.warnings) {
        let list = if warning["kind"] == "users" { "users" } else { "parameters" };
        if list == "users" || inventory.includes(text(warning, "vhost")) {
            report.add(Section::Differs, &one_line(text(warning, "reason")), Name::of(list, warning));
        }
    }
    for user in chosen(inventory, "users").filter(|user| text(user, "password_hash").is_empty()) {
        let why = "Users without a password can only log in with a certificate, if Holdfast is configured for that.";
        report.add(Section::Differs, why, Name::of("users", user));
    }
}

fn sources(inventory: &ClusterInventory, preflighted: &DryRunOutcome, user: &str, accepts_loss: bool) -> Vec<Source> {
    // The permissions of a user of a login back end are unknown.
    let is_known = items(&inventory.definitions["users"]).iter().any(|it| it["name"] == user);
    let permissions = inventory.chosen(&inventory.definitions["permissions"]).filter(|it| it["user"] == user);
    let reads: BTreeMap<&str, _> =
        permissions.map(|it| (text(it, "vhost"), Pattern::bounded(text(it, "read")))).collect();
    let may_read = |queue: &QueueName| match reads.get(queue.vhost.as_str()) {
        Some(Ok(pattern)) => !pattern.text().is_empty() && pattern.matches(&queue.name),
        Some(Err(_)) => true,
        None => !is_known,
    };
    let with_own_keys = with_own_keys(inventory);
    let source = |(name, queue): (&QueueName, &Queue)| {
        let blocker = Blocker::of(queue).or_else(|| match preflighted.queues.get(name) {
            None => match preflighted.refused.get(&name.in_report()) {
                Some(reason) if reason.contains("queue limit in vhost") => Some(Blocker::OverLimit),
                _ => Some(Blocker::Refused),
            },
            Some(new) if new.is("exclusive") || new.is("auto_delete") || queue.is("durable") && !new.is("durable") => {
                Some(Blocker::NotDurable)
            }
            Some(new) if !accepts_loss && !stricter_settings(queue, new).is_empty() => Some(Blocker::WouldLose),
            Some(_) => (!may_read(name)).then_some(Blocker::NotReadable),
        });
        // Messages may have come by a binding that is gone. Their keys matter most where they route dead letters.
        let routes_by_key =
            queue.setting("dead-letter-exchange").is_some() && queue.setting("dead-letter-routing-key").is_none();
        let has_own_keys = routes_by_key || with_own_keys.contains(name);
        Source { name: name.clone(), queue: queue.clone(), blocker, has_own_keys }
    };
    inventory.queues.iter().map(source).collect()
}

/// The queues with a binding that lets other routing keys than the queue's name through.
fn with_own_keys(inventory: &ClusterInventory) -> BTreeSet<QueueName> {
    let direct = chosen(inventory, "exchanges").filter(|exchange| exchange["type"] == "direct");
    let direct: BTreeSet<_> = direct.map(|exchange| (text(exchange, "vhost"), text(exchange, "name"))).collect();
    let is_by_name = |binding: &Json| {
        let source = (text(binding, "vhost"), text(binding, "source"));
        binding["routing_key"] == binding["destination"] && (source.1 == "amq.direct" || direct.contains(&source))
    };
    let bindings = chosen(inventory, "bindings").filter(|it| it["destination_type"] == "queue" && !is_by_name(it));
    bindings
        .map(|it| QueueName { vhost: text(it, "vhost").to_owned(), name: text(it, "destination").to_owned() })
        .collect()
}

/// What the move does to a queue that is drained.
fn add_queue(name: &QueueName, old: &Queue, new: &Queue, consumers: Option<u64>, report: &mut Report) {
    let mut add = |why: &str, remark: Option<String>| match remark {
        Some(remark) => report.add_with(Section::Differs, why, name.in_report(), &remark),
        None => report.add(Section::Differs, why, name.in_report()),
    };
    let seconds = |ms: u64| Some(format!("{} s", ms as f64 / 1000.0));
    if let Some(count) = consumers {
        let why =
            "Consumers still read from RabbitMQ. They are served before the shovel, and what they hold stays there.";
        add(why, Some(counted(count, "consumer")));
    }
    if let Some(ms) = new.limit("message-ttl") {
        add("The TTL of moved messages restarts, so they expire or are retried later.", seconds(ms));
    }
    if let Some(ms) = new.limit("expires") {
        let why = "Holdfast deletes this queue with the moved messages, unless a consumer comes within this time. \
                   So it is drained only while it has a consumer there, or with --accept-loss.";
        add(why, seconds(ms));
    }
    if new.limit("max-length").or(new.limit("max-length-bytes")).is_some() {
        add("This queue has a length limit. It is drained when its messages fit, so that none is pushed out.", None);
    }
    if let Some(limit) = old.limit("delivery-limit") {
        let why = "A message that a failed shovel gives back to RabbitMQ counts as delivered there. In Holdfast the \
                   delivery count restarts.";
        add(why, Some(format!("limit {limit}")));
    } else if old.count("delivery_limit").is_some() && new.setting("delivery-limit").is_none() {
        add(
            "RabbitMQ 4 drops or dead-letters a message after 20 deliveries. Holdfast has no limit unless \
             `delivery-limit` sets one.",
            None,
        );
    }
    if old.kind() == "quorum" && new.setting("max-priority").is_none() {
        add("Quorum queues have 32 strict priorities. This changes the order if publishers set `priority`.", None);
    }
    let [before, after] = [old, new].map(|queue| &queue.0["effective_policy_definition"]);
    let gained: Vec<&str> = DROPPING.into_iter().filter(|key| before[*key] != after[*key]).collect();
    if !before.is_null() && !gained.is_empty() {
        let why = "Policies give this queue other settings than in RabbitMQ, which skips a policy with a key that the \
                   queue's type lacks. Check them before messages arrive.";
        add(why, Some(with_policy(new, &gained)));
    }
}

fn with_policy(queue: &Queue, keys: &[&str]) -> String {
    let policy = queue.0["policy"].as_str().map_or("no policy".to_owned(), |name| format!("policy {}", shown(name)));
    format!("{policy}: {}", keys.join(" "))
}

/// Only a shovel from an exchange to an exchange drops unroutable messages by default, as all do in RabbitMQ.
fn add_holding_shovels(inventory: &ClusterInventory, preflighted: &DryRunOutcome, report: &mut Report) {
    let has_queue = |it: &Json| ["src-queue", "dest-queue"].iter().any(|key| it["value"][*key].is_string());
    let holding = chosen(inventory, "parameters").filter(|it| it["component"] == "shovel" && has_queue(it));
    for name in holding.map(|it| Name::of("parameters", it)).filter(|name| !preflighted.refused.contains_key(name)) {
        let why = "These shovels hold an unroutable message and wait until it has a route, where RabbitMQ drops it. To \
                   drop it, add \"on-unroutable\": \"drop\" to the shovel in Holdfast.";
        report.add(Section::Differs, why, name);
    }
}

fn add_delayed(inventory: &ClusterInventory, report: &mut Report) {
    let waiting = items(&inventory.exchanges)
        .iter()
        .filter_map(|it| Some((Name::of("exchanges", it), it["messages_delayed"].as_u64()?)));
    let waiting: BTreeMap<Name, u64> = waiting.collect();
    for exchange in chosen(inventory, "exchanges").filter(|exchange| exchange["type"] == "x-delayed-message") {
        let name = Name::of("exchanges", exchange);
        let remark = waiting.get(&name).map_or("not counted".to_owned(), |count| counted(*count, "message"));
        let why = "Delayed messages wait where no shovel can read them. Keep RabbitMQ running with --follow until they are due.";
        report.add_with(Section::Undrained, why, name, &remark);
    }
}

#[cfg(test)]
mod tests;
