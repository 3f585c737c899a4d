//! Binds listening sockets, accepts connections, and sets their TCP options.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::{TcpListener, TcpStream};

use crate::config::Config;
use crate::config::listeners::KINDS;
use crate::fatal_error::{ExitKind, Failure};

const BACKLOG: i32 = 1024;
/// The `purpose` that [`listen`] gets for the management API. The address is in the section `management` of the
/// configuration, not under `listeners`.
pub const MANAGEMENT: &str = "management";

/// An idle connection is tested after `IDLE`, and then every `TRY_EVERY`. It is closed after `TRIES` tests without an
/// answer, which takes at most two minutes. The heartbeats of most clients take as long. Without these tests, a client
/// whose host has vanished would keep its messages and locks for ever.
const IDLE: Duration = Duration::from_secs(60);
const TRY_EVERY: Duration = Duration::from_secs(15);
const TRIES: u32 = 4;

/// The listeners for clients, by RabbitMQ's names of their protocols.
pub fn client_listeners(config: &Config) -> Vec<(&'static str, SocketAddr)> {
    let all = [
        ("amqp", config.listeners.amqp),
        ("amqp/ssl", config.listeners.amqps),
        ("http", config.management()),
        ("https", config.management_tls()),
    ];
    let others = config.extra_listeners().map(|listener| (listener.kind.shown, listener.address));
    all.into_iter().filter_map(|(protocol, listen)| Some((protocol, listen.address()?))).chain(others).collect()
}

/// Returns RabbitMQ's name of the protocol, which people also call by other names.
pub fn listener_protocol(asked: &str) -> &str {
    match asked {
        "amqp091" | "amqp0.9.1" => "amqp",
        "amqps" | "amqp/ssl" | "amqp091/ssl" => "amqp/ssl",
        "http" | "management" => "http",
        other => other,
    }
}

/// The address at which a listener of this machine can be reached from here.
pub fn local_address(listens: SocketAddr) -> SocketAddr {
    match listens.ip().is_unspecified() {
        // A dual-stack listener accepts IPv4, which also works if IPv6 is turned off.
        true => SocketAddr::new(Ipv4Addr::LOCALHOST.into(), listens.port()),
        false => listens,
    }
}

/// Listens on `address`. `purpose` is a word for error messages. `[::]` accepts IPv4 too; if IPv6 is turned off it is
/// replaced by `0.0.0.0`.
pub fn listen(address: SocketAddr, purpose: &str) -> Result<TcpListener, Failure> {
    let listener = match bind(address) {
        Err(error) if address.ip().is_unspecified() && address.is_ipv6() && without_ipv6(&error) => {
            bind(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port()))
        }
        other => other,
    };
    listener.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => {
            port_in_use(address, purpose, &format!("under {} in the configuration", key_of(purpose)))
        }
        io::ErrorKind::PermissionDenied => Failure::new(
            ExitKind::Unavailable,
            format!("this user may not listen on {address} ({purpose}): {error}"),
            format!("choose a port above 1023 under {} in the configuration", key_of(purpose)),
        ),
        _ => Failure::new(
            ExitKind::Unavailable,
            format!("cannot listen on {address} ({purpose}): {error}"),
            format!("correct the address under {} in the configuration", key_of(purpose)),
        ),
    })
}

/// For a listener on 127.0.0.1, a second one on the same port of `[::1]`. Some clients connect only to the first
/// address that `localhost` has, which is often the IPv6 address. `None` if that port is in use or there is no IPv6.
pub(crate) fn on_ipv6_too(listener: &TcpListener) -> Option<TcpListener> {
    let address = listener.local_addr().ok().filter(|address| address.ip() == Ipv4Addr::LOCALHOST)?;
    bind(SocketAddr::new(Ipv6Addr::LOCALHOST.into(), address.port())).ok()
}

/// The key of a listener in the configuration.
fn key_of(purpose: &str) -> String {
    match purpose {
        MANAGEMENT => "management.listen".into(),
        _ if KINDS.iter().any(|kind| kind.key == purpose) => format!("clients.listeners.{purpose}.listen"),
        _ => format!("listeners.{purpose}"),
    }
}

/// The error for a port that is in use. `place` says where to choose another one.
pub fn port_in_use(address: SocketAddr, purpose: &str, place: &str) -> Failure {
    Failure::new(
        ExitKind::Unavailable,
        format!("port {} ({purpose}) is in use", address.port()),
        format!(
            "find the process with `{}{}`: stop that, or choose another port {place}",
            holdfast_os::SHOW_LISTENER,
            address.port()
        ),
    )
}

fn without_ipv6(error: &io::Error) -> bool {
    let codes = [rustix::io::Errno::AFNOSUPPORT, rustix::io::Errno::ADDRNOTAVAIL];
    codes.iter().any(|code| error.raw_os_error() == Some(code.raw_os_error()))
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Accepts the next connection, and sets TCP_NODELAY and keepalives. Skips connections that have ended already. If
/// there are no file descriptors left, waits and tries again.
pub async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok((stream, from)) if tune(&stream).is_ok() => return (stream, from),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                tracing::warn!("cannot accept a connection: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Makes a connection send at once, and notice when the other host has vanished.
pub(crate) fn tune(stream: &TcpStream) -> io::Result<()> {
    let keepalive = TcpKeepalive::new().with_time(IDLE).with_interval(TRY_EVERY).with_retries(TRIES);
    stream.set_nodelay(true).and_then(|()| SockRef::from(stream).set_tcp_keepalive(&keepalive))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_dual_stack_listener_accepts_ipv4_and_names_a_taken_port() {
        let listener = listen("[::]:0".parse().unwrap(), "amqp").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (client, served) = tokio::join!(TcpStream::connect(("127.0.0.1", port)), accept(&listener));
        client.unwrap();
        assert!(served.0.nodelay().unwrap());
        let socket = SockRef::from(&served.0);
        assert!(socket.keepalive().unwrap());
        let tried = socket.tcp_keepalive_interval().unwrap() * socket.tcp_keepalive_retries().unwrap();
        assert_eq!(socket.tcp_keepalive_time().unwrap() + tried, Duration::from_secs(120));
        let failure = listen(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), port), "amqp").unwrap_err();
        assert!(failure.problem.contains(&format!("port {port} (amqp) is in use")), "{failure}");
    }

    #[tokio::test]
    async fn clients_that_connect_to_the_ipv6_address_of_localhost_are_served() {
        let listener = listen("127.0.0.1:0".parse().unwrap(), "amqp").unwrap();
        if let Some(other) = on_ipv6_too(&listener) {
            let address = SocketAddr::new(Ipv6Addr::LOCALHOST.into(), listener.local_addr().unwrap().port());
            let (client, _) = tokio::join!(TcpStream::connect(address), accept(&other));
            client.unwrap();
            assert!(on_ipv6_too(&listener).is_none(), "the port is in use");
            assert!(on_ipv6_too(&other).is_none(), "only for a listener on 127.0.0.1");
        }
    }
}
