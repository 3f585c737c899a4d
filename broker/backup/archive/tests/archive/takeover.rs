//! One writer, and at most one successor.

use holdfast_archive::*;

use crate::model::{Source, keys, restore};

fn claim(source: &mut Source, head: &mut Head, name: &str, promotion: Promotion) -> Result<Commit, Error> {
    let claim = FencingRecord { successor: name.into(), name: name.into(), promotion, point: head.newest.unwrap() };
    let salt = source.salt();
    source.archive.claim(head, claim, salt)
}

fn transition_draft(transition: OwnershipTransition) -> PageDraft<'static> {
    PageDraft { transition, ..PageDraft::default() }
}

#[test]
fn a_switchover_needs_a_hand_over_that_was_not_taken_back() {
    let mut source = Source::new(keys());
    source.run(1);
    let mut head = source.head.clone();
    assert!(matches!(claim(&mut source, &mut head, "b", Promotion::Switchover), Err(Error::NotAllowed(_))));
    source.second(1);
    assert!(
        source.draft(PageDraft { overdue_ms: u64::MAX, ..transition_draft(OwnershipTransition::HandOver) }).is_err(),
        "it is not exact"
    );
    source.flush(transition_draft(OwnershipTransition::HandOver));
    assert!(source.draft(PageDraft::default()).is_err());
    source.archive.follow(&mut head).unwrap();
    source.page(transition_draft(OwnershipTransition::TakeBack));
    assert_eq!(claim(&mut source, &mut head, "b", Promotion::Switchover), Ok(Commit::Lost));
    source.page(transition_draft(OwnershipTransition::HandOver));
    source.archive.follow(&mut head).unwrap();
    assert_eq!(claim(&mut source, &mut head, "b", Promotion::Switchover), Ok(Commit::Stored));
    let (back, salt) = (source.draft(transition_draft(OwnershipTransition::TakeBack)).unwrap(), source.salt());
    assert_eq!(source.archive.commit(&back.page, salt), Ok(Commit::Lost));
}

#[test]
fn a_failover_fences_the_writer_which_then_archives_its_tail() {
    let mut source = Source::new(keys());
    source.run(2);
    let (mut first, mut second) = (source.head.clone(), source.head.clone());
    assert_eq!(claim(&mut source, &mut first, "b", Promotion::Failover), Ok(Commit::Stored));
    assert_eq!(claim(&mut source, &mut second, "c", Promotion::Failover), Ok(Commit::Lost));
    source.archive.follow(&mut second).unwrap();
    assert_eq!(second, first);
    assert!(matches!(claim(&mut source, &mut second, "c", Promotion::ForcedFailover), Err(Error::NotAllowed(_))));

    let (next, salt) = (source.draft(PageDraft::default()).unwrap(), source.salt());
    assert_eq!(source.archive.commit(&next.page, salt), Ok(Commit::Lost));
    source.archive.follow(&mut source.head).unwrap();
    assert!(source.draft(PageDraft::default()).is_err());
    source.second(4);
    source.flush(transition_draft(OwnershipTransition::Tail { is_last: true }));
    assert!(matches!(source.head.ownership, ArchiveOwnership::Claimed { tail_archived: true, .. }));
    for target in [Target::Latest, Target::Time(source.now_ms)] {
        assert_eq!(restore(&source.archive, &target, false).unwrap().point.point, 4);
    }
    assert_eq!(restore(&source.archive, &Target::Point(5), false).unwrap().places, source.groups);
}

#[test]
fn the_time_until_the_tail_is_no_gap() {
    let mut source = Source::new(keys());
    source.run(2);
    let mut head = source.head.clone();
    assert_eq!(claim(&mut source, &mut head, "b", Promotion::Failover), Ok(Commit::Stored));
    source.head = head;
    source.now_ms += 10_000;
    source.second(4);
    source.flush(transition_draft(OwnershipTransition::Tail { is_last: true }));
    assert_eq!(source.head.catalogue().gaps, []);
}

#[test]
fn only_a_forced_failover_claims_an_earlier_point() {
    let mut source = Source::new(keys());
    source.run(1);
    let point = source.head.newest.unwrap();
    source.run(2);
    let claim = |promotion| FencingRecord { successor: "b".into(), name: "b".into(), promotion, point };
    let salt = source.salt();
    assert!(source.archive.claim(&mut source.head, claim(Promotion::Failover), salt).is_err());
    assert_eq!(source.archive.claim(&mut source.head, claim(Promotion::ForcedFailover), salt), Ok(Commit::Stored));
    assert_eq!(restore(&source.archive, &Target::Latest, false).unwrap().point, point);
}

#[test]
fn another_cluster_or_token_is_noticed() {
    let mut source = Source::new(keys());
    assert_eq!(source.head.check_author("any", |_| false), Ok(()));
    source.run(1);
    assert_eq!(source.head.check_author("orders", |token| token == 7), Ok(()));
    assert!(matches!(source.head.check_author("orders", |token| token == 8), Err(Error::Taken { .. })));
    source.author.cluster_id = "bills".into();
    assert!(matches!(source.draft(PageDraft::default()), Err(Error::Taken { .. })));
}

#[test]
fn a_write_with_an_unknown_outcome_is_read_back() {
    let mut source = Source::new(keys());
    let page = source.draft(PageDraft::default()).unwrap().page;
    let cases: [(&[Fault], bool); 4] = [
        (&[Fault::RequestLost], false),
        (&[Fault::ResponseLost, Fault::Unreachable], false),
        (&[Fault::ResponseLost], true),
        (&[], true),
    ];
    for (faults, is_stored) in cases {
        source.store.fail(faults.iter().copied().map(Some));
        let salt = source.salt();
        assert_eq!(source.archive.commit(&page, salt).ok(), is_stored.then_some(Commit::Stored), "{faults:?}");
    }
}

#[test]
fn a_store_that_overwrites_is_refused() {
    let source = Source::new(keys());
    assert_eq!((source.archive.probe(), source.archive.probe()), (Ok(()), Ok(())));
    source.store.fail([Some(Fault::Overwrites); 2]);
    assert!(matches!(source.archive.probe(), Err(Error::Store(StoreError::Refused(_)))));
}
