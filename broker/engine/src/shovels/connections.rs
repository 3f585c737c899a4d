//! The source and destination connections of a running shovel or federation link: in-process sessions for this cluster,
//! and network connections for other brokers.
//!
//! For an in-process session, this file does what the driver does for a client's socket. The driver makes the network
//! connections.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_shovel::Event;
use holdfast_shovel::status::{Problem, Side};
use holdfast_shovel::uri::Uri;

use crate::clients::Clients;
use crate::clients::connections::in_process_sessions::pair_ends;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::outbound_connection_types::{RemoteCommand, RemoteEvent, RemoteId};
use crate::io::{ConnId, Output};
use crate::shovels::Shovels;
use crate::shovels::permissions::acts_as_author;
use crate::shovels::runner_lifecycle::{Run, RunId};

/// Identifies the source or the destination of a run.
#[derive(Clone, Copy)]
pub(super) struct EndId {
    pub run: RunId,
    pub side: Side,
}

#[derive(Default)]
pub(super) struct Ends {
    source: Option<End>,
    destination: Option<End>,
}

enum End {
    Remote(RemoteId),
    Local { conn: ConnId, to_session: Pipe, to_runner: Pipe },
}

/// One direction of a local end.
#[derive(Default)]
struct Pipe {
    /// Whether its reader takes nothing now.
    is_paused: bool,
    waiting: VecDeque<Bytes>,
    /// The bytes that its reader has taken.
    total: u64,
}

impl Pipe {
    /// Takes out what the reader can get now, with the new total.
    fn take(&mut self) -> Option<(VecDeque<Bytes>, u64)> {
        if self.is_paused || self.waiting.is_empty() {
            return None;
        }
        self.total += self.waiting.iter().map(|bytes| bytes.len() as u64).sum::<u64>();
        Some((std::mem::take(&mut self.waiting), self.total))
    }
}

impl Ends {
    fn at(&mut self, side: Side) -> &mut Option<End> {
        match side {
            Side::Source => &mut self.source,
            Side::Destination => &mut self.destination,
        }
    }
}

fn order(order: RemoteCommand, cx: &mut Cx) {
    cx.outputs.push_back(Output::Remote(order));
}

impl Run {
    pub(super) fn send(&mut self, side: Side, bytes: Bytes, clients: &mut Clients, cx: &mut Cx) {
        match self.ends.at(side) {
            Some(End::Remote(id)) => order(RemoteCommand::Send { id: *id, bytes }, cx),
            Some(End::Local { to_session, .. }) => to_session.waiting.push_back(bytes),
            None => {}
        }
        self.feed_session(side, clients, cx);
    }

    pub(super) fn pause(
        &mut self,
        side: Side,
        paused: bool,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match self.ends.at(side) {
            Some(End::Remote(id)) => order(RemoteCommand::Pause { id: *id, paused }, cx),
            Some(End::Local { to_runner, .. }) => to_runner.is_paused = paused,
            None => {}
        }
        self.feed_runner(side, clients, cluster, cx);
    }

    fn feed_session(&mut self, side: Side, clients: &mut Clients, cx: &Cx) {
        let Some(End::Local { conn, to_session, .. }) = self.ends.at(side) else { return };
        let Some((pieces, total)) = to_session.take() else { return };
        pieces.into_iter().for_each(|bytes| clients.connections.client_bytes(*conn, bytes, cx));
        self.notify(Event::Written { side, total }, cx);
    }

    fn feed_runner(&mut self, side: Side, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(End::Local { conn, to_runner, .. }) = self.ends.at(side) else { return };
        let Some((pieces, total)) = to_runner.take() else { return };
        clients.client_written(*conn, total, cluster, cx);
        pieces.into_iter().for_each(|bytes| self.notify(Event::Bytes { side, bytes }, cx));
    }
}

impl Shovels {
    pub(super) fn connect(
        &mut self,
        run: &mut Run,
        end: EndId,
        uri: Box<Uri>,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let side = end.side;
        self.close(run, side, clients, cluster, cx);
        let is_local = uri.is_local(cx.config.amqp_port);
        if is_local && uri.password_file.is_some() {
            let cause = format!("{uri} is this cluster, for which no password_file is read");
            let advice = "leave out the host and password_file: the link then has the permissions of its author".into();
            return run.notify(Event::Closed { side, problem: Problem { cause, advice } }, cx);
        }
        self.last_end += 1;
        self.ends.insert(self.last_end, end);
        if is_local {
            let conn = ConnId::inner(self.last_end);
            let principal = acts_as_author(&uri).then(|| run.spec.permissions.principal.clone());
            let backlog_queue = run.spec.backlog_queue.clone().filter(|_| side == Side::Source);
            clients.connections.connect_inner(conn, principal, backlog_queue, cluster, cx);
            *run.ends.at(side) = Some(End::Local { conn, to_session: Pipe::default(), to_runner: Pipe::default() });
            if let (Some(End::Local { conn: from, .. }), Some(End::Local { conn: to, .. })) =
                (&run.ends.source, &run.ends.destination)
            {
                pair_ends(*from, *to, &mut clients.connections);
            }
            run.notify(Event::Connected { side, password: None }, cx);
        } else {
            let id = RemoteId(self.last_end);
            *run.ends.at(side) = Some(End::Remote(id));
            order(RemoteCommand::Dial { id, uri, role: run.spec.permissions.role }, cx);
        }
    }

    pub(super) fn close(
        &mut self,
        run: &mut Run,
        side: Side,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match run.ends.at(side).take() {
            Some(End::Remote(id)) => {
                self.ends.remove(&id.0);
                order(RemoteCommand::Close { id }, cx);
            }
            Some(End::Local { conn, .. }) => {
                conn.inner_number().and_then(|number| self.ends.remove(&number));
                clients.close_inner(conn, cluster, cx);
            }
            None => {}
        }
    }

    /// The run that has the connection of this number. It is polled in this round.
    fn run_at(&mut self, number: u64) -> Option<(&mut Run, Side)> {
        let EndId { run: id, side } = *self.ends.get(&number)?;
        self.due.insert(id);
        Some((self.runs.get_mut(&id)?, side))
    }

    pub(crate) fn handle_remote_event(&mut self, remote_event: RemoteEvent, cx: &Cx) {
        let RemoteId(number) = remote_event.id();
        let Some((run, side)) = self.run_at(number) else { return };
        let event = match remote_event {
            RemoteEvent::Connected { password, .. } => Event::Connected { side, password },
            RemoteEvent::Bytes { bytes, .. } => Event::Bytes { side, bytes },
            RemoteEvent::Written { total, .. } => Event::Written { side, total },
            RemoteEvent::Closed { problem, .. } => {
                *run.ends.at(side) = None;
                run.notify(Event::Closed { side, problem }, cx);
                self.ends.remove(&number);
                return;
            }
        };
        run.notify(event, cx);
    }

    pub(super) fn take_inner_outputs(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        for output in clients.connections.take_inner_outputs() {
            let (Output::ClientSend { conn, .. } | Output::ClientPause { conn, .. } | Output::ClientClose { conn }) =
                output
            else {
                continue;
            };
            let Some(number) = conn.inner_number() else { continue };
            let Some((run, side)) = self.run_at(number) else { continue };
            let Some(End::Local { to_session, to_runner, .. }) = run.ends.at(side) else { continue };
            match output {
                Output::ClientSend { bytes, .. } => {
                    to_runner.waiting.push_back(bytes);
                    run.feed_runner(side, clients, cluster, cx);
                }
                Output::ClientPause { paused, .. } => {
                    to_session.is_paused = paused;
                    run.feed_session(side, clients, cx);
                }
                _ => {
                    // The last bytes say why.
                    to_runner.is_paused = false;
                    run.feed_runner(side, clients, cluster, cx);
                    *run.ends.at(side) = None;
                    let cause = "this cluster has closed the link's connection".into();
                    let advice = "the link connects again; the member's log has the reason".into();
                    run.notify(Event::Closed { side, problem: Problem { cause, advice } }, cx);
                    self.ends.remove(&number);
                    clients.client_closed(conn, cluster, cx);
                }
            }
        }
    }
}
