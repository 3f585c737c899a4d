//! The shortest steps of faults that the simulator has found.

use super::{search::assert_holds, steps::Step::*};

#[test]
fn a_healthy_cluster_is_upgraded_scaled_and_repaired() {
    assert_holds(&[Settle, Edit("image: 'broker:2'"), Settle, Edit("members: 4"), Settle, DeleteNode(0), Settle]);
}
