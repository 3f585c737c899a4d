//! Tracks which session holds which unacknowledged message. A message that a connected session holds must not be
//! delivered again as *redelivered*, neither to this session nor to another. This also applies after a change of leader
//! (docs/internals/decisions.md, "Consumers are replicated state").
//!
//! Only messages that were published once are checked. A session ends when its client closes or loses the connection,
//! or when the boot of its member was declared as ended.

use std::collections::{BTreeMap, BTreeSet};

use crate::MessageId;

/// Messages that connected sessions were given and have not returned.
///
/// An acknowledged message stays in this record. Until the acknowledgement is durable, the end of the session can make
/// the broker deliver the message again. Nothing else may do that.
#[derive(Clone, Debug, Default)]
pub struct UnackedDeliveries {
    holders: BTreeMap<MessageId, BTreeSet<u32>>,
    held_by: BTreeMap<u32, BTreeSet<MessageId>>,
    /// Messages that connected sessions returned, and that were not delivered again yet. The value is the session that
    /// returned the message last.
    on_the_way_back: BTreeMap<MessageId, u32>,
    /// How often each message was delivered again after a session had returned it.
    returns: BTreeMap<MessageId, u32>,
}

impl UnackedDeliveries {
    /// Records a delivery to a session. A delivery with the flag `redelivered` is a violation if a connected session
    /// still holds the message. Returns a description of the violation.
    pub fn given(&mut self, session: u32, id: MessageId, redelivered: bool) -> Option<String> {
        if self.on_the_way_back.remove(&id).is_some() {
            *self.returns.entry(id).or_default() += 1;
        }
        let holder = self.holders.get(&id).and_then(BTreeSet::first).copied();
        self.holders.entry(id).or_default().insert(session);
        self.held_by.entry(session).or_default().insert(id);
        let holder = holder.filter(|_| redelivered)?;
        Some(format!("{id:?} was redelivered to {session} while {holder} lives, which was given it and kept it"))
    }

    pub fn given_back(&mut self, session: u32, id: MessageId) {
        if let Some(holders) = self.holders.get_mut(&id) {
            holders.remove(&session);
        }
        if let Some(held) = self.held_by.get_mut(&session) {
            held.remove(&id);
        }
        self.on_the_way_back.insert(id, session);
    }

    /// The highest number of times that a message was delivered again after a session returned it. Returns by the end
    /// of a session do not count, because the broker may have caused that end.
    pub fn max_returns(&self) -> u32 {
        self.returns.values().max().copied().unwrap_or_default()
    }

    pub fn ended(&mut self, session: u32) {
        self.on_the_way_back.retain(|_, by| *by != session);
        for id in self.held_by.remove(&session).unwrap_or_default() {
            if let Some(holders) = self.holders.get_mut(&id) {
                holders.remove(&session);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: MessageId = MessageId { producer: 3, number: 77 };

    #[test]
    fn redelivery_of_a_message_that_an_open_session_holds_is_reported() {
        for session in [1, 2] {
            let mut unacked = UnackedDeliveries::default();
            assert_eq!(unacked.given(1, ID, false), None);
            assert!(unacked.given(session, ID, true).is_some());
        }
    }

    #[test]
    fn redelivery_after_a_requeue_or_a_session_end_is_allowed() {
        let mut unacked = UnackedDeliveries::default();
        assert_eq!(unacked.given(1, ID, false), None);
        unacked.given_back(1, ID);
        assert_eq!(unacked.given(2, ID, true), None);
        unacked.ended(2);
        assert_eq!(unacked.given(1, ID, true), None);
        assert_eq!(
            unacked.max_returns(),
            1,
            "the first came back from a session that lives, the second from one that ended"
        );
        unacked.given_back(1, ID);
        unacked.ended(1);
        assert_eq!(unacked.given(3, ID, true), None);
        assert_eq!(unacked.max_returns(), 1, "whether it was the broker's doing is not known");
    }
}
