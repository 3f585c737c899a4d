//! Remembers which ready messages the leader has examined for one consumer.
//!
//! New messages join the end of their priority's line, so one position for each line is enough for them. Those that
//! return are examined one by one, which spares a long queue a new search after each requeue.

use std::collections::{BTreeMap, BTreeSet};

use super::change_log::ChangeLog;
use crate::ids::MessageRef;
use crate::planted_bug;
use crate::queue::message_record::MessageRecord;
use crate::queue::ready_messages::ReadyMessages;

/// With more returned messages to examine, the cursor goes back to the first of them.
const MAX_RETURNED: usize = 128;

#[derive(Debug, Default)]
struct LineCursor {
    /// The messages from here on are not examined.
    next: MessageRef,
    /// Nor are these, which come before `next`.
    returned: BTreeSet<MessageRef>,
    /// The first match that was passed because another consumer had its group.
    first_withheld: Option<MessageRef>,
}

impl LineCursor {
    fn rewind(&mut self, to: MessageRef) {
        self.next = self.next.min(to);
        self.returned.retain(|at| *at < to);
    }
}

#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// By priority.
    lines: BTreeMap<u8, LineCursor>,
    /// The counts of the [`ChangeLog`] that are taken into account.
    returns: u64,
    releases: u64,
}

impl Cursor {
    /// Takes up the changes since the last call. Returns how many messages it has looked up.
    pub(super) fn catch_up(&mut self, log: &ChangeLog, ready: &ReadyMessages) -> usize {
        match log.returns_after(std::mem::replace(&mut self.returns, log.returns)) {
            None => self.lines.clear(),
            Some(returns) => returns.for_each(|message| {
                if let Some(line) = self.lines.get_mut(&message.priority).filter(|line| message.at < line.next) {
                    line.returned.insert(message.at);
                }
            }),
        }
        let has_free_groups = std::mem::replace(&mut self.releases, log.releases) != log.releases;
        planted_bug!(FreedGroupNotRescanned => let has_free_groups = false);
        let returned: usize = self.lines.values().map(|line| line.returned.len()).sum();
        for (&priority, line) in &mut self.lines {
            let crowded = line.returned.first().copied().filter(|_| returned > MAX_RETURNED);
            if let Some(first) = line.first_withheld.take_if(|_| has_free_groups).into_iter().chain(crowded).min() {
                line.rewind(first);
            }
            line.returned.retain(|&at| ready.get(crate::queue::Bookmark { priority, at }).is_some());
        }
        returned
    }

    /// The messages to examine, in the order of delivery.
    pub(super) fn ahead<'a>(&'a self, ready: &'a ReadyMessages) -> impl Iterator<Item = MessageRecord> + 'a {
        ready.lines_by_priority().flat_map(|(priority, line)| {
            let cursor = self.lines.get(&priority);
            planted_bug!(PriorityNotRescanned => let cursor = self.lines.values().max_by_key(|it| it.next));
            let returned = cursor.into_iter().flat_map(|it| &it.returned).filter_map(|at| line.get(at));
            returned.chain(line.from(cursor.map(|it| it.next).unwrap_or_default()))
        })
    }

    /// Moves past the first message of [`Cursor::ahead`].
    pub(super) fn pass(&mut self, message: &MessageRecord) {
        let line = self.lines.entry(message.priority).or_default();
        if !line.returned.remove(&message.at) {
            line.next = MessageRef { sub: message.at.sub.saturating_add(1), ..message.at };
        }
    }

    /// Comes back to this message when groups become free.
    pub(super) fn withhold(&mut self, message: &MessageRecord) {
        let first = self.lines.entry(message.priority).or_default().first_withheld.get_or_insert(message.at);
        *first = message.at.min(*first);
    }
}
