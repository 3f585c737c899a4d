//! When a healthy member stays, although it is being moved to another zone.

use super::{member_replacement::add, *};
use crate::broker_admin::{Move, MoveState, Rebalance};

/// The plan while replicas are copied to member 3, which has joined in zone-1 to replace member 2.
fn while_copying(change: fn(&mut ObservedCluster)) -> ClusterPlan {
    let mut mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    let leaving = json!({
        "name": "demo-2-0", "since": "2026-11-22T09:59:59Z", "left": false,
        "replacedBecause": "zone-1 has too few members", "successor": "demo-3-0", "targetZone": "zone-1",
    });
    mqc.status.as_mut().expect("a status").leaving = serde_json::from_value(leaving).expect("a leaving member");
    add(&mut observed, 3);
    let moves = vec![Move { state: MoveState::Running, ..Move::default() }];
    observed.leaving.moves = Some(Rebalance { moves, ..Rebalance::default() });
    change(&mut observed);
    decide(&mqc, &observed)
}

#[test]
fn a_member_stays_until_replicas_are_copied_to_the_new_zone() {
    let plan = while_copying(|_| ());
    assert_eq!(plan.leave, None);
    assert!(plan.held.iter().any(|it| it.message.contains("once replicas are copied")), "{:?}", plan.held);
}

#[test]
fn the_successor_leaves_if_another_member_is_lost_or_its_zone_is_wrong() {
    let lost = while_copying(|o| drop(o.lost.insert(1, "its volume is lost".into())));
    let misplaced = while_copying(|o| pod(o, 3).zone = Some("zone-2".into()));
    for plan in [lost, misplaced] {
        let leave = plan.leave.expect("a step");
        assert_eq!(leave.name, "demo-3-0");
        assert!(matches!(leave.rebalance, Some(RebalanceStep::GiveUp { .. })), "{leave:?}");
    }
}
