//! Tracks how much memory the definitions of each user's queues, exchanges and bindings take.
//!
//! A queue or exchange is charged to its creator, together with the bindings that lead to it. If the creator is
//! unknown, the virtual host as a whole is charged.

use std::collections::{BTreeMap, BTreeSet};

use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::field_table::{Arguments, Value};
use crate::meta::command::{Binding, Destination};
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::{Placement, QueueInfo};
use crate::selector::parsed_bytes;
use crate::tenant_memory_accounts::{MemoryAccounts, Owner};
use crate::version::MachineVersion;

// Machines refuse by these sizes, so a change needs a machine version.

/// What a queue or an exchange takes on every member, without names and arguments.
const OBJECT_BYTES: u64 = 2 << 10;
const BINDING_BYTES: u64 = 1 << 10;
/// What each value in arguments takes, besides its own bytes.
const VALUE_BYTES: u64 = 32;
/// How often the metadata, their indexes, the router and a checkpoint hold a name, key or argument.
const COPIES: u64 = 4;
pub(in crate::meta) const SUBSCRIBER_BYTES: u64 = 24;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// On every member.
    pub bytes: u64,
    /// Replicated queues, which take more on the members that hold them.
    pub groups: u64,
}

fn bytes_of(arguments: &Arguments) -> u64 {
    arguments.0.iter().map(|(name, value)| name.len() as u64 + bytes_of_value(value)).sum()
}

fn bytes_of_value(value: &Value) -> u64 {
    VALUE_BYTES
        + match value {
            Value::LongString(bytes) | Value::Binary(bytes) => bytes.len() as u64,
            Value::Array(values) => values.iter().map(bytes_of_value).sum(),
            Value::Table(table) => bytes_of(table),
            _ => 0,
        }
}

impl Cost {
    /// Of an exchange, or of a queue without its replicas.
    pub(in crate::meta) fn of_object(name: &str, arguments: &Arguments) -> Cost {
        Cost { bytes: OBJECT_BYTES + COPIES * name.len() as u64 + COPIES * bytes_of(arguments), groups: 0 }
    }

    pub(in crate::meta) fn of_queue(queue: &QueueInfo) -> Cost {
        let groups = u64::from(matches!(queue.placement, Placement::Replicated { .. }));
        Cost { groups, ..Cost::of_object(&queue.name, &queue.arguments) }
    }

    pub fn of_binding(binding: &Binding, version: MachineVersion) -> Cost {
        let (Destination::Queue { name } | Destination::Exchange { name }) = &binding.destination;
        let names = (binding.source.len() + name.len() + binding.routing_key.len()) as u64;
        let selector = if version >= MachineVersion::SELECTORS { parsed_bytes(&binding.arguments) as u64 } else { 0 };
        Cost { bytes: BINDING_BYTES + selector + COPIES * names + COPIES * bytes_of(&binding.arguments), groups: 0 }
    }

    fn of_subscribers(subscribers: &BTreeSet<u64>) -> Cost {
        Cost { bytes: subscribers.len() as u64 * SUBSCRIBER_BYTES, groups: 0 }
    }
}

/// The part of an account that is in snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Holders {
    user: String,
    /// For the queue of a shared subscription: the clients that have subscribed and not unsubscribed, whether or not
    /// they are connected. It is empty unless all of them are known.
    subscribers: BTreeSet<u64>,
}

codec_struct! {
    Holders { user, subscribers }
}

#[derive(Clone, Debug, Default)]
struct Account {
    holders: Holders,
    cost: Cost,
}

#[derive(Clone, Debug, Default)]
pub(in crate::meta) struct Accounts {
    vhosts: BTreeMap<String, BTreeMap<Destination, Account>>,
    /// The two parts of all costs.
    pub bytes: MemoryAccounts,
    pub groups: MemoryAccounts,
    /// The user whose command is being applied. It is empty between commands.
    pub creator: String,
}

impl Accounts {
    fn get(&self, vhost: &str, object: &Destination) -> Option<&Account> {
        self.vhosts.get(vhost)?.get(object)
    }

    fn entry(&mut self, vhost: &str, object: &Destination) -> &mut Account {
        self.vhosts.entry(vhost.to_owned()).or_default().entry(object.clone()).or_default()
    }

    fn with_holders(&self) -> impl Iterator<Item = (&String, &Destination, &Holders)> {
        let all = self.vhosts.iter().flat_map(|(vhost, all)| all.iter().map(move |(of, it)| (vhost, of, &it.holders)));
        all.filter(|(.., holders)| **holders != Holders::default())
    }

    pub(in crate::meta) fn has_holders(&self) -> bool {
        self.with_holders().next().is_some()
    }

    pub(in crate::meta) fn open(&mut self, vhost: &str, object: &Destination, cost: Cost) {
        self.entry(vhost, object).holders.user = self.creator.clone();
        self.charge(vhost, object, cost);
    }

    /// A built-in exchange gets its account with the first binding to it.
    pub(in crate::meta) fn charge(&mut self, vhost: &str, object: &Destination, cost: Cost) {
        let account = self.vhosts.entry(vhost.to_owned()).or_default().entry(object.clone()).or_default();
        account.cost.bytes += cost.bytes;
        account.cost.groups += cost.groups;
        let owner = Owner { vhost, user: &account.holders.user };
        self.bytes.charge(owner, cost.bytes);
        self.groups.charge(owner, cost.groups);
    }

    pub(in crate::meta) fn release(&mut self, vhost: &str, object: &Destination, cost: Cost) {
        let Some(account) = self.vhosts.get_mut(vhost).and_then(|all| all.get_mut(object)) else { return };
        account.cost.bytes = account.cost.bytes.saturating_sub(cost.bytes);
        account.cost.groups = account.cost.groups.saturating_sub(cost.groups);
        let owner = Owner { vhost, user: &account.holders.user };
        self.bytes.release(owner, cost.bytes);
        self.groups.release(owner, cost.groups);
    }

    pub(in crate::meta) fn close(&mut self, vhost: &str, object: &Destination) {
        let Some(account) = self.vhosts.get_mut(vhost).and_then(|all| all.remove(object)) else { return };
        self.closed(vhost, &account);
    }

    pub(in crate::meta) fn vhost_deleted(&mut self, vhost: &str) {
        self.vhosts.remove(vhost).unwrap_or_default().values().for_each(|account| self.closed(vhost, account));
    }

    fn closed(&mut self, vhost: &str, account: &Account) {
        let owner = Owner { vhost, user: &account.holders.user };
        self.bytes.release(owner, account.cost.bytes);
        self.groups.release(owner, account.cost.groups);
    }

    pub(in crate::meta) fn has_subscriber(&self, vhost: &str, queue: &Destination, subscriber: u64) -> bool {
        self.get(vhost, queue).is_some_and(|account| account.holders.subscribers.contains(&subscriber))
    }

    pub(in crate::meta) fn take_subscribers(&mut self, vhost: &str, queue: &Destination) -> BTreeSet<u64> {
        let account = self.vhosts.get_mut(vhost).and_then(|all| all.get_mut(queue));
        let taken = account.map(|account| std::mem::take(&mut account.holders.subscribers)).unwrap_or_default();
        self.release(vhost, queue, Cost::of_subscribers(&taken));
        taken
    }

    /// The queue must have none.
    pub(in crate::meta) fn put_subscribers(&mut self, vhost: &str, queue: &Destination, subscribers: BTreeSet<u64>) {
        self.charge(vhost, queue, Cost::of_subscribers(&subscribers));
        self.entry(vhost, queue).holders.subscribers = subscribers;
    }
}

/// Only the holders. [`MetaMachine::recounted_accounts`] adds the costs.
impl Codec for Accounts {
    fn encode(&self, out: &mut Writer) {
        out.varint(self.with_holders().count() as u64);
        for (vhost, object, holders) in self.with_holders() {
            vhost.encode(out);
            object.encode(out);
            holders.encode(out);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut accounts = Accounts::default();
        for _ in 0..input.length()? {
            let (vhost, object) = <(String, Destination)>::decode(input)?;
            accounts.entry(&vhost, &object).holders = Codec::decode(input)?;
        }
        Ok(accounts)
    }
}

impl MetaMachine {
    pub fn owner_of<'a>(&'a self, vhost: &'a str, object: &Destination) -> Owner<'a> {
        Owner { vhost, user: self.accounts.get(vhost, object).map_or("", |account| &account.holders.user) }
    }

    /// All queues and exchanges, each with its owner and with the cost of it and its bindings.
    pub fn accounts(&self) -> impl Iterator<Item = (Owner<'_>, &Destination, Cost)> {
        self.accounts.vhosts.iter().flat_map(|(vhost, all)| {
            all.iter().map(|(object, account)| (Owner { vhost, user: &account.holders.user }, object, account.cost))
        })
    }

    pub(in crate::meta) fn recounted_accounts(&self) -> Accounts {
        let mut new = Accounts::default();
        for (vhost, state) in &self.vhosts {
            let queues = state.queues.values().filter_map(|id| self.queue(*id));
            let queues = queues.map(|it| (Destination::Queue { name: it.name.clone() }, Cost::of_queue(it)));
            let declared = state.exchanges.iter().filter(|(name, _)| !name.is_empty() && !name.starts_with("amq."));
            let exchanges = declared
                .map(|(name, it)| (Destination::Exchange { name: name.clone() }, Cost::of_object(name, &it.arguments)));
            for (object, cost) in queues.chain(exchanges) {
                if let Some(Account { holders, .. }) = self.accounts.get(vhost, &object) {
                    new.entry(vhost, &object).holders = holders.clone();
                    new.charge(vhost, &object, Cost::of_subscribers(&holders.subscribers));
                }
                new.charge(vhost, &object, cost);
            }
            for binding in state.bindings.values().flatten() {
                new.charge(vhost, &binding.destination, Cost::of_binding(binding, self.version));
            }
        }
        new
    }
}
