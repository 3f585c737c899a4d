//! Moves a Kafka consumer to the end of a partition that has no record before its end.
//!
//! Compaction keeps a partition's last record, but data of 0.5.0 and earlier may lack it, or end with a gap from a
//! restore. Many applications wait until their position has reached the end offset, and only a batch moves it.

use holdfast_kafka::codec::Placed;
use holdfast_kafka::messages::ToFetch;
use holdfast_kafka::records::Builder;
use holdfast_machines::queue::Decision;

/// The version of Fetch that the `Reader` of kafka-go sends.
const KAFKA_GO_VERSION: i16 = 10;

/// What a response has for the last offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Filler {
    /// kafka-go rewinds to offset 1 after an empty batch, and hands a marker to the application. It has no position
    /// for which an application could wait.
    Nothing,
    /// For older clients, some of which do not recognise markers.
    EmptyBatch,
    /// The position that librdkafka reports follows a transaction's marker, but not an empty batch.
    Marker,
}

impl Filler {
    /// Of the clients that use its version, only kafka-go and Sarama send a log start offset other than -1. Neither
    /// has a position. Client ids would not tell them, since applications choose these.
    pub(super) fn for_client(version: i16, wanted: &ToFetch) -> Filler {
        match version {
            KAFKA_GO_VERSION if wanted.log_start == 0 => Filler::Nothing,
            ..=KAFKA_GO_VERSION => Filler::EmptyBatch,
            _ => Filler::Marker,
        }
    }

    /// `end` is above 0.
    pub(super) fn before(self, end: u64) -> Option<Placed> {
        let batch = match self {
            Filler::Nothing => return None,
            Filler::EmptyBatch => Builder::empty(1),
            // Without a producer, it ends no transaction.
            Filler::Marker => Builder::marker(-1, -1, Decision::Commit, -1),
        };
        Some(Placed { offset: end - 1, batch })
    }
}

#[cfg(test)]
mod tests {
    use holdfast_machines::codec::Message;

    use super::*;

    #[test]
    fn each_client_gets_what_moves_it_to_the_end_without_harm() {
        let (empty, marker) = (Some((41, false)), Some((41, true)));
        for (client, version, log_start, expected) in [
            ("kafka-go", 10, 0, None),
            ("kafka-python", 10, -1, empty),
            ("an old librdkafka", 4, -1, empty),
            ("Sarama", 11, 0, marker),
            ("librdkafka", 13, -1, marker),
        ] {
            let filler = Filler::for_client(version, &ToFetch { log_start, ..Default::default() }).before(42);
            assert_eq!(filler.map(|it| (it.offset, Message::of_batch(it.batch).is_marker())), expected, "{client}");
        }
    }
}
