//! A cluster that writes an archive, and one that reads it. The contents of a group follow from its place.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_archive::*;
use holdfast_machines::ids::{Incarnation, RaftGroupId};

pub const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

pub fn keys() -> Keys {
    Keys::new([("k1", KEY.as_bytes())], None).unwrap()
}

fn term(index: u64) -> u64 {
    1 + index / 4
}

/// Every seventh is empty, and some are larger than a part.
fn payload(group: RaftGroupId, incarnation: Incarnation, index: u64) -> Vec<u8> {
    format!("{group}.{}.{index};", incarnation.counter).repeat((index % 7).pow(2) as usize).into_bytes()
}

fn snapshot(group: RaftGroupId, incarnation: Incarnation, index: u64) -> Vec<u8> {
    format!("machine {group}.{} at {index}", incarnation.counter).into_bytes()
}

fn live(at: u64) -> impl Iterator<Item = u64> {
    (2..=at).filter(move |index| index % 5 == 0 || at < index + index % 3)
}

pub struct Source {
    pub store: MemoryStore,
    pub archive: Archive,
    pub head: Head,
    pub author: Author,
    pub groups: BTreeMap<RaftGroupId, LogPosition>,
    pub now_ms: u64,
    pub cuts: Vec<Cut>,
    pub shipments: Vec<Shipment>,
    /// The cut of each point; point 1 first.
    pub listed: Vec<Cut>,
    salts: u64,
}

impl Source {
    /// Has the groups 0 and 1.
    pub fn new(keys: Keys) -> Source {
        let store = MemoryStore::default();
        Source {
            archive: Archive::new(Arc::new(store.clone()), keys),
            store,
            head: Head::default(),
            author: Author { cluster_id: "orders".into(), epoch: 1, token: 7, machine_version: 9 },
            groups: [0, 1].map(|group| (RaftGroupId(group), LogPosition { index: 1, ..LogPosition::default() })).into(),
            now_ms: 0,
            cuts: Vec::new(),
            shipments: Vec::new(),
            listed: Vec::new(),
            salts: 0,
        }
    }

    pub fn salt(&mut self) -> Salt {
        self.salts += 1;
        Salt(Digest::of(&[&self.salts.to_le_bytes()]).0)
    }

    /// Lets a second pass, in which each group gets `entries`, and makes a cut.
    pub fn second(&mut self, entries: u64) {
        self.groups.values_mut().for_each(|place| place.index += entries);
        self.now_ms += 1000;
        self.cuts.push(Cut { time_ms: self.now_ms, places: self.groups.clone(), behind: BTreeSet::new() });
    }

    pub fn ship(&mut self, orders: &[(Kind, MissingRange)]) -> Shipment {
        let salt = self.salt();
        let mut packer = Packer::new(self.archive.keys(), self.head.next_page(), salt).with_part_bytes(200);
        for &(kind, MissingRange { group, incarnation, after, to }) in orders {
            packer.begin(group, incarnation, kind, after);
            if self.author.machine_version >= 10 {
                let page = self.head.shared_page(group, incarnation);
                packer.share(Inventory::default().earlier(&self.archive, page, group, incarnation).unwrap());
            }
            if kind == Kind::Entries {
                (after + 1..=to).for_each(|at| packer.entry(at, term(at), &payload(group, incarnation, at)).unwrap());
            } else {
                let lacking = live(to).filter(|at| *at > after);
                lacking.for_each(|at| packer.payload(at, &payload(group, incarnation, at)).unwrap());
                packer.machine(to, term(to), &snapshot(group, incarnation, to)).unwrap();
            }
            while let Some(part) = packer.take_part() {
                self.archive.put(&part).unwrap();
            }
        }
        let (parts, shipment) = packer.finish().unwrap();
        parts.iter().for_each(|part| self.archive.put(part).unwrap());
        shipment
    }

    /// The initial states and entries that the waiting cuts lack.
    pub fn entries(&self) -> Vec<(Kind, MissingRange)> {
        let lacks = self.cuts.iter().flat_map(|cut| self.head.missing_ranges(cut));
        let lacks: BTreeMap<_, _> = lacks.map(|missing| ((missing.group, missing.incarnation), missing)).collect();
        let orders = lacks.into_values().flat_map(|missing| {
            let initial_state = (missing.after == 0).then_some((Kind::State, MissingRange { to: 1, ..missing }));
            initial_state.into_iter().chain([(Kind::Entries, MissingRange { after: missing.after.max(1), ..missing })])
        });
        orders.collect()
    }

    /// The states that the base lacks, each as new as possible.
    pub fn states(&self) -> Vec<(Kind, MissingRange)> {
        let newest = |missing: MissingRange| {
            let place = self.groups.get(&missing.group).filter(|place| place.incarnation == missing.incarnation)?;
            Some((Kind::BaseState, MissingRange { to: place.index, ..missing }))
        };
        self.head.missing_base_states().filter_map(newest).collect()
    }

    pub fn draft(&self, draft: PageDraft<'_>) -> Result<NextPage, Error> {
        self.head.next(PageDraft { author: self.author.clone(), shipments: &self.shipments, cuts: &self.cuts, ..draft })
    }

    /// Writes a page with what is shipped.
    pub fn page(&mut self, draft: PageDraft<'_>) {
        let next = self.draft(draft).unwrap();
        let salt = self.salt();
        assert_eq!(self.archive.commit(&next.page, salt), Ok(Commit::Stored));
        self.listed.extend(self.cuts.drain(..next.cuts_used).skip(next.cuts_used - next.page.points.len()));
        self.shipments.clear();
        self.head = next.head;
    }

    /// Ships all that is lacking, and writes a page.
    pub fn flush(&mut self, draft: PageDraft<'_>) {
        let shipment = self.ship(&[self.entries(), self.states()].concat());
        self.shipments.push(shipment);
        self.page(draft);
    }

    /// Writes pages with two points each.
    pub fn run(&mut self, pages: u64) {
        for _ in 0..pages {
            self.second(2);
            self.second(1);
            self.flush(PageDraft::default());
        }
    }

    pub fn base(&mut self) {
        self.page(PageDraft { begins_base: true, ..PageDraft::default() });
        self.run(1);
        assert!(!self.head.is_making_base());
    }

    pub fn prune(&self) {
        self.try_to_prune().unwrap();
    }

    pub fn try_to_prune(&self) -> Result<(), Error> {
        let mut pruning = Some(Pruning::of(&self.head));
        while let Some(rest) = pruning {
            pruning = rest.step(&self.archive)?;
        }
        Ok(())
    }

    pub fn names(&self) -> Vec<String> {
        self.store.with_objects(|objects| objects.keys().cloned().collect())
    }
}

/// Checks each item against what the source had.
#[derive(Default)]
pub struct Sink {
    groups: BTreeMap<(RaftGroupId, Incarnation), (u64, BTreeSet<u64>)>,
}

impl Sink {
    pub fn take(&mut self, Item { group, incarnation, piece }: Item) -> Result<(), Error> {
        let (at, payloads) = self.groups.entry((group, incarnation)).or_default();
        match piece {
            Piece::Entry { index, term: found, payload: bytes } => {
                assert!(*at > 0 && index == *at + 1, "entry {index} after {at}");
                assert_eq!((found, &bytes[..]), (term(index), &payload(group, incarnation, index)[..]));
                payloads.insert(index);
                *at = index;
            }
            Piece::Payload { index, payload: bytes } => {
                assert!(index > *at && bytes == payload(group, incarnation, index));
                payloads.insert(index);
            }
            Piece::Machine { index, term: found, snapshot: bytes } => {
                assert!(index > *at && found == term(index) && bytes == snapshot(group, incarnation, index));
                *payloads = live(index).inspect(|live| assert!(payloads.contains(live), "no payload {live}")).collect();
                *at = index;
            }
        }
        Ok(())
    }

    pub fn check(&self, places: &BTreeMap<RaftGroupId, LogPosition>) {
        for (group, place) in places {
            assert_eq!(self.groups[&(*group, place.incarnation)].0, place.index, "group {group}");
        }
    }
}

/// Restores as a new cluster does, from the store alone.
pub fn restore(archive: &Archive, target: &Target, allow_partial: bool) -> Result<Plan, Error> {
    let plan = archive.plan(&archive.salvage()?.head_for(target)?, target, allow_partial)?;
    let mut sink = Sink::default();
    Reader::all().advance(archive, &plan, |item| sink.take(item))?;
    sink.check(&plan.places);
    assert_eq!(sink.groups.len(), plan.places.len());
    Ok(plan)
}
