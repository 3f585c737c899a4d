//! Checks with a dry run that a real API server accepts every field that the chart renders, and the examples, and
//! what the aggregated roles allow.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::Context;
use crate::install::{OPERATOR_NAMESPACE, RELEASE};
use crate::kubernetes::{Kubernetes, eventually, run as run_program};

/// Combinations of chart values: a description, the values, and the number of rendered objects.
const VARIANTS: &[(&str, &[&str], usize)] = &[
    ("the defaults", &[], 14),
    ("one namespace only", &["--set=watchNamespace=holdfast-system"], 14),
    ("without CRDs", &["--set=crds.enabled=false"], 9),
    ("one replica", &["--set=replicas=1"], 13),
    ("aggregated roles", &["--set=rbac.aggregate=true"], 17),
    ("NetworkPolicies", &["--set=networkPolicy.enabled=true", "--set=watchNamespace=holdfast-system"], 16),
];

/// Values that the chart's schema must refuse.
const REFUSED: &[&str] = &["--set=replicaz=2", "--set=replicas=many", "--set=crds.enabled=maybe"];

pub(super) async fn run(context: &Context) -> Result<()> {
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
        let path = example?.path();
        if path.is_file() {
            accepts(&std::fs::read_to_string(&path)?, &namespace).await.with_context(|| path.display().to_string())?;
        }
    }
    accepts(&run_program("kubectl", &["kustomize", "docs/examples/gitops/orders"], None).await?, &namespace).await?;
    upgrade_skips_deleted_namespaces(&namespace).await?;
    for value in REFUSED {
        let args = ["template", RELEASE, "charts/holdfast", &namespace, value];
        let refused = run_program("helm", &args, None).await.is_err();
        ensure!(refused, "the chart took {value}, which its schema should refuse");
    }
    aggregated_roles(&context.kubernetes, &namespace).await?;
    crds_that_kubectl_changed(&namespace).await
}

async fn upgrade_skips_deleted_namespaces(namespace: &str) -> Result<()> {
    let values = "--set=networkPolicy.enabled=true,networkPolicy.namespaces={default,deleted}";
    let upgrade = ["upgrade", RELEASE, "charts/holdfast", namespace, "--reuse-values", "--dry-run=server", values];
    let said = run_program("helm", &upgrade, None).await?;
    let found =
        ["namespace: \"default\"", "namespace: \"deleted\"", "no NetworkPolicy: deleted"].map(|it| said.contains(it));
    ensure!(
        found == [true, false, true],
        "the policies of an existing and a deleted namespace, the warning: {found:?}"
    );
    Ok(())
}

/// Leaves out the objects of other projects, whose CRDs are not installed.
async fn accepts(example: &str, namespace: &str) -> Result<()> {
    let foreign = ["cert-manager.io/v1", "argoproj.io/v1", "fluxcd.io/v", "keda.sh/v1", "gateway.networking.k8s.io/v1"];
    let is_foreign = |text: &str| foreign.iter().any(|it| text.contains(it));
    let known: Vec<&str> = example.split("\n---\n").filter(|text| !is_foreign(text)).collect();
    if !known.is_empty() {
        let create = ["create", "--dry-run=server", "--validate=strict", namespace, "--filename=-"];
        run_program("kubectl", &create, Some(&known.join("\n---\n"))).await?;
    }
    Ok(())
}

/// A role, a resource, and whether the role may read it and write it.
const PERMISSIONS: &[(&str, &str, bool, bool)] = &[
    ("view", "messagequeueclusters.holdfast.dev", true, false),
    ("view", "messagequeuerecoveries.holdfast.dev", true, false),
    ("view", "queues.holdfast.dev", true, false),
    ("edit", "messagequeueclusters.holdfast.dev", true, true),
    ("edit", "messagequeueclusters.holdfast.dev/scale", true, true),
    ("edit", "messagequeueclusters.holdfast.dev/status", false, false),
    ("edit", "messagequeuerestores.holdfast.dev", true, true),
    ("edit", "messagequeuerecoveries.holdfast.dev", true, false),
    ("edit", "queues.holdfast.dev", true, true),
    ("admin", "messagequeuebackups.holdfast.dev", true, true),
    ("admin", "messagequeuerecoveries.holdfast.dev", true, true),
    ("admin", "messagequeuerecoveries.holdfast.dev/status", false, false),
    ("admin", "users.holdfast.dev", true, true),
];

/// Binds a user to each of the roles of Kubernetes, and asks the API server for that user's permissions.
async fn aggregated_roles(kubernetes: &Kubernetes, namespace: &str) -> Result<()> {
    let values = "--set=rbac.aggregate=true,topology.enabled=true";
    let args =
        ["template", RELEASE, "charts/holdfast", namespace, values, "--show-only=templates/aggregated-roles.yaml"];
    let mut objects = run_program("helm", &args, None).await?;
    for role in ["view", "edit", "admin"] {
        let (name, of, user) = (format!("e2e-{role}"), format!("--clusterrole={role}"), format!("--user=e2e-{role}"));
        objects += "\n---\n";
        objects +=
            &kubernetes.kubectl(&["create", "rolebinding", &name, &of, &user, "--dry-run=client", "-oyaml"]).await?;
    }
    kubernetes.apply(&objects).await?;
    let outcome = eventually("the roles have their rights", Duration::from_secs(60), || async {
        for (role, resource, reads, writes) in PERMISSIONS {
            let permissions = kubernetes.kubectl(&["auth", "can-i", "--list", &format!("--as=e2e-{role}")]).await?;
            let lines = || permissions.lines().filter(|line| line.split(' ').next() == Some(resource));
            let may = |verb: &str| lines().any(|line| line.split([' ', '[', ']']).any(|word| word == verb));
            let found = ["get", "watch", "create", "patch", "delete"].map(may);
            ensure!(found == [*reads, *reads, *writes, *writes, *writes], "{role} has {found:?} on {resource}");
        }
        Ok(())
    })
    .await;
    run_program("kubectl", &["delete", "--filename=-"], Some(&objects)).await?;
    outcome.inspect(|()| println!("e2e: view, edit and admin have their rights"))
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
