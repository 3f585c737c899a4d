//! Checks with a dry run that a real API server accepts every field that the chart renders, and the examples.

use anyhow::{Context as _, Result, ensure};

use super::Context;
use crate::install::{OPERATOR_NAMESPACE, RELEASE};
use crate::kubernetes::run as run_program;

/// Combinations of chart values: a description, the values, and the number of rendered objects.
const VARIANTS: &[(&str, &[&str], usize)] = &[
    ("the defaults", &[], 14),
    ("one namespace only", &["--set=watchNamespace=holdfast-system"], 14),
    ("without CRDs", &["--set=crds.enabled=false"], 9),
    ("one replica", &["--set=replicas=1"], 13),
];

/// Values that the chart's schema must refuse.
const REFUSED: &[&str] = &["--set=replicaz=2", "--set=replicas=many", "--set=crds.enabled=maybe"];

pub(super) async fn run(_context: &Context) -> Result<()> {
    let namespace = format!("--namespace={OPERATOR_NAMESPACE}");
    for (what, values, expected) in VARIANTS {
        let mut args = vec!["template", RELEASE, "charts/holdfast", &namespace];
        args.extend_from_slice(values);
        let rendered = run_program("helm", &args, None).await.context(*what)?;
        let apply = ["apply", "--server-side", "--dry-run=server", "--force-conflicts", &namespace, "--filename=-"];
        let answer = run_program("kubectl", &apply, Some(&rendered)).await.context(*what)?;
        let objects = answer.lines().filter(|line| line.contains("serverside-applied")).count();
        println!("e2e: chart with {what}: {objects} objects accepted");
        ensure!(objects == *expected, "{objects} objects with {what}, not {expected}: {answer}");
    }
    let plain = ["apply", "--server-side", "--dry-run=server", "--force-conflicts", "--filename=charts/install.yaml"];
    run_program("kubectl", &plain, None).await.context("charts/install.yaml, for those without Helm")?;
    for example in std::fs::read_dir("docs/examples")? {
        let file = format!("--filename={}", example?.path().display());
        run_program("kubectl", &["create", "--dry-run=server", "--validate=strict", &namespace, &file], None).await?;
    }
    for value in REFUSED {
        let args = ["template", RELEASE, "charts/holdfast", &namespace, value];
        let refused = run_program("helm", &args, None).await.is_err();
        ensure!(refused, "the chart took {value}, which its schema should refuse");
    }
    crds_that_kubectl_changed(&namespace).await
}

/// Helm refuses to overwrite fields that were changed with `kubectl`, except with the flags in docs/install.md.
async fn crds_that_kubectl_changed(namespace: &str) -> Result<()> {
    let crd = std::fs::read_to_string("crds/holdfast.dev.messagequeuerestores.yaml")?;
    let changed = crd.replacen("name: Age", "name: Since", 1);
    ensure!(changed != crd, "the CRD has no column Age");
    let apply = ["apply", "--server-side", "--force-conflicts", "--filename=-"];
    run_program("kubectl", &apply, Some(&changed)).await?;
    let upgrade = ["upgrade", RELEASE, "charts/holdfast", namespace, "--reuse-values", "--wait", "--timeout=90s"];
    let refused = run_program("helm", &upgrade, None).await.err().map(|error| format!("{error:#}"));
    let taken = [&upgrade[..], &["--take-ownership", "--force-conflicts"]].concat();
    run_program("helm", &taken, None).await.context("with the flags in docs/install.md")?;
    ensure!(refused.as_ref().is_some_and(|words| words.contains("conflict")), "Helm said {refused:?} without them");
    Ok(())
}
