//! Connects to the remote broker of a shovel or federation link, using only IP addresses that the egress rules allow.
//!
//! The URI's host name is resolved once, and the egress guard checks each address. The socket then connects to an
//! approved address, never to the name.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use holdfast_shovel::egress_guard::{AuthorRole, Guard};
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::{Password, Uri};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout, timeout_at};

use super::secrets::Secrets;
use super::tls;

/// For the whole dial, unless the URI has `connection_timeout`.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_TIMEOUT: Duration = Duration::from_secs(300);
/// Addresses of one name that a dial tries.
const MAX_ADDRESSES: usize = 8;

pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

/// Why a name was not resolved. All who wait for the name get a clone.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum LookupError {
    #[error("{waiting} other DNS lookups are pending")]
    Busy { waiting: usize },
    #[error(transparent)]
    System(#[from] Arc<io::Error>),
    #[error("the resolver has failed")]
    ResolverGone,
}

pub(super) trait Network {
    async fn resolve(&self, name: &str) -> Result<Vec<IpAddr>, LookupError>;
    async fn connect(&self, address: SocketAddr) -> io::Result<Box<dyn Socket>>;
}

pub(super) struct Dialled {
    pub socket: Box<dyn Socket>,
    /// The content of `password_file`.
    pub password: Option<Password>,
}

pub(super) async fn dial(
    network: &impl Network,
    guard: &Guard,
    uri: &Uri,
    role: AuthorRole,
) -> Result<Dialled, Problem> {
    guard.check_uri(uri, role)?;
    let timeout = uri.connection_timeout_ms.map_or(TIMEOUT, Duration::from_millis);
    // The link gives up after the same time. The dial ends earlier, since its error names the step that took too long.
    let deadline = Instant::now() + timeout.min(MAX_TIMEOUT) * 9 / 10;
    let secrets = Secrets::read(guard, uri, deadline).await?;
    let handshake = uri.tls.as_ref().map(|options| tls::Handshake::new(host_of(uri), options, &secrets)).transpose()?;
    let addresses = resolve(network, uri, deadline).await?;
    let socket = connect(network, uri, &allowed(guard, uri, role, addresses)?, deadline).await?;
    let socket = match handshake {
        Some(handshake) => handshake.perform(uri, socket, deadline).await?,
        None => socket,
    };
    Ok(Dialled { socket, password: secrets.password })
}

async fn resolve(network: &impl Network, uri: &Uri, deadline: Instant) -> Result<Vec<IpAddr>, Problem> {
    let host = host_of(uri);
    if let Ok(address) = host.parse() {
        return Ok(vec![address]);
    }
    let why = match timeout_at(deadline, network.resolve(host)).await {
        Ok(Ok(addresses)) if !addresses.is_empty() => return Ok(addresses),
        Ok(Ok(_)) => "it has no address".into(),
        Ok(Err(why)) => why.to_string(),
        Err(_) => "no answer in time".into(),
    };
    Err(Problem {
        cause: format!("cannot resolve {host}: {why}"),
        advice: "check the name, and that the members can reach their DNS server".into(),
    })
}

/// The addresses that the guard passes or, if there is none, why it has refused the first.
fn allowed(guard: &Guard, uri: &Uri, role: AuthorRole, addresses: Vec<IpAddr>) -> Result<Vec<SocketAddr>, Problem> {
    let (mut allowed, mut refusal) = (Vec::new(), None);
    for address in addresses.into_iter().map(|address| SocketAddr::new(address.to_canonical(), uri.port())) {
        match guard.check_address(uri, address, role) {
            Ok(()) if allowed.len() < MAX_ADDRESSES => allowed.push(address),
            Ok(()) => break,
            Err(problem) => refusal = refusal.or(Some(problem)),
        }
    }
    refusal.filter(|_| allowed.is_empty()).map_or(Ok(allowed), Err)
}

/// Each address gets an equal share of the time that is left, so that a silent one does not hide the others.
async fn connect(
    network: &impl Network,
    uri: &Uri,
    addresses: &[SocketAddr],
    deadline: Instant,
) -> Result<Box<dyn Socket>, Problem> {
    let mut error = io::Error::from(io::ErrorKind::TimedOut);
    for (tried, address) in addresses.iter().enumerate() {
        let share = deadline.saturating_duration_since(Instant::now()) / (addresses.len() - tried) as u32;
        match timeout(share, network.connect(*address)).await {
            Ok(Ok(socket)) => return Ok(socket),
            Ok(Err(failed)) => error = failed,
            Err(_) => error = io::ErrorKind::TimedOut.into(),
        }
    }
    let advice = match error.kind() {
        io::ErrorKind::ConnectionRefused => "check that the broker runs, and listens on that port",
        _ => "check the address, and that firewalls and network policies let the members reach it",
    };
    Err(Problem { cause: format!("cannot connect to {}: {error}", endpoint_of(uri)), advice: advice.into() })
}

fn host_of(uri: &Uri) -> &str {
    uri.host.as_deref().unwrap_or_default()
}

/// `HOST:PORT`, for errors.
pub(super) fn endpoint_of(uri: &Uri) -> String {
    match host_of(uri) {
        host if host.contains(':') => format!("[{host}]:{}", uri.port()),
        host => format!("{host}:{}", uri.port()),
    }
}

/// Nothing here opens a socket or asks a resolver.
#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Gives one of its answers to each lookup, and none after the last. Addresses that end in `.8` are silent, and those
    /// that end in `.9` refuse.
    struct Fake {
        answers: RefCell<Vec<&'static str>>,
        dialled: RefCell<Vec<String>>,
    }

    impl Network for Fake {
        async fn resolve(&self, _: &str) -> Result<Vec<IpAddr>, LookupError> {
            let Some(answer) = self.answers.borrow_mut().pop() else { return std::future::pending().await };
            answer
                .split_whitespace()
                .map(|address| address.parse().map_err(|_| Arc::new(io::Error::other(answer)).into()))
                .collect()
        }

        async fn connect(&self, address: SocketAddr) -> io::Result<Box<dyn Socket>> {
            self.dialled.borrow_mut().push(address.to_string());
            match address.ip().to_string().rsplit('.').next() {
                Some("8") => std::future::pending().await,
                Some("9") => Err(io::ErrorKind::ConnectionRefused.into()),
                _ => Ok(Box::new(tokio::io::empty())),
            }
        }
    }

    impl Fake {
        fn answering(answers: &[&'static str]) -> Self {
            Self { answers: RefCell::new(answers.iter().rev().copied().collect()), dialled: RefCell::default() }
        }

        /// The addresses that were dialled, and the problem.
        async fn dial(&self, host: &str, role: AuthorRole) -> (String, String) {
            let allow = ["*.mq.test:5672", "192.0.2.0/24:5672"].map(|rule| rule.parse().unwrap()).into();
            let guard = Guard { allow, member_ports: vec![5690], ..Guard::default() };
            let uri = Uri::parse(&format!("amqp://{host}?connection_timeout=400")).unwrap();
            let problem = dial(self, &guard, &uri, role).await.err();
            (self.dialled.take().join(" "), problem.map(|it| it.cause).unwrap_or_default())
        }
    }

    #[tokio::test]
    async fn only_addresses_that_the_guard_has_passed_are_dialled() {
        use AuthorRole::{Administrator, Policymaker};
        for (role, host, answer, dialled, cause) in [
            (Administrator, "a.test", "203.0.113.1", "203.0.113.1:5672", ""),
            (Administrator, "a.test", "::ffff:203.0.113.1", "203.0.113.1:5672", ""),
            (Administrator, "[2001:db8::1]:1", "not asked", "[2001:db8::1]:1", ""),
            (Administrator, "a.test", "127.0.0.1", "", "a.test resolves to 127.0.0.1, which is a loopback"),
            (Administrator, "a.test", "::ffff:169.254.0.1 ::", "", "resolves to 169.254.0.1, which is a link-local"),
            (Administrator, "a.test", "::1 203.0.113.9 0.0.0.0 203.0.113.1", "203.0.113.9:5672 203.0.113.1:5672", ""),
            (Administrator, "a.test", "203.0.113.9 127.0.0.1", "203.0.113.9:5672", "a.test:5672: connection refused"),
            (Administrator, "a.test:5690", "203.0.113.1", "", "something other than AMQP"),
            (Administrator, "2130706433", "203.0.113.1", "", "neither a host name nor an IP address"),
            (Administrator, "localhost", "127.0.0.1", "", "a loopback address"),
            (Policymaker, "a.mq.test", "203.0.113.1", "203.0.113.1:5672", ""),
            (Policymaker, "a.mq.test", "fe80::1", "", "a link-local address"),
            (Policymaker, "a.test", "203.0.113.1 192.0.2.1", "192.0.2.1:5672", ""),
            (Policymaker, "a.test", "203.0.113.1", "", "shovels.allow does not list a.test:5672"),
            (Administrator, "a.test", "", "", "cannot resolve a.test: it has no address"),
            (Administrator, "a.test", "unknown", "", "cannot resolve a.test: unknown"),
        ] {
            let got = Fake::answering(&[answer]).dial(host, role).await;
            assert!(got.0 == dialled && got.1.contains(cause), "{host} -> {answer}: {got:?}");
            assert_eq!(got.1.is_empty(), cause.is_empty(), "{host} -> {answer}: {got:?}");
        }
    }

    #[tokio::test]
    async fn each_dial_resolves_once_and_judges_that_answer() {
        let network = Fake::answering(&["203.0.113.1", "127.0.0.1"]);
        assert_eq!(network.dial("a.mq.test", AuthorRole::Policymaker).await.0, "203.0.113.1:5672");
        assert_eq!(network.dial("a.mq.test", AuthorRole::Policymaker).await.0, "");
        assert!(network.answers.borrow().is_empty());
    }

    #[tokio::test]
    async fn silence_ends_in_time_and_hides_no_other_address() {
        let dial = async |answers| Fake::answering(answers).dial("a.test", AuthorRole::Administrator).await;
        let (unresolved, silent, second) =
            tokio::join!(dial(&[]), dial(&["203.0.113.8"]), dial(&["203.0.113.8 203.0.113.1"]));
        assert_eq!(unresolved.1, "cannot resolve a.test: no answer in time");
        assert_eq!(silent.1, "cannot connect to a.test:5672: timed out");
        assert_eq!(second, ("203.0.113.8:5672 203.0.113.1:5672".into(), String::new()));
    }
}
