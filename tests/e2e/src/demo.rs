//! `make demo` shows a new user that killed leaders lose no messages.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde::Serialize;

use crate::brokers::Brokers;
use crate::failover::{Failover, Fault, Load};
use crate::install::{self, Images, Release};
use crate::kubernetes::{Kubernetes, run};
use crate::ledger::Verdict;
use crate::producers_and_consumers::declare_durable_queue;
use crate::report;

pub const NAMESPACE: &str = "holdfast-demo";
const CLUSTER: &str = "demo";
/// The controller name of the demo's operator on an existing Kubernetes cluster.
const CONTROLLER: &str = "holdfast.dev/demo";
const QUEUE: &str = "orders";
/// Messages a second. The demo's brokers are unoptimised, and may share two cores with Kubernetes.
const RATE: u64 = 150;
/// Messages that are confirmed before each kill, and after the last.
const MESSAGES_PER_PHASE: u64 = 1_000;
const LOAD_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Serialize)]
struct Report {
    ready_s: f64,
    confirmed: u64,
    consumed: u64,
    lost: u64,
    duplicates: u64,
    longest_confirm_gap_ms: u64,
    failovers: Vec<Failover>,
}

/// Installs the operator and a cluster, publishes messages, kills the leader twice, and prints the ledger. The cluster
/// keeps running.
///
/// # Errors
/// If a step fails or the ledger is not clean.
pub async fn run_demo(images: &Images, existing: bool) -> Result<()> {
    let kubernetes = Kubernetes { namespace: NAMESPACE.to_owned() };
    let release = if existing {
        Release { name: "holdfast-demo", namespace: NAMESPACE, controller: Some(CONTROLLER) }
    } else {
        Release::of_the_local_cluster()
    };
    say("installing the operator with Helm (charts/holdfast)");
    release.install(images).await?;
    install::namespace(&kubernetes).await?;
    let manifest = prepare(&kubernetes, existing).await?;
    say("applying a MessageQueueCluster of three members");
    let ready = install::cluster(&kubernetes, CLUSTER, &manifest).await?;
    say(&format!("Ready after {:.1} s", ready.as_secs_f64()));

    let mut brokers = Brokers::connect(&kubernetes, CLUSTER).await?;
    if existing {
        brokers = brokers.through_the_api_server().await?;
    }
    declare_durable_queue(&brokers.endpoints(), QUEUE, Duration::from_secs(20)).await?;
    say(&format!("publishing and consuming {RATE} persistent 1 KiB messages/s on three members"));
    // The load lasts until it is stopped, so both leaders die under it however long a pod takes to return.
    let load = Load::start(&brokers, QUEUE, 3, RATE * LOAD_TIMEOUT.as_secs(), RATE, LOAD_TIMEOUT);
    // On an existing Kubernetes cluster, the process cannot be killed, so the pod is deleted both times.
    let first = if existing { Fault::ForceDelete } else { Fault::Sigkill };
    let mut failovers = Vec::new();
    for how in [first, Fault::ForceDelete] {
        wait_for_more_confirms(&load).await?;
        failovers.push(inject_fault(&load, &brokers, how).await?);
    }
    wait_for_more_confirms(&load).await?;
    let verdict = load.finish_early().await?;
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", Duration::from_secs(60)).await?;

    let longest = failovers.iter().map(|failover| failover.gap_elsewhere_ms).max().unwrap_or(0);
    print_ledger(&verdict);
    for failover in &failovers {
        println!("{}", describe(failover));
    }
    println!("{}", kubernetes.kubectl(&["get", "mqc"]).await?);
    report::write(
        "demo",
        &Report {
            ready_s: ready.as_secs_f64(),
            confirmed: verdict.confirmed,
            consumed: verdict.consumed,
            lost: verdict.lost,
            duplicates: verdict.duplicates,
            longest_confirm_gap_ms: longest,
            failovers,
        },
    )?;
    println!("{}", next_steps(existing));
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    Ok(())
}

/// Removes the cluster of an earlier demo, because this demo measures how long a new cluster takes to become Ready.
/// Returns the manifest to apply.
async fn prepare(kubernetes: &Kubernetes, existing: bool) -> Result<String> {
    if !kubernetes.kubectl(&["get", "mqc", CLUSTER, "--ignore-not-found"]).await?.is_empty() {
        say("removing the cluster of an earlier demo");
    }
    install::remove_cluster(kubernetes, CLUSTER, true).await?;
    if existing {
        return Ok(install::three_member_cluster_of(CONTROLLER, CLUSTER));
    }
    install::offer_released_volumes().await?;
    Ok(install::three_member_cluster(CLUSTER))
}

async fn wait_for_more_confirms(load: &Load) -> Result<()> {
    load.wait_for_confirmed(load.ledger.confirmed_count() + MESSAGES_PER_PHASE, Duration::from_secs(120)).await
}

async fn inject_fault(load: &Load, brokers: &Brokers, fault: Fault) -> Result<Failover> {
    let leader = brokers.leader_of(QUEUE).await?;
    let at = load.ledger.confirmed_count();
    let how = match fault {
        Fault::Sigkill => "SIGKILL to",
        Fault::ForceDelete => "force-deleting",
    };
    say(&format!("message {at}: {how} the queue's leader, {} on node {}", leader.name, leader.node));
    let failover = load.inject_fault(brokers, QUEUE, fault).await?;
    say(&format!("{} is the new leader", failover.leader_after));
    Ok(failover)
}

fn print_ledger(verdict: &Verdict) {
    println!("\n  The ledger, kept by the clients");
    println!("  confirmed   {:>7}", verdict.confirmed);
    println!("  consumed    {:>7}", verdict.consumed);
    println!("  lost        {:>7}", verdict.lost);
    println!("  duplicates  {:>7}", verdict.duplicates);
    println!();
}

fn describe(failover: &Failover) -> String {
    let Failover { leader_before, leader_after, .. } = failover;
    let fault = match failover.strike {
        Fault::Sigkill => "Process killed",
        Fault::ForceDelete => "Pod force-deleted",
    };
    let pause = |clients: usize, member: &str, ms: u64| match clients {
        0 => String::new(),
        _ => format!("    longest pause for publishers on {member}: {ms} ms\n"),
    };
    format!(
        "  {fault}: {leader_after} took over from {leader_before}\n{}{}",
        pause(failover.clients_elsewhere, "other members", failover.gap_elsewhere_ms),
        pause(failover.clients_on_struck, "the old leader", failover.gap_on_struck_ms),
    )
}

fn next_steps(existing: bool) -> String {
    if existing {
        return format!(
            "The cluster stays up. Remove it:
  kubectl -n {NAMESPACE} delete mqc {CLUSTER} &&
    helm uninstall holdfast-demo -n {NAMESPACE} &&
    kubectl delete namespace {NAMESPACE}
The CRDs stay. docs/install.md says how your own installation takes them over."
        );
    }
    format!(
        "The cluster stays up. Look around:
  tests/cluster/cluster exec -- kubectl -n {NAMESPACE} get mqc,pods
  tests/cluster/cluster exec -- kubectl -n {NAMESPACE} describe mqc {CLUSTER}
The console: tests/cluster/cluster console {NAMESPACE} {CLUSTER}
Remove everything: make cluster-down"
    )
}

pub fn say(line: &str) {
    println!("demo: {line}");
}

/// Tells whether `kubectl` reaches an API server.
pub async fn api_server_answers() -> bool {
    run("kubectl", &["get", "--raw=/readyz", "--request-timeout=5s"], None).await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failover(strike: Fault) -> Failover {
        Failover {
            strike,
            leader_before: "demo-0-0".to_owned(),
            leader_after: "demo-1-0".to_owned(),
            clients_on_struck: 1,
            clients_elsewhere: 2,
            gap_elsewhere_ms: 12_000,
            gap_on_struck_ms: 34_000,
        }
    }

    #[test]
    fn the_last_lines_fit_a_terminal() {
        let failovers = [Fault::Sigkill, Fault::ForceDelete].map(|fault| describe(&failover(fault)));
        for text in failovers.into_iter().chain([true, false].map(next_steps)) {
            assert!(text.lines().all(|line| line.len() <= 80), "{text}");
        }
    }

    #[test]
    fn no_pause_is_shown_for_a_member_without_publishers() {
        let text = describe(&Failover { clients_on_struck: 0, ..failover(Fault::Sigkill) });
        assert!(text.contains("other members: 12000 ms") && !text.contains("old leader"), "{text}");
    }
}
