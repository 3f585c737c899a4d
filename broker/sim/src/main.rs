//! The command `holdfast-sim`: runs one cluster simulation for each random seed, and prints progress, a summary, and
//! the command that replays a failure.

use clap::{Parser, ValueEnum};
use holdfast_sim::dynamic_faults::DynamicProfile;
use holdfast_sim::faults::{self, Coverage, FaultScenario};
use holdfast_sim::membership::Kind;
use holdfast_sim::minimize::{minimize, minimize_dynamic};
use holdfast_sim::mutants::Mutation;
use holdfast_sim::run::{Run, Watch};
use holdfast_sim::run_plan::{PlanSubset, Profile};
use holdfast_sim::seed_runner::{Campaign, mutants, sim_faults};
use std::process::ExitCode;

/// By default these profiles follow `mixed`, each with one seed for so many of `mixed`.
const SHARES: [(Profile, u64); 2] = [(Profile::Clients, 4), (Profile::Jobs, 4)];

/// What is simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ProfileName {
    /// One queue, a few seconds of faults: many seeds a minute.
    Small,
    /// Everything together.
    Mixed,
    /// Replication and journal alone: many more leader changes and snapshots in a second.
    Replicas,
    /// Whole members that come, go, lose their disks and find them damaged.
    Membership,
    /// The disk of one member is damaged while it runs. Most of the damage must be repaired in place.
    Rot,
    /// Any fault of the list at any time.
    Storm,
    /// STOMP and MQTT clients, while members die and leaders change.
    Dialects,
    /// The same with OpenWire clients, which replay their sends.
    Openwire,
    /// The same with clients of AMQP 1.0.
    Amqp1,
    /// Work takes time, and members get far too much of it.
    Overload,
    /// Work takes time, and one member, all, or any leader turns slow.
    Slow,
    /// Clients that know exactly which messages they must receive, while leaders change.
    Clients,
    /// Queues change their leaders often, and then one member lags. No client loses its connection.
    Handovers,
    /// Backups under load and faults. The clients' ledger judges the copies.
    Backups,
    /// An archive in a store that fails, with standbys. The clients' ledger judges every point.
    Archive,
    /// Two clusters, which shovels and federation join. Each message must arrive exactly once.
    Shovels,
    /// Streams with readers and named consumers, also after restores and recoveries. An offset must name one message.
    Streams,
    /// Jobs park, move and delete messages, and a queue has a delivery rate, also after restores and promotions.
    Jobs,
    /// Kafka's producers, consumer groups and compacted topics, also after restores and recoveries.
    Kafka,
    /// Kafka's transactions under the same faults. Each is visible as a whole or not at all.
    Transactions,
    /// Whole members whose replication policies change while they die and are cut off.
    Policies,
    /// A member that joins three busy ones and takes its share.
    Growth,
    /// Volumes are small. One fills up, and its replicas move while members die.
    Volumes,
    /// Volumes are 80 % live. After faults, each replica must catch up and each alarm must end.
    Full,
    /// Clients fill the volumes in every way. No journal may run out of space, and consuming or purging must end the alarm.
    Alarms,
    /// Queues with two replicas lose disks for good, and continue by themselves.
    Halves,
    /// Disks are restored from copies of different ages. The newest must be found diverged, and be kept.
    Diverged,
    /// Copies of the disks run beside their originals, which must ignore them.
    Copies,
    /// Workers without confirms meet quotas. No job may be gone without its results.
    Quotas,
}

#[derive(Parser)]
#[command(about = "Simulates a whole cluster under faults, one seed at a time")]
struct Arguments {
    /// Seeds to run, from `--first`.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// Fail if fewer seeds than this are run per minute. This also happens if the machine is busy with other work.
    #[arg(long, default_value_t = 0)]
    at_least_per_minute: u64,
    /// Run only this seed, and print everything that happens.
    #[arg(long)]
    seed: Option<u64>,
    /// With --seed: also print every change of this group.
    #[arg(long)]
    watch: Option<u64>,
    /// Plant a bug. The run then succeeds if a seed finds the bug. The default profile is the one that looks for it.
    #[arg(long)]
    mutation: Option<String>,
    /// What to simulate. Default: `mixed`, and then a quarter as many seeds of `clients` and of `jobs`.
    #[arg(long, value_enum)]
    profile: Option<ProfileName>,
    /// Simulate one fault of the fault list, by its number.
    #[arg(long, value_parser = simulated_fault)]
    fault: Option<u8>,
    /// Simulate every fault of the list that can be simulated, with --seeds runs each; writes
    /// target/reports/sim-faults.json.
    #[arg(long)]
    faults: bool,
    /// Plant every bug, with up to --seeds seeds each; writes target/reports/mutants.json.
    #[arg(long)]
    mutants: bool,
    /// Make the failing run of this seed as small as possible while it still fails, and print the command that replays
    /// the smaller run.
    #[arg(long)]
    minimize: Option<u64>,
    /// Keep only the faults with these numbers, as --minimize prints them. If the faults are drawn during the run,
    /// failures that end after a while have even numbers, and changes of members, policies or disks have odd ones.
    #[arg(long, value_delimiter = ',')]
    strikes: Option<Vec<usize>>,
    /// Keep only the clients with these numbers, as --minimize prints them. Has no effect if the faults are drawn
    /// during the run.
    #[arg(long, value_delimiter = ',')]
    clients: Option<Vec<usize>>,
    /// Virtual time with faults, in milliseconds.
    #[arg(long)]
    faults_ms: Option<u64>,
    /// Number of threads. Default: one for each core.
    #[arg(long)]
    threads: Option<usize>,
}

/// Parses the number of a fault. Refuses faults that are not simulated, because a run without faults proves nothing.
fn simulated_fault(number: &str) -> Result<u8, String> {
    let fault = number.parse().ok().and_then(faults::find);
    match fault.ok_or_else(|| format!("the list has the faults 1 to {}", faults::FAULTS.len()))? {
        FaultScenario { coverage: Coverage::Elsewhere(why), .. } => {
            Err(format!("{why}; `make drill FAULT=list` lists what runs there"))
        }
        fault => Ok(fault.number),
    }
}

impl Arguments {
    fn mutation(&self) -> Result<Option<Mutation>, String> {
        let Some(name) = &self.mutation else { return Ok(None) };
        let found = Mutation::ALL.iter().find(|mutation| &mutation.name() == name);
        found.copied().map(Some).ok_or_else(|| {
            let known: Vec<String> = Mutation::ALL.iter().map(|mutation| mutation.name()).collect();
            format!("no mutation {name}; there are: {}", known.join(", "))
        })
    }

    fn run(&self, seed: u64, mutation: Option<Mutation>) -> Run {
        let profile = match (self.fault, self.profile) {
            (Some(number), _) => Profile::Fault(number),
            (None, Some(ProfileName::Small)) => Profile::Small,
            (None, Some(ProfileName::Rot)) => Profile::Rot,
            (None, Some(ProfileName::Dialects)) => Profile::Dialects,
            (None, Some(ProfileName::Openwire)) => Profile::OpenWire,
            (None, Some(ProfileName::Amqp1)) => Profile::Amqp1,
            (None, Some(ProfileName::Overload)) => Profile::Overload,
            (None, Some(ProfileName::Slow)) => Profile::Slow,
            (None, Some(ProfileName::Storm)) => Profile::Storm,
            (None, Some(ProfileName::Clients)) => Profile::Clients,
            (None, Some(ProfileName::Handovers)) => Profile::Handovers,
            (None, Some(ProfileName::Archive)) => Profile::Archive,
            (None, Some(ProfileName::Shovels)) => Profile::Shovels,
            (None, Some(ProfileName::Kafka)) => Profile::Kafka,
            (None, Some(ProfileName::Transactions)) => Profile::Transactions,
            (None, Some(ProfileName::Streams)) => Profile::Streams,
            (None, Some(ProfileName::Jobs)) => Profile::Jobs,
            (None, Some(ProfileName::Full)) => Profile::Full,
            (None, Some(ProfileName::Alarms)) => Profile::Alarms,
            (None, None) => mutation.map_or(Profile::Mixed, Mutation::profile),
            (None, _) => Profile::Mixed,
        };
        Run { profile, seed, subset: self.plan_subset(), mutation }
    }

    fn names_runs(&self) -> bool {
        self.profile.is_some() || self.fault.is_some() || self.mutation.is_some()
    }

    fn plan_subset(&self) -> PlanSubset {
        PlanSubset {
            faults: self.strikes.clone(),
            clients: self.clients.clone(),
            faults_us: self.faults_ms.map(|ms| ms * 1000),
        }
    }

    /// None for runs whose faults are planned.
    fn dynamic_profile(&self, mutation: Option<Mutation>) -> Option<DynamicProfile> {
        if self.profile.is_none() && self.fault.is_none() {
            return mutation?.dynamic_profile();
        }
        let fault = self.fault.and_then(faults::find);
        match self.profile.unwrap_or(ProfileName::Mixed) {
            ProfileName::Membership => Some(DynamicProfile::Members(Kind::Members)),
            ProfileName::Policies => Some(DynamicProfile::Members(Kind::Policies)),
            ProfileName::Growth => Some(DynamicProfile::Members(Kind::Growth)),
            ProfileName::Volumes => Some(DynamicProfile::Members(Kind::Volumes)),
            ProfileName::Halves => Some(DynamicProfile::Members(Kind::Halves)),
            ProfileName::Backups => Some(DynamicProfile::Backups),
            ProfileName::Diverged => Some(DynamicProfile::Diverged),
            ProfileName::Copies => Some(DynamicProfile::Copies),
            ProfileName::Quotas => Some(DynamicProfile::Quotas),
            ProfileName::Replicas => Some(DynamicProfile::Replicas),
            ProfileName::Small
            | ProfileName::Mixed
            | ProfileName::Rot
            | ProfileName::Dialects
            | ProfileName::Openwire
            | ProfileName::Amqp1
            | ProfileName::Overload
            | ProfileName::Slow
            | ProfileName::Storm
            | ProfileName::Clients
            | ProfileName::Handovers
            | ProfileName::Archive
            | ProfileName::Streams
            | ProfileName::Jobs
            | ProfileName::Kafka
            | ProfileName::Full
            | ProfileName::Alarms
            | ProfileName::Transactions
            | ProfileName::Shovels => fault
                .filter(|fault| matches!(fault.coverage, Coverage::OfMembership(_)))
                .map(|_| DynamicProfile::Members(Kind::Members)),
        }
    }

    fn campaign(&self) -> Campaign {
        let threads = self.threads.or_else(|| std::thread::available_parallelism().ok().map(usize::from)).unwrap_or(1);
        Campaign { first: self.first, seeds: self.seeds, threads, min_per_minute: self.at_least_per_minute }
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let mutation = match arguments.mutation() {
        Ok(mutation) => mutation,
        Err(what) => {
            eprintln!("{what}");
            return ExitCode::from(2);
        }
    };
    let is_good = if arguments.mutants {
        mutants(&arguments.campaign())
    } else if arguments.faults {
        sim_faults(&arguments.campaign())
    } else if let Some(drawn) = arguments.dynamic_profile(mutation) {
        of_dynamic(&arguments, drawn, mutation)
    } else if let Some(seed) = arguments.minimize {
        minimize(&arguments.run(seed, mutation)).is_some()
    } else if let Some(seed) = arguments.seed {
        one(&arguments, seed, mutation)
    } else {
        let run = arguments.run(0, mutation);
        arguments.campaign().run_profile(&run) && (arguments.names_runs() || of_shares(&arguments))
    };
    if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn of_shares(arguments: &Arguments) -> bool {
    SHARES.into_iter().all(|(profile, share)| {
        let campaign = Campaign { seeds: arguments.seeds.div_ceil(share), min_per_minute: 0, ..arguments.campaign() };
        campaign.run_profile(&Run::new(profile, 0))
    })
}

fn one(arguments: &Arguments, seed: u64, mutation: Option<Mutation>) -> bool {
    let run = arguments.run(seed, mutation);
    let plan = run.plan();
    for (place, client) in plan.clients.iter().enumerate() {
        println!("client {place}: {client:?}");
    }
    for (place, timed) in plan.faults.iter().enumerate() {
        println!("strike {place} at {} ms: {:?}", timed.at_us / 1000, timed.fault);
    }
    match run.play(Some(Watch { group: arguments.watch })) {
        Ok(summary) => println!("seed {seed}: {summary:?}"),
        Err(failure) => {
            println!("seed {seed}: {}", failure.what);
            return false;
        }
    }
    true
}

fn of_dynamic(arguments: &Arguments, drawn: DynamicProfile, mutation: Option<Mutation>) -> bool {
    if let Some(seed) = arguments.minimize {
        return minimize_dynamic(drawn, seed, mutation, &arguments.plan_subset()).is_some();
    }
    let Some(seed) = arguments.seed else { return arguments.campaign().run_dynamic(drawn, mutation) };
    let outcome = drawn.play(seed, mutation, &arguments.plan_subset(), Some(Watch { group: arguments.watch }));
    println!("seed {seed}: {:?}", outcome.as_ref().map_err(|failure| &failure.what));
    outcome.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_or_unsimulated_fault_number_is_refused() {
        assert_eq!(simulated_fault("14"), Ok(14));
        for refused in ["0", "36", "34", "all"] {
            assert!(simulated_fault(refused).is_err(), "{refused}");
        }
    }
}
