//! Simulates clients that fill the members' volumes in every way, and go on during the alarm.
//!
//! This is the profile `alarms`. Members restart meanwhile, and something else may take most of the space that is left.
//! No journal may run out of space, and consuming or purging must end the alarm. A producer and a consumer with a ledger
//! run beside all that.

mod sources;
mod visitors;

use holdfast_engine::admin::{AdminAction, ManagementAction};
use holdfast_journal::FileSystem;

use crate::Violation;
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Expectations, Plan, SECOND_US, consumer, producer};
use crate::world::{MEMBERS, World};
use sources::Source;
use visitors::Visitors;

const SEGMENT_BYTES: u64 = 128 << 10;
const VOLUME_BYTES: u64 = 32 * SEGMENT_BYTES;
const STEP_US: u64 = SECOND_US / 50;
/// Each visitor comes this often.
const VISITS_EVERY_US: u64 = SECOND_US / 25;
const FILLS_WITHIN_US: u64 = 90 * SECOND_US;
/// Enough for the visitors to send several times the alarm's limit.
const ALARM_US: u64 = 12 * SECOND_US;
const ENDS_WITHIN_US: u64 = 180 * SECOND_US;

#[must_use]
pub fn plan() -> Plan {
    Plan {
        has_small_limits: true,
        segment_bytes: SEGMENT_BYTES,
        min_in_sync: 0,
        clients: vec![producer("orders", 2), consumer("orders", 20)],
        faults: Vec::new(),
        faults_us: ALARM_US,
        quiet_us: 0,
        min_us: 0,
        upgrades_from: None,
        archive: None,
        expectations: Expectations::default(),
    }
}

/// The seed chooses one source, and half of the seeds add a second one.
pub(crate) fn play(world: &mut World, plan: &Plan, seed: u64, rng: &mut Rng) -> Result<Summary, Violation> {
    let mut sources = vec![Source::ALL[(seed % Source::ALL.len() as u64) as usize]];
    sources.extend(rng.chance(50).then(|| Source::ALL[rng.index(Source::ALL.len())]));
    crate::full_members::shrink_volumes(world, VOLUME_BYTES)?;
    run::bootstrap(world)?;
    run::add_clients(world, plan);
    world.record(format!("the sources of growth are {sources:?}"));
    let mut scene = Scene { visitors: Visitors::new(rng.split(11)), world, rng, sources, visits: 0, visit_at_us: 0 };
    scene.declare()?;
    scene.fill()?;
    scene.go_on_with_restarts()?;
    scene.take_last_space();
    scene.end_alarm()?;
    scene.visitors.leave(world);
    run::settle(world)?;
    run::compare(world)?;
    run::judge(world, plan)
}

struct Scene<'a> {
    world: &'a mut World,
    rng: &'a mut Rng,
    visitors: Visitors,
    sources: Vec<Source>,
    visits: u64,
    visit_at_us: u64,
}

impl Scene<'_> {
    fn pass(&mut self, for_us: u64) -> Result<(), Violation> {
        let end_us = self.world.now_us + for_us;
        while self.world.now_us < end_us {
            crate::diverged_disks_scenario::pass(self.world, STEP_US)?;
            self.visitors.act(self.world);
        }
        Ok(())
    }

    fn flood(&mut self, for_us: u64) -> Result<(), Violation> {
        let end_us = self.world.now_us + for_us;
        while self.world.now_us < end_us {
            if self.world.now_us >= self.visit_at_us {
                self.visit_at_us = self.world.now_us + VISITS_EVERY_US;
                for source in &self.sources {
                    self.visits += 1;
                    self.visitors.visit(source.visit(self.visits, self.rng), self.world);
                }
            }
            self.pass(STEP_US)?;
        }
        Ok(())
    }

    fn declare(&mut self) -> Result<(), Violation> {
        for source in self.sources.clone() {
            self.visitors.visit(source.topology(), self.world);
            self.pass(2 * SECOND_US)?;
            source.companion().into_iter().for_each(|script| self.visitors.visit(script, self.world));
        }
        if self.sources.contains(&Source::Tracing) {
            self.manage(ManagementAction::SetTracing { vhost: "/".into(), is_on: true })?;
        }
        Ok(())
    }

    fn fill(&mut self) -> Result<(), Violation> {
        let end_us = self.world.now_us + FILLS_WITHIN_US;
        while self.alarms() == 0 {
            if self.world.now_us >= end_us {
                return Err(Violation(format!("{:?} raise no alarm; {}", self.sources, self.describe_volumes())));
            }
            self.flood(SECOND_US / 10)?;
        }
        self.world.record("a disk alarm has begun".to_owned());
        Ok(())
    }

    fn go_on_with_restarts(&mut self) -> Result<(), Violation> {
        for _ in 0..2 {
            self.flood(ALARM_US / 3)?;
            let victims = if self.rng.chance(25) { 0..MEMBERS } else { one_of(self.rng.index(MEMBERS)) };
            victims.clone().for_each(|member| self.world.crash(member, self.rng.chance(50)));
            let down_us = self.rng.range(0, 2 * SECOND_US);
            self.flood(down_us)?;
            victims.into_iter().try_for_each(|member| self.world.start(member))?;
        }
        self.flood(ALARM_US / 3)?;
        self.visitors.leave(self.world);
        // What visitors have left behind is dropped after ten seconds.
        self.pass(12 * SECOND_US)
    }

    /// Something else leaves a quarter of the alarm's limit free, or only the reserve.
    fn take_last_space(&mut self) {
        let Some(free_bytes) = [None, Some(SEGMENT_BYTES), Some(0)][self.rng.index(3)] else { return };
        self.world.record(format!("only {free_bytes} bytes stay free"));
        for process in &mut self.world.processes {
            let has_reserve = process.running.as_ref().is_some_and(|it| it.journal.space().reserve_bytes > 0);
            let volume_bytes = VOLUME_BYTES.min(process.disk.used_bytes() + free_bytes);
            process.volume_bytes = Some(if has_reserve { volume_bytes } else { VOLUME_BYTES });
            process.disk.set_capacity(process.volume_bytes);
        }
    }

    /// Applies one remedy, once.
    fn end_alarm(&mut self) -> Result<(), Violation> {
        let purges = self.rng.chance(50);
        self.world.record(format!("the queues are {}", if purges { "purged" } else { "consumed" }));
        for source in self.sources.clone() {
            for name in source.queues_to_purge().into_iter().filter(|_| purges) {
                self.manage(ManagementAction::Purge { vhost: "/".into(), name })?;
            }
            self.visitors.visit(source.remedy(purges), self.world);
        }
        let end_us = self.world.now_us + ENDS_WITHIN_US;
        let mut calm_us = 0;
        while calm_us < 5 * SECOND_US {
            if self.world.now_us >= end_us {
                return Err(Violation(format!("the alarm of {:?} lasts; {}", self.sources, self.describe_volumes())));
            }
            self.pass(SECOND_US / 2)?;
            calm_us = if self.alarms() == 0 { calm_us + SECOND_US / 2 } else { 0 };
        }
        self.world.have_faults_stopped = true;
        Ok(())
    }

    fn manage(&mut self, action: ManagementAction) -> Result<(), Violation> {
        let request = self.world.admin_request(self.rng.index(MEMBERS), AdminAction::Manage(action))?;
        loop {
            self.pass(STEP_US)?;
            if let Some(response) = self.world.admin_response(request) {
                return response.clone();
            }
        }
    }

    fn alarms(&self) -> usize {
        let running = self.world.processes.iter().filter_map(|process| process.running.as_ref());
        running.filter(|it| it.journal.space().low).count()
    }

    fn describe_volumes(&self) -> String {
        let lines = self.world.processes.iter().map(|process| {
            let usage = process.running.as_ref().map(|running| running.journal.usage());
            format!("{} has {:?}, {usage:?}", process.name, process.disk.space().ok())
        });
        lines.collect::<Vec<_>>().join("; ")
    }
}

fn one_of(member: usize) -> std::ops::Range<usize> {
    member..member + 1
}
