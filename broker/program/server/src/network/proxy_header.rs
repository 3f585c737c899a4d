//! Parses the PROXY protocol header (versions 1 and 2), with which a load balancer passes on the client's original
//! address.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use ppp::{v1, v2};
use tokio::io::{AsyncRead, AsyncReadExt};

const ARRIVES_WITHIN: Duration = Duration::from_secs(5);
const V1_MAX_BYTES: usize = 107;
/// The last two of these are the length of the rest.
const V2_FIXED_BYTES: usize = 16;

/// Reads the header, and no byte more. `None` if it names no client, as in a health check.
pub(super) async fn client_of(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<SocketAddr>> {
    let reading = async {
        let mut header = vec![0; v1::PROTOCOL_PREFIX.len()];
        stream.read_exact(&mut header).await?;
        if header == v1::PROTOCOL_PREFIX.as_bytes() {
            read_v1(stream, header).await
        } else if v2::PROTOCOL_PREFIX.starts_with(&header) {
            read_v2(stream, header).await
        } else {
            Err(io::Error::other("it has sent something else"))
        }
    };
    tokio::time::timeout(ARRIVES_WITHIN, reading).await?
}

async fn read_v1(stream: &mut (impl AsyncRead + Unpin), mut header: Vec<u8>) -> io::Result<Option<SocketAddr>> {
    while !header.ends_with(b"\r\n") && header.len() < V1_MAX_BYTES {
        header.push(stream.read_u8().await?);
    }
    Ok(match v1::Header::try_from(&header[..]).map_err(io::Error::other)?.addresses {
        v1::Addresses::Tcp4(it) => Some((it.source_address, it.source_port).into()),
        v1::Addresses::Tcp6(it) => Some((it.source_address, it.source_port).into()),
        v1::Addresses::Unknown => None,
    })
}

async fn read_v2(stream: &mut (impl AsyncRead + Unpin), mut header: Vec<u8>) -> io::Result<Option<SocketAddr>> {
    let known = header.len();
    header.resize(V2_FIXED_BYTES, 0);
    stream.read_exact(&mut header[known..]).await?;
    let rest = u16::from_be_bytes([header[V2_FIXED_BYTES - 2], header[V2_FIXED_BYTES - 1]]);
    stream.take(rest.into()).read_to_end(&mut header).await?;
    let header = v2::Header::try_from(&header[..]).map_err(io::Error::other)?;
    Ok(match (header.command, header.addresses) {
        (v2::Command::Proxy, v2::Addresses::IPv4(it)) => Some((it.source_address, it.source_port).into()),
        (v2::Command::Proxy, v2::Addresses::IPv6(it)) => Some((it.source_address, it.source_port).into()),
        _ => None,
    })
}
