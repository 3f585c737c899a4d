//! The brokers' responses to the calls about health and membership.

use std::{collections::BTreeSet, time::Duration};

use holdfast::{
    api::v1alpha1::LISTENER_KEYS,
    broker_admin::{
        AdminError, ArchivePoint, ArchiveState, ArchiveStatus, Bootstrap, ExpectedMember, HandOverStage, Health,
        KnownMember, MemberState, Queue, RaftGroupCounts, RaftGroupInfo, Rebalance, Replica,
    },
};
use holdfast_admin::{Canary, CanaryState, SettingsStatus, authentication_config};
use serde_json::json;

use super::{Group, Link, Model, brokers::Member, kubelet::Process};
use crate::fake_admission::text;

const FEATURES: &str = "canary avoidSlowMembers certificateLogin queueLimit quotas audit authentication clientIdMustMatch \
    archive storeAddressing cloudStores shovels kafkaTopics proxyProtocol peerCompression offsetGap readQuotas \
    rabbitmqCompatibility activemqCompatibility maxCleanSessionBytes maxOfflineMessages maxOfflineBytes keepOfflineQos0";

type Response<T> = Result<T, AdminError>;

fn refused(member: &str, status: u16, error: &str) -> AdminError {
    AdminError::Refused { member: member.into(), status, error: error.into(), hint: String::new() }
}

impl Model {
    pub fn connect(&self, member: &str) -> Response<()> {
        let why = match self.link(member) {
            _ if self.operator_reaches(member) => return Ok(()),
            Link::Closed if !self.faults.blocks_operator => "the TLS handshake failed: Connection reset by peer",
            _ => "no response within 2 s",
        };
        Err(AdminError::NoAnswer { member: member.into(), why: why.into() })
    }

    fn commit(&self, member: &str) -> Response<()> {
        let can_commit = self.votes(member) && self.has_quorum();
        can_commit.then_some(()).ok_or_else(|| refused(member, 503, "the cluster has no quorum"))
    }

    pub fn health(&self, member: &str) -> Response<Health> {
        let (brokers, process) = (&self.brokers, self.process(member).expect("it responds"));
        let is_started = brokers.used_disks.contains(&process.disk);
        let extended = [authentication_config::EXTENDED_FEATURE, authentication_config::HTTP_TIMEOUT_FEATURE];
        let features = FEATURES.split_whitespace().chain(extended).chain(LISTENER_KEYS);
        let settings = SettingsStatus { revision: process.settings.revision.clone(), rejected: None };
        let blank = Health {
            name: member.into(),
            member_uuid: process.disk.clone(),
            version: "1".into(),
            features: features.filter(|_| !process.is_old).map(String::from).collect(),
            settings: (!process.is_old).then_some(settings),
            disk_bytes_used: self.disk_usage(member),
            disk_bytes_free: self.capacity(member).saturating_sub(self.disk_usage(member)),
            ..Health::default()
        };
        if !is_started {
            return Ok(blank);
        }
        let quorum = self.sees_quorum(member);
        let known = |it: &Member| KnownMember {
            name: it.name.clone(),
            id: it.id,
            address: String::new(),
            zone: it.zone.clone(),
            live: self.votes(&it.name),
            ready: self.votes(&it.name) && self.is_pod_ready(&it.name),
        };
        let compatibility = process.settings.environment.get("HOLDFAST_RABBITMQ_COMPATIBILITY");
        let mut health = Health {
            cluster_id: brokers.id.clone(),
            cluster_epoch: 1,
            machine_version: Some(14),
            holds_machine_version: process.holds_machine_version,
            rabbitmq_compatibility: compatibility.cloned().flatten(),
            state: MemberState::Started,
            ready: process.was_ready,
            quorum,
            metadata_leader: brokers.metadata.leader.clone().filter(|_| quorum),
            members: brokers.members.iter().map(known).collect(),
            alarms: if quorum { self.alarms() } else { Vec::from_iter(self.alarm(member)) },
            canary: process.has_canary.then(|| self.canary(member, process)),
            archive: process.has_archive.then(|| self.archive(member)),
            zone_fault_tolerant: true,
            ..blank
        };
        for group in brokers.groups().into_iter().filter(|group| group.has(member)) {
            self.count(group, member, &mut health);
        }
        Ok(health)
    }

    fn count(&self, group: &Group, member: &str, health: &mut Health) {
        let RaftGroupCounts { total, leading, without_leader, lagging, under_replicated, .. } = &mut health.groups;
        *total += 1;
        *without_leader += u64::from(group.leader.is_none() || !health.quorum);
        if group.leader.as_deref() != Some(member) {
            return;
        }
        *leading += 1;
        *lagging += u64::from(group.voters.iter().any(|it| self.votes(it) && !self.is_in_sync(it)));
        *under_replicated += u64::from(group.voters.iter().any(|it| !self.votes(it)));
        for voter in group.voters.iter().filter(|it| !self.is_in_sync(it) && *it != member) {
            *health.behind.entry(voter.clone()).or_default() += 1;
        }
        let zone = |name: &str| self.brokers.members.iter().find(|it| it.name == name).map(|it| &it.zone);
        let zones: BTreeSet<_> = group.voters.iter().map(|it| zone(it)).collect();
        health.zone_fault_tolerant &=
            zones.iter().all(|lost| group.has_majority(|it| self.is_in_sync(it) && zone(it) != *lost));
    }

    fn canary(&self, member: &str, process: &Process) -> Canary {
        let not_passing = |state, consecutive_failures, message: &str| Canary {
            state,
            consecutive_failures,
            message: message.into(),
            ..Canary::default()
        };
        match process.passing_since {
            _ if !process.was_ready => not_passing(CanaryState::Idle, 0, ""),
            _ if self.sees_quorum(member) && !self.alarms().is_empty() => {
                not_passing(CanaryState::Blocked, 0, "an alarm")
            }
            None => not_passing(CanaryState::Failing, 5, "no confirm"),
            Some(since) => {
                let passing_ms = Duration::from_secs((self.seconds() - since) as u64).as_millis() as u64;
                Canary { state: CanaryState::Passing, passing_ms, ..Canary::default() }
            }
        }
    }

    /// The archive is healthy, and has a new point for each change of the spec. Its backups and hand-overs are those of
    /// the fake brokers.
    fn archive(&self, member: &str) -> ArchiveStatus {
        let mut known = self.brokers.joined.iter().filter_map(|it| self.fakes.get(it)?.archive);
        ArchiveStatus {
            url: text(&self.git.spec["archive"]["store"]["url"]).into(),
            state: ArchiveState::Healthy,
            coordinator: self.brokers.metadata.leader.as_deref() == Some(member),
            last_point: Some(ArchivePoint { point: 1, time_ms: self.seconds() as u64 * 1000 }),
            ..known.next().unwrap_or_default()
        }
    }

    pub fn has_handed_over(&self) -> bool {
        let hand_over = |member: &String| self.fakes.get(member)?.archive?.hand_over;
        self.pods.keys().filter_map(hand_over).any(|it| it.stage != HandOverStage::TakenBack)
    }

    /// The fake brokers respond to their calls only for members that they know.
    pub(super) fn share_health(&self) {
        let all: Vec<Health> = self.pods.keys().filter(|it| self.responds(it)).flat_map(|it| self.health(it)).collect();
        for member in self.members().iter().filter(|member| !self.responds(member)) {
            self.fakes.silence(member);
        }
        for mut health in all {
            let hand_over = health.archive.as_mut().and_then(|archive| archive.hand_over.as_mut());
            if let Some(hand_over) = hand_over.filter(|it| it.stage == HandOverStage::Closing) {
                hand_over.stage = HandOverStage::HandedOver;
            }
            self.fakes.set(&health.name.clone(), health);
        }
    }

    pub fn bootstrap(&mut self, member: &str, request: &Bootstrap) -> Response<()> {
        match &self.brokers.id {
            Some(id) if *id == request.cluster_id && self.brokers.has_joined(member) => return Ok(()),
            Some(_) => self.verdicts.violate(1, "a second bootstrap", format!("{member} is asked to bootstrap")),
            None => {}
        }
        self.brokers.id = Some(request.cluster_id.clone());
        self.brokers.factor = request.default_replication_factor.into();
        self.brokers.min_in_sync = request.default_min_in_sync_replicas.into();
        self.fakes.set_password(&request.user.name, &request.user.password);
        self.invite(&request.members);
        request.members.iter().for_each(|it| self.admit_member(&it.name));
        self.brokers.queue.voters = self.brokers.joined.iter().take(self.brokers.factor).cloned().collect();
        Ok(())
    }

    fn invite(&mut self, wanted: &[ExpectedMember]) {
        let members = &mut self.brokers.members;
        members.retain(|it| it.id.is_some() || wanted.iter().any(|wanted| wanted.name == it.name));
        for wanted in wanted {
            let zone = wanted.zone.clone().unwrap_or_default();
            match members.iter_mut().find(|it| it.name == wanted.name) {
                Some(known) => known.zone = zone,
                None => members.push(Member { name: wanted.name.clone(), zone, ..Member::default() }),
            }
        }
    }

    pub fn put_members(&mut self, member: &str, wanted: &[ExpectedMember]) -> Response<()> {
        self.commit(member).map(|()| self.invite(wanted))
    }

    pub fn remove_member(&mut self, member: &str, name: &str) -> Response<()> {
        self.commit(member)?;
        let members = &mut self.brokers.members;
        let others = members.iter().filter(|it| it.id.is_some() && !it.is_leaving && it.name != name).count();
        match members.iter_mut().find(|it| it.name == name && it.id.is_some()) {
            None => return Err(refused(member, 404, "there is no such member")),
            Some(_) if others == 0 => return Err(refused(member, 409, "it is the last member")),
            Some(leaving) => leaving.is_leaving = true,
        }
        Ok(())
    }

    pub fn rebalance(&self, _: &str) -> Response<Rebalance> {
        let leaving = self.brokers.members.iter().filter(|it| it.is_leaving).map(|it| it.name.clone()).collect();
        Ok(Rebalance { leaving, ..Rebalance::default() })
    }

    pub fn put_min_in_sync(&mut self, member: &str, copies: i32) -> Response<()> {
        self.commit(member).map(|()| self.brokers.min_in_sync = copies as usize)
    }

    pub fn put_factor(&mut self, member: &str, replicas: i32) -> Response<()> {
        self.commit(member).map(|()| self.brokers.factor = replicas as usize)
    }

    pub fn groups(&self, member: &str) -> Response<Vec<RaftGroupInfo>> {
        let info = |(id, group): (u64, &Group)| RaftGroupInfo {
            id,
            queues: if id == 0 { Vec::new() } else { vec!["//orders".into()] },
            leader: group.leader.clone(),
            leading: group.leader.as_deref() == Some(member),
            in_sync_replicas: Some(group.voters.iter().filter(|it| self.is_in_sync(it) || *it == member).count()),
            min_in_sync_replicas: if id == 0 { 0 } else { self.brokers.min_in_sync },
            replicas: group
                .voters
                .iter()
                .map(|it| Replica { name: it.clone(), voter: true, ..Replica::default() })
                .collect(),
            ..RaftGroupInfo::default()
        };
        Ok((0..).zip(self.brokers.groups()).filter(|(_, group)| group.has(member)).map(info).collect())
    }

    pub fn queues(&self, _: &str) -> Response<Vec<Queue>> {
        let replicas = Vec::from_iter(self.brokers.queue.voters.iter().map(|it| json!({ "name": it, "voter": true })));
        let queue =
            json!({ "vhost": "/", "name": "orders", "leader": self.brokers.queue.leader, "replicas": replicas });
        Ok(vec![serde_json::from_value(queue).expect("a queue")])
    }

    pub fn drain_leaders(&mut self, member: &str, _: Duration) -> Response<u64> {
        self.elect_leaders(Some(member));
        Ok(self.brokers.groups().iter().filter(|group| group.leader.as_deref() == Some(member)).count() as u64)
    }

    pub fn release_machine_version(&mut self, member: &str) -> Response<()> {
        self.pods.get_mut(member).and_then(|pod| pod.process.as_mut()).expect("it responds").holds_machine_version =
            false;
        Ok(())
    }
}
