//! Finds the Kafka clients that keep creating idempotent producers, and decides when each gets its next producer id.
//!
//! A client is one `client.id` of a user on one host. Digits do not count, since Java numbers its producers.

use std::collections::BTreeMap;

use holdfast_machines::queue::Producers;
use holdfast_machines::time::{Duration, Instant};

use crate::clients::connections::client_activity::ClientKey;

/// Producers count for one to two periods. An idle one takes its memory for at least one.
const PERIOD: Duration = Duration::from_secs(16 * 60);
/// Beyond this, the host that has created least is forgotten.
const MAX_HOSTS: usize = 1_000;
/// Of one host. Its further ids count as one client, so that a leak with random ids is found too.
const MAX_IDS: usize = 16;
const MAX_ID_CHARS: usize = 64;
/// So many producers of an application that starts are not delayed.
const BURST: u32 = 10;

pub(super) struct ClientName {
    host: ClientKey,
    id: String,
}

impl ClientName {
    pub(super) fn new(host: ClientKey, client_id: &str) -> Self {
        Self { host, id: client_id.chars().filter(|it| !it.is_ascii_digit()).take(MAX_ID_CHARS).collect() }
    }
}

#[derive(Default)]
struct Client {
    /// The producers that have begun to write, in this period and in the one before.
    now: u64,
    before: u64,
    /// When the ids that it has got would be paid for, one interval each.
    paid_at: Instant,
}

#[derive(Default)]
struct Host {
    named: BTreeMap<String, Client>,
    others: Client,
    /// Of all its clients, in both periods.
    producers: u64,
}

#[derive(Default)]
pub(super) struct LeakingClients {
    hosts: BTreeMap<ClientKey, Host>,
    period_ends: Instant,
}

/// The interval at which a client fills an eighth of the memory for producers before its first ones are forgotten.
pub(super) fn safe_interval(limit_bytes: u64) -> Duration {
    let producers = u32::try_from(limit_bytes / 8 / Producers::BYTES_OF_ONE).unwrap_or(u32::MAX);
    (PERIOD / producers.max(1)).min(Duration::from_secs(1))
}

impl LeakingClients {
    fn host(&mut self, key: &ClientKey) -> &mut Host {
        if self.hosts.len() >= MAX_HOSTS
            && !self.hosts.contains_key(key)
            && let Some(least) = self.hosts.iter().min_by_key(|(_, host)| host.producers).map(|(key, _)| key.clone())
        {
            self.hosts.remove(&least);
        }
        self.hosts.entry(key.clone()).or_default()
    }

    fn client(&mut self, name: &ClientName) -> &mut Client {
        let host = self.host(&name.host);
        match host.named.len() < MAX_IDS || host.named.contains_key(&name.id) {
            true => host.named.entry(name.id.clone()).or_default(),
            false => &mut host.others,
        }
    }

    /// Called when a producer begins to take memory.
    pub(super) fn count(&mut self, name: &ClientName) {
        self.client(name).now += 1;
        self.host(&name.host).producers += 1;
    }

    pub(super) fn is_leaking(&self, name: &ClientName, limit_bytes: u64) -> bool {
        let many = (limit_bytes / 64 / Producers::BYTES_OF_ONE).clamp(BURST.into(), 500);
        let Some(host) = self.hosts.get(&name.host) else { return false };
        let client = host.named.get(&name.id).or((host.named.len() >= MAX_IDS).then_some(&host.others));
        client.is_some_and(|client| client.now + client.before >= many)
    }

    /// Books the time at which the client gets a producer id, unless that is later than `latest`.
    pub(super) fn book(
        &mut self,
        name: &ClientName,
        interval: Duration,
        now: Instant,
        latest: Instant,
    ) -> Option<Instant> {
        let client = self.client(name);
        let paid_at = client.paid_at.max(now) + interval;
        let at = now + paid_at.since(now).saturating_sub(interval * BURST);
        (at <= latest).then(|| {
            client.paid_at = paid_at;
            at
        })
    }

    pub(super) fn tick(&mut self, now: Instant) {
        if now < self.period_ends {
            return;
        }
        self.period_ends = now + PERIOD;
        self.hosts.retain(|_, host| {
            host.producers = 0;
            for client in host.named.values_mut().chain([&mut host.others]) {
                client.before = std::mem::take(&mut client.now);
                host.producers += client.before;
            }
            host.named.retain(|_, client| client.before > 0);
            host.producers > 0
        });
    }
}
