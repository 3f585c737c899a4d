//! The operating system's DNS resolver and TCP sockets, for connections to remote brokers.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::TcpStream;
use tokio::sync::watch;

use super::dial::{LookupError, Network, Socket};
use crate::network::listen::tune;

/// Names that are looked up at one time.
const MAX_LOOKUPS: usize = 64;

type Lookup = watch::Receiver<Option<Result<Vec<IpAddr>, LookupError>>>;

/// A lookup blocks and cannot be cancelled. Each therefore has a thread of its own, and all links that ask for the same
/// name meanwhile share it: a name without answers holds up neither other names nor the checks of passwords.
#[derive(Default)]
pub(super) struct SystemNetwork {
    lookups: Arc<Mutex<HashMap<String, Lookup>>>,
}

impl SystemNetwork {
    fn look_up(&self, name: &str) -> Result<Lookup, LookupError> {
        let mut lookups = self.lookups.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(answer) = lookups.get(name) {
            return Ok(answer.clone());
        }
        if lookups.len() >= MAX_LOOKUPS {
            return Err(LookupError::Busy { waiting: MAX_LOOKUPS });
        }
        let ((tell, answer), all, asked) = (watch::channel(None), self.lookups.clone(), name.to_owned());
        let work = move || {
            let found = (asked.as_str(), 0).to_socket_addrs().map_err(|error| LookupError::System(error.into()));
            all.lock().unwrap_or_else(PoisonError::into_inner).remove(&asked);
            tell.send_replace(Some(found.map(|addresses| addresses.map(|address| address.ip()).collect())));
        };
        std::thread::Builder::new().name("resolver".into()).spawn(work).map_err(Arc::new)?;
        lookups.insert(name.to_owned(), answer.clone());
        Ok(answer)
    }
}

impl Network for SystemNetwork {
    async fn resolve(&self, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        let mut answer = self.look_up(name)?;
        let found = answer.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
        found.unwrap_or(Err(LookupError::ResolverGone))
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<Box<dyn Socket>> {
        let stream = TcpStream::connect(address).await?;
        tune(&stream)?;
        Ok(Box::new(stream))
    }
}
