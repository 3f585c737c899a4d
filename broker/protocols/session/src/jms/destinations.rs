//! Parses destination names in ActiveMQ's syntax, such as `orders,topic://audit` and `jobs?consumer.exclusive=true`.

use holdfast_amqp_codec::{ReplyCode, ShortStr};

use crate::Refusal;

/// Each part of a composite destination costs a publish or a consumer.
const MAX_PARTS: usize = 32;
pub(super) const TOPICS: &str = "amq.topic";
/// These tune ActiveMQ's dispatch, or need a policy that it does not have by default.
const OPTIONS_WITHOUT_EFFECT: [&str; 4] =
    ["prefetchSize", "dispatchAsync", "maximumPendingMessageLimit", "retroactive"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Queue,
    Topic,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    pub kind: Kind,
    /// Also the routing key of its messages.
    pub name: ShortStr,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConsumerOptions {
    pub is_exclusive: bool,
    pub priority: Option<i32>,
}

/// What one name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destinations {
    /// At least one, and none twice.
    pub all: Vec<Destination>,
    pub options: ConsumerOptions,
}

pub(super) fn invalid(text: impl Into<String>) -> Refusal {
    Refusal::new(ReplyCode::CommandInvalid, text)
}

/// The session would drop line ends from some uses of a name, but not from others.
pub(super) fn checked_name(text: &str) -> Result<ShortStr, Refusal> {
    let name = ShortStr::new(text.to_owned()).ok().filter(|_| !text.is_empty() && !text.contains(['\r', '\n']));
    name.ok_or_else(|| invalid(format!("a name has 1 to 255 bytes, and no line ends: '{}'", ShortStr::truncated(text))))
}

fn is_wildcard(word: &str) -> bool {
    matches!(word, "*" | ">")
}

/// ActiveMQ writes `>` for all remaining words.
pub(super) fn binding_key(topic: &str) -> ShortStr {
    let mut words: Vec<&str> = topic.split('.').collect();
    if let Some(at) = words.iter().position(|word| *word == ">") {
        words.truncate(at);
        words.push("#");
    }
    ShortStr::truncated(&words.join("."))
}

impl Destination {
    fn parse(text: &str, kind: Kind) -> Result<Self, Refusal> {
        let unsupported = |text| Err(Refusal::new(ReplyCode::NotImplemented, text));
        let (kind, name) = match text.split_once("://") {
            Some(("queue", name)) => (Kind::Queue, name),
            Some(("topic", name)) => (Kind::Topic, name),
            Some(("temp-queue" | "temp-topic", _)) => {
                return unsupported("temporary destinations cannot be named in a list: use each by itself".to_owned());
            }
            _ => (kind, text),
        };
        let destination = Self { kind, name: checked_name(name)? };
        match kind {
            Kind::Queue if name.split('.').any(is_wildcard) && destination.virtual_topic().is_none() => {
                unsupported(format!("wildcard queues are not supported: list the queues, as in 'a,b', not '{name}'"))
            }
            _ if name == "ActiveMQ.Scheduler.Management" => unsupported(format!(
                "{name} is not supported: browse, delete or purge scheduled messages in the queue \
                 amq.delayed.amq.scheduled, with the console or the management API"
            )),
            Kind::Topic if name.starts_with("ActiveMQ.Advisory.") => {
                unsupported(format!("advisory topics are not supported: use the management API, not '{name}'"))
            }
            _ => Ok(destination),
        }
    }

    /// The exchange to which its messages are published.
    pub fn exchange(&self) -> ShortStr {
        match self.kind {
            Kind::Queue => ShortStr::EMPTY,
            Kind::Topic => ShortStr::from_static(TOPICS),
        }
    }

    /// For the queue `Consumer.NAME.VirtualTopic.orders`, the topic `VirtualTopic.orders`.
    pub(super) fn virtual_topic(&self) -> Option<&str> {
        let (consumer, topic) = self.name.as_str().strip_prefix("Consumer.")?.split_once('.')?;
        (self.kind == Kind::Queue && !is_wildcard(consumer) && topic.starts_with("VirtualTopic.")).then_some(topic)
    }
}

impl ConsumerOptions {
    /// As in ActiveMQ, only options that begin with `consumer.` are looked at.
    fn parse(query: &str) -> Result<Self, Refusal> {
        let mut options = Self::default();
        for option in query.split('&').filter_map(|option| option.strip_prefix("consumer.")) {
            let wrong = || {
                let known = "consumer.exclusive=true or consumer.priority=NUMBER";
                invalid(format!("write {known}, not the destination option consumer.{}", ShortStr::truncated(option)))
            };
            match option.split_once('=').ok_or_else(wrong)? {
                ("exclusive", value) => options.is_exclusive = value.to_lowercase().parse().map_err(|_| wrong())?,
                ("priority", value) => options.priority = Some(value.parse().map_err(|_| wrong())?),
                (name, _) if OPTIONS_WITHOUT_EFFECT.contains(&name) => {}
                _ => return Err(wrong()),
            }
        }
        Ok(options)
    }
}

impl Destinations {
    /// `kind` applies to the parts without `queue://` or `topic://`.
    pub fn parse(text: &str, kind: Kind) -> Result<Self, Refusal> {
        let (names, query) = text.split_once('?').unwrap_or((text, ""));
        if names.split(',').nth(MAX_PARTS).is_some() {
            return Err(invalid(format!("a composite destination has at most {MAX_PARTS} parts: use a virtual topic")));
        }
        let mut all = Vec::new();
        for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let destination = Destination::parse(name, kind)?;
            if !all.contains(&destination) {
                all.push(destination);
            }
        }
        if all.is_empty() {
            return Err(invalid("a destination needs a name"));
        }
        Ok(Self { all, options: ConsumerOptions::parse(query)? })
    }

    pub fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Destination> {
        self.all.iter().filter(move |destination| destination.kind == kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_split_and_virtual_topics_found() {
        let describe = |it: &Destination| {
            let topic = it.virtual_topic().map(|topic| format!(" <- {}", binding_key(topic)));
            format!("{:?} {}{}", it.kind, it.name, topic.unwrap_or_default())
        };
        for (text, wanted) in [
            ("a*b", "Queue a*b"),
            (" a, b,,a,topic://a?consumer.prefetchSize=1&other", "Queue a; Queue b; Topic a"),
            ("Consumer.A.VirtualTopic.x", "Queue Consumer.A.VirtualTopic.x <- VirtualTopic.x"),
            ("Consumer.A.VirtualTopic.*.>.y", "Queue Consumer.A.VirtualTopic.*.>.y <- VirtualTopic.*.#"),
            ("Consumer.A.B.VirtualTopic.x", "Queue Consumer.A.B.VirtualTopic.x"),
            ("topic://Consumer.A.VirtualTopic.x", "Topic Consumer.A.VirtualTopic.x"),
        ] {
            let parts: Vec<_> = Destinations::parse(text, Kind::Queue).unwrap().all.iter().map(describe).collect();
            assert_eq!(parts.join("; "), wanted);
        }
        let parsed = Destinations::parse("a?consumer.exclusive=TRUE&consumer.priority=7", Kind::Queue).unwrap();
        assert_eq!(parsed.options, ConsumerOptions { is_exclusive: true, priority: Some(7) });
    }

    #[test]
    fn what_cannot_work_is_rejected() {
        for (text, wanted) in [
            (",?x", "needs a name"),
            ("queue://", "1 to 255"),
            ("a\nb", "line ends"),
            (&"é".repeat(128), "1 to 255"),
            (&"a,".repeat(MAX_PARTS), "at most 32"),
            ("a.>", "wildcard"),
            ("Consumer.*.VirtualTopic.x", "wildcard"),
            ("a,temp-queue://b", "temporary"),
            ("topic://ActiveMQ.Advisory.Queue", "advisory"),
            ("topic://ActiveMQ.Scheduler.Management", "amq.delayed.amq.scheduled"),
            ("a?consumer.exclusive=yes", "consumer.exclusive=yes"),
            ("a?consumer.selector=x", "consumer.selector"),
        ] {
            let refusal = Destinations::parse(text, Kind::Queue).unwrap_err();
            assert!(refusal.text.contains(wanted), "{text}: {refusal:?}");
        }
    }
}
