//! Whatever is shipped when, each listed point can be restored, and a standby follows.

use holdfast_archive::*;
use holdfast_machines::codec::Codec;
use holdfast_machines::ids::RaftGroupId;
use proptest::prelude::*;

use crate::model::{Sink, Source, keys, restore};

#[derive(Default)]
struct Standby {
    head: Head,
    reader: Reader,
    sink: Sink,
}

impl Standby {
    /// The request `fault` of the reading fails.
    fn follow(&mut self, source: &Source, fault: usize) {
        source.archive.follow(&mut self.head).unwrap();
        assert_eq!(self.head, source.head);
        let Some(newest) = self.head.newest else { return };
        let plan = source.archive.plan(&self.head, &Target::Point(newest.point), true).unwrap();
        source.store.fail(std::iter::repeat_n(None, fault).chain([Some(Fault::Unreachable)]));
        let outcome = self.reader.advance(&source.archive, &plan, |item| self.sink.take(item));
        source.store.fail([]);
        match outcome {
            Ok(()) => self.sink.check(&plan.places),
            Err(error) => assert!(matches!(error, Error::Store(_)), "{error}"),
        }
        let bookmark = Bookmark::from_bytes(&self.reader.bookmark().unwrap().to_bytes()).unwrap();
        self.reader = Reader::resume(bookmark, self.reader.places().clone());
    }
}

fn check_point(source: &Source, point: u64) {
    let plan = restore(&source.archive, &Target::Point(point), true).unwrap();
    let cut = &source.listed[point as usize - 1];
    assert_eq!(plan.point.time_ms, cut.time_ms);
    assert!(plan.behind.is_superset(&cut.behind));
    assert!(plan.places.keys().all(|group| cut.places.contains_key(group) || cut.behind.contains(group)));
    for (group, wanted) in &cut.places {
        let found = plan.places.get(group);
        assert!(found == Some(wanted) || plan.behind.contains(group));
        assert!(found.is_none_or(|found| found.incarnation != wanted.incarnation || found.index <= wanted.index));
    }
}

fn run(steps: &[(u8, u8)]) {
    let mut source = Source::new(keys());
    let mut standby = Standby::default();
    let mut late = Vec::new();
    for (new, &(step, choice)) in (2..).zip(steps) {
        let group = *source.groups.keys().nth(usize::from(choice) % source.groups.len()).unwrap();
        let is_queue = group != RaftGroupId::META;
        // Most histories begin in format 1, and continue in format 2.
        source.author.machine_version = if new > u64::from(steps[0].1 % 32) { 10 } else { 9 };
        match step {
            0..=3 => source.second(u64::from(choice % 4)),
            4 => drop(source.groups.insert(RaftGroupId(new), LogPosition { index: 1, ..LogPosition::default() })),
            5 if is_queue => drop(source.groups.remove(&group)),
            6 => {
                let place = source.groups.get_mut(&group).unwrap();
                place.incarnation.counter += 1;
                place.index = place.index.div_ceil(2);
            }
            7 => {
                source.second(1);
                let cut = source.cuts.last_mut().unwrap();
                cut.places.remove(&group);
                cut.behind.insert(group);
            }
            8..=12 => {
                let mut orders = if step == 8 { source.states() } else { source.entries() };
                if step == 9 {
                    // The log is compacted.
                    let LogPosition { incarnation, index: to } = source.groups[&group];
                    let after = source.head.archived(group, incarnation).filter(|_| choice < 200).unwrap_or(0);
                    orders = vec![(Kind::State, MissingRange { group, incarnation, after, to })];
                }
                orders.retain(|(_, lack)| choice % 3 > 0 || lack.group != group);
                let shipment = source.ship(&orders);
                if choice % 4 == 0 { late.push(shipment) } else { source.shipments.insert(0, shipment) }
            }
            13 => source.shipments.append(&mut late),
            14..=16 => {
                source.page(PageDraft { overdue_ms: source.now_ms * u64::from(choice % 2), ..PageDraft::default() })
            }
            17 => source.page(PageDraft { begins_base: true, ..PageDraft::default() }),
            18 => {
                let keep = source.head.newest.map(|mark| (format!("backup-{}", choice % 3), mark));
                let release = vec![format!("backup-{}", choice % 5)];
                source.flush(PageDraft { keep: keep.into_iter().collect(), release, ..PageDraft::default() });
            }
            19 => {
                standby.follow(&source, 10_000);
                let keep_from_ms = Some(source.now_ms.saturating_sub(u64::from(choice % 8) * 1000));
                source.page(PageDraft { keep_from_ms, ..PageDraft::default() });
                standby.follow(&source, 10_000);
                source.prune();
            }
            _ => standby.follow(&source, usize::from(choice % 16)),
        }
    }
    // Once all is shipped, points are exact and the base is complete.
    for _ in 0..2 {
        source.second(1);
        source.flush(PageDraft { overdue_ms: u64::MAX, ..PageDraft::default() });
    }
    assert!(source.head.exact == source.head.newest && !source.head.is_making_base());
    standby.follow(&source, 10_000);
    assert_eq!(standby.reader.places(), &source.groups);
    assert_eq!(source.archive.head().unwrap(), source.head);
    assert_eq!(source.archive.verify(&source.head).unwrap().problems, []);
    let Catalogue { first, last, backups, .. } = source.head.catalogue();
    let window = first.unwrap().point..=last.unwrap().point;
    window.chain(backups.iter().map(|backup| backup.point.point)).for_each(|point| check_point(&source, point));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_point_of_any_history_is_restored(steps in prop::collection::vec((0..22u8, any::<u8>()), 0..100)) {
        run(&steps);
    }
}

#[test]
fn a_base_loses_no_point_although_its_states_come_before_the_entries() {
    let mut source = Source::new(keys());
    source.run(1);
    source.page(PageDraft { begins_base: true, ..PageDraft::default() });
    source.second(3);
    source.second(3);
    source.shipments = vec![source.ship(&source.states())];
    source.page(PageDraft::default());
    source.run(1);
    assert_eq!(source.head.bases.len(), 2);
    (1..=6).for_each(|point| drop(restore(&source.archive, &Target::Point(point), false).unwrap()));
}

#[test]
fn a_reader_of_one_group_needs_no_part_of_the_others() {
    let mut source = Source::new(keys());
    source.second(9);
    let (meta, queue): (Vec<_>, Vec<_>) = source.entries().into_iter().partition(|it| it.1.group == RaftGroupId::META);
    source.shipments = vec![source.ship(&meta), source.ship(&queue)];
    source.store.delete(&[source.shipments[1].part_name(0)]).unwrap();
    source.page(PageDraft::default());
    let plan = source.archive.plan(&source.head, &Target::Latest, false).unwrap();
    let (mut reader, mut sink) = (Reader::only([RaftGroupId::META]), Sink::default());
    reader.advance(&source.archive, &plan, |item| sink.take(item)).unwrap();
    sink.check(&[(RaftGroupId::META, plan.places[&RaftGroupId::META])].into());
}

#[test]
fn a_new_epoch_begins_again_and_keeps_the_points_before_it() {
    let mut source = Source::new(keys());
    let mut standby = Standby::default();
    source.run(2);
    standby.follow(&source, 10_000);
    source.author.epoch = 2;
    source.groups.values_mut().for_each(|place| place.index = 2);
    source.page(PageDraft::default());
    assert_eq!(restore(&source.archive, &Target::Latest, false).unwrap().author.epoch, 1);
    source.run(1);
    let plan = restore(&source.archive, &Target::Latest, false).unwrap();
    assert_eq!(plan.places, source.groups);
    assert_eq!(standby.reader.advance(&source.archive, &plan, |_| Ok(())), Err(Error::NewEpoch { epoch: 2 }));
    check_point(&source, 3);
}

#[test]
fn an_entry_spans_frames_and_parts() {
    let mut source = Source::new(keys());
    let large: Vec<u8> = Digest::of(&[]).0[..31].repeat(PART_BYTES / 31 + 1);
    let mut packer = Packer::new(&keys(), 1, source.salt());
    packer.begin(RaftGroupId::META, Default::default(), Kind::State, 0);
    packer.machine(1, 1, b"").unwrap();
    packer.begin(RaftGroupId::META, Default::default(), Kind::Entries, 1);
    assert!(packer.entry(3, 1, b"").is_err() && packer.payload(2, b"").is_err());
    packer.entry(2, 1, &large).unwrap();
    source.archive.put(&packer.take_part().unwrap()).unwrap();
    packer.begin(RaftGroupId(1), Default::default(), Kind::State, 0);
    packer.payload(2, b"a state that is given up").unwrap();
    let (parts, shipment) = packer.finish().unwrap();
    assert_eq!((parts.len(), shipment.ranges.len()), (1, 2));
    source.archive.put(&parts[0]).unwrap();
    source.shipments.push(shipment);
    source.groups.remove(&RaftGroupId(1));
    source.second(1);
    source.page(PageDraft::default());
    let plan = source.archive.plan(&source.head, &Target::Latest, false).unwrap();
    let mut last = None;
    let keep = |item: Item| {
        last = Some(item.piece);
        Ok::<(), Error>(())
    };
    Reader::all().advance(&source.archive, &plan, keep).unwrap();
    assert!(last == Some(Piece::Entry { index: 2, term: 1, payload: large.into() }));
}
