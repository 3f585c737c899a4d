//! Disk faults in real processes, injected by strace. Where only root may use strace, the tests pass for other users,
//! and report that they were skipped.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use holdfast_e2e::pika;
use holdfast_server::fatal_error::ExitKind;
use rustix::process::{Pid, Signal, kill_process};

use crate::cluster_fixture::{Cluster, DevMember, TIMEOUT, eventually, uri};
use crate::prerequisites::{Prerequisite, lacks};

/// Makes a system call of a running member fail from now on, until the value is dropped.
struct Injection(Child);

impl Injection {
    async fn into(member: &DevMember, inject: &str) -> Self {
        Self::all_into(member, &[inject]).await
    }

    async fn all_into(member: &DevMember, all: &[&str]) -> Self {
        let pid = member.pid.expect("a running member");
        let calls: Vec<&str> = all.iter().map(|inject| inject.split_once(':').expect("call:what").0).collect();
        let child = Command::new("strace")
            .args(["-f", "-o", "/dev/null", "-e", &format!("trace={}", calls.join(","))])
            .args(all.iter().flat_map(|inject| ["-e".to_owned(), format!("inject={inject}")]))
            .arg("-p")
            .arg(pid.to_string())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("strace starts");
        let injection = Self(child);
        eventually("strace to attach", || async { (!has_untraced_thread(pid)).then_some(()) }).await;
        injection
    }
}

/// A process that the fault has ended already has none.
fn has_untraced_thread(pid: i32) -> bool {
    let Ok(threads) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    let mut statuses = threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("status")).ok());
    statuses.any(|status| status.lines().any(|line| line == "TracerPid:\t0"))
}

impl Drop for Injection {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_raw(self.0.id() as i32).expect("a pid"), Signal::INT);
            let _ = self.0.wait();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_sync_at_a_start_ends_the_process_with_a_clear_message() {
    if lacks(&[Prerequisite::Strace]) {
        return;
    }
    let temporary = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_in(&temporary.path().join("cluster")).await;
    let config = cluster.members()[0].config.clone();
    assert_eq!(cluster.stop().await, Some(0));
    // The injected fault should end the broker. If it does not, `timeout` ends strace and the broker.
    let timeout = format!("{}s", TIMEOUT.as_secs());
    let output = Command::new("timeout")
        .args(["--kill-after=1s", &timeout, "strace", "-f", "-o", "/dev/null"])
        .args(["-e", "trace=fdatasync", "-e", "inject=fdatasync:error=EIO"])
        .arg(env!("CARGO_BIN_EXE_holdfast-broker"))
        .args(["run", "--config"])
        .arg(&config)
        .output()
        .unwrap();
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(i32::from(ExitKind::Io.code())), "{told}");
    for words in ["sync of segment-", "Input/output error", "check the volume; nothing was deleted", "what to do: "] {
        assert!(told.contains(words), "`{words}` in: {told}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_failing_syncs_restarts_and_loses_nothing() {
    const COUNT: u32 = 300;
    if lacks(&[Prerequisite::Strace, Prerequisite::Attaching, Prerequisite::Pika]) {
        return;
    }
    let cluster = Cluster::start().await;
    let members = cluster.members();
    pika::publish(&uri(members[0].amqp), "orders", COUNT).await.unwrap();
    let leader = cluster.leader_of("orders").await;
    let injection = Injection::into(&leader, "fdatasync:error=EIO").await;
    // The client is connected to another member, so its session survives, and its publishes wait for the next leader.
    let other = members.iter().find(|member| member.name != leader.name).unwrap();
    pika::publish(&uri(other.amqp), "orders-later", COUNT).await.unwrap();
    eventually("the failed member's end", || async {
        let now = cluster.members().into_iter().find(|member| member.name == leader.name)?;
        (now.pid != leader.pid).then_some(())
    })
    .await;
    drop(injection);
    cluster.ready().await;
    assert_eq!(pika::consume(&uri(other.amqp), "orders", COUNT).await.unwrap(), COUNT);
    assert_eq!(pika::consume(&uri(other.amqp), "orders-later", COUNT).await.unwrap(), COUNT);
}

/// A member drops payloads from its memory after ten seconds without writes.
const UNTIL_MEMORY_IS_COLD: Duration = Duration::from_secs(14);

/// Fills a queue with `count` messages, none of which is in any member's memory. Also returns the queue's leader.
async fn with_cold_messages(cluster: Cluster, count: u32) -> (Cluster, DevMember) {
    pika::publish(&uri(cluster.members()[0].amqp), "orders", count).await.unwrap();
    tokio::time::sleep(UNTIL_MEMORY_IS_COLD).await;
    let leader = cluster.leader_of("orders").await;
    (cluster, leader)
}

/// Regression: one slow read of a message that was only on disk delayed all clients of the member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_disk_delays_only_clients_that_read_from_it() {
    const COUNT: u32 = 300;
    if lacks(&[Prerequisite::Strace, Prerequisite::Attaching, Prerequisite::Pika]) {
        return;
    }
    let log = tempfile::NamedTempFile::new().unwrap();
    let (_cluster, leader) = with_cold_messages(Cluster::start_logging_to(log.path()).await, COUNT).await;
    // A read that must not wait (`preadv2`) returns 0 bytes, as on Linux 5.10 if the data is not in memory. Each other
    // read (`pread64`) takes ten minutes, or until the injection ends.
    let slow = ["preadv2:retval=0", "pread64:delay_enter=600000000"];
    let injection = Injection::all_into(&leader, &slow).await;
    let address = uri(leader.amqp);
    let consumer = tokio::spawn({
        let address = address.clone();
        async move { pika::consume(&address, "orders", COUNT).await }
    });
    for round in 0..5 {
        pika::publish(&address, &format!("others-{round}"), 20).await.unwrap();
    }
    // A busy machine may take so long that the leader hands the queue over, and another member serves the consumer.
    if consumer.is_finished() {
        let log = std::fs::read_to_string(log.path()).unwrap();
        assert!(log.contains("a disk read has stalled for 5 s"), "the consumer has not waited for the disk:\n{log}");
    }
    drop(injection);
    assert_eq!(consumer.await.unwrap().unwrap(), COUNT, "in order, each once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_read_errors_hands_over_the_queue() {
    const COUNT: u32 = 300;
    if lacks(&[Prerequisite::Strace, Prerequisite::Attaching, Prerequisite::Pika]) {
        return;
    }
    let (cluster, leader) = with_cold_messages(Cluster::start().await, COUNT).await;
    let members = cluster.members();
    let term = cluster.term_of("orders").await;
    let _injection = Injection::into(&leader, "pread64,preadv2:error=EIO").await;
    let other = members.iter().find(|member| member.name != leader.name).unwrap();
    assert_eq!(pika::consume(&uri(other.amqp), "orders", COUNT).await.unwrap(), COUNT, "in order, each once");
    // The member may lead the queue again a moment later, because its peers repair its replica. So the test looks at
    // the term, which another leader has raised.
    assert!(cluster.term_of("orders").await > term, "nobody else has led the queue");
    let same = cluster.members().into_iter().find(|member| member.name == leader.name).unwrap();
    assert_eq!(same.pid, leader.pid, "a read that fails is the end of one replica, not of the process");
}
