//! The machine's resolver and sockets.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::TcpStream;
use tokio::sync::watch;

use super::dial::{Network, Socket};
use crate::network::listen::tune;

/// Names that are looked up at one time.
const MOST_LOOKUPS: usize = 64;

type Answer = watch::Receiver<Option<Result<Vec<IpAddr>, String>>>;

/// A lookup blocks and cannot be cancelled. Each therefore has a thread of its own, and all links that ask for the same
/// name meanwhile share it: a name without answers holds up neither other names nor the checks of passwords.
#[derive(Default)]
pub(super) struct System {
    lookups: Arc<Mutex<HashMap<String, Answer>>>,
}

impl System {
    fn look_up(&self, name: &str) -> Result<Answer, String> {
        let mut lookups = self.lookups.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(answer) = lookups.get(name) {
            return Ok(answer.clone());
        }
        if lookups.len() >= MOST_LOOKUPS {
            return Err(format!("{MOST_LOOKUPS} other names wait for an answer"));
        }
        let ((tell, answer), all, asked) = (watch::channel(None), self.lookups.clone(), name.to_owned());
        let work = move || {
            let found = (asked.as_str(), 0).to_socket_addrs().map_err(|error| error.to_string());
            all.lock().unwrap_or_else(PoisonError::into_inner).remove(&asked);
            tell.send_replace(Some(found.map(|addresses| addresses.map(|address| address.ip()).collect())));
        };
        std::thread::Builder::new().name("resolver".into()).spawn(work).map_err(|error| error.to_string())?;
        lookups.insert(name.to_owned(), answer.clone());
        Ok(answer)
    }
}

impl Network for System {
    async fn resolve(&self, name: &str) -> Result<Vec<IpAddr>, String> {
        let mut answer = self.look_up(name)?;
        let found = answer.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
        found.unwrap_or_else(|| Err("the resolver has failed".into()))
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<Box<dyn Socket>> {
        let stream = TcpStream::connect(address).await?;
        tune(&stream)?;
        Ok(Box::new(stream))
    }
}
