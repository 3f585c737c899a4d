//! Kafka's requests and record batches.

use bytes::Bytes;
use holdfast_kafka::frames::Frames;
use holdfast_kafka::records::amqp_conversion::{AsRecord, Audience, message_of};
use holdfast_kafka::records::{BatchLimits, Builder, Compression, Unpacked};
use holdfast_kafka::supported_apis::Request;

use super::{Protocol, kafka_seeds, with_size};

pub struct Kafka;

impl Protocol for Kafka {
    fn repaired(frame: &[u8]) -> Vec<u8> {
        let frame = Bytes::from(with_size(frame, 0, 4));
        let mut repaired = frame.to_vec();
        if let Ok((_, Request::Produce(request))) = Request::decode(without_size(&frame)) {
            let batches = request.topics.iter().flat_map(|it| &it.partitions).flat_map(|it| &it.batches.0);
            for batch in batches.map(|it| &it.batch).filter(|it| it.len() > 21) {
                // A decoded batch is a slice of its frame.
                let at = batch.as_ptr().addr() - frame.as_ptr().addr();
                repaired[at + 17..at + 21].copy_from_slice(&crc32c::crc32c(&batch[21..]).to_be_bytes());
            }
        }
        repaired
    }

    fn check_codec(frame: &[u8]) {
        let frame = Bytes::copy_from_slice(frame);
        let mut frames = Frames::default();
        frames.push(frame.clone());
        frames.skip_batches_above(80);
        frames.pop();

        let Ok((header, request)) = Request::decode(without_size(&frame)) else { return };
        let encoded = request.encode(&header);
        let (_, again) = Request::decode(without_size(&encoded)).expect("an encoded request");
        assert_eq!(again.encode(&header), encoded);
        if let Request::Produce(request) = request {
            let checked = request.begin_check(header.version, |_, _| Ok(BatchLimits::default())).finish();
            let partitions = checked.topics.into_iter().flat_map(|it| it.partitions);
            partitions.filter_map(|it| it.batch.ok()).for_each(|batch| convert_to_amqp_and_back(&batch));
        }
    }

    fn seeds(password: &str) -> Vec<Vec<u8>> {
        kafka_seeds::all(password, &Default::default())
    }
}

fn without_size(frame: &Bytes) -> Bytes {
    frame.slice(frame.len().min(4)..)
}

fn convert_to_amqp_and_back(batch: &Bytes) {
    let unpacked = Unpacked::of(batch).expect("an accepted batch");
    for record in unpacked.records() {
        message_of(&record, &unpacked, Audience::Application);
        let mut builder = Builder::default();
        AsRecord::of(&message_of(&record, &unpacked, Audience::Link), "t").add_to(&mut builder, 1);
        let rebuilt = Unpacked::of(&builder.finish(Compression::None)).expect("a built batch");
        let again = rebuilt.records().next().expect("a record");
        assert_eq!((again.key, again.value), (record.key, record.value));
    }
}
