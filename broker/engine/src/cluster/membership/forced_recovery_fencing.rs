//! Fences off members whose disks date from before the cluster was forcibly recovered from a loss of quorum.
//!
//! Each forced recovery begins a new cluster *epoch*, and members compare their epochs.

use crate::cluster::member_identity::Membership;
use crate::cluster::network::handshake::Hello;

/// Explains how the epochs of this member and of another member of the same cluster differ. Returns `None` if they are
/// the same. `awaited` means that the forced recovery relies on the disk with the earlier epoch, which must therefore
/// be kept.
pub(crate) fn other_epoch(own: &Membership, hello: &Hello, awaited: bool) -> Option<String> {
    let (name, theirs, ours) = (&hello.name, hello.cluster_epoch, own.cluster_epoch);
    if theirs == ours && hello.meta_incarnation == own.meta_incarnation {
        return None;
    }
    Some(match theirs.cmp(&ours) {
        std::cmp::Ordering::Less if awaited => format!(
            "member {name} is of epoch {theirs} of the cluster, and the forced recovery that began epoch {ours} needs \
             its disk: apply the same plan there too, and keep the disk"
        ),
        std::cmp::Ordering::Greater if awaited => format!(
            "member {name} is of epoch {theirs} of the cluster, which this disk of epoch {ours} joins once the same \
             plan is applied here too"
        ),
        std::cmp::Ordering::Less => format!(
            "member {name} is of epoch {theirs} of the cluster, which was recovered without its disk and is at epoch \
             {ours}: give it an empty volume, so that it rejoins. But if the recovery was made on a copy, stop the \
             copy instead"
        ),
        std::cmp::Ordering::Greater => format!(
            "member {name} is of epoch {theirs} of the cluster; this disk is of epoch {ours}, and the cluster was recovered \
             without it"
        ),
        std::cmp::Ordering::Equal => format!(
            "member {name} comes from another forced recovery of the same cluster (epoch {theirs}, {:016x} there and \
             {:016x} here): two independent recoveries cannot be merged",
            hello.meta_incarnation.nonce, own.meta_incarnation.nonce
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::ids::{BootId, Incarnation, MemberId};

    fn own(epoch: u64, nonce: u64) -> Membership {
        Membership {
            cluster_id: "c".into(),
            cluster_epoch: epoch,
            meta_incarnation: Incarnation { counter: 1, nonce },
            member: MemberId(1),
            joining: false,
            meta_generation: 1,
            peers: Vec::new(),
        }
    }

    fn hello(epoch: u64, nonce: u64) -> Hello {
        Hello {
            protocol: crate::cluster::network::handshake::PROTOCOL_VERSION,
            cluster_id: Some("c".into()),
            cluster_epoch: epoch,
            meta_incarnation: Incarnation { counter: 1, nonce },
            uuid: 2,
            member: Some(MemberId(2)),
            boot: BootId(2),
            name: "m2".into(),
            supports: Default::default(),
            knows_fences: false,
            address: "a:1".into(),
            awaits: Vec::new(),
            provenance: Default::default(),
        }
    }

    #[test]
    fn members_of_two_separate_recoveries_refuse_each_other() {
        let both = [(own(2, 5), hello(2, 6)), (own(2, 6), hello(2, 5))];
        for (own, hello) in both {
            let reason = other_epoch(&own, &hello, false).expect("a refusal");
            assert!(reason.contains("another forced recovery"), "{reason}");
        }
        assert_eq!(other_epoch(&own(2, 5), &hello(2, 5), false), None);
    }

    #[test]
    fn a_member_of_another_epoch_is_refused_with_the_reason() {
        let earlier = other_epoch(&own(3, 5), &hello(2, 5), false).expect("a refusal");
        assert!(earlier.contains("recovered without its disk"), "{earlier}");
        let later = other_epoch(&own(2, 5), &hello(3, 5), false).expect("a refusal");
        assert!(later.contains("recovered without it"), "{later}");
    }

    #[test]
    fn a_refusal_during_a_recovery_does_not_ask_for_an_empty_disk() {
        for (own, hello) in [(own(3, 5), hello(2, 5)), (own(2, 5), hello(3, 5))] {
            let reason = other_epoch(&own, &hello, true).expect("a refusal");
            assert!(
                reason.contains("same plan") && !reason.contains("without") && !reason.contains("empty"),
                "{reason}"
            );
        }
    }
}
