//! Prevents duplicates when a shovel or federation link moves messages between two Holdfast clusters.
//!
//! See "No duplicates" in docs/internals/decisions.md.
//!
//! The source puts a [`Mark`] on each delivery, and the destination's queues remember it. The runner only carries the
//! mark, and says whether it has published the message on an earlier channel.

mod message_identity_header;

use holdfast_amqp_codec::{FieldTable, FieldValue, Properties, ReplyCode};

use crate::link_config::{AckMode, LinkKind, LinkName};
pub use message_identity_header::Mark;

/// A broker with this server property writes and reads marks. A client with this property publishes them.
pub const CAPABILITY: &str = "holdfast_forwarding";
/// The argument with which a consumer asks for marks. Its value names the link.
pub const CONSUMER_ARGUMENT: &str = "x-holdfast-link";
/// A `basic.return` with this code and no content says that a queue had the message already. Its confirm follows.
pub const DUPLICATE: ReplyCode = ReplyCode::Success;

/// Whether a runner may move messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunMode {
    /// The link's local queue does not exist yet. The runner declares it, and moves no message.
    Preparing,
    Runs,
}

/// Carries marks from the source of a link to its destination.
#[derive(Debug)]
pub struct Deduplicator {
    /// `None` if the link does not wait for confirms.
    link: Option<String>,
    source_marks: bool,
    destination_reads: bool,
    /// The last delivery had no mark. Those of a stream have none.
    has_unmarked: bool,
    frame_max: u32,
    /// Counts the channels on which the link has published.
    channel: u64,
}

/// What the runner keeps with each message until it is acknowledged.
#[derive(Clone, Debug, Default)]
pub struct Ticket {
    mark: Option<Mark>,
    first_channel: Option<u64>,
}

impl Deduplicator {
    pub fn new(name: &LinkName, ack_mode: AckMode) -> Deduplicator {
        let resource = match &name.kind {
            LinkKind::Shovel => "shovel".to_owned(),
            LinkKind::Exchange { local, .. } => format!("exchange {local}"),
            LinkKind::Queue { local, .. } => format!("queue {local}"),
        };
        let link = (ack_mode == AckMode::OnConfirm).then(|| format!("{} {} {resource}", name.vhost, name.name));
        Deduplicator {
            link,
            source_marks: false,
            destination_reads: false,
            has_unmarked: false,
            frame_max: 0,
            channel: 0,
        }
    }

    /// The entry that the client properties of the destination's connection must have.
    pub fn client_property() -> (&'static str, FieldValue) {
        (CAPABILITY, FieldValue::Bool(true))
    }

    /// Call this for each new channel on which the link publishes. `frame_max` is that of the connection.
    pub fn destination_opened(&mut self, server_properties: &FieldTable, frame_max: u32) {
        self.destination_reads = has_capability(server_properties);
        self.frame_max = frame_max;
        self.channel += 1;
    }

    /// Call this for each new connection to the source.
    pub fn source_opened(&mut self, server_properties: &FieldTable) {
        self.source_marks = self.link.is_some() && has_capability(server_properties);
    }

    /// The arguments of each `basic.consume`, given the link's own.
    pub fn consumer_arguments(&self, own: &FieldTable) -> FieldTable {
        let own = own.without(CONSUMER_ARGUMENT);
        let link = self.link.as_ref().filter(|_| self.source_marks);
        link.and_then(|link| own.with(CONSUMER_ARGUMENT, FieldValue::text(link)).ok()).unwrap_or(own)
    }

    /// Takes the mark off a delivery, before anything else reads its properties.
    pub fn delivered(&self, properties: Properties) -> (Ticket, Properties) {
        match self.source_marks.then(|| Mark::take(&properties)).flatten() {
            Some((mark, own)) => (Ticket { mark: Some(mark), first_channel: None }, own),
            None => (Ticket::default(), properties),
        }
    }

    /// Call this with the ticket of each delivery that the link takes.
    pub fn took(&mut self, ticket: &Ticket) {
        self.has_unmarked = ticket.mark.is_none();
    }

    /// Whether the delivery that the link took last is known to come from a stream of Holdfast.
    pub(crate) fn is_from_stream(&self, properties: &Properties) -> bool {
        let has_offset = || properties.headers().ok().flatten().is_some_and(|it| it.get("x-stream-offset").is_some());
        self.source_marks && self.has_unmarked && has_offset()
    }

    /// The properties to send. Call this each time the message is published, with its properties without a mark.
    pub fn publishing(&self, ticket: &mut Ticket, properties: &Properties) -> Properties {
        // Publishes of one channel reach a queue in order. That of an earlier channel may still be under way.
        let is_again = *ticket.first_channel.get_or_insert(self.channel) != self.channel;
        planted_bug!(RepeatNotMarked => let is_again = false);
        match ticket.mark {
            _ if !self.destination_reads => properties.clone(),
            Some(mark) => Mark { is_repeated: mark.is_repeated || is_again, ..mark }.put(properties, self.frame_max),
            None => Mark::without_lookalikes(properties),
        }
    }

    /// Whether the source is Holdfast, and the link waits for confirms.
    pub fn has_marking_source(&self) -> bool {
        self.source_marks
    }

    /// Whether both ends are Holdfast, and the link waits for confirms.
    pub fn carries_marks(&self) -> bool {
        self.source_marks && self.destination_reads
    }

    /// Whether the link carries marks, and its source queue gives them.
    pub fn is_duplicate_free(&self) -> bool {
        self.carries_marks() && !self.has_unmarked
    }

    /// Whether a `basic.return` is the notice [`DUPLICATE`], which is counted and says nothing else.
    pub fn is_duplicate_notice(&self, reply_code: u16) -> bool {
        self.destination_reads && reply_code == DUPLICATE.number()
    }
}

fn has_capability(server_properties: &FieldTable) -> bool {
    server_properties.get(CAPABILITY) == Some(FieldValue::Bool(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_may_repeat_messages_that_come_without_a_mark() {
        let holdfast = FieldTable::default().with(CAPABILITY, FieldValue::Bool(true)).unwrap();
        let name = LinkName { vhost: "/".into(), name: "s".into(), kind: LinkKind::Shovel };
        let mut once = Deduplicator::new(&name, AckMode::OnConfirm);
        once.source_opened(&holdfast);
        once.destination_opened(&holdfast, 0);
        let mark = Mark { source: 1, message: 1, run: 1, number: 1, done_below: 1, is_repeated: false };
        for (properties, repeats_nothing) in
            [(mark.put(&Properties::default(), 0), true), (Properties::default(), false)]
        {
            let (ticket, _) = once.delivered(properties);
            once.took(&ticket);
            assert_eq!(once.is_duplicate_free(), repeats_nothing);
        }
    }
}
