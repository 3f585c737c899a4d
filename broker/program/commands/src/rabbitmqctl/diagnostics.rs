//! `rabbitmq-diagnostics`: health checks of the local member, for Kubernetes probes, monitoring and administrators.
//!
//! The checks that probes use work without quorum. Otherwise Kubernetes would restart members that are only waiting for
//! others.

use std::net::SocketAddr;
use std::time::Duration;

use holdfast_admin::Health;
use holdfast_server::config::Config;
use holdfast_server::network::listen;
use serde_json::{Value as Json, json};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::options::Formatter;
use super::{Api, CommandError, CtlArgs, UNAVAILABLE, segment};

/// Time limit for a connection to one of the member's ports, unless `--timeout` is given.
const CONNECT: Duration = Duration::from_secs(10);

/// What a command has found.
struct CheckOutcome {
    passed: bool,
    /// One line for each item.
    lines: Vec<String>,
    /// What `--formatter json` shows besides the lines.
    details: Json,
}

impl CheckOutcome {
    fn new(passed: bool, line: impl Into<String>) -> Self {
        Self { passed, lines: vec![line.into()], details: json!({}) }
    }

    /// The check passes, and prints `none`, if there are no lines. Otherwise it fails, and prints the lines.
    fn unless_any(lines: Vec<String>, none: String, details: Json) -> Self {
        match lines.is_empty() {
            true => Self::new(true, none),
            false => Self { passed: false, lines, details },
        }
    }

    /// The exit code, and what to print.
    fn told(mut self, args: &CtlArgs, banner: &str) -> Result<(u8, String), CommandError> {
        let code = if self.passed { 0 } else { UNAVAILABLE };
        let text = self.lines.join("\n");
        if args.formatter == Formatter::Json {
            self.details["result"] = json!(if self.passed { "ok" } else { "error" });
            self.details["message"] = json!(text);
            return Ok((code, format!("{}\n", self.details)));
        }
        if !self.passed {
            return Err(CommandError { code, message: text });
        }
        let banner = if args.is_quiet() { String::new() } else { format!("{banner} ...\n") };
        // The exit code says all that a check has to say.
        let is_check =
            !["listeners", "alarms", "server_version", "is_running", "is_booting"].contains(&args.command.as_str());
        Ok((code, if args.silent && is_check { String::new() } else { format!("{banner}{text}\n") }))
    }
}

/// Carries out the command. Returns the exit code and what to print.
pub async fn check(args: &CtlArgs, api: &Api, config: &Config) -> Result<(u8, String), CommandError> {
    let words = args.words();
    let node = config.member.name.as_str();
    let (banner, found) = match (args.command.as_str(), words.as_slice()) {
        ("ping", []) => {
            api.health().await?;
            (
                format!("Will ping {node}. This only checks if its process answers"),
                CheckOutcome::new(true, "Ping succeeded"),
            )
        }
        (command @ ("is_running" | "is_booting" | "check_running"), []) => {
            (format!("Asking node {node} for its status"), running(command, node, &api.health().await?))
        }
        (command @ ("alarms" | "check_alarms" | "check_local_alarms"), []) => {
            (format!("Asking node {node} to report resource alarms"), alarms(command, node, &api.health().await?))
        }
        ("listeners", []) => {
            api.health().await?;
            (format!("Asking node {node} to report its protocol listeners"), listeners(node, config))
        }
        ("check_port_listener", [port]) => {
            let port: u16 = port.parse().map_err(|_| CommandError::usage(format!("{port} is not a port")))?;
            api.health().await?;
            (format!("Asking node {node} if there's an active listener on port {port}"), on_port(port, node, config))
        }
        ("check_protocol_listener", [protocol]) => {
            api.health().await?;
            let banner = format!("Asking node {node} if there's an active listener for protocol {protocol}");
            (banner, for_protocol(protocol, node, config))
        }
        ("check_port_connectivity", []) => {
            let banner = format!("Testing TCP connections to all active listeners on node {node}");
            (banner, connectivity(args.address.as_deref(), args.timeout(CONNECT), node, config).await)
        }
        ("check_virtual_hosts", []) => {
            let (passed, body) = api.run_health_check("health/checks/virtual-hosts").await?;
            let line = if passed { format!("Node {node} reported all vhosts as running") } else { reason(&body) };
            (format!("Checking if all vhosts are running on node {node}"), CheckOutcome::new(passed, line))
        }
        // All replicas of Holdfast need a majority, also those of queues that RabbitMQ would mirror.
        ("check_if_node_is_quorum_critical" | "check_if_node_is_mirror_sync_critical", []) => {
            let (_, body) = api.run_health_check("health/checks/node-is-quorum-critical").await?;
            (format!("Checking if node {node} is critical for quorum of any queues"), critical(node, &body))
        }
        ("check_certificate_expiration", []) => {
            let (within, unit) = (args.within, args.unit.as_str());
            let (_, body) = api
                .run_health_check(&format!("health/checks/certificate-expiration/{within}/{}", segment(unit)))
                .await?;
            let none = format!("No certificates are expiring within {within} {unit}.");
            (format!("Checking certificate expiration on node {node}"), expiring(&body, none))
        }
        ("server_version", []) => (
            format!("Asking node {node} for its RabbitMQ version"),
            CheckOutcome::new(true, api.rabbitmq_version().await),
        ),
        // RabbitMQ's `node_health_check` only needs a response too, and old probes still call it.
        ("node_health_check", []) => {
            api.health().await?;
            (
                "Checking nothing".to_owned(),
                CheckOutcome::new(true, "node_health_check checks nothing: use another check"),
            )
        }
        _ => return Err(CommandError::other_arguments(args)),
    };
    found.told(args, &banner)
}

fn reason(body: &Json) -> String {
    body["reason"].as_str().unwrap_or("the check has failed").to_owned()
}

fn running(command: &str, node: &str, health: &Health) -> CheckOutcome {
    let is_ready = health.ready;
    let line = match (command, is_ready) {
        ("is_booting", true) => "is fully booted (check with is_running), stopped or has not started booting yet",
        ("is_booting", false) => "is booting",
        (_, true) => "is fully booted and running",
        (_, false) => "is not running or has not fully booted yet (check with is_booting)",
    };
    CheckOutcome::new(is_ready || command != "check_running", format!("RabbitMQ on node {node} {line}"))
}

fn alarms(command: &str, node: &str, health: &Health) -> CheckOutcome {
    let is_local = command == "check_local_alarms";
    let mut lines = Vec::new();
    for alarms in &health.alarms {
        let member = &alarms.member;
        for (is_on, name) in [(alarms.memory, "Memory"), (alarms.disk, "Free disk space")] {
            if is_on && (!is_local || member == node) {
                lines.push(format!("{name} alarm on node {member}"));
            }
        }
    }
    let none = match is_local {
        true => format!("Node {node} reported no local alarms"),
        false => format!("Node {node} reported no alarms, local or clusterwide"),
    };
    let found = CheckOutcome::unless_any(lines, none, json!({}));
    CheckOutcome { passed: found.passed || command == "alarms", ..found }
}

fn listeners(node: &str, config: &Config) -> CheckOutcome {
    let all = listen::client_listeners(config);
    let line = |(protocol, address): &(&str, SocketAddr)| {
        format!("Interface: {}, port: {}, protocol: {protocol}", address.ip(), address.port())
    };
    let listed = all.iter().map(|(protocol, address)| {
        json!({ "node": node, "protocol": protocol, "interface": address.ip(), "port": address.port() })
    });
    let details = json!({ "node": node, "listeners": listed.collect::<Vec<_>>() });
    CheckOutcome { passed: true, lines: all.iter().map(line).collect(), details }
}

fn on_port(port: u16, node: &str, config: &Config) -> CheckOutcome {
    let ports: Vec<u16> = listen::client_listeners(config).iter().map(|(_, address)| address.port()).collect();
    match ports.contains(&port) {
        true => CheckOutcome::new(true, format!("A listener for port {port} is running on node {node}.")),
        false => {
            let found = joined(&ports);
            let line = format!(
                "No listener for port {port} is active on node {node}. Found listeners that use ports: {found}"
            );
            CheckOutcome::new(false, line)
        }
    }
}

fn for_protocol(protocol: &str, node: &str, config: &Config) -> CheckOutcome {
    let protocols: Vec<&str> = listen::client_listeners(config).iter().map(|(protocol, _)| *protocol).collect();
    match protocols.contains(&listen::listener_protocol(protocol)) {
        true => CheckOutcome::new(true, format!("A listener for protocol {protocol} is running on node {node}.")),
        false => {
            let found = joined(&protocols);
            let line =
                format!("No listener for protocol {protocol} is active on node {node}. Found protocols: {found}");
            CheckOutcome::new(false, line)
        }
    }
}

fn joined<T: ToString>(items: &[T]) -> String {
    items.iter().map(T::to_string).collect::<Vec<_>>().join(", ")
}

/// Connects to each port for clients, at `host` or where this machine reaches the member.
async fn connectivity(host: Option<&str>, time_limit: Duration, node: &str, config: &Config) -> CheckOutcome {
    let (mut reached, mut failed) = (Vec::new(), Vec::new());
    for (protocol, address) in listen::client_listeners(config) {
        let here = listen::local_address(address);
        let host = host.map_or_else(|| here.ip().to_string(), str::to_owned);
        match timeout(time_limit, TcpStream::connect((host.as_str(), here.port()))).await {
            Ok(Ok(_)) => reached.push(here.port()),
            Ok(Err(error)) => failed.push(format!("{protocol} at {host}, port {}: {error}", here.port())),
            Err(_) => {
                failed.push(format!("{protocol} at {host}, port {}: no connection within {time_limit:?}", here.port()))
            }
        }
    }
    if !failed.is_empty() {
        failed.insert(0, format!("Connection to ports of the following listeners on node {node} failed:"));
    }
    CheckOutcome::unless_any(
        failed,
        format!("Successfully connected to ports {} on node {node}", joined(&reached)),
        json!({}),
    )
}

fn critical(node: &str, body: &Json) -> CheckOutcome {
    let none = format!("Node {node} reported no queues with minimum quorum");
    CheckOutcome::unless_any(critical_lines(node, body), none, json!({ "queues": body["queues"] }))
}

/// Returns a line for each queue in the answer of the check `node-is-quorum-critical`, and one for the metadata.
pub fn critical_lines(node: &str, body: &Json) -> Vec<String> {
    let line = |queue: &Json| {
        let name = queue["name"].as_str().unwrap_or_default();
        let what = match queue["virtual_host"].as_str() {
            Some(vhost) => format!("queue '{name}' in vhost '{vhost}'"),
            None => format!("the {name}"),
        };
        format!("{what} would lose quorum if node {node} is stopped")
    };
    body["queues"].as_array().into_iter().flatten().map(line).collect()
}

fn expiring(body: &Json, none: String) -> CheckOutcome {
    let line = |listener: &Json| {
        let ends = ["certfile", "cacertfile"].into_iter().flat_map(|file| {
            let path = listener[file].as_str().unwrap_or_default();
            let ends = listener[format!("{file}_expires_on")].as_array().into_iter().flatten();
            ends.map(move |end| format!("{path} on {}", end.as_str().unwrap_or_default()))
        });
        let ends = ends.collect::<Vec<_>>().join(", ");
        let protocol = listener["protocol"].as_str().unwrap_or_default();
        format!("Expiring at the listener for {protocol} on port {}: {ends}", listener["port"])
    };
    let lines = body["expired"].as_array().into_iter().flatten().map(line).collect();
    CheckOutcome::unless_any(lines, none, json!({ "expired": body["expired"] }))
}
