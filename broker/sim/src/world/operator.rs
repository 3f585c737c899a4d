//! Simulates the Kubernetes operator: adds machines, bootstraps the cluster, and sends requests to the admin API.

use holdfast_engine::admin::{AdminAction, AdminRequest, ExpectedMember, UserCredentials};
use holdfast_engine::{AdminRequestId, Input};

use super::{MEMBERS, World};
use crate::Violation;
use crate::broker_process::Process;
use crate::mutants::Mutation;

impl World {
    /// Asks one member to bootstrap the cluster. [`World::is_bootstrapped`] has the answer later.
    ///
    /// # Errors
    /// An output of the member cannot be carried out.
    pub fn bootstrap(&mut self, member: usize) -> Result<(), Violation> {
        let members = (0..MEMBERS).map(|member| self.expected(member)).collect();
        let user = UserCredentials { name: "guest".into(), password_hash: "guest".into() };
        let is_broken = self.mutation == Some(Mutation::CopiesNotAwaited);
        let default_min_in_sync_replicas = if is_broken { 0 } else { self.min_in_sync };
        let action = AdminAction::Bootstrap {
            cluster_id: self.cluster_id.into(),
            members,
            user,
            default_replication_factor: 3,
            default_min_in_sync_replicas,
        };
        let body = AdminRequest { token: None, action };
        self.give(member, Input::Admin { request: AdminRequestId(self.now_us), body })
    }

    /// Returns a machine's entry for a list of expected members.
    #[must_use]
    pub fn expected(&self, member: usize) -> ExpectedMember {
        let process = &self.processes[member];
        let (name, address, zone) = (process.name.clone(), process.address.clone(), process.zone.clone());
        ExpectedMember { name, address, zone }
    }

    /// Switches on another, blank machine that is not expected yet, and returns its number.
    ///
    /// # Errors
    /// When its process cannot start.
    pub fn add_machine(&mut self) -> Result<usize, Violation> {
        self.add_process(Process::new(self.processes.len()))
    }

    pub(crate) fn add_process(&mut self, process: Process) -> Result<usize, Violation> {
        let index = self.processes.len();
        let limits = self.processes[0].limits.clone();
        self.processes.push(Process { limits, ..process });
        self.wall_offset_ms.push(0);
        self.touched.push(false);
        self.start(index)?;
        Ok(index)
    }

    /// Sends a request to a member's admin API. Returns the number under which [`World::admin_response`] will have the answer.
    ///
    /// # Errors
    /// An output of the member cannot be carried out.
    pub fn admin_request(&mut self, member: usize, action: AdminAction) -> Result<u64, Violation> {
        self.trace.record(self.now_us, format!("m{member} is asked: {action:?}"));
        self.next_connection += 1;
        let number = 1 << 62 | self.next_connection;
        let body = AdminRequest { token: None, action };
        self.give(member, Input::Admin { request: AdminRequestId(number), body })?;
        Ok(number)
    }

    /// Returns the answer to an admin request, once there is one.
    #[must_use]
    /// A refusal ends the run only if the caller passes it on.
    pub fn admin_response(&self, request: u64) -> Option<&Result<(), Violation>> {
        self.admin_answers.get(&request)
    }

    /// Whether a member has accepted the request to bootstrap the cluster.
    #[must_use]
    pub fn is_bootstrapped(&self) -> bool {
        self.admin_answers.values().any(Result::is_ok)
    }
}
