//! Drills with poison messages, and with a dead-letter queue that is unavailable.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use http::Method;
use rand::Rng as _;
use serde_json::json;

use crate::amqp_client::{Client, Settle};
use crate::run::Run;

const POISONED: &str = "poisoned";
const GRAVEYARD: &str = "graveyard";
/// How often a message can be returned before it becomes a dead letter.
const DELIVERY_LIMIT: u32 = 5;
/// Every tenth message is a poison message.
const MESSAGES: u64 = 2_000;
const POISON_EVERY: u64 = 10;
/// If nothing has come for this time, everything counts as delivered. It is longer than a failover.
const SILENCE: Duration = Duration::from_secs(5);
/// How long the member with the dead-letter queue is down.
const AWAY: Duration = Duration::from_secs(60);

fn poison() -> BTreeSet<String> {
    (0..MESSAGES).filter(|number| number % POISON_EVERY == 0).map(|number| number.to_string()).collect()
}

/// Checks that the dead-letter queue has every poison message exactly once, and nothing else.
async fn judge_graveyard(run: &mut Run, member: usize) -> Result<()> {
    let reader = Client::connect(&run.cluster.endpoints(), member).await?;
    let buried = reader.settle_all(GRAVEYARD, SILENCE, |_| Settle::Ack).await?;
    let found: BTreeSet<String> = buried.keys().cloned().collect();
    let expected = poison();
    let (missing, strange) = (expected.difference(&found).count(), found.difference(&expected).count());
    let twice = buried.values().filter(|times| **times > 1).count();
    run.note(format!("{} dead letters", buried.len()));
    if (missing, strange, twice) != (0, 0, 0) {
        run.broken(format!(
            "of {} dead letters {missing} are missing, {twice} came twice, {strange} are not poison",
            expected.len()
        ));
    }
    Ok(())
}

/// The member that leads the queue, and another one for a client that should survive the leader.
async fn spared(run: &Run, queue: &str) -> Result<(usize, usize)> {
    let leader = run.cluster.leader_of(queue).await?;
    Ok((leader, (leader + 1) % run.cluster.members.len()))
}

pub async fn poison_messages(run: &mut Run) -> Result<()> {
    let setup = Client::connect(&run.cluster.endpoints(), 0).await?;
    setup.declare(GRAVEYARD).await?;
    setup.declare_with_dead_letters(POISONED, GRAVEYARD, DELIVERY_LIMIT).await?;
    let (leader, other) = spared(run, POISONED).await?;
    let client = Client::connect(&run.cluster.endpoints(), other).await?;
    client.publish(POISONED, MESSAGES).await?;
    let poison = poison();
    let consumed = client.settle_all(POISONED, SILENCE, |body| match poison.contains(body) {
        true => Settle::GiveBack,
        false => Settle::Ack,
    });
    // The leader dies while messages are returned and dead-lettered.
    let killed = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        run.cluster.members[leader].kill().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
        run.cluster.members[leader].start()
    };
    let (consumed, killed) = tokio::join!(consumed, killed);
    killed?;
    let consumed: BTreeMap<String, u32> = consumed?;
    let wrong = |(body, times): &(&String, &u32)| {
        let expected = if poison.contains(*body) { DELIVERY_LIMIT + 1 } else { 1 };
        **times != expected
    };
    if let Some((body, times)) = consumed.iter().find(wrong) {
        run.broken(format!("message {body} came {times} times"));
    }
    ensure!(consumed.len() as u64 == MESSAGES, "{} of {MESSAGES} messages came", consumed.len());
    judge_graveyard(run, other).await
}

pub async fn target_away(run: &mut Run) -> Result<()> {
    let target_member = run.rng.random_range(0..run.cluster.members.len());
    let name = run.cluster.members[target_member].name.clone();
    let other = (target_member + 1) % run.cluster.members.len();
    // The only replica of the dead-letter queue is on the member that goes down.
    let policy = json!({
        "pattern": format!("^{GRAVEYARD}$"),
        "apply-to": "queues",
        "definition": { "ha-mode": "nodes", "ha-params": [name] },
    });
    let put = || run.cluster.call(other, Method::PUT, "/v1/policies/%2f/graveyard", Some(&policy));
    eventually("the policy is taken", Duration::from_secs(20), put).await?;
    let client = Client::connect(&run.cluster.endpoints(), other).await?;
    client.declare(GRAVEYARD).await?;
    client.declare_with_dead_letters(POISONED, GRAVEYARD, DELIVERY_LIMIT).await?;
    run.cluster.members[target_member].kill().await?;
    client.publish(POISONED, MESSAGES).await?;
    let poison = poison();
    let settle = |body: &str| if poison.contains(body) { Settle::Refuse } else { Settle::Ack };
    let consumed = client.settle_all(POISONED, SILENCE, settle).await?;
    ensure!(consumed.len() as u64 == MESSAGES, "{} of {MESSAGES} messages came", consumed.len());
    tokio::time::sleep(AWAY).await;
    // The leader of the queue that still holds the dead letters dies too. The next leader must deliver all of them.
    let leader = run.cluster.leader_of(POISONED).await?;
    run.cluster.members[target_member].start()?;
    run.cluster.ready(Duration::from_secs(60)).await?;
    let back = Instant::now();
    run.cluster.members[leader].kill().await?;
    run.cluster.members[leader].start()?;
    run.cluster.ready(Duration::from_secs(60)).await?;
    judge_graveyard(run, target_member).await.context("after the dead-letter queue came back")?;
    run.note(format!("all there {:.0?} after its member came back", back.elapsed().saturating_sub(SILENCE)));
    Ok(())
}
