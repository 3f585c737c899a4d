//! The operator's two Kubernetes API clients: one for watches, and one for all other requests.
//!
//! kube's client retries requests that fail with 429, 503 or 504 for minutes. Only watches should do so. Any other
//! request is sent once. If it fails, the next reconcile pass decides again, a few seconds later. This matters most for
//! evictions: before the operator repeats one, it must ask the brokers again whether the pod may go.

use std::{
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Body as HttpBody;
use kube::{
    Client, Config,
    client::{Body, ClientBuilder},
};
use tower::{BoxError, Service, layer::layer_fn};

/// Time limit for a request. Most admission webhooks answer sooner. Brokers hold the files of a backup for longer, so
/// one slow request does not make a backup fail.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(20);

pub struct Clients {
    pub watches: Client,
    /// Sends each request once, with a time limit.
    pub calls: Client,
}

impl Clients {
    /// `limit` is the time for a request and its complete response.
    pub fn new(config: Config, limit: Duration) -> Result<Self, kube::Error> {
        let mut once = config.clone();
        once.default_retry = false;
        let limited = layer_fn(|inner| TimeoutService { inner, limit });
        Ok(Self {
            watches: Client::try_from(config)?,
            calls: ClientBuilder::try_from(once)?.with_layer(&limited).build(),
        })
    }
}

struct TimeoutService<S> {
    inner: S,
    limit: Duration,
}

impl<S, B> Service<Request<Body>> for TimeoutService<S>
where
    S: Service<Request<Body>, Response = Response<B>, Error = BoxError>,
    S::Future: Send + 'static,
    B: HttpBody<Data = Bytes, Error = BoxError> + Send + 'static,
{
    type Response = Response<Full<Bytes>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (limit, answer) = (self.limit, self.inner.call(request));
        let whole = async move {
            let (parts, body) = answer.await?.into_parts();
            Ok(Response::from_parts(parts, Full::new(body.collect().await?.to_bytes())))
        };
        let late = move |_| Err(format!("the API server has not responded within {} s", limit.as_secs_f32()).into());
        tokio::time::timeout(limit, whole).map(move |answer| answer.unwrap_or_else(late)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use kube::Api;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    /// Starts a server that sends `answer` to each request, or never answers if `answer` is empty. Reports each request
    /// on the returned channel.
    async fn server(answer: &'static str) -> (http::Uri, tokio::sync::mpsc::UnboundedReceiver<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let (asked, requests) = tokio::sync::mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok((mut connection, _)) = listener.accept().await {
                let asked = asked.clone();
                tokio::spawn(async move {
                    let mut request = [0; 4096];
                    while connection.read(&mut request).await.is_ok_and(|read| read > 0) {
                        let _ = asked.send(());
                        let _ = connection.write_all(answer.as_bytes()).await;
                    }
                });
            }
        });
        (format!("http://{address}").parse().expect("a URL"), requests)
    }

    async fn ask(url: http::Uri, limit: Duration) -> kube::Error {
        let clients = Clients::new(Config::new(url), limit).expect("clients");
        Api::<Pod>::namespaced(clients.calls, "shop").get("demo-0-0").await.expect_err("no pod")
    }

    #[tokio::test]
    async fn a_call_refused_with_429_is_not_retried() {
        let refusal = "HTTP/1.1 429 Too Many Requests\r\nretry-after: 0\r\ncontent-length: 0\r\n\r\n";
        let (url, mut requests) = server(refusal).await;
        ask(url, CALL_TIMEOUT).await;
        assert!(requests.recv().await.is_some());
        assert!(requests.try_recv().is_err(), "it was asked again");
    }

    #[tokio::test]
    async fn calls_without_a_complete_answer_time_out() {
        for answer in ["", "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{"] {
            let (url, _requests) = server(answer).await;
            let error = ask(url, Duration::from_millis(100)).await;
            assert!(error.to_string().contains("has not responded within 0.1 s"), "{error}");
        }
    }
}
