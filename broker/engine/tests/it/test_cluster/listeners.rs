//! Clients of the listeners for other protocols.

use holdfast_engine::{Address, Input, Listener, ListenerClient, OfflineRules, Protocol};

use super::{Client, Cluster};

pub fn connect(cluster: &mut Cluster, at: usize, protocol: Protocol) -> Client {
    connect_under(cluster, at, protocol, OfflineRules::default())
}

pub fn connect_under(cluster: &mut Cluster, at: usize, protocol: Protocol, offline: OfflineRules) -> Client {
    connect_to(cluster, at, protocol, offline, "guest")
}

/// A client without credentials is this user.
pub fn connect_as(cluster: &mut Cluster, at: usize, protocol: Protocol, user: &str) -> Client {
    connect_to(cluster, at, protocol, OfflineRules::default(), user)
}

fn connect_to(cluster: &mut Cluster, at: usize, protocol: Protocol, offline: OfflineRules, user: &str) -> Client {
    let listener = Listener {
        protocol,
        default_vhost: "/".into(),
        anonymous_user: Some(user.into()),
        anonymous_password: None,
        allowed_origins: Vec::new(),
        client_id_rule: None,
        sasl: None,
        max_session_expiry_s: 999,
        max_clean_session_bytes: 64 << 20,
        offline,
    };
    let address = Address { host: "test".into(), port: 1 };
    cluster.connect_with(at, |conn, peer| {
        let client = ListenerClient { peer, tls_subject: None, plain_port: true, listener: listener.into(), address };
        Input::ListenerConnected { conn, client: client.into() }
    })
}
