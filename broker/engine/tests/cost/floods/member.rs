//! A member with much state and a user who publishes all the time. It runs round by round, and each is measured.

use std::fmt;

use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{AdminAction, ManagementAction, PermissionRecord};
use holdfast_engine::{Budgets, Input, Memory, Protocol};
use holdfast_machines::meta::NewUser;
use holdfast_machines::time::Duration;
use holdfast_openwire::codec::DestinationChange;

use super::Login;
use crate::test_cluster::listeners::{connect, connect_as};
use crate::test_cluster::{Client, Cluster, bind, publish_frames};

/// The one who floods. It is also the password.
pub const USER: &str = "flooder";
/// How many temporary queues, bindings, retained topics and ready messages there are.
pub const STATE: usize = 1_000;
/// A queue with messages, and one with bindings.
pub const FULL: &str = "full";
pub const BOUND: &str = "bound";

/// That of a member with 256 MiB. One connection may take a part of it.
const WATERMARK_BYTES: u64 = 153 << 20;
const MAX_BYTES: i64 = 48 << 20;
/// Allocations stand for work here, since they do not depend on the machine.
const MAX_ALLOCATIONS_IN_ROUND: u64 = 300_000;
const MAX_ROUNDS_FOR_CONFIRM: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permissions {
    None,
    All,
}

/// The worst of some rounds.
#[derive(Debug, Default)]
pub struct Cost {
    bytes: i64,
    peak_bytes: i64,
    allocations: u64,
    rounds_for_confirm: usize,
    /// Only printed.
    time: Duration,
}

impl Cost {
    pub fn stays_below_watermark(&self) -> bool {
        self.peak_bytes < WATERMARK_BYTES as i64 && self.is_fair()
    }

    /// For one connection.
    pub fn is_bounded(&self) -> bool {
        self.peak_bytes < MAX_BYTES && self.is_fair()
    }

    fn is_fair(&self) -> bool {
        self.allocations < MAX_ALLOCATIONS_IN_ROUND && self.rounds_for_confirm <= MAX_ROUNDS_FOR_CONFIRM
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self { allocations, rounds_for_confirm, .. }, mib, ms) =
            (self, self.peak_bytes >> 20, self.time.as_millis());
        write!(
            f,
            "{mib} MiB, {allocations} allocations and {ms} ms in a round, {rounds_for_confirm} rounds for a confirm"
        )
    }
}

pub struct BusyMember {
    pub cluster: Cluster,
    other_user: Client,
    /// How many rounds its publish has waited, if one is unconfirmed.
    waited: Option<usize>,
    cost: Cost,
}

impl BusyMember {
    pub fn empty() -> Self {
        let mut cluster = Cluster::ready_with(1, Budgets::within(WATERMARK_BYTES));
        // The member adds what it charges to the last measurement.
        cluster.input(
            0,
            Input::Memory(Memory { used_bytes: 0, high_watermark_bytes: WATERMARK_BYTES, limit_bytes: 256 << 20 }),
        );
        let mut other_user = cluster.client(0);
        other_user.declare(&mut cluster, "other");
        other_user.confirm_select(&mut cluster);
        Self { cluster, other_user, waited: None, cost: Cost::default() }
    }

    pub fn new() -> Self {
        let mut member = Self::empty();
        let cluster = &mut member.cluster;
        let mut owner = cluster.client(0);
        owner.declare(cluster, FULL);
        owner.declare(cluster, BOUND);
        owner.send_bytes(cluster, publish_frames("", FULL, false, &"x".repeat(10_000)).repeat(STATE).into());
        for number in 0..STATE {
            owner.call(cluster, 1, bind(BOUND, "amq.topic", &format!("bound.{number}.*")));
        }
        super::openwire::change_temporary_queues(
            cluster,
            "ID:owner",
            (0..STATE as u32).map(|it| (it, DestinationChange::Add)),
        );
        let mut device = connect(cluster, 0, Protocol::Mqtt);
        let retained = (0..STATE).map(|number| super::mqtt::publish(0x31, &format!("kept/{number}"), &[7; 1_000]));
        for bytes in [super::mqtt::connect("owner"), retained.flatten().collect()] {
            device.send_bytes(cluster, bytes.into());
            cluster.run_s(1);
        }
        member
    }

    fn manage(&mut self, action: ManagementAction) {
        self.cluster.admin(0, AdminAction::Manage(action)).expect("carried out");
    }

    pub fn add_user(&mut self, permissions: Permissions) {
        let pattern = if permissions == Permissions::All { "^(?!other$)" } else { "^$" };
        let [configure, write, read] = [pattern; 3].map(String::from);
        let user = NewUser { name: USER.into(), hash: format!("hash of {USER}"), tags: Vec::new() };
        self.manage(ManagementAction::PutUser(user));
        let record = PermissionRecord { vhost: "/".into(), user: USER.into(), configure, write, read };
        self.manage(ManagementAction::SetPermissions(record));
    }

    /// That ends its connections, without the requests that still wait in them.
    pub fn remove_user(&mut self, client: &mut Client) {
        self.cluster.admin(0, AdminAction::DeleteUser { name: USER.into() }).expect("deleted");
        client.drop_connection(&mut self.cluster);
        self.cluster.run(Duration::from_millis(100));
        self.cluster.take_bytes(client);
    }

    pub fn log_in(&mut self, login: &Login, preparation: &[Vec<u8>]) -> Client {
        let cluster = &mut self.cluster;
        let mut client = match login.listener {
            Some(protocol) => connect_as(cluster, 0, protocol, USER),
            None => cluster.connect(0),
        };
        for step in login.steps.iter().chain(preparation) {
            client.send_bytes(cluster, step.clone().into());
            cluster.run(Duration::from_millis(50));
        }
        client
    }

    pub fn reads_from(&self, client: &Client) -> bool {
        !self.cluster.paused.contains(&(client.at, client.conn)) && !client.is_closed(&self.cluster)
    }

    /// Takes 10 ms of the cluster's time.
    #[allow(clippy::disallowed_methods, reason = "the real time is only printed")]
    pub fn round(&mut self) {
        let Self { cluster, other_user, waited, cost } = self;
        if waited.is_none() {
            other_user.publish(cluster, "other", "m");
        }
        let began = std::time::Instant::now();
        let counted = allocation_counter::measure(|| cluster.run_one_round(Duration::from_millis(10)));
        let rounds = waited.unwrap_or(0) + 1;
        *cost = Cost {
            bytes: cost.bytes + counted.bytes_current,
            peak_bytes: cost.peak_bytes.max(cost.bytes + counted.bytes_max as i64),
            allocations: cost.allocations.max(counted.count_total),
            rounds_for_confirm: cost.rounds_for_confirm.max(rounds),
            time: cost.time.max(began.elapsed()),
        };
        let is_confirmed = other_user.methods(cluster).iter().any(|it| matches!(it, Method::BasicAck { .. }));
        *waited = (!is_confirmed).then_some(rounds);
    }

    /// Of the rounds since the last call.
    pub fn take_cost(&mut self) -> Cost {
        std::mem::take(&mut self.cost)
    }
}
