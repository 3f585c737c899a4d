//! A Kafka client without credentials.

use holdfast_engine::{Address, ConnId, Input, Listener, ListenerClient, Protocol};
use holdfast_kafka::supported_apis::{Header, Request, Response};

use super::Cluster;

pub struct KafkaClient(usize, ConnId);

impl KafkaClient {
    pub fn connect(cluster: &mut Cluster, at: usize) -> KafkaClient {
        Self::connect_as(cluster, at, "/", "guest")
    }

    pub fn connect_as(cluster: &mut Cluster, at: usize, vhost: &str, user: &str) -> KafkaClient {
        Self::connect_from(cluster, at, vhost, user, "kafka")
    }

    pub fn connect_from(cluster: &mut Cluster, at: usize, vhost: &str, user: &str, peer: &str) -> KafkaClient {
        cluster.next_conn += 1;
        let (conn, anonymous_user) = (ConnId(cluster.next_conn), Some(user.into()));
        let listener = Listener {
            protocol: Protocol::Kafka,
            default_vhost: vhost.into(),
            anonymous_user,
            anonymous_password: None,
            allowed_origins: Vec::new(),
            client_id_rule: None,
            sasl: None,
            max_session_expiry_s: 0,
            max_clean_session_bytes: 0,
            offline: Default::default(),
        }
        .into();
        let address = Address { host: "test".into(), port: 9092 };
        let client = ListenerClient { peer: peer.into(), tls_subject: None, plain_port: true, listener, address };
        cluster.input(at, Input::ListenerConnected { conn, client: client.into() });
        KafkaClient(at, conn)
    }

    pub fn stop_reading(&self, cluster: &mut Cluster) {
        cluster.stalled.push(self.1);
    }

    pub fn is_closed(&self, cluster: &Cluster) -> bool {
        cluster.closed.contains_key(&(self.0, self.1))
    }

    pub fn has_response(&self, cluster: &Cluster) -> bool {
        cluster.to_clients.contains_key(&(self.0, self.1))
    }

    pub fn send(&self, cluster: &mut Cluster, request: &Request) {
        self.send_bytes(cluster, request.encode(&request.header(1)));
    }

    pub fn send_bytes(&self, cluster: &mut Cluster, bytes: bytes::Bytes) {
        cluster.input(self.0, Input::ClientBytes { conn: self.1, bytes });
    }

    /// `None` if the connection is closed.
    pub fn call(&self, cluster: &mut Cluster, request: &Request) -> Option<Response> {
        self.send(cluster, request);
        self.response(cluster, request)
    }

    pub fn response(&self, cluster: &mut Cluster, request: &Request) -> Option<Response> {
        self.response_to(cluster, &request.header(1))
    }

    pub fn response_to(&self, cluster: &mut Cluster, header: &Header) -> Option<Response> {
        let end = (self.0, self.1);
        cluster.wait("a response", |it| it.to_clients.contains_key(&end) || it.closed.contains_key(&end));
        let frame: Vec<u8> = cluster.to_clients.remove(&end)?.into_iter().flatten().skip(4).collect();
        Some(Response::decode(frame.into(), header).expect("a valid response"))
    }
}
