//! A deterministic simulator of a whole broker cluster, with virtual time, network and disks. From a seed it generates
//! client load and faults, and checks invariants and delivery guarantees.
//!
//! The seed determines everything. Three machines run the production `Member` and `Journal`. Only sockets, disks and
//! the clock are replaced. Clients exchange real AMQP frames and keep the ledger. The invariants are checked after
//! every event. Then the faults end, and the cluster must recover by itself.
//!
//! | module | holds |
//! |---|---|
//! | `run_plan` | the plan of a run: clients, faults, promises; parts can be left out |
//! | `faults` | the fault list: for each fault its injections and what is asserted |
//! | `run` | one seed: bootstrap, faults, settling, verdict |
//! | `world` | the agenda of events in virtual time; links and client connections |
//! | `broker_process`, `disk` | a machine: its process, and its disk, which keeps only synced data |
//! | `network`, `fault_injection` | the links between machines, and the injected faults |
//! | `client` | AMQP clients; the crate `holdfast-ledger` records what they were told |
//! | `model_clients` | clients that know exactly which messages they must receive |
//! | `invariants` | one promise in each file, with its source |
//! | `main`, `rng`, `trace` | the command line; the seeded random numbers; the log of a run |
//! | `violation` | the error that ends a run |
//! | `seed_runner`, `minimize` | many seeds over threads, with reports; a failing run made smaller |
//! | `dynamic_faults` | runs whose faults are drawn while they run: those of `membership`, `backups` and `raft_only` |
//! | `membership` | members that come, go, are replaced and have damaged disks, under load and other faults |
//! | `backups` | backups under load and other faults, with slow copies of the held files |
//! | `archive` | an archive in a store that fails: every point is checked; standbys, switchovers, failovers |
//! | `shovels` | two clusters, which shovels and federation join: each message arrives exactly once |
//! | `streams` | streams with readers and named consumers, also after restores and recoveries: an offset names one message |
//! | `kafka` | Kafka clients: idempotent and transactional producers, consumer groups and compaction, also after restores |
//! | `jobs` | jobs that park, move and delete messages, and a delivery rate, also after restores: nothing is lost or repeated |
//! | `full_members` | volumes that are 80 % live: each replica catches up, each alarm ends, and health is true |
//! | `overload` | members whose work takes time, and a fleet of devices: the cluster recovers once the load falls |
//! | `slow_members` | the same members with a slow disk, CPU or network: leaders leave a slow one, and do not wander |
//! | `handovers` | frequent leader transfers, then a lagging member: searches go on, and repeated bindings wait |
//! | `quotas` | workers without confirms under changing quotas: no job is gone without its results |
//! | `jms_prefetch_release` | a consumer that releases its prefetch after each message, under a delivery limit |
//! | `mqtt_qos2_after_restore` | a QoS 2 publisher that goes on in a cluster with an older state of its session |
//! | `restore_into_new_cluster` | a new cluster that is built from a backup, and whose messages are consumed |
//! | `restore_in_place` | a virtual host that is restored into that cluster, while its TTLs and delays end |
//! | `cloned_disks` | copies of the disks that run beside their originals |
//! | `diverged_disks_scenario` | a cluster that starts from disks which were copied at different times |
//! | `mutants` | planted bugs that the simulator must find |
//! | `fail_on_broker_assertion` | fails a run in which an assertion of the broker is violated |
//! | `silence_expected_panics` | which panics a run expects, and does not print |
//! | `raft_only` | replication and journal alone, for many more leader changes in the same time |
//!
//! Invariant: no code of a run reads a clock, or depends on threads or on the order of a hash map. The same seed and
//! the same code give the same run, event by event. `tests/scenarios/regressions.rs` names the bugs that were found.

pub mod archive;
pub mod backups;
pub mod broker_process;
pub mod client;
pub mod cloned_disks;
pub mod disk;
mod disk_alarms;
pub mod diverged_disks_scenario;
pub mod dynamic_faults;
mod fail_on_broker_assertion;
pub mod fault_injection;
pub mod faults;
mod full_members;
mod handovers;
pub mod invariants;
mod jms_prefetch_release;
pub mod jobs;
pub mod kafka;
pub mod membership;
pub mod minimize;
pub mod model_clients;
mod mqtt_qos2_after_restore;
pub mod mutants;
pub mod network;
mod overload;
mod quotas;
pub mod raft_only;
pub mod restore_in_place;
pub mod restore_into_new_cluster;
pub mod rng;
pub mod run;
pub mod run_plan;
pub mod seed_runner;
pub mod shovels;
mod silence_expected_panics;
mod slow_members;
pub mod streams;
pub mod trace;
mod violation;
pub mod world;

pub use holdfast_ledger as ledger;
pub use violation::Violation;
