//! Reads a damaged archive whose checksums are all correct. If the input's first byte is odd, the damage is in the
//! objects' contents, and otherwise in their headers and compressed frames.
#![no_main]

#[allow(dead_code)]
#[path = "../../../broker/backup/archive/tests/archive/model.rs"]
mod model;

use std::sync::{Arc, LazyLock};

use holdfast_archive::*;
use holdfast_fuzz::damage::{self, SampleFile};
use holdfast_fuzz::{round_trip, seeds};
use memchr::memmem;

/// Of an object without encryption: the magic, the format, an empty key name, and the salt.
const HEADER_BYTES: usize = 42;
const CHECKSUM_BYTES: usize = 32;

/// Without their checksums. Each object comes before those that refer to it.
static OBJECTS: LazyLock<Vec<SampleFile>> = LazyLock::new(sample);
static CONTENTS: LazyLock<Vec<SampleFile>> = LazyLock::new(|| OBJECTS.iter().map(content_of).collect());

libfuzzer_sys::fuzz_target!(init: seeds::write(checked_seeds), |input: &[u8]| check(input));

fn keys() -> Keys {
    Keys::parse(b"plain: none", Some("plain")).expect("valid keys")
}

fn sample() -> Vec<SampleFile> {
    let mut source = model::Source::new(keys());
    source.author.machine_version = 10;
    source.run(1);
    let keep = vec![("first".into(), source.head.exact.expect("a point"))];
    source.page(PageDraft { keep, ..PageDraft::default() });
    source.base();
    let point = source.head.newest.expect("a point");
    let claim = FencingRecord { successor: "b-id".into(), name: "b".into(), promotion: Promotion::Failover, point };
    source.page(PageDraft { transition: OwnershipTransition::Claim { claim }, ..PageDraft::default() });
    let stored = source.store.with_objects(std::mem::take).into_iter();
    let mut objects: Vec<_> =
        stored.map(|(name, it)| SampleFile { name, bytes: it[..it.len() - CHECKSUM_BYTES].to_vec() }).collect();
    objects.sort_by_key(|it| it.name.starts_with(object_names::PAGES));
    objects
}

fn content_of(object: &SampleFile) -> SampleFile {
    SampleFile {
        name: object.name.clone(),
        bytes: zstd::decode_all(&object.bytes[HEADER_BYTES + 4..]).expect("one frame"),
    }
}

fn checksum(object: &SampleFile) -> Digest {
    Digest::of(&[object.name.as_bytes(), &object.bytes])
}

fn checked_seeds() -> Vec<[u8; 6]> {
    // Changes the term of the first record, which nothing but the checksums protects.
    let archive = archive_of(with_damaged_contents(&[0, 0, 8, 0, 9]));
    let verified = archive.head().and_then(|head| archive.verify(&head)).expect("corrected checksums");
    assert_eq!(verified.problems, [], "the damage does not get past the checksums");
    damage::seeds(&OBJECTS)
}

/// Pages hold the checksums of parts, and the digests of earlier pages, so these are replaced too.
fn with_damaged_contents(changes: &[u8]) -> Vec<SampleFile> {
    let (mut objects, mut contents) = (OBJECTS.clone(), CONTENTS.clone());
    damage::apply(changes, &mut contents);
    let mut replaced: Vec<[Digest; 2]> = Vec::new();
    for (number, SampleFile { name, mut bytes }) in contents.into_iter().enumerate() {
        for [old, new] in &replaced {
            while let Some(at) = memmem::find(&bytes, &old.0) {
                bytes[at..at + CHECKSUM_BYTES].copy_from_slice(&new.0);
            }
        }
        if bytes == CONTENTS[number].bytes {
            continue;
        }
        let (object, frame) = (&mut objects[number], zstd::bulk::compress(&bytes, 1).expect("in memory"));
        object.bytes = [&object.bytes[..HEADER_BYTES], &(frame.len() as u32).to_le_bytes(), &frame].concat();
        if name.starts_with(object_names::PAGES) {
            replaced.push([Digest::of(&[&CONTENTS[number].bytes]), Digest::of(&[&bytes])]);
            round_trip::check::<Page>(&bytes.into());
        } else {
            replaced.push([checksum(&OBJECTS[number]), checksum(object)]);
        }
    }
    objects
}

fn archive_of(objects: Vec<SampleFile>) -> Archive {
    let store = MemoryStore::default();
    let sealed = objects.iter().map(|it| (it.name.clone(), [&it.bytes[..], &checksum(it).0].concat().into()));
    store.with_objects(|all| all.extend(sealed));
    Archive::new(Arc::new(store), keys())
}

fn check(input: &[u8]) {
    let Some((mode, changes)) = input.split_first() else { return };
    let archive = archive_of(if mode % 2 == 1 {
        with_damaged_contents(changes)
    } else {
        let mut objects = OBJECTS.clone();
        damage::apply(changes, &mut objects);
        objects
    });
    let targets = [Target::Latest, Target::Time(2500), Target::Point(1), Target::Backup("first".into())];
    let _ = restore(&archive, &targets[usize::from(mode / 2) % targets.len()]).map_err(|error| error.to_string());
    let _ = archive.follow_some(&mut Head::default(), u64::MAX);
    if let Ok(head) = archive.head() {
        head.catalogue();
        let _ = archive.verify(&head);
        let _ = archive.prune(&head);
    }
}

fn restore(archive: &Archive, target: &Target) -> Result<(), Error> {
    let plan = archive.plan(&archive.salvage()?.head_for(target)?, target, true)?;
    Reader::all().advance(archive, &plan, |_| Ok::<_, Error>(())).map(drop)
}
