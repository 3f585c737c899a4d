//! Implements Kafka's timestamp type `LogAppendTime`, with which the broker sets the timestamps of records.
//!
//! A batch gets the time of its log entry, so time never goes back within a partition, whichever members the producers
//! use. The member that receives the batch only marks it, and whoever reads the batch from the log fills in the time.

use holdfast_machines::codec::Message;
use holdfast_machines::queue::{BatchHeader, StreamMessage};

use super::builder::seal;

fn set_time(message: &mut Message, max_timestamp: i64) {
    if let Some(header) = message.batch() {
        let attributes = header.attributes | BatchHeader::APPEND_TIME;
        message.body = seal(message.body.to_vec(), &BatchHeader { attributes, max_timestamp, ..header });
    }
}

pub fn mark(message: &mut Message) {
    set_time(message, -1);
}

/// Changes only a batch that is marked, and has no time yet.
#[inline]
pub fn fill_in(one: &mut StreamMessage) {
    if one.message.awaits_append_time() {
        set_time(&mut one.message, one.arrived_ms as i64);
    }
}
