//! Limits the total memory that queues, exchanges, bindings and sessions may take.
//!
//! The member that a client is connected to checks the budget before it sends a declaration. The metadata state machine
//! checks again, since thousands of declarations can be in flight at once.

use bytes::Bytes;

use super::memory_accounting::Cost;
use super::super_streams::NewSuperStream;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::machine::ApplyMeta;
use crate::meta::command::{Destination, MetaCommand};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::protocols::kafka_topic_settings::TopicCommand;
use crate::meta::record_types::ExchangeKind;
use crate::meta::replies_and_changes::{Change, Refusal};
use crate::tenant_memory_accounts::{Owner, Shares};

/// The tag of [`MetaCommand::Charged`].
const CHARGED: u8 = 23;

/// It follows from a member's memory, which machines do not know. So each command brings it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopologyBudget {
    pub bytes: u64,
    /// What a replica of a queue counts.
    pub replica_bytes: u32,
}

codec_struct! {
    TopologyBudget { bytes, replica_bytes }
}

/// A command that may create queues, exchanges or bindings, with the user to whom they are charged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChargedCommand {
    pub user: String,
    /// The digest of the client id, if the client has one.
    pub subscriber: Option<u64>,
    pub budget: TopologyBudget,
    pub command: MetaCommand,
}

impl Codec for ChargedCommand {
    fn encode(&self, out: &mut Writer) {
        self.user.encode(out);
        (self.subscriber, self.budget).encode(out);
        out.bytes(&self.command.to_bytes());
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (user, (subscriber, budget)) = Codec::decode(input)?;
        // Keys and arguments are slices of their input, and would keep the whole log entry in memory.
        let command = Bytes::copy_from_slice(&input.bytes()?);
        if command.first() == Some(&CHARGED) {
            return Err(DecodeError::Invalid("a charged command contains another"));
        }
        Ok(ChargedCommand { user, subscriber, budget, command: Codec::from_bytes(&command)? })
    }
}

/// An estimate, in which the bindings of a partition take as much as the partition.
fn cost_of_partitions(new: &NewSuperStream, from: u32) -> Cost {
    let groups = (new.count() as u64).saturating_sub(from.into());
    Cost { bytes: 2 * groups * Cost::of_object(&new.name, &new.arguments).bytes, groups }
}

impl MetaMachine {
    /// What this takes on the member with the most replicas.
    pub fn bytes_of_cost(&self, Cost { bytes, groups }: Cost, budget: TopologyBudget) -> u64 {
        let of_replicas = groups.saturating_mul(budget.replica_bytes.into());
        bytes.saturating_add(of_replicas.saturating_mul(self.max_replicas().max(1)) / self.replicated_queues().max(1))
    }

    /// # Errors
    /// Names the owner, and what can be done.
    pub fn check_cost(&self, owner: Owner<'_>, cost: Cost, budget: TopologyBudget) -> Result<(), Refusal> {
        let held = self.topology_shares(owner, budget);
        if held.admit(self.bytes_of_cost(cost, budget), budget.bytes) {
            return Ok(());
        }
        let text = format!(
            "the {} MiB for queues, exchanges, bindings and sessions are used up, {} MiB of them by {owner}: delete \
             unused ones, or give the members more memory",
            budget.bytes >> 20,
            held.of_user >> 20
        );
        Err(Refusal { code: 406, text })
    }

    pub fn topology_shares(&self, owner: Owner<'_>, budget: TopologyBudget) -> Shares {
        let [objects, groups, sessions] = [&self.accounts.bytes, &self.accounts.groups, self.mqtt_memory_accounts()]
            .map(|ledger| ledger.shares(owner));
        let sum = |part: fn(Shares) -> u64| {
            self.bytes_of_cost(Cost { bytes: part(objects) + part(sessions), groups: part(groups) }, budget)
        };
        Shares { total: sum(|it| it.total), of_vhost: sum(|it| it.of_vhost), of_user: sum(|it| it.of_user) }
    }

    /// What exists can always be declared again.
    ///
    /// # Errors
    /// As [`Self::check_cost`].
    pub fn check_charged(&self, ChargedCommand { user, budget, command, .. }: &ChargedCommand) -> Result<(), Refusal> {
        let is_new = |vhost, queue: &str| self.vhost(vhost).is_some_and(|vhost| !vhost.queues.contains_key(queue));
        let (vhost, cost) = match command {
            MetaCommand::Bind { vhost, binding, .. } => {
                let capacity = self.check_cost(
                    self.owner_of(vhost, &binding.destination),
                    Cost::of_binding(binding, self.version),
                    *budget,
                );
                return if capacity.is_err() && self.is_bound(vhost, binding) { Ok(()) } else { capacity };
            }
            MetaCommand::DeclareExchange { vhost, name, kind, arguments, .. }
                if self.exchange(vhost, name).is_err() =>
            {
                (
                    vhost,
                    Cost { groups: (kind == ExchangeKind::Delayed.name()).into(), ..Cost::of_object(name, arguments) },
                )
            }
            MetaCommand::DeclareQueue { vhost, name, durable, exclusive, arguments, .. } if is_new(vhost, name) => {
                (vhost, Cost { groups: (*durable && !exclusive).into(), ..Cost::of_object(name, arguments) })
            }
            MetaCommand::DeclareQueueElsewhere { vhost, name, arguments, .. } if is_new(vhost, name) => {
                (vhost, Cost { groups: 1, ..Cost::of_object(name, arguments) })
            }
            MetaCommand::CreateSuperStream { new, .. }
            | MetaCommand::Topics { command: TopicCommand::Create { new, .. }, .. } => {
                (&new.vhost, cost_of_partitions(new, 0))
            }
            MetaCommand::Topics { command: TopicCommand::Grow { to, from, .. }, .. } => {
                (&to.vhost, cost_of_partitions(to, *from))
            }
            MetaCommand::Topics { command: TopicCommand::Repair { to, .. }, .. } => {
                let existing = to.count() - self.missing_partitions(to).len();
                (&to.vhost, cost_of_partitions(to, existing as u32))
            }
            _ => return Ok(()),
        };
        self.check_cost(Owner { vhost, user }, cost, *budget)
    }

    pub(in crate::meta) fn run_charged(
        &mut self,
        meta: &ApplyMeta,
        charged: ChargedCommand,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        self.check_charged(&charged)?;
        if charged.subscriber.is_some() {
            self.check_subscriber(&charged.command)?;
        }
        let joining = self.begin_joining(&charged);
        self.accounts.creator = charged.user;
        let outcome = self.run(meta, charged.command, changes);
        self.accounts.creator.clear();
        if let Some(joining) = joining.filter(|_| outcome.is_ok()) {
            self.end_joining(joining);
        }
        outcome
    }

    pub fn owner_of_queue<'a>(&'a self, vhost: &'a str, name: &str) -> Owner<'a> {
        self.owner_of(vhost, &Destination::Queue { name: name.to_owned() })
    }
}
