//! An archive of each format, which every later build must read. Their files never change.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_archive::*;
use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::model::{KEY, Source, restore};

/// A line for each object: its name, and its bytes in base64.
const SAMPLE: &str = include_str!("format-1.txt");

fn keys(active: &str) -> Keys {
    Keys::parse(format!("k1: {KEY}\nplain: none").as_bytes(), Some(active)).unwrap()
}

/// Has each kind of range, base requirement, transition and ownership.
fn history() -> Source {
    let mut source = Source::new(keys("plain"));
    source.run(1);
    source.archive = Archive::new(Arc::new(source.store.clone()), keys("k1"));
    let incarnation = Incarnation { counter: 3, nonce: 0x0102_0304_0506_0708 };
    source.groups.insert(RaftGroupId(300), LogPosition { incarnation, index: 1 });
    source.now_ms += 9_000;
    source.second(1);
    source.second(1);
    let mut orders = source.entries();
    orders[1].0 = Kind::State;
    source.shipments = vec![source.ship(&orders)];
    source.page(PageDraft { keep: vec![("first".into(), source.head.exact.unwrap())], ..PageDraft::default() });
    source.page(PageDraft { begins_base: true, ..PageDraft::default() });
    source.groups.remove(&RaftGroupId(1));
    source.second(1);
    source.shipments = vec![source.ship(&source.states()[..1])];
    source.page(PageDraft::default());
    source.base();
    source.page(PageDraft { transition: OwnershipTransition::HandOver, ..PageDraft::default() });
    source.page(PageDraft { transition: OwnershipTransition::TakeBack, ..PageDraft::default() });
    source.base();
    source.page(PageDraft { keep_from_ms: Some(u64::MAX), release: vec!["other".into()], ..PageDraft::default() });
    let point = source.head.newest.unwrap();
    let claim = FencingRecord { successor: "b-id".into(), name: "b".into(), promotion: Promotion::Failover, point };
    source.page(PageDraft { transition: OwnershipTransition::Claim { claim }, ..PageDraft::default() });
    source.second(1);
    source.flush(PageDraft {
        transition: OwnershipTransition::Tail { is_last: true },
        begins_base: true,
        ..PageDraft::default()
    });
    source
}

fn objects(sample: &str) -> BTreeMap<String, bytes::Bytes> {
    let lines = sample.lines().filter_map(|line| line.split_once(' '));
    lines.map(|(name, it)| (name.into(), STANDARD.decode(it).unwrap().into())).collect()
}

#[test]
fn the_sample_of_format_1_is_continued_in_format_2() {
    let mut source = history();
    source.store.with_objects(|all| *all = objects(SAMPLE));
    // Its last two pages are a claim and the tail.
    source.store.delete(&[source.head.page - 1, source.head.page].map(object_names::page)).unwrap();
    (source.head, source.author.machine_version) = (source.archive.head().unwrap(), 10);
    (0..3).for_each(|_| source.base());
    source.page(PageDraft { keep_from_ms: Some(u64::MAX), ..PageDraft::default() });
    source.prune();
    assert!(source.names().iter().any(|name| name.starts_with(object_names::SHARED)));
    assert_eq!(source.archive.verify(&source.head).unwrap().problems, []);
    assert_eq!(restore(&source.archive, &Target::Latest, false).unwrap().places, source.groups);
    restore(&source.archive, &Target::Backup("first".into()), false).unwrap();
}

#[test]
fn the_sample_of_format_1_is_read() {
    let store = MemoryStore::default();
    store.with_objects(|all| *all = objects(SAMPLE));
    let (archive, expected) = (Archive::new(Arc::new(store), keys("k1")), history());
    let head = archive.head().unwrap();
    assert_eq!((head.catalogue(), &head.ownership), (expected.head.catalogue(), &expected.head.ownership));
    assert_eq!(archive.verify(&head).unwrap().problems, []);
    assert_eq!(restore(&archive, &Target::Backup("first".into()), false).unwrap().places, expected.listed[1].places);
    assert_eq!(restore(&archive, &Target::Point(10), false).unwrap().places, expected.groups);
    // The sizes and checksums of parts depend on the version of zstd. All else is written today as it was then.
    for number in 1..=head.page {
        let [then, now] = [&archive, &expected.archive].map(|archive| {
            let page = archive.page(number).unwrap();
            let ranges: Vec<_> = page.shipments.iter().map(|shipment| shipment.ranges.clone()).collect();
            (ranges, Page { previous: Digest::default(), before: None, shipments: Vec::new(), ..page })
        });
        assert_eq!(then, now);
    }
}

/// Its window refers to shared parts whose first page is deleted.
fn shared_history() -> Source {
    let mut source = Source::new(keys("k1"));
    source.author.machine_version = 10;
    source.groups.remove(&RaftGroupId(1));
    source.run(1);
    (0..3).for_each(|_| source.base());
    source.page(PageDraft { keep_from_ms: Some(u64::MAX), ..PageDraft::default() });
    source.prune();
    source
}

#[test]
fn the_sample_of_format_2_is_read() {
    let source = shared_history();
    source.store.with_objects(|all| *all = objects(include_str!("format-2.txt")));
    assert_eq!(source.archive.verify(&source.archive.head().unwrap()).unwrap().problems, []);
    assert_eq!(restore(&source.archive, &Target::Latest, false).unwrap().places, source.groups);
}

#[test]
#[ignore = "prints the sample for a new format"]
fn print_sample() {
    shared_history()
        .store
        .with_objects(|all| all.iter().for_each(|(name, it)| println!("{name} {}", STANDARD.encode(it))));
}
