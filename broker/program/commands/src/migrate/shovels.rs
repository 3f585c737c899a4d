//! Creates and removes the shovels that move messages out of RabbitMQ's queues during a migration.
//!
//! They run in the new cluster, and are recognized by a prefix of their names.
//!
//! A shovel that publishes to a queue replaces each message's routing key by the queue's name. Such a message could be
//! lost later: a dead letter is routed by that key. So a queue whose messages have keys of their own gets a fanout
//! exchange for the time of the move.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;

use holdfast_admin::percent_encoded;
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_shovel::uri::Uri;
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use serde_json::{Value as Json, json};
use url::{Position, Url};

use super::drain_attempt::Link;
use super::formatting::{items, shown, text};
use super::import_definitions;
use super::management_client::{Address, Cluster, url};
use super::queue_info::QueueName;
use super::source_cluster_analysis::Source;

/// The beginning of the names of shovels and their exchanges.
pub const PREFIX: &str = "holdfast-migrate.";
/// The shovels' consumer tag in the old cluster.
pub const CONSUMER: &str = "holdfast-migrate";
pub const LEFT_RUNNING: &str = "Shovels named holdfast-migrate.* may still run. The next run takes them over";
const ADVICE: &str = "name RabbitMQ's AMQP address as Holdfast reaches it, with --from-amqp amqp://HOST:PORT";

/// The old cluster's AMQP address with a login. `Display` leaves the password out.
pub struct SourceAddress {
    url: Url,
    pub user: String,
}

impl fmt::Display for SourceAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}@{}", self.url.scheme(), shown(&self.user), self.url.host_str().unwrap_or_default())?;
        self.url.port().map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl SourceAddress {
    pub fn new(written: Option<&str>, old: &Address, overview: &Json) -> Result<Self, Failure> {
        let refused = |problem: String, advice: &str| Failure::new(ExitKind::Config, problem, advice);
        let written = written.map_or_else(|| guessed(old, overview), |written| Ok(written.to_owned()))?;
        let mut url = url("--from-amqp", &written, ["amqp", "amqps"])?;
        if !["", "/"].contains(&url.path()) {
            return Err(refused("--from-amqp names a virtual host".into(), "leave it out, and choose with --vhost"));
        }
        // To a shovel, `localhost` is its own cluster.
        if url.scheme() == "amqp" && url.host_str().is_some_and(|host| host.eq_ignore_ascii_case("localhost")) {
            let _ = url.set_host(Some("127.0.0.1"));
        }
        let uri = Uri::parse(url.as_str()).map_err(|why| refused(format!("--from-amqp: {why}"), "correct it"))?;
        let user = match url.username() {
            "" => old.user.clone(),
            user => percent_decode_str(user).decode_utf8_lossy().into_owned(),
        };
        if !uri.external {
            let _ = url.set_username(&percent_encoded(&user));
        }
        if uri.password.is_none() && uri.password_file.is_none() && !uri.external {
            if user != old.user {
                let problem = format!("--from-amqp has no password for the user {}", shown(&user));
                return Err(refused(problem, "write it in the URI, or leave the user out to use that of --from"));
            }
            let _ = url.set_password(Some(&percent_encode(&old.password, NON_ALPHANUMERIC).to_string()));
        }
        Ok(Self { url, user })
    }

    /// Fails if the new cluster would refuse a shovel from this address.
    pub async fn check(&self, new: &Cluster) -> Result<(), Failure> {
        let vhost = format!("{PREFIX}check");
        let value = self.shovel(&QueueName { vhost: vhost.clone(), name: "q".to_owned() }, None);
        let parameter = json!({ "vhost": vhost, "component": "shovel", "name": CONSUMER, "value": value });
        let definitions = json!({ "vhosts": [{ "name": vhost }], "parameters": [parameter] });
        let Some(why) = import_definitions::dry_run(new, &definitions).await?.refused.into_values().next() else {
            return Ok(());
        };
        Err(Failure::new(
            ExitKind::Config,
            format!("Holdfast refuses a shovel from {self}: {why}"),
            "correct --from-amqp, or what Holdfast allows",
        ))
    }

    /// The value of the parameter. The shovel declares nothing, and does not end by itself: one that counts messages
    /// fetches more than it moves, and what it gives back counts against their delivery limit.
    fn shovel(&self, queue: &QueueName, exchange: Option<&str>) -> Json {
        let vhost = percent_encoded(&queue.vhost);
        let source = format!("{}/{vhost}{}", &self.url[..Position::BeforePath], &self.url[Position::AfterPath..]);
        let (place, name) = exchange.map_or(("dest-queue", queue.name.as_str()), |name| ("dest-exchange", name));
        json!({
            "src-uri": source, "src-queue": queue.name, "src-predeclared": true, "src-consumer-name": CONSUMER,
            // Old consumers come first, and a federated queue fetches nothing from its upstream for the shovel.
            "src-consumer-args": { "x-priority": -1 },
            "dest-uri": format!("amqp:///{vhost}"), place: name, "dest-predeclared": true,
            "ack-mode": "on-confirm", "reconnect-delay": 2,
        })
    }
}

/// The host of the management API, with the port of the AMQP listener. TLS is used if the API has it too.
fn guessed(old: &Address, overview: &Json) -> Result<String, Failure> {
    let listeners = items(&overview["listeners"]);
    let with = |(scheme, protocol): (&str, &str)| {
        let port = listeners.iter().find(|listener| listener["protocol"] == protocol)?["port"].as_u64()?;
        Some(format!("{scheme}://{}:{port}", old.host))
    };
    let [plain, tls] = [("amqp", "amqp"), ("amqps", "amqp/ssl")].map(with);
    // Behind a forwarded port, whatever listens on this machine's AMQP port is another broker.
    let host = old.host.trim_matches(['[', ']']);
    let is_here = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let is_forwarded = is_here && !listeners.iter().any(|listener| listener["port"] == old.port);
    let found = if old.is_tls { tls.or(plain) } else { plain.or(tls) };
    let unknown = || Failure::new(ExitKind::Config, format!("{old} does not tell where its AMQP listener is"), ADVICE);
    found.filter(|_| !is_forwarded).ok_or_else(unknown)
}

/// The name of a queue's shovel, and of its exchange. It fits a short string whatever the queue's name is.
pub fn name_of(queue: &QueueName) -> String {
    let readable = queue.name.chars().filter(|it| it.is_ascii_alphanumeric() || "._-".contains(*it)).take(100);
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&queue.name);
    format!("{PREFIX}{}.{hash:016x}", readable.collect::<String>())
}

/// A virtual host, and the name of a shovel or an exchange in it.
pub type ScopedName = (String, String);

pub fn scoped_name_of(queue: &QueueName) -> ScopedName {
    (queue.vhost.clone(), name_of(queue))
}

fn path(list: &str, (vhost, name): &ScopedName) -> String {
    format!("{list}/{}/{}", percent_encoded(vhost), percent_encoded(name))
}

pub const SHOVELS: &str = "parameters/shovel";
pub const EXCHANGES: &str = "exchanges";

pub struct Shovels<'a> {
    pub cluster: &'a Cluster,
    pub source: SourceAddress,
    pub is_from_holdfast: bool,
    /// Shovels in other virtual hosts belong to another run.
    pub vhosts: BTreeSet<String>,
}

impl Shovels<'_> {
    /// Defines the shovel of a queue. Returns the reason if the cluster refuses that.
    pub async fn start(&self, source: &Source) -> Result<Option<String>, Failure> {
        let (queue, place) = (&source.name, scoped_name_of(&source.name));
        let exchange = source.has_own_keys.then_some(place.1.as_str());
        let mut requests = Vec::new();
        if let Some(exchange) = exchange {
            let [vhost, from, to] = [&queue.vhost, exchange, &queue.name].map(percent_encoded);
            requests.push((Method::PUT, path(EXCHANGES, &place), json!({ "type": "fanout", "durable": true })));
            requests.push((Method::POST, format!("bindings/{vhost}/e/{from}/q/{to}"), json!({})));
        }
        requests.push((Method::PUT, path(SHOVELS, &place), json!({ "value": self.source.shovel(queue, exchange) })));
        for (method, path, body) in requests {
            match self.cluster.send(method, &path, Some(&body)).await? {
                answer if answer.is_success() => {}
                answer if answer.status < 500 => return Ok(Some(answer.reason())),
                answer => return Err(self.cluster.refusal(&path, &answer)),
            }
        }
        Ok(None)
    }

    /// Removes one of the [`SHOVELS`] or [`EXCHANGES`].
    pub async fn remove(&self, list: &str, place: &ScopedName) -> Result<(), Failure> {
        let path = path(list, place);
        let answer = self.cluster.send(Method::DELETE, &path, None).await?;
        if answer.is_success() || answer.status == 404 { Ok(()) } else { Err(self.cluster.refusal(&path, &answer)) }
    }

    /// The [`SHOVELS`] or [`EXCHANGES`] that this run or an earlier one has made.
    pub async fn present(&self, list: &str) -> Result<BTreeSet<ScopedName>, Failure> {
        let all = self.cluster.get(&format!("{list}?columns=vhost,name")).await?;
        Ok(items(&all).iter().filter_map(|object| self.own(object)).collect())
    }

    pub async fn links(&self) -> Result<BTreeMap<ScopedName, Link>, Failure> {
        let all = self.cluster.get("links").await?;
        let shovels = items(&all).iter().filter(|link| link["kind"] == "shovel");
        Ok(shovels.filter_map(|link| Some((self.own(link)?, Link::of(link)))).collect())
    }

    fn own(&self, object: &Json) -> Option<ScopedName> {
        let (vhost, name) = (text(object, "vhost"), text(object, "name"));
        (name.starts_with(PREFIX) && self.vhosts.contains(vhost)).then(|| (vhost.to_owned(), name.to_owned()))
    }

    /// Fails if a shovel reads from Holdfast instead of RabbitMQ. It might move a queue into itself for ever.
    pub fn check_peer(&self, link: &Link) -> Result<(), Failure> {
        if link.is_from_holdfast && !self.is_from_holdfast {
            return Err(Failure::new(ExitKind::Config, format!("{} is Holdfast, not RabbitMQ", self.source), ADVICE));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_shovel::parameters;

    use super::*;
    use crate::migrate::management_client::Role;

    fn source(from: &str, written: Option<&str>) -> Result<SourceAddress, Failure> {
        let listeners = [("amqp", 5672), ("amqp/ssl", 5671), ("http", 15672)];
        let listeners = listeners.map(|(protocol, port)| json!({ "protocol": protocol, "port": port }));
        let old = Address::parse(Role::Old, from, Some(b"s3/@ %41:".to_vec()))?;
        SourceAddress::new(written, &old, &json!({ "listeners": listeners }))
    }

    #[test]
    fn the_amqp_address_follows_from_the_management_api_unless_it_is_given() {
        let cases = [
            ("http://admin@rabbit:80", None, Ok("amqp://admin@rabbit:5672")),
            ("https://admin@rabbit", None, Ok("amqps://admin@rabbit:5671")),
            ("http://localhost:15672", None, Ok("amqp://guest@127.0.0.1:5672")),
            ("http://localhost:25672", None, Err("does not tell")),
            ("http://admin@localhost:25672", Some("amqps://inside"), Ok("amqps://admin@inside")),
            ("http://admin@rabbit", Some("amqp://mover:s3cret@inside:1/"), Ok("amqp://mover@inside:1")),
            ("http://admin@rabbit", Some("amqp://mover@inside"), Err("no password for the user mover")),
            ("http://admin@rabbit", Some("amqp://inside/shop"), Err("names a virtual host")),
            ("http://admin@rabbit", Some("amqp://"), Err("no usable URL")),
        ];
        for (from, written, expected) in cases {
            match (source(from, written), expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found.to_string(), expected),
                (Err(found), Err(expected)) => assert!(found.problem.contains(expected), "{found}"),
                (found, _) => panic!("{from} {written:?}: {:?}", found.map(|it| it.to_string())),
            }
        }
    }

    #[test]
    fn odd_names_and_passwords_reach_the_shovel_as_they_are() {
        for vhost in ["/", "a/b %2F?#ü", ".", ".."] {
            let queue = QueueName { vhost: vhost.into(), name: "ü".repeat(127) };
            let value = source("http://a%40b@rabbit", Some("amqp://inside?heartbeat=9")).unwrap().shovel(&queue, None);
            let shovel = parameters::shovel(&value.to_string()).unwrap();
            let (from, to) = (&shovel.source.uris[0], &shovel.destination.uris[0]);
            assert_eq!((from.vhost(), to.vhost(), from.heartbeat_s), (vhost, vhost, Some(9)));
            assert_eq!(from.user.as_deref(), Some("a@b"));
            assert_eq!(from.password.as_ref().unwrap().0, b"s3/@ %41:");
        }
        let names =
            ["ü", "ö", &"q".repeat(255)].map(|name| name_of(&QueueName { vhost: "/".into(), name: name.into() }));
        assert!(names[0] != names[1] && names[2].len() <= 255);
    }
}
