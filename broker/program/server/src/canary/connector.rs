//! Connects the canary, a member's built-in test client, to a client listener of that same member.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use holdfast_engine::{InProcessClient, Purpose};
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

use super::CanaryLogin;
use crate::config::listeners::ExtraListener;
use crate::config::proxy_protocol::Proxies;
use crate::config::{CertificateLogin, Config};
use crate::network::clients::Clients;
use crate::network::remote_brokers::NoVerification;
use crate::security::tls::provider;

pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

#[derive(Clone)]
pub(crate) enum Listener {
    Plain(SocketAddr, Proxies),
    Tls(SocketAddr, Proxies),
    /// The only listener requires a client certificate, which the member cannot issue.
    Inside(Box<Clients>),
}

impl Listener {
    pub(crate) fn choose(
        config: &Config,
        amqp: Option<&TcpListener>,
        amqps: Option<&TcpListener>,
        clients: &Clients,
    ) -> Self {
        match [amqp, amqps].map(|listener| listener?.local_addr().ok()) {
            [Some(address), _] => Self::Plain(address, config.proxies()),
            [None, Some(address)] if !needs_certificate(config) => Self::Tls(address, config.proxies()),
            _ => Self::Inside(Box::new(clients.clone())),
        }
    }

    /// None if it requires a client certificate.
    pub(super) fn of(extra: &ExtraListener, config: &Config) -> Option<Self> {
        match extra.kind.has_tls {
            true => (!needs_certificate(config)).then(|| Self::Tls(extra.address, config.proxies())),
            false => Some(Self::Plain(extra.address, config.proxies())),
        }
    }

    pub(super) async fn connect(&self, login: &CanaryLogin) -> io::Result<Box<dyn Socket>> {
        Ok(match self {
            Self::Plain(address, proxies) => Box::new(dial(*address, proxies).await?),
            Self::Tls(address, proxies) => {
                // This process holds the port, and the certificate for clients need not name a local address.
                let config = ClientConfig::builder_with_provider(provider())
                    .with_safe_default_protocol_versions()
                    .map_err(io::Error::other)?
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(NoVerification(
                        provider().signature_verification_algorithms,
                    )))
                    .with_no_client_auth();
                let socket = dial(*address, proxies).await?;
                Box::new(TlsConnector::from(Arc::new(config)).connect(address.ip().into(), socket).await?)
            }
            Self::Inside(clients) => {
                let socket = clients
                    .connect_in_process(InProcessClient { identity: login.identity(), purpose: Purpose::Canary });
                Box::new(socket.ok_or_else(|| io::Error::other("too many connections"))?.stream)
            }
        })
    }
}

fn needs_certificate(config: &Config) -> bool {
    config.client_tls().is_some_and(|tls| tls.login == Some(CertificateLogin::Required))
}

async fn dial(address: SocketAddr, proxies: &Proxies) -> io::Result<TcpStream> {
    let loopback: [SocketAddr; 2] =
        [(Ipv4Addr::LOCALHOST, address.port()).into(), (Ipv6Addr::LOCALHOST, address.port()).into()];
    let addresses = if address.ip().is_unspecified() { loopback.to_vec() } else { vec![address] };
    let mut socket = TcpStream::connect(&addresses[..]).await?;
    socket.set_nodelay(true)?;
    // The listener takes the member itself for a proxy. This header names no client, as that of a health check.
    if proxies.contains(socket.local_addr()?.ip()) {
        socket.write_all(b"PROXY UNKNOWN\r\n").await?;
    }
    Ok(socket)
}
