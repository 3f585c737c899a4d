//! The contract that every store must meet.

use std::sync::{Arc, Barrier};

use bytes::Bytes;
use holdfast_archive::{Archive, Creation, Keys, MemoryStore, Store, StoreError, object_names};
use holdfast_store::Settings;

fn check(store: Arc<dyn Store>, pages: u64) {
    let archive = Archive::new(store.clone(), Keys::default());
    assert_eq!((archive.probe(), archive.newest_page()), (Ok(()), Ok(0)));
    assert_eq!(store.get(&object_names::page(1)), Ok(None));
    let large = Bytes::from(vec![7; 3 << 20]);
    assert_eq!(store.create("parts/a", large.clone()), Ok(Creation::Created));
    assert_eq!(store.create("parts/a", "other".into()), Ok(Creation::Exists));
    assert!(store.get("parts/a") == Ok(Some(large)));

    let all: Vec<String> = (1..=pages).map(object_names::page).collect();
    for name in &all[..5] {
        let start = Barrier::new(4);
        let write = |writer: u8| {
            start.wait();
            (store.create(name, vec![writer].into()) == Ok(Creation::Created)).then_some(writer)
        };
        let winners: Vec<u8> = std::thread::scope(|scope| {
            let writers = [0, 1, 2, 3].map(|writer| scope.spawn(move || write(writer)));
            writers.into_iter().filter_map(|writer| writer.join().unwrap()).collect()
        });
        assert_eq!(store.get(name), Ok(Some(winners.into())), "exactly one write wins");
    }
    all[5..].iter().for_each(|name| assert_eq!(store.create(name, "page".into()), Ok(Creation::Created)));
    let some = [&all[5], &object_names::page(0), &all[6]].map(String::clone);
    assert_eq!(store.get_all(&some), Ok(vec![Some("page".into()), None, Some("page".into())]));
    assert_eq!(store.list(object_names::PAGES, "", 5000).unwrap(), all);
    assert_eq!(store.list(object_names::PAGES, &all[1], 3).unwrap(), all[2..5]);
    assert_eq!(archive.newest_page(), Ok(pages));
    store.delete(&[&all[1..], &["pages/absent".to_owned()]].concat()).unwrap();
    assert_eq!(store.list(object_names::PAGES, "", 10).unwrap(), all[..1]);
}

#[test]
fn memory_keeps_the_contract() {
    check(Arc::new(MemoryStore::default()), 1010);
}

#[test]
fn a_directory_keeps_the_contract() {
    let directory = tempfile::tempdir().unwrap();
    let settings = Settings { url: format!("file://{}", directory.path().display()), ..Settings::default() };
    check(settings.open().unwrap(), 8);
    assert_eq!(directory.path().join("unfinished").read_dir().unwrap().count(), 0);
}

#[test]
fn a_directory_that_is_not_there_is_no_empty_archive() {
    let directory = tempfile::tempdir().unwrap();
    let store =
        Settings { url: format!("{}/absent", directory.path().display()), ..Settings::default() }.open().unwrap();
    let errors = [store.get("probe").err(), store.list("pages/", "", 1).err(), store.create("probe", "".into()).err()];
    assert!(errors.iter().all(|error| matches!(error, Some(StoreError::Refused(_)))), "{errors:?}");
}

#[test]
#[ignore = "needs a server: HOLDFAST_TEST_STORE holds the settings of an empty prefix, in JSON"]
fn a_real_server_keeps_the_contract() {
    let settings: Settings = serde_json::from_str(&std::env::var("HOLDFAST_TEST_STORE").unwrap()).unwrap();
    check(settings.open().unwrap(), 1010);
}
