//! The graceful shutdown of a member.

use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::cluster_fixture::{eventually, program};
use crate::member_fixture::{Members, QUEUE};

const SERVE_FOR: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_member_leads_nothing_and_still_takes_connections() {
    let members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.ready(&[0, 1, 2]).await;
    let leads = |member: usize| {
        let members = &members;
        async move { members.get(member, "/v1/health").await?["groups"]["leading"].as_u64() }
    };
    let leader = eventually("a leader", || async {
        for member in 0..3 {
            if leads(member).await? > 0 {
                return Some(member);
            }
        }
        None
    })
    .await;

    let mut hook = program();
    hook.args(["pre-stop", "--serve-for", &SERVE_FOR.as_secs().to_string(), "--config"]);
    let began = Instant::now();
    let mut hook = hook.arg(&members.members[leader].config).stdin(Stdio::null()).spawn().unwrap();
    let ended = eventually("the hook's end", || std::future::ready(hook.try_wait().unwrap())).await;
    assert!(ended.success(), "{ended}");
    assert!(began.elapsed() >= SERVE_FOR, "it ended after {:?}", began.elapsed());
    assert_eq!(leads(leader).await, Some(0));
    members.publish(leader, QUEUE, 0..3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_hook_succeeds_if_nobody_can_take_over() {
    for count in [1, 3] {
        let members = Members::bootstrap(count).await;
        members.declare(0, QUEUE, count as i32).await;
        members.ready(&Vec::from_iter(0..count)).await;
        // All stop together, as for a hibernation.
        let hooks = Vec::from_iter(members.members.iter().map(|member| {
            let mut hook = program();
            hook.args(["pre-stop", "--serve-for", "0", "--timeout", "1", "--config"]);
            hook.arg(&member.config).stdin(Stdio::null()).spawn().unwrap()
        }));
        for mut hook in hooks {
            let ended = eventually("the hook's end", || std::future::ready(hook.try_wait().unwrap())).await;
            assert!(ended.success(), "{count} members: {ended}");
        }
    }
}
