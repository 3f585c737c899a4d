//! Reserves disk space for incoming Raft snapshots, so that copying a long queue cannot fill the disk.
//!
//! A nearly full disk blocks publishers, and a full one stops all replicas of the member.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use holdfast_journal::{Space, SpaceUse};
use holdfast_machines::time::{Duration, Instant};

/// The disk space that copies of all replica hosts of a member have reserved or taken. Without this count, several
/// copies that would each fit alone could fill the disk together, fail, and begin again for ever.
#[derive(Clone, Debug, Default)]
pub struct DiskReservations(Arc<ReservedTotals>);

#[derive(Debug, Default)]
struct ReservedTotals {
    /// The bytes that running copies may take.
    promised: AtomicU64,
    /// The bytes that copies have taken since the journal last reported the free space.
    taken: AtomicU64,
    /// The bytes of missed log entries that followers have accepted, and not written yet.
    appending: AtomicU64,
}

/// The space that is reserved for one copy. Dropping this value ends the reservation.
#[derive(Debug)]
pub(crate) struct DiskReservation {
    of: DiskReservations,
    bytes: u64,
}

impl Drop for DiskReservation {
    fn drop(&mut self) {
        self.of.0.promised.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The space of log entries on their way to the disk. Dropping this value ends the reservation.
#[derive(Debug)]
pub(crate) struct AppendReservation {
    of: DiskReservations,
    bytes: u64,
}

impl Drop for AppendReservation {
    fn drop(&mut self) {
        self.of.0.appending.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The space on the disk as last reported by the journal, and the parts that copies have reserved and taken.
#[derive(Default)]
pub(crate) struct DiskBudget {
    space: Space,
    reservations: DiskReservations,
    /// This host's share of `ReservedTotals::taken`.
    taken: u64,
}

impl DiskBudget {
    pub fn new(reservations: DiskReservations) -> Self {
        Self { reservations, ..Self::default() }
    }

    pub fn set_space(&mut self, space: Space) {
        self.space = space;
        self.give_back(self.taken);
    }

    /// Called when a copy has written these bytes.
    pub fn take(&mut self, bytes: u64) {
        self.taken += bytes;
        self.reservations.0.taken.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Called when a copy was given up. The journal reports the free space only when it changes much, so the copy's
    /// bytes might otherwise count for ever.
    pub fn give_back(&mut self, bytes: u64) {
        let bytes = bytes.min(self.taken);
        self.taken -= bytes;
        self.reservations.0.taken.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// If true, publishers are blocked.
    pub fn is_low(&self) -> bool {
        self.space.low
    }

    pub fn free_bytes(&self) -> u64 {
        self.space.free_bytes
    }

    /// Whether half of the space that the disk alarm allows is used.
    pub fn is_half_full(&self) -> bool {
        !self.has_headroom(self.space.total_bytes.saturating_sub(self.space.limit_bytes) / 2)
    }

    /// Tells whether copies can take `bytes` more, and stay clear of the disk alarm. The margin is as large as the
    /// journal's reserve, which is enough for garbage collection to work in.
    pub fn has_headroom(&self, bytes: u64) -> bool {
        let Space { total_bytes, free_bytes, limit_bytes, reserve_bytes, low, .. } = self.space;
        total_bytes == 0 || (!low && free_bytes.saturating_sub(limit_bytes) >= self.taken() + bytes + reserve_bytes)
    }

    pub fn reserve(&self, bytes: u64) -> DiskReservation {
        self.reservations.0.promised.fetch_add(bytes, Ordering::Relaxed);
        DiskReservation { of: self.reservations.clone(), bytes }
    }

    /// Tells whether a follower can store `bytes` more of log entries, for this use.
    pub fn allows_append(&self, bytes: u64, by: SpaceUse) -> bool {
        self.space.spare_bytes(by) >= self.appending() + bytes
    }

    /// Tells whether entries take at most half of all that the journal can still write.
    pub fn fits_append(&self, bytes: u64) -> bool {
        self.space.total_bytes == 0 || self.appending() + bytes <= self.space.writable_bytes() / 2
    }

    fn appending(&self) -> u64 {
        self.reservations.0.appending.load(Ordering::Relaxed)
    }

    pub fn reserve_append(&self, bytes: u64) -> AppendReservation {
        self.reservations.0.appending.fetch_add(bytes, Ordering::Relaxed);
        AppendReservation { of: self.reservations.clone(), bytes }
    }

    fn reserved(&self) -> u64 {
        self.reservations.0.promised.load(Ordering::Relaxed)
    }

    fn taken(&self) -> u64 {
        self.reservations.0.taken.load(Ordering::Relaxed)
    }

    /// Tells whether another copy of `bytes` leaves more free space than publishers need. True while nothing is known
    /// about the disk.
    pub fn has(&self, bytes: u64) -> bool {
        let taken = bytes.saturating_add(self.reserved());
        self.space.total_bytes == 0 || !self.space.low && self.leaves_floor(taken, SpaceUse::DeferrableCopy)
    }

    fn leaves_floor(&self, bytes: u64, by: SpaceUse) -> bool {
        self.space.free_bytes >= bytes.saturating_add(by.kept_bytes(self.space.limit_bytes))
    }

    /// Tells whether a snapshot that has brought `before` bytes may bring `more`. On a disk that is nearly full, a
    /// large snapshot must leave half of the space that must stay free. A small one is always accepted if it fits.
    pub fn allows_more(&self, before: u64, more: u64) -> bool {
        let bytes = self.taken() + more;
        let fits = match self.is_small(before + more) {
            true => bytes <= self.space.free_bytes,
            false => self.leaves_floor(bytes, SpaceUse::CatchUp),
        };
        !self.space.low || more == 0 || fits
    }

    /// Tells whether a copy is small enough to be harmless on a disk that is nearly full. The caller must check that it
    /// fits. A lagging replica may hold many messages that were consumed meanwhile, and can drop them only after a small
    /// snapshot.
    pub fn is_small(&self, bytes: u64) -> bool {
        self.space.is_small(bytes)
    }

    /// Tells whether another copy is small, and fits beside all others.
    pub fn fits_small(&self, bytes: u64) -> bool {
        self.is_small(bytes) && self.space.free_bytes >= bytes + self.reserved() + self.taken()
    }
}

/// The longest pause between snapshots that find no space, as a multiple of the first pause. The pauses grow because
/// each attempt fills the disk, and blocks all publishers until it is undone.
const LONGEST_PAUSE: u32 = 64;
/// The longest pause while publishers are blocked already, as a multiple of the first pause. Another attempt then does
/// no harm, and may even free space.
const LONGEST_WHILE_LOW: u32 = 5;

/// Snapshots of a group were given up for lack of space. `bytes` is the size of the payloads that the last snapshot had
/// brought.
#[derive(Clone, Copy)]
pub(crate) struct SpaceBackoff {
    pub bytes: u64,
    first_pause: Duration,
    pause: Duration,
    since: Instant,
}

impl SpaceBackoff {
    /// Called when another snapshot was given up, after it had brought `bytes`.
    pub fn again(before: Option<Self>, bytes: u64, now: Instant, first_pause: Duration) -> Self {
        let pause = before.map_or(first_pause, |before| (before.pause * 2).min(first_pause * LONGEST_PAUSE));
        Self { bytes, first_pause, pause, since: now }
    }

    /// Tells whether the next snapshot must wait, because it would fill the disk again or compete with another copy.
    /// Its size is not known yet, so it is assumed to be as large as the last one.
    pub fn must_wait(&self, disk_budget: &DiskBudget, now: Instant) -> bool {
        let longest = if disk_budget.is_low() { self.first_pause * LONGEST_WHILE_LOW } else { self.pause };
        let is_early = now.since(self.since) < self.pause.min(longest);
        (is_early || disk_budget.reserved() > 0) && !disk_budget.has(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn told(reservations: &DiskReservations, free_bytes: u64) -> DiskBudget {
        let mut disk_budget = DiskBudget::new(reservations.clone());
        disk_budget.set_space(Space {
            total_bytes: 1 << 20,
            free_bytes,
            limit_bytes: 1_000,
            low: free_bytes < 1_000,
            ..Space::default()
        });
        disk_budget
    }

    #[test]
    fn two_hosts_cannot_take_the_same_free_space() {
        let reservations = DiskReservations::default();
        let (mut one, mut other) = (told(&reservations, 900), told(&reservations, 900));
        assert!(one.allows_more(0, 400));
        one.take(400);
        assert!(!other.allows_more(0, 100), "half of what must stay free is left");
        assert!(other.allows_more(0, 10) && other.fits_small(10), "a little does no harm as long as it fits");
        one.take(495);
        assert!(!other.allows_more(0, 10) && !other.fits_small(10));
        other.set_space(other.space);
        assert!(!other.allows_more(0, 100), "the first one has still to hear what is left");
        one.set_space(one.space);
        assert!(other.allows_more(0, 400));
    }

    #[test]
    fn appends_of_all_hosts_count_until_they_are_written() {
        let reservations = DiskReservations::default();
        let (one, other) = (told(&reservations, 1_500), told(&reservations, 1_500));
        let unwritten = one.reserve_append(900);
        assert!(other.allows_append(100, SpaceUse::CatchUp) && !other.allows_append(101, SpaceUse::CatchUp));
        drop(unwritten);
        assert!(other.allows_append(1_000, SpaceUse::CatchUp));
        assert!(DiskBudget::default().allows_append(1 << 30, SpaceUse::CatchUp), "nothing is known about this disk");
    }

    /// The pauses grow because each snapshot that finds no space blocks all publishers for a while. If they are blocked
    /// already, another snapshot does no harm, and the pauses stay short.
    #[test]
    fn pauses_between_snapshots_grow_less_while_publishers_are_blocked() {
        let (roomy, low) = (told(&DiskReservations::default(), 1_500), told(&DiskReservations::default(), 900));
        let mut backoff = SpaceBackoff::again(None, 700, Instant(0), MINUTE);
        let is_pause = |backoff: &SpaceBackoff, disk_budget, minutes| {
            backoff.must_wait(disk_budget, Instant(0) + MINUTE * minutes)
        };
        assert!(!is_pause(&backoff, &roomy, 1) && !is_pause(&backoff, &low, 1));
        for _ in 0..10 {
            backoff = SpaceBackoff::again(Some(backoff), 700, Instant(0), MINUTE);
        }
        assert!(is_pause(&backoff, &roomy, 63) && !is_pause(&backoff, &roomy, 64));
        assert!(is_pause(&backoff, &low, 4) && !is_pause(&backoff, &low, 5));
        assert!(!is_pause(&backoff, &told(&DiskReservations::default(), 2_700), 0), "there is room for it now");
    }

    #[test]
    fn a_retried_snapshot_waits_while_another_has_reserved_space() {
        let disk_budget = told(&DiskReservations::default(), 2_700);
        let other = SpaceBackoff::again(None, 700, Instant(0), MINUTE);
        let later = Instant(0) + 2 * MINUTE;
        let promise = disk_budget.reserve(700);
        assert!(other.must_wait(&disk_budget, later));
        drop(promise);
        assert!(!other.must_wait(&disk_budget, later));
    }
}
