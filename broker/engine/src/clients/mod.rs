//! Serves the clients that are connected to this member: runs their sessions, sends their commands to Raft groups, and
//! returns the responses.
//!
//! Each type in [`Clients`] has a folder, and its methods get the other types that they touch.
//!
//! | folder | holds | its methods may get |
//! |---|---|---|
//! | `connections` | [`Connections`]: each connection's endpoint and session; the budgets that they share | |
//! | `gate` | permissions and the audit log | |
//! | `logins` | [`Logins`]: authentication, and entering a virtual host | `Connections` |
//! | `commands` | [`Commands`]: the numbered commands to each group | `Connections` |
//! | `topology` | declares, bindings and [`Deletions`] | `Connections`, `Commands` |
//! | `publishers` | [`Publishers`]: routes, confirms, commits | `Connections`, `Commands` |
//! | `quotas` | the rates and stored bytes of virtual hosts and users: a part of `Publishers`, and for reads of `Connections` | `Connections`, `Commands` |
//! | `consumers` | [`Consumers`]: deliveries, credit, settlements | `Connections`, `Commands` |
//! | `streams` | [`Streams`]: the readers of streams | `Connections`, `Commands`, `Consumers` |
//! | `adapters` | what only one protocol needs, such as [`MqttSessions`] | `Connections`, `Commands` |
//! | `dispatch` | passes requests and effects to the others | all |
//!
//! Three jobs need several types at each step, and borrow them as one: [`ConsumerContext`], [`Committer`] and [`Deleter`].

pub(crate) mod adapters;
pub(crate) mod commands;
pub(crate) mod connections;
pub(crate) mod consumers;
pub(crate) mod dispatch;
pub(crate) mod gate;
pub(crate) mod logins;
pub(crate) mod publishers;
pub(crate) mod quotas;
pub(crate) mod streams;
pub(crate) mod topology;

use adapters::mqtt::MqttSessions;
use commands::Commands;
pub(crate) use connections::Connections;
use consumers::{ConsumerContext, Consumers};
use dispatch::finish_after_disconnect::HangUps;
use logins::Logins;
use publishers::Publishers;
use publishers::transactions::Committer;
use streams::Streams;
use topology::queue_deletion::{Deleter, Deletions};

#[derive(Default)]
pub(crate) struct Clients {
    pub(crate) connections: Connections,
    pub(crate) logins: Logins,
    pub(crate) commands: Commands,
    pub(crate) publishers: Publishers,
    pub(crate) consumers: Consumers,
    pub(crate) local_replicas: consumers::local_replica_reads::LocalPayloadCache,
    pub(crate) streams: Streams,
    pub(crate) temporary_queues: adapters::openwire_advisories::TemporaryQueueWatch,
    pub(crate) stalled_subscribers: connections::stalled_subscribers::StalledSubscribers,
    pub(crate) mqtt: MqttSessions,
    pub(crate) jms_client_ids: adapters::jms::client_ids::ClientIds,
    missing_dlq_warnings: adapters::jms::default_dlq::MissingDlqWarnings,
    deletions: Deletions,
    hang_ups: HangUps,
}

impl Clients {
    pub(crate) fn consumer_context(&mut self) -> ConsumerContext<'_> {
        self.committer().consuming
    }

    fn committer(&mut self) -> Committer<'_> {
        let Self { connections, commands, publishers, consumers, streams, .. } = self;
        Committer { publishers, consuming: ConsumerContext { connections, commands, consumers, streams } }
    }

    fn deleter(&mut self) -> Deleter<'_> {
        Deleter { deletions: &mut self.deletions, connections: &mut self.connections, commands: &mut self.commands }
    }
}
