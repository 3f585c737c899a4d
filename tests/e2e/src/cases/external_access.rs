//! Tests access from outside Kubernetes: the Gateway API example against that project's CRDs, the rules of
//! `additionalServices`, and a change of the CA that clients see. No Gateway controller runs, so the case connects to
//! the routes' backends itself.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::two_region_fixture::{Cluster, slowly};
use crate::install;
use crate::kubernetes::{Kubernetes, run as run_program};

const GATEWAY_API: &str = "sigs.k8s.io/gateway-api@v1.6.0";

pub(super) async fn run(_context: &Context) -> Result<()> {
    let shop = Kubernetes { namespace: "holdfast-e2e-exposure".into() };
    remove(&shop).await?;
    install::namespace(&shop).await?;
    let outcome = steps(&shop).await;
    if outcome.is_err() {
        install::print_state_of(&shop.namespace).await;
    }
    outcome.and(remove(&shop).await)
}

async fn steps(shop: &Kubernetes) -> Result<()> {
    install_gateway_crds(shop).await?;
    let example = std::fs::read_to_string("docs/examples/gateway.yaml")?;
    shop.apply(&example.replacen("spec:\n", "spec:\n  members: 1\n  storage: {size: 1Gi}\n", 1)).await?;
    let cluster = Cluster { region: shop.clone(), name: "orders", spec: Value::Null };
    cluster.is("Ready", "True").await?;
    for (route, host) in [("tlsroute/orders-kafka", "kafka.example.com"), ("tcproute/orders-mqtt", "mqtt.example.com")]
    {
        let backend = shop.get(&[route]).await?["spec"]["rules"][0]["backendRefs"][0].take();
        slowly(&format!("the backend of {route} is {host}"), || handshake(shop, &backend, host)).await?;
    }
    wrong_services_are_rejected(shop).await?;

    let public = json!({
        "name": "public", "type": "LoadBalancer", "listeners": ["mqtts", "managementTLS"], "nodePorts": { "mqtts": 30883 },
        "loadBalancerSourceRanges": ["203.0.113.0/24"], "trafficDistribution": "PreferClose",
    });
    issue(shop).await?;
    set_listeners(shop, json!({ "additionalServices": [public], "clientTLS": { "secretName": "clients" } })).await?;
    cluster.is("Ready", "True").await?;
    let spec = shop.get(&["service/orders-public"]).await?["spec"].take();
    ensure!(spec["trafficDistribution"] == "PreferClose" && spec["ports"][0]["nodePort"] == 30883, "it has {spec}");
    ensure!(shop.get(&["service/orders-gateway"]).await.is_err(), "the former Service is left");
    change_of_the_ca(shop).await
}

/// `make e2e` has downloaded the module.
async fn install_gateway_crds(shop: &Kubernetes) -> Result<()> {
    let modules = run_program("go", &["env", "GOMODCACHE"], None).await?;
    for kind in ["gateways", "tlsroutes", "tcproutes"] {
        let file =
            format!("{}/{GATEWAY_API}/config/crd/standard/gateway.networking.k8s.io_{kind}.yaml", modules.trim());
        shop.kubectl(&["apply", "--server-side", "--filename", &file]).await?;
        let wait = ["wait", "--for=condition=Established", "--filename", &file];
        slowly("the CRD is established", || shop.kubectl(&wait)).await?;
    }
    Ok(())
}

async fn wrong_services_are_rejected(shop: &Kubernetes) -> Result<()> {
    let table = [
        ("name", json!("nodes"), "choose another name"),
        ("listeners", json!(["mqtt"]), "not enabled"),
        ("listeners", json!(["https"]), "supported values"),
        ("nodePorts", json!({ "amqp": 30672 }), "this Service does not have"),
        ("externalTrafficPolicy", json!("Local"), "no external traffic"),
        ("loadBalancerClass", json!("a"), "only a load balancer"),
        ("loadBalancerSourceRanges", json!(["everybody"]), "write each network"),
        ("hostnames", json!(["mq:8883"]), "without a scheme or a port"),
        ("labels", json!({ "holdfast.dev/member": "0" }), "another prefix"),
    ];
    for (field, value, words) in table {
        let mut service = json!({ "name": "public", "listeners": ["mqtts"] });
        service[field] = value;
        let said = set_listeners(shop, json!({ "additionalServices": [service] })).await;
        ensure!(said.as_ref().is_err_and(|error| format!("{error:#}").contains(words)), "{service}: {said:?}");
    }
    Ok(())
}

/// The former CA goes only once the member serves the new certificate, and long before older brokers' ten minutes.
async fn change_of_the_ca(shop: &Kubernetes) -> Result<()> {
    let old = shop.secret("clients", "ca.crt").await?;
    let has = async |ca: &str, expected: bool| {
        ensure!(shop.secret("orders-default-user", "ca.crt").await?.contains(ca) == expected, "not yet");
        Ok(())
    };
    let backend = json!({ "name": "orders-public", "port": 8883 });
    slowly("the Service has its endpoint", || handshake(shop, &backend, "mq")).await?;
    let new = issue(shop).await?;
    slowly("the connection Secret has the new CA", || has(&new, true)).await?;
    handshake(shop, &backend, "mq").await?;
    // The kubelet updates a pod's volumes at once when the pod changes.
    shop.kubectl(&["annotate", "pod/orders-0-0", "example.com/sync=now"]).await?;
    slowly("the former CA is dropped", || has(&old, false)).await?;
    handshake(shop, &backend, "mq").await
}

/// Puts a self-signed certificate into the Secret `clients`, and returns it.
async fn issue(shop: &Kubernetes) -> Result<String> {
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=mq";
    let both = run_program("openssl", &Vec::from_iter(request.split(' ')), None).await?;
    let (key, certificate) = both.split_at(both.find("-----BEGIN CERTIFICATE").context("a certificate")?);
    let data = json!({ "tls.key": key, "tls.crt": certificate, "ca.crt": certificate });
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "clients" }, "stringData": data });
    shop.apply(&secret.to_string()).await.map(|_| certificate.to_owned())
}

/// Connects to a Service's port as a client of `host` that trusts the connection Secret.
async fn handshake(shop: &Kubernetes, backend: &Value, host: &str) -> Result<()> {
    let service = shop.get(&["service", backend["name"].as_str().context("a name")?]).await?;
    let address = format!("{}:{}", service["spec"]["clusterIP"].as_str().context("an address")?, backend["port"]);
    let trusted = tempfile::NamedTempFile::new()?;
    std::fs::write(&trusted, shop.secret("orders-default-user", "ca.crt").await?)?;
    let file = trusted.path().display().to_string();
    let connect =
        ["s_client", "-connect", &address, "-CAfile", &file, "-verify_hostname", host, "-verify_return_error"];
    run_program("openssl", &connect, None).await.map(drop)
}

async fn set_listeners(shop: &Kubernetes, listeners: Value) -> Result<String> {
    let patch = json!({ "spec": { "listeners": listeners } }).to_string();
    shop.kubectl(&["patch", "mqc/orders", "--type=merge", "--patch", &patch]).await
}

async fn remove(shop: &Kubernetes) -> Result<()> {
    shop.kubectl(&["delete", "namespace", &shop.namespace, "--ignore-not-found", "--timeout=150s"]).await?;
    install::offer_released_volumes().await
}
