//! The fixture of the cases with archives: two namespaces that stand for two regions, and an S3 server that outlives
//! both.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use super::Context;
use super::restore::ended;
use crate::brokers::Brokers;
use crate::clock;
use crate::failover::Load;
use crate::install::{self, OPERATOR_NAMESPACE};
use crate::kubernetes::{Kubernetes, eventually, run};
use crate::ledger::Ledger;
use crate::producers_and_consumers::take_all;
use crate::s3::S3Server;

/// Time limit for one step.
pub(super) const STEP: Duration = Duration::from_secs(120);
/// Time limit for a load that continues through a whole case.
pub(super) const WHOLE_CASE: Duration = Duration::from_secs(1_000);
/// Time between two looks at something that takes seconds. Each look starts programs, which compete with the brokers.
const LOOK: Duration = Duration::from_millis(400);
/// How far the time of a point may be from the moment of its cut. Points are four times as far apart.
const CLOCKS: Duration = Duration::from_millis(250);
const ACCESS_SECRET: &str = "s3-keys";
const KEYS_SECRET: &str = "archive-keys";
const KEY: &str = "first";

pub(super) struct Regions {
    pub east: Kubernetes,
    pub west: Kubernetes,
    pub s3: S3Server,
    /// A folder with the key that encrypts all archives.
    keys: tempfile::TempDir,
}

impl Regions {
    /// Runs a case. If it fails, prints the state of all objects and the last lines of all logs.
    pub(super) async fn run(context: &Context, case: impl AsyncFnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let region = |name: &str| Kubernetes { namespace: format!("{}-{name}", context.kubernetes.namespace) };
        let (s3, keys) = (S3Server::new().await?, tempfile::tempdir().context("a directory for keys")?);
        std::fs::write(keys.path().join(KEY), run("openssl", &["rand", "-base64", "32"], None).await?)?;
        let mut regions = Self { east: region("east"), west: region("west"), s3, keys };
        regions.prepare().await?;
        let result = case(&mut regions).await;
        if result.is_err() {
            regions.print_state().await;
        }
        result.and(regions.clear().await)
    }

    async fn prepare(&self) -> Result<()> {
        self.clear().await?;
        let access = format!("--from-env-file={}", self.s3.credentials().display());
        let keys = format!("--from-file={}", self.keys.path().display());
        for region in [&self.east, &self.west] {
            install::namespace(region).await?;
            region.kubectl(&["create", "secret", "generic", ACCESS_SECRET, &access]).await?;
            region.kubectl(&["create", "secret", "generic", KEYS_SECRET, &keys]).await?;
        }
        Ok(())
    }

    async fn clear(&self) -> Result<()> {
        for region in [&self.east, &self.west] {
            empty(region).await?;
        }
        install::offer_released_volumes().await
    }

    async fn print_state(&self) {
        let operator = Kubernetes { namespace: OPERATOR_NAMESPACE.to_owned() };
        for region in [&self.east, &self.west, &operator] {
            println!("==== namespace {}", region.namespace);
            let objects = region.get(&["mqc,mqb,mqrs"]).await.unwrap_or_default();
            for object in objects["items"].as_array().into_iter().flatten() {
                println!("{} {}: {}", object["kind"], object["metadata"]["name"], in_words(&object["status"]));
            }
            let pods = region.kubectl(&["get", "pods", "--output=name"]).await.unwrap_or_default();
            let mut looks = vec![
                vec!["get", "pods,jobs,pvc", "--output=wide"],
                vec!["get", "events", "--field-selector=type=Warning", "--sort-by=.lastTimestamp"],
            ];
            for pod in pods.lines() {
                looks.extend([vec!["logs", pod, "--tail=10", "--previous"], vec!["logs", pod, "--tail=30"]]);
            }
            for look in looks {
                // Most pods have no previous container.
                if let Ok(output) = region.kubectl(&look).await {
                    println!("$ kubectl {}\n{output}", look.join(" "));
                }
            }
        }
        println!("==== the S3 server\n{}", self.s3.log());
    }

    /// The fields that name the archive with this prefix, for its writer and for its readers.
    pub(super) fn archive(&self, prefix: &str) -> Value {
        json!({
            "store": { "url": S3Server::url(prefix), "endpoint": self.s3.endpoint(), "secretName": ACCESS_SECRET },
            "encryption": { "secretName": KEYS_SECRET },
        })
    }

    /// Runs `holdfast-broker archive list` or `verify` on this machine, and returns its JSON.
    pub(super) async fn read(&self, command: &str, prefix: &str) -> Result<Value> {
        self.read_with(command, prefix, &[&format!("--keys-path={}", self.keys.path().display())]).await
    }

    /// As [`Regions::read`], with these options instead of the keys.
    pub(super) async fn read_with(&self, command: &str, prefix: &str, options: &[&str]) -> Result<Value> {
        let program: PathBuf = std::env::current_exe()?.with_file_name("holdfast-broker");
        let (url, endpoint) = (S3Server::url(prefix), format!("--endpoint={}", self.s3.endpoint()));
        let access = format!("--credentials-path={}", self.s3.credentials().display());
        let args = [&["archive", command, &url, &endpoint, &access, "--output=json"], options].concat();
        let output = run(&program.to_string_lossy(), &args, None).await?;
        serde_json::from_str(&output).with_context(|| format!("archive {command} printed: {output}"))
    }
}

/// Deletes all that a case has put into a namespace.
pub(super) async fn empty(region: &Kubernetes) -> Result<()> {
    for kinds in ["mqrs,mqb", "mqc", "jobs"] {
        region.kubectl(&["delete", kinds, "--all", "--wait=true", "--timeout=150s"]).await?;
    }
    slowly(&format!("the pods of {} are gone", region.namespace), || async {
        let pods = region.kubectl(&["get", "pods", "--output=name"]).await?;
        ensure!(pods.is_empty(), "left are {pods}");
        Ok(())
    })
    .await?;
    region.kubectl(&["delete", "pvc,secret", "--all", "--wait=true", "--timeout=60s"]).await.map(drop)
}

/// As [`eventually`], for one step, and with more time between two attempts.
pub(super) async fn slowly<T, F: Future<Output = Result<T>>>(what: &str, mut probe: impl FnMut() -> F) -> Result<T> {
    eventually(what, STEP, || {
        let attempt = probe();
        async {
            let result = attempt.await;
            if result.is_err() {
                tokio::time::sleep(LOOK).await;
            }
            result
        }
    })
    .await
}

/// A status with a line for each condition.
fn in_words(status: &Value) -> String {
    let mut rest = status.clone();
    let conditions = rest.as_object_mut().and_then(|fields| fields.remove("conditions")).unwrap_or_default();
    let line = |it: &Value| format!("\n    {}={} {}: {}", it["type"], it["status"], it["reason"], it["message"]);
    conditions.as_array().into_iter().flatten().map(line).fold(rest.to_string(), |text, line| text + &line)
}

/// A `MessageQueueCluster` whose manifest is kept in Git: each change applies all of it.
pub(super) struct Cluster {
    pub region: Kubernetes,
    pub name: &'static str,
    pub spec: Value,
}

impl Cluster {
    /// Applies a cluster with these fields in its spec. It does not wait.
    pub(super) async fn create(region: &Kubernetes, name: &'static str, members: u32, mut spec: Value) -> Result<Self> {
        spec["members"] = members.into();
        spec["storage"] = json!({ "size": "1Gi" });
        let cluster = Self { region: region.clone(), name, spec };
        cluster.apply().await?;
        Ok(cluster)
    }

    pub(super) async fn apply(&self) -> Result<()> {
        apply(&self.region, "MessageQueueCluster", self.name, &self.spec).await
    }

    /// Waits until the operator has seen the last manifest, and `found` returns something for the status.
    pub(super) async fn until<T>(&self, what: &str, found: impl Fn(&Value) -> Option<T>) -> Result<T> {
        slowly(&format!("mqc/{}: {what}", self.name), || async {
            let object = self.region.get(&["mqc", self.name]).await?;
            let (status, generation) = (&object["status"], &object["metadata"]["generation"]);
            let found = found(status).filter(|_| status["observedGeneration"] == *generation);
            found.with_context(|| format!("generation {generation} has the status {}", in_words(status)))
        })
        .await
    }

    /// Waits for a condition whose status or reason is `wanted`, and returns its message.
    pub(super) async fn is(&self, kind: &str, wanted: &str) -> Result<String> {
        self.until(&format!("{kind} is {wanted}"), |status| {
            let condition = status["conditions"].as_array()?.iter().find(|it| it["type"] == kind)?;
            let fits = condition["status"] == wanted || condition["reason"] == wanted;
            fits.then(|| condition["message"].as_str().unwrap_or_default().to_owned())
        })
        .await
    }

    /// Waits until the cluster serves, and its archive has a point.
    pub(super) async fn archives(&self) -> Result<Brokers> {
        self.is("Ready", "True").await?;
        self.is("ArchiveHealthy", "True").await?;
        self.brokers().await
    }

    pub(super) async fn brokers(&self) -> Result<Brokers> {
        Brokers::connect(&self.region, self.name).await
    }

    /// Waits until the archive has an exact point that is later than now.
    pub(super) async fn next_point(&self) -> Result<Point> {
        self.point_after_now("/v1/archive", "lastExactPoint").await
    }

    /// Waits until this standby has a point that is later than now.
    pub(super) async fn caught_up(&self) -> Result<Point> {
        self.point_after_now("/v1/source", "point").await
    }

    /// Asks the first member, since the times in the status are renewed only twice a minute.
    async fn point_after_now(&self, path: &str, field: &str) -> Result<Point> {
        let after = SystemTime::now() + CLOCKS * 2;
        let (brokers, pods) = (self.brokers().await?, self.region.broker_pods(self.name).await?);
        let pod = pods.first().with_context(|| format!("{} has no pod", self.name))?;
        slowly(&format!("{} has a new point", pod.name), || async {
            let answer = brokers.admin(pod, path).await?;
            let (Some(number), Some(ms)) = (answer[field]["point"].as_u64(), answer[field]["timeMs"].as_u64()) else {
                bail!("{path} is {answer}");
            };
            let time = UNIX_EPOCH + Duration::from_millis(ms);
            ensure!(time > after, "{path} is {answer}");
            Ok(Point { number, time, on_the_ledgers_clock: clock::on_the_ledgers_clock(time)? })
        })
        .await
    }

    /// Restores a queue from an archive under a new name. Returns the status at the end, also after a failure.
    pub(super) async fn restore(&self, archive: Value, queue: &str, new_name: &str) -> Result<Value> {
        let spec = json!({
            "cluster": { "name": self.name },
            "from": { "archive": archive },
            "queue": { "name": queue, "newName": new_name },
            "deadlineSeconds": STEP.as_secs(),
        });
        apply(&self.region, "MessageQueueRestore", new_name, &spec).await?;
        ended(&self.region, &format!("mqrs/{new_name}")).await
    }

    /// As [`Cluster::restore`], but it must succeed. Returns the number of messages.
    pub(super) async fn restored(&self, archive: Value, queue: &str, new_name: &str) -> Result<u64> {
        let status = self.restore(archive, queue, new_name).await?;
        ensure!(status["phase"] == "Completed", "the restore of {queue} is {}", in_words(&status));
        Ok(status["messages"].as_u64().unwrap_or_default())
    }

    pub(super) async fn remove(self) -> Result<()> {
        install::remove_cluster(&self.region, self.name, true).await
    }
}

pub(super) async fn apply(region: &Kubernetes, kind: &str, name: &str, spec: &Value) -> Result<()> {
    let object =
        json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec });
    region.apply(&object.to_string()).await.map(drop)
}

/// Waits until `count` more messages are confirmed than have been sent so far.
pub(super) async fn gets_on(load: &Load, count: u64, when: &str) -> Result<()> {
    let sent = load.published.load(std::sync::atomic::Ordering::Relaxed);
    load.wait_for_confirmed(sent + count, STEP).await.with_context(|| when.to_owned())
}

/// A point of an archive.
pub(super) struct Point {
    pub number: u64,
    pub time: SystemTime,
    on_the_ledgers_clock: Instant,
}

impl Point {
    /// A time for a manifest, after this point and before the next. Times that are chosen blindly could be too far from
    /// a point on a slow machine.
    pub(super) async fn mark(&self) -> Result<String> {
        clock::text(self.time + Duration::from_millis(100)).await
    }

    /// Consumes the whole of a queue that was restored from this point. It must have the messages of `original` that
    /// were confirmed before the point, and none that were sent after it or acknowledged before it. Returns their number.
    pub(super) async fn is_in(&self, brokers: &Brokers, queue: &str, original: &Ledger) -> Result<u64> {
        let at = self.on_the_ledgers_clock;
        let copy = std::sync::Arc::new(original.of_a_copy(at - CLOCKS, at + CLOCKS));
        let (waited, acked) = (copy.confirmed_count(), copy.acked_count());
        ensure!(
            waited > 0 && acked > 0,
            "before the point {waited} messages were confirmed and waited, {acked} were acked"
        );
        take_all(brokers.endpoints(), queue, &copy, STEP).await;
        let mut verdict = copy.verdict();
        verdict.violations.truncate(10);
        println!("e2e: {queue} must have {waited} messages and not {acked}: {verdict:?}");
        ensure!(verdict.is_clean(), "{queue} is not as it was at point {}; lost: {:?}", self.number, copy.some_lost());
        Ok(verdict.consumed)
    }
}

/// Ends a load whose consumers run, and checks its ledger.
pub(super) async fn loses_nothing(load: Load, what: &str) -> Result<()> {
    loses_nothing_with_late(load, 0, what).await
}

/// Up to `late` messages may arrive behind newer ones, as those do that are restored after a failover.
pub(super) async fn loses_nothing_with_late(load: Load, late: u64, what: &str) -> Result<()> {
    let mut verdict = load.finish_early().await.with_context(|| what.to_owned())?;
    let mut allowed = 0..late;
    verdict.violations.retain(|it| !(it.contains("was overtaken") && allowed.next().is_some()));
    verdict.violations.truncate(10);
    println!("e2e: {what}: {verdict:?}");
    ensure!(verdict.is_clean(), "the ledger of {what} is not clean: {verdict:?}");
    Ok(())
}
