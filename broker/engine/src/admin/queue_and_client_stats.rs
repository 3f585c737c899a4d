//! Collects stats for the management API about the queues that this member leads and the clients connected to it.
//!
//! Members send these reports to each other.

use holdfast_machines::codec::Codec;
use holdfast_machines::ids::{QueueId, RaftGroupId, SessionId};
use holdfast_machines::queue::{Meter, QueueMachine, QueueStats};
use holdfast_machines::time::Duration;
use holdfast_session::{ConsumerView, HandshakeView};

use crate::admin::queue_and_policy_reports::members_behind;
use crate::admin::stream_disk_and_lag::{lag_ms, stream_disk_usage};
use crate::admin::zone_risks::zone_risks;
use crate::admin::{
    ChannelReport, ClientDetails, ClientReport, ConsumerDetails, ConsumerReport, ExchangeStats, Growth, Inspection,
    InspectionResult, LeaderQueueStats, MemberStats, MoveReport, MoveState, OwnQueue, QueueUsage, Rate, RepairReport,
    SessionReport, Uncommitted, ZoneRisk,
};
use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::former_consumers::ClientNames;
use crate::clients::connections::hold_reasons;
use crate::clients::connections::session_state::{Channel, Client};
use crate::clients::consumers::ack_timeouts::AckTimeout;
use crate::leaders::head_timestamps::Head;
use crate::leaders::oldest_message_age::OldMessage;
use crate::member::Member;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stats_reports::{ReportPart, ReportQuery};
use crate::stats::{RateLimitedDelivery, UnfinishedJob};

/// The maximum size of the properties that a client sent about itself. Reports leave out larger properties.
const MAX_PROPERTIES_BYTES: usize = 4 << 10;
/// A part of a report ends after the item that brings it to this size.
const PART_BYTES: usize = 256 << 10;

impl Member {
    /// Answers a question about this member, in parts of limited size. Returns at least one part.
    pub(crate) fn report(&mut self, query: &ReportQuery) -> Vec<ReportPart> {
        let mut parts = vec![ReportPart::default()];
        let mut bytes = 0;
        let mut next = |parts: &mut Vec<ReportPart>, size: usize| {
            if bytes > PART_BYTES {
                parts.push(ReportPart::default());
                bytes = 0;
            }
            bytes += size;
        };
        match query {
            ReportQuery::Queues | ReportQuery::Queue(_) | ReportQuery::SomeQueues(_) => {
                for (queue, reported, usage) in self.queue_stats(query) {
                    let tags = [&usage.single_active_tag, &usage.exclusive_tag];
                    let names = usage.named_consumers().map(|(consumer, _)| 48 + consumer.name.len());
                    next(&mut parts, 48 + tags.into_iter().flatten().map(String::len).chain(names).sum::<usize>());
                    if let Some(part) = parts.last_mut() {
                        part.queues.push((queue, reported));
                        part.details.usages.push((queue, usage));
                    }
                }
                for readers in self.readers_for(query) {
                    next(&mut parts, 48);
                    parts.last_mut().into_iter().for_each(|part| part.details.readers.push(readers));
                }
            }
            ReportQuery::Counters => parts[0].details.counters = Some(self.cx.counters()),
            ReportQuery::Logins => parts[0].logins = Some(self.login_report()),
            ReportQuery::MemoryUsage => {
                for held in self.memory_usage() {
                    next(&mut parts, 32 + held.vhost.len() + held.user.len());
                    if let Some(part) = parts.last_mut() {
                        part.memory_usage.push(held);
                    }
                }
            }
            ReportQuery::Findings => {
                for finding in self.findings.of_this_member(&self.cluster) {
                    next(&mut parts, finding.to_bytes().len());
                    if let Some(part) = parts.last_mut() {
                        part.findings.push(finding);
                    }
                }
            }
            ReportQuery::Links => {
                for link in self.own_links() {
                    next(&mut parts, link.to_bytes().len());
                    if let Some(part) = parts.last_mut() {
                        part.details.links.push(link);
                    }
                }
            }
            ReportQuery::Exchanges => {
                let now_ms = self.cx.wall_ms;
                for (vhost, name, traffic) in self.clients.publishers.exchanges.all() {
                    next(&mut parts, 32 + vhost.len() + name.len());
                    let (published, routed) = (Rate::of(&traffic.published, now_ms), Rate::of(&traffic.routed, now_ms));
                    let reported = ((vhost.to_owned(), name.to_owned()), ExchangeStats { published, routed });
                    parts.last_mut().into_iter().for_each(|part| part.exchanges.push(reported.clone()));
                }
            }
            ReportQuery::Reach { queue, messages } => {
                parts[0].reach = self.leaders.reach(*queue, messages, &self.cluster);
            }
            ReportQuery::Inspect { queue, what } => parts[0].inspection = self.inspection_result(*queue, *what),
            ReportQuery::Sessions(sessions) => {
                parts[0].sessions = sessions.iter().filter_map(|id| Some((*id, self.session_report(*id)?))).collect();
            }
            ReportQuery::Paths(end) => parts[0].paths = vec![self.message_paths(end)],
            ReportQuery::History(queue) => parts[0].history = self.leaders.history_of(*queue, &self.cluster, &self.cx),
            ReportQuery::Uses => parts[0].uses = self.clients.connections.connection_counts(&self.cluster),
            ReportQuery::Member => {
                let (reported, risks) = self.member_stats();
                (parts[0].members, parts[0].repairs) = (vec![reported], self.repairs());
                for risk in risks {
                    next(&mut parts, 32 + risk.queue.len());
                    parts.last_mut().into_iter().for_each(|part| part.risks.push(risk.clone()));
                }
            }
            // `Leaders` sends these answers, because it may have to read the messages from the disk.
            ReportQuery::Messages { .. } | ReportQuery::Find { .. } => {}
            ReportQuery::Clients | ReportQuery::Consumers(_) => {
                let only = if let ReportQuery::Consumers(queue) = query { Some(*queue) } else { None };
                for (_, machine, queue) in self.led_queues(only.as_ref().map(std::slice::from_ref)) {
                    let Some((active, _)) = machine.single_active_consumer(queue) else { continue };
                    next(&mut parts, 32);
                    parts.last_mut().into_iter().for_each(|part| part.details.single_active.push((queue, active)));
                }
                let is_wanted = |client: &Client| {
                    let has_consumer = |queue| client.channels.values().any(|channel| consumes(channel, queue));
                    client.session.is_open() && client.endpoint.caller.is_listed() && only.is_none_or(has_consumer)
                };
                let sessions = self.clients.connections.all().filter(|(_, client)| is_wanted(client));
                let others = self.clients.connections.raw.values().filter(|raw| raw.is_open() && only.is_none());
                let others = others.filter(|raw| raw.endpoint.caller.is_listed()).map(|raw| {
                    let mut report = endpoint_report(raw.conn.0, &raw.endpoint, self.cx.wall_ms);
                    raw.stats.add_to(&mut report.properties);
                    report.with_hold_reason(hold_reasons::of_kafka(raw, &self.clients.publishers.quotas, self.cx.now))
                });
                for report in sessions.map(|(conn, client)| client_report(conn.0, client, only, self)).chain(others) {
                    next(&mut parts, size_of_client(&report));
                    if let Some(part) = parts.last_mut() {
                        part.clients.push(report);
                    }
                }
            }
        }
        parts
    }

    /// `None` unless this member leads the queue.
    fn inspection_result(&self, queue: QueueId, what: Inspection) -> Option<InspectionResult> {
        let (group, machine, _) = self.led_queues(Some(&[queue])).pop()?;
        let now_ms = self.leaders.time_of(group, &self.cluster, &self.cx);
        Some(match what {
            Inspection::Unacked { after, count } => {
                InspectionResult::Unacked { page: machine.unacked(queue, after, count.into(), now_ms) }
            }
            Inspection::Jobs => InspectionResult::Jobs { jobs: self.job_reports(group, machine, queue) },
            Inspection::MessageGroups { count } => {
                InspectionResult::MessageGroups { report: machine.message_groups(queue, count.into(), now_ms) }
            }
        })
    }

    fn session_report(&self, id: SessionId) -> Option<SessionReport> {
        let connections = &self.clients.connections;
        let connected = connections.client_of(id).and_then(ClientNames::of);
        let ClientNames { peer, user, own_name } = connected.or_else(|| connections.former_consumers.names(id))?;
        Some(SessionReport {
            member: self.cluster.member_view().name_or_number(self.cluster.me()),
            peer,
            user,
            own_name,
        })
    }

    /// The queues that this member leads or has alone, each with its group and machine. With `only`, those among these.
    pub(super) fn led_queues(&self, only: Option<&[QueueId]>) -> Vec<(RaftGroupId, &QueueMachine, QueueId)> {
        let own = self.cluster.local.transient_group();
        let machine_of = |group| self.leaders.queue_machine(group, &self.cluster);
        let Some(only) = only else {
            let groups = self.cluster.leaders.led_here().chain([own]);
            let machines = groups.filter_map(|group| Some((group, machine_of(group)?)));
            return machines.flat_map(|(group, it)| it.queues().map(move |(queue, _)| (group, it, queue))).collect();
        };
        let led = |queue: &QueueId| {
            let group = group_of(self.cluster.metadata()?, *queue)?;
            let is_led = group == own || self.cluster.leaders.leads(group);
            Some((group, machine_of(group).filter(|_| is_led)?, *queue))
        };
        only.iter().filter_map(led).collect()
    }

    /// The queues that this member leads, and the streams that its clients read.
    pub(super) fn own_queues(&mut self) -> Vec<OwnQueue> {
        let (led, mut read) = (self.queue_stats(&ReportQuery::Queues), self.readers_for(&ReportQuery::Queues));
        let named = |queue: QueueId, reported, usage, is_only_read| {
            let info = self.cluster.metadata()?.queue(queue)?;
            let machine =
                group_of(self.cluster.metadata()?, queue).and_then(|it| self.leaders.queue_machine(it, &self.cluster));
            let dropped = machine.map(|machine| machine.dropped(queue)).unwrap_or_default();
            Some(OwnQueue {
                vhost: info.vhost.clone(),
                name: info.name.clone(),
                stats: reported,
                usage,
                dropped,
                is_only_read,
            })
        };
        let mut own = Vec::new();
        for (queue, reported, usage) in led {
            let reported = read.remove(&queue).map_or(reported, |readers| reported.with_readers(readers));
            own.extend(named(queue, reported, usage, false));
        }
        for (queue, readers) in read {
            own.extend(named(queue, LeaderQueueStats::default().with_readers(readers), QueueUsage::default(), true));
        }
        own
    }

    fn queue_stats(&mut self, query: &ReportQuery) -> Vec<(QueueId, LeaderQueueStats, QueueUsage)> {
        let (mut reported, mut old, mut heads) = (Vec::new(), Vec::new(), Vec::new());
        for (group, machine, queue) in self.led_queues(query.queues()) {
            let Some(stats) = machine.stats(queue) else { continue };
            let now_ms = self.leaders.time_of(group, &self.cluster, &self.cx);
            let oldest = machine.oldest_index(queue);
            let arrived_ms = oldest.and_then(|index| machine.applied_ms(index));
            if let (Some(index), None) = (oldest, arrived_ms) {
                old.push((reported.len(), OldMessage { group, queue, index }));
            }
            heads.extend(machine.head(queue).map(|at| (reported.len(), Head { group, queue, at })));
            let stream = machine.stream(queue);
            let consumers: Vec<_> = stream.iter().flat_map(|it| self.kafka.lags.consumers_of(queue, it)).collect();
            let lags_ms = stream.map(|it| consumers.iter().map(|named| lag_ms(it, named.offset, now_ms)).collect());
            let usage = QueueUsage {
                capacity_millionths: (machine.consumer_capacity(queue, now_ms) * 1e6).round() as u32,
                head_timestamp: Some(None),
                single_active_tag: machine.single_active_consumer(queue).map(|(_, tag)| tag),
                exclusive_tag: machine.exclusive_consumer_tag(queue),
                stream: stream.map(|stream| holdfast_machines::queue::StreamSummary { consumers, ..stream.summary() }),
                lags_ms: lags_ms.unwrap_or_default(),
                paused_for_ms: machine.paused_since_ms(queue).map(|since_ms| now_ms.saturating_sub(since_ms)),
                delivery_rate: machine.delivery_rate(queue).map(|rate| RateLimitedDelivery {
                    per_second: rate.per_second,
                    first_expiry_ms: machine.first_expiry_ms(queue).map(|at_ms| at_ms.saturating_sub(now_ms)),
                }),
                job: machine.job(queue).map(|job| UnfinishedJob { id: job.summary().id, state: job.summary().state }),
                memory_bytes: Some(machine.memory_bytes(queue)),
            };
            reported.push((queue, stats_of(machine, queue, stats, arrived_ms, now_ms), usage));
        }
        let (places, old): (Vec<usize>, Vec<OldMessage>) = old.into_iter().unzip();
        if *query == ReportQuery::Queues {
            self.leaders.forget_arrivals_except(&old);
        }
        self.leaders.look_up_arrivals(&old, &mut self.cluster, &mut self.cx);
        for (place, old) in places.into_iter().zip(old) {
            let arrived_ms = self.leaders.arrivals().of(old.queue);
            let now_ms = self.leaders.time_of(old.group, &self.cluster, &self.cx);
            reported[place].1.oldest_age_ms = arrived_ms.map(|at_ms| now_ms.saturating_sub(at_ms));
        }
        let (places, heads): (Vec<usize>, Vec<Head>) = heads.into_iter().unzip();
        let timestamps = self.leaders.head_timestamps(&heads, &mut self.cluster, &mut self.cx);
        for (place, timestamp) in places.into_iter().zip(timestamps) {
            reported[place].2.head_timestamp = timestamp;
        }
        reported
    }
}

fn stats_of(
    machine: &QueueMachine,
    queue: QueueId,
    stats: QueueStats,
    arrived_ms: Option<u64>,
    now_ms: u64,
) -> LeaderQueueStats {
    let activity = machine.activity(queue).unwrap_or_default();
    let (ready_bytes, unacked_bytes) = machine.body_bytes(queue);
    let (ready, unacked) = machine.growth(queue, now_ms);
    let rate = |meter: Meter| Rate::of(&meter, now_ms);
    LeaderQueueStats {
        ready: stats.ready,
        ready_bytes,
        unacked: stats.unacked,
        unacked_bytes,
        consumers: stats.consumers,
        dead_letters: Some(machine.dead_letters_of(queue)),
        oldest_age_ms: arrived_ms.map(|at_ms| now_ms.saturating_sub(at_ms)),
        published: rate(activity.published),
        delivered: rate(activity.delivered),
        redelivered: rate(activity.redelivered),
        acknowledged: rate(activity.acknowledged),
        growth: Some(Growth { ready, unacked }),
    }
}

impl Member {
    /// Returns the moves that are running or blocked. Only the leader of the metadata knows them.
    fn repairs(&self) -> Vec<RepairReport> {
        let moves = self.placement.rebalance_report(&self.cluster, &self.cx).map(|report| report.moves);
        let goes_on = |it: &MoveReport| matches!(it.state, MoveState::Running | MoveState::Held);
        let report = |it: MoveReport| RepairReport {
            queues: it.queues,
            from: it.from,
            to: it.to,
            state: if it.state == MoveState::Held { "held" } else { "running" }.to_owned(),
            why: it.why,
            since_ms: it.since_ms,
        };
        moves.into_iter().flatten().filter(goes_on).map(report).collect()
    }

    fn member_stats(&self) -> (MemberStats, Vec<ZoneRisk>) {
        let statuses = self.cluster.replicas.statuses();
        let behind = members_behind(&statuses, self.cluster.member_view()).into_iter();
        let (memory, space) = (self.cluster.alarms.memory, self.cluster.alarms.space().unwrap_or_default());
        let slowest_write =
            self.cluster.replicas.hosts().map_or(Duration::ZERO, |it| it.slowest_write_time(self.cx.now));
        let reported = MemberStats {
            leading: statuses.iter().filter(|(_, status)| status.me_leading).count() as u64,
            replicas: statuses.len() as u64,
            behind: behind.map(|(name, count)| (name, count as u64)).collect(),
            memory_bytes: memory.used_bytes,
            memory_limit_bytes: memory.high_watermark_bytes,
            disk_free_bytes: space.free_bytes,
            disk_total_bytes: space.total_bytes,
            disk_limit_bytes: space.limit_bytes,
            write_us: self.cluster.replicas.write_time(&self.cx).as_micros() as u64,
            slowest_write_us: slowest_write.as_micros() as u64,
            still_ms: (self.cx.still_ms.per_1000_s(self.cx.wall_ms) / 1000).min(1000),
            connections: self.clients.connections.endpoints().filter(|(_, it)| it.caller.is_listed()).count() as u64,
            dead_letters: self.leaders.dead_letters_waiting(&self.cluster),
            streams: Some(stream_disk_usage(&self.cluster.replicas, &self.cluster.alarms)),
        };
        (reported, zone_risks(&statuses, &self.cluster.replicas, self.cluster.member_view()))
    }
}

/// With `only`, the report has only the consumers of this queue, and their channels.
fn client_report(conn: u64, client: &Client, only: Option<QueueId>, member: &Member) -> ClientReport {
    let (cluster, now_ms) = (&member.cluster, member.cx.wall_ms);
    let properties = client.session.client_properties().filter(|it| it.as_bytes().len() <= MAX_PROPERTIES_BYTES);
    let channels = client.channels.iter().filter(|(_, channel)| only.is_none_or(|queue| consumes(channel, queue)));
    let channels = channels.map(|(id, channel)| {
        let view = client.session.view_channel(*id).unwrap_or_default();
        let consumer = |seen: ConsumerView| {
            let consumer =
                channel.consumers.get(&seen.number).filter(|it| only.is_none_or(|queue| it.queue == queue))?;
            let queue = cluster.metadata().and_then(|meta| meta.queue(consumer.queue))?;
            Some(ConsumerReport {
                tag: seen.tag,
                queue: queue.name.clone(),
                no_ack: consumer.no_ack,
                exclusive: seen.exclusive,
                prefetch: seen.prefetch,
                unacked: seen.unacked,
                timeout_ms: consumer.timeout.as_ref().map_or(0, AckTimeout::limit_ms),
                details: Some(ConsumerDetails {
                    id: client.consumer_id(*id, seen.number),
                    arguments: consumer.arguments.as_ref().map(arguments_of),
                    place: member.clients.streams.place_of(&client.consumer_id(*id, seen.number), cluster),
                }),
                activity: None,
            })
        };
        let (publishes, deliveries) = channel.traffic.report(now_ms);
        ChannelReport {
            number: id.number,
            confirms: view.confirms,
            transactional: view.transactional,
            prefetch: view.prefetch,
            unacked: view.unacked,
            unconfirmed: if view.confirms { channel.publishes.open() } else { 0 },
            uncommitted: Some(Uncommitted { messages: view.uncommitted_messages, acks: view.uncommitted_acks }),
            consumers: view.consumers.into_iter().filter_map(consumer).collect(),
            publishes,
            deliveries,
        }
    });

    let HandshakeView { mechanism, heartbeat_s, frame_max, channel_max } = client.session.view_handshake();
    let (mechanism, socket) = (mechanism.to_owned(), client.endpoint.socket.as_deref().cloned());
    ClientReport {
        blocked: client.blocked.is_some(),

        properties: properties.map(arguments_of).unwrap_or_default(),
        channels: channels.collect(),
        details: Some(ClientDetails { mechanism, heartbeat_s, frame_max, channel_max, socket }),
        ..endpoint_report(conn, &client.endpoint, now_ms)
    }
    .with_protocol(client.endpoint.protocol)
    .with_hold_reason(hold_reasons::of_session(client, &member.clients.connections, cluster))
}

fn endpoint_report(conn: u64, endpoint: &Endpoint, now_ms: u64) -> ClientReport {
    let (traffic, rate) = (&endpoint.traffic, |meter: &Meter| Rate::of(meter, now_ms));
    ClientReport {
        conn,
        peer: endpoint.peer.clone(),
        user: endpoint.identity.name.clone(),
        vhost: endpoint.vhost.clone(),
        tls: !endpoint.plain_port,
        connected_ms: endpoint.connected_ms,
        received_bytes: rate(&traffic.received_bytes),
        sent_bytes: rate(&traffic.sent_bytes),
        published: rate(&traffic.published),
        delivered: rate(&traffic.delivered),
        acknowledged: rate(&traffic.acknowledged),
        details: Some(ClientDetails { socket: endpoint.socket.as_deref().cloned(), ..ClientDetails::default() }),
        ..ClientReport::default()
    }
    .with_protocol(endpoint.protocol)
}

fn consumes(channel: &Channel, queue: QueueId) -> bool {
    channel.consumers.values().any(|consumer| consumer.queue == queue)
}

/// About how large a client's report is when it is encoded with its details.
fn size_of_client(client: &ClientReport) -> usize {
    let consumers = client.channels.iter().flat_map(|channel| &channel.consumers);
    let details: usize = consumers.map(|consumer| consumer.details.to_bytes().len()).sum();
    client.to_bytes().len() + client.details.to_bytes().len() + details
}
