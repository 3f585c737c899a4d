//! Marks the sends that a client may replay after a failover, so that each queue stores them once.
//!
//! A message's id is its producer and a number. Queues remember these in blocks, and keep a producer's last 16 blocks.
//! A mark also says up to where its block is known to be stored without a gap, which lets a queue forget the single
//! numbers. Nothing is concluded from the order of numbers: a send that failed is stored if it comes again.
//!
//! Transactions need no marks. Only a commit stores their messages, and clients never replay a commit.

use holdfast_machines::planted_bug;
use holdfast_machines::queue::mqtt_state::JMS_PRODUCER_BIT;
use holdfast_session::mqtt_engine_calls::{ExchangeId, Mark};
use sha2::{Digest, Sha256};

use crate::codec::ProducerId;
use crate::codec::fields::{Field, write_sized};

const BLOCK: u64 = 1024;

/// How far a producer's sends on this connection were stored without a gap.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StoredSends {
    /// All from the beginning of its block to this index, exclusive.
    below: u64,
}

/// Whose numbers a mark counts.
pub(crate) struct Sender<'a> {
    /// No user can make a queue drop the messages of another one.
    pub user: &'a str,
    pub producer: &'a ProducerId,
    /// The place in a composite destination, two of whose parts may lead to the same queue.
    pub part: u8,
}

/// Clients count from 1.
fn index_of(sequence: i64) -> u64 {
    sequence.cast_unsigned().wrapping_sub(1)
}

impl Sender<'_> {
    fn digest(&self) -> u128 {
        let mut named = Vec::with_capacity(128);
        write_sized(self.user.as_bytes(), &mut named);
        self.producer.write(&mut named);
        self.part.write(&mut named);
        Sha256::digest(named).first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes))
    }
}

impl StoredSends {
    pub fn record(&mut self, sequence: i64) {
        let index = index_of(sequence);
        if index == self.below || index.is_multiple_of(BLOCK) {
            self.below = index.wrapping_add(1);
        }
    }

    pub fn mark(self, sender: &Sender, sequence: i64) -> Mark {
        let (digest, index) = (sender.digest(), index_of(sequence));
        let done_below = if self.below / BLOCK == index / BLOCK { self.below % BLOCK } else { 0 };
        planted_bug!(NextSendTakenForReplay => let done_below = index % BLOCK + 2);
        Mark {
            session: (digest >> 64) as u64 | JMS_PRODUCER_BIT,
            exchange: ExchangeId { run: (digest as u64).wrapping_add(index / BLOCK), number: index % BLOCK },
            done_below,
        }
    }
}
