//! Generates, from a seed, the scenario and fault schedule of a simulation that tests the backup archive.

use holdfast_archive::Promotion;
use holdfast_engine::{ArchiveSettings, MaxBacklog};

use super::STANDBYS;
use super::object_store::{Caller, StoreFault};
use crate::client::{DEAD_LETTER_QUEUE, POISONED, Role};
use crate::fault_injection::{Fault, FaultTarget, TimedFault};
use crate::faults::{mixed_faults, storm_faults, wrong_clock};
use crate::network::Slowness;
use crate::rng::Rng;
use crate::run_plan::{Expectations, MOVES_WITHIN_US, Plan, PlannedClient, SECOND_US, consumer, producer};
use crate::world::MEMBERS;

/// No run writes this much.
pub(super) const AMPLE_BYTES: u64 = 1 << 30;
/// A few seconds of a run's writes.
pub(super) const SMALL_BYTES: u64 = 1 << 20;
/// A disk that is more than enough without an archive, and that some seconds of all logs would fill.
pub(crate) const SMALL_DISK_BYTES: u64 = 16 << 20;
/// Without other faults than those of the store, no confirm takes longer.
const CONFIRMED_WITHIN_US: u64 = 400_000;

#[derive(Clone, Debug)]
pub struct ArchivePlan {
    pub settings: ArchiveSettings,
    pub standbys: usize,
    /// Nothing fails but the store.
    pub is_calm: bool,
    /// Each disk has only `SMALL_DISK_BYTES`.
    pub has_small_disks: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveFault {
    Store {
        weather: StoreFault,
        hits: Caller,
        for_us: u64,
    },
    /// A member other than the coordinator is slow. Points must still be made.
    SlowMember {
        delay_us: u64,
        for_us: u64,
    },
    /// Asks for a backup, which begins a base.
    BackUp,
    /// Releases the oldest backup.
    Release,
    HandOver,
    TakeBack,
    Promote {
        standby: usize,
        promotion: Promotion,
    },
    StandbyLosesPower {
        standby: usize,
    },
}

struct Draft<'a> {
    plan: Plan,
    archive: ArchivePlan,
    rng: &'a mut Rng,
}

/// The last digit of the seed determines the kind of the run, so that ten seeds have all kinds.
pub(crate) fn plan(seed: u64, rng: &mut Rng) -> Plan {
    let mut draft = Draft::new(rng);
    match seed % 10 {
        1 => draft.slow_links(),
        2 => draft.outage(),
        3 => draft.switchover(),
        4 => draft.failover(),
        5 => draft.lost_half(),
        6 => draft.wrong_clocks(),
        7 => draft.storm(),
        8 => draft.lone_replica(),
        9 => draft.slow_member(),
        _ => draft.mixed(),
    }
    let Draft { mut plan, archive, .. } = draft;
    plan.faults.sort_by_key(|timed| timed.at_us);
    Plan { archive: Some(archive), ..plan }
}

impl<'a> Draft<'a> {
    fn new(rng: &'a mut Rng) -> Self {
        let client = |queue: &str, role| Some(PlannedClient { queue: queue.to_owned(), role });
        let clients = vec![
            producer("orders", rng.range(10, 40)),
            consumer("orders", [2, 20, 50][rng.index(3)]),
            client("inbox", Role::Producer { total: u64::MAX, eagerness: rng.range(5, 20), confirms: 100 }),
            client("inbox", Role::Taker),
            client("outbox", Role::Giver),
            consumer("outbox", rng.range(1, 20) as u16),
            client(POISONED, Role::Producer { total: u64::MAX, eagerness: 5, confirms: 100 }),
            consumer(POISONED, rng.range(5, 50) as u16),
            consumer(DEAD_LETTER_QUEUE, rng.range(1, 20) as u16),
            client("churn", Role::Churner { same_name: rng.chance(50) }),
        ];
        let plan = Plan {
            has_small_limits: rng.chance(80),
            segment_bytes: 64 << 10,
            min_in_sync: 0,
            clients,
            faults: Vec::new(),
            faults_us: 15 * SECOND_US,
            quiet_us: SECOND_US,
            min_us: 0,
            upgrades_from: None,
            archive: None,
            expectations: Expectations::default(),
        };
        let settings = ArchiveSettings {
            url: "simulated".into(),
            retention_ms: if rng.chance(50) { 8_000 } else { 3_600_000 },
            continuous: true,
            interval_ms: [1_000, 1_000, 2_500][rng.index(3)],
            max_backlog: MaxBacklog::Bytes(if rng.chance(30) { SMALL_BYTES } else { AMPLE_BYTES }),
        };
        Self { plan, archive: ArchivePlan { settings, standbys: 1, is_calm: false, has_small_disks: false }, rng }
    }

    fn at(&mut self, at_us: u64, fault: impl Into<Fault>) {
        self.plan.faults.push(TimedFault { at_us, fault: fault.into() });
    }

    /// Adds faults that are about `every_us` apart.
    fn every<S: Into<Fault>>(&mut self, every_us: u64, draw: impl Fn(&mut Rng) -> S) {
        let mut at_us = self.rng.range(0, every_us);
        while at_us < self.plan.faults_us {
            let fault = draw(self.rng);
            self.at(at_us, fault);
            at_us += self.rng.range(every_us / 2, every_us * 3 / 2);
        }
    }

    /// Faults of the store and of standbys, and backups.
    fn around_the_store(&mut self) {
        self.every(4 * SECOND_US, |rng| ArchiveFault::Store {
            weather: [
                StoreFault::Unreachable,
                StoreFault::Refuses,
                StoreFault::Hangs,
                StoreFault::Flaky,
                StoreFault::Flaky,
            ][rng.index(5)],
            hits: [Caller::Cluster, Caller::Cluster, Caller::Member(rng.index(MEMBERS)), Caller::Standby][rng.index(4)],
            for_us: rng.range(SECOND_US / 2, 5 * SECOND_US),
        });
        self.every(4 * SECOND_US, |rng| if rng.chance(65) { ArchiveFault::BackUp } else { ArchiveFault::Release });
        let standbys = self.archive.standbys;
        self.every(5 * SECOND_US, |rng| ArchiveFault::StandbyLosesPower { standby: rng.index(standbys) });
    }

    /// The usual faults of members and links.
    fn among_members(&mut self, apart_us: u64, has_policies: bool) {
        let timed_faults = mixed_faults(self.rng, self.plan.clients.len(), self.plan.faults_us, apart_us, has_policies);
        self.plan.faults.extend(timed_faults);
        if has_policies {
            self.moves_replicas();
        }
    }

    fn moves_replicas(&mut self) {
        self.plan.expectations =
            Expectations { replicas_stay: false, serves_within_us: MOVES_WITHIN_US, ..self.plan.expectations };
    }

    fn mixed(&mut self) {
        let has_policies = self.rng.chance(40);
        self.among_members(3 * SECOND_US, has_policies);
        if has_policies {
            self.every(5 * SECOND_US, |rng| Fault::Policy { member: rng.index(MEMBERS), choice: rng.draw() });
        }
        self.around_the_store();
        self.archive.settings.continuous = self.rng.chance(80);
    }

    fn storm(&mut self) {
        self.plan.faults = storm_faults(self.rng, self.plan.clients.len(), self.plan.faults_us);
        self.plan.expectations =
            Expectations { serves_within_us: MOVES_WITHIN_US, new_disk_after: Some(3), ..Expectations::default() };
        self.around_the_store();
    }

    /// Lets messages wait in a queue. A point that is a little wrong about a queue that is nearly empty may still fit.
    fn fill_orders(&mut self) {
        self.plan.clients[..2].clone_from_slice(&[producer("orders", 50), consumer("orders", 2)]);
    }

    /// The members' gates close at quite different times, and some answers are too late.
    fn slow_links(&mut self) {
        let (delay_us, spikes_us) = (self.rng.range(5_000, 25_000), self.rng.range(30_000, 120_000));
        let slowness = Slowness { delay_us, jitter_us: delay_us, spikes_us, ..Slowness::default() };
        self.fill_orders();
        self.at(0, Fault::Slow { slowness, for_us: self.plan.faults_us });
    }

    fn slow_member(&mut self) {
        self.fill_orders();
        self.plan.faults_us = 20 * SECOND_US;
        let delay_us = self.rng.range(150_000, 300_000);
        self.at(4 * SECOND_US, ArchiveFault::SlowMember { delay_us, for_us: 16 * SECOND_US });
    }

    /// The store is away, in most runs for longer than the backlog or the disks last.
    fn outage(&mut self) {
        let store_fault = [StoreFault::Unreachable, StoreFault::Refuses, StoreFault::Hangs][self.rng.index(3)];
        self.plan.faults_us = 20 * SECOND_US;
        self.plan.clients[..2].clone_from_slice(&[producer("orders", 40), consumer("orders", 50)]);
        self.at(
            3 * SECOND_US,
            ArchiveFault::Store { weather: store_fault, hits: Caller::Cluster, for_us: 17 * SECOND_US },
        );
        let (bytes, has_small_disks) =
            [(SMALL_BYTES, false), (SMALL_BYTES, false), (AMPLE_BYTES, true), (AMPLE_BYTES, false)][self.rng.index(4)];
        self.archive.settings.max_backlog = MaxBacklog::Bytes(bytes);
        (self.archive.is_calm, self.archive.has_small_disks, self.plan.has_small_limits) =
            (true, has_small_disks, true);
        self.plan.expectations.slowest_confirm_us = Some(CONFIRMED_WITHIN_US);
    }

    /// A queue has a single replica, whose member is silent now and then.
    fn lone_replica(&mut self) {
        let member = self.rng.index(MEMBERS);
        self.fill_orders();
        self.at(SECOND_US / 2, Fault::Confine { queue: "orders", member });
        self.every(5 * SECOND_US, |rng| match (FaultTarget::Member(member), rng.range(SECOND_US, 4 * SECOND_US)) {
            (who, for_us) if rng.chance(50) => Fault::Isolate { who, for_us },
            (who, down_us) => Fault::Kill { who, power_loss: rng.chance(50), down_us },
        });
        self.moves_replicas();
    }

    /// Queues with two replicas lose one of them, and continue in a new incarnation.
    fn lost_half(&mut self) {
        self.at(SECOND_US / 2, Fault::Halve);
        let (at_us, who) = (self.rng.range(6 * SECOND_US, 8 * SECOND_US), FaultTarget::Member(self.rng.index(MEMBERS)));
        self.at(at_us, Fault::Wipe { who, down_us: SECOND_US });
        self.plan.faults_us = 20 * SECOND_US;
        self.moves_replicas();
        self.around_the_store();
    }

    /// Fault 24.
    fn wrong_clocks(&mut self) {
        self.every(SECOND_US, wrong_clock);
        if self.rng.chance(50) {
            let who = FaultTarget::LeaderOr(0);
            self.every(5 * SECOND_US, |rng| Fault::Kill { who, power_loss: false, down_us: rng.range(0, SECOND_US) });
        } else {
            self.every(5 * SECOND_US, |rng| Fault::Pause {
                who: FaultTarget::Member(rng.index(MEMBERS)),
                for_us: SECOND_US,
            });
        }
        self.around_the_store();
    }

    /// Both standbys are promoted at about the same time.
    fn promote(&mut self, promotions: [Promotion; STANDBYS]) {
        let at_us = self.rng.range(7 * SECOND_US, 10 * SECOND_US);
        for (standby, promotion) in promotions.into_iter().enumerate() {
            let later_us = self.rng.range(0, SECOND_US / 2);
            self.at(at_us + later_us, ArchiveFault::Promote { standby, promotion });
        }
    }

    fn before_takeover(&mut self) {
        (self.archive.standbys, self.plan.faults_us) = (STANDBYS, 12 * SECOND_US);
        self.plan.expectations.serves_within_us = MOVES_WITHIN_US;
        if self.rng.chance(60) {
            self.among_members(4 * SECOND_US, false);
        }
        self.around_the_store();
    }

    /// The hand-over is often taken back, which races with the claims. In a few runs nobody claims.
    fn switchover(&mut self) {
        self.before_takeover();
        let at_us = self.rng.range(4 * SECOND_US, 7 * SECOND_US);
        self.at(at_us, ArchiveFault::HandOver);
        if self.rng.chance(60) {
            let later_us = self.rng.range(SECOND_US / 10, 4 * SECOND_US);
            self.at(at_us + later_us, ArchiveFault::TakeBack);
        }
        if self.rng.chance(80) {
            let other = if self.rng.chance(25) { Promotion::Failover } else { Promotion::Switchover };
            self.promote([Promotion::Switchover, other]);
        }
    }

    /// The former primary goes on, often without the store for a while.
    fn failover(&mut self) {
        self.before_takeover();
        if self.rng.chance(60) {
            let (store_fault, hits) = (StoreFault::Unreachable, Caller::Cluster);
            self.at(6 * SECOND_US, ArchiveFault::Store { weather: store_fault, hits, for_us: 6 * SECOND_US });
        }
        self.promote([Promotion::Failover; STANDBYS]);
    }
}

impl From<ArchiveFault> for Fault {
    fn from(fault: ArchiveFault) -> Self {
        Self::Archive(fault)
    }
}
