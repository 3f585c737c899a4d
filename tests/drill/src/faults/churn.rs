//! Drills in which connections and queues are created and removed at a high rate.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::interval_at;

use crate::amqp_client::Client;
use crate::broker_process::Member;
use crate::lightweight_client::LightweightClient;
use crate::run::Run;
use crate::workload::{LIVE, Producers};

/// Connections and queues that are opened and closed each second, as the fault list demands.
const CONNECTIONS_PER_S: u32 = 1000;
const QUEUES_PER_S: u32 = 100;
/// Enough clients to keep the rate while some wait for a dead member.
const CLIENTS: u32 = 50;
const CHURN: Duration = Duration::from_secs(20);
/// The fraction of the rates that must be reached. A client may be a repetition or two behind when it is stopped.
const PART_OF_RATE: f64 = 0.99;
/// The limit on a member's file descriptors.
const DESCRIPTORS: usize = 256;

#[derive(Clone, Copy)]
enum Churn {
    Connections,
    Queues,
}

/// Clients that together repeat something at a constant rate, at all members in turn.
struct Crowd {
    began: Instant,
    done: Arc<AtomicU64>,
    clients: Vec<JoinHandle<()>>,
}

impl Crowd {
    fn start(churn: Churn, per_second: u32, members: &[SocketAddr], stop: &Arc<AtomicBool>) -> Self {
        let (began, done) = (Instant::now(), Arc::new(AtomicU64::new(0)));
        let clients = (0..CLIENTS).map(|number| {
            let (members, stop, done) = (members.to_vec(), stop.clone(), done.clone());
            tokio::spawn(async move {
                let first = began + Duration::from_secs(1) * number / per_second;
                let mut beat = interval_at(first.into(), Duration::from_secs(1) * CLIENTS / per_second);
                let mut round = number as usize;
                loop {
                    beat.tick().await;
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    round += 1;
                    if visit_someone(churn, &members, round, number).await {
                        done.fetch_add(1, Ordering::Relaxed);
                    }
                }
            })
        });
        Self { began, done: done.clone(), clients: clients.collect() }
    }

    /// Returns how often per second the crowd has done its work until `end`. Clients catch up after a wait, so one wait
    /// does not lower the rate.
    async fn rate(self, end: Instant) -> Result<f64> {
        for client in self.clients {
            tokio::time::timeout(Duration::from_secs(60), client).await.context("a client that churns has hung")??;
        }
        Ok(self.done.load(Ordering::Relaxed) as f64 / end.duration_since(self.began).as_secs_f64())
    }
}

/// Visits the member whose turn it is, or the next one that accepts the client.
async fn visit_someone(churn: Churn, members: &[SocketAddr], round: usize, number: u32) -> bool {
    for step in 0..members.len() {
        if visit(churn, members[(round + step) % members.len()], number).await.is_ok() {
            return true;
        }
    }
    false
}

async fn visit(churn: Churn, member: SocketAddr, number: u32) -> Result<()> {
    let mut client = LightweightClient::connect(member).await?;
    if matches!(churn, Churn::Queues) {
        client.declare_and_delete(&format!("churn-{number}")).await?;
    }
    client.leave().await
}

pub async fn churn_through_a_failover(run: &mut Run) -> Result<()> {
    let stop = Arc::new(AtomicBool::new(false));
    let members: Vec<SocketAddr> = run.cluster.members.iter().map(Member::clients).collect();
    let connections = Crowd::start(Churn::Connections, CONNECTIONS_PER_S, &members, &stop);
    let queues = Crowd::start(Churn::Queues, QUEUES_PER_S, &members, &stop);
    tokio::time::sleep(CHURN / 2).await;
    let leader = run.cluster.leader_of(LIVE).await?;
    let watch = run.workload.watch(&run.cluster, &[leader]);
    run.cluster.members[leader].kill().await?;
    run.record_gap(&watch, CHURN / 4).await;
    run.cluster.members[leader].start()?;
    tokio::time::sleep(CHURN / 4).await;
    stop.store(true, Ordering::Relaxed);
    let end = Instant::now();
    for (what, crowd, wanted) in [("connections", connections, CONNECTIONS_PER_S), ("queues", queues, QUEUES_PER_S)] {
        let rate = crowd.rate(end).await?;
        run.note(format!("{rate:.0} {what} a second"));
        if rate < f64::from(wanted) * PART_OF_RATE {
            run.late(format!("{rate:.0} {what} came and went in a second, of {wanted}"));
        }
    }
    run.fully_recovered().await
}

pub async fn no_descriptors(run: &mut Run) -> Result<()> {
    let target = run.cluster.leader_of(LIVE).await?;
    run.cluster.members[target].kill().await?;
    let limit = format!("--nofile={DESCRIPTORS}");
    run.cluster.members[target].wrapper = vec!["prlimit".into(), limit, "--".into()];
    run.cluster.members[target].start()?;
    run.fully_recovered().await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let watch = run.workload.watch(&run.cluster, &[target]);
    let mut held = Vec::new();
    // All ports are tried, not only those for clients.
    let member = &run.cluster.members[target];
    let ports = [member.clients(), member.peers(), member.admin(), member.probes()];
    for number in 0..2 * ports.len() * DESCRIPTORS {
        let connect = TcpStream::connect(ports[number % ports.len()]);
        if let Ok(Ok(stream)) = tokio::time::timeout(Duration::from_millis(200), connect).await {
            held.push(stream);
        }
    }
    run.note(format!("{} connections held open at a member with {DESCRIPTORS} descriptors", held.len()));
    run.record_gap(&watch, Duration::from_secs(8)).await;
    drop(held);
    run.record_return(Instant::now(), Producers::All).await?;
    let member = &mut run.cluster.members[target];
    if let Some(code) = member.ended_by_itself() {
        let words = member.log_tail();
        run.broken(format!("it ended with {code:?}: {words}"));
    }
    let uri = run.cluster.members[target].uri();
    Client::connect(&holdfast_e2e::producers_and_consumers::fixed_endpoints(vec![uri]), 0)
        .await
        .context("log in when descriptors are free")?;
    Ok(())
}
