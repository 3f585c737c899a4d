//! The engine's reports as replies of the admin API.

use holdfast_admin::{Group, Health, Move, Rebalance, Replica};
use holdfast_engine::admin::{GroupReport, MoveReport, RebalanceReport, ReplicaReport};

use crate::storage::disk_figures::Disk;

pub(super) fn health(health: Health, version: &str, disk: Disk) -> Health {
    Health {
        version: version.to_owned(),
        // Settings that older builds ignore. The operator reports a spec that needs one of them.
        features: [
            holdfast_admin::CANARY_FEATURE,
            "certificateLogin",
            "queueLimit",
            "audit",
            "authentication",
            "archive",
            "storeAddressing",
            "cloudStores",
            "shovels",
            "proxyProtocol",
        ]
        .into_iter()
        .chain(crate::config::listeners::KINDS.iter().map(|kind| kind.key))
        .map(String::from)
        .collect(),
        disk_bytes_used: disk.used_bytes,
        disk_bytes_free: disk.free_bytes,
        ..health
    }
}

pub(super) fn group(group: GroupReport) -> Group {
    Group {
        id: group.group.0,
        queues: group.queues,
        voters_expected: group.voters_expected,
        leader: group.leader,
        leading: group.leading,
        term: group.term,
        commit: group.commit,
        applied: group.applied,
        quarantined: group.quarantined,
        in_sync_replicas: group.in_sync_replicas,
        min_in_sync_replicas: group.min_in_sync_replicas as usize,
        replicas: group.replicas.into_iter().map(replica).collect(),
    }
}

fn replica(ReplicaReport { member, name, voter, matched, lag }: ReplicaReport) -> Replica {
    Replica { member_id: member.0, name, voter, matched, lag }
}

pub(super) fn rebalance(report: RebalanceReport) -> Rebalance {
    let RebalanceReport { moves, unsettled, waiting, metadata_settled, leaving, replicas, leaders } = report;
    let moves = moves.into_iter().map(group_move).collect();
    Rebalance { moves, unsettled, waiting, metadata_settled, leaving, replicas, leaders }
}

fn group_move(MoveReport { group, queues, from, to, state, why, since_ms }: MoveReport) -> Move {
    Move { group: group.0, queues, from, to, state: state.as_str().to_owned(), why, since_ms }
}
