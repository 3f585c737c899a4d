//! Finds which dead letters and delayed messages a restored queue has had, although their source still holds them.

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::queue::DeadLetterNumbering;

/// The most receipts in one step.
const RECEIPTS_AT_ONCE: usize = 4096;

struct Source {
    /// The name under which the queue is restored.
    name: String,
    numbering: DeadLetterNumbering,
}

/// The queues of a virtual host that had messages in transit, by their groups in the backup.
#[derive(Default)]
pub struct DeadLetterSources(BTreeMap<RaftGroupId, Source>);

impl DeadLetterSources {
    pub fn add(&mut self, group: RaftGroupId, name: String, numbering: DeadLetterNumbering) {
        if !numbering.highest.is_empty() {
            self.0.insert(group, Source { name, numbering });
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The steps that give a queue the receipts that its original had.
    pub fn steps_for(&self, target: &RestoreTarget, receipts: &BTreeMap<RaftGroupId, Vec<u64>>) -> Vec<RestoreStep> {
        let mut steps = Vec::new();
        for (group, numbers) in receipts {
            let Some(Source { name, numbering }) = self.0.get(group) else { continue };
            let numbers: Vec<u64> = numbers.iter().filter_map(|number| numbering.translate(*number)).collect();
            steps.extend(numbers.chunks(RECEIPTS_AT_ONCE).map(|numbers| RestoreStep::Receipts {
                target: target.clone(),
                source: name.clone(),
                numbers: numbers.to_vec(),
            }));
        }
        steps
    }
}
