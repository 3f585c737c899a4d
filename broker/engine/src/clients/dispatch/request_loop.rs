//! Dispatches each pending client request to its handler, and sends the resulting output to the clients.

use holdfast_access::{Identity, LoginRefusal};
use holdfast_amqp_codec::ReplyCode;
use holdfast_session::{Call, ChannelId, LostReason, Reply, Request};

use crate::clients::connections::in_process_sessions::route_output;
use crate::clients::connections::memory_accounting;
use crate::clients::connections::session_state::{Channel, Client, DelayedStep};
use crate::clients::consumers::link_credit;
use crate::clients::dispatch::resume_turns::{resume_turns, take_last_turn};
use crate::clients::quotas::admission::QuotaAdmission;
use crate::clients::quotas::room_for_messages::surely_has_room;
use crate::clients::{Clients, Connections};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::{ConnId, Output, PasswordToken, Severity};

impl Clients {
    pub(crate) fn client_written(&mut self, conn: ConnId, total: u64, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(endpoint) = self.connections.endpoint_mut(conn) else { return };
        let taken = total.saturating_sub(endpoint.written);
        endpoint.written += taken;
        self.connections.flow.taken(taken);
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            client.session.set_written(total);
            let session = client.id;
            self.streams.wake_readers_of(session);
            self.consumers.raise_credits(conn, &mut self.connections, &mut self.commands, cluster, cx);
        }
    }

    pub(crate) fn client_closed(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        self.end_session(conn, cluster, cx);
        self.hang_ups.forget(conn);
        self.temporary_queues.remove(conn, &self.connections);
        memory_accounting::release_charge(&mut self.connections, conn);
        let Connections { connected, raw: sessionless, audit, entered, sums, .. } = &mut self.connections;
        if let Some(endpoint) =
            connected.get(&conn).map(|it| &it.endpoint).or(sessionless.get(conn).map(|it| &it.endpoint))
        {
            audit.connection_closed(endpoint, cx);
            *entered -= usize::from(endpoint.has_entered);
        }
        if let Some(client) = connected.get_mut(&conn) {
            sums.count(&mut client.endpoint, None);
        }
        self.connections.raw.closed(conn, cx);
        let closed = self.connections.connected.remove(&conn);
        cx.metrics.connections_closed += u64::from(closed.is_some_and(|client| client.endpoint.caller.is_listed()));
    }

    /// Handles the requests of all touched sessions, and sends their bytes. Returns true if there were any.
    pub(crate) fn pump_clients(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        if self.connections.touched.is_empty() {
            return resume_turns(self, cluster, cx);
        }
        for conn in std::mem::take(&mut self.connections.touched) {
            self.pump(conn, cluster, cx);
            let Connections { connected, charges, .. } = &mut self.connections;
            if connected.get_mut(&conn).is_some_and(|client| charges.update_if_grown(client)) {
                self.shed(cluster, cx);
            }
        }
        // Between two ticks, many times the budget can arrive.
        if self.connections.flow.arrived_bytes > cx.config.budgets.assembling_bytes / 2 {
            self.connections.close_largest_uploads(cx);
            self.tick_charges(cluster, cx);
        }
        true
    }

    pub(super) fn pump(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        client.prepare_to_work(&self.connections.turns, &self.connections.charges);
        loop {
            let mut idle = true;
            while let Some(request) = self.connections.connected.get_mut(&conn).and_then(Client::next_request) {
                self.request(conn, request, cluster, cx);
                idle = false;
            }
            let now = cx.now.0;
            let Some(client) = self.connections.connected.get_mut(&conn) else { return };
            while let Some(bytes) = client.session.poll_transmit(now) {
                client.endpoint.sent += bytes.len() as u64;
                if client.session.has_hung_up() {
                    client.endpoint.written = client.endpoint.sent;
                    continue;
                }
                client.endpoint.traffic.sent_bytes.add(bytes.len() as u64, cx.wall_ms);
                let positions = client.session.take_positions();
                if !positions.is_empty() {
                    cx.outputs.push_back(Output::ClientPositions { conn, positions });
                }
                route_output(conn, Output::ClientSend { conn, bytes }, &mut self.connections.inner_outputs, cx);
                idle = false;
            }
            if idle {
                break;
            }
        }
        self.publishers.block_before_commit(conn, &mut self.connections, cluster, cx);
        self.connections.apply_backpressure(conn, cluster, cx);
        self.consumers.raise_credits(conn, &mut self.connections, &mut self.commands, cluster, cx);
        self.resume_gets(conn, cluster, cx);
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        self.connections.turns.leave(conn, &mut client.endpoint, client.session.turn());
        client.forget_ended_transactions();
        let channels = client.session.is_open().then(|| client.own_channels());
        self.connections.sums.count(&mut client.endpoint, channels);
        if client.session.has_hung_up() {
            if !client.has_pending_writes() {
                self.client_closed(conn, cluster, cx);
            }
        } else if client.session.is_closed() && !client.close_sent {
            client.close_sent = true;
            if client.session.client_closes_socket() {
                route_output(conn, Output::ClientLinger { conn }, &mut self.connections.inner_outputs, cx);
            }
            route_output(conn, Output::ClientClose { conn }, &mut self.connections.inner_outputs, cx);
            self.end_session(conn, cluster, cx);
        }
    }

    pub(crate) fn serve(&mut self, conn: ConnId, request: Request, cluster: &mut Cluster, cx: &mut Cx) {
        let Self { publishers, connections, .. } = self;
        if !publishers.quotas.is_in_use() && surely_has_room(&request, cluster) {
            self.serve_admitted(conn, request, cluster, cx);
        } else if let Some(request) = (QuotaAdmission { conn, publishers, connections, cluster, cx }).arrive(request) {
            self.serve_admitted(conn, request, cluster, cx);
        }
    }

    pub(super) fn serve_admitted(&mut self, conn: ConnId, request: Request, cluster: &mut Cluster, cx: &mut Cx) {
        match request {
            Request::Authenticate(credentials) => {
                if let Some(client) = self.connections.connected.get_mut(&conn) {
                    client.endpoint.set_protocol(client.session.protocol());
                }
                self.logins.authenticate(conn, credentials.into(), &mut self.connections, cluster, cx)
            }
            Request::OpenVhost { vhost } => {
                self.logins.open_vhost(conn, vhost.as_str(), &mut self.connections, cluster, cx)
            }
            Request::UpdateSecret { secret, .. } => self.logins.update_secret(conn, secret, &mut self.connections, cx),
            Request::CloseConnection => {
                let Some(client) = self.connections.connected.get_mut(&conn) else { return };
                client.closing = true;
                for channel in client.channels.keys().copied().collect::<Vec<_>>() {
                    self.consumer_context().stop_consuming(conn, channel, cluster, cx);
                }
                self.check_barriers(conn, cluster, cx);
            }
            // The refusal is in the log already.
            Request::ConnectionLost { why: LostReason::LoginRefused } => {
                self.connections.audit_bad_sasl(conn, cx);
                self.end_session(conn, cluster, cx);
            }
            Request::ConnectionLost { why } => {
                self.connections.audit_bad_sasl(conn, cx);
                let peer = self
                    .connections
                    .connected
                    .get(&conn)
                    .map(|client| client.endpoint.peer.clone())
                    .unwrap_or_default();
                let severity = if is_misuse(&why) { Severity::Warning } else { Severity::Info };
                cx.event(severity, format!("closed the connection of {peer}: {why}"));
                self.end_session(conn, cluster, cx);
            }
            Request::OpenChannel { channel } => {
                let opened = cx.now;
                if let Some(client) = self.connections.connected.get_mut(&conn) {
                    client.channels.insert(channel, Channel { opened, ..Channel::default() }.into());
                    cx.metrics.channels_opened += 1;
                    if client.own_channels() > 0 {
                        self.logins.count_channels(conn, &self.connections, cluster);
                    }
                }
            }
            Request::CloseChannel { channel } => self.close_channel(conn, channel, cluster, cx),
            Request::StopConsuming { channel, has_settled: true } => {
                self.consumer_context().stop_consuming(conn, channel, cluster, cx)
            }
            Request::StopConsuming { channel, has_settled: false } => {
                self.consumer_context().end_consumers(conn, channel, cluster, cx)
            }
            Request::ChannelLost { channel } => self.consumer_context().channel_lost(conn, channel, cluster, cx),
            Request::Publish(publish) => {
                self.publishers.publish(conn, publish, &mut self.connections, &mut self.commands, cluster, cx)
            }
            Request::Credit { channel, consumer, credit } => {
                let Some(client) = self.connections.connected.get(&conn) else { return };
                let id = client.consumer_id(channel, consumer);
                link_credit::granted(self.consumer_context(), id, credit, cluster);
            }
            Request::Settle(settle) => self.consumer_context().settle(conn, settle, cluster, cx),
            Request::Call { channel, call } => match self.connections.getting_from(conn, &call, cluster) {
                Some(group) => self.schedule_get(conn, group, channel, call, cluster, cx),
                None => self.call(conn, channel, call, cluster, cx),
            },
        }
    }

    /// Carries out the delayed steps of this connection, and answers the client's closes, if the publishes and
    /// settlements that they wait for have ended.
    ///
    /// A synchronous reply proves that earlier settlements are on a majority of disks. A close-ok proves that every
    /// earlier publish is on as many disks as its queue requires. The only exceptions are publishes that were refused
    /// with a nack or an error of the channel.
    ///
    /// A publish that takes too long is nacked ([`Commands::fail_overdue_publishes`]), but not after the client has sent
    /// its close. The close-ok then waits for the publish without a time limit.
    pub(crate) fn check_barriers(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        let mut ready = Vec::new();
        let channels = &client.channels;
        client.delayed.retain_mut(|delayed| {
            let waits = channels.get(&delayed.channel).is_some_and(|channel| {
                !channel.settles.ended_below(delayed.settles_below)
                    || !channel.publishes.ended_below(delayed.publishes_below)
            });
            if !waits {
                let what = std::mem::replace(&mut delayed.what, DelayedStep::Reply(Reply::Done));
                ready.push((delayed.channel, what));
            }
            waits
        });
        let quiet = |channel: &Channel| {
            channel.publishes.ended_below(channel.publishes.next())
                && channel.settles.ended_below(channel.settles.next())
        };
        let failed: Vec<ChannelId> = client.failed.extract_if(.., |_, one| one.is_quiet()).map(|(id, _)| id).collect();
        let closed: Vec<ChannelId> = client
            .channels
            .iter()
            .filter(|(_, channel)| channel.closing && quiet(channel))
            .map(|(id, _)| *id)
            .collect();
        let settled = client.channels.values().all(|channel| quiet(channel));
        let all_quiet = client.closing && settled && client.failed.is_empty() && client.unfinished == 0;
        for (channel, what) in ready {
            match what {
                DelayedStep::Reply(reply) => self.connections.reply_now(conn, channel, reply, cx),
                DelayedStep::Call(call) => self.resume_call(conn, channel, call, cluster, cx),
                DelayedStep::Settles(settles) => self.committer().finish_commit(conn, channel, settles, cluster, cx),
            }
        }
        for channel in closed {
            self.consumer_context().end_channel(conn, channel, cluster, cx);
            self.connections.reply_now(conn, channel, Reply::Done, cx);
        }
        for channel in failed {
            self.connections.reply_now(conn, channel, Reply::Done, cx);
        }
        if all_quiet && !self.end_session(conn, cluster, cx) {
            self.connections.answer_close(conn);
        }
    }

    pub(crate) fn resume_call(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        set_resuming(conn, true, &mut self.connections);
        self.call(conn, channel, call, cluster, cx);
        set_resuming(conn, false, &mut self.connections);
    }

    pub(crate) fn password_checked(
        &mut self,
        token: PasswordToken,
        outcome: Result<Identity, LoginRefusal>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        for consumer in self.logins.secret_checked(token, outcome, &mut self.connections, cluster, cx) {
            self.consumer_context().end_consumer(consumer, cluster, cx);
        }
    }

    /// Ends an inner session, after it has handled the bytes that it has got.
    pub(crate) fn close_inner(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        take_last_turn(conn, usize::MAX, self, cluster, cx);
        while self.connections.connected.get_mut(&conn).is_some_and(|it| std::mem::take(&mut it.has_filled_window)) {
            self.pump(conn, cluster, cx);
        }
        self.client_closed(conn, cluster, cx);
    }
}

fn set_resuming(conn: ConnId, resuming: bool, connections: &mut Connections) {
    if let Some(client) = connections.connected.get_mut(&conn) {
        client.resuming = resuming;
    }
}

/// Tells whether a connection ended because of what its client sent, for example invalid data.
fn is_misuse(why: &LostReason) -> bool {
    match why {
        LostReason::ProtocolHeader { .. } | LostReason::WebSocket(_) => true,
        LostReason::Error(error) => error.code != ReplyCode::ConnectionForced,
        LostReason::HandshakeTimeout | LostReason::Heartbeat | LostReason::LoginRefused => false,
    }
}
