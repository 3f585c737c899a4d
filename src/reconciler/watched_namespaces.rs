//! Watches resources in the namespaces that the operator is configured for. A Kubernetes watch covers either one
//! namespace or all, so several watches are merged into one stream.

use std::{collections::BTreeSet, fmt, future::ready, time::Duration};

use futures::{
    StreamExt,
    stream::{self, BoxStream, SelectAll},
};
use kube::{
    Api, Resource,
    runtime::watcher::{self, Error, Event, watcher},
};
use serde::de::DeserializeOwned;

/// The pause before a forbidden namespace is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(30);

pub type Events<K> = BoxStream<'static, watcher::Result<Event<K>>>;

/// Without a name, it stands for all namespaces.
#[derive(Clone, Debug, Default)]
pub struct Namespaces(BTreeSet<String>);

impl Namespaces {
    /// From names with commas between them.
    pub fn listed(names: &str) -> Self {
        Self(names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
    }

    pub fn has(&self, namespace: &str) -> bool {
        self.0.is_empty() || self.0.contains(namespace)
    }

    /// What requests must be made for: each name, or None for all namespaces.
    pub fn scopes(&self) -> Vec<Option<&str>> {
        if self.0.is_empty() { vec![None] } else { self.0.iter().map(|name| Some(name.as_str())).collect() }
    }

    /// The events of all scopes, as one watcher would give them. The caller backs off after an error.
    ///
    /// One of several namespaces may have been deleted, and the operator's Role with it. So a forbidden one holds up no
    /// other, and counts as empty until it can be listed.
    pub fn watch<K>(&self, api: impl Fn(Option<&str>) -> Api<K>, config: watcher::Config) -> Events<K>
    where
        K: Resource + Clone + fmt::Debug + DeserializeOwned + Send + 'static,
    {
        let apis = Vec::from_iter(self.scopes().into_iter().map(api));
        match apis.as_slice() {
            [only] => watcher(only.clone(), config).boxed(),
            _ => joined(move || apis.iter().map(|api| watcher(api.clone(), config.clone()).boxed()).collect()),
        }
    }
}

impl fmt::Display for Namespaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.scopes().iter().map(|it| it.unwrap_or("all namespaces"))).join(", "))
    }
}

/// The HTTP status with which the API server has rejected a list or a watch.
pub fn status_of(error: &Error) -> Option<u16> {
    match error {
        Error::InitialListFailed(kube::Error::Api(status))
        | Error::WatchStartFailed(kube::Error::Api(status))
        | Error::WatchFailed(kube::Error::Api(status))
        | Error::WatchError(status) => Some(status.code),
        _ => None,
    }
}

fn joined<K: Send + 'static>(start: impl Fn() -> Vec<Events<K>> + Send + 'static) -> Events<K> {
    let state = Joined { start: Box::new(start), listing: Vec::new(), following: SelectAll::new() };
    stream::unfold(state, |mut state| async { Some((state.next().await?, state)) }).boxed()
}

/// Lists one namespace after the other, and then follows all. If one must be listed again, all are, because readers
/// forget whatever a list lacks.
struct Joined<K> {
    start: Box<dyn Fn() -> Vec<Events<K>> + Send>,
    listing: Vec<Events<K>>,
    following: SelectAll<Events<K>>,
}

impl<K: Send + 'static> Joined<K> {
    async fn next(&mut self) -> Option<watcher::Result<Event<K>>> {
        if self.listing.is_empty() {
            let event = self.following.next().await.unwrap_or(Ok(Event::Init));
            if matches!(event, Ok(Event::Init)) {
                (self.listing, self.following) = ((self.start)(), SelectAll::new());
            }
            return Some(event);
        }
        while let Some(current) = self.listing.last_mut() {
            match current.next().await? {
                Ok(Event::Init) => {}
                Ok(Event::InitDone) => self.following.push(retry_while_forbidden(self.listing.pop()?)),
                Ok(event) => return Some(Ok(event)),
                Err(error) if status_of(&error) == Some(403) => {
                    let listed = retry_while_forbidden(self.listing.pop()?)
                        .filter(|event| ready(!matches!(event, Ok(Event::Init))));
                    self.following.push(listed.map(|event| event.map(|_| Event::Init)).boxed());
                }
                Err(error) => {
                    (self.listing, self.following) = (Vec::new(), SelectAll::new());
                    return Some(Err(error));
                }
            }
        }
        Some(Ok(Event::InitDone))
    }
}

/// Waits while the namespace is forbidden, without an error that would make the caller pause all namespaces.
fn retry_while_forbidden<K: Send + 'static>(events: Events<K>) -> Events<K> {
    let unless_forbidden = |event: watcher::Result<Event<K>>| async move {
        match event {
            Err(error) if status_of(&error) == Some(403) => {
                tracing::warn!(%error, "a namespace is skipped: give the operator its Role there, or remove it from the list");
                tokio::time::sleep(RETRY_AFTER).await;
                None
            }
            event => Some(event),
        }
    };
    events.filter_map(unless_forbidden).boxed()
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use kube::core::Status;

    use super::*;

    /// Brackets are the beginning and the end of a list, and a number is an error.
    fn scripted(script: &'static str) -> Events<&'static str> {
        let events = script.split(' ').map(|word| match (word, word.parse()) {
            (_, Ok(code)) => Err(Error::WatchError(Box::new(Status { code, ..Status::default() }))),
            ("[", _) => Ok(Event::Init),
            ("]", _) => Ok(Event::InitDone),
            _ => Ok(Event::Apply(word)),
        });
        stream::iter(events).chain(stream::pending()).boxed()
    }

    #[tokio::test(start_paused = true)]
    async fn each_list_is_complete_and_a_forbidden_namespace_holds_up_no_other() {
        let table = [
            // the first watchers of two namespaces, and the joined events
            (["[ b ]", "[ a ] later"], "[ a b ] later"),
            (["[ b ] 410 [ lost", "[ a ]"], "[ a b ] 410 [ x y ]"),
            (["[ 500", "[ a ] lost"], "[ a 500 [ x y ]"),
            (["[ b ] later", "[ 403 [ 403 [ 403"], "[ b ] later"),
            (["[ b ] later", "[ 403 [ 403 [ ]"], "[ b ] later [ x y ]"),
            (["[ b ] later", "[ a ] 403 back"], "[ a b ] later back"),
        ];
        for (first, expected) in table {
            let scripts = Mutex::new(vec![["[ y ]", "[ x ]"], first]);
            let events = joined(move || scripts.lock().expect("scripts").pop().expect("a start").map(scripted).into());
            let words = events.take_until(tokio::time::sleep(RETRY_AFTER * 5)).map(|event| match event {
                Ok(Event::Init) => "[".to_owned(),
                Ok(Event::InitDone) => "]".to_owned(),
                Ok(Event::Apply(name) | Event::InitApply(name) | Event::Delete(name)) => name.to_owned(),
                Err(error) => status_of(&error).expect("a status").to_string(),
            });
            assert_eq!(words.collect::<Vec<_>>().await.join(" "), expected);
        }
    }
}
