//! Runs one drill: starts a cluster and the load, injects the fault, and checks the result.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use holdfast_e2e::kubernetes::eventually;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde::Serialize;

use crate::cluster::{Cluster, Site};
use crate::faults::{Fault, Program};
use crate::network::Network;
use crate::workload::{Findings, KEPT, LIVE, Producers, Workload};

/// Time for the cluster to recover after the fault.
const RECOVERY: Duration = Duration::from_secs(60);
/// Texts in a member's log that show a defect.
const DEFECTS: [&str; 2] = ["panicked at", "one replica's code panicked"];

pub struct Settings {
    pub broker: PathBuf,
    /// The broker of another commit.
    pub previous: Option<PathBuf>,
    /// The broker under test, dynamically linked.
    pub dynamic: Option<PathBuf>,
    /// The folder for the runs' directories.
    pub work: PathBuf,
    /// Fault injections in one run, if set.
    pub fault_count: Option<u32>,
    /// Messages in a long queue, if set.
    pub messages: Option<u64>,
}

impl Settings {
    pub fn program(&self, program: Program) -> Option<&PathBuf> {
        match program {
            Program::Present => Some(&self.broker),
            Program::Previous => self.previous.as_ref(),
            Program::Dynamic => self.dynamic.as_ref(),
        }
    }
}

/// A run in progress, as faults use it.
pub struct Run {
    pub cluster: Cluster,
    /// A second cluster, after [`Run::form_west`].
    west: Option<Cluster>,
    pub network: Arc<Network>,
    pub workload: Workload,
    /// The build under test, and the one that the members began with.
    pub programs: (PathBuf, PathBuf),
    pub rng: StdRng,
    fault_count: Option<u32>,
    messages: Option<u64>,
    record: Record,
}

#[derive(Default)]
struct Record {
    gaps: Vec<Duration>,
    returns: Vec<Duration>,
    notes: Vec<String>,
    broken: Vec<String>,
    late: Vec<String>,
}

impl Run {
    pub fn fault_count(&self, default: u32) -> u32 {
        self.fault_count.unwrap_or(default)
    }

    pub fn messages(&self, default: u64) -> u64 {
        self.messages.unwrap_or(default)
    }

    /// # Errors
    /// If the second cluster does not form.
    pub async fn form_west(&mut self) -> Result<()> {
        self.west = Some(self.cluster.form_west().await.context("a second cluster")?);
        Ok(())
    }

    pub fn at(&mut self, site: Site) -> &mut Cluster {
        self.west.as_mut().filter(|_| site == Site::West).unwrap_or(&mut self.cluster)
    }

    /// Records a gap that the fault has measured by itself.
    pub fn record_gap_of(&mut self, gap: Duration) {
        self.record.gaps.push(gap);
    }

    /// Waits for `window`, and records the longest time for which a producer in `watch` got no confirm. Create `watch`
    /// with [`Workload::watch`] before the fault.
    pub async fn record_gap(&mut self, watch: &crate::workload::Watch, window: Duration) {
        let gap = self.workload.longest_gap(watch, window).await;
        self.record.gaps.push(gap);
    }

    /// Records the time until both queues have confirmed something again, to one producer or to each.
    ///
    /// # Errors
    /// If this takes more than a minute.
    pub async fn record_return(&mut self, from: Instant, producers: Producers) -> Result<()> {
        let took = self.workload.confirmed_after(from, producers, RECOVERY).await?;
        self.record.returns.push(took);
        Ok(())
    }

    pub fn note(&mut self, words: impl Into<String>) {
        self.record.notes.push(words.into());
    }

    /// Records a broken promise of the fault list that the ledger does not see.
    pub fn broken(&mut self, words: impl Into<String>) {
        self.record.broken.push(words.into());
    }

    /// Records a missed time limit, which does not count as a broken promise.
    pub fn late(&mut self, words: impl Into<String>) {
        self.record.late.push(words.into());
    }

    /// Simulates a power loss of a member's machine. Its link goes silent, and unsynced data are gone.
    ///
    /// # Errors
    /// If a system call or program fails.
    pub async fn power_off(&mut self, number: usize) -> Result<()> {
        self.network.plug(number, false).await?;
        self.cluster.members[number].lose_power().await
    }

    /// Ends the power loss.
    ///
    /// # Errors
    /// If a system call or program fails.
    pub async fn power_on(&mut self, number: usize) -> Result<()> {
        self.network.plug(number, true).await?;
        self.cluster.members[number].start()
    }

    /// Waits until every replica of both queues is in sync.
    ///
    /// # Errors
    /// If this takes more than a minute. Names what is missing.
    pub async fn all_in_sync(&self) -> Result<()> {
        let members = self.cluster.members.len().min(3);
        for queue in [LIVE, KEPT] {
            eventually(&format!("every replica of {queue} in sync"), RECOVERY, || async {
                let group = self.cluster.raft_group_of(queue).await?;
                let voters =
                    group["replicas"].as_array().map_or(0, |all| all.iter().filter(|r| r["voter"] == true).count());
                anyhow::ensure!(voters == members && group["inSyncReplicas"] == members, "it is {group}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Waits until everything that the consumed queue has confirmed so far is delivered.
    ///
    /// # Errors
    /// If this takes longer than `limit`. Contains the number of missing messages.
    pub async fn all_delivered(&self, limit: Duration) -> Result<()> {
        let now = Instant::now();
        eventually("what was confirmed is delivered", limit, || async {
            let waiting = self.workload.live.ledger.undelivered_since(now);
            anyhow::ensure!(waiting.is_empty(), "{} messages wait, the first {:?}", waiting.len(), waiting.first());
            Ok(())
        })
        .await
    }

    /// Repairs the network, starts all processes, waits until every member is ready, and returns clients to their
    /// preferred members.
    ///
    /// # Errors
    /// If this takes more than a minute.
    pub async fn fully_recovered(&mut self) -> Result<()> {
        self.network.heal().await?;
        for number in 0..self.cluster.members.len() {
            self.network.plug(number, true).await?;
        }
        for member in &mut self.cluster.members {
            if member.pid().is_none() && !member.retired {
                member.start()?;
            }
            let _ = member.resume();
        }
        self.cluster.ready(RECOVERY).await?;
        self.workload.return_to_preferred();
        Ok(())
    }
}

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// Whether the run was completed, and nothing was lost, redelivered, reordered or otherwise broken.
    pub safe: bool,
    /// Why the run was not completed.
    pub failure: Option<String>,
    pub findings: Findings,
    /// Broken promises that the ledgers do not see.
    pub broken: Vec<String>,
    /// The longest time without a confirm for each measured fault.
    pub gaps_ms: Vec<u64>,
    /// Times from the end of a fault to the next confirms.
    pub returns_ms: Vec<u64>,
    /// Other missed time limits.
    pub late: Vec<String>,
    pub notes: Vec<String>,
    /// The folder with disks and logs, if they were kept.
    pub kept: Option<PathBuf>,
}

impl Outcome {
    pub fn summary(&self) -> String {
        let f = &self.findings;
        let head = if self.safe { "safe" } else { "BROKEN" };
        let mut words = format!(
            "{head}; confirmed {}, lost {}, acked redelivered {}, order broken {}; gaps {:?} ms, back {:?} ms",
            f.confirmed, f.lost, f.acked_redelivered, f.order_broken, self.gaps_ms, self.returns_ms
        );
        let mut told: Vec<String> = self.notes.clone();
        told.extend(self.late.iter().map(|text| format!("LATE: {text}")));
        told.extend(self.broken.iter().map(|text| format!("BROKEN: {text}")));
        told.extend(f.violations.iter().take(5).map(|text| format!("BROKEN: {text}")));
        told.extend(self.failure.iter().map(|text| format!("FAILED: {text}")));
        told.extend(self.kept.iter().map(|path| format!("kept in {}", path.display())));
        for line in told {
            words.push_str("\n      ");
            words.push_str(&line);
        }
        words
    }
}

/// Runs the fault once, in a new cluster. Disks and logs are kept only if something is wrong.
pub async fn run_once(settings: &Settings, network: &Arc<Network>, fault: &Fault, seed: u64) -> Outcome {
    let dir = settings.work.join(format!("{}-seed-{seed}", fault.name));
    let _ = std::fs::remove_dir_all(&dir);
    let mut outcome = Outcome::default();
    let result = async {
        std::fs::create_dir_all(&dir)?;
        network.restore_addresses().await?;
        let first = settings.program(fault.begins_with).context("the program that the members begin with")?;
        let mut cluster = Cluster::form(&dir, first, fault.shape).await.context("a cluster to break")?;
        let workload = Workload::start(&cluster, fault.live_rate, fault.kept_rate).await;
        let workload = match workload {
            Ok(workload) => workload,
            Err(error) => {
                cluster.end().await;
                return Err(error);
            }
        };
        let rng = StdRng::seed_from_u64(seed);
        let network = network.clone();
        let programs = (settings.broker.clone(), first.clone());
        let (fault_count, messages, record) = (settings.fault_count, settings.messages, Record::default());
        let mut run = Run { cluster, west: None, network, workload, programs, rng, fault_count, messages, record };
        let injected = inject_fault(&mut run, fault).await;
        judge(run, injected, &mut outcome).await;
        Ok(())
    };
    if let Err(error) = result.await {
        outcome.failure = Some(format!("{error:#}"));
    }
    outcome.safe = outcome.failure.is_none() && outcome.findings.is_clean() && outcome.broken.is_empty();
    if outcome.safe {
        let _ = std::fs::remove_dir_all(&dir);
    } else {
        outcome.kept = keep(&dir);
    }
    outcome
}

async fn inject_fault(run: &mut Run, fault: &Fault) -> Result<()> {
    run.workload.confirmed_after(Instant::now(), Producers::All, RECOVERY).await.context("before the fault")?;
    // Some messages should exist before the fault.
    tokio::time::sleep(Duration::from_secs(2)).await;
    tokio::time::timeout(fault.limit, (fault.run)(run)).await.context("the run's time is up")?
}

async fn judge(mut run: Run, injected: Result<()>, outcome: &mut Outcome) {
    let whole = run.fully_recovered().await.context("after the fault");
    let Run { cluster, west, workload, network, record, .. } = run;
    let (findings, settled) = workload.finish().await;
    let _ = network.lift_rates().await;
    let mut clusters: Vec<Cluster> = west.into_iter().chain([cluster]).collect();
    for member in clusters.iter_mut().flat_map(|cluster| &mut cluster.members) {
        outcome.broken.extend(member.unexpected_ends());
        let log = member.log();
        let defects = log.lines().filter(|line| DEFECTS.iter().any(|text| line.contains(text)));
        outcome.broken.extend(defects.map(|line| format!("{}: {line}", member.name)));
    }
    for cluster in &mut clusters {
        cluster.end().await;
    }
    let millis =
        |times: Vec<Duration>| times.iter().map(|t| u64::try_from(t.as_millis()).unwrap_or(u64::MAX)).collect();
    outcome.findings = findings;
    outcome.broken.extend(record.broken);
    outcome.notes = record.notes;
    outcome.late = record.late;
    outcome.gaps_ms = millis(record.gaps);
    outcome.returns_ms = millis(record.returns);
    outcome.failure = injected.and(whole).and(settled).err().map(|error| format!("{error:#}"));
}

/// Renames the directory of a failed run, so that the next run does not replace it.
fn keep(dir: &Path) -> Option<PathBuf> {
    let stamp = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).ok()?.as_secs();
    let kept = dir.with_file_name(format!("kept-{}-{stamp}", dir.file_name()?.to_string_lossy()));
    std::fs::rename(dir, &kept).ok()?;
    Some(kept)
}
