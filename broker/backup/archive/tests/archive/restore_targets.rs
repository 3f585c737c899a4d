//! Choosing a point, the catalogue, and retention.

use std::sync::Arc;

use holdfast_archive::*;
use holdfast_machines::ids::RaftGroupId;

use crate::model::{Source, keys, restore};

/// Has a point each second up to 16 s. Group 1 is behind from 5 s to 13 s.
fn with_gap() -> Source {
    let mut source = Source::new(keys());
    source.run(2);
    (0..10).for_each(|_| source.second(1));
    let mut orders = source.entries();
    orders[1].0 = Kind::State;
    source.shipments = vec![source.ship(&orders)];
    source.page(PageDraft::default());
    source.run(1);
    source
}

#[test]
fn a_time_gives_the_last_exact_point_within_five_seconds() {
    let source = with_gap();
    let cases = [
        (1_000, 1, false),
        (3_999, 3, false),
        (9_000, 4, false),
        (9_001, 9, true),
        (13_999, 13, true),
        (14_000, 14, false),
        (21_000, 16, false),
        (21_001, 16, true),
    ];
    for (time_ms, point, is_partial) in cases {
        let plan = restore(&source.archive, &Target::Time(time_ms), true).unwrap();
        assert_eq!((plan.point.point, plan.is_partial()), (point, is_partial), "at {time_ms}");
        let strict = if is_partial { Err(Error::Partial(Box::new(plan))) } else { Ok(plan) };
        assert_eq!(restore(&source.archive, &Target::Time(time_ms), false), strict);
    }
    let plan = restore(&source.archive, &Target::Point(9), true).unwrap();
    assert_eq!((&plan.behind, plan.places[&RaftGroupId(1)].index), (&[RaftGroupId(1)].into(), 7));
    assert!(plan.shortfall().ends_with("the exact point 4 of 1970-01-01T00:00:04Z"), "{}", plan.shortfall());
    for target in [Target::Time(999), Target::Point(0), Target::Point(17), Target::Backup("none".into())] {
        assert!(matches!(restore(&source.archive, &target, true), Err(Error::NotThere(_))), "{target:?}");
    }
    assert!(matches!(restore(&Source::new(keys()).archive, &Target::Latest, true), Err(Error::NotThere(_))));
}

#[test]
fn the_catalogue_shows_gaps_also_while_they_last() {
    let mut source = with_gap();
    (0..6).for_each(|_| source.second(1));
    source.page(PageDraft { overdue_ms: 21_000, ..PageDraft::default() });
    assert_eq!((source.cuts.len(), source.head.catalogue().gaps.len()), (1, 1));
    source.page(PageDraft { overdue_ms: 22_000, ..PageDraft::default() });
    let Catalogue { first, last, last_exact, gaps, .. } = source.archive.head().unwrap().catalogue();
    assert_eq!([first, last, last_exact].map(|mark| mark.unwrap().point), [1, 22, 16]);
    assert_eq!(gaps, [Gap { from_ms: 4_000, to_ms: Some(14_000) }, Gap { from_ms: 16_000, to_ms: None }]);
}

#[test]
fn retention_keeps_the_window_two_bases_and_backups() {
    let mut source = Source::new(keys());
    source.run(1);
    source.base();
    source.page(PageDraft { keep: vec![("monday".into(), source.head.exact.unwrap())], ..PageDraft::default() });
    (0..4).for_each(|_| source.base());
    let times = |source: &Source| source.head.bases.iter().map(|base| base.complete.time_ms).collect::<Vec<_>>();
    assert_eq!(times(&source), [1_000, 4_000, 6_000, 8_000, 10_000, 12_000]);
    for (keep_from_ms, oldest) in [(None, 1_000), (Some(7_000), 6_000), (Some(u64::MAX), 10_000)] {
        source.page(PageDraft { keep_from_ms, ..PageDraft::default() });
        source.prune();
        assert_eq!(times(&source)[0], oldest);
        restore(&source.archive, &Target::Time(oldest), false).unwrap();
        assert_eq!(restore(&source.archive, &Target::Backup("monday".into()), false).unwrap().point.point, 4);
    }
    let older = |source: &Source| {
        let numbers = source.names().into_iter().filter_map(|name| object_names::number(&name));
        numbers.filter(|number| *number < source.head.bases[0].first_page).collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(older(&source), [2, 3].into());
    source.page(PageDraft { release: vec!["monday".into()], ..PageDraft::default() });
    source.prune();
    assert_eq!(older(&source), [].into());
}

#[test]
fn a_base_is_due_after_a_day_or_much_traffic() {
    let mut source = Source::new(keys());
    source.run(2);
    assert!(!source.head.is_base_due());
    source.second(1);
    let mut shipment = source.ship(&source.entries());
    shipment.ranges[0].bytes = 4 << 30;
    source.shipments.push(shipment);
    assert!(source.draft(PageDraft::default()).unwrap().head.is_base_due());
    source.shipments.clear();
    source.now_ms += 24 * 3_600_000;
    source.run(1);
    assert!(source.head.is_base_due());
    source.base();
    assert!(!source.head.is_base_due());
}

#[test]
fn the_newest_page_is_found_with_few_listings() {
    for (first, newest) in [(1, 0), (1, 1), (1, 1000), (1, 1001), (1, 4001), (6_000_000, 6_020_000), (70_000, 70_001)] {
        let store = MemoryStore::default();
        let kept = (5..1500).filter(|page| *page < first);
        store.with_objects(|all| all.extend(kept.chain(first..=newest).map(|it| (object_names::page(it), "".into()))));
        assert_eq!(Archive::new(Arc::new(store.clone()), keys()).newest_page(), Ok(newest));
        assert!(store.requests() <= 24, "{} listings for {newest}", store.requests());
    }
}

#[test]
fn a_head_and_a_time_take_few_pages() {
    let mut source = Source::new(Keys::default());
    for _ in 0..200 {
        source.second(0);
        source.flush(PageDraft::default());
    }
    let before = source.store.requests();
    assert_eq!(source.archive.head().unwrap(), source.head);
    assert_eq!(source.store.requests() - before, 1 + 20);
    assert_eq!(source.archive.plan(&source.head, &Target::Time(61_500), false).unwrap().point.point, 61);
    assert!(source.store.requests() - before <= 21 + 10);
}

#[test]
fn retention_keeps_a_part_that_was_ordered_before_the_base_that_lists_it() {
    let mut source = Source::new(keys());
    source.run(1);
    source.second(1);
    let late = source.ship(&source.entries());
    source.page(PageDraft::default());
    source.page(PageDraft { begins_base: true, ..PageDraft::default() });
    let states: Vec<_> = source.head.missing_base_states().map(|lack| (Kind::BaseState, lack)).collect();
    source.shipments = vec![source.ship(&states), late];
    source.page(PageDraft::default());
    source.base();
    source.page(PageDraft { keep_from_ms: Some(u64::MAX), ..PageDraft::default() });
    source.prune();
    assert!(!source.names().contains(&object_names::page(2)));
    restore(&source.archive, &Target::Point(3), false).unwrap();
}
