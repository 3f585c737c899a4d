//! The formats in which users store encryption keys.

use std::sync::Arc;

use holdfast_archive::*;

use crate::model::{KEY, Source, keys, restore};

const HEX: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191A1B1C1D1E1F";

fn with_keys(source: &Source, keys: Keys) -> Archive {
    Archive::new(Arc::new(source.store.clone()), keys)
}

fn parsed(file: &str, active: Option<&str>) -> Keys {
    Keys::parse(file.as_bytes(), active).unwrap()
}

#[test]
fn each_way_to_write_a_key_gives_the_same_key() {
    let mut source = Source::new(keys());
    source.run(1);
    let raw: Vec<u8> = (0..32).collect();
    let values = [format!("{KEY}\n"), format!("\u{feff}{KEY}\r\n"), KEY.replace('=', ""), format!(" {HEX}\n")];
    for value in values.iter().map(String::as_bytes).chain([&raw[..]]) {
        with_keys(&source, Keys::new([("k1", value)], None).unwrap()).head().unwrap();
    }
    for file in [format!("k1={KEY}"), format!("\u{feff}# ours\r\n\r\nk0: {HEX}\r\nk1 : \"{KEY}\"\r\n")] {
        with_keys(&source, parsed(&file, None)).head().unwrap();
    }
}

#[test]
fn bad_keys_are_refused_without_showing_them() {
    let cases = [
        (String::new(), None, "there is no key"),
        (KEY.to_owned(), None, "line 1"),
        (format!("k1: {}", &KEY[4..]), None, "'k1' is not 32 random bytes"),
        (format!("k1: {}", &KEY[..32]), None, "'k1' is not 32 random bytes"),
        (format!("k 1: {KEY}"), None, "the name of a key"),
        (format!("k1: {KEY}\nk1: {HEX}"), None, "two keys"),
        (format!("k1: {KEY}"), Some(KEY), "there are k1"),
    ];
    for (file, active, expected) in cases {
        let error = Keys::parse(file.as_bytes(), active).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains(&KEY[8..20]), "{error}");
    }
    assert!(parsed(&format!("a: {KEY}\nb: {HEX}"), None).check_active().is_err());
    assert_eq!(format!("{:?}", keys()), r#"Keys { names: ["k1"], active: Some("k1") }"#);
}

#[test]
fn a_wrong_or_absent_key_is_named() {
    let mut source = Source::new(keys());
    source.run(1);
    let (name, key) = (object_names::page(1), "k1".to_owned());
    let wrong = parsed(&format!("k1: {}", "f".repeat(64)), None);
    assert_eq!(with_keys(&source, wrong).head(), Err(Error::WrongKey { name: name.clone(), key: key.clone() }));
    assert_eq!(with_keys(&source, Keys::default()).head(), Err(Error::NoKey { name, key }));
    let shows = |object: &bytes::Bytes| object.windows(6).any(|it| it == b"orders" || it == b"machin");
    assert!(!source.store.with_objects(|all| all.values().any(shows)));
}

#[test]
fn encryption_begins_later_and_keys_change() {
    let mut source = Source::new(Keys::default());
    source.run(1);
    assert_eq!(with_keys(&source, keys()).head(), Err(Error::NotEncrypted { name: object_names::page(1) }));
    let file = format!("before: none\nk1: {KEY}\nk2: {}", "f".repeat(64));
    for active in ["k1", "k2"] {
        source.archive = with_keys(&source, parsed(&file, Some(active)));
        source.run(1);
    }
    let standby = with_keys(&source, parsed(&file, None));
    let point = restore(&standby, &Target::Latest, false).unwrap().point;
    let claim = FencingRecord { successor: "b".into(), name: "b".into(), promotion: Promotion::Failover, point };
    let salt = source.salt();
    assert_eq!(standby.claim(&mut source.head, claim, salt), Ok(Commit::Stored));
    assert_eq!(with_keys(&source, keys()).page(4), Err(Error::NoKey { name: object_names::page(4), key: "k2".into() }));
}

#[test]
fn a_writer_refuses_a_new_value_under_a_known_name() {
    let (second, new) = ("2".repeat(64), "f".repeat(64));
    // Earlier releases wrote no records.
    for has_records in [true, false] {
        let mut source = Source::new(keys());
        for active in ["k1", "k2"] {
            source.archive = with_keys(&source, parsed(&format!("k1: {KEY}\nk2: {second}"), Some(active)));
            if has_records {
                source.archive.register_keys(Salt([1; 32])).unwrap();
            }
            source.run(1);
            source.base();
        }
        let register = |file: &str, active| with_keys(&source, parsed(file, Some(active))).register_keys(Salt([2; 32]));
        let before = source.names();
        for (file, active, changed) in [
            (format!("k1: {KEY}\nk2: {new}"), "k2", "'k2'"),
            (format!("k1: {KEY}\nk2: none"), "k2", "'k2'"),
            (format!("k1: {second}\nk2: {KEY}"), "k2", "'k2'"),
            (format!("k1: {new}\nk2: {second}"), "k1", "'k1'"),
            (format!("k1: {new}\nk2: {second}"), "k2", "'k1'"),
        ] {
            assert!(register(&file, active).is_err_and(|error| error.to_string().contains(changed)), "{file}");
        }
        assert_eq!(source.names(), before);
        register(&format!("old: {KEY}\nk1: {new}\nk2: {second}"), "k2").unwrap();
        // Two members see different values of a key that no page has used yet.
        register(&format!("k2: {second}\nk3: {new}"), "k3").unwrap();
        register(&format!("k2: {second}\nk3: {KEY}"), "k3").unwrap_err();
    }
}

#[test]
fn an_archive_with_two_values_under_one_name_is_rescued() {
    let (mut source, new) = (Source::new(keys()), "f".repeat(64));
    source.run(20);
    source.base();
    source.base();
    source.page(PageDraft { keep_from_ms: Some(u64::MAX), ..PageDraft::default() });
    source.prune();
    let last = source.head.newest.unwrap();
    source.archive = with_keys(&source, parsed(&format!("k1: {new}"), None));
    source.run(70);
    let old = with_keys(&source, keys());
    assert_eq!(restore(&old, &Target::Time(last.time_ms), false).unwrap().point, last);
    assert!(matches!(restore(&old, &Target::Latest, true), Err(Error::WrongKey { .. })));

    let both = with_keys(&source, parsed(&format!("k1: {KEY}\nother: {new}"), None));
    let point = restore(&both, &Target::Latest, false).unwrap().point;
    let claim = FencingRecord { successor: "b".into(), name: "b".into(), promotion: Promotion::Failover, point };
    assert_eq!(both.claim(&mut source.head, claim, Salt([1; 32])), Ok(Commit::Stored));
    assert_eq!(source.archive.head(), Ok(source.head), "the former writer can read the claim");
}
