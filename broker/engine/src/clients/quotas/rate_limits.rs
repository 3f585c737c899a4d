//! Keeps the accounts for the rate limits of virtual hosts and users. Each limit applies to the whole cluster, so this
//! member computes its own share.

use std::collections::BTreeMap;

use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::{MetaMachine, Quotas};
use holdfast_machines::tenant_memory_accounts::Owner;
use holdfast_machines::time::{Duration, Instant};

use super::token_bucket::TokenBucket;
use super::{Warning, broadcast};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::quotas::{Amount, Amounts, QuotaMessage};
use crate::stats::{QuotaUse, Tenant};

/// Reports show the mean of this many seconds.
const MEAN_OF_S: usize = 5;
/// A member that is reachable keeps its part for this long without asking again. It may only be slow.
const HEARD_FOR: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Direction {
    #[default]
    Publish,
    Read,
}

struct Account {
    tenant: Tenant,
    direction: Direction,
    messages: Option<TokenBucket>,
    bytes: Option<TokenBucket>,
    /// What was charged here in the present second, and in those before it.
    seconds: [Amount; 1 + MEAN_OF_S],
    warning: Warning,
}

impl Account {
    fn buckets(&self) -> impl Iterator<Item = (&'static str, &TokenBucket)> {
        let of_bytes = if self.direction == Direction::Read { Quotas::READ_RATE } else { Quotas::BYTE_RATE };
        let named = [(Quotas::MESSAGE_RATE, &self.messages), (of_bytes, &self.bytes)];
        named.into_iter().filter_map(|(name, bucket)| Some((name, bucket.as_ref()?)))
    }

    fn used_lately(&self) -> Amount {
        self.seconds[1..].iter().copied().fold(Amount::default(), Amount::plus)
    }

    fn warn_if_spent(&mut self, cx: &mut Cx) {
        let Some((name, bucket)) = self.buckets().find(|(_, bucket)| bucket.tokens() == 0) else { return };
        let (tenant, limit) = (&self.tenant, bucket.per_second);
        let verb = if self.direction == Direction::Read { "read" } else { "publish" };
        let text = || format!("{tenant} is throttled by its quota {name} ({limit}): {verb} less, or raise the quota");
        self.warning.log(text, cx);
    }
}

/// One kind of amounts that all members tell each other.
#[derive(Default)]
pub(super) struct Gossip {
    heard: BTreeMap<MemberId, (Instant, Amounts)>,
    /// Whether the others have amounts of this member, and must hear when these end.
    has_told: bool,
}

impl Gossip {
    pub(super) fn receive(&mut self, from: MemberId, amounts: Amounts, now: Instant) {
        self.heard.insert(from, (now, amounts));
    }

    fn of<'a>(&'a self, tenant: &'a Tenant) -> impl Iterator<Item = Amount> + 'a {
        self.heard.values().filter_map(|(_, amounts)| amounts.get(tenant).copied())
    }

    fn forget_silent(&mut self, cluster: &Cluster, now: Instant) {
        let is_up = |member| cluster.network.peers.get(member).is_some_and(|peer| !peer.suspected);
        self.heard.retain(|member, (at, _)| is_up(*member) && now.since(*at) < HEARD_FOR);
    }

    fn has_changed(&mut self, own: &Amounts) -> bool {
        std::mem::replace(&mut self.has_told, !own.is_empty()) || self.has_told
    }
}

#[derive(Default)]
pub(super) struct RateLimits {
    direction: Direction,
    of_vhosts: BTreeMap<String, Account>,
    of_users: BTreeMap<String, Account>,
    pub(super) wanted: Gossip,
    pub(super) used: Gossip,
    refilled_at: Instant,
    second_ends: Instant,
}

impl RateLimits {
    pub(super) fn new(direction: Direction) -> Self {
        Self { direction, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.of_vhosts.is_empty() && self.of_users.is_empty()
    }

    /// Returns whether a limit of bytes is new, or lower than before.
    pub(super) fn follow(&mut self, meta: &MetaMachine, now: Instant) -> bool {
        if self.is_empty() {
            (self.refilled_at, self.second_ends) = (now, now);
        }
        let (members, direction) = (meta.members().count(), self.direction);
        follow(&mut self.of_vhosts, meta.vhost_quotas(), |name| Tenant::Vhost { name }, direction, members)
            | follow(&mut self.of_users, meta.user_quotas(), |name| Tenant::User { name }, direction, members)
    }

    fn accounts(&self, owner: Owner<'_>) -> impl Iterator<Item = &Account> {
        self.of_vhosts.get(owner.vhost).into_iter().chain(self.of_users.get(owner.user))
    }

    fn accounts_mut(&mut self, owner: Owner<'_>) -> impl Iterator<Item = &mut Account> {
        self.of_vhosts.get_mut(owner.vhost).into_iter().chain(self.of_users.get_mut(owner.user))
    }

    /// What the owner may publish or read now. It is `u64::MAX` where there is no quota.
    pub(super) fn allowance(&self, owner: Owner<'_>) -> Amount {
        let tokens = |bucket: &Option<TokenBucket>| bucket.as_ref().map_or(u64::MAX, TokenBucket::tokens);
        self.accounts(owner).fold(Amount { messages: u64::MAX, bytes: u64::MAX }, |min, account| Amount {
            messages: min.messages.min(tokens(&account.messages)),
            bytes: min.bytes.min(tokens(&account.bytes)),
        })
    }

    /// The lower of the owner's limits.
    pub(super) fn bytes_per_second(&self, owner: Owner<'_>) -> Option<u64> {
        self.accounts(owner).flat_map(|account| &account.bytes).map(|bucket| bucket.per_second).min()
    }

    /// Keeps bytes from others until they are released. They do not count as used.
    pub(super) fn reserve(&mut self, owner: Owner<'_>, bytes: u64) {
        self.accounts_mut(owner).flat_map(|account| &mut account.bytes).for_each(|bucket| bucket.take(bytes));
    }

    pub(super) fn release(&mut self, owner: Owner<'_>, bytes: u64) {
        self.accounts_mut(owner).flat_map(|account| &mut account.bytes).for_each(|bucket| bucket.put_back(bytes));
    }

    pub(super) fn debt(&self, owner: Owner<'_>) -> Duration {
        self.accounts(owner).flat_map(Account::buckets).map(|(_, bucket)| bucket.debt()).max().unwrap_or_default()
    }

    pub(super) fn charge(&mut self, owner: Owner<'_>, amount: Amount) {
        for account in self.accounts_mut(owner) {
            account.messages.iter_mut().for_each(|bucket| bucket.take(amount.messages));
            account.bytes.iter_mut().for_each(|bucket| bucket.take(amount.bytes));
            account.seconds[0] = account.seconds[0].plus(amount);
        }
    }

    pub(super) fn warn(&mut self, owner: Owner<'_>, cx: &mut Cx) {
        self.accounts_mut(owner).for_each(|account| account.warn_if_spent(cx));
    }

    pub(super) fn tick(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.wanted.forget_silent(cluster, cx.now);
        self.used.forget_silent(cluster, cx.now);
        if cx.now > self.refilled_at {
            self.refill(cluster, cx);
        }
        if cx.now >= self.second_ends {
            self.second_ends = cx.now.max(self.second_ends + Duration::from_secs(1));
            self.end_second(cluster, cx);
        }
    }

    fn refill(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let elapsed = cx.now.since(std::mem::replace(&mut self.refilled_at, cx.now));
        let members = cluster.metadata().map_or(1, |meta| meta.members().count());
        let mut per_second = Amounts::new();
        for Account { tenant, messages, bytes, .. } in self.of_vhosts.values_mut().chain(self.of_users.values_mut()) {
            let refill = |bucket: &mut Option<TokenBucket>, part: fn(Amount) -> u64| {
                bucket.as_mut().map_or(0, |bucket| bucket.refill(elapsed, members, self.wanted.of(tenant).map(part)))
            };
            let wanted = Amount { messages: refill(messages, |it| it.messages), bytes: refill(bytes, |it| it.bytes) };
            if wanted != Amount::default() {
                per_second.insert(tenant.clone(), wanted);
            }
        }
        if self.wanted.has_changed(&per_second) {
            let message = match self.direction {
                Direction::Publish => QuotaMessage::Wanted { per_second },
                Direction::Read => QuotaMessage::ReadsWanted { per_second },
            };
            broadcast(&message, cluster, cx);
        }
    }

    fn end_second(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let mut lately = Amounts::new();
        for account in self.of_vhosts.values_mut().chain(self.of_users.values_mut()) {
            account.seconds.rotate_right(1);
            account.seconds[0] = Amount::default();
            if account.used_lately() != Amount::default() {
                lately.insert(account.tenant.clone(), account.used_lately());
            }
        }
        if self.used.has_changed(&lately) {
            let message = match self.direction {
                Direction::Publish => QuotaMessage::Published { lately },
                Direction::Read => QuotaMessage::Read { lately },
            };
            broadcast(&message, cluster, cx);
        }
    }

    pub(super) fn uses(&self) -> impl Iterator<Item = QuotaUse> {
        self.of_vhosts.values().chain(self.of_users.values()).flat_map(|account| {
            let all = self.used.of(&account.tenant).fold(account.used_lately(), Amount::plus);
            account.buckets().map(move |(quota, bucket)| {
                let used = if quota == Quotas::MESSAGE_RATE { all.messages } else { all.bytes } / MEAN_OF_S as u64;
                QuotaUse { tenant: account.tenant.clone(), quota, limit: bucket.per_second, used }
            })
        })
    }
}

fn follow<'a>(
    accounts: &mut BTreeMap<String, Account>,
    quotas: impl Iterator<Item = (&'a str, Quotas)>,
    tenant: fn(String) -> Tenant,
    direction: Direction,
    members: usize,
) -> bool {
    let (mut before, mut is_stricter) = (std::mem::take(accounts), false);
    for (name, quotas) in quotas {
        let (messages, bytes) = match direction {
            Direction::Publish => (quotas.messages_per_second, quotas.bytes_per_second),
            Direction::Read => (None, quotas.read_bytes_per_second),
        };
        if messages.or(bytes).is_none() {
            continue;
        }
        let mut account = before.remove(name).unwrap_or_else(|| Account {
            tenant: tenant(name.to_owned()),
            direction,
            messages: None,
            bytes: None,
            seconds: Default::default(),
            warning: Warning::default(),
        });
        is_stricter |= bytes.is_some_and(|new| account.bytes.as_ref().is_none_or(|old| new < old.per_second));
        account.messages = messages.map(|it| TokenBucket::with_rate(account.messages.as_ref(), it, members));
        account.bytes = bytes.map(|it| TokenBucket::with_rate(account.bytes.as_ref(), it, members));
        accounts.insert(name.to_owned(), account);
    }
    is_stricter
}
