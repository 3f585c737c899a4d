//! Injects faults into shovels and federation links, and into the members that they involve.

use holdfast_engine::admin::AdminAction;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::ApplyTo;

use super::cluster_pair::Regions;
use super::topologies::{self, GATE, Kind, Link, Region};
use super::wan::{ACCEPTOR, DIALLER, Machine, Partition};
use crate::Violation;
use crate::fault_injection::{self, Fault, FaultTarget};
use crate::world::Event;

/// The part that a member has in a link. It is looked up when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkRole {
    Runner,
    /// The member of the other cluster to which the runner is connected.
    Gateway,
    /// The leader of this queue.
    Leader(&'static str),
}

/// What happens to one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberFault {
    Kill,
    PowerLoss,
    Shutdown,
    Pause,
    /// It is cut off from its own cluster, and still reaches the other one.
    Isolate,
    /// It is cut off from the other cluster.
    CutOff,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// A fault of one cluster, whatever its links do.
    Within {
        region: Region,
        strike: Box<Fault>,
    },
    Member {
        link: &'static Link,
        part: LinkRole,
        blow: MemberFault,
        for_us: u64,
    },
    /// Nothing passes between the clusters, or nothing to one of them.
    Apart {
        towards: Option<Region>,
        for_us: u64,
    },
    /// What the runner's member sends on its present connections is late; with `inward`, what it gets.
    Late {
        link: &'static Link,
        inward: bool,
        for_us: u64,
    },
    /// The connections of the runner's member break, and only some of their ends are told.
    Reset {
        link: &'static Link,
        tells_runner: bool,
        tells_gateway: bool,
    },
    /// A user restarts the link.
    Restart {
        link: &'static Link,
    },
    /// A queue refuses messages while it has `length`. The request goes to this member.
    Limit {
        queue: &'static str,
        length: i64,
        member: usize,
    },
    /// See `GATE`.
    OpenGate {
        member: usize,
    },
}

/// A length that no queue reaches.
pub const NO_LIMIT: i64 = 1 << 30;

fn runner(regions: &Regions, link: &Link) -> Machine {
    regions.leader(link.region, link.local_queue())
}

pub fn inject(regions: &mut Regions, fault: &LinkFault) -> Result<(), Violation> {
    let now_us = regions.now_us();
    if !matches!(fault, LinkFault::Within { .. }) {
        regions.worlds[0].record(format!("strike: {fault:?}"));
    }
    match *fault {
        LinkFault::Within { region, strike: ref fault } => {
            return fault_injection::inject(regions.world_mut(region), fault);
        }
        LinkFault::Member { link, part, blow: member_fault, for_us } => {
            let runner = runner(regions, link);
            let machine = match part {
                LinkRole::Runner => runner,
                LinkRole::Gateway => regions.wan.gateway_of(runner).unwrap_or(runner),
                LinkRole::Leader(queue) => regions.leader(Region::of(queue), Some(queue)),
            };
            return hit(regions, machine, member_fault, for_us);
        }
        LinkFault::Apart { towards, for_us } => {
            regions.wan.cuts.push(Partition { machine: None, towards, until_us: now_us + for_us });
        }
        LinkFault::Late { link, inward, for_us } => {
            regions.wan.hold(runner(regions, link), if inward { DIALLER } else { ACCEPTOR }, now_us + for_us);
        }
        LinkFault::Reset { link, tells_runner, tells_gateway } => {
            regions.wan.reset(runner(regions, link), [tells_runner, tells_gateway], now_us);
        }
        LinkFault::Restart { link } => request(regions, runner(regions, link), link.restart()),
        LinkFault::Limit { queue, length, member } => {
            let action = limit(regions, queue, length);
            request(regions, Machine { region: Region::of(queue), member }, action);
        }
        LinkFault::OpenGate { member } => {
            request(regions, Machine { region: Region::of(GATE), member }, topologies::open_gate());
        }
    }
    Ok(())
}

fn hit(regions: &mut Regions, machine: Machine, member_fault: MemberFault, for_us: u64) -> Result<(), Violation> {
    let who = FaultTarget::Member(machine.member);
    // A process that is asked to end is started again at a fixed time, which a pause must not outlast.
    let (now_us, process) = (regions.now_us(), &regions.world_mut(machine.region).processes[machine.member]);
    let (paused_us, is_ending) = (process.paused_until_us.saturating_sub(now_us), process.is_ending);
    let fault = match member_fault {
        MemberFault::Kill => Fault::Kill { who, power_loss: false, down_us: for_us },
        MemberFault::PowerLoss => Fault::Kill { who, power_loss: true, down_us: for_us },
        MemberFault::Shutdown => Fault::Shutdown { who, down_us: paused_us },
        MemberFault::Pause if is_ending => return Ok(()),
        MemberFault::Pause => Fault::Pause { who, for_us },
        MemberFault::Isolate => Fault::Isolate { who, for_us },
        MemberFault::CutOff => {
            let until_us = regions.now_us() + for_us;
            regions.wan.cuts.push(Partition { machine: Some(machine), towards: None, until_us });
            return Ok(());
        }
    };
    fault_injection::inject(regions.world_mut(machine.region), &fault)
}

/// Sends a request that may fail.
fn request(regions: &mut Regions, Machine { region, member }: Machine, action: AdminAction) {
    let world = regions.world_mut(region);
    world.schedule(world.now_us, Event::Admin { member, action: Box::new(action) });
}

pub fn limit(regions: &Regions, queue: &str, length: i64) -> AdminAction {
    let mut definition =
        Arguments::from([("max-length", Value::I64(length)), ("overflow", Value::string("reject-publish"))]);
    // A queue has one policy, so this one must also do what federates the queue.
    let mut links = regions.flows.iter().flat_map(|flow| flow.links);
    if let Some(link) = links.find(|link| link.kind == Kind::FederatedQueue && link.to == queue) {
        definition.0.push(("federation-upstream".into(), Value::string(link.name)));
    }
    topologies::policy(queue, ApplyTo::Queues, definition)
}

/// Ends all faults, and lets every destination take messages. Bytes that are late stay so.
pub fn heal(regions: &mut Regions) -> Result<(), Violation> {
    regions.wan.cuts.clear();
    for world in &mut regions.worlds {
        fault_injection::heal(world);
        world.resume_all()?;
        world.record("the faults have stopped".to_owned());
    }
    regions.wait_until_ready()?;
    // A limit that was asked of a member while it was cut off may still take effect, and must not come last.
    let settled_us = regions.now_us() + 5_000_000;
    while regions.step(settled_us)? {}
    for flow in regions.flows.clone() {
        for queue in flow.destinations {
            let action = limit(regions, queue, NO_LIMIT);
            regions.admin_request(Region::of(queue), &action)?;
        }
        if flow.has_gate() {
            regions.admin_request(Region::of(GATE), &topologies::open_gate())?;
        }
    }
    Ok(())
}
