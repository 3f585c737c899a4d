//! Bases that refer to the parts of earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_archive::*;
use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::damage::check_refused;
use crate::model::{KEY, Source, keys, restore};

/// Its second base has shared parts.
fn sharing() -> Source {
    let mut source = Source::new(keys());
    source.author.machine_version = 10;
    source.second(60);
    source.run(1);
    source.base();
    source
}

fn shared(source: &Source) -> BTreeSet<String> {
    source.names().into_iter().filter(|name| name.starts_with(object_names::SHARED)).collect()
}

/// Leaves only two new bases in the window.
fn move_window(source: &mut Source) {
    (0..2).for_each(|_| source.base());
    source.page(PageDraft { keep_from_ms: Some(u64::MAX), ..PageDraft::default() });
    source.prune();
    assert_eq!(source.archive.verify(&source.head).unwrap().problems, []);
    restore(&source.archive, &Target::Latest, false).unwrap();
}

/// Makes a base with these payloads, and reads it back. Returns the number of shared parts that were uploaded.
fn base_of(source: &mut Source, payloads: &BTreeMap<u64, Vec<u8>>) -> usize {
    let (group, of, before) = (RaftGroupId::META, Incarnation::default(), shared(source).len());
    source.page(PageDraft { begins_base: true, ..PageDraft::default() });
    source.second(1000);
    let mut packer = Packer::new(&keys(), source.head.next_page(), source.salt()).with_part_bytes(16 << 10);
    packer.begin(group, of, Kind::State, 0);
    packer.share(Inventory::default().earlier(&source.archive, source.head.shared_page(group, of), group, of).unwrap());
    payloads.iter().for_each(|(index, payload)| packer.payload(*index, payload).unwrap());
    packer.machine(source.groups[&group].index, 1, b"").unwrap();
    let (parts, shipment) = packer.finish().unwrap();
    parts.iter().for_each(|part| source.archive.put(part).unwrap());
    source.shipments.push(shipment);
    source.page(PageDraft::default());
    let (plan, mut read) = (source.archive.plan(&source.head, &Target::Latest, false).unwrap(), BTreeMap::new());
    let keep = |item: Item| {
        if let Piece::Payload { index, payload } = item.piece {
            read.insert(index, payload.to_vec());
        }
        Ok::<(), Error>(())
    };
    Reader::all().advance(&source.archive, &plan, keep).unwrap();
    assert!(read == *payloads);
    shared(source).len() - before
}

#[test]
fn only_the_parts_whose_content_has_changed_are_uploaded() {
    let mut source = Source::new(keys());
    source.groups.remove(&RaftGroupId(1));
    let mut payloads: BTreeMap<u64, Vec<u8>> = (2..500).map(|index| (index, vec![1; 100])).collect();
    payloads.insert(500, vec![0; 64 << 10]);
    assert!(base_of(&mut source, &payloads) > 50);
    assert_eq!(base_of(&mut source, &payloads), 0);
    payloads.retain(|index, _| *index > 10);
    assert_eq!(base_of(&mut source, &payloads), 1, "the stream's retention");
    payloads.remove(&200);
    payloads.insert(300, vec![2; 100]);
    assert_eq!(base_of(&mut source, &payloads), 2, "one is gone, and one has other bytes of the same length");
    payloads.insert(501, vec![3]);
    assert_eq!(base_of(&mut source, &payloads), 0, "a small rest stays in the range");
    payloads.insert(502, vec![3; 100]);
    assert_eq!(base_of(&mut source, &payloads), 1);
}

#[test]
fn a_part_stays_while_a_base_or_a_backup_lists_it_and_no_longer() {
    let mut source = sharing();
    let first = shared(&source);
    source.base();
    source.page(PageDraft { keep: vec![("kept".into(), source.head.exact.unwrap())], ..PageDraft::default() });
    source.groups.remove(&RaftGroupId(1));
    move_window(&mut source);
    restore(&source.archive, &Target::Backup("kept".into()), false).unwrap();
    let with_backup = shared(&source).intersection(&first).count();
    source.page(PageDraft { release: vec!["kept".into()], ..PageDraft::default() });
    move_window(&mut source);
    assert!(with_backup > first.len() / 2);
    assert_eq!(shared(&source).intersection(&first).count(), with_backup / 2, "those of one of two groups");
}

#[test]
fn nothing_is_deleted_while_a_kept_page_cannot_be_read() {
    let mut source = sharing();
    move_window(&mut source);
    source.store.delete(&[object_names::page(source.head.bases[0].complete.page)]).unwrap();
    assert!(matches!(Sweep::of(&source.head).unwrap().step(&source.archive), Err(Error::Missing { .. })));
}

#[test]
fn no_base_refers_to_a_part_of_another_key_or_epoch_or_to_a_missing_one() {
    let changes: [fn(&mut Source); 4] = [
        |source| {
            let keys = Keys::parse(format!("k1: {KEY}\nk2: {}", "ab".repeat(32)).as_bytes(), Some("k2")).unwrap();
            source.archive = Archive::new(Arc::new(source.store.clone()), keys);
        },
        |source| source.author.epoch += 1,
        |source| source.store.delete(&Vec::from_iter(shared(source))).unwrap(),
        |source| source.store.delete(&[object_names::page(source.head.page)]).unwrap(),
    ];
    for change in changes {
        let mut source = sharing();
        let first = shared(&source);
        change(&mut source);
        move_window(&mut source);
        assert!(shared(&source).is_disjoint(&first) && shared(&source).len() >= first.len());
    }
}

#[test]
fn a_state_that_refers_to_a_page_that_is_no_longer_the_latest_is_not_listed() {
    let mut source = sharing();
    source.page(PageDraft { begins_base: true, ..PageDraft::default() });
    let late = source.ship(&source.states());
    source.flush(PageDraft::default());
    source.shipments.push(late);
    assert_eq!(source.draft(PageDraft { begins_base: true, ..PageDraft::default() }).unwrap().page.shipments, []);
}

#[test]
fn a_damaged_or_missing_shared_part_is_named() {
    let source = sharing();
    for name in shared(&source).iter().step_by(7) {
        check_refused(&source, name, None);
        check_refused(&source, name, Some(b"junk".to_vec()));
    }
}

#[test]
fn a_verification_and_a_restore_read_many_objects_at_once() {
    let mut source = sharing();
    source.base();
    source.second(200);
    source.run(20);
    let counts = || (source.store.requests(), source.store.round_trips());
    let before = counts();
    source.archive.verify(&source.head).unwrap();
    let verified = counts();
    assert_eq!(verified.0 - before.0, source.names().len() as u64, "each object is read once");
    restore(&source.archive, &Target::Latest, false).unwrap();
    for (from, to) in [(before, verified), (verified, counts())] {
        assert!(to.0 - from.0 > 16 * (to.1 - from.1), "{from:?} {to:?}");
    }
}

#[test]
fn objects_that_cannot_be_deleted_keep_no_others_and_go_later() {
    let mut source = sharing();
    // More pages than one listing has.
    (0..1100).for_each(|_| source.page(PageDraft::default()));
    (0..3).for_each(|_| source.base());
    source.page(PageDraft { keep_from_ms: Some(u64::MAX), ..PageDraft::default() });
    let all = source.store.with_objects(|objects| objects.clone());
    source.prune();
    let needed = BTreeSet::from_iter(source.names());
    for (folder, count) in
        [(object_names::PAGES, 1), (object_names::PAGES, 1050), (object_names::PARTS, 1), (object_names::SHARED, 1)]
    {
        source.store.with_objects(|objects| objects.clone_from(&all));
        let unneeded = all.keys().filter(|name| name.starts_with(folder) && !needed.contains(*name));
        let locked: BTreeSet<String> = unneeded.take(count).cloned().collect();
        source.store.set_locked(locked.clone());
        assert!(matches!(source.try_to_prune(), Err(Error::Store(StoreError::Refused(_)))), "{folder}");
        assert_eq!(BTreeSet::from_iter(source.names()), &needed | &locked);
        assert_eq!(source.archive.head().unwrap(), source.head);
        source.store.set_locked([]);
        source.prune();
        assert_eq!(BTreeSet::from_iter(source.names()), needed);
    }
}

#[test]
fn no_base_refers_to_a_part_that_a_verification_or_a_restore_has_found_damaged() {
    let finders: [fn(&Source) -> String; 2] = [
        |source| source.archive.verify(&source.head).unwrap().problems[0].to_string(),
        |source| restore(&source.archive, &Target::Latest, false).unwrap_err().to_string(),
    ];
    for find in finders {
        let mut source = sharing();
        let name = shared(&source).pop_first().unwrap();
        source.store.with_objects(|all| all.insert(name.clone(), "junk".into()));
        let problem = find(&source);
        move_window(&mut source);
        assert!(problem.contains("new backups will not use it"), "{problem}");
        assert!(!shared(&source).iter().any(|left| left.starts_with(&name)), "the mark goes with its part");
    }
}
