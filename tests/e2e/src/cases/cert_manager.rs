//! Tests the manual's example with cert-manager's controllers: a certificate that works, a key that brokers cannot load,
//! and a certificate that nobody renews.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::namespace_fixture::in_namespace;
use super::two_region_fixture::{Cluster, slowly};
use crate::kubernetes::{Kubernetes, run as run_program};
use crate::neighbour::Neighbour;

const SECRET: &str = "orders-clients";
const ISSUER: &str = "apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: internal}
spec: {isCA: true, commonName: internal, secretName: internal, issuerRef: {name: self-signed}, privateKey: {algorithm: ECDSA}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: internal}
spec: {ca: {secretName: internal}}
";

pub(super) async fn run() -> Result<()> {
    in_namespace("cert-manager", async |shop| {
        let cert_manager = Neighbour::start("cert-manager", &[]).await?;
        shop.apply(ISSUER).await?;
        let example = std::fs::read_to_string("docs/examples/cert-manager.yaml")?.replace("ClusterIssuer", "Issuer");
        shop.apply(&example.replace("  listeners:\n", "  members: 1\n  storage: {size: 1Gi}\n  listeners:\n")).await?;
        let cluster = Cluster { region: shop.clone(), name: "orders", spec: Value::Null };
        cluster.is("Ready", "True").await?;
        slowly("a client trusts the broker", || handshake(shop)).await?;
        unusable_key(&cluster).await?;

        // cert-manager's webhook would demand an hour. A first duration alone causes no new certificate.
        let before = shop.secret(SECRET, "tls.crt").await?;
        patch(shop, "certificate/orders-clients", json!({ "duration": "45s", "commonName": "orders" })).await?;
        slowly("the certificate is issued again", || async {
            ensure!(shop.secret(SECRET, "tls.crt").await? != before, "not yet");
            Ok(())
        })
        .await?;
        drop(cert_manager);
        reload(shop, "short").await?;
        cluster.says("Ready", "CertificateExpired", &[SECRET]).await?;
        cluster.says("Available", "False", &[SECRET]).await?;
        ensure!(handshake(shop).await.is_err(), "a client accepts the certificate");

        let pods = cluster.pod_uids().await?;
        patch(shop, "certificate/orders-clients", json!({ "duration": "24h" })).await?;
        let _cert_manager = Neighbour::start("cert-manager", &[]).await?;
        cluster.is("Ready", "True").await?;
        reload(shop, "renewed").await?;
        slowly("a client trusts the broker again", || handshake(shop)).await?;
        ensure!(cluster.pod_uids().await? == pods, "the renewal has restarted the pod");
        Ok(())
    })
    .await
}

async fn unusable_key(cluster: &Cluster) -> Result<()> {
    let (shop, before) = (&cluster.region, cluster.pod_uids().await?);
    patch(shop, "certificate/orders-clients", json!({ "privateKey": { "size": 521 } })).await?;
    cluster.says("Degraded", "CertificateUnusable", &[SECRET, "ECDSA with 256 or 384 bits"]).await?;
    reload(shop, "unusable").await?;
    patch(shop, "mqc/orders", json!({ "pod": { "metadata": { "annotations": { "example.com/change": "1" } } } }))
        .await?;
    cluster.is("Stalled", "CertificateUnusable").await?;
    handshake(shop).await?;
    ensure!(cluster.pod_uids().await? == before, "the pod was restarted into the key");

    patch(shop, "certificate/orders-clients", json!({ "privateKey": { "size": 384 } })).await?;
    cluster.is("Ready", "True").await?;
    ensure!(cluster.pod_uids().await? != before, "the change has not reached the pod");
    slowly("a client trusts the new key", || handshake(shop)).await
}

async fn patch(shop: &Kubernetes, object: &str, spec: Value) -> Result<()> {
    shop.kubectl(&["patch", object, "--type=merge", "--patch", &json!({ "spec": spec }).to_string()]).await.map(drop)
}

/// The kubelet updates a pod's volumes at once when the pod changes.
async fn reload(shop: &Kubernetes, mark: &str) -> Result<()> {
    shop.kubectl(&["annotate", "--overwrite", "pod/orders-0-0", &format!("example.com/sync={mark}")]).await.map(drop)
}

/// Connects as a client that trusts the connection Secret, and checks that it sees the certificate of cert-manager.
async fn handshake(shop: &Kubernetes) -> Result<()> {
    let service = shop.get(&["service/orders"]).await?;
    let address = format!("{}:5671", service["spec"]["clusterIP"].as_str().context("an address")?);
    let trusted = tempfile::NamedTempFile::new()?;
    std::fs::write(&trusted, shop.secret("orders-default-user", "ca.crt").await?)?;
    let file = trusted.path().display().to_string();
    // The cluster's own certificate has the name of another namespace.
    let host = "orders.shop.svc";
    let connect =
        ["s_client", "-connect", &address, "-CAfile", &file, "-verify_hostname", host, "-verify_return_error"];
    run_program("openssl", &connect, None).await.map(drop)
}
