//! The `rabbitmqctl` commands that show the state of members, wait for them, and stop or remove one.

use std::time::Duration;

use holdfast_admin::{Health, KnownMember, calls};
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep};

use super::options::Formatter;
use super::{Api, CommandError, CtlArgs, FAILED, RETRY_AFTER};

/// How long `await_online_nodes` waits unless `--timeout` is given, as in RabbitMQ.
const WAIT: Duration = Duration::from_secs(300);

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    match (args.command.as_str(), args.words().as_slice()) {
        ("version", []) if args.formatter == Formatter::Json => {
            return Ok(format!("{}\n", json!({ "result": "ok", "value": api.rabbitmq_version().await })));
        }
        ("version", []) => return Ok(format!("{}\n", api.rabbitmq_version().await)),
        ("status" | "cluster_status", []) => return status(args, api).await,
        ("forget_cluster_node", [node]) => return forget(api, node).await.map(|text| args.progress(&text)),
        ("await_startup" | "start_app" | "wait", _) => await_startup(api).await?,
        ("await_online_nodes", [count]) => await_online(api, count, args.timeout(WAIT)).await?,
        ("stop_app", []) => stop(api).await?,
        _ => return Err(CommandError::other_arguments(args)),
    }
    Ok(args.progress(&format!("{}: done", args.command)))
}

/// The member that a name such as `orders-0-0`, `rabbit@orders-0-0` or `rabbit@orders-0-0.orders-nodes` stands for.
fn member_named<'a>(report: &'a Health, node: &str) -> Option<&'a str> {
    let host = node.rsplit('@').next().unwrap_or_default();
    let names = || report.members.iter().map(|member| member.name.as_str());
    [node, host, host.split('.').next().unwrap_or_default()].iter().find_map(|form| names().find(|name| name == form))
}

/// Fails if `--node` names another member. A name that no member has, such as `rabbit`, stands for the local one.
pub async fn refuse_other_member(args: &CtlArgs, api: &Api, own_name: &str) -> Result<(), CommandError> {
    let Some(node) = args.node.as_ref().filter(|node| *node != own_name) else { return Ok(()) };
    // A member that does not answer is the command's own concern: `start_app` waits for it.
    let health = api.health().await.unwrap_or_default();
    match member_named(&health, node).filter(|name| *name != own_name) {
        Some(name) => {
            Err(CommandError::usage(format!("this is member {own_name}: run {} on {name} itself", args.command)))
        }
        None => Ok(()),
    }
}

async fn await_online(api: &Api, count: &str, timeout: Duration) -> Result<(), CommandError> {
    let wanted = count.parse::<usize>().ok().filter(|count| *count > 0);
    let wanted = wanted.ok_or_else(|| CommandError::usage(format!("the count must be at least 1, not {count}")))?;
    let until = Instant::now() + timeout;
    loop {
        let is_online = |member: &&KnownMember| member.live && member.ready;
        match api.health().await.map(|health| health.members.iter().filter(is_online).count()) {
            Ok(online) if online >= wanted => return Ok(()),
            _ if Instant::now() < until => sleep(RETRY_AFTER).await,
            online => {
                return Err(CommandError::failed(format!(
                    "timed out while waiting: {} of {wanted} members run",
                    online?
                )));
            }
        }
    }
}

/// Removes a member, and waits until its replicas have moved. Returns what has happened.
async fn forget(api: &Api, node: &str) -> Result<String, CommandError> {
    let health = api.health().await?;
    let name = member_named(&health, node).unwrap_or(node);
    // A member that an operator has ever called refuses the lowest token.
    let lowest = api.member.clone().with_token(Some(0));
    match lowest.request(calls::RemoveMember { name: name.to_owned() }, api.timeout).await {
        Err(error) if error.newer_token().is_some() => {
            return Err(CommandError::failed(
                "an operator manages this cluster, and would add the member again: lower spec.members of the \
                 MessageQueueCluster. A member that is lost is replaced after spec.health.replaceAfterSeconds",
            ));
        }
        answer => answer?,
    };
    let until = Instant::now() + api.timeout;
    while let Ok(health) = api.health().await {
        if member_named(&health, name).is_none() {
            return Ok(format!("Member {name} is removed: stop its process"));
        }
        if Instant::now() >= until {
            break;
        }
        sleep(RETRY_AFTER).await;
    }
    Ok(format!("Member {name} is leaving: stop its process once cluster_status does not list it any more"))
}

/// Waits until the member answers, for as long as `--timeout` says.
async fn await_startup(api: &Api) -> Result<(), CommandError> {
    let until = Instant::now() + api.timeout;
    loop {
        match api.get("overview").await {
            Err(_) if Instant::now() < until => sleep(RETRY_AFTER).await,
            done => return done.map(drop),
        }
    }
}

/// Stops the member's process, and waits until it has ended. Kubernetes starts it again at once.
async fn stop(api: &Api) -> Result<(), CommandError> {
    let boot = api.health().await?.boot_id;
    api.member.request(calls::Restart {}, api.timeout).await?;
    let until = Instant::now() + api.timeout;
    while api.health().await.is_ok_and(|health| health.boot_id == boot) {
        if Instant::now() > until {
            return Err(CommandError { code: FAILED, message: "the member still runs: see its log".to_owned() });
        }
        sleep(RETRY_AFTER).await;
    }
    Ok(())
}

async fn status(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let mut found = api.get("holdfast/cluster").await?;
    let version = api.rabbitmq_version().await;
    if args.formatter == Formatter::Json {
        let members: Vec<&Json> = found["members"].as_array().into_iter().flatten().collect();
        let names = |of: &[&Json]| of.iter().map(|member| member["name"].clone()).collect::<Json>();
        let running: Vec<&Json> = members.iter().copied().filter(|member| member["live"] == true).collect();
        let as_in_rabbitmq = [
            ("rabbitmq_version", json!(version)),
            ("is_under_maintenance", json!(false)),
            ("disk_nodes", names(&members)),
            ("running_nodes", names(&running)),
        ];
        as_in_rabbitmq.into_iter().for_each(|(name, value)| found[name] = value);
        return Ok(format!("{found}\n"));
    }
    let mut text = format!("Cluster {}\n", found["cluster_name"].as_str().unwrap_or_default());
    for member in found["members"].as_array().into_iter().flatten() {
        let is = |field: &str| member[field] == true;
        let state = if is("ready") && is("live") { "running" } else { "not running" };
        let [name, zone] = ["name", "zone"].map(|field| member[field].as_str().unwrap_or_default());
        text += &format!("{name}\t{state}\t{zone}\n");
    }
    // Tools look for this line.
    Ok(text + &format!("RabbitMQ version: {version}\n"))
}
