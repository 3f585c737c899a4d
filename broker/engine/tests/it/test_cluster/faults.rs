//! Faults: members that die, restart on damaged disks, or lose contact with others.

use bytes::Bytes;
use holdfast_engine::member_identity::{IdentityError, MemberUuid};
use holdfast_engine::{Budgets, Input, Member, MemberConfig, Start};
use holdfast_journal::{Batch, Damage, Op, Recovered};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::BootId;
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::HostConfig;

use holdfast_engine::backup::{HoldCommand, HoldResult, MemberEntry, MemberPart, PlaceEntry, StateEntry};

use super::{Client, Cluster, MemoryDisk, Running, address};

/// Starts a member. Checkpoints come early, so that logs are compacted within a test.
pub fn start(
    cluster: &Cluster,
    at: usize,
    boot: u64,
    recovered: Recovered,
    disk: &MemoryDisk,
) -> Result<Member, IdentityError> {
    let now = cluster.now;
    let config = MemberConfig {
        name: format!("m{at}"),
        zone: format!("zone-{at}"),
        advertise_peer: address(at),
        replication: HostConfig { checkpoint_entries: 100, ..HostConfig::default() },
        budgets: cluster.budgets,
        supports: cluster.builds[at],
        holds_version: cluster.holds_version,
        avoids_slow_members: cluster.avoids_slow_members,
        compression: cluster.compression,
        rabbitmq_compatibility: cluster.rabbitmq_compatibility,
        archive: cluster.archive.settings.clone(),
        // Members of one cluster may have different numbers of workers.
        workers: 1 + at % 3,
        recover_after: Some(Duration::from_secs(15)),
        ..MemberConfig::default()
    };
    let start = Start {
        boot: BootId(boot),
        new_uuid: MemberUuid(u128::from(boot) << 8 | at as u128),
        seed: 7 * boot,
        recovered,
        reader: disk.clone(),
        now,
        wall_ms: now.0 / 1000,
    };
    Member::new(config, start)
}

impl Cluster {
    /// Carries out an order about a hold, but keeps no files: the member only reports that it holds everything that it
    /// has applied.
    pub fn hold(&mut self, at: usize, order: HoldCommand) {
        if let (HoldCommand::Make { .. }, Some(unmade)) = (&order, &mut self.unmade) {
            return unmade.push((at, order));
        }
        match &order {
            HoldCommand::Make { barrier, member, places, .. } => {
                let host = self.member(at).host().expect("it is in a cluster");
                let state = StateEntry { machine_sha256: "sum".into(), queues: Vec::new() };
                let applied = places.iter().filter(|place| host.applied(place.group) >= place.index);
                let whole = applied.map(|place| (PlaceEntry::from(place), state.clone())).collect();
                let entry = MemberEntry { name: member.clone(), ..MemberEntry::default() };
                let part = MemberPart { entry, whole };
                let able = !self.unable_to_hold.contains(&at);
                let part = if able { Ok(part.to_bytes()) } else { Err("its disk has no room".to_owned()) };
                self.inputs.push_back((at, Input::Hold(HoldResult::Held { barrier: *barrier })));
                let read = (at, Input::Hold(HoldResult::Described { barrier: *barrier, part }));
                match &mut self.held_unread {
                    Some(unread) => unread.push(read),
                    None => self.inputs.push_back(read),
                }
            }
            HoldCommand::Store { barrier, .. } => {
                let stored = HoldResult::Stored { barrier: *barrier, outcome: Ok(()) };
                self.inputs.push_back((at, Input::Hold(stored)));
            }
            HoldCommand::Release { .. } => {}
        }
        self.holds.push((at, order));
    }

    /// Delivers the reports of members that were still reading their held files. From now on, reading takes no time.
    pub fn read_holds(&mut self) {
        self.inputs.extend(self.held_unread.take().into_iter().flatten());
    }

    /// Ends a member at once, and breaks its links and its clients' connections.
    pub fn kill(&mut self, at: usize) {
        self.refusing.insert(at);
        self.members[at] = None;
        self.killed.push(at);
        self.remote_orders.retain(|(of, _)| *of != at);
        self.inputs.retain(|(to, _)| *to != at);
        let ends: Vec<_> = self.links.iter().filter(|((member, _), _)| *member == at).map(|(_, far)| *far).collect();
        for (member, link) in ends {
            self.links.remove(&(member, link));
            self.inputs.push_back((member, Input::LinkDown { link, reason: "reset".into() }));
        }
        self.links.retain(|(member, _), _| *member != at);
    }

    /// Twice a second, tells the members that can reach a killed one that it refuses their connections.
    pub(super) fn refuse_dials(&mut self) {
        for &to in self.refusing.iter().filter(|_| self.now.0 % 500_000 < 10_000) {
            let dials = |at: &usize| self.members[*at].is_some() && !self.cuts.contains(&(*at, to));
            let refused =
                (0..self.members.len()).filter(dials).map(|at| (at, Input::DialRefused { address: address(to) }));
            self.inputs.extend(refused);
        }
    }

    /// Suspends a member's process. Its inputs wait until [`Cluster::go_on`].
    pub fn stand_still(&mut self, at: usize) {
        let running = self.members[at].take().expect("it runs");
        self.still.insert(at, (running, Vec::new()));
    }

    /// Resumes a suspended member. It handles its waiting inputs as if no time had passed.
    pub fn go_on(&mut self, at: usize) {
        let (running, waiting) = self.still.remove(&at).expect("it stands still");
        self.members[at] = Some(running);
        self.speak(at);
        for input in waiting {
            self.inputs.push_back((at, input));
            self.settle();
        }
        self.repair();
    }

    /// Switches a member's machine off. The other members' links to it stay up until [`Cluster::reset_links`].
    pub fn lose_power(&mut self, at: usize) {
        self.members[at] = None;
        self.killed.push(at);
        self.remote_orders.retain(|(of, _)| *of != at);
        self.inputs.retain(|(to, _)| *to != at);
        let ends: Vec<_> = self.links.iter().filter(|((member, _), _)| *member == at).map(|(_, far)| *far).collect();
        self.links.retain(|(member, _), (far, _)| *member != at && *far != at);
        self.silent.extend(ends);
    }

    /// Breaks the links to machines without power. The other members notice this.
    pub fn reset_links(&mut self) {
        let ends = std::mem::take(&mut self.silent).into_iter();
        self.inputs.extend(ends.map(|(member, link)| (member, Input::LinkDown { link, reason: "reset".into() })));
    }

    /// Makes the client's socket accept all waiting data.
    pub fn unstall(&mut self, client: &Client) {
        self.stalled.retain(|conn| *conn != client.conn);
        let total = self.written.get(&(client.at, client.conn)).copied().unwrap_or(0);
        self.inputs.push_back((client.at, Input::ClientWritten { conn: client.conn, total }));
    }

    /// Breaks the links between two members until [`Cluster::repair`].
    pub fn cut(&mut self, one: usize, other: usize) {
        self.cuts.extend([(one, other), (other, one)]);
        let cut = |near: usize, far: usize| (near == one && far == other) || (near == other && far == one);
        let ends: Vec<_> =
            self.links.iter().filter(|((near, _), (far, _))| cut(*near, *far)).map(|(end, _)| *end).collect();
        for (member, link) in ends {
            self.links.remove(&(member, link));
            self.inputs.push_back((member, Input::LinkDown { link, reason: "cut".into() }));
        }
    }

    /// Ends the stop of a link, and delivers the messages that have waited for it.
    pub fn let_through(&mut self, from: usize, to: usize) {
        self.stopped.retain(|link| *link != (from, to));
        let all = std::mem::take(&mut self.waiting);
        let (through, waiting): (Vec<_>, Vec<_>) = all.into_iter().partition(|(link, _)| *link == (from, to));
        self.waiting = waiting;
        self.inputs.extend(through.into_iter().map(|((_, to), input)| (to, input)));
    }

    /// Lets all members reach each other again.
    pub fn repair(&mut self) {
        self.cuts.clear();
        for at in 0..self.members.len() {
            self.dial(at);
        }
    }

    /// Starts a killed member again from its disk, which `damage` may change first.
    pub fn restart(&mut self, at: usize, damage: impl FnOnce(&mut Recovered)) {
        self.try_restart(at, damage).expect("a disk that it can go on with");
    }

    /// As [`Cluster::restart`], for tests in which the member may refuse to start.
    pub fn try_restart(&mut self, at: usize, damage: impl FnOnce(&mut Recovered)) -> Result<(), IdentityError> {
        let disk = self.disks[at].clone();
        let mut recovered = disk.recover();
        damage(&mut recovered);
        self.starts += 1;
        let member = start(self, at, 1_000 + self.starts, recovered, &disk)?;
        self.members[at] = Some(Running { member, dialled: Vec::new() });
        self.refusing.remove(&at);
        self.settle();
        for other in 0..self.members.len() {
            self.dial(other);
        }
        self.settle();
        Ok(())
    }

    /// Starts a member again with a build that supports machines up to this version.
    pub fn restart_as(&mut self, at: usize, build: MachineVersion) {
        self.kill(at);
        self.builds[at] = build;
        self.restart(at, |_| {});
    }

    pub fn stored_identity(&self, at: usize) -> Bytes {
        self.disks[at].recover().identity.expect("it has one")
    }

    pub fn store_identity(&self, at: usize, identity: Bytes) {
        let _ = self.disks[at].write(Batch { ops: vec![Op::Identity(identity)], ..Batch::default() });
    }

    /// Makes the messages with this text unreadable on a member's disk. Returns the entries that contain them.
    pub fn rot(&mut self, at: usize, text: &str) -> Vec<Damage> {
        let damage = |(key, index)| Damage { key, index, why: "a rotten sector".to_owned() };
        self.disks[at].rot(text).into_iter().map(damage).collect()
    }

    /// Stops a member's disk: its writes wait until [`Cluster::resume_disk`].
    pub fn stall_disk(&mut self, at: usize) {
        self.disks[at].stall();
    }

    /// Drops the writes that wait for the stopped disk of a dead member. The disk works again.
    pub fn lose_stalled(&mut self, at: usize) {
        self.disks[at].resume();
    }

    pub fn resume_disk(&mut self, at: usize) {
        for batch in self.disks[at].resume() {
            self.inputs.extend(self.disks[at].write(batch).map(|input| (at, input)));
        }
        self.settle();
    }
}
