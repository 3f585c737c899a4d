//! Installs the operator with Helm and applies clusters, as docs/install.md describes.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use crate::kubernetes::{Kubernetes, eventually, run};

/// On the local cluster.
pub const OPERATOR_NAMESPACE: &str = "holdfast-system";
/// The operator's Helm release.
pub const RELEASE: &str = "holdfast";

pub const CHART: &str = "charts/holdfast";

/// Target for the time from `kubectl apply` to `Ready=True` if the image is present, as in docs/measurements.md.
pub const READY_WITHIN: Duration = Duration::from_secs(20);

/// The images of a release, if they differ from the chart's defaults.
#[derive(Clone, Debug, Default)]
pub struct Images {
    pub operator: Option<String>,
    pub broker: Option<String>,
}

/// The chart and images of another commit, built by `make previous`.
#[derive(Clone, Debug)]
pub struct Previous {
    /// The folder of the chart.
    pub chart: String,
    pub images: Images,
}

/// One installation of the operator.
#[derive(Clone, Debug)]
pub struct Release {
    /// The name of the Helm release.
    pub name: &'static str,
    pub namespace: &'static str,
    /// Set on an existing Kubernetes cluster. The operator then watches only its own namespace, and only clusters that
    /// name this controller. An existing installation is not disturbed.
    pub controller: Option<&'static str>,
}

impl Release {
    /// This release watches all namespaces.
    #[must_use]
    pub fn of_the_local_cluster() -> Self {
        Self { name: RELEASE, namespace: OPERATOR_NAMESPACE, controller: None }
    }

    /// Runs `helm upgrade --install` with the chart in this work tree, and waits until the operator's Deployment is
    /// available.
    ///
    /// # Errors
    /// The error output of Helm.
    pub async fn install(&self, images: &Images) -> Result<()> {
        let options = self.controller.is_none().then_some("topology.enabled=true,deletionProtection.enabled=true");
        self.install_chart(CHART, images, options.as_slice()).await
    }

    /// As [`Release::install`], with the chart in another folder, and these values.
    ///
    /// # Errors
    /// The error output of Helm.
    pub async fn install_chart(&self, chart: &str, images: &Images, values: &[&str]) -> Result<()> {
        let mut args = ["upgrade", "--install", self.name, chart, "--create-namespace"].map(str::to_owned).to_vec();
        args.extend(["--wait", "--timeout=90s"].map(str::to_owned));
        args.push(format!("--namespace={}", self.namespace));
        for (key, image) in [("image", &images.operator), ("broker.image", &images.broker)] {
            args.extend(image.iter().map(|image| format!("--set={key}={image}")));
        }
        args.extend(values.iter().map(|value| format!("--set={value}")));
        if let Some(controller) = self.controller {
            args.push(format!("--set=watchNamespace={}", self.namespace));
            args.push(format!("--set=controllerName={controller}"));
            let crd = ["get", "crd", "messagequeueclusters.holdfast.dev", "--ignore-not-found", "--output=json"];
            let found: serde_json::Value =
                serde_json::from_str(&run("kubectl", &crd, None).await?).unwrap_or(serde_json::Value::Null);
            let owner = &found["metadata"]["annotations"]["meta.helm.sh/release-name"];
            // Do not change CRDs of another installation.
            if !found.is_null() && owner != self.name {
                args.push("--set=crds.enabled=false".to_owned());
            }
        }
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        if let Err(error) = run("helm", &args, None).await {
            print_state_of(self.namespace).await;
            return Err(error);
        }
        Ok(())
    }
}

/// Returns the name of the operator pod that holds the Lease. The other pods are on standby.
///
/// # Errors
/// If no pod holds it.
pub async fn leading_operator(kubernetes: &Kubernetes) -> Result<String> {
    let lease = kubernetes.get(&["lease", &format!("{RELEASE}-holdfast")]).await?;
    let holder = lease["spec"]["holderIdentity"].as_str().filter(|holder| !holder.is_empty());
    holder.map(str::to_owned).context("no operator holds the Lease")
}

/// Prints the state of a namespace whose pods do not become ready. Errors of single commands are printed too.
pub async fn print_state_of(namespace: &str) {
    let looks: [&[&str]; 5] = [
        &["describe", "nodes"],
        &["get", "pods", "--all-namespaces", "--output=wide"],
        &["describe", "pods", "--namespace", namespace],
        &["get", "events", "--namespace", namespace, "--sort-by=.lastTimestamp"],
        &[
            "logs",
            "--namespace",
            namespace,
            "--selector=app.kubernetes.io/component in (operator,broker)",
            "--tail=50",
            "--prefix",
        ],
    ];
    for look in looks {
        println!("$ kubectl {}", look.join(" "));
        println!("{}", run("kubectl", look, None).await.unwrap_or_else(|error| format!("{error:#}")));
    }
}

/// Creates the namespace if it is missing.
///
/// # Errors
/// The error output of `kubectl`.
pub async fn namespace(kubernetes: &Kubernetes) -> Result<()> {
    let manifest = format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: {}}}\n", kubernetes.namespace);
    kubernetes.apply(&manifest).await.map(|_| ())
}

/// The manifest of a cluster with one member in each zone.
#[must_use]
pub fn three_member_cluster(name: &str) -> String {
    format!(
        "apiVersion: holdfast.dev/v1alpha1\n\
         kind: MessageQueueCluster\n\
         metadata: {{name: {name}}}\n\
         spec:\n  members: 3\n  storage: {{size: 1Gi}}\n  replication: {{factor: 3}}\n"
    )
}

/// The same cluster for an existing Kubernetes cluster, which may have fewer zones. The operator with this controller
/// name manages it.
#[must_use]
pub fn three_member_cluster_of(controller: &str, name: &str) -> String {
    let manifest = three_member_cluster(name);
    format!("{manifest}  controllerName: {controller}\n  placement: {{whenUnsatisfiable: ScheduleAnyway}}\n")
}

/// Applies a cluster and waits for `Ready=True`. Returns how long this took.
///
/// # Errors
/// If the cluster is not Ready in time. Contains the present conditions.
pub async fn cluster(kubernetes: &Kubernetes, name: &str, manifest: &str) -> Result<Duration> {
    let start = Instant::now();
    kubernetes.apply(manifest).await?;
    if let Err(error) = kubernetes.wait_for_condition(name, "Ready", "True", READY_WITHIN * 6).await {
        print_state_of(&kubernetes.namespace).await;
        return Err(error);
    }
    Ok(start.elapsed())
}

/// Deletes a cluster, if it exists, and waits until its pods are gone. With `volumes`, deletes its claims and Secrets
/// too.
///
/// # Errors
/// If its pods still exist after two minutes.
pub async fn remove_cluster(kubernetes: &Kubernetes, name: &str, volumes: bool) -> Result<()> {
    kubernetes.kubectl(&["delete", "mqc", name, "--ignore-not-found", "--wait=true", "--timeout=60s"]).await?;
    eventually(&format!("pods of {name} are gone"), Duration::from_secs(120), || async {
        let pods = kubernetes.broker_pods(name).await?;
        anyhow::ensure!(pods.is_empty(), "{} pods are left", pods.len());
        Ok(())
    })
    .await?;
    if volumes {
        let selector = format!("--selector=app.kubernetes.io/instance={name}");
        kubernetes.kubectl(&["delete", "pvc,secret", &selector, "--wait=true", "--timeout=60s"]).await?;
    }
    Ok(())
}

/// Makes volumes whose claims were deleted available for new claims. Nothing else does this on the local cluster.
///
/// # Errors
/// The error output of the cluster's script.
pub async fn offer_released_volumes() -> Result<()> {
    let released = run("tests/cluster/cluster", &["volumes"], None).await;
    released.context("offer the released volumes again").map(|_| ())
}
