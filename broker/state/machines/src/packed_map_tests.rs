//! Tests of the packed map.

use super::*;
use crate::codec::{Codec, Writer};
use proptest::prelude::*;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Pair {
    key: u64,
    value: u32,
}

thread_local! {
    /// How many records this test has unpacked.
    static UNPACKED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

impl Record for Pair {
    type Key = u64;

    fn key(&self) -> u64 {
        self.key
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(difference(before.key, self.key), out);
        put_varint(difference(u64::from(before.value), u64::from(self.value)), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        UNPACKED.set(UNPACKED.get() + 1);
        Some(Pair { key: follow(before.key, input.varint()?), value: input.follow32(before.value)? })
    }
}

fn bytes_of(map: &PackedMap<Pair>) -> usize {
    let of_block = |block: &Block<Pair>| match &block.content {
        Content::Open(records) => records.capacity() * size_of::<Pair>(),
        Content::Packed(block) => block.bytes.len(),
    };
    map.blocks.capacity() * size_of::<Block<Pair>>() + map.blocks.iter().map(of_block).sum::<usize>()
}

#[test]
fn a_packed_map_takes_under_three_bytes_per_record() {
    let map: PackedMap<Pair> = (0..1_000_000).map(|key| Pair { key, value: 7 }).collect();
    assert!(bytes_of(&map) < 3_000_000, "{} bytes", bytes_of(&map));
    assert_eq!(
        (map.len(), map.first(), map.last()),
        (1_000_000, Some(Pair { key: 0, value: 7 }), Some(Pair { key: 999_999, value: 7 }),)
    );
}

/// Regression: the console's search of a queue unpacked all earlier messages again for each page.
#[test]
fn reading_a_map_page_by_page_unpacks_each_record_a_few_times_at_most() {
    let mut map: PackedMap<Pair> = (0..20_000).map(|key| Pair { key, value: 7 }).collect();
    let removed: Vec<u64> = (0..20_000).step_by(7).collect();
    map.remove_each(&removed, |_| true);
    map.remove(&5_000);
    let read: PackedMap<Pair> = Codec::from_bytes(&map.to_bytes()).expect("readable");
    for map in [map, read] {
        UNPACKED.set(0);
        let pages = (0..map.len() + 500).step_by(100).flat_map(|skip| map.skipping(skip).take(100));
        let found: Vec<Pair> = pages.collect();
        assert!(UNPACKED.get() < 3 * map.len(), "{} for {} records", UNPACKED.get(), map.len());
        assert!(map.iter().eq(found));
        assert_eq!(map.skipping(usize::MAX).next(), None);
    }
}

#[test]
fn extreme_differences_decode_to_the_same_numbers() {
    for (from, to) in [(0, u64::MAX), (u64::MAX, 0), (5, 5), (1 << 63, 1), (0, 1 << 63)] {
        assert_eq!(follow(from, difference(from, to)), to);
    }
}

/// The released format, written record by record.
fn encoded(count: usize, records: &[Pair]) -> bytes::Bytes {
    let mut out = Writer::default();
    out.varint(count as u64);
    for row in records.chunks(1024) {
        let (mut bytes, mut before) = (Vec::new(), Pair::default());
        row.iter().for_each(|record| record.pack(&std::mem::replace(&mut before, *record), &mut bytes));
        out.bytes(&bytes);
    }
    out.into_bytes()
}

#[test]
fn encoding_unpacks_few_records_wherever_rows_and_blocks_end() {
    for removed in [0, 1, 2, 64, BLOCK - 1, BLOCK] {
        let mut map: PackedMap<Pair> = (0..20 * 1024).map(|key| Pair { key, value: key as u32 % 5 }).collect();
        map.remove_each(&Vec::from_iter(0..removed as u64), |_| true);
        let expected = encoded(map.len(), &Vec::from_iter(map.iter()));
        UNPACKED.set(0);
        assert_eq!(map.to_bytes(), expected, "{removed}");
        assert!(UNPACKED.get() < map.len() / 6, "{} of {} records", UNPACKED.get(), map.len());
    }
}

#[test]
fn packed_records_in_wrong_order_or_number_are_refused() {
    let encode = |count, records: &[Pair]| PackedMap::<Pair>::from_bytes(&encoded(count, records)).map(|map| map.len());
    let (low, high) = (Pair { key: 1, value: 1 }, Pair { key: 2, value: 1 });
    assert_eq!(encode(2, &[low, high]), Ok(2));
    assert!(encode(2, &[high, low]).is_err());
    assert!(encode(2, &[low, low]).is_err());
    assert!(encode(1, &[low, high]).is_err());
    assert!(encode(3, &[low, high]).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn a_packed_map_matches_a_btreemap(steps in prop::collection::vec((0..9u8, 0..4000u64, any::<u32>()), 0..6000)) {
        let mut ours = PackedMap::default();
        let mut plain = BTreeMap::new();
        let mut next = 2000;
        for (what, key, value) in steps {
            match what {
                0..=2 => {
                    next += 1 + key % 3;
                    ours.insert(Pair { key: next, value });
                    plain.insert(next, value);
                }
                8 => {
                    let first = if value % 2 == 0 { 0 } else { key };
                    let found = plain.range(first..=key + 50).next().map(|(key, _)| *key);
                    let removed = found.and_then(|key| plain.remove_entry(&key));
                    prop_assert_eq!(ours.remove_first_in(first, key + 50).map(|pair| (pair.key, pair.value)), removed);
                }
                3 => {
                    ours.insert(Pair { key, value });
                    plain.insert(key, value);
                }
                4 => {
                    let first = ours.pop_first().map(|one| (one.key, one.value));
                    prop_assert_eq!(first, plain.pop_first());
                }
                5 => prop_assert_eq!(ours.remove(&key).map(|one| one.value), plain.remove(&key)),
                6 if key % 50 == 1 => {
                    let mut keys: Vec<u64> = (key..key + 600).filter(|key| key % 3 > 0).flat_map(|key| [key; 2]).collect();
                    keys.extend(value.is_multiple_of(2).then_some(next));
                    keys.sort_unstable();
                    fn goes(value: &mut u32) -> bool {
                        *value ^= 2;
                        *value & 2 == 0
                    }
                    ours.remove_each(&keys, |one| goes(&mut one.value));
                    for key in keys {
                        if plain.get_mut(&key).is_some_and(goes) {
                            plain.remove(&key);
                        }
                    }
                }
                6 if key % 50 == 0 => {
                    let first = next - key / 8;
                    ours.remove_from(first);
                    plain.split_off(&first);
                }
                6 => {
                    let found = ours.get_mut(&key).map(|one| { one.value ^= 1; one.value });
                    prop_assert_eq!(found, plain.get_mut(&key).map(|one| { *one ^= 1; *one }));
                }
                _ => {
                    prop_assert_eq!(ours.get(&key).map(|one| one.value), plain.get(&key).copied());
                    let ahead = ours.from(key).next().map(|one| one.key);
                    prop_assert_eq!(ahead, plain.range(key..).next().map(|(key, _)| *key));
                    let behind = ours.before(&key).map(|one| one.key);
                    prop_assert_eq!(behind, plain.range(..key).next_back().map(|(key, _)| *key));
                    prop_assert_eq!(ours.last().map(|one| one.key), plain.last_key_value().map(|(key, _)| *key));
                }
            }
            prop_assert_eq!(ours.len(), plain.len());
        }
        let all: Vec<(u64, u32)> = ours.iter().map(|one| (one.key, one.value)).collect();
        prop_assert_eq!(&all, &plain.into_iter().collect::<Vec<_>>());
        let bytes = ours.to_bytes();
        prop_assert_eq!(&bytes, &encoded(ours.len(), &Vec::from_iter(ours.iter())));
        let mut back = PackedMap::<Pair>::from_bytes(&bytes).unwrap();
        let mut again: PackedMap<Pair> = ours.iter().collect();
        prop_assert_eq!(back.to_bytes(), &bytes[..]);
        prop_assert_eq!(again.to_bytes(), &bytes[..]);
        // Changes must work the same on blocks that were packed as a whole and on blocks that were built record by
        // record.
        for key in all.iter().map(|(key, _)| *key).step_by(7).chain([5000]) {
            for map in [&mut ours, &mut back, &mut again] {
                map.remove(&key);
                map.insert(Pair { key: key + 1, value: 3 });
            }
        }
        prop_assert_eq!(back.to_bytes(), ours.to_bytes());
        prop_assert_eq!(again.to_bytes(), ours.to_bytes());
        prop_assert_eq!((back.len(), again.len()), (ours.len(), ours.len()));
    }
}

#[test]
fn removing_the_last_records_unpacks_no_more_in_a_ten_times_larger_map() {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
    static UNPACKED: AtomicUsize = AtomicUsize::new(0);

    #[derive(Clone, Copy, Debug, Default)]
    struct Counted(u64);

    impl Record for Counted {
        type Key = u64;

        fn key(&self) -> u64 {
            self.0
        }

        fn pack(&self, _: &Self, out: &mut Vec<u8>) {
            put_varint(self.0, out);
        }

        fn unpack(_: &Self, input: &mut Packed<'_>) -> Option<Self> {
            UNPACKED.fetch_add(1, Relaxed);
            input.varint().map(Counted)
        }
    }

    let [small, large] = [20, 200].map(|blocks| {
        let len = blocks * BLOCK as u64;
        let mut map: PackedMap<Counted> = (0..len).map(Counted).collect();
        map.remove_each(&Vec::from_iter(len - 1000..len), |_| true);
        UNPACKED.swap(0, Relaxed)
    });
    assert_eq!(small, large);
}
