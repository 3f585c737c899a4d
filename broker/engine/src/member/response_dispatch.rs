//! Passes each response from a Raft group to the part of the broker that is waiting for it. Notifications of leader
//! changes are passed on too.

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::MetaReply;
use holdfast_machines::queue::QueueReply;

use crate::admin::AdminReply;
use crate::admin::requests::admin_answered;
use crate::cluster::membership::admit_and_declare_dead;
use crate::command_waiters::Waiter;
use crate::io::Severity;
use crate::member::Member;

impl Member {
    pub(crate) fn handle_metadata_response(&mut self, waiter: Waiter, reply: MetaReply) {
        match waiter {
            // An admin request with several steps waits only for the answer to the last one, as `Waiter::Admin`.
            Waiter::Nobody
            | Waiter::AdminStep(_)
            | Waiter::AdminDelete { .. }
            | Waiter::StreamChange(_)
            | Waiter::Pause(_)
            | Waiter::SteerJob(_)
            | Waiter::Job(_)
            | Waiter::Capacity(_)
            | Waiter::Kafka(_)
            | Waiter::InPlace { .. }
            | Waiter::DeadLetter { .. }
            | Waiter::Offer { .. } => {}
            Waiter::Call { conn, channel, continuation: then } => {
                self.clients.metadata_call_answered(conn, channel, then, reply, &mut self.cluster, &mut self.cx)
            }
            Waiter::Admin(request) => admin_answered(request, reply, &mut self.cluster.admin_requests, &mut self.cx),
            Waiter::Closing(conn) => self.clients.connections.answer_close(conn),
            Waiter::Topic { conn, item } => self.kafka.topic_changed(conn, item, reply),
            Waiter::Bootstrap => self.admin.bootstrap_answered(reply, &mut self.cluster, &mut self.cx),
            Waiter::BootStarted(boot) => self.cluster.boot_registered(boot, reply),
            Waiter::ArchiveToken(token) => {
                self.backup_recovery.archive.coordinator.token_committed(token, &self.cluster)
            }
            Waiter::Admit(link) => admit_and_declare_dead::admitted(
                link,
                reply,
                self.cluster.metadata(),
                &self.cluster.local,
                &mut self.cx,
            ),
        }
    }

    /// Called when the cluster has declared this boot ended. Ends its sessions, drops its transient queues, and
    /// continues under a new boot id.
    pub(crate) fn declared_dead(&mut self) {
        self.cx.event(Severity::Warning, "the cluster has declared this boot dead: closing all sessions".into());
        self.clients.end_boot_of_clients(&mut self.cx);
        self.kafka.end_boot();
        self.cluster.begin_new_run(&mut self.cx);
        self.leaders.drop_transient(&mut self.cluster);
        self.leaders.dead_letters.begin_again();
        self.leaders.jobs.begin_again();
        self.cluster.resend_hello(&mut self.cx);
    }

    pub(crate) fn group_led_by(&mut self, group: RaftGroupId, leader: MemberId, term: u64) {
        let known = self.cluster.leaders.announced(group);
        if known.is_some_and(|(_, known)| known > term) {
            return;
        }
        if self.cluster.leaders.announce(group, leader, term) {
            self.placement.leader_announced(&self.cx);
            self.backup_recovery.queue_recovery.led(group);
        }
        if let Some((before, _)) = known.filter(|(before, _)| *before != leader) {
            self.placement.leader_replaced(group, before, &mut self.cluster, &self.cx);
        }
        self.later_incarnation_led(group, term);
        if group == RaftGroupId::META {
            self.cluster.metadata_requests.led_by(leader, term, &mut self.cluster.freshness);
        } else {
            self.clients.sequence_led_by(group, leader, term, &mut self.cluster, &mut self.cx);
        }
    }

    /// Called when a leader has sent this gateway everything that the gateway may have missed: confirms, answers and
    /// deliveries.
    pub(crate) fn attached(&mut self, group: RaftGroupId, from: MemberId, term: u64) {
        let now = self.cx.now;
        if self.cluster.leaders.announced(group).is_some_and(|(_, known)| known < term) {
            self.group_led_by(group, from, term);
        }
        if group == RaftGroupId::META {
            self.cluster.metadata_requests.attached(from, term, now);
        } else {
            self.clients.commands.sequence_attached(group, from, term, &self.cx);
        }
    }

    /// Handles a group's answer to a request that this member made itself, not for a client.
    pub(crate) fn handle_response(&mut self, waiter: Waiter, reply: QueueReply) {
        match waiter {
            Waiter::InPlace { request, continuation: then } => self.in_place().restore_answered(request, then, reply),
            Waiter::DeadLetter { group, number, attempt } => {
                self.leaders.dead_letters.replied(group, number, attempt, &reply)
            }
            Waiter::Admin(request) => self.cluster.admin_requests.reply(request, Ok(AdminReply::Done), &mut self.cx),
            Waiter::AdminDelete { request, queue } => self.conditional_delete_answered(request, queue, reply),
            Waiter::Kafka(number) => self.kafka.command_ended(number, Some(reply)),
            Waiter::Capacity(request) => self.capacity_answered(request, &reply),
            Waiter::Pause(request) => self.pause_answered(request, &reply),
            Waiter::SteerJob(request) => self.job_answered(request, &reply),
            Waiter::Job(request) => self.leaders.jobs.target_answered(request, Some(&reply)),
            Waiter::StreamChange(request) => self.stream_change_answered(request, reply),
            _ => {}
        }
    }
}
