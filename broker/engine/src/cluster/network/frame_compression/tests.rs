//! Tests of the compression of frames between members.

use holdfast_machines::ids::BootId;
use holdfast_machines::time::Duration;

use super::wire_format::expanded_bytes;
use super::*;
use crate::cluster::network::peer_message::is_sent_again;
use crate::cx::rng::Rng;
use crate::peer_protocol::payload_references::Checksum;
use crate::peer_protocol::raft_group_ids::transient_group_of;

const QUEUE: RaftGroupId = RaftGroupId(1);

fn compressing() -> FrameCompressor {
    FrameCompressor { compression: Compression::Zstd, ..FrameCompressor::default() }
}

fn noise(length: usize) -> Vec<u8> {
    let mut rng = Rng::new(1);
    (0..length).map(|_| rng.next_u64() as u8).collect()
}

fn shortened(frames: &mut FrameCompressor, group: RaftGroupId, batch: &[u8]) -> Option<Bytes> {
    let message = PeerMessage::Commands { group, batch: Bytes::copy_from_slice(batch) };
    let short = frames.of_message(&message, &mut TrafficSavings::default())?;
    assert_eq!(expanded_bytes(&short), message.to_bytes().len());
    assert_eq!(FrameCompressor::default().expand(short.clone()), Ok(Some(message.to_bytes())));
    Some(short)
}

#[test]
fn only_what_shrinks_and_is_of_one_queue_is_compressed() {
    for (group, batch, is_compressed) in [
        (QUEUE, vec![7; MIN_BYTES], true),
        (QUEUE, vec![7; MIN_BYTES - 1], false),
        (QUEUE, vec![7; MAX_BYTES], false),
        (QUEUE, noise(4096), false),
        (RaftGroupId::META, vec![7; 4096], false),
        (transient_group_of(BootId(5)), vec![7; 4096], false),
    ] {
        assert_eq!(shortened(&mut compressing(), group, &batch).is_some(), is_compressed, "{group}, {}", batch.len());
    }
}

#[test]
fn a_right_guess_at_the_secret_of_another_queue_is_no_shorter() {
    let padded = |with| [noise(500), vec![with; 500]].concat();
    let mut frames = compressing();
    assert!(shortened(&mut frames, RaftGroupId(2), &padded(1)).is_some());
    assert_eq!(shortened(&mut frames, QUEUE, &padded(2)), shortened(&mut compressing(), QUEUE, &padded(2)));
}

#[test]
fn a_block_that_has_just_arrived_is_passed_on_without_compressing_it_again() {
    let (batch, mut leader) = ([7; 4096], compressing());
    leader.expand(shortened(&mut compressing(), QUEUE, &batch).unwrap()).unwrap();
    for compressed in [0, 0, batch.len()] {
        assert!(shortened(&mut leader, QUEUE, &batch).is_some());
        assert_eq!(leader.blocks.compressed_in_round, compressed);
        leader.tick(Some(MachineVersion::NEWEST), Compression::Zstd, Instant(0));
    }
}

#[test]
fn a_round_compresses_only_so_much() {
    let mut frames = compressing();
    let are_compressed =
        [1, 2, 3].map(|byte| shortened(&mut frames, QUEUE, &vec![byte; zstd_blocks::ROUND_BYTES / 2]).is_some());
    assert_eq!(are_compressed, [true, true, false]);
    frames.end_round();
    assert!(shortened(&mut frames, QUEUE, &[3; 4096]).is_some());
}

#[test]
fn a_frame_never_expands_beyond_its_stated_length() {
    let bytes = BlockCompressor::default().compress(&[0; 100_000]).unwrap();
    let block = |length| Part::Zstd { length, bytes: bytes.clone() };
    for (length, parts) in [
        (1000, vec![block(1000)]),
        (1000, vec![block(u32::MAX)]),
        (100_001, vec![block(100_000)]),
        (150_000, vec![block(100_000); 2]),
        (20_000_000, vec![block(100_000); 200]),
        (1, vec![Part::Plain { bytes: "ab".into() }]),
    ] {
        let frame = ShortFrame { first_byte: 0, length, parts }.to_bytes();
        assert!(expanded_bytes(&frame) <= MAX_BYTES);
        assert!(FrameCompressor::default().expand(frame).is_err(), "{length}");
    }
}

#[test]
fn a_damaged_frame_is_an_error_and_never_another_batch() {
    let batch = [noise(100), vec![7; 500]].concat();
    let short = shortened(&mut compressing(), QUEUE, &batch).unwrap();
    for at in 1..short.len() {
        assert!(expanded_bytes(&short.slice(..at)) >= at);
        assert!(FrameCompressor::default().expand(short.slice(..at)).is_err());
        let mut damaged = short.to_vec();
        damaged[at] ^= 0x11;
        if let Ok(Some(frame)) = FrameCompressor::default().expand(damaged.into()) {
            assert!(frame.ends_with(&batch), "{at}");
        }
    }
}

#[test]
fn a_full_link_may_drop_short_envelopes_but_no_short_commands() {
    assert!(is_sent_again(&ShortFrame::of(&vec![ENVELOPE_FRAME].into(), Vec::new()).to_bytes()));
    assert!(!is_sent_again(&shortened(&mut compressing(), QUEUE, &[7; 4096]).unwrap()));
}

#[test]
fn a_pack_is_left_out_once_and_only_for_followers_with_the_same() {
    let (mut packs, checksum) = (Packs::default(), Checksum::of(b"pack"));
    packs.proposing(
        QUEUE,
        &"pack".into(),
        &[(MemberId(2), checksum), (MemberId(3), Checksum::of(b"peck"))],
        Instant(0),
    );
    let omitted = [3, 2, 2].map(|to| packs.omit(QUEUE, MemberId(to), b"a pack"));
    assert_eq!(omitted, [None, Some((4, checksum)), None]);
}

#[test]
fn a_frame_whose_pack_is_gone_is_dropped() {
    for (seconds, expanded) in [(1, Some("pack".into())), (10, None)] {
        let mut frames = FrameCompressor::default();
        let checksum = frames.packs.keep_built(QUEUE, "pack".into(), Instant(0));
        frames.tick(Some(MachineVersion::NEWEST), Compression::None, Instant(0) + Duration::from_secs(seconds));
        let frame =
            ShortFrame { first_byte: 0, length: 4, parts: vec![Part::Pack { length: 4, group: QUEUE, checksum }] };
        assert_eq!(frames.expand(frame.to_bytes()), Ok(expanded));
    }
}
