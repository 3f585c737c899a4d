//! The manual's example: a pod publishes with a projected token. Another cluster refuses that token although it has the
//! same user, and the pod is disconnected and refused once its `User` is deleted.

use anyhow::{Result, ensure};
use serde_json::json;

use super::Context;
use super::two_region_fixture::{self, Cluster, slowly};
use crate::kubernetes::{Kubernetes, cached_program, run as run_program};
use crate::{install, pika};

const EXAMPLE: &str = "docs/examples/service-accounts/application.yaml";
const IMAGE: &str = "holdfast/checkout:e2e";

pub(super) async fn run(_context: &Context) -> Result<()> {
    let shop = Kubernetes { namespace: "holdfast-e2e-tokens".into() };
    remove(&shop).await?;
    install::namespace(&shop).await?;
    let outcome = steps(&shop).await;
    if outcome.is_err() {
        install::print_state_of(&shop.namespace).await;
    }
    outcome.and(remove(&shop).await)
}

async fn steps(shop: &Kubernetes) -> Result<()> {
    let authentication = json!({ "serviceAccounts": { "enabled": true } });
    let spec = json!({ "members": 1, "storage": { "size": "1Gi" }, "authentication": authentication });
    let clusters = ["orders", "other"].map(|name| Cluster { region: shop.clone(), name, spec: spec.clone() });
    for cluster in &clusters {
        cluster.apply().await?;
    }
    load_image().await?;
    let example = std::fs::read_to_string(EXAMPLE)?.replace("registry.example/checkout:1", IMAGE);
    let example = example.replace("holdfast:shop/", &format!("holdfast:{}/", shop.namespace));
    shop.apply(&example).await?;
    let user = json!({ "cluster": { "name": "other" }, "serviceAccountName": "checkout" });
    two_region_fixture::apply(shop, "User", "in-other", &user).await?;
    for cluster in &clusters {
        cluster.is("AuthenticationHealthy", "True").await?;
    }
    logs(shop, "checkout", "confirmed").await?;
    let body = pika::peek(&shop.secret("orders-default-user", "uri").await?, "orders").await?;
    ensure!(body == "order", "the queue has {body:?}");

    shop.kubectl(&["wait", "mquser/in-other", "--for=condition=Ready", "--timeout=100s"]).await?;
    for (audience, pod, expected) in [
        (Some("other"), "other-0-0", "source: service-account"),
        (Some("orders"), "other-0-0", "the token's audience is [\"holdfast:"),
        (None, "orders-0-0", "the token's audience is [\"https:"),
    ] {
        let audience = audience.map(|cluster| format!("--audience=holdfast:{}/{cluster}", shop.namespace));
        let create = Vec::from_iter(["create", "token", "checkout"].into_iter().chain(audience.as_deref()));
        let token = shop.kubectl(&create).await?;
        let check = ["exec", "-i", "-n", &shop.namespace, pod, "--", "rabbitmqctl", "authenticate_user", "token"];
        let said = run_program("kubectl", &check, Some(&token)).await.unwrap_or_else(|error| format!("{error:#}"));
        ensure!(said.contains(expected), "{pod} says of a token with {audience:?}: {said}");
    }
    let pod = example.rsplit("---\n").next().unwrap_or_default();
    shop.apply(&pod.replace("{name: checkout}", "{name: stray}").replace("amqp://orders", "amqp://other")).await?;
    logs(shop, "stray", "(403)").await?;
    let log = shop.kubectl(&["logs", "other-0-0"]).await?;
    ensure!(log.contains("the token's audience is"), "the other cluster does not say why: {log}");

    let rename = r#"--patch={"spec": {"serviceAccountName": "default"}}"#;
    let renamed = shop.kubectl(&["patch", "mquser/checkout", "--type=merge", rename]).await;
    ensure!(renamed.is_err_and(|error| format!("{error:#}").contains("cannot change")), "the user was renamed");
    logs(shop, "checkout", "confirmed").await?;
    shop.kubectl(&["delete", "mqperm/checkout", "mquser/checkout", "--timeout=100s"]).await?;
    logs(shop, "checkout", "username or password not allowed").await
}

/// Waits until the last line of a pod's log has these words.
async fn logs(shop: &Kubernetes, pod: &str, words: &str) -> Result<()> {
    let what = format!("{pod} logs {words:?}");
    let line = slowly(&what, || async {
        let line = shop.kubectl(&["logs", pod, "--tail=1"]).await?;
        ensure!(line.contains(words), "its last line is {line:?}");
        Ok(line)
    });
    println!("e2e: {pod}: {}", line.await?.trim());
    Ok(())
}

async fn load_image() -> Result<()> {
    let (folder, program) = (tempfile::tempdir()?, cached_program("authentication/publish").display().to_string());
    let archive = format!("{}/checkout.tar", folder.path().display());
    run_program("release/image", &[&program, "-o", &archive, "-t", IMAGE], None).await?;
    run_program("tests/cluster/cluster", &["load-image", &archive], None).await.map(drop)
}

async fn remove(shop: &Kubernetes) -> Result<()> {
    shop.kubectl(&["delete", "namespace", &shop.namespace, "--ignore-not-found", "--timeout=150s"]).await?;
    install::offer_released_volumes().await
}
