//! Kills operators while a primary is demoted to a standby.

use super::{
    super::archives::failback::{asked, assert_follows, meanwhile},
    members::round,
    *,
};

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_demotion_after_any_call() {
    let is_done = |world: &World| world.status().is(ConditionType::Following);
    assert_follows(&is_continued(asked().await, Task { round, meanwhile, is_done }).await, 2);
}
