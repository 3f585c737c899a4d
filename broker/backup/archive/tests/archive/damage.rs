//! A damaged object is rejected with an error that names it.

use bytes::Bytes;
use holdfast_archive::*;

use crate::model::{Source, keys, restore};

fn written(keys: Keys, token: u64) -> Source {
    let mut source = Source::new(keys);
    source.author.token = token;
    source.run(3);
    source
}

/// Replaces an object, and checks that a restore and a verification name it.
pub fn check_refused(source: &Source, name: &str, object: Option<Vec<u8>>) {
    let before = source.store.with_objects(|all| match object {
        Some(object) => all.insert(name.to_owned(), object.into()),
        None => all.remove(name),
    });
    let error = restore(&source.archive, &Target::Latest, false).unwrap_err().to_string();
    assert!(error.contains(name), "{name}: {error}");
    let problems = source.archive.verify(&source.head).unwrap().problems;
    assert!(problems.iter().any(|problem| problem.to_string().contains(name)), "{name}: {problems:?}");
    source.store.with_objects(|all| all.insert(name.to_owned(), before.unwrap()));
}

fn object(source: &Source, name: &str) -> Bytes {
    source.store.get(name).unwrap().unwrap()
}

fn with_checksum(name: &str, body: &[u8]) -> Vec<u8> {
    [body, &Digest::of(&[name.as_bytes(), body]).0].concat()
}

#[test]
fn an_object_that_is_changed_cut_swapped_or_missing_is_named() {
    for keys in [keys(), Keys::default()] {
        let source = written(keys, 1);
        let names = source.names();
        for (name, other) in names.iter().zip(names.iter().cycle().skip(1)) {
            let whole = object(&source, name);
            for at in [0, 8, 9, whole.len() / 2, whole.len() - 1] {
                let mut changed = whole.to_vec();
                changed[at] ^= 1;
                check_refused(&source, name, Some(changed));
                check_refused(&source, name, Some(whole[..at].to_vec()));
            }
            check_refused(&source, name, Some(object(&source, other).to_vec()));
            // Without its newest page, an archive is a whole one that ends earlier.
            if *name != object_names::page(3) {
                check_refused(&source, name, None);
            }
        }
    }
}

#[test]
fn a_right_checksum_does_not_hide_a_change() {
    for keys in [keys(), Keys::default()] {
        let source = written(keys, 1);
        let name = source.names().pop().unwrap();
        let whole = object(&source, &name);
        let body = &whole[..whole.len() - 32];
        for at in 0..body.len() {
            let mut changed = body.to_vec();
            changed[at] ^= 0x80;
            check_refused(&source, &name, Some(with_checksum(&name, &changed)));
            check_refused(&source, &name, Some(with_checksum(&name, &body[..at])));
        }
    }
}

#[test]
fn a_page_of_another_archive_with_the_same_key_is_named() {
    let (source, other) = (written(keys(), 1), written(keys(), 2));
    for name in (1..=3).map(object_names::page) {
        let error = {
            let before = source.store.with_objects(|all| all.insert(name.clone(), object(&other, &name))).unwrap();
            let error = restore(&source.archive, &Target::Latest, false).unwrap_err();
            source.store.with_objects(|all| all.insert(name.clone(), before));
            error
        };
        assert!(error.to_string().contains(&name), "{name}: {error}");
    }
}

#[test]
fn a_standby_notices_a_missing_page() {
    let mut source = written(keys(), 1);
    let mut head = source.head.clone();
    source.run(2);
    source.store.delete(&[object_names::page(4)]).unwrap();
    assert_eq!(source.archive.follow(&mut head), Err(Error::Missing { name: object_names::page(4) }));
}

#[test]
fn a_newer_format_is_told_from_damage() {
    let (source, name) = (written(keys(), 1), object_names::page(3));
    source.store.with_objects(|all| all.insert(name.clone(), with_checksum(&name, b"HOLDFAST\x03").into()));
    assert_eq!(source.archive.head(), Err(Error::NewerFormat { name, format: 3 }));
}

#[test]
fn damaged_pages_block_no_earlier_point_and_are_not_passed_over_in_silence() {
    let mut source = Source::new(keys());
    source.run(66);
    let whole = source.store.with_objects(|all| all.clone());
    for (first, last) in [(2, 2), (18, 18), (34, 34), (10, 50), (61, 61), (64, 64), (66, 66), (5, 66)] {
        source.store.with_objects(|all| {
            all.clone_from(&whole);
            all.extend((first..=last).map(|page| (object_names::page(page), Bytes::from_static(b"junk"))));
            if first < last {
                all.remove(&object_names::page(first + 1));
            }
        });
        // Each page has two points, a second apart.
        let point = 2 * (first - 1);
        for (target, expected) in
            [(Target::Time(1_000), 1), (Target::Point(point), point), (Target::Time(point * 1_000 + 500), point)]
        {
            assert_eq!(restore(&source.archive, &target, false).map(|plan| plan.point.point), Ok(expected), "{first}");
        }
        for target in [Target::Point(point + 1), Target::Time(point * 1_000 + 1_000), Target::Latest] {
            let outcome = restore(&source.archive, &target, true);
            assert!(matches!(outcome, Err(Error::Damaged { .. })), "{first}, {target:?}: {outcome:?}");
        }
    }
}
