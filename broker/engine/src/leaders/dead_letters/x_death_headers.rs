//! Writes `x-death` and the related headers of a dead letter, in which RabbitMQ's clients find the message's history.

use holdfast_amqp_codec::{FieldArray, FieldTable, FieldValue, Properties, ShortStr};
use holdfast_machines::codec::Message;
use holdfast_machines::queue::DeathReason;

const HISTORY: &str = "x-death";

pub(super) struct Death<'a> {
    pub(super) queue: &'a str,
    pub(super) reason: DeathReason,
    /// Seconds since 1970.
    pub(super) at_s: u64,
}

/// A message as its dead-letter exchange gets it.
pub(super) struct DeadLettered {
    pub(super) message: Message,
    pub(super) headers: FieldTable,
    /// Whether the message has a new routing key. The keys of its `CC` header then no longer count.
    pub(super) has_new_key: bool,
    /// The entries of `x-death`, the latest first.
    deaths: Vec<FieldTable>,
}

fn text_of(death: &FieldTable, name: &str) -> Option<Vec<u8>> {
    match death.get(name) {
        Some(FieldValue::LongStr(text)) => Some(text.to_vec()),
        _ => None,
    }
}

impl Death<'_> {
    /// Returns the message as it is published to `exchange`, with this death in its headers. Without `key`, it keeps
    /// its own routing keys. Its expiration is removed, so that it does not expire again. All bytes are copied, because
    /// slices would keep the message's whole log entry in memory.
    pub(super) fn dead_letter(&self, message: Message, exchange: &str, key: Option<&str>) -> DeadLettered {
        let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
        let mut view = properties.view().unwrap_or_default();
        let before = view.headers.take().unwrap_or_default();
        let mut deaths: Vec<FieldTable> = match before.get(HISTORY) {
            Some(FieldValue::Array(array)) => array.iter().filter_map(as_table).collect(),
            _ => Vec::new(),
        };
        let expiration = view.expiration.take().map(ShortStr::into_bytes);
        let is_this = |death: &FieldTable| {
            text_of(death, "queue").as_deref() == Some(self.queue.as_bytes())
                && text_of(death, "reason").as_deref() == Some(self.reason.as_str().as_bytes())
        };
        let latest = match deaths.iter().position(is_this) {
            Some(at) => counted_once_more(&deaths.remove(at)),
            None => self.first(&message, &before, expiration),
        };
        deaths.insert(0, latest);
        let headers = self.headers(&before, &deaths, &message);
        view.headers = Some(headers.clone());
        let routing_key = key.map_or(&message.routing_key[..], str::as_bytes).to_vec().into();
        let message = Message {
            exchange: exchange.as_bytes().to_vec().into(),
            routing_key,
            properties: view.encode().into_bytes(),
            body: message.body.to_vec().into(),
        };
        DeadLettered { message, headers, has_new_key: key.is_some(), deaths }
    }

    /// The entry of `x-death` for the message's first death in this queue for this reason. As in RabbitMQ, its fields
    /// are sorted by name.
    fn first(&self, message: &Message, headers: &FieldTable, expiration: Option<bytes::Bytes>) -> FieldTable {
        let copies = match headers.get("CC") {
            Some(FieldValue::Array(keys)) => keys.iter().collect(),
            _ => Vec::new(),
        };
        let keys = std::iter::once(FieldValue::LongStr(message.routing_key.clone())).chain(copies);
        let original = expiration.map(|ttl| ("original-expiration", FieldValue::LongStr(ttl)));
        let entries = [("count", FieldValue::I64(1)), ("exchange", FieldValue::LongStr(message.exchange.clone()))]
            .into_iter()
            .chain(original)
            .chain([
                ("queue", FieldValue::text(self.queue)),
                ("reason", FieldValue::text(self.reason.as_str())),
                ("routing-keys", FieldValue::Array(FieldArray::from_values(keys))),
                ("time", FieldValue::Timestamp(self.at_s)),
            ]);
        FieldTable::from_entries(entries).unwrap_or_default()
    }

    /// Returns the headers with the new history. Consumers still see a `CC` header whose keys no longer count.
    fn headers(&self, before: &FieldTable, deaths: &[FieldTable], message: &Message) -> FieldTable {
        let is_ours = |name: &str| name == HISTORY || name.starts_with("x-last-death-");
        let kept = before.iter().filter(|(name, _)| !is_ours(name.as_str()));
        let mut entries: Vec<(bytes::Bytes, FieldValue)> =
            kept.map(|(name, value)| (name.into_bytes(), value)).collect();
        let history = FieldArray::from_values(deaths.iter().cloned().map(FieldValue::Table));
        entries.push((HISTORY.into(), FieldValue::Array(history)));
        let died_before = matches!(before.get(HISTORY), Some(FieldValue::Array(_)));
        let names: &[&str] = if died_before { &["x-last-death"] } else { &["x-first-death", "x-last-death"] };
        for name in names {
            entries.push((format!("{name}-exchange").into(), FieldValue::LongStr(message.exchange.clone())));
            entries.push((format!("{name}-queue").into(), FieldValue::text(self.queue)));
            entries.push((format!("{name}-reason").into(), FieldValue::text(self.reason.as_str())));
        }
        FieldTable::from_entries(entries).unwrap_or_default()
    }
}

/// Returns an entry of the history. Entries without all fields are ignored: a client has written them.
fn as_table(value: FieldValue) -> Option<FieldTable> {
    const FIELDS: [&str; 6] = ["count", "exchange", "queue", "reason", "routing-keys", "time"];
    match value {
        FieldValue::Table(table) if FIELDS.iter().all(|field| table.get(field).is_some()) => Some(table),
        _ => None,
    }
}

fn counted_once_more(death: &FieldTable) -> FieldTable {
    let count = death.get("count").and_then(|count| count.as_i64()).unwrap_or(0).saturating_add(1);
    death.with("count", FieldValue::I64(count)).unwrap_or_default()
}

impl DeadLettered {
    /// Tells whether the message was in this queue before and has not been rejected since. RabbitMQ drops such a
    /// message, because it would circulate for ever.
    pub(super) fn is_cycle(&self, queue: &str) -> bool {
        let is_rejected = |death: &FieldTable| text_of(death, "reason").as_deref() == Some(b"rejected");
        let last_time = self.deaths.iter().position(|it| text_of(it, "queue").as_deref() == Some(queue.as_bytes()));
        last_time.is_some_and(|at| !self.deaths[..=at].iter().any(is_rejected))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_amqp_codec::BasicProperties;

    fn message(headers: &[(&str, FieldValue)]) -> Message {
        let properties = BasicProperties {
            headers: Some(FieldTable::from_entries(headers.iter().cloned()).expect("headers")),
            delivery_mode: Some(2),
            expiration: Some(ShortStr::from_static("5000")),
            ..BasicProperties::default()
        };
        Message {
            exchange: "shop".into(),
            routing_key: "paid".into(),
            properties: properties.encode().into_bytes(),
            body: "x".into(),
        }
    }

    fn death(queue: &str, reason: DeathReason) -> Death<'_> {
        Death { queue, reason, at_s: 1_700_000_000 }
    }

    fn view(message: &Message) -> BasicProperties {
        Properties::parse(message.properties.clone()).expect("properties").view().expect("properties")
    }

    #[test]
    fn a_dead_letter_names_its_queue_and_reason_in_x_death() {
        let copies = FieldValue::Array(FieldArray::from_values([FieldValue::text("audit")]));
        let dead = death("orders", DeathReason::Rejected).dead_letter(message(&[("CC", copies)]), "dead", Some("late"));
        let Message { exchange, routing_key, body, .. } = &dead.message;
        assert_eq!((&exchange[..], &routing_key[..], &body[..]), (&b"dead"[..], &b"late"[..], &b"x"[..]));
        let seen = view(&dead.message);
        assert_eq!((seen.delivery_mode, seen.expiration), (Some(2), None));
        let headers = seen.headers.expect("headers");
        let keys = FieldArray::from_values([FieldValue::text("paid"), FieldValue::text("audit")]);
        let history = [
            ("count", FieldValue::I64(1)),
            ("exchange", FieldValue::text("shop")),
            ("original-expiration", FieldValue::text("5000")),
            ("queue", FieldValue::text("orders")),
            ("reason", FieldValue::text("rejected")),
            ("routing-keys", FieldValue::Array(keys)),
            ("time", FieldValue::Timestamp(1_700_000_000)),
        ];
        let history = FieldValue::Table(FieldTable::from_entries(history).expect("a table"));
        assert_eq!(headers.get("x-death"), Some(FieldValue::Array(FieldArray::from_values([history]))));
        let names: Vec<String> = headers.iter().map(|(name, _)| name.to_string()).collect();
        let of = |when| ["exchange", "queue", "reason"].map(|what| format!("x-{when}-death-{what}"));
        let expected: Vec<String> =
            ["CC", "x-death"].map(str::to_owned).into_iter().chain(of("first")).chain(of("last")).collect();
        assert_eq!(names, expected);
        assert!(dead.has_new_key, "the keys of CC were for its own exchange");
    }

    #[test]
    fn a_dead_letter_does_not_keep_its_log_entry_in_memory() {
        use holdfast_machines::codec::Codec;
        let entry = message(&[("mine", FieldValue::text("7"))]).to_bytes();
        let before = Message::from_bytes(&entry).expect("just written");
        let after = death("orders", DeathReason::Rejected).dead_letter(before, "dead", None).message;
        assert!(entry.is_unique(), "{after:?} shares it");
    }

    #[test]
    fn repeated_deaths_are_counted_in_x_death() {
        let mut last = message(&[("mine", FieldValue::I32(7))]);
        for (queue, reason) in
            [("a", DeathReason::Rejected), ("b", DeathReason::DeliveryLimit), ("a", DeathReason::Rejected)]
        {
            last = death(queue, reason).dead_letter(last, "dead", None).message;
        }
        let headers = view(&last).headers.expect("headers");
        let Some(FieldValue::Array(history)) = headers.get("x-death") else { panic!("{headers:?}") };
        let history: Vec<_> = history.iter().filter_map(as_table).collect();
        let counts: Vec<_> =
            history.iter().map(|it| (it.get("queue"), it.get("count").and_then(|count| count.as_i64()))).collect();
        assert_eq!(counts, [(Some(FieldValue::text("a")), Some(2)), (Some(FieldValue::text("b")), Some(1))]);
        let text = |name: &str| headers.get(name).and_then(|value| value.as_text().map(str::to_owned));
        assert_eq!(text("x-first-death-queue").as_deref(), Some("a"));
        assert_eq!(text("x-first-death-exchange").as_deref(), Some("shop"));
        assert_eq!(text("x-last-death-exchange").as_deref(), Some("dead"));
        assert_eq!(headers.get("mine"), Some(FieldValue::I32(7)));
        assert_eq!(&last.routing_key[..], b"paid", "it keeps its own without another");
    }

    #[test]
    fn a_dead_letter_cycle_with_a_rejection_is_allowed() {
        let limit = |queue, message| death(queue, DeathReason::DeliveryLimit).dead_letter(message, "dead", None);
        let once = limit("a", message(&[]));
        assert!(once.is_cycle("a"), "back into its own queue");
        assert!(!once.is_cycle("b"));
        let refused = death("b", DeathReason::Rejected).dead_letter(once.message, "dead", None);
        assert!(!refused.is_cycle("a"));
        assert!(!refused.is_cycle("b"));
        let again = limit("c", refused.message);
        assert!(again.is_cycle("c"));
        assert!(!again.is_cycle("a"), "b refused it on the way");
    }
}
