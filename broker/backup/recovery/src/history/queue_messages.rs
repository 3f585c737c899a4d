//! Follows the messages of one queue from their arrival to their end.
//!
//! Most end soon, so the newest wait in memory, and are written only if they are selected. The others are written
//! without an end, and take a few bytes of memory each until they get it.

use std::collections::{BTreeMap, VecDeque};

use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::ids::MessageRef;
use holdfast_machines::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Fate, HeldMessage, QueueMachine};

use super::log_follower::{Affected, Context, Continuity};
use super::past_message::{Content, End, PastMessage, Position};
use super::query::Verdict;
use super::spool::{Row, Runs, Scratch};
use super::state_payloads::Publish;
use super::{FateCounts, HistoryError};

/// A written message that has not ended.
#[derive(Clone, Copy, Debug, Default)]
struct Open {
    at: MessageRef,
    row: u64,
    deliveries: u32,
}

impl Record for Open {
    type Key = MessageRef;

    fn key(&self) -> MessageRef {
        self.at
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(difference(before.at.index, self.at.index), out);
        put_varint(difference(before.at.sub.into(), self.at.sub.into()), out);
        put_varint(difference(before.row, self.row), out);
        put_varint(self.deliveries.into(), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let at = MessageRef { index: follow(before.at.index, input.varint()?), sub: input.follow32(before.at.sub)? };
        Some(Self { at, row: follow(before.row, input.varint()?), deliveries: input.varint32()? })
    }
}

#[derive(Default)]
pub(super) struct QueueMessages {
    pub(super) written: Runs,
    open: PackedMap<Open>,
    /// In the order of their places.
    newest: VecDeque<Row>,
    /// Those that were not written, because their fate was not asked for.
    pub(super) left_out: FateCounts,
    /// A forced recovery may follow. Then all are written, so that they are known if they come back.
    pub(super) may_see_again: bool,
}

fn memory_of(row: &Row) -> isize {
    (size_of::<Row>() + row.content.len()) as isize
}

impl Row {
    pub(super) fn in_queue<'a>(&self, queue: &'a str, message: &'a Message) -> PastMessage<'a> {
        let Self { at, arrived_ms, body_bytes, end, .. } = *self;
        PastMessage {
            queue,
            position: Position::InQueue(at),
            arrived_ms,
            body_bytes,
            end,
            content: Content::Message(message),
        }
    }
}

impl QueueMessages {
    pub(super) fn has_open(&self) -> bool {
        !self.open.is_empty() || !self.newest.is_empty()
    }

    pub(super) fn arrive(
        &mut self,
        HeldMessage { at, deliveries }: HeldMessage,
        Publish { arrived_ms, mut message }: Publish,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<(), HistoryError> {
        if !cx.matcher.may_select(at, &message, arrived_ms) {
            return Ok(());
        }
        let body_bytes = message.body.len() as u32;
        if !cx.matcher.needs_bodies() {
            message.body.clear();
        }
        let row =
            Row { at, arrived_ms, body_bytes, end: End { deliveries, ..End::default() }, content: message.to_bytes() };
        *cx.memory_left -= memory_of(&row);
        self.newest.push_back(row);
        self.write_oldest(0, cx)
    }

    fn among_newest(&mut self, at: MessageRef) -> Option<&mut Row> {
        let is_possible = self.newest.front().is_some_and(|oldest| oldest.at <= at);
        let place = is_possible.then(|| self.newest.binary_search_by_key(&at, |row| row.at))?.ok()?;
        self.newest.get_mut(place)
    }

    pub(super) fn delivered(&mut self, at: MessageRef) {
        if let Some(row) = self.among_newest(at) {
            row.end.deliveries = row.end.deliveries.saturating_add(1);
        } else if let Some(open) = self.open.get_mut(&at) {
            open.deliveries = open.deliveries.saturating_add(1);
        }
    }

    pub(super) fn end(
        &mut self,
        at: MessageRef,
        fate: Fate,
        now_ms: u64,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<(), HistoryError> {
        if let Some(row) = self.among_newest(at) {
            row.end = End { fate, at_ms: Some(now_ms), ..row.end };
            return self.write_oldest(0, cx);
        }
        if let Some(Open { row, deliveries, .. }) = self.open.remove(&at) {
            planted_bug!(LateEndForgotten => return Ok(()));
            cx.spool.set_end(row, End { fate, at_ms: Some(now_ms), deliveries })?;
        }
        Ok(())
    }

    /// Writes the oldest messages that have ended, and others until this much memory is left.
    fn write_oldest(&mut self, wanted: isize, cx: &mut Context<'_, impl Scratch>) -> Result<(), HistoryError> {
        while let Some(row) = self.newest.pop_front_if(|row| row.end.at_ms.is_some() || *cx.memory_left < wanted) {
            *cx.memory_left += memory_of(&row);
            if row.end.at_ms.is_none() {
                let offset = self.written.push(&row, cx.spool)?;
                self.open.insert(Open { at: row.at, row: offset, deliveries: row.end.deliveries });
                continue;
            }
            match cx.matcher.judge(&row.in_queue("", &row.message()?)) {
                _ if self.may_see_again => drop(self.written.push(&row, cx.spool)?),
                Verdict::Selected => drop(self.written.push(&row, cx.spool)?),
                Verdict::LeftOut => *self.left_out.entry(row.end.fate).or_default() += 1,
                Verdict::Outside => {}
            }
        }
        Ok(())
    }

    /// Ends all messages that have not ended, and returns their number.
    pub(super) fn close(
        &mut self,
        fate: Fate,
        at_ms: Option<u64>,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<u64, HistoryError> {
        self.write_oldest(isize::MAX, cx)?;
        let open = std::mem::take(&mut self.open);
        open.iter().try_for_each(|it| cx.spool.set_end(it.row, End { fate, at_ms, deliveries: it.deliveries }))?;
        Ok(open.len() as u64)
    }

    /// Goes on with the messages that a state has. The known ones that it lacks have left at about `at_ms`.
    pub(super) fn continue_with(
        &mut self,
        held: &[HeldMessage],
        machine: &QueueMachine,
        continuity: Continuity,
        at_ms: u64,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<Affected, HistoryError> {
        self.write_oldest(isize::MAX, cx)?;
        let mut returned = 0;
        let earlier = match continuity {
            Continuity::OtherLog => self.rows_at(held, cx)?,
            Continuity::SameLog => BTreeMap::new(),
        };
        let mut gone = Self { open: std::mem::take(&mut self.open), ..Self::default() };
        for one in held {
            let publish = cx.payloads.publish_at(one.at, machine)?;
            let known = match continuity {
                Continuity::SameLog => gone.open.get(&one.at),
                Continuity::OtherLog => publish.as_ref().and_then(|it| earlier.get(&(one.at, it.arrived_ms)).copied()),
            };
            planted_bug!(KnownMessagesListedAgain => let known = None::<Open>);
            match (known, publish) {
                (Some(known), _) => {
                    let was_open = gone.open.get(&one.at).is_some_and(|open| open.row == known.row);
                    let open = if was_open { gone.open.remove(&one.at) } else { None };
                    returned += u64::from(!was_open);
                    let deliveries = open.unwrap_or(known).deliveries.max(one.deliveries);
                    self.open.insert(Open { deliveries, ..known });
                }
                (None, Some(publish)) => self.arrive(*one, publish, cx)?,
                (None, None) => {}
            }
        }
        Ok(Affected { ended: gone.close(Fate::Unknown, Some(at_ms), cx)?, returned })
    }

    /// A forced recovery uses places again, and may bring back a message that had ended. So all rows are searched, and
    /// a message is known by its place and its time of arrival.
    fn rows_at(
        &self,
        held: &[HeldMessage],
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<BTreeMap<(MessageRef, u64), Open>, HistoryError> {
        let (mut found, mut rows) = (BTreeMap::new(), self.written.rows());
        while let Some(Row { at, arrived_ms, end, .. }) = rows.next(cx.spool)? {
            if held.binary_search_by_key(&at, |it| it.at).is_ok() {
                found.insert((at, arrived_ms), Open { at, row: rows.last_offset, deliveries: end.deliveries });
            }
        }
        Ok(found)
    }
}
