//! Clients that log in with a certificate, on a listener that has a certificate of its own.

use std::net::SocketAddr;
use std::sync::Arc;

use holdfast_e2e::tcp_proxy::TcpProxy;
use holdfast_server::config::{CertificateLogin, ClientTls, ClientsConfig, Config, Listen, LoginFrom, TlsFiles};
use holdfast_server::security::local_ca::LocalCa;
use holdfast_server::security::tls::Certificates;
use http::Method;
use lapin::options::QueueDeclareOptions;
use lapin::types::FieldTable;
use lapin::{Connection, ConnectionProperties};
use rcgen::{CertificateParams, DistinguishedName, DnType, Issuer, KeyPair};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::json;

use crate::new_member_fixture::{NewMembers, ports};

/// It has no password, but only a token may name it.
const SERVICE_ACCOUNT: &str = "system:serviceaccount:shop:orders";

/// One member whose default user is `guest`, and the CA of its listener and its clients.
struct Broker {
    members: NewMembers,
    amqps: SocketAddr,
    local_ca: LocalCa,
    dir: tempfile::TempDir,
}

impl Broker {
    async fn start(login: Option<CertificateLogin>, login_from: LoginFrom) -> Self {
        let dir = tempfile::tempdir().unwrap();
        // The members' own certificates are of another CA, which clients do not know.
        let local_ca = LocalCa::load_or_create(dir.path()).unwrap();
        let TlsFiles { ca, cert, key } = local_ca.issue("listener", &["localhost"]).unwrap();
        let default_user = login.map(|_| "guest".to_owned());
        let tls = ClientTls { cert, key, ca: Some(ca), login_from, login, default_user };
        let amqps = ports(1)[0];
        let mut members = NewMembers::prepare_with("external", 1, |config: &mut Config| {
            config.clients = Some(ClientsConfig { tls: Some(tls.clone()), ..ClientsConfig::default() });
            config.listeners.amqps = Listen::At(amqps);
        });
        members.start(0);
        members.answers(0).await;
        let user = json!({ "name": "guest", "password": "guest" });
        let body = json!({ "clusterId": "external", "members": members.listed(), "user": user, "defaultReplicationFactor": 1 });
        members.call(0, Method::POST, "/v1/bootstrap", Some(&body)).await.unwrap();
        members.ready(1).await;
        let broker = Self { members, amqps, local_ca, dir };
        broker.add_user("machine", "").await;
        broker.add_user("person", "secret").await;
        broker.add_user(SERVICE_ACCOUNT, "").await;
        broker
    }

    async fn add_user(&self, name: &str, password: &str) {
        let everything = json!({ "vhost": "/", "user": name, "configure": ".*", "write": ".*", "read": ".*" });
        let user = json!({ "name": name, "password": password, "tags": "" });
        let body = json!({ "users": [user], "permissions": [everything] });
        self.members.call(0, Method::POST, "/api/definitions", Some(&body)).await.unwrap();
    }

    /// Logs in over TLS, and declares a queue.
    async fn declare(&self, tls: Arc<ClientConfig>, credentials: &str, query: &str) -> Result<(), lapin::Error> {
        let relay = TcpProxy::start(self.amqps, Some((tls, "localhost".try_into().unwrap()))).unwrap();
        let uri = format!("amqp://{credentials}{}/%2F{query}", relay.address());
        let connection = Connection::connect(&uri, ConnectionProperties::default()).await?;
        let channel = connection.create_channel().await?;
        let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
        channel.queue_declare("mine".into(), options, FieldTable::default()).await.map(drop)
    }

    async fn takes_certificate(&self, files: &TlsFiles) -> bool {
        let tls = Certificates::load(files).unwrap().client().unwrap();
        self.declare(tls, "", "?auth_mechanism=external").await.is_ok()
    }

    /// The users who get in with a certificate that has their name.
    async fn certified_users(&self) -> Vec<&'static str> {
        let mut users = Vec::new();
        for user in ["guest", "machine", "nobody", "person", SERVICE_ACCOUNT] {
            if self.takes_certificate(&self.local_ca.issue(user, &["client"]).unwrap()).await {
                users.push(user);
            }
        }
        users
    }

    async fn takes_password_without_certificate(&self) -> bool {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(self.dir.path().join("ca.crt")).unwrap()).unwrap();
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let tls = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
        self.declare(Arc::new(tls.with_no_client_auth()), "person:secret@", "").await.is_ok()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_logs_in_as_the_user_of_its_certificate() {
    let table: [(_, &[&str], _); 4] = [
        (None, &["machine"], true),
        (Some(CertificateLogin::Off), &[], true),
        (Some(CertificateLogin::Optional), &["machine", "person"], true),
        (Some(CertificateLogin::Required), &["machine", "person"], false),
    ];
    for (login, users, without_certificate) in table {
        let broker = Broker::start(login, LoginFrom::CommonName).await;
        assert_eq!(broker.certified_users().await, users, "{login:?}");
        assert_eq!(broker.takes_password_without_certificate().await, without_certificate, "{login:?}");
        let forger = LocalCa::load_or_create(&broker.dir.path().join("forger")).unwrap();
        let forged = TlsFiles { ca: broker.dir.path().join("ca.crt"), ..forger.issue("machine", &["m"]).unwrap() };
        assert!(!broker.takes_certificate(&forged).await, "another authority has signed it");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_distinguished_name_logs_in_in_its_present_and_its_former_form() {
    let broker = Broker::start(None, LoginFrom::DistinguishedName).await;
    let named = |parts: &[(DnType, &str)]| {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        parts.iter().for_each(|(kind, value)| params.distinguished_name.push(kind.clone(), *value));
        params
    };
    let key = KeyPair::from_pem(&std::fs::read_to_string(broker.dir.path().join("ca.key")).unwrap()).unwrap();
    let issuer = Issuer::new(named(&[(DnType::CommonName, "holdfast-broker dev")]), key);
    for (common_name, user) in [("orders", "CN=orders,O=Shop"), ("bills", "O=Shop,CN=bills")] {
        let files = broker.local_ca.issue(common_name, &["localhost"]).unwrap();
        let key = KeyPair::from_pem(&std::fs::read_to_string(&files.key).unwrap()).unwrap();
        let subject = named(&[(DnType::OrganizationName, "Shop"), (DnType::CommonName, common_name)]);
        std::fs::write(&files.cert, subject.signed_by(&key, &issuer).unwrap().pem()).unwrap();
        assert!(!broker.takes_certificate(&files).await, "there is no such user yet");
        broker.add_user(user, "").await;
        assert!(broker.takes_certificate(&files).await, "{user}");
    }
}
