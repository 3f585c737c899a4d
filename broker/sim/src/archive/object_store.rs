//! Simulated object storage, with injected outages, hangs and lost responses.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use holdfast_archive::{Archive, Creation, Fault, Keys, MemoryStore, Salt, Store, StoreError, object_names};

use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run_plan::SECOND_US;

/// A write without an answer may still take effect within this time.
const LANDS_WITHIN_US: u64 = 3 * SECOND_US;
/// In [`StoreFault::Flaky`], this percentage of the requests goes wrong.
const FLAKY_PERCENT: u64 = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFault {
    Unreachable,
    Refuses,
    /// Requests wait until this is over.
    Hangs,
    /// Some requests or their answers are lost, and some writes take effect long after they were given up.
    Flaky,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    Member(usize),
    /// All members.
    Cluster,
    Standby,
}

#[derive(Clone)]
pub struct SimStore(Arc<Mutex<State>>);

struct State {
    objects: MemoryStore,
    /// Also what was deleted.
    ever: MemoryStore,
    /// Each with whom it hits, and its end.
    weather: Vec<(StoreFault, Caller, u64)>,
    /// Writes that have yet to take effect, with the time for that.
    late: Vec<(u64, String, Bytes)>,
    mutation: Option<Mutation>,
    rng: Rng,
}

/// The store as one caller finds it at one moment.
struct StoreHandle {
    store: SimStore,
    weather: Option<StoreFault>,
    now_us: u64,
}

impl SimStore {
    pub fn new(mutation: Option<Mutation>, rng: Rng) -> Self {
        let (objects, ever) = Default::default();
        Self(Arc::new(Mutex::new(State { objects, ever, weather: Vec::new(), late: Vec::new(), mutation, rng })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_fault(&self, store_fault: StoreFault, hits: Caller, until_us: u64) {
        self.lock().weather.push((store_fault, hits, until_us));
    }

    pub fn heal(&self) {
        self.lock().weather.clear();
    }

    pub fn active_fault(&self, caller: Caller, now_us: u64) -> Option<StoreFault> {
        let hits = |hit: Caller| hit == caller || (hit == Caller::Cluster && caller != Caller::Standby);
        self.lock()
            .weather
            .iter()
            .rfind(|(_, hit, until)| hits(*hit) && now_us < *until)
            .map(|(store_fault, ..)| *store_fault)
    }

    pub fn open(&self, caller: Caller, now_us: u64) -> Archive {
        self.apply_late_writes(now_us);
        let handle = StoreHandle { store: self.clone(), weather: self.active_fault(caller, now_us), now_us };
        Archive::new(Arc::new(handle), Keys::default())
    }

    /// Without faults.
    pub fn without_faults(&self) -> Archive {
        Archive::new(Arc::new(self.lock().objects.clone()), Keys::default())
    }

    /// Without faults and without retention.
    pub fn without_retention(&self) -> Archive {
        Archive::new(Arc::new(self.lock().ever.clone()), Keys::default())
    }

    pub fn salt(&self) -> Salt {
        let rng = &mut self.lock().rng;
        Salt(std::array::from_fn(|_| rng.draw().to_le_bytes()[0]))
    }

    /// Lets the late writes take effect whose time has come.
    pub fn apply_late_writes(&self, now_us: u64) {
        let mut state = self.lock();
        for (_, name, bytes) in state.late.extract_if(.., |(at_us, ..)| *at_us <= now_us).collect::<Vec<_>>() {
            let _ = state.create(&name, bytes, None);
        }
    }
}

impl State {
    fn create(&self, name: &str, bytes: Bytes, fault: Option<Fault>) -> Result<Creation, StoreError> {
        let overwrites = self.mutation == Some(Mutation::PageOverwritten) && name.starts_with(object_names::PAGES);
        self.objects.fail([fault.or(overwrites.then_some(Fault::Overwrites))]);
        let outcome = self.objects.create(name, bytes);
        if let Some(stored) = self.objects.get(name)? {
            self.ever.create(name, stored)?;
        }
        outcome
    }
}

impl StoreHandle {
    fn fault(&self) -> Option<Fault> {
        let rng = &mut self.store.lock().rng;
        match self.weather? {
            StoreFault::Unreachable | StoreFault::Hangs => Some(Fault::Unreachable),
            StoreFault::Refuses => Some(Fault::Refused),
            StoreFault::Flaky => {
                let fault = [Fault::Unreachable, Fault::RequestLost, Fault::ResponseLost][rng.index(3)];
                rng.chance(FLAKY_PERCENT).then_some(fault)
            }
        }
    }

    /// The store, set to fail the next request if the weather says so.
    fn objects(&self) -> MemoryStore {
        let (fault, objects) = (self.fault(), self.store.lock().objects.clone());
        objects.fail([fault]);
        objects
    }
}

impl Store for StoreHandle {
    fn get(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.objects().get(name)
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<Creation, StoreError> {
        let fault = self.fault();
        let mut state = self.store.lock();
        if state.mutation == Some(Mutation::ArchivedBeforePage)
            && name.starts_with(object_names::PAGES)
            && fault.is_none()
        {
            state.late.push((self.now_us + LANDS_WITHIN_US, name.to_owned(), bytes));
            return Ok(Creation::Created);
        }
        if fault == Some(Fault::RequestLost) && state.rng.chance(50) {
            let at_us = self.now_us + state.rng.range(1, LANDS_WITHIN_US);
            state.late.push((at_us, name.to_owned(), bytes.clone()));
        }
        state.create(name, bytes, fault)
    }

    fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>, StoreError> {
        self.objects().list(folder, after, limit)
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        self.objects().delete(names)?;
        let state = self.store.lock();
        if state.mutation == Some(Mutation::SharedPartsPruned) {
            for page in names
                .iter()
                .filter(|name| name.starts_with(object_names::PARTS))
                .filter_map(|name| object_names::number(name))
            {
                let of_page = format!("{}{page:020}", object_names::SHARED);
                state.objects.with_objects(|all| all.retain(|name, _| !name.starts_with(&of_page)));
            }
        }
        Ok(())
    }
}
