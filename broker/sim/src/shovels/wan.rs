//! Simulates the wide-area TCP connections that shovels and federation use between two clusters.
//!
//! Each direction is a stream that may be delayed for any time, and may lose its end. What a process has sent can
//! arrive long after the process has ended.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

use bytes::Bytes;
use holdfast_engine::{ConnId, Input, Output, RemoteCommand, RemoteEvent, RemoteId};
use holdfast_shovel::status::Problem;

use super::topologies::Region;
use crate::rng::Rng;
use crate::world::{Event, FIRST_INBOUND_CONNECTION, MEMBERS, Outbound, World};

/// The bytes that count as written before the other end has read them.
const SOCKET_BYTES: u64 = 64 << 10;
/// What cannot pass is sent again after a time in this range, so connections go on one by one after a cut.
const RESEND_US: (u64, u64) = (200_000, 1_500_000);
const DIAL_GIVEN_UP_US: u64 = 10_000_000;

/// The places of the two ends of a connection.
pub const DIALLER: usize = 0;
pub const ACCEPTOR: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    pub region: Region,
    pub member: usize,
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} m{}", self.region, self.member)
    }
}

/// Nothing passes for a time.
#[derive(Clone, Copy, Debug)]
pub struct Partition {
    /// Only to and from this machine.
    pub machine: Option<Machine>,
    /// Only to this cluster.
    pub towards: Option<Region>,
    pub until_us: u64,
}

#[derive(Debug)]
enum Piece {
    Bytes(Bytes),
    End,
}

/// One end of a connection, with what is on its way there.
#[derive(Debug)]
struct End {
    machine: Machine,
    life: u64,
    /// Whether the process still has the connection.
    is_open: bool,
    /// Whether the process has stopped reading.
    is_paused: bool,
    /// Each piece with the time at which it can arrive.
    coming: VecDeque<(u64, Piece)>,
    /// Whether what is sent from now on is lost.
    is_unreachable: bool,
    held_until_us: u64,
    /// The bytes that were sent to this end, that have arrived, and that the sender knows as written.
    sent: u64,
    arrived: u64,
    written: u64,
}

impl End {
    fn new(machine: Machine, worlds: &[World; 2]) -> Self {
        Self {
            machine,
            life: worlds[machine.region as usize].processes[machine.member].life,
            is_open: true,
            is_paused: false,
            coming: VecDeque::new(),
            is_unreachable: false,
            held_until_us: 0,
            sent: 0,
            arrived: 0,
            written: 0,
        }
    }

    fn give(&self, worlds: &mut [World; 2], input: Input) {
        let Machine { region, member } = self.machine;
        let world = &mut worlds[region as usize];
        world.schedule(world.now_us, Event::Arrival { member, life: self.life, input: Box::new(input) });
    }
}

#[derive(Debug)]
struct Connection {
    /// Its name at the dialler. At the acceptor it has its number in [`Wan::connections`].
    id: RemoteId,
    ends: [End; 2],
    /// Set while the dialler waits for the connection.
    dials_until_us: Option<u64>,
}

pub struct Wan {
    connections: BTreeMap<u64, Connection>,
    next_number: u64,
    /// When which connection may have something to do.
    agenda: BTreeSet<(u64, u64)>,
    pub cuts: Vec<Partition>,
    /// The least time that bytes take, one way.
    delay_us: u64,
    rng: Rng,
}

fn closed(id: RemoteId, cause: &str) -> Input {
    Input::Remote(RemoteEvent::Closed { id, problem: Problem { cause: cause.to_owned(), advice: String::new() } })
}

impl Wan {
    pub fn new(mut rng: Rng) -> Self {
        let delay_us = [300, 5_000, 40_000][rng.index(3)];
        let (connections, agenda, cuts) = Default::default();
        Self { connections, next_number: FIRST_INBOUND_CONNECTION, agenda, cuts, delay_us, rng }
    }

    pub fn next_us(&self) -> Option<u64> {
        self.agenda.first().map(|(at_us, _)| *at_us)
    }

    /// When nothing is held back any more.
    pub fn arrived_us(&self) -> u64 {
        let ends = self.connections.values().flat_map(|connection| &connection.ends);
        ends.map(|end| end.held_until_us).max().unwrap_or_default()
    }

    /// Takes over what has left the members since the last call.
    pub fn take_from(&mut self, worlds: &mut [World; 2]) {
        for region in Region::BOTH {
            for (member, leaving) in std::mem::take(&mut worlds[region as usize].leaving) {
                let machine = Machine { region, member };
                match leaving {
                    Outbound::Output(output) => self.output(machine, *output, worlds),
                    Outbound::Ended { power_loss } => self.process_ended(machine, power_loss, worlds[0].now_us),
                }
            }
        }
    }

    fn output(&mut self, machine: Machine, output: Output, worlds: &mut [World; 2]) {
        let now_us = worlds[0].now_us;
        let dialled = |id: RemoteId| {
            let is_it = |one: &Connection| one.id == id && one.ends[DIALLER].machine == machine;
            let found = self.connections.iter().find(|(_, one)| is_it(one) && one.ends[DIALLER].is_open);
            found.map_or(0, |(number, _)| *number)
        };
        match output {
            Output::Remote(RemoteCommand::Dial { id, uri, .. }) => {
                let region = Region::of(uri.host.as_deref().unwrap_or_default());
                self.dial(machine, id, region, worlds);
            }
            Output::Remote(RemoteCommand::Send { id, bytes }) => self.send(dialled(id), ACCEPTOR, bytes, now_us),
            Output::Remote(RemoteCommand::Pause { id, paused }) => self.pause(dialled(id), DIALLER, paused, now_us),
            Output::Remote(RemoteCommand::Close { id }) => self.close(dialled(id), DIALLER, now_us),
            Output::ClientSend { conn, bytes } => self.send(conn.0, DIALLER, bytes, now_us),
            Output::ClientPause { conn, paused } => self.pause(conn.0, ACCEPTOR, paused, now_us),
            Output::ClientClose { conn } => {
                if let Some(end) =
                    self.connections.get(&conn.0).map(|one| &one.ends[ACCEPTOR]).filter(|end| end.is_open)
                {
                    end.give(worlds, Input::ClientClosed { conn });
                    self.close(conn.0, ACCEPTOR, now_us);
                }
            }
            _ => {}
        }
    }

    /// Dials any member of a cluster, as through a Service that is slow to notice which members are down.
    fn dial(&mut self, machine: Machine, id: RemoteId, region: Region, worlds: &[World; 2]) {
        let (now_us, processes) = (worlds[0].now_us, &worlds[region as usize].processes);
        let drawn = [self.rng.index(MEMBERS), self.rng.index(MEMBERS)];
        let member = drawn.into_iter().find(|member| processes[*member].running.is_some()).unwrap_or(drawn[0]);
        let acceptor = End { is_open: false, ..End::new(Machine { region, member }, worlds) };
        let (ends, dials_until_us) = ([End::new(machine, worlds), acceptor], Some(now_us + DIAL_GIVEN_UP_US));
        self.connections.insert(self.next_number, Connection { id, ends, dials_until_us });
        self.agenda.insert((now_us + 2 * self.delay_us, self.next_number));
        self.next_number += 1;
    }

    /// Sends bytes, often in two pieces, so that a connection can end within a frame.
    fn send(&mut self, number: u64, to: usize, mut bytes: Bytes, now_us: u64) {
        let Some(connection) = self.connections.get_mut(&number).filter(|one| one.ends[1 - to].is_open) else { return };
        connection.ends[to].sent += bytes.len() as u64;
        if bytes.len() > 1 && self.rng.chance(20) {
            let first = bytes.split_to(1 + self.rng.index(bytes.len() - 1));
            self.push(number, to, Piece::Bytes(first), now_us);
        }
        self.push(number, to, Piece::Bytes(bytes), now_us);
        self.agenda.insert((now_us, number));
    }

    fn push(&mut self, number: u64, to: usize, piece: Piece, now_us: u64) {
        let Some(end) = self.connections.get_mut(&number).map(|one| &mut one.ends[to]) else { return };
        let at_us = now_us + self.delay_us + self.rng.range(0, self.delay_us / 4);
        if !end.is_unreachable {
            end.coming.push_back((at_us, piece));
        }
        self.agenda.insert((at_us, number));
    }

    fn pause(&mut self, number: u64, at: usize, is_paused: bool, now_us: u64) {
        if let Some(connection) = self.connections.get_mut(&number) {
            connection.ends[at].is_paused = is_paused;
            self.agenda.insert((now_us, number));
        }
    }

    fn close(&mut self, number: u64, at: usize, now_us: u64) {
        if let Some(connection) = self.connections.get_mut(&number) {
            connection.ends[at].is_open = false;
            self.push(number, 1 - at, Piece::End, now_us);
        }
    }

    /// A machine without power says nothing, so the other end must notice its silence.
    fn process_ended(&mut self, machine: Machine, power_loss: bool, now_us: u64) {
        for number in Vec::from_iter(self.connections.keys().copied()) {
            for at in [DIALLER, ACCEPTOR] {
                let Some(ends) = self.connections.get_mut(&number).map(|one| &mut one.ends) else { continue };
                if ends[at].machine == machine && ends[at].is_open {
                    ends[1 - at].is_unreachable |= power_loss;
                    self.close(number, at, now_us);
                }
            }
        }
    }

    /// Handles the connection whose turn has come.
    pub fn step(&mut self, worlds: &mut [World; 2]) {
        let Some((_, number)) = self.agenda.pop_first() else { return };
        let Some(mut connection) = self.connections.remove(&number) else { return };
        if connection.dials_until_us.is_some() {
            self.connect(number, &mut connection, worlds);
        } else {
            self.deliver(number, &mut connection, DIALLER, worlds);
            self.deliver(number, &mut connection, ACCEPTOR, worlds);
        }
        if connection.ends.iter().any(|end| end.is_open) {
            self.connections.insert(number, connection);
        }
    }

    fn passes(&self, from: Machine, to: Machine, now_us: u64) -> bool {
        !self.cuts.iter().any(|cut| {
            now_us < cut.until_us
                && cut.machine.is_none_or(|machine| machine == from || machine == to)
                && cut.towards.is_none_or(|region| region == to.region)
        })
    }

    fn connect(&mut self, number: u64, connection: &mut Connection, worlds: &mut [World; 2]) {
        let Connection { id, ends: [dialler, acceptor], dials_until_us } = connection;
        let (now_us, from, to) = (worlds[0].now_us, dialler.machine, acceptor.machine);
        let passes = self.passes(from, to, now_us) && self.passes(to, from, now_us);
        if !dialler.is_open {
            return;
        }
        if !passes && Some(now_us) < *dials_until_us {
            self.agenda.insert((now_us + self.rng.range(RESEND_US.0, RESEND_US.1), number));
        } else if !passes || worlds[to.region as usize].processes[to.member].running.is_none() {
            dialler.is_open = false;
            dialler.give(worlds, closed(*id, &format!("{to} cannot be reached")));
        } else {
            (*acceptor, *dials_until_us) = (End::new(to, worlds), None);
            let (conn, peer) = (ConnId(number), format!("{from}:{}", number - FIRST_INBOUND_CONNECTION));
            worlds[to.region as usize].record(format!("m{} accepts {peer}", to.member));
            acceptor.give(worlds, Input::ClientConnected { conn, peer, tls_subject: None, plain_port: true });
            dialler.give(worlds, Input::Remote(RemoteEvent::Connected { id: *id, password: None }));
        }
    }

    /// Gives an end all that can arrive now, and tells the other end how much it has written.
    fn deliver(&mut self, number: u64, connection: &mut Connection, to: usize, worlds: &mut [World; 2]) {
        let (now_us, id, conn) = (worlds[0].now_us, connection.id, ConnId(number));
        let passes = self.passes(connection.ends[1 - to].machine, connection.ends[to].machine, now_us);
        let end = &mut connection.ends[to];
        while end.is_open && !end.is_paused && now_us >= end.held_until_us {
            let Some((at_us, _)) = end.coming.front_mut().filter(|(at_us, _)| *at_us <= now_us) else { break };
            if !passes {
                *at_us = now_us + self.rng.range(RESEND_US.0, RESEND_US.1);
                self.agenda.insert((*at_us, number));
                break;
            }
            let input = match end.coming.pop_front() {
                Some((_, Piece::Bytes(bytes))) => {
                    end.arrived += bytes.len() as u64;
                    match to {
                        DIALLER => Input::Remote(RemoteEvent::Bytes { id, bytes }),
                        _ => Input::ClientBytes { conn, bytes },
                    }
                }
                _ => {
                    end.is_open = false;
                    if to == DIALLER { closed(id, "the connection has ended") } else { Input::ClientClosed { conn } }
                }
            };
            end.give(worlds, input);
        }
        let total = end.sent.min(end.arrived + SOCKET_BYTES);
        if std::mem::replace(&mut end.written, total) < total && connection.ends[1 - to].is_open {
            let input = match to {
                DIALLER => Input::ClientWritten { conn, total },
                _ => Input::Remote(RemoteEvent::Written { id, total }),
            };
            connection.ends[1 - to].give(worlds, input);
        }
    }

    /// The numbers of the open connections that a machine has dialled.
    fn dialled_by(&self, machine: Machine) -> Vec<u64> {
        let is_it = |end: &End| end.machine == machine && end.is_open;
        let found =
            self.connections.iter().filter(|(_, one)| one.dials_until_us.is_none() && is_it(&one.ends[DIALLER]));
        found.map(|(number, _)| *number).collect()
    }

    /// The member that has accepted the newest connection of a machine.
    pub fn gateway_of(&self, machine: Machine) -> Option<Machine> {
        Some(self.connections.get(self.dialled_by(machine).last()?)?.ends[ACCEPTOR].machine)
    }

    /// Holds back all that goes to one end of the connections that a machine has dialled. New connections are not held.
    pub fn hold(&mut self, machine: Machine, to: usize, until_us: u64) {
        for number in self.dialled_by(machine) {
            let Some(connection) = self.connections.get_mut(&number) else { continue };
            connection.ends[to].held_until_us = until_us;
            self.agenda.insert((until_us, number));
        }
    }

    /// Breaks the connections that a machine has dialled. An end that is `told` loses what was on its way. Any other
    /// end gets that, and then hears nothing more, as behind a proxy or firewall that has forgotten the connection.
    pub fn reset(&mut self, machine: Machine, told: [bool; 2], now_us: u64) {
        for number in self.dialled_by(machine) {
            let Some(connection) = self.connections.get_mut(&number) else { continue };
            for (end, is_told) in connection.ends.iter_mut().zip(told) {
                end.is_unreachable = true;
                if is_told {
                    (end.coming, end.held_until_us) = ([(now_us, Piece::End)].into(), 0);
                }
            }
            self.agenda.insert((now_us, number));
        }
    }
}
