//! Test clusters that links can connect to each other. Region 1 has the host name `r1`, which leads to its first living
//! member, and `m2.r1` leads to one member. The clusters' ids are `r0`, `r1` and so on.
//!
//! A client waits for its answers in its own cluster. Bytes pass between regions only in [`Regions::run`] and
//! [`Regions::wait`].

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Index, IndexMut};

use bytes::Bytes;
use holdfast_engine::admin::AdminReply;
use holdfast_engine::{Input, RemoteCommand, RemoteEvent, RemoteId};
use holdfast_machines::time::Duration;
use holdfast_shovel::egress_guard::AuthorRole;
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::Uri;

use super::{Client, Cluster};

const STEP: Duration = Duration::from_millis(10);

/// The region and the member that have dialled a connection, and their id of it.
type Near = (usize, usize, RemoteId);

struct Connection {
    region: usize,
    far: Client,
    unsent: VecDeque<Bytes>,
    written: u64,
    is_paused: bool,
    is_closed: bool,
}

pub struct Regions {
    clusters: Vec<Cluster>,
    connections: BTreeMap<Near, Connection>,
    cuts: Vec<(usize, usize)>,
    /// `(from, to)`: bytes in this direction wait, on connections that either region has dialled.
    pub stalled: Vec<(usize, usize)>,
    /// Every dial: its region and member, URI and standing.
    pub dials: Vec<(usize, usize, Uri, AuthorRole)>,
}

impl Index<usize> for Regions {
    type Output = Cluster;

    fn index(&self, region: usize) -> &Cluster {
        &self.clusters[region]
    }
}

impl IndexMut<usize> for Regions {
    fn index_mut(&mut self, region: usize) -> &mut Cluster {
        &mut self.clusters[region]
    }
}

fn closed(id: RemoteId, cause: &str) -> Input {
    Input::Remote(RemoteEvent::Closed { id, problem: Problem { cause: cause.into(), advice: "mend it".into() } })
}

impl Regions {
    /// Ready clusters with so many members.
    pub fn ready(sizes: &[usize]) -> Regions {
        Regions::bootstrapped(sizes.iter().map(|size| Cluster::blank(*size)).collect())
    }

    /// Bootstraps blank clusters.
    pub fn bootstrapped(mut clusters: Vec<Cluster>) -> Regions {
        for (region, cluster) in clusters.iter_mut().enumerate() {
            assert_eq!(cluster.bootstrap(&format!("r{region}")), Ok(AdminReply::Done));
            cluster.wait("all members are ready", |it| (0..it.size()).all(|at| it.member(at).ready()));
        }
        Regions::of(clusters)
    }

    pub fn of(clusters: Vec<Cluster>) -> Regions {
        Regions { clusters, connections: BTreeMap::new(), cuts: Vec::new(), stalled: Vec::new(), dials: Vec::new() }
    }

    /// The URI with which `guest` reaches a region.
    pub fn uri(region: usize) -> String {
        format!("amqp://guest:guest@r{region}")
    }

    /// Breaks the connections between two regions, with the bytes on their way, and refuses new ones.
    pub fn cut(&mut self, one: usize, other: usize) {
        self.cuts.extend([(one, other), (other, one)]);
        self.carry();
    }

    /// Ends all cuts and stalls.
    pub fn repair(&mut self) {
        self.cuts.clear();
        self.stalled.clear();
    }

    pub fn open_connections(&self) -> usize {
        self.connections.len()
    }

    pub fn run(&mut self, time: Duration) {
        let begin = self.clusters.iter().map(|cluster| cluster.now).max().expect("a region");
        let mut now = begin;
        loop {
            self.clusters.iter_mut().for_each(|cluster| cluster.run(now.since(cluster.now)));
            while self.carry() {
                self.clusters.iter_mut().for_each(Cluster::settle);
            }
            if now >= begin + time {
                return;
            }
            now = now + STEP;
        }
    }

    /// Lets time pass until a condition holds, which is looked at every 50 ms; panics after 60 s.
    pub fn wait(&mut self, what: &str, mut done: impl FnMut(&mut Regions) -> bool) {
        for _ in 0..1_200 {
            if done(self) {
                return;
            }
            self.run(5 * STEP);
        }
        panic!("{what}: not within 60 s; events: {:#?}", self.clusters.iter().map(|it| &it.events).collect::<Vec<_>>());
    }

    /// Passes on all that can pass now. Returns true if there was anything.
    fn carry(&mut self) -> bool {
        let mut killed = Vec::new();
        for (region, cluster) in self.clusters.iter_mut().enumerate() {
            killed.extend(cluster.killed.drain(..).map(|at| (region, at)));
        }
        let is_broken = |&(region, at, _): &Near, it: &mut Connection| {
            killed.contains(&(region, at))
                || killed.contains(&(it.region, it.far.at))
                || self.cuts.contains(&(region, it.region))
        };
        let broken: Vec<_> = self.connections.extract_if(.., is_broken).collect();
        let mut any = !broken.is_empty();
        for ((region, at, id), Connection { region: other, far, .. }) in broken {
            self[other].input(far.at, Input::ClientClosed { conn: far.conn });
            if !killed.contains(&(region, at)) {
                self[region].input(at, closed(id, "the connection was reset"));
            }
        }
        for region in 0..self.clusters.len() {
            for (at, order) in std::mem::take(&mut self[region].remote_orders) {
                any = true;
                self.carry_out(region, at, order);
            }
        }
        self.connections.keys().copied().collect::<Vec<_>>().into_iter().fold(any, |any, near| any | self.pass(near))
    }

    fn carry_out(&mut self, region: usize, at: usize, order: RemoteCommand) {
        let (RemoteCommand::Dial { id, .. }
        | RemoteCommand::Send { id, .. }
        | RemoteCommand::Pause { id, .. }
        | RemoteCommand::Close { id }) = order;
        match (order, self.connections.get_mut(&(region, at, id))) {
            (RemoteCommand::Dial { uri, role, .. }, _) => self.dial((region, at, id), *uri, role),
            (RemoteCommand::Send { bytes, .. }, Some(connection)) => connection.unsent.push_back(bytes),
            (RemoteCommand::Pause { paused, .. }, Some(connection)) => connection.is_paused = paused,
            (RemoteCommand::Close { .. }, Some(connection)) => connection.is_closed = true,
            (_, None) => {}
        }
    }

    fn dial(&mut self, (region, at, id): Near, uri: Uri, role: AuthorRole) {
        let host = uri.host.clone().expect("only remote ends are dialled");
        self.dials.push((region, at, uri, role));
        let members =
            self.clusters.iter().enumerate().flat_map(|(other, it)| (0..it.size()).map(move |to| (other, to)));
        let named = members.filter(|(other, to)| [format!("r{other}"), format!("m{to}.r{other}")].contains(&host));
        let found = { named }.find(|(other, to)| self[*other].is_alive(*to) && !self.cuts.contains(&(region, *other)));
        let Some((other, to)) = found else { return self[region].input(at, closed(id, "the connection was refused")) };
        let far = self[other].connect(to);
        let connection =
            Connection { region: other, far, unsent: VecDeque::new(), written: 0, is_paused: false, is_closed: false };
        self.connections.insert((region, at, id), connection);
        self[region].input(at, Input::Remote(RemoteEvent::Connected { id, password: None }));
    }

    /// Passes the bytes of one connection in both directions, or its end. Returns true if there was anything.
    fn pass(&mut self, near: Near) -> bool {
        let ((region, at, id), Self { clusters, connections, stalled, .. }) = (near, self);
        let it = connections.get_mut(&near).expect("open");
        let (cluster, end) = (&mut clusters[it.region], (it.far.at, it.far.conn));
        let (mut events, can_send) = (Vec::new(), !stalled.contains(&(region, it.region)));
        if can_send && !it.unsent.is_empty() && !cluster.paused.contains(&end) {
            for bytes in it.unsent.drain(..) {
                it.written += bytes.len() as u64;
                it.far.send_bytes(cluster, bytes);
            }
            events.push(Input::Remote(RemoteEvent::Written { id, total: it.written }));
        } else if can_send && it.is_closed {
            cluster.input(end.0, Input::ClientClosed { conn: end.1 });
            return connections.remove(&near).is_some();
        }
        if !it.is_paused && !stalled.contains(&(it.region, region)) {
            let pieces = cluster.to_clients.remove(&end).unwrap_or_default();
            events.extend(pieces.into_iter().map(|bytes| Input::Remote(RemoteEvent::Bytes { id, bytes })));
            if it.far.is_closed(cluster) {
                events.push(closed(id, "the other broker has closed the connection"));
                connections.remove(&near);
            }
        }
        let any = !events.is_empty();
        events.into_iter().for_each(|input| clusters[region].input(at, input));
        any
    }
}
