//! Adds watches, paginated lists and latency to [`FakeApi`], for tests of the whole operator. Counts the requests.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, channel::mpsc};
use http::{Request, Response};
use http_body_util::StreamBody;
use hyper::body::Frame;
use kube::{Client, client::Body};
use serde_json::{Value, json};

use crate::fake_api_server::{FakeApi, failure};

const LATENCY: Duration = Duration::from_millis(5);

/// What the operator's roles allow with nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum NodeAccess {
    #[default]
    Watch,
    /// The roles of 720532a3.
    Read,
    /// `rbac.clusterFacts: false`.
    Nothing,
}

#[derive(Clone)]
pub struct Server {
    pub api: FakeApi,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub struct State {
    pub node_access: NodeAccess,
    /// Watches stay open, but hold their events back.
    pub is_stalled: bool,
    /// As `GET /path`, without watches.
    pub requests: Vec<String>,
    pub response_bytes: usize,
    /// By the path of the collection.
    watches: Vec<(String, mpsc::UnboundedSender<Bytes>)>,
    /// By path, each object as the watches last showed it.
    shown: BTreeMap<String, Shown>,
    shown_version: (u64, usize),
}

struct Shown {
    version: Value,
    labels: Value,
}

impl Server {
    pub fn new(api: FakeApi) -> Self {
        Self { api, state: Arc::default() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the state")
    }

    pub fn client(&self) -> Client {
        let server = self.clone();
        let serve = move |request| {
            let server = server.clone();
            async move {
                let (body, chunks) = mpsc::unbounded();
                let status = server.respond(request, body).await;
                let frames = chunks.map(|chunk| Ok::<_, Infallible>(Frame::data(chunk)));
                Response::builder().status(status).body(StreamBody::new(frames))
            }
        };
        Client::new(tower::service_fn(serve), "default")
    }

    async fn respond(&self, request: Request<Body>, response: mpsc::UnboundedSender<Bytes>) -> u16 {
        tokio::time::sleep(LATENCY).await;
        let (head, body) = request.into_parts();
        let body = serde_json::from_slice(&body.collect_bytes().await.expect("a body")).unwrap_or_default();
        let (path, query) = (head.uri.path(), head.uri.query().unwrap_or_default());
        let number = |key: &str| query.split('&').find_map(|part| part.strip_prefix(key)?.parse::<usize>().ok());
        let (is_watch, mut state) = (query.contains("watch=true"), self.state());
        let is_allowed = match state.node_access {
            NodeAccess::Watch => true,
            NodeAccess::Read => !is_watch,
            NodeAccess::Nothing => false,
        };
        let (status, document) = match number("limit=") {
            _ if !is_allowed && !path.contains("/namespaces/") => failure(403, "forbidden"),
            _ if is_watch => {
                state.watches.push((path.to_owned(), response));
                return 200;
            }
            Some(limit) => (200, self.page(path, number("continue=").unwrap_or(0), limit)),
            None => self.api.handle(&head.method, path, query, body),
        };
        let text = document.to_string();
        state.requests.push(format!("{} {path}", head.method));
        state.response_bytes += text.len();
        response.unbounded_send(text.into()).expect("the body is not read yet");
        status
    }

    fn page(&self, path: &str, from: usize, limit: usize) -> Value {
        let all = self.api.below(&format!("{path}/"));
        let next = (from + limit < all.len()).then(|| (from + limit).to_string());
        let mut page = json!({ "metadata": { "resourceVersion": "1", "continue": next } });
        page["items"] = all.iter().skip(from).take(limit).filter_map(|path| self.api.get(path)).collect();
        page
    }

    /// Sends the watches what has changed since the last call.
    pub fn send_events(&self) {
        let State { is_stalled, watches, shown, shown_version, .. } = &mut *self.state();
        if *is_stalled || std::mem::replace(shown_version, self.api.version()) == *shown_version {
            return;
        }
        let send = |type_: &str, path: &str, object: &Value| {
            for (_, watch) in watches.iter().filter(|(of, _)| path.rsplit_once('/').is_some_and(|it| it.0 == of)) {
                let _ = watch.unbounded_send(format!("{}\n", json!({ "type": type_, "object": object })).into());
            }
        };
        self.api.with_objects(|objects| {
            for (path, gone) in shown.extract_if(.., |path, _| !objects.contains_key(path)) {
                let name = path.rsplit('/').next();
                let metadata =
                    json!({ "name": name, "namespace": "shop", "labels": gone.labels, "resourceVersion": gone.version });
                send("DELETED", &path, &json!({ "metadata": metadata }));
            }
            for (path, object) in objects {
                let (version, labels) = (&object["metadata"]["resourceVersion"], &object["metadata"]["labels"]);
                if shown.get(path).is_none_or(|known| known.version != *version) {
                    shown.insert(path.clone(), Shown { version: version.clone(), labels: labels.clone() });
                    send("MODIFIED", path, object);
                }
            }
        });
    }
}
