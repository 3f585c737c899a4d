//! A local TCP proxy that lets load tests cut client connections on demand.
//!
//! It can also add TLS for clients that lack it, such as this project's build of the AMQP client `lapin`.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context as _, Result};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

/// TLS towards the target: its configuration, and the host name that the certificate must have.
pub type Encryption = (Arc<ClientConfig>, ServerName<'static>);

/// A forwarding port. It and its connections end when the value is dropped.
pub struct TcpProxy {
    address: SocketAddr,
    opened: Arc<AtomicUsize>,
    connections: Arc<Mutex<JoinSet<()>>>,
    accepting: JoinHandle<()>,
}

impl TcpProxy {
    /// Starts forwarding from a free local port to `target`. Needs a tokio runtime.
    ///
    /// # Errors
    /// If no local port is free.
    pub fn start(target: SocketAddr, tls: Option<Encryption>) -> Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("a port for a relay")?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let listener = TcpListener::from_std(listener)?;
        let (opened, connections) = (Arc::new(AtomicUsize::new(0)), Arc::new(Mutex::new(JoinSet::new())));
        let (count, all) = (opened.clone(), connections.clone());
        let accepting = tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let (tls, count) = (tls.clone(), count.clone());
                let carry = async move { _ = carry(near, target, tls, &count).await };
                all.lock().unwrap_or_else(PoisonError::into_inner).spawn(carry);
            }
        });
        Ok(Self { address, opened, connections, accepting })
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The number of connections to the target that were opened so far.
    #[must_use]
    pub fn opened(&self) -> usize {
        self.opened.load(Ordering::Relaxed)
    }

    /// Cuts the present connections. New ones are accepted.
    pub fn cut(&self) {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner).abort_all();
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.accepting.abort();
        self.cut();
    }
}

async fn carry(mut near: TcpStream, target: SocketAddr, tls: Option<Encryption>, opened: &AtomicUsize) -> Result<()> {
    let mut far = TcpStream::connect(target).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    match tls {
        None => {
            opened.fetch_add(1, Ordering::Relaxed);
            tokio::io::copy_bidirectional(&mut near, &mut far).await?;
        }
        Some((config, host)) => {
            let mut far = TlsConnector::from(config).connect(host, far).await?;
            opened.fetch_add(1, Ordering::Relaxed);
            tokio::io::copy_bidirectional(&mut near, &mut far).await?;
        }
    }
    Ok(())
}
