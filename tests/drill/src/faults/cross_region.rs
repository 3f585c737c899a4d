//! A drill with two distant clusters that are connected by shovels and federation.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use serde_json::{Value, json};

use crate::broker_process::Member;
use crate::cluster::{Cluster, Site};
use crate::network::Host;
use crate::network_latency::{NetworkLatency, round_trips};
use crate::run::Run;
use crate::workload::{Pace, Stream};

const ONE_WAY_MS: u32 = 40;
const APART: Duration = Duration::from_secs(60);
/// Messages a second over each link.
const RATE: u64 = 90;
/// The gap after a kill is sought in this time, during which the member stays down.
const WINDOW: Duration = Duration::from_secs(8);
/// Time limit for links to run, and to catch up.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The exchange that both clusters federate from each other.
const NEWS: &str = "news";

/// Messages go from producers in one cluster to a queue in the other one.
struct Link {
    /// The name of its parameter, of that queue, and of a shovel's source.
    name: &'static str,
    from: Site,
    to: Site,
    runs_in: Site,
    is_federation: bool,
}

const LINKS: [Link; 4] = [
    Link { name: "pushed", from: Site::East, to: Site::West, runs_in: Site::East, is_federation: false },
    Link { name: "pulled", from: Site::East, to: Site::West, runs_in: Site::West, is_federation: false },
    Link { name: "from-east", from: Site::East, to: Site::West, runs_in: Site::West, is_federation: true },
    Link { name: "from-west", from: Site::West, to: Site::East, runs_in: Site::East, is_federation: true },
];

pub async fn apart_and_killed(run: &mut Run) -> Result<()> {
    run.form_west().await?;
    let west = run.at(Site::West);
    let places: Vec<usize> = west.members.iter().map(|member| member.place).collect();
    let far_member = west.members[0].clients();
    let latency = NetworkLatency::begin(&places, ONE_WAY_MS, 0).await?;
    let trips = round_trips(far_member, 11).await?;
    ensure!(trips[0] >= Duration::from_millis(75), "packets are there and back after {:?}", trips[0]);
    run.note(format!("{} ms there and back", trips[trips.len() / 2].as_millis()));

    for link in &LINKS {
        link.set_up(run).await.with_context(|| format!("set up {}", link.name))?;
    }
    let mut streams = Vec::new();
    for link in &LINKS {
        link.runner(run).await?;
        let (from, to) = (run.at(link.from).endpoints(), run.at(link.to).endpoints());
        let exchange = if link.is_federation { NEWS } else { "" };
        let mut stream = Stream::publish(&from, exchange, link.name, places.len(), Pace::endless(RATE));
        // The messages that a lost connection held come after later ones.
        stream.ledger.order_does_not_matter();
        stream.consume(&to, places.len());
        streams.push(stream);
    }
    let injected = inject_faults(run, &streams).await;
    let judged = run.workload.judge_too(streams).await;
    injected.and(judged).and(latency.end().await)
}

async fn inject_faults(run: &mut Run, streams: &[Stream]) -> Result<()> {
    tokio::time::sleep(Duration::from_secs(3)).await;
    caught_up(streams).await?;
    cut_apart(run, streams).await?;
    for (link, stream) in LINKS.iter().zip(streams) {
        let runner = link.runner(run).await?;
        let killed = Instant::now();
        run.at(link.runs_in).members[runner].kill().await?;
        tokio::time::sleep_until((killed + WINDOW).into()).await;
        let gap = stream.ledger.longest_delivery_gap(killed, WINDOW);
        run.note(format!("{}: nothing arrived for {} ms after its member was killed", link.name, gap.as_millis()));
        run.record_gap_of(gap);
        let cluster = run.at(link.runs_in);
        cluster.members[runner].start()?;
        cluster.ready(TIMEOUT).await?;
        caught_up(streams).await?;
    }
    Ok(())
}

/// Each cluster must go on alone, and catch up afterwards. Clients reach both.
async fn cut_apart(run: &mut Run, streams: &[Stream]) -> Result<()> {
    let mut places = |site| Vec::from_iter(run.at(site).members.iter().map(|member| Host::Member(member.place)));
    let (east, west) = (places(Site::East), places(Site::West));
    for one in &east {
        for other in &west {
            run.network.cut(*one, *other).await?;
        }
    }
    let cut = Instant::now();
    tokio::time::sleep(APART).await;
    let (second_half, healed) = (cut + APART / 2, Instant::now());
    let mut waiting = 0;
    for (link, stream) in LINKS.iter().zip(streams) {
        let confirmed = stream.ledger.confirms_between(second_half, healed);
        if confirmed == 0 {
            run.broken(format!("{}: the source confirmed nothing while it was alone", link.name));
        }
        let undelivered = stream.ledger.undelivered_since(healed).len();
        ensure!(undelivered >= confirmed, "{}: messages have passed the cut", link.name);
        waiting += undelivered;
    }
    run.network.heal().await?;
    caught_up(streams).await?;
    run.note(format!("{waiting} messages had waited, and were there {:.1?} after the cut", healed.elapsed()));
    Ok(())
}

/// Waits until all that the sources have confirmed so far has reached a consumer.
async fn caught_up(streams: &[Stream]) -> Result<()> {
    let now = Instant::now();
    for (link, stream) in LINKS.iter().zip(streams) {
        eventually(&format!("{} catches up", link.name), TIMEOUT, || async {
            let waiting = stream.ledger.undelivered_since(now);
            ensure!(waiting.is_empty(), "{} messages wait, the first {:?}", waiting.len(), waiting.first());
            Ok(())
        })
        .await?;
    }
    Ok(())
}

async fn put(cluster: &Cluster, path: &str, body: Value) -> Result<()> {
    cluster.manage("PUT", path, Some(&body)).await.map(|_| ())
}

impl Link {
    async fn set_up(&self, run: &mut Run) -> Result<()> {
        let name = self.name;
        let mut uris = |site: Site| match site == self.runs_in {
            true => json!("amqp://"),
            false => run.at(site).members.iter().map(Member::uri).collect(),
        };
        let (source, destination) = (uris(self.from), uris(self.to));
        let (queue, durable) = (format!("queues/%2f/{name}"), json!({ "durable": true }));
        put(run.at(self.to), &queue, durable.clone()).await?;
        if !self.is_federation {
            put(run.at(self.from), &queue, durable).await?;
            let value = json!({ "src-uri": source, "src-queue": name, "dest-uri": destination, "dest-queue": name });
            return put(run.at(self.runs_in), &format!("parameters/shovel/%2f/{name}"), json!({ "value": value }))
                .await;
        }
        let cluster = run.at(self.runs_in);
        put(cluster, &format!("exchanges/%2f/{NEWS}"), json!({ "type": "topic", "durable": true })).await?;
        let binding = json!({ "routing_key": name });
        cluster.manage("POST", &format!("bindings/%2f/e/{NEWS}/q/{name}"), Some(&binding)).await?;
        let upstream = json!({ "value": { "uri": source } });
        put(cluster, &format!("parameters/federation-upstream/%2f/{name}"), upstream).await?;
        let policy = json!({
            "pattern": format!("^{NEWS}$"),
            "apply-to": "exchanges",
            "definition": { "federation-upstream": name },
        });
        put(cluster, &format!("policies/%2f/{name}"), policy).await
    }

    /// Waits until the link runs, and returns the number of its member.
    async fn runner(&self, run: &mut Run) -> Result<usize> {
        let cluster = &*run.at(self.runs_in);
        eventually(&format!("{} runs", self.name), TIMEOUT, || async {
            let links = cluster.manage("GET", "links", None).await?;
            let is_it = |link: &&Value| link["name"] == self.name;
            let link = links.as_array().into_iter().flatten().find(is_it).context("it is not listed")?;
            ensure!(link["state"] == "running" && link["repeats_nothing"] == true, "it is {link}");
            let runs_it = |member: &Member| link["member"] == member.name.as_str();
            cluster.members.iter().position(runs_it).with_context(|| format!("no member runs {link}"))
        })
        .await
    }
}
