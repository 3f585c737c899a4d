//! One of the two connections between two members stops carrying data, behind a proxy that keeps it open.

use std::net::SocketAddr;

use http::Method;
use lapin::options::{ConfirmSelectOptions, QueueDeclareOptions};
use lapin::types::FieldTable;
use lapin::{Connection, ConnectionProperties};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::cluster_fixture::{TIMEOUT, eventually};
use crate::member_fixture::{QUEUE, send};
use crate::new_member_fixture::NewMembers;

/// Forwards connections to `to`. Those that are open hang when `hang` is sent to. Each working one is a receiver.
async fn proxy(listener: TcpListener, to: SocketAddr, hang: watch::Sender<()>) {
    while let Ok((mut near, _)) = listener.accept().await {
        let Ok(mut far) = TcpStream::connect(to).await else { continue };
        let mut hangs = hang.subscribe();
        tokio::spawn(async move {
            tokio::select! {
                _ = tokio::io::copy_bidirectional(&mut near, &mut far) => return,
                _ = hangs.changed() => {}
            }
            drop(hangs);
            std::future::pending::<()>().await;
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_peer_connection_is_replaced_and_publishes_are_confirmed() {
    let mut listeners = Vec::new();
    for _ in 0..2 {
        listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
    }
    let mut proxies = Vec::new();
    let mut members = NewMembers::prepare_with("silent", 2, |config| {
        let (listener, hang) = (listeners.pop().unwrap(), watch::Sender::new(()));
        let own = std::mem::replace(&mut config.advertise.peer, listener.local_addr().unwrap().to_string());
        tokio::spawn(proxy(listener, own.parse().unwrap(), hang.clone()));
        proxies.push(hang);
    });
    (0..2).for_each(|member| members.start(member));
    members.answers(0).await;
    let user = json!({ "name": "guest", "password": "guest" });
    let body = json!({ "clusterId": "silent", "members": members.listed(), "user": user });
    members.call(0, Method::POST, "/v1/bootstrap", Some(&body)).await.unwrap();
    members.ready(2).await;
    let connection = Connection::connect(&members.uri(1), ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    let mut arguments = FieldTable::default();
    arguments.insert("x-quorum-initial-group-size".into(), 2.into());
    channel.queue_declare(QUEUE.into(), QueueDeclareOptions::durable(), arguments).await.unwrap();
    for hang in proxies {
        hang.send(()).unwrap();
        hang.closed().await;
        let confirm = timeout(TIMEOUT, send(&channel, QUEUE, "1").await).await;
        assert!(confirm.expect("a confirm in time").unwrap().is_ack());
        eventually("a new connection", || async { (!hang.is_closed()).then_some(()) }).await;
    }
}
