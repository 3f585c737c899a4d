//! Answers a management API request by querying all members and merging their replies.
//!
//! It waits at most [`REPORT_TIMEOUT`]. The response lists the members that did not reply.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_access::{Identity, Operation};
use holdfast_machines::ids::{ConsumerId, MemberId, QueueId, SessionId};
use holdfast_machines::meta::{MetaMachine, Placement, Vhost};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::authorize_queue_access::{LedQueue, QueueAccess};
use crate::admin::last_known_member_stats::{StatsCache, StatsView};
use crate::admin::management_requests::exchange_details;
use crate::admin::queue_and_policy_reports::queue_report;
use crate::admin::requests::AdminState;
use crate::admin::zone_risks::with_unreported_risks;
use crate::admin::{
    AdminError, AdminErrorKind, AdminReply, ClientReport, ClientsReport, ConsumerActivity, ConsumerDetails,
    ExchangeStats, LeaderQueueStats, ManagementReply, MemberCounters, MembersReport, MessagePaths, OwnLink,
    QueueDetail, QueueName, RepairReport, Sample, VhostTotals, Vhosts, WaitingMessage, ZoneRisk,
};
use crate::api::refused;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::Peer;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::cx::Cx;
use crate::findings::merge::merged;
use crate::io::{AdminRequestId, ConnId};
use crate::leaders::message_peek::Peek;
use crate::member::Member;
use crate::peer_protocol::stats_reports::{ReportPart, ReportQuery};
use crate::shovels::Shovels;
use crate::stats::{
    ConnectionCounts, Finding, InspectionResult, LoginReport, OwnerMemoryUsage, ReaderCounts, SessionReport,
};

/// How long a request waits for the reports of other members.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The messages of exchanges, by virtual host and name.
pub(super) type ExchangeCounts = BTreeMap<String, BTreeMap<String, ExchangeStats>>;

/// The purpose for which a request gathers reports.
#[derive(Debug)]
pub(crate) enum GatherPurpose {
    Queues {
        request: AdminRequestId,
        vhosts: Vhosts,
        name: Option<String>,
    },
    SomeQueues {
        request: AdminRequestId,
        queues: Vec<QueueId>,
    },
    Counters {
        request: AdminRequestId,
    },
    Logins {
        request: AdminRequestId,
    },
    MemoryUsage {
        request: AdminRequestId,
    },
    Totals {
        request: AdminRequestId,
        vhosts: Vhosts,
    },
    History {
        request: AdminRequestId,
    },
    Clients {
        request: AdminRequestId,
    },
    Exchanges {
        request: AdminRequestId,
        vhosts: Vhosts,
    },
    Paths {
        request: AdminRequestId,
    },
    Members {
        request: AdminRequestId,
    },
    Links {
        request: AdminRequestId,
        vhosts: Vhosts,
    },
    /// To show messages that wait in a queue.
    Messages {
        request: AdminRequestId,
    },
    /// To find chosen messages in a queue.
    Reach {
        request: AdminRequestId,
    },
    Inspection {
        request: AdminRequestId,
    },
    Findings {
        request: AdminRequestId,
    },
    Sessions {
        request: AdminRequestId,
    },
    /// To find out whether clients exceed the limits of their users or virtual hosts.
    ConnectionCounts {
        conns: Vec<ConnId>,
    },
}

/// A part of another member's report.
pub(crate) struct IncomingReport {
    pub(crate) from: MemberId,
    /// The number of the request that it responds to.
    pub(crate) number: u64,
    pub(crate) is_last: bool,
    pub(crate) part: ReportPart,
}

/// A request that waits for the reports of other members.
#[derive(Debug)]
struct PendingGather {
    wanted: GatherPurpose,
    waits_for: BTreeSet<MemberId>,
    begun: Instant,
    until: Instant,
    /// Members that were not asked: they are suspected, or the cluster's machine version is too old for reports.
    silent: BTreeSet<MemberId>,
    clients: Vec<(MemberId, ClientReport)>,
    paths: Vec<(MemberId, MessagePaths)>,
    exchanges: ExchangeCounts,
    history: BTreeMap<u64, Sample>,
    uses: Vec<ConnectionCounts>,
    memory_usage: Vec<(MemberId, OwnerMemoryUsage)>,
    risks: BTreeSet<ZoneRisk>,
    repairs: Vec<RepairReport>,
    messages: Vec<WaitingMessage>,
    reach: u64,
    inspection_result: Option<InspectionResult>,
    findings: Vec<Finding>,
    sessions: BTreeMap<SessionId, SessionReport>,
    single_active: BTreeMap<QueueId, ConsumerId>,
    counters: Vec<(MemberId, MemberCounters)>,
    logins: Option<LoginReport>,
    links: Vec<(MemberId, OwnLink)>,
    readers: BTreeMap<QueueId, ReaderCounts>,
}

impl PendingGather {
    fn add(&mut self, from: MemberId, part: ReportPart) {
        for ((vhost, name), stats) in part.exchanges {
            let sum = self.exchanges.entry(vhost).or_default().entry(name).or_default();
            sum.published = sum.published + stats.published;
            sum.routed = sum.routed + stats.routed;
        }
        part.history.into_iter().for_each(|(at_ms, sample)| *self.history.entry(at_ms).or_default() += sample);
        part.details
            .readers
            .into_iter()
            .for_each(|(queue, readers)| *self.readers.entry(queue).or_default() += readers);
        self.uses.extend(part.uses);
        self.memory_usage.extend(part.memory_usage.into_iter().map(|held| (from, held)));
        self.risks.extend(part.risks);
        self.repairs.extend(part.repairs);
        self.messages.extend(part.messages);
        self.reach += part.reach;
        self.inspection_result = part.inspection;
        self.findings.extend(part.findings);
        self.logins = part.logins;
        self.sessions.extend(part.sessions);
        self.single_active.extend(part.details.single_active);
        self.counters.extend(part.details.counters.map(|counters| (from, counters)));
        self.links.extend(part.details.links.into_iter().map(|link| (from, link)));
        self.paths.extend(part.paths.into_iter().map(|paths| (from, paths)));
        self.clients.extend(part.clients.into_iter().map(|client| (from, client)));
    }
}

/// All requests that wait for reports, by the number of their question.
#[derive(Debug, Default)]
pub(crate) struct PendingGathers {
    last: u64,
    open: BTreeMap<u64, PendingGather>,
    known: StatsCache,
    /// Clients that can be admitted or refused now, each with the counts of all members.
    counted: Vec<(Vec<ConnId>, Vec<ConnectionCounts>)>,
}

impl PendingGathers {
    /// Adds a part of a report to the request with this number, which may have ended.
    fn add(&mut self, from: MemberId, number: u64, mut part: ReportPart, now: Instant) {
        match self.open.get_mut(&number) {
            Some(gathering) => {
                self.known.take(from, &mut part, now);
                gathering.add(from, part);
            }
            None => self.known.take_late(from, part, now),
        }
    }
}

impl Member {
    /// Asks all members a question. Answers the request when all have reported, or after [`REPORT_TIMEOUT`].
    pub(super) fn gather(&mut self, query: ReportQuery, wanted: GatherPurpose) {
        let me = self.cluster.me();
        let knows_reports = self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::MANAGEMENT);
        let members = self.cluster.metadata().into_iter().flat_map(|meta| meta.members());
        let others: Vec<MemberId> = members.map(|(member, _)| member).filter(|member| *member != me).collect();
        let knows_query = |peer: &Peer| query != ReportQuery::Findings || peer.supports >= MachineVersion::FINDINGS;
        let answers = |member: &MemberId| {
            knows_reports && self.cluster.network.peers.get(*member).is_some_and(|it| !it.suspected && knows_query(it))
        };
        let (waits_for, silent): (BTreeSet<MemberId>, BTreeSet<MemberId>) = others.into_iter().partition(answers);
        let number = self.ask_for_reports(&query, wanted, waits_for, silent);
        let mut parts = self.report(&query);
        if query == ReportQuery::Findings {
            parts[0].findings.extend(self.findings.of_other_members());
        }
        let now = self.cx.now;
        parts.into_iter().for_each(|part| self.admin.gathers.add(me, number, part, now));
        self.admin.finish_gathers(&mut self.shovels, &mut self.cluster, &mut self.cx);
    }

    /// Asks the members in `waits_for`, which may include this one. Returns the number of the question.
    fn ask_for_reports(
        &mut self,
        query: &ReportQuery,
        wanted: GatherPurpose,
        waits_for: BTreeSet<MemberId>,
        silent: BTreeSet<MemberId>,
    ) -> u64 {
        let until = self.cx.now + REPORT_TIMEOUT;
        let gathering = PendingGather {
            wanted,
            waits_for,
            begun: self.cx.now,
            until,
            silent,
            clients: Vec::new(),
            paths: Vec::new(),
            exchanges: ExchangeCounts::new(),
            history: BTreeMap::new(),
            uses: Vec::new(),
            memory_usage: Vec::new(),
            risks: BTreeSet::new(),
            repairs: Vec::new(),
            messages: Vec::new(),
            reach: 0,
            inspection_result: None,
            findings: Vec::new(),
            logins: None,
            sessions: BTreeMap::new(),
            single_active: BTreeMap::new(),
            counters: Vec::new(),
            links: Vec::new(),
            readers: BTreeMap::new(),
        };
        let gatherings = &mut self.admin.gathers;
        gatherings.last += 1;
        let number = gatherings.last;
        for member in &gathering.waits_for {
            self.cluster.network.send_or_take(
                *member,
                PeerMessage::AskReport { number, query: query.clone() },
                &mut self.cx,
            );
        }
        gatherings.open.insert(number, gathering);
        number
    }

    /// Asks a queue's leader about messages that wait there, if the user may read them.
    pub(super) fn ask_leader(
        &mut self,
        access: QueueAccess<'_>,
        query: impl FnOnce(QueueId) -> ReportQuery,
        wanted: GatherPurpose,
    ) -> Result<(), AdminError> {
        // The holder of a certificate administers the cluster, and reads no messages.
        let user = if access.user.is_admin_certificate() { &Identity::default() } else { access.user };
        let LedQueue { queue, leader, .. } = self.led_queue(QueueAccess { user, ..access }, Operation::Browse)?;
        self.ask_member(leader, &query(queue), wanted);
        Ok(())
    }

    pub(super) fn ask_member(&mut self, member: MemberId, query: &ReportQuery, wanted: GatherPurpose) {
        self.ask_for_reports(query, wanted, BTreeSet::from([member]), BTreeSet::new());
    }

    /// Asks all members to count connections and channels, for each client whose user or virtual host limits them.
    /// Admits or refuses the clients for which the counts have arrived. Returns true if there was anything to do.
    pub(crate) fn gather_connection_counts(&mut self) -> bool {
        let to_count = self.clients.logins.take_to_count();
        let mut any = !to_count.is_empty();
        if any {
            self.gather(ReportQuery::Uses, GatherPurpose::ConnectionCounts { conns: to_count });
        }
        for (conns, uses) in std::mem::take(&mut self.admin.gathers.counted) {
            any = true;
            for conn in conns {
                self.clients.connections.connections_counted(conn, &uses, &self.cluster, &self.cx);
            }
        }
        any
    }

    /// Answers another member's question with a report.
    pub(crate) fn handle_report_query(&mut self, from: MemberId, number: u64, query: ReportQuery) {
        if let ReportQuery::Messages { queue, skip, count } = query {
            let peek = Peek { number, from, queue, skip, count };
            return self.leaders.peek_messages(peek, &mut self.cluster, &mut self.cx);
        }
        if let ReportQuery::Find { queue, request } = query {
            return self.job_runner().find(from, number, queue, *request);
        }
        let parts = self.report(&query);
        let last = parts.len() - 1;
        let reads_resources = from == self.cluster.me()
            || self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::RESOURCE_REPORTS);
        for (at, mut part) in parts.into_iter().enumerate() {
            let is_last = at == last;
            if !reads_resources {
                part.remove_resources();
            }
            let message = match has_detailed_reports(self.cluster.metadata()) {
                true => PeerMessage::DetailedReport { number, is_last, part: Box::new(part) },
                false => PeerMessage::Report { number, is_last, part: Box::new(part) },
            };
            self.cluster.network.send_or_take(from, message, &mut self.cx);
        }
    }
}

impl AdminState {
    /// Handles a part of another member's report.
    pub(crate) fn handle_report_part(
        &mut self,
        IncomingReport { from, number, is_last, part }: IncomingReport,
        shovels: &mut Shovels,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let gatherings = &mut self.gathers;
        gatherings.add(from, number, part, cx.now);
        if is_last && gatherings.open.get_mut(&number).is_some_and(|gathering| gathering.waits_for.remove(&from)) {
            self.finish_gathers(shovels, cluster, cx);
        }
    }

    /// Answers the requests for which all reports have arrived, or which have waited long enough.
    pub(crate) fn finish_gathers(&mut self, shovels: &mut Shovels, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        let is_over = |_: &u64, it: &mut PendingGather| it.waits_for.is_empty() || now >= it.until;
        let over: Vec<_> = self.gathers.open.extract_if(.., is_over).map(|(_, gathering)| gathering).collect();
        if !over.is_empty() {
            self.gathers.known.forget_old(now);
        }
        for gathering in over {
            let name = |member: MemberId| cluster.member_view().name_or_number(member);
            let late: BTreeSet<String> = gathering.waits_for.iter().map(|member| name(*member)).collect();
            let silent: Vec<String> =
                gathering.silent.iter().map(|member| name(*member)).chain(late.iter().cloned()).collect();
            let answers = StatsView {
                known: &self.gathers.known,
                since: gathering.begun,
                late: &late,
                readers: &gathering.readers,
            };
            let (request, reply) = match &gathering.wanted {
                GatherPurpose::ConnectionCounts { conns } => {
                    self.gathers.counted.push((conns.clone(), gathering.uses));
                    continue;
                }
                GatherPurpose::Queues { request, vhosts, name } => {
                    let queues = queue_details(vhosts, name.as_deref(), Some(answers), cluster, cx);
                    (*request, ManagementReply::Queues(queues))
                }
                GatherPurpose::SomeQueues { request, queues } => {
                    (*request, ManagementReply::Queues(details_of(queues, Some(answers), cluster, cx)))
                }
                GatherPurpose::Counters { request } => {
                    let counters = gathering.counters.into_iter().map(|(member, counters)| (name(member), counters));
                    (*request, ManagementReply::Counters(counters.collect()))
                }
                GatherPurpose::Logins { request } => {
                    let Some(report) = gathering.logins else {
                        let error = refused(AdminErrorKind::Unavailable, "that member has not responded", "ask again");
                        cluster.admin_requests.reply(*request, Err(error), cx);
                        continue;
                    };
                    (*request, ManagementReply::Logins(report))
                }
                GatherPurpose::MemoryUsage { request } => {
                    let all = gathering.memory_usage.into_iter().map(|(member, held)| (name(member), held));
                    (*request, ManagementReply::Holdings(all.collect()))
                }
                GatherPurpose::Totals { request, vhosts } => {
                    (*request, ManagementReply::Totals(vhost_totals(vhosts, Some(answers), cluster.metadata(), cx)))
                }
                GatherPurpose::History { request } => {
                    let samples = gathering.history.into_iter().collect();
                    (*request, ManagementReply::History { now_ms: cx.wall_ms, samples })
                }
                GatherPurpose::Exchanges { request, vhosts } => {
                    let exchanges = exchange_details(vhosts, Some(&gathering.exchanges), cluster.metadata());
                    (*request, ManagementReply::Exchanges(exchanges))
                }
                GatherPurpose::Links { request, vhosts } => {
                    (*request, ManagementReply::Links(shovels.link_reports(vhosts, gathering.links, cluster)))
                }
                GatherPurpose::Paths { request } => {
                    let paths = gathering.paths.into_iter().map(|(member, paths)| (name(member), paths));
                    (*request, ManagementReply::Paths(paths.collect()))
                }
                GatherPurpose::Messages { request } | GatherPurpose::Reach { request } if !silent.is_empty() => {
                    cluster.admin_requests.reply(*request, Err(silent_leader()), cx);
                    continue;
                }
                GatherPurpose::Inspection { request } => {
                    let Some(result) = gathering.inspection_result else {
                        cluster.admin_requests.reply(*request, Err(silent_leader()), cx);
                        continue;
                    };
                    (*request, ManagementReply::Inspection(result))
                }
                GatherPurpose::Findings { request } => {
                    let is_silent =
                        |member| gathering.silent.contains(&member) || gathering.waits_for.contains(&member);
                    (*request, ManagementReply::Findings(merged(gathering.findings, is_silent)))
                }
                GatherPurpose::Sessions { request } => (*request, ManagementReply::Sessions(gathering.sessions)),
                GatherPurpose::Reach { request } => (*request, ManagementReply::Reach(gathering.reach)),
                GatherPurpose::Messages { request } => (*request, ManagementReply::Messages(gathering.messages)),
                GatherPurpose::Members { request } => {
                    let all = cluster.metadata().into_iter().flat_map(|meta| meta.members());
                    let members = all.filter_map(|(member, _)| answers.of_member(member, name(member), cx));
                    let (members, risks) =
                        (members.collect(), with_unreported_risks(gathering.risks, cluster.member_view()));
                    let (repairs, clocks) =
                        (gathering.repairs, cluster.time.clock_offsets_ms(cluster.member_view(), cx));
                    (*request, ManagementReply::Members(MembersReport { members, risks, repairs, silent, clocks }))
                }
                GatherPurpose::Clients { request } => {
                    let clients = gathering.clients.into_iter().map(|(member, mut client)| {
                        add_activities(&mut client, &gathering.single_active, cluster.metadata());
                        (name(member), client)
                    });
                    (*request, ManagementReply::Clients(ClientsReport { clients: clients.collect(), silent }))
                }
            };
            cluster.admin_requests.reply(request, Ok(AdminReply::Management(Box::new(reply))), cx);
        }
    }
}

fn silent_leader() -> AdminError {
    refused(AdminErrorKind::Unavailable, AdminError::SILENT_LEADER, "ask again")
}

pub(super) fn has_detailed_reports(metadata: Option<&MetaMachine>) -> bool {
    metadata.is_some_and(|meta| meta.version() >= MachineVersion::DETAILED_REPORTS)
}

/// Notes which of a client's consumers get messages. `single_active` is what the leaders of queues have reported.
fn add_activities(
    client: &mut ClientReport,
    single_active: &BTreeMap<QueueId, ConsumerId>,
    metadata: Option<&MetaMachine>,
) {
    let Some((meta, vhost)) = metadata.and_then(|meta| Some((meta, meta.vhost(&client.vhost)?))) else {
        return;
    };
    for consumer in client.channels.iter_mut().flat_map(|channel| &mut channel.consumers) {
        let Some(queue) = vhost.queues.get(&consumer.queue) else { continue };
        consumer.activity = match (single_active.get(queue), &consumer.details) {
            (_, Some(ConsumerDetails { place: Some(place), .. })) => Some(place.activity),
            (Some(active), Some(it)) if *active == it.id => Some(ConsumerActivity::SingleActive),
            (Some(_), Some(_)) => Some(ConsumerActivity::Waiting),
            _ if meta.settings_of(*queue).is_some_and(|(_, limits)| limits.single_active) => None,
            _ => Some(ConsumerActivity::Up),
        };
    }
}

/// The queues of these virtual hosts, in the order of their creation. With `name`, only those of this name.
pub(super) fn queues_in(vhosts: &Vhosts, name: Option<&str>, metadata: Option<&MetaMachine>) -> Vec<QueueId> {
    let Some(meta) = metadata else { return Vec::new() };
    let wanted = vhosts.within(meta).into_iter().map(|(_, vhost)| &vhost.queues);
    let mut queues: Vec<QueueId> = match name {
        Some(name) => wanted.filter_map(|queues| queues.get(name)).copied().collect(),
        None => wanted.flat_map(|queues| queues.values()).copied().collect(),
    };
    queues.sort_unstable();
    queues
}

pub(super) fn queue_names_in(vhosts: &Vhosts, metadata: Option<&MetaMachine>) -> Vec<QueueName> {
    let Some(meta) = metadata else { return Vec::new() };
    let wanted = vhosts.within(meta).into_iter();
    let queues = wanted.flat_map(|(vhost, info)| info.queues.iter().map(move |(name, queue)| (vhost, name, *queue)));
    let named = queues.map(|(vhost, name, queue)| {
        let policy = meta.policy_of(queue);
        QueueName {
            queue,
            vhost: vhost.to_owned(),
            name: name.clone(),
            policy: policy.and_then(|policy| policy.user.clone()),
            operator_policy: policy.and_then(|policy| policy.operator.clone()),
            is_kafka_partition: meta.queue(queue).is_some_and(|info| info.kafka_topic().is_some()),
        }
    });
    named.collect()
}

/// Describes queues. Without `answers`, their leaders were not asked.
pub(super) fn queue_details(
    vhosts: &Vhosts,
    name: Option<&str>,
    answers: Option<StatsView>,
    cluster: &Cluster,
    cx: &Cx,
) -> Vec<QueueDetail> {
    details_of(&queues_in(vhosts, name, cluster.metadata()), answers, cluster, cx)
}

/// The same for chosen queues.
pub(super) fn details_of(
    queues: &[QueueId],
    answers: Option<StatsView>,
    cluster: &Cluster,
    cx: &Cx,
) -> Vec<QueueDetail> {
    let Some(meta) = cluster.metadata() else { return Vec::new() };
    let detail = |queue: QueueId| {
        let info = meta.queue(queue)?;
        let report = queue_report(meta, queue, info, cluster);
        let known = answers.and_then(|answers| answers.of_queue(queue, cx));
        let usage = answers.and_then(|answers| answers.usage_of(queue));
        let is_late = answers.zip(report.leader.as_ref()).is_some_and(|(it, leader)| it.late.contains(leader));
        let (stats, stale_since_ms) = (known.map(|(stats, _)| stats), known.and_then(|(_, since)| since));
        let stream_rules = meta.stream_rules(queue);
        let topic_settings = meta.topic_settings(queue).clone();
        Some(QueueDetail {
            info: info.clone(),
            report,
            stream_rules,
            topic_settings,
            stats,
            usage,
            stale_since_ms,
            is_late,
        })
    };
    queues.iter().copied().filter_map(detail).collect()
}

/// Sums up the queues of virtual hosts. Without `answers`, their leaders were not asked.
pub(super) fn vhost_totals(
    vhosts: &Vhosts,
    answers: Option<StatsView>,
    metadata: Option<&MetaMachine>,
    cx: &Cx,
) -> Vec<VhostTotals> {
    let sum = |vhost: &Vhost, answers: StatsView| {
        let mut sum = LeaderQueueStats::default();
        let known = vhost.queues.values().filter_map(|queue| answers.of_queue(*queue, cx));
        known.for_each(|(stats, _)| sum += &stats);
        sum
    };
    let of = |(name, vhost): (&str, &Vhost)| VhostTotals {
        vhost: name.to_owned(),
        queues: vhost.queues.len(),
        stats: answers.map(|answers| sum(vhost, answers)),
    };
    let all = metadata.into_iter().flat_map(|meta| meta.user_vhosts());
    all.filter(|(name, _)| vhosts.include(name)).map(of).collect()
}

/// Returns the member that leads this queue, or fails if there is none.
pub(super) fn need_leader(
    meta: &MetaMachine,
    queue: QueueId,
    replicas: &Replicas,
    leaders: &KnownLeaders,
) -> Result<MemberId, AdminError> {
    let leader = match meta.queue(queue).map(|info| info.placement) {
        Some(Placement::Transient { owner }) => Some(owner.member),
        Some(Placement::Replicated { group }) => {
            let announced = leaders.leader_of(group);
            replicas.hosts().and_then(|host| host.leader(group)).or(announced)
        }
        None => None,
    };
    leader.ok_or_else(|| refused(AdminErrorKind::Unavailable, AdminError::NO_LEADER, "ask again"))
}
