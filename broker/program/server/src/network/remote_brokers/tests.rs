//! Connections to servers that the tests open on loopback.

use std::path::Path;

use tempfile::TempDir;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::monitoring::metrics::NodeMetrics;
use crate::security::local_ca::LocalCa;
use crate::security::tls::Certificates;
use crate::threads::event_loop_inbox::Lanes;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The core, a server, and the Secrets `up` (the server's CA, a client's certificate, a password) and `other`.
struct Bench {
    remotes: Remotes,
    lanes: Lanes,
    server: TcpListener,
    id: RemoteId,
    secrets: TempDir,
}

impl Bench {
    async fn new() -> Self {
        Self::with_capacity(10, 0).await
    }

    async fn with_capacity(spare: usize, of_clients: usize) -> Self {
        let (server, secrets) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), tempfile::tempdir().unwrap());
        for secret in ["up", "other"] {
            LocalCa::load_or_create(&secrets.path().join(secret)).unwrap().issue("client", &["client"]).unwrap();
        }
        std::fs::write(secrets.path().join("up/password"), "s3cret \r\n").unwrap();
        let guard = Guard {
            allow: vec![server.local_addr().unwrap().to_string().parse().unwrap()],
            secrets_path: secrets.path().display().to_string(),
            secret_names: vec!["up".into(), "other".into()],
            ..Guard::default()
        };
        let (inbox, lanes) = Inbox::new();
        let clients = Clients::new(inbox.clone(), NodeMetrics::new(), of_clients);
        let remotes = Remotes::new(Arc::new(guard), inbox, clients, spare, Handle::current());
        Self { remotes, lanes, server, id: RemoteId(0), secrets }
    }

    /// `uri` has `PORT` in place of the server's port.
    fn dial(&mut self, uri: &str) {
        self.id.0 += 1;
        let uri = Uri::parse(&uri.replace("PORT", &self.server.local_addr().unwrap().port().to_string())).unwrap();
        self.remotes.carry_out(RemoteCommand::Dial { id: self.id, uri: uri.into(), role: AuthorRole::Administrator });
    }

    async fn connected(&mut self) -> TcpStream {
        self.dial("amqp://127.0.0.1:PORT");
        assert!(matches!(self.next_event().await, RemoteEvent::Connected { password: None, .. }));
        self.accept().await
    }

    async fn accept(&self) -> TcpStream {
        timeout(TIMEOUT, self.server.accept()).await.unwrap().unwrap().0
    }

    fn send(&mut self, bytes: impl Into<Bytes>) {
        self.remotes.carry_out(RemoteCommand::Send { id: self.id, bytes: bytes.into() });
        self.remotes.hand_over();
    }

    async fn next_event(&mut self) -> RemoteEvent {
        loop {
            match timeout(TIMEOUT, self.lanes.clients.recv()).await.expect("news in time").unwrap().arrival {
                Arrival::Input(Input::Remote(event)) if event.id() == self.id => return event,
                _ => {}
            }
        }
    }

    /// The first bytes of the server, or why the connection has ended before them.
    async fn outcome(&mut self) -> String {
        loop {
            match self.next_event().await {
                RemoteEvent::Bytes { bytes, .. } => return String::from_utf8_lossy(&bytes).into(),
                RemoteEvent::Closed { problem, .. } => return format!("{}; {}", problem.cause, problem.advice),
                _ => {}
            }
        }
    }
}

fn acceptor(ca_dir: &Path, wants_certificate: bool) -> TlsAcceptor {
    let files = LocalCa::load_or_create(ca_dir).unwrap().issue("server", &["127.0.0.1", "mq.test"]).unwrap();
    let certificates = Certificates::load(&files).unwrap();
    let config =
        if wants_certificate { certificates.server_for_members(None) } else { certificates.server_for_clients() };
    config.unwrap().into()
}

#[tokio::test]
async fn bytes_pass_both_ways_and_a_close_sends_the_last_ones() {
    let mut bench = Bench::new().await;
    bench.dial("amqp://user@localhost:PORT?password_file=up/password");
    let RemoteEvent::Connected { password, .. } = bench.next_event().await else { panic!("it connects") };
    assert_eq!(password.unwrap().0, b"s3cret ");
    let mut server = bench.accept().await;
    bench.send("ping");
    assert!(matches!(bench.next_event().await, RemoteEvent::Written { total: 4, .. }));
    server.write_all(b"pong").await.unwrap();
    assert_eq!(bench.outcome().await, "pong");

    bench.remotes.carry_out(RemoteCommand::Send { id: bench.id, bytes: ", bye".into() });
    bench.remotes.carry_out(RemoteCommand::Close { id: bench.id });
    bench.remotes.hand_over();
    let mut got = String::new();
    timeout(TIMEOUT, server.read_to_string(&mut got)).await.unwrap().unwrap();
    assert_eq!(got, "ping, bye");
    assert!(bench.lanes.clients.try_recv().is_err() && bench.remotes.open.is_empty());
}

#[tokio::test]
async fn tls_works_or_says_what_to_do() {
    let mut bench = Bench::new().await;
    let up = bench.secrets.path().join("up");
    let both = ["client.key", "client.crt"].map(|name| std::fs::read(up.join(name)).unwrap()).concat();
    std::fs::write(up.join("both"), both).unwrap();
    let by_path = format!("cacertfile={}/ca.crt", up.display());
    for (wants_certificate, options, expected) in [
        (false, "cacertfile=up/ca.crt", "hello"),
        (false, &by_path, "hello"),
        (false, "cacertfile=up/ca.crt&server_name_indication=mq.test", "hello"),
        (false, "verify=verify_none", "hello"),
        (false, "", "is not signed by a CA that the link trusts; put the CA certificate into a Secret"),
        (false, "cacertfile=other/ca.crt", "is not signed by a CA that the link trusts"),
        (false, "cacertfile=up/ca.crt&server_name_indication=else.test", "is for other names; use one of"),
        (true, "cacertfile=up/ca.crt&certfile=up/client.crt&keyfile=up/client.key", "hello"),
        (true, "cacertfile=up/ca.crt&certfile=up/both", "hello"),
        (true, "cacertfile=up/ca.crt", "wants a client certificate; name one in the URI"),
        (true, "cacertfile=up/ca.crt&certfile=other/client.crt&keyfile=other/client.key", "has refused the TLS"),
    ] {
        bench.dial(&format!("amqps://127.0.0.1:PORT?{options}"));
        let accepted = acceptor(&up, wants_certificate).accept(bench.accept().await).into_fallible().await;
        let _open: Box<dyn Socket> = match accepted {
            Ok(mut server) => {
                server.write_all(b"hello").await.and(server.flush().await).unwrap();
                Box::new(server)
            }
            Err((_, server)) => Box::new(server),
        };
        let outcome = bench.outcome().await;
        assert!(outcome.contains(expected), "{options}: {outcome}");
    }
}

#[tokio::test]
async fn a_self_signed_certificate_is_trusted_if_it_is_the_cacertfile() {
    let mut bench = Bench::new().await;
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let pair = rcgen::KeyPair::generate().unwrap();
    let certificate = params.self_signed(&pair).unwrap();
    std::fs::write(bench.secrets.path().join("up/self.crt"), certificate.pem()).unwrap();
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(pair.serialize_der().into());
    let config = rustls::ServerConfig::builder_with_provider(crate::security::tls::provider());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let acceptor = TlsAcceptor::from(Arc::new(config.with_single_cert(vec![certificate.der().clone()], key).unwrap()));
    for (file, is_trusted) in [("up/self.crt", true), ("up/ca.crt", false)] {
        bench.dial(&format!("amqps://127.0.0.1:PORT?cacertfile={file}"));
        assert_eq!(acceptor.accept(bench.accept().await).await.is_ok(), is_trusted, "{file}");
    }
}

#[tokio::test]
async fn verify_none_accepts_a_version_1_certificate_and_the_handshake_follows_the_options() {
    use rustls::ProtocolVersion::{TLSv1_2, TLSv1_3};
    let made = rcgen::generate_simple_self_signed(["mq.test".to_owned()]).unwrap();
    let mut certificate = made.cert.der().to_vec();
    let version_3 = certificate.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
    certificate[version_3 + 4] = 0;
    let provider = crate::security::tls::provider();
    let key = provider.key_provider.load_private_key(made.signing_key.serialize_der().try_into().unwrap()).unwrap();
    let own = rustls::sign::SingleCertAndKey::from(rustls::sign::CertifiedKey::new(vec![certificate.into()], key));
    let config = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config.with_no_client_auth().with_cert_resolver(Arc::new(own))));
    let mut bench = Bench::new().await;
    for (option, version, name) in
        [("versions=tlsv1.2", TLSv1_2, Some("localhost")), ("server_name_indication=disable", TLSv1_3, None)]
    {
        bench.dial(&format!("amqps://localhost:PORT?verify=verify_none&{option}"));
        let (_, server) = acceptor.accept(bench.accept().await).await.expect(option).into_inner();
        assert_eq!((server.protocol_version(), server.server_name()), (Some(version), name));
    }
}

#[tokio::test]
async fn a_file_that_is_unfit_is_named_and_not_quoted() {
    let mut bench = Bench::new().await;
    let up = bench.secrets.path().join("up");
    std::fs::write(up.join("empty"), "\n").unwrap();
    std::fs::write(up.join("large"), vec![b'x'; (1 << 20) + 1]).unwrap();
    std::fs::write(up.join("broken"), "-----BEGIN s3cret\n").unwrap();
    for (options, expected) in [
        ("password_file=up/absent", "cannot read password_file=up/absent: No such file"),
        ("password_file=up/empty", "password_file=up/empty is empty"),
        ("cacertfile=up/large", "cannot read cacertfile=up/large: it is larger than 1 MiB"),
        ("cacertfile=up/password", "cacertfile=up/password holds no certificate"),
        ("cacertfile=up/broken", "cacertfile=up/broken holds no certificate"),
        ("certfile=up/client.crt", "certfile=up/client.crt holds no private key; name the key with keyfile"),
        ("certfile=up/client.crt&keyfile=other/client.key", "certfile=up/client.crt cannot be used with its key"),
    ] {
        bench.dial(&format!("amqps://127.0.0.1:PORT?{options}"));
        let outcome = bench.outcome().await;
        assert!(outcome.contains(expected) && !outcome.contains("s3cret"), "{options}: {outcome}");
    }
}

#[tokio::test]
async fn a_server_that_is_not_tls_or_is_silent_or_hangs_up_is_reported() {
    let mut bench = Bench::new().await;
    bench.dial("amqps://127.0.0.1:PORT");
    let mut server = bench.accept().await;
    server.write_all(b"HTTP/1.1 400 inner secret\r\n\r\n").await.unwrap();
    let outcome = bench.outcome().await;
    assert!(outcome.contains("does not speak TLS; check that") && !outcome.contains("HTTP"), "{outcome}");

    drop(bench.connected().await);
    assert!(bench.outcome().await.contains("has closed the connection"));

    bench.dial("amqps://127.0.0.1:PORT?connection_timeout=100");
    assert!(bench.outcome().await.contains("timed out"));
}

#[tokio::test]
async fn a_server_that_does_not_read_is_cut() {
    let mut bench = Bench::new().await;
    bench.remotes.max_queued_bytes = 1 << 20;
    let _server = bench.connected().await;
    let piece = Bytes::from(vec![0; 1 << 20]);
    (0..100).for_each(|_| bench.send(piece.clone()));
    assert_eq!(bench.remotes.open[&bench.id].out.queued(), 2 << 20);
    assert!(bench.outcome().await.contains("does not read what it is sent"));
}

#[tokio::test]
async fn a_paused_connection_is_not_read_until_it_resumes() {
    let mut bench = Bench::new().await;
    bench.dial("amqp://127.0.0.1:PORT");
    bench.remotes.carry_out(RemoteCommand::Pause { id: bench.id, paused: true });
    let mut server = bench.accept().await;
    server.write_all(b"later").await.unwrap();
    assert!(matches!(bench.next_event().await, RemoteEvent::Connected { .. }));
    for total in 1..=3 {
        bench.send("x");
        server.read_u8().await.unwrap();
        assert!(matches!(bench.next_event().await, RemoteEvent::Written { total: written, .. } if written == total));
    }
    bench.remotes.carry_out(RemoteCommand::Pause { id: bench.id, paused: false });
    assert_eq!(bench.outcome().await, "later");
}

#[tokio::test]
async fn connections_take_spare_descriptors_and_then_those_of_clients() {
    let mut bench = Bench::with_capacity(1, 1).await;
    let _open = (bench.connected().await, bench.connected().await);
    bench.dial("amqp://127.0.0.1:PORT");
    assert!(bench.outcome().await.contains("no file descriptor left"));
}
