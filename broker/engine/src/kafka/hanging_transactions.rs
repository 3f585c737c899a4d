//! Finds Kafka transactions that stay open in a partition, so that their coordinator can abort those that it does not
//! know. These would block `read_committed` consumers forever.
//!
//! Partition leaders report them to the coordinators. A coordinator may not know one because its state was lost or set
//! back.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::planted_bug;

use super::coordinator_forwarding::{consumer_groups_queue, declare_consumer_groups_queue};
use super::peer_query_handler::machine_of;
use super::pending_queries::leader_of;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::kafka::{KafkaMessage, OpenInPartition};

const MAX_IN_MESSAGE: usize = 10_000;

#[derive(Default)]
pub(super) struct HangingTransactions {
    /// At the last look. Most transactions end between two looks.
    open: BTreeSet<OpenInPartition>,
}

impl HangingTransactions {
    /// The transactions that were open at the last look too, by virtual host.
    fn lasting(&mut self, cluster: &Cluster) -> BTreeMap<String, Vec<OpenInPartition>> {
        let (before, mut lasting) = (std::mem::take(&mut self.open), BTreeMap::<_, Vec<_>>::new());
        for machine in cluster.leaders.own_terms().filter_map(|(group, _)| machine_of(*group, cluster)) {
            for (stream, open) in
                machine.streams().flat_map(|(id, it)| it.open_transactions().map(move |open| (id, open)))
            {
                let open = OpenInPartition { stream, transaction: open.id, epoch: open.epoch };
                self.open.insert(open);
                if let Some(info) =
                    cluster.metadata().and_then(|meta| meta.queue(stream)).filter(|_| before.contains(&open))
                {
                    lasting.entry(info.vhost.clone()).or_default().push(open);
                }
            }
        }
        lasting
    }

    pub(super) fn look(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        planted_bug!(OrphanKept => return);
        if !cluster.takes_requests(cx) || cluster.is_frozen(cx) {
            return;
        }
        for (vhost, open) in self.lasting(cluster) {
            let Some(of) = cluster.metadata().and_then(|meta| consumer_groups_queue(meta, &vhost)) else {
                declare_consumer_groups_queue(&vhost, cluster);
                continue;
            };
            let Some(leader) = leader_of(of.group, cluster) else { continue };
            for part in open.chunks(MAX_IN_MESSAGE) {
                let message = KafkaMessage::StillOpen { of, open: part.to_vec() };
                cluster.network.send_or_take(leader.member, PeerMessage::Kafka(message.into()), cx);
            }
        }
    }
}
