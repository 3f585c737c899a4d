//! Dispatches the connections of the Kafka, MQTT, OpenWire and STOMP listeners to the modules that serve them.

use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::external_or_internal::Caller;
use crate::clients::logins::mqtt_identity_rules::LoginOrigin;
use crate::cluster::stop_serving_on_takeover::why_logins_fail;
use crate::io::ConnId;
use crate::io::in_process_clients::{InProcessClient, Purpose};
use crate::io::kafka_background_jobs::{JobOutcome, KafkaJobResult};
use crate::io::listener_settings::{Listener, ListenerClient, Protocol};
use crate::io::protocol_adapter_kind::{AdapterKind, ListenerSettings};
use crate::leaders::topic_compaction::clean;
use crate::member::Member;

pub(super) fn connected(member: &mut Member, conn: ConnId, client: ListenerClient) {
    match client.listener.protocol {
        Protocol::Kafka => member.kafka.connected(conn, client, &mut member.clients, &mut member.cx),
        Protocol::Stomp | Protocol::WebStomp => speaks(member, conn, AdapterKind::Stomp, client),
        Protocol::OpenWire => {
            member.clients.mqtt.memory.expect_jms_producers();
            speaks(member, conn, AdapterKind::OpenWire, client);
            // Only a refusal before the handshake makes `failover:` try its next address at once.
            if let Some(why) = why_logins_fail(&member.cluster, &member.cx) {
                member.clients.connections.close_client(conn, &why, &member.cx);
            }
        }
        Protocol::Mqtt | Protocol::WebMqtt => {
            let limits = holdfast_mqtt::Limits {
                max_expiry_s: client.listener.max_session_expiry_s,
                max_backlog_bytes: client.listener.max_clean_session_bytes,
                offline: client.listener.offline,
            };
            speaks(member, conn, AdapterKind::Mqtt(limits), client)
        }
    }
    close_if_stopping(member, conn);
}

pub(super) fn connected_in_process(member: &mut Member, conn: ConnId, client: InProcessClient) {
    let Member { kafka, clients, cluster, cx, .. } = member;
    if let Purpose::Kafka { vhost } = &client.purpose {
        kafka.connected_in_process(conn, in_process_kafka_client(vhost), cx);
        clients.connections.raw.connect_in_process(conn, client, "Kafka", cluster, cx);
    } else {
        clients.connections.connect_in_process(conn, client, cluster, cx);
    }
    close_if_stopping(member, conn);
}

/// Its listener only selects the virtual host.
fn in_process_kafka_client(vhost: &str) -> ListenerClient {
    let listener = Listener {
        sasl: None,
        protocol: Protocol::Kafka,
        default_vhost: vhost.to_owned(),
        anonymous_user: None,
        anonymous_password: None,
        allowed_origins: Vec::new(),
        max_session_expiry_s: 0,
        max_clean_session_bytes: 0,
        offline: Default::default(),
        client_id_rule: None,
    };
    let peer = InProcessClient::SHOWN_AS.to_owned();
    ListenerClient { peer, tls_subject: None, plain_port: true, listener: listener.into(), address: Default::default() }
}

pub(super) fn close_if_stopping(member: &mut Member, conn: ConnId) {
    if member.stopping() {
        member.clients.connections.close_client(conn, "broker shutting down", &member.cx);
    }
}

fn speaks(
    Member { clients, cluster, cx, .. }: &mut Member,
    conn: ConnId,
    adapter: AdapterKind,
    client: ListenerClient,
) {
    let ListenerClient { peer, tls_subject, plain_port, listener, .. } = client;
    let entrance = ListenerSettings {
        default_vhost: listener.default_vhost.clone(),
        anonymous_user: listener.anonymous_user.clone(),
        anonymous_password: listener.anonymous_password.clone(),
        is_websocket: matches!(listener.protocol, Protocol::WebStomp | Protocol::WebMqtt),
        allowed_origins: listener.allowed_origins.clone(),
    };
    let mut endpoint = Endpoint::new(Caller::Network, peer, plain_port, cx);
    endpoint.login_origin = Some(LoginOrigin::new(listener, tls_subject.as_ref()).into());
    clients.connections.client_connected(conn, endpoint, tls_subject, cluster, cx);
    clients.connections.attach_adapter(conn, adapter, entrance, cx);
}

pub(super) fn kafka_job_done(
    Member { kafka, leaders, cluster, cx, .. }: &mut Member,
    KafkaJobResult(done): KafkaJobResult,
) {
    match done {
        JobOutcome::OfClient { conn, number, work } => kafka.work_done(conn, number, *work),
        JobOutcome::Cleaned(result) => {
            leaders.cleaner.taken(result, cx);
            clean(leaders, cluster, cx);
        }
    }
}
