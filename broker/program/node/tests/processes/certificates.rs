//! Certificates that are replaced while members run, in the way in which Kubernetes updates a mounted Secret.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use holdfast_e2e::ledger::Ledger;
use holdfast_e2e::producers_and_consumers::{
    Consumer, Producer, ProducerConnections, declare_durable_queue, fixed_endpoints, wait_until_drained,
};
use holdfast_e2e::tcp_proxy::{Encryption, TcpProxy};
use holdfast_server::config::{Config, Listen, TlsFiles};
use holdfast_server::security::local_ca::LocalCa;
use holdfast_server::security::tls::Certificates;
use http::Method;
use serde_json::json;

use crate::cluster_fixture::{TIMEOUT, eventually, uri};
use crate::new_member_fixture::{NewMembers, ports};

const QUEUE: &str = "orders";
const CLUSTER: &str = "certified";
const MEMBERS: usize = 3;

/// A mounted Secret. Its files are links through `..data`, which the kubelet switches to a new directory in one step.
struct Mount {
    dir: PathBuf,
    version: u32,
}

impl Mount {
    fn files(&self) -> TlsFiles {
        let file = |name: &str| self.dir.join(name);
        TlsFiles { ca: file("ca.crt"), cert: file("tls.crt"), key: file("tls.key") }
    }

    fn replace(&mut self, bundle: &[u8], leaf: &TlsFiles) {
        self.version += 1;
        let version = format!("..version-{}", self.version);
        std::fs::create_dir_all(self.dir.join(&version)).unwrap();
        let read = |path: &Path| std::fs::read(path).unwrap();
        for (name, bytes) in [("ca.crt", bundle), ("tls.crt", &read(&leaf.cert)), ("tls.key", &read(&leaf.key))] {
            std::fs::write(self.dir.join(&version).join(name), bytes).unwrap();
            if self.version == 1 {
                std::os::unix::fs::symlink(format!("..data/{name}"), self.dir.join(name)).unwrap();
            }
        }
        std::os::unix::fs::symlink(&version, self.dir.join("..data_tmp")).unwrap();
        std::fs::rename(self.dir.join("..data_tmp"), self.dir.join("..data")).unwrap();
    }
}

/// A certificate authority, and the certificates that it has signed.
struct Signed {
    ca: Vec<u8>,
    member: TlsFiles,
    /// The certificate of an administrator who trusts only this CA.
    admin: TlsFiles,
}

impl Signed {
    fn by_new_ca(dir: &Path) -> Self {
        let local_ca = LocalCa::load_or_create(dir).unwrap();
        let member = local_ca.issue("member", &["127.0.0.1", "localhost"]).unwrap();
        Self { ca: std::fs::read(&member.ca).unwrap(), member, admin: local_ca.issue("admin", &["admin"]).unwrap() }
    }
}

/// Three members. Their links to each other and their TLS clients go through relays.
struct World {
    members: NewMembers,
    mounts: Vec<Mount>,
    links: Vec<TcpProxy>,
    clients: Vec<TcpProxy>,
    bundle: PathBuf,
    old: Signed,
    new: Signed,
    _dir: tempfile::TempDir,
}

impl World {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = ["old", "new"].map(|name| Signed::by_new_ca(&dir.path().join(name))).into();
        let bundle = dir.path().join("bundle.crt");
        std::fs::write(&bundle, [old.ca.as_slice(), &new.ca].concat()).unwrap();
        let (mut mounts, mut links, mut clients) = (Vec::new(), Vec::new(), Vec::new());
        let trusting = Certificates::load(&TlsFiles { ca: bundle.clone(), ..old.admin.clone() }).unwrap();
        let mut members = NewMembers::prepare_with(CLUSTER, MEMBERS, |config: &mut Config| {
            let mut mount = Mount { dir: dir.path().join(&config.member.name), version: 0 };
            mount.replace(&old.ca, &old.member);
            config.tls = mount.files();
            mounts.push(mount);
            let link = TcpProxy::start(config.advertise.peer.parse().unwrap(), None).unwrap();
            config.advertise.peer = link.address().to_string();
            links.push(link);
            let amqps = ports(1)[0];
            config.listeners.amqps = Listen::At(amqps);
            let tls: Encryption = (trusting.client().unwrap(), "localhost".try_into().unwrap());
            clients.push(TcpProxy::start(amqps, Some(tls)).unwrap());
        });
        members.tls = old.admin.clone();
        for member in 0..MEMBERS {
            members.start(member);
            members.answers(member).await;
        }
        let user = json!({ "name": "guest", "password": "guest" });
        let body =
            json!({ "clusterId": CLUSTER, "members": members.listed(), "user": user, "defaultReplicationFactor": 3 });
        members.call(0, Method::POST, "/v1/bootstrap", Some(&body)).await.unwrap();
        members.ready(MEMBERS).await;
        Self { members, mounts, links, clients, bundle, old, new, _dir: dir }
    }

    /// Waits until every member's admin API accepts a caller with these certificates.
    async fn all_accept(&mut self, caller: TlsFiles) {
        self.members.tls = caller;
        for member in 0..MEMBERS {
            self.members.answers(member).await;
        }
    }

    /// Replaces the CA in three steps: members first trust both CAs, then use certificates of the new
    /// one, and then trust only the new one.
    async fn rotate(&mut self) {
        let both = std::fs::read(&self.bundle).unwrap();
        println!("members trust both authorities");
        self.mounts.iter_mut().for_each(|mount| mount.replace(&both, &self.old.member));
        self.all_accept(TlsFiles { ca: self.bundle.clone(), ..self.new.admin.clone() }).await;
        println!("members show certificates of the new one");
        self.mounts.iter_mut().for_each(|mount| mount.replace(&both, &self.new.member));
        self.all_accept(self.new.admin.clone()).await;
        println!("members trust the new one only");
        self.mounts.iter_mut().for_each(|mount| mount.replace(&self.new.ca, &self.new.member));
        self.members.tls = TlsFiles { ca: self.new.member.ca.clone(), ..self.old.admin.clone() };
        for member in 0..MEMBERS {
            eventually("a caller with a certificate of the old authority is refused", || async {
                self.members.call(member, Method::GET, "/v1/health", None).await.is_err().then_some(())
            })
            .await;
        }
        self.members.tls = self.new.admin.clone();
    }

    fn connections(&self) -> usize {
        self.clients.iter().map(TcpProxy::opened).sum()
    }
}

async fn confirmed_reaches(ledger: &Ledger, count: u64) {
    eventually(&format!("{count} confirms"), || async { (ledger.confirmed_count() >= count).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_certificate_authority_costs_no_message_or_connection() {
    let mut world = World::start().await;
    let endpoints = fixed_endpoints(world.clients.iter().map(|relay| uri(relay.address())).collect());
    declare_durable_queue(&endpoints, QUEUE, TIMEOUT).await.unwrap();
    let before = world.connections();
    let (ledger, stop) = (Arc::new(Ledger::default()), Arc::new(AtomicBool::new(false)));
    let (published, connections) = (Arc::new(AtomicU64::new(0)), Arc::new(ProducerConnections::default()));
    let clients = (0..MEMBERS).map(|member| {
        let (id, queue) = (member as u32 + 1, QUEUE.to_string());
        let (published, connections) = (published.clone(), connections.clone());
        let (total, rate, body_bytes) = (u64::MAX / 2, 100, 1024);
        let producer = Producer { id, member, queue: queue.clone(), total, rate, body_bytes, published, connections };
        let consumer = Consumer { id, member, queue, prefetch: 100 };
        let deadline = Instant::now() + 4 * TIMEOUT;
        (
            tokio::spawn(producer.run(endpoints.clone(), ledger.clone(), deadline)),
            tokio::spawn(consumer.run(endpoints.clone(), ledger.clone(), stop.clone())),
        )
    });
    let (producers, consumers): (Vec<_>, Vec<_>) = clients.unzip();
    let all = before + 2 * MEMBERS;
    eventually("every client is connected", || async { (world.connections() == all).then_some(()) }).await;
    confirmed_reaches(&ledger, 300).await;

    let began = Instant::now();
    world.rotate().await;
    let gap = ledger.longest_confirm_gap(began, began.elapsed(), &[1, 2, 3]);
    println!("rotated within {:.1} s; longest gap {gap:?}", began.elapsed().as_secs_f64());

    println!("every link between members is cut");
    let linked: Vec<usize> = world.links.iter().map(TcpProxy::opened).collect();
    world.links.iter().for_each(TcpProxy::cut);
    for (relay, before) in world.links.iter().zip(linked) {
        eventually("both others dial again", || async { (relay.opened() >= before + 2).then_some(()) }).await;
    }
    world.members.ready(MEMBERS).await;
    confirmed_reaches(&ledger, ledger.confirmed_count() + 300).await;

    connections.stop_sending();
    for producer in producers {
        producer.await.unwrap().unwrap();
    }
    wait_until_drained(&ledger, TIMEOUT, TIMEOUT).await;
    stop.store(true, Ordering::Relaxed);
    for consumer in consumers {
        tokio::time::timeout(Duration::from_secs(30), consumer).await.expect("a consumer ends").unwrap();
    }
    let verdict = ledger.verdict();
    assert!(verdict.is_clean(), "{verdict:?}, lost {:?}", ledger.some_lost());
    assert_eq!(world.connections(), all, "no client had to connect again");
}
