//! Lists all drills: the fault scenarios by number, and further ones by name.

mod certificate_rotation;
mod churn;
mod clock_skew;
mod cloned_disks;
mod corrupt_journals;
mod cross_region;
mod dead_letters;
mod disks;
mod membership;
mod network_partitions;
mod policy_changes;
mod processes;
mod resource_pressure;
mod rolling_upgrade;
mod slow_leaders;

use std::time::Duration;

use anyhow::{Result, bail};
use futures::future::BoxFuture;

use crate::cluster::{ClusterConfig, Site};
use crate::run::Run;
use crate::volume::FileSystem;

/// Limit for the longest time without a confirm after a process is killed (95th percentile).
const KILLED_MS: u64 = 1000;
/// As [`KILLED_MS`], but after a process is paused or a link is cut.
const CUT_MS: u64 = 2000;

const MILLION: u64 = 1_000_000;

/// Limit for the time from the return of a majority to the next confirms.
const BACK_MS: u64 = 3000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// The build under test.
    Present,
    /// The build of another commit.
    Previous,
    /// The build under test, dynamically linked.
    Dynamic,
}

impl Program {
    /// How to get the build if it is missing.
    fn remedy(self) -> &'static str {
        match self {
            Self::Present => "--broker names it",
            Self::Previous => "`make previous` builds one, --previous names it",
            Self::Dynamic => "`cargo build -p holdfast-node` makes one, --dynamic names it",
        }
    }
}

pub struct Fault {
    /// Its number in the fault list, or the drill's name.
    pub name: &'static str,
    /// The fault that the cluster must survive.
    pub title: &'static str,
    pub how: &'static str,
    /// Limit for the 95th percentile of gaps between confirms.
    pub gap_limit_ms: Option<u64>,
    /// Limit for the time from the end of the fault to the next confirms.
    pub back_limit_ms: u64,
    pub shape: ClusterConfig,
    /// The build that the members run first.
    pub begins_with: Program,
    /// Whether the fault takes long. It then runs only if it is named.
    pub only_by_name: bool,
    /// A drill that takes longer hangs, and has failed.
    pub limit: Duration,
    /// Messages a second to the consumed queue.
    pub live_rate: u64,
    /// Messages a second to the queue that is read at the end.
    pub kept_rate: u64,
    pub run: for<'a> fn(&'a mut Run) -> BoxFuture<'a, Result<()>>,
}

const PLAIN: Fault = Fault {
    name: "",
    title: "",
    how: "",
    gap_limit_ms: None,
    back_limit_ms: BACK_MS,
    shape: ClusterConfig {
        site: Site::Alone,
        members: 3,
        disk_mib: 1024,
        file_system: FileSystem::Ext4,
        workers: None,
    },
    begins_with: Program::Present,
    only_by_name: false,
    limit: Duration::from_secs(600),
    live_rate: 600,
    kept_rate: 300,
    run: |_| Box::pin(async { Ok(()) }),
};

/// Two workers for each member, as on a machine with four cores.
const TWO_WORKERS: ClusterConfig = ClusterConfig { workers: Some(2), ..PLAIN.shape };

const SLOW_LEADER: &str = "for 25 s; after 10 s it leads nothing, and the p99 of the other members' clients is at most \
                           3 times what it was; it leads again after the fault";

/// All faults, in the order in which they run.
pub const FAULTS: &[Fault] = &[
    Fault {
        name: "1",
        title: "kill -9 the leader under load",
        how: "SIGKILL to the leader of the live queue, started again 2 s later; 12 strikes a run",
        gap_limit_ms: Some(KILLED_MS),
        run: |run| Box::pin(processes::kill_leaders(run)),
        ..PLAIN
    },
    Fault {
        name: "2",
        title: "kill -9 a random node every 5 s",
        how: "SIGKILL to any member, started again at once; 8 strikes a run",
        gap_limit_ms: Some(KILLED_MS),
        shape: TWO_WORKERS,
        run: |run| Box::pin(processes::kill_anyone(run)),
        ..PLAIN
    },
    Fault {
        name: "3",
        title: "kill all three, restart in any order",
        how: "SIGKILL to all at once, started again in a drawn order up to 2 s apart; 5 strikes a run",
        run: |run| Box::pin(processes::kill_everyone(run)),
        ..PLAIN
    },
    Fault {
        name: "4",
        title: "power loss of one node",
        how: "cable out, then the file system shut down without a flush under the stopped process; 5 strikes a run",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(disks::power_loss_of_one(run)),
        ..PLAIN
    },
    Fault {
        name: "5",
        title: "power loss of all nodes at once",
        how: "all three file systems shut down together without a flush, started again at once; 4 strikes a run",
        shape: TWO_WORKERS,
        run: |run| Box::pin(disks::power_loss_of_all(run)),
        ..PLAIN
    },
    Fault {
        name: "5-xfs",
        title: "power loss of all nodes at once, on XFS",
        how: "as 5, which runs on ext4",
        shape: ClusterConfig { file_system: FileSystem::Xfs, ..TWO_WORKERS },
        run: |run| Box::pin(disks::power_loss_of_all(run)),
        ..PLAIN
    },
    Fault {
        name: "6",
        title: "power loss of one while the others are paused in turn",
        how: "one paused for 3 s, power loss of a second, both back; 4 strikes a run",
        run: |run| Box::pin(disks::power_loss_while_others_pause(run)),
        ..PLAIN
    },
    Fault {
        name: "7",
        title: "pause the leader 30 s, resume",
        how: "SIGSTOP for 30 s once and for 6 s three times, then SIGCONT",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(processes::pause_leaders(run)),
        ..PLAIN
    },
    Fault {
        name: "8",
        title: "pause a majority",
        how: "SIGSTOP to two of three for 10 s; nothing may be confirmed meanwhile; twice",
        run: |run| Box::pin(processes::pause_majority(run)),
        ..PLAIN
    },
    Fault {
        name: "8-dead",
        title: "one is paused when another dies",
        how: "SIGSTOP to one, SIGKILL to the leader 3 s later, SIGCONT after 30 s; the dead one stays away for 40 s more",
        run: |run| Box::pin(processes::pause_one_lose_another(run)),
        ..PLAIN
    },
    Fault {
        name: "9",
        title: "partition: the leader, and the rest",
        how: "all packets between the leader and the others dropped for 8 s; clients reach everyone; 4 strikes a run",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(network_partitions::cut_leader_off(run)),
        ..PLAIN
    },
    Fault {
        name: "10",
        title: "one-way cuts, both ways",
        how: "packets from the leader to the others dropped for 8 s, then those to it; twice",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(network_partitions::cut_one_way(run)),
        ..PLAIN
    },
    Fault {
        name: "11",
        title: "non-transitive links",
        how: "each pair in turn cut off from one another for 8 s, both in touch with the third",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(network_partitions::cut_pairs(run)),
        ..PLAIN
    },
    Fault {
        name: "12",
        title: "a link that flaps every second",
        how: "leader to one follower: a second away, a second there, 12 times; the term may climb by 2 at most",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(network_partitions::flap(run)),
        ..PLAIN
    },
    Fault {
        name: "13",
        title: "the publisher is cut off between send and confirm",
        how: "packets from a member to its clients dropped for 8 s; every second time the member dies meanwhile; 4 strikes a run",
        run: |run| Box::pin(network_partitions::cut_publishers_off(run)),
        ..PLAIN
    },
    Fault {
        name: "14-loss",
        title: "20 % loss",
        how: "a fifth of the packets between members dropped for 25 s",
        live_rate: 300,
        kept_rate: 150,
        run: |run| Box::pin(network_partitions::lossy_links(run)),
        ..PLAIN
    },
    Fault {
        name: "14-far",
        title: "100 ± 50 ms delay",
        how: "what members say to each other takes that long each way, and to clients half of it, for 25 s",
        gap_limit_ms: Some(CUT_MS),
        live_rate: 300,
        kept_rate: 150,
        run: |run| Box::pin(network_partitions::far_members(run)),
        ..PLAIN
    },
    Fault {
        name: "14-thin",
        title: "one follower at 1 Mbit/s",
        how: "for 25 s, while 3 Mbit/s are published",
        gap_limit_ms: Some(CUT_MS),
        live_rate: 250,
        kept_rate: 120,
        run: |run| Box::pin(network_partitions::thin_link(run)),
        ..PLAIN
    },
    Fault {
        name: "15",
        title: "torn tail at any byte of the last batch",
        how: "SIGKILL while a sync is under way, the unsynced batch cut at a drawn byte; 6 strikes a run",
        run: |run| Box::pin(corrupt_journals::torn_at_a_byte(run)),
        ..PLAIN
    },
    Fault {
        name: "16",
        title: "torn with later sectors present and earlier ones missing",
        how: "the same, with sectors of the unsynced batch zeroed before others; 6 strikes a run",
        run: |run| Box::pin(corrupt_journals::torn_out_of_order(run)),
        ..PLAIN
    },
    Fault {
        name: "17",
        title: "a bit flip in the middle of one journal, which then tries to campaign",
        how: "a durable bit of a stopped follower's open segment; it starts as the leader dies for 6 s; 3 strikes a run",
        run: |run| Box::pin(corrupt_journals::flip_and_campaign(run)),
        ..PLAIN
    },
    Fault {
        name: "18",
        title: "a bit flip in a sealed segment, a checkpoint, the vote record, the metadata, the identity",
        how: "one member after the other; votes and metadata in the open and in a sealed segment; repaired by itself, or by an empty \
              volume where it asks for one",
        run: |run| Box::pin(corrupt_journals::flips(run)),
        live_rate: 600,
        kept_rate: 900,
        ..PLAIN
    },
    Fault {
        name: "19",
        title: "a truncated or missing segment; no segments under a known identity",
        how: "one member after the other; repaired by itself, or by an empty volume if it asks for one",
        run: |run| Box::pin(corrupt_journals::missing_files(run)),
        live_rate: 600,
        kept_rate: 900,
        ..PLAIN
    },
    Fault {
        name: "20",
        title: "a stale or misdirected block",
        how: "a block of one batch over that of another, in the open and in a sealed segment, and from one to the other",
        run: |run| Box::pin(corrupt_journals::misdirected_blocks(run)),
        live_rate: 600,
        kept_rate: 900,
        ..PLAIN
    },
    Fault {
        name: "21",
        title: "EIO on fdatasync; EIO on read",
        how: "strace injection into the leader, into a follower, and into reads of a leader for 8 s",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(disks::failing_disk(run)),
        ..PLAIN
    },
    Fault {
        name: "22",
        title: "disk full under load",
        how: "all three disks filled to 40 MiB, 1 MiB and nothing, for 17 s each; meanwhile log in, ack, purge, delete",
        shape: ClusterConfig { disk_mib: 512, ..PLAIN.shape },
        run: |run| Box::pin(disks::full_disk(run)),
        ..PLAIN
    },
    Fault {
        name: "24",
        title: "clocks off by an hour, jumping",
        how: "one member an hour ahead, one behind, and all jump by one or two hours, with a fresh certificate each; then the \
              leader dies and comes back with another time; 6 strikes a run",
        gap_limit_ms: Some(KILLED_MS),
        begins_with: Program::Dynamic,
        run: |run| Box::pin(clock_skew::jumping_clocks(run)),
        ..PLAIN
    },
    Fault {
        name: "25",
        title: "add, remove, replace a node under load while another dies",
        how: "a fourth joins while the leader dies; a leader leaves while another dies",
        run: |run| Box::pin(membership::replace_while_another_dies(run)),
        ..PLAIN
    },
    Fault {
        name: "26",
        title: "the same node removed and added, the same queue deleted and made, while a node is down",
        how: "the member that was away and another serve the new queue; then it leaves and comes back blank",
        run: |run| Box::pin(membership::again_under_the_same_name(run)),
        ..PLAIN
    },
    Fault {
        name: "policies",
        title: "replication policies that change while their queues serve",
        how: "exactly 1, exactly 3 with manual sync, sync, two named members, all; then SIGKILL to a leader",
        gap_limit_ms: Some(KILLED_MS),
        run: |run| Box::pin(policy_changes::change_under_load(run)),
        ..PLAIN
    },
    Fault {
        name: "27",
        title: "snapshot transfer cut three times, and a leader change in the middle",
        how: "a blank member behind 5 Mbit/s, 150,000 messages in the backlog; then another member dies",
        run: |run| Box::pin(membership::cut_snapshot(run)),
        ..PLAIN
    },
    Fault {
        name: "28",
        title: "rolling restart",
        how: "SIGTERM to each in turn, started again when it has ended; twice round",
        gap_limit_ms: Some(KILLED_MS),
        run: |run| Box::pin(processes::rolling_restart(run)),
        ..PLAIN
    },
    Fault {
        name: "28-builds",
        title: "a roll from another commit's build, both mixed",
        how: "two of three rolled, one back and there again, then the last; 10 s in each mixture; the old build comes once more",
        gap_limit_ms: Some(KILLED_MS),
        begins_with: Program::Previous,
        run: |run| Box::pin(rolling_upgrade::upgrade_under_load(run)),
        ..PLAIN
    },
    Fault {
        name: "23",
        title: "a 10 s disk stall on the leader, and on a follower",
        how: "one fdatasync of a follower takes 10 s: the 99th percentile of all publishers at most 3 times as long; then one of the leader, twice",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(resource_pressure::stall_disks(run)),
        ..PLAIN
    },
    Fault {
        name: "29",
        title: "a blank volume under an old ordinal",
        how: "the leader's disk formatted anew; then another member dies",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(disks::blank_volume(run)),
        ..PLAIN
    },
    Fault {
        name: "31",
        title: "connection and queue churn through a failover",
        how: "1,000 connections and 100 queues come and go in a second, for 20 s; the leader dies meanwhile",
        gap_limit_ms: Some(KILLED_MS),
        shape: TWO_WORKERS,
        run: |run| Box::pin(churn::churn_through_a_failover(run)),
        ..PLAIN
    },
    Fault {
        name: "32",
        title: "a poison message",
        how: "every tenth of 2,000 messages is always given back, with a delivery limit of 5; the leader dies meanwhile",
        run: |run| Box::pin(dead_letters::poison_messages(run)),
        live_rate: 300,
        kept_rate: 150,
        ..PLAIN
    },
    Fault {
        name: "33",
        title: "the dead-letter target is away",
        how: "its only replica is on a member that is dead for a minute (10 minutes in the simulator); then another dies",
        run: |run| Box::pin(dead_letters::target_away(run)),
        live_rate: 300,
        kept_rate: 150,
        ..PLAIN
    },
    Fault {
        name: "34",
        title: "file descriptors exhausted",
        how: "a member with 256 descriptors, 512 idle connections for 8 s",
        run: |run| Box::pin(churn::no_descriptors(run)),
        ..PLAIN
    },
    Fault {
        name: "34-certificates",
        title: "certificates replaced, and their authority with them",
        how: "trust both, new certificates, drop the old; then all links between members cut for 4 s",
        gap_limit_ms: Some(KILLED_MS),
        run: |run| Box::pin(certificate_rotation::rotate_under_load(run)),
        ..PLAIN
    },
    Fault {
        name: "34-address",
        title: "a member comes back at another address",
        how: "the leader's cable out for 4 s, SIGKILL, another address under its name; the next one gets the one that it had; 4 strikes a run",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(membership::return_elsewhere(run)),
        ..PLAIN
    },
    Fault {
        name: "35",
        title: "two of three gone",
        how: "SIGKILL to two for 10 s: no confirms, and what a client is told; twice",
        run: |run| Box::pin(processes::lose_majority(run)),
        ..PLAIN
    },
    Fault {
        name: "30",
        title: "memory pressure with a million queued; a consumer that never acks",
        how: "256 MiB for each member, a million messages of 100 bytes, a prefetch of 65535 unacked for 10 s",
        run: |run| Box::pin(resource_pressure::little_memory(run)),
        live_rate: 300,
        kept_rate: 150,
        ..PLAIN
    },
    Fault {
        name: "slow-follower",
        title: "a paused or slow follower, and its catching up: the publisher's 99th percentile",
        how: "1,500 messages a second; 15 s each paused, catching up, at 1 Mbit/s, catching up: at most 3 times what it is \
              undisturbed, before or after",
        run: |run| Box::pin(resource_pressure::slow_follower(run)),
        shape: ClusterConfig { disk_mib: 2048, ..PLAIN.shape },
        // All members and clients share two processor cores. At twice this rate, the cores are busy for 93 % of the
        // time (measured), and latencies would only show the wait for the CPU.
        live_rate: 1500,
        kept_rate: 100,
        ..PLAIN
    },
    Fault {
        name: "slow-disk",
        title: "the leader's disk does 20 syncs a second",
        how: SLOW_LEADER,
        run: |run| Box::pin(slow_leaders::slow_leader(run, slow_leaders::Cause::Disk)),
        ..PLAIN
    },
    Fault {
        name: "slow-cpu",
        title: "the leader runs for 20 ms of each 200",
        how: SLOW_LEADER,
        run: |run| Box::pin(slow_leaders::slow_leader(run, slow_leaders::Cause::Cpu)),
        ..PLAIN
    },
    Fault {
        name: "slow-network",
        title: "100 ms of delay on the leader's network",
        how: SLOW_LEADER,
        run: |run| Box::pin(slow_leaders::slow_leader(run, slow_leaders::Cause::Network)),
        ..PLAIN
    },
    Fault {
        name: "long-queue",
        title: "two million in one queue, and a copy of all of it",
        how: "a member that has lost its disk gets everything, while the others serve",
        gap_limit_ms: Some(KILLED_MS),
        run: |run| Box::pin(resource_pressure::long_queue(run)),
        shape: ClusterConfig { disk_mib: 3072, ..PLAIN.shape },
        live_rate: 300,
        kept_rate: 150,
        ..PLAIN
    },
    Fault {
        name: "regions",
        title: "two clusters 80 ms apart, with shovels and federation: cut apart, and a link's member killed",
        how: "a shovel that pushes, one that pulls, and an exchange federated both ways; all packets between the clusters \
              dropped for a minute; then SIGKILL to the member of each link in turn. Gaps are those at the destination",
        gap_limit_ms: Some(CUT_MS),
        run: |run| Box::pin(cross_region::apart_and_killed(run)),
        shape: ClusterConfig { site: Site::East, ..PLAIN.shape },
        live_rate: 30,
        kept_rate: 30,
        ..PLAIN
    },
    Fault {
        name: "copies",
        title: "copies of all disks run beside their originals",
        how: "the disks are copied 2 s apart and run with other listeners; each original is killed for 2 s meanwhile",
        gap_limit_ms: Some(KILLED_MS),
        run: |run| Box::pin(cloned_disks::run_beside(run)),
        ..PLAIN
    },
    Fault {
        name: "restart",
        title: "three members restarted at once under load, a million queued",
        how: "SIGKILL to all three, started again at once; the next confirms within 5 s; twice",
        back_limit_ms: 5000,
        run: |run| Box::pin(resource_pressure::restart_with_backlog(run, MILLION)),
        live_rate: 300,
        kept_rate: 150,
        ..PLAIN
    },
    Fault {
        name: "restart-long",
        title: "the same with ten million queued",
        how: "as `restart`, within 10 s; takes about an hour, and 5 GB for the ledger",
        back_limit_ms: 10_000,
        run: |run| Box::pin(resource_pressure::restart_with_backlog(run, 10 * MILLION)),
        shape: ClusterConfig { disk_mib: 8192, ..PLAIN.shape },
        live_rate: 300,
        kept_rate: 150,
        only_by_name: true,
        limit: Duration::from_secs(2400),
        ..PLAIN
    },
];

/// Selects faults by name. Without names, selects all that need not be named and whose build exists.
///
/// # Errors
/// If a name is unknown, or its build is missing.
pub fn choose(names: &[String], has: impl Fn(Program) -> bool) -> Result<Vec<&'static Fault>> {
    if names.is_empty() {
        return Ok(FAULTS.iter().filter(|fault| !fault.only_by_name && has(fault.begins_with)).collect());
    }
    let named = |name: &String| match FAULTS.iter().find(|fault| fault.name == *name) {
        Some(fault) if !has(fault.begins_with) => {
            let program = fault.begins_with;
            bail!("the drill `{name}` needs another program of the broker ({program:?}): {}", program.remedy())
        }
        Some(fault) => Ok(fault),
        None => bail!("there is no drill `{name}`; `make drill FAULT=list` lists them"),
    };
    names.iter().map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_have_unique_names_and_descriptions() {
        for (at, fault) in FAULTS.iter().enumerate() {
            assert!(!fault.title.is_empty() && !fault.how.is_empty(), "{}", fault.name);
            assert!(FAULTS[..at].iter().all(|other| other.name != fault.name), "{}", fault.name);
        }
        assert_eq!(choose(&[], |_| true).unwrap().len(), FAULTS.len() - 1);
        assert_eq!(choose(&["7".into()], |_| true).unwrap()[0].title, "pause the leader 30 s, resume");
        assert_eq!(choose(&["restart-long".into()], |_| true).unwrap().len(), 1);
        assert!(choose(&["x".into()], |_| true).is_err());
    }

    #[test]
    fn faults_that_need_a_missing_build_are_skipped() {
        let has = |program| program == Program::Present;
        assert!(choose(&[], has).unwrap().iter().all(|fault| fault.begins_with == Program::Present));
        for (name, remedy) in [("28-builds", "make previous"), ("24", "cargo build")] {
            assert!(choose(&[name.into()], has).is_err_and(|error| error.to_string().contains(remedy)));
            assert!(choose(&[name.into()], |_| true).is_ok());
        }
    }
}
