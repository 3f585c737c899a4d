//! Applies the gap in a stream's offsets that a user has chosen for a recovery, before the stream accepts a record.

use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::{MetaCommand, OffsetsCommand, Rewind};
use holdfast_machines::queue::{QueueCommand, Stream};

use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::leaders::Leaders;

/// A stream that is yet to be created was recovered from nothing.
fn awaits_choice(stream: Option<&Stream>) -> bool {
    stream.is_none_or(Stream::must_jump)
}

impl Leaders {
    /// The streams of a group whose gaps were chosen: the id, the size of the gap, and the stream if it exists.
    fn chosen_gaps<'a>(
        &'a self,
        group: RaftGroupId,
        cluster: &'a Cluster,
    ) -> impl Iterator<Item = (QueueId, u64, Option<&'a Stream>)> {
        cluster.metadata().zip(self.queue_machine(group, cluster)).into_iter().flat_map(move |(meta, machine)| {
            let queues = meta.group(group).into_iter().flat_map(|info| &info.queues);
            queues.filter_map(move |queue| Some((*queue, meta.chosen_gap(*queue)?, machine.stream(*queue))))
        })
    }

    pub(super) fn gaps_to_choose(&self, group: RaftGroupId, cluster: &Cluster) -> Vec<QueueCommand> {
        let due = self.chosen_gaps(group, cluster).filter(|(.., stream)| awaits_choice(*stream));
        due.map(|(queue, size, _)| QueueCommand::ChooseGap { queue, size }).collect()
    }

    /// Tells the metadata where these streams continue, unless an earlier leader has.
    pub(super) fn report_rewinds(&self, group: RaftGroupId, cluster: &mut Cluster, cx: &Cx) {
        let Some(meta) = cluster.metadata() else { return };
        let reports = self.chosen_gaps(group, cluster).filter_map(|(queue, _, stream)| {
            let reported = meta.rewind_of(queue).map(|it| it.incarnation);
            let incarnation = meta.incarnation_of(queue).filter(|it| Some(*it) != reported)?;
            let end =
                if awaits_choice(stream) { stream.map_or(0, Stream::next_offset) } else { stream?.rewound_to()? };
            let rewind = Rewind { incarnation, end, at_ms: cluster.time.best_time_ms(cx) };
            Some(OffsetsCommand::Rewound { queue, rewind })
        });
        for command in reports.collect::<Vec<_>>() {
            cluster.ask_metadata(MetaCommand::Offsets { command }, Waiter::Nobody);
        }
    }
}
