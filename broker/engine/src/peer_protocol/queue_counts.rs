//! The messages with which a gateway reads a queue's counts from its leader, without a log entry.

use holdfast_machines::ids::{BootId, QueueId, RaftGroupId};
use holdfast_machines::queue::QueueStats;
use holdfast_machines::{codec_enum, codec_struct};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CountQuery {
    pub(crate) boot: BootId,
    pub(crate) number: u64,
    pub(crate) group: RaftGroupId,
    pub(crate) queue: QueueId,
    /// The counts must include the boot's commands up to this number.
    pub(crate) confirmed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CountMessage {
    Ask {
        query: CountQuery,
    },
    /// Without stats, the gateway must send a command instead.
    Response {
        query: CountQuery,
        stats: Option<QueueStats>,
    },
}

codec_struct! {
    CountQuery { boot, number, group, queue, confirmed }
}
codec_enum!(CountMessage, "message about counts" {
    1 => Ask { query },
    2 => Response { query, stats },
});
