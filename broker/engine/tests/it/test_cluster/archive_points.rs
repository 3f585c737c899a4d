//! Reads the archive's status from the members, and the contents of its recovery points.

use holdfast_archive::{Head, Piece, Reader, Target};
use holdfast_engine::admin::{ArchiveState, ArchiveStatus};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;
use holdfast_machines::{AnyMachine, ApplyMeta, Machine};

use super::{Client, Cluster};

impl Cluster {
    pub fn run_s(&mut self, seconds: u64) {
        self.run(Duration::from_secs(seconds));
    }

    pub fn coordinator(&self) -> usize {
        self.leader_of(RaftGroupId::META).expect("the metadata are led")
    }

    pub fn archive_status(&self, at: usize) -> ArchiveStatus {
        self.member(at).health().archive.expect("it has an archive")
    }

    /// Waits until the status of each running member is as wanted.
    pub fn wait_for_archive(&mut self, what: &str, is_it: impl Fn(&ArchiveStatus) -> bool) {
        for _ in 0..300 {
            if (0..self.size()).filter(|at| self.is_alive(*at)).all(|at| is_it(&self.archive_status(at))) {
                return;
            }
            self.run(Duration::from_millis(100));
        }
        panic!("{what}: not within 30 s: {:#?} {:#?}", self.archive_status(self.coordinator()), self.events);
    }

    pub fn wait_for_state(&mut self, state: ArchiveState) {
        self.wait_for_archive(&format!("{state:?}"), |status| status.state == state);
    }

    pub fn head(&self) -> Head {
        self.archive().head().expect("it can be read")
    }

    /// The number of events with this text.
    pub fn logged(&self, text: &str) -> usize {
        self.events.iter().filter(|event| event.contains(text)).count()
    }

    /// Restarts all members at once, with the present settings.
    pub fn restart_all(&mut self) {
        (0..self.size()).for_each(|at| self.kill(at));
        (0..self.size()).for_each(|at| self.restart(at, |_| {}));
    }

    /// The number of messages in a group's queue at an exact point, settled or not; `None` if it has no queue.
    pub fn archived_messages(&self, group: RaftGroupId, target: &Target) -> Option<u64> {
        let (archive, mut machine) = (self.archive(), None);
        let plan = archive.plan(&self.head(), target, false).expect("an exact point");
        plan.places.get(&group)?;
        let read = Reader::only([group]).advance(&archive, &plan, |item| {
            match (item.piece, &mut machine) {
                (Piece::Machine { snapshot, .. }, _) => machine = Some(AnyMachine::restore(&snapshot).expect("whole")),
                (Piece::Entry { index, term, payload }, Some(machine)) => {
                    let _ = machine.apply(&ApplyMeta { index, term }, &payload, &mut Vec::new());
                }
                _ => {}
            }
            Ok::<_, holdfast_archive::Error>(())
        });
        read.expect("it can be read");
        machine?.queue()?.queues().map(|(_, stats)| stats.ready + stats.unacked).next()
    }

    /// Declares a queue at a member, and publishes so many messages to it with confirms.
    pub fn fill(&mut self, at: usize, queue: &str, count: u64) -> Client {
        let mut client = self.client(at);
        client.declare(self, queue);
        client.confirm_select(self);
        (0..count).for_each(|number| client.publish(self, queue, &number.to_string()));
        client.wait_confirmed(self, count);
        client
    }
}
