//! Checks that a restarted member still has all that it acknowledged: its votes and terms, and every committed entry
//! that a leader knows it to have (Raft §5.1, persistent state; §5.4.2).

use std::collections::BTreeMap;

use holdfast_journal::RaftGroupKey;
use holdfast_replica::Role;

use crate::Violation;
use crate::broker_process::Process;
use crate::mutants::PLANTED_PANIC;

#[derive(Clone, Copy, Debug, Default)]
struct Floor {
    index: u64,
    term: u64,
}

/// By member, what must be on its disk at a restart.
#[derive(Default)]
pub struct RaftDurability {
    floors: BTreeMap<(usize, RaftGroupKey), Floor>,
}

impl RaftDurability {
    /// Notes what a member that is about to end must have on its disk, as the leaders know it. The member may be a
    /// leader itself.
    pub fn about_to_end(&mut self, member: usize, processes: &[Process]) {
        let own = processes[member].running.as_ref().and_then(|running| running.member.host());
        let Some(me) = own.map(holdfast_engine::Hosts::me) else { return };
        for host in processes.iter().filter_map(|process| process.running.as_ref()?.member.host()) {
            for status in host.groups().filter_map(|group| host.status(group)) {
                if status.role != Role::Leader {
                    continue;
                }
                let Some(peer) = status.peers.iter().find(|peer| peer.replica.member == me) else { continue };
                if peer.matched == 0 {
                    continue;
                }
                let floor = self.floors.entry((member, status.key)).or_default();
                // Only committed entries must stay on the disk. Another leader may replace uncommitted ones.
                floor.index = floor.index.max(peer.matched.min(status.commit));
                if status.me_leading {
                    floor.term = floor.term.max(status.term);
                }
            }
        }
    }

    /// Checks that a restarted member still has what was noted when it ended.
    ///
    /// # Errors
    /// When its disk lacks some of it.
    pub fn started(&mut self, member: usize, process: &Process) -> Result<(), Violation> {
        let Some(host) = process.running.as_ref().and_then(|running| running.member.host()) else { return Ok(()) };
        for status in host.groups().filter_map(|group| host.status(group)) {
            if let Some(why) = status.quarantined.filter(|why| why != PLANTED_PANIC) {
                return Err(Violation(format!(
                    "m{member} quarantines group {} on a sound disk: {why}",
                    status.key.group
                )));
            }
            let Some(floor) = self.floors.get(&(member, status.key)) else { continue };
            if status.last < floor.index {
                return Err(Violation(format!(
                    "m{member} had acknowledged index {} of group {}, which was committed; its disk ends at {}",
                    floor.index, status.key.group, status.last
                )));
            }
            if status.term < floor.term {
                return Err(Violation(format!(
                    "m{member} had matched a leader of term {} in group {}; its disk knows term {}",
                    floor.term, status.key.group, status.term
                )));
            }
        }
        Ok(())
    }

    /// Forgets what was noted about a member, because its disk was damaged.
    pub fn forget(&mut self, member: usize) {
        self.floors.retain(|(of, _), _| *of != member);
    }
}
