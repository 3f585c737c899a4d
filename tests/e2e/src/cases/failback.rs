//! Tests failback with `kubectl holdfast`, twice, under one continuous load: switch over, demote, switch back, demote.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::standby::{Services, refuses_clients, standby};
use super::two_region_fixture::{Cluster, Regions, STEP, WHOLE_CASE, gets_on, loses_nothing};
use crate::failover::Load;
use crate::plugin;
use crate::producers_and_consumers::declare_durable_queue;

const QUEUE: &str = "orders";
const RATE: u64 = 60;
/// The consumer is slower than the producers, so every switchover carries a backlog.
const PAUSE: Duration = Duration::from_millis(20);
/// What nobody may read while all goes well.
const WRONG_ADVICE: [&str; 6] =
    ["Failover", "spec.archive", "MemberCannotStart", "BrokerCrashing", "Refused", "DataLost"];

pub(super) async fn run(context: &Context) -> Result<()> {
    Regions::run(context, async |regions| drill(regions).await).await
}

async fn drill(regions: &Regions) -> Result<()> {
    let east = Cluster::create(&regions.east, "east", 3, json!({ "archive": regions.archive("east") })).await?;
    let (brokers, west) = tokio::try_join!(east.archives(), standby(regions, &regions.west, "west", &east))?;
    declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
    // The clients keep these addresses and passwords to the end.
    let services = Services::default();
    services.are_those_of(&[&east, &west]).await?;
    let mut load = Load::publish(&services, QUEUE, 3, RATE * WHOLE_CASE.as_secs(), RATE, WHOLE_CASE);
    load.consume_slowly(&services, QUEUE, PAUSE);

    for (primary, standby) in [(&east, &west), (&west, &east)].repeat(2) {
        gets_on(&load, RATE, "before the switchover").await?;
        let began = Instant::now();
        step("switchover", primary, standby).await?;
        gets_on(&load, RATE, "after the switchover").await?;
        let pause = load.ledger.longest_confirm_gap(began, began.elapsed(), &[0, 1, 2]);
        println!("e2e: the switchover to {} has paused confirms for {pause:.1?}", standby.name);
        step("demote", primary, standby).await?;
        refuses_clients(primary).await?;
        standby.archives().await?;
    }
    load.consume(&services, QUEUE, 3);
    loses_nothing(load, "two rounds").await?;

    for cluster in [&east, &west] {
        let listed = cluster.until("it lists archives", |status| status["earlierArchives"].as_array().cloned()).await?;
        ensure!(listed.len() == 2, "{} lists {listed:?}", cluster.name);
        for (prefix, listed) in [cluster.name.to_owned(), format!("{}/term-2", cluster.name)].iter().zip(listed) {
            let found = regions.read("list", prefix).await?;
            ensure!(
                found["superseded"]["fencingRecord"] == listed["fencingRecord"],
                "{prefix} is {found}, not {listed}"
            );
        }
    }
    check(&west).await
}

async fn step(command: &str, cluster: &Cluster, peer: &Cluster) -> Result<()> {
    let args = [command, cluster.name, "--peer-namespace", &peer.region.namespace, "--yes", "--timeout=3m"];
    let output = plugin::command(&cluster.region, &args)?.output().await?;
    let said = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    println!("$ kubectl holdfast {}\n{said}", args.join(" "));
    ensure!(output.status.success(), "{command} has ended with {}", output.status);
    let wrong = WRONG_ADVICE.iter().find(|words| said.contains(**words));
    ensure!(wrong.is_none(), "a healthy {command} has said {wrong:?}");
    Ok(())
}

/// Each cluster has its own CA, and a generated password.
async fn check(standby: &Cluster) -> Result<()> {
    let printed = plugin::ends_with(3, &standby.region, &["promote", "--check", "-o", "json"]).await?;
    let report: Value = serde_json::from_str(&printed)?;
    let failed = report["checks"].as_array().into_iter().flatten().filter(|it| it["result"] != "Ok");
    let failed: Vec<Value> = failed.map(|it| json!([it["check"], it["result"]])).collect();
    ensure!(failed == [json!(["CA", "Problem"]), json!(["default user", "Problem"])], "promote --check says {printed}");
    Ok(())
}
