//! Limits how many bytes an LDAP server can send on one connection, because the `ldap3` crate buffers responses of any
//! size.
//!
//! That crate accepts only real sockets, so it gets one end of a loopback relay, which closes at the limit. TLS passes
//! through unchanged.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncReadExt, copy};
use tokio::net::{TcpListener, TcpStream};

/// Returns the socket, and the work that carries its bytes. If the server sends too much, `is_cut` is set before the
/// socket ends.
pub(super) async fn connect(
    host: &str,
    port: u16,
    max_bytes: u64,
    is_cut: Arc<AtomicBool>,
) -> io::Result<(std::net::TcpStream, impl Future<Output = ()> + use<>)> {
    let mut server = TcpStream::connect(format!("{host}:{port}")).await?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let near = TcpStream::connect(listener.local_addr()?).await?;
    let (mut far, from) = listener.accept().await?;
    if from != near.local_addr()? {
        return Err(io::Error::other("another process has connected to the relay"));
    }
    [&server, &near, &far].into_iter().try_for_each(|socket| socket.set_nodelay(true))?;
    let relay = async move {
        let ((responses, mut to_server), (mut requests, mut to_client)) = (server.split(), far.split());
        let mut responses = responses.take(max_bytes);
        tokio::select! {
            _ = copy(&mut responses, &mut to_client) => {}
            _ = copy(&mut requests, &mut to_server) => {}
        }
        is_cut.store(responses.limit() == 0, Ordering::Release);
    };
    Ok((near.into_std()?, relay))
}
