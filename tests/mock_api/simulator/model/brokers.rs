//! The brokers' membership and replication. There are two Raft groups: the metadata and one queue.

use std::collections::BTreeSet;

use holdfast::broker_admin::Alarm;

use super::{Harm, Link, Model, harm::BROKER_BYTES};

const DEFAULT_DISK_FREE_LIMIT: u64 = 256 << 20;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Brokers {
    /// None until the bootstrap.
    pub id: Option<String>,
    pub members: Vec<Member>,
    pub factor: usize,
    pub min_in_sync: usize,
    /// The members with a replica of the metadata, whether they vote or not.
    pub joined: Vec<String>,
    pub metadata: Group,
    pub queue: Group,
    /// Disks that have joined, including those of members that have left.
    pub used_disks: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Member {
    pub name: String,
    pub zone: String,
    /// None while the member is only invited.
    pub id: Option<u64>,
    pub is_leaving: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Group {
    pub voters: Vec<String>,
    pub leader: Option<String>,
}

impl Group {
    pub fn has(&self, member: &str) -> bool {
        self.voters.iter().any(|voter| voter == member)
    }

    pub fn has_majority(&self, counts: impl Fn(&str) -> bool) -> bool {
        2 * self.voters.iter().filter(|voter| counts(voter)).count() > self.voters.len()
    }
}

impl Brokers {
    pub fn groups(&self) -> [&Group; 2] {
        [&self.metadata, &self.queue]
    }

    pub fn has_joined(&self, member: &str) -> bool {
        self.joined.iter().any(|it| it == member)
    }

    pub fn is_leaving(&self, member: &str) -> bool {
        self.members.iter().any(|it| it.name == member && it.is_leaving)
    }
}

impl Model {
    pub fn responds(&self, member: &str) -> bool {
        self.process(member).is_some() && !self.faults.hanging.contains(&self.pods[member].uid)
    }

    pub fn operator_reaches(&self, member: &str) -> bool {
        self.responds(member) && !self.faults.blocks_operator && self.link(member) != Link::Closed
    }

    fn is_connected(&self, member: &str) -> bool {
        self.responds(member) && (self.link(member) == Link::Open || self.brokers.joined == [member])
    }

    /// Can the member acknowledge a write, however late?
    pub fn votes(&self, member: &str) -> bool {
        let has_disk = self.process(member).is_some_and(|it| self.brokers.used_disks.contains(&it.disk));
        has_disk && self.brokers.has_joined(member) && self.is_connected(member)
    }

    pub fn is_in_sync(&self, member: &str) -> bool {
        let lags = self.faults.lagging.contains(member) && self.brokers.joined.len() > 1;
        self.votes(member) && !lags && self.process(member).is_some_and(|it| it.catching_up == 0)
    }

    pub fn has_quorum(&self) -> bool {
        self.brokers.metadata.has_majority(|voter| self.votes(voter))
    }

    /// Does the member hear from the metadata's leader?
    pub(super) fn sees_quorum(&self, member: &str) -> bool {
        let only_hears = self.responds(member) && self.link(member) == Link::Inbound && self.brokers.has_joined(member);
        (self.votes(member) || only_hears) && self.has_quorum()
    }

    pub fn disk_usage(&self, member: &str) -> u64 {
        self.faults.disk_usage.get(member).copied().unwrap_or(128 << 20)
    }

    pub fn alarm(&self, member: &str) -> Option<Alarm> {
        let limits = &self.process(member).filter(|_| self.responds(member))?.settings.limits;
        let memory = self.faults.low_on_memory.contains(member)
            || Harm::of_memory(&self.pods[member].resources).is_some()
            || limits.memory_high_watermark_bytes.is_some_and(|watermark| watermark < BROKER_BYTES);
        let free = self.capacity(member).saturating_sub(self.disk_usage(member));
        let disk = free < limits.disk_free_limit_bytes.unwrap_or(DEFAULT_DISK_FREE_LIMIT);
        (memory || disk).then(|| Alarm { member: member.into(), memory, disk, transient_queues: false })
    }

    /// The alarms that block the cluster's publishers.
    pub fn alarms(&self) -> Vec<Alarm> {
        self.brokers.joined.iter().filter(|it| self.votes(it)).filter_map(|it| self.alarm(it)).collect()
    }

    pub(super) fn admit_member(&mut self, name: &str) {
        let Some(disk) = self.process(name).map(|process| process.disk.clone()) else { return };
        let id = self.brokers.used_disks.len() as u64 + 1;
        if let Some(member) = self.brokers.members.iter_mut().find(|it| it.name == name && it.id.is_none())
            && self.brokers.used_disks.insert(disk)
        {
            member.id = Some(id);
            self.brokers.joined.push(name.into());
            if self.brokers.metadata.voters.len() < 3 {
                self.brokers.metadata.voters.push(name.into());
            }
        }
    }

    /// As in real brokers, three or four members have three voters, and more have five once five of them run. The
    /// voters change only if their number is wrong, one of them leaves, or others span the zones better.
    fn choose_voters(&mut self) {
        let Brokers { members, metadata, .. } = &self.brokers;
        let staying = Vec::from_iter(members.iter().filter(|it| it.id.is_some() && !it.is_leaving));
        let running = staying.iter().filter(|it| self.votes(&it.name)).count();
        let has_five = staying.len() >= 5 && running.max(metadata.voters.len()) >= 5;
        let wanted = if has_five { 5 } else { staying.len().min(3) };
        let crowd = |of: &Member, among: &[&Member]| among.iter().filter(|it| it.zone == of.zone).count();
        let mut chosen: Vec<&Member> = Vec::new();
        while chosen.len() < wanted {
            let rank = |it: &&Member| (!self.votes(&it.name), crowd(it, &chosen), !metadata.has(&it.name));
            chosen.extend(staying.iter().copied().filter(|it| !chosen.contains(it)).min_by_key(rank));
        }
        let kept = Vec::from_iter(staying.iter().copied().filter(|it| metadata.has(&it.name)));
        let fullest_zone = |voters: &[&Member]| voters.iter().map(|it| crowd(it, voters)).max();
        let is_due =
            metadata.voters.len() != wanted || kept.len() != wanted || fullest_zone(&chosen) < fullest_zone(&kept);
        let next = Group { voters: chosen.iter().map(|it| it.name.clone()).collect(), leader: None };
        let have_caught_up = next.voters.iter().all(|it| metadata.has(it) || self.votes(it));
        if is_due && have_caught_up && next.has_majority(|voter| self.votes(voter)) {
            self.brokers.metadata.voters = next.voters;
            self.brokers.metadata.voters.sort();
        }
    }

    pub(super) fn run_brokers(&mut self) {
        let names = Vec::from_iter(self.pods.keys().cloned());
        if self.has_quorum() {
            for name in &names {
                if self.is_connected(name) {
                    self.admit_member(name);
                }
            }
            self.choose_voters();
            self.finish_removals();
            self.place_replicas();
            if !self.is_slow {
                self.finish_removals();
            }
        }
        self.elect_leaders(None);
        let (now, is_blocked) = (self.seconds(), !self.alarms().is_empty());
        for name in &names {
            let (sees_quorum, votes) = (self.sees_quorum(name), self.votes(name));
            let Some(process) = self.pods.get_mut(name).and_then(|pod| pod.process.as_mut()) else { continue };
            process.catching_up = process.catching_up.saturating_sub(sees_quorum.into());
            process.was_ready |= sees_quorum && process.catching_up <= 1;
            let passes = sees_quorum && votes && process.was_ready && !process.is_mute && !is_blocked;
            process.passing_since = passes.then(|| process.passing_since.unwrap_or(now));
        }
    }

    /// Gives the queue as many replicas as the factor says, in as many zones as possible.
    pub(super) fn place_replicas(&mut self) {
        let Brokers { members, queue, factor, .. } = &self.brokers;
        if !queue.voters.is_empty() && !queue.has_majority(|voter| self.votes(voter)) {
            return;
        }
        let staying = || members.iter().filter(|it| it.id.is_some() && !it.is_leaving);
        let mut voters: Vec<&Member> = staying().filter(|it| queue.has(&it.name)).collect();
        let wanted = staying().count().min(*factor);
        while voters.len() < wanted {
            let candidates = staying().filter(|it| !voters.contains(it) && self.votes(&it.name));
            let Some(new) = candidates.min_by_key(|it| voters.iter().any(|voter| voter.zone == it.zone)) else {
                return;
            };
            voters.push(new);
        }
        voters.sort_by_key(|it| !self.votes(&it.name));
        let next = Group { voters: voters.iter().take(wanted).map(|it| it.name.clone()).collect(), leader: None };
        if next.has_majority(|voter| self.votes(voter)) {
            self.brokers.queue.voters = next.voters;
            self.brokers.queue.voters.sort();
        }
    }

    /// As in real brokers, a member is dropped only once it votes in no group.
    fn finish_removals(&mut self) {
        let Brokers { members, queue, metadata, .. } = &self.brokers;
        let has_left = |it: &&Member| it.is_leaving && !queue.has(&it.name) && !metadata.has(&it.name);
        if let Some(name) = members.iter().find(has_left).map(|it| it.name.clone()) {
            self.brokers.joined.retain(|it| *it != name);
            self.brokers.members.retain(|it| it.name != name);
        }
    }

    /// `drained` gives up its leaderships where another member can take them.
    pub(super) fn elect_leaders(&mut self, drained: Option<&str>) {
        let [metadata, queue] = self.brokers.groups().map(|group| {
            let rank = |it: &&String| (!self.is_in_sync(it), drained == Some(it), group.leader.as_ref() != Some(it));
            let best = group.voters.iter().filter(|it| self.votes(it)).min_by_key(rank);
            best.filter(|_| group.has_majority(|voter| self.votes(voter))).cloned()
        });
        (self.brokers.metadata.leader, self.brokers.queue.leader) = (metadata, queue);
    }
}
