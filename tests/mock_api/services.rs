//! `listeners.service` and `enablePDB`: objects that change, come and go with the spec.

use http::Method;

use super::{client_certificates::field, fake_scheduler::running, *};

const SERVICE: &str = "/api/v1/namespaces/shop/services/demo";
const MANAGEMENT: &str = "/api/v1/namespaces/shop/services/demo-management";
const BUDGET: &str = "/apis/policy/v1/namespaces/shop/poddisruptionbudgets/demo";

fn ports(world: &World, path: &str) -> Vec<Value> {
    let service = world.api.get(path).expect("a Service");
    service["spec"]["ports"].as_array().expect("ports").iter().map(|port| port["port"].clone()).collect()
}

#[tokio::test]
async fn the_console_leaves_the_load_balancer_and_returns_without_a_restart() {
    let world = running(json!({})).await;
    let plain = world.api.get(SERVICE).expect("a Service");
    let service = json!({
        "type": "LoadBalancer", "exposeManagement": false, "labels": { "edge": "yes" }, "nodePorts": { "amqp": 30672 },
        "externalTrafficPolicy": "Local", "loadBalancerClass": "example.com/lb", "loadBalancerSourceRanges": ["10.0.0.0/8"],
    });
    world.set_spec("listeners", json!({ "service": service, "advertisedAddress": "mq.example.com" }));
    world.api.take_writes();
    world.settle().await;
    assert_eq!(ports(&world, SERVICE), [5672, 5671]);
    assert_eq!(ports(&world, MANAGEMENT), [15672, 15671]);
    assert_eq!(field(&world, "demo-default-user", "managementUri"), "http://demo-management.shop.svc:15672");

    world.set_spec("listeners", json!({}));
    world.settle().await;
    let again = world.api.get(SERVICE).expect("a Service");
    assert_eq!((&again["spec"], &again["metadata"]["labels"]), (&plain["spec"], &plain["metadata"]["labels"]));
    assert_eq!(world.api.get(MANAGEMENT), None);
    let writes = world.api.take_writes();
    assert!(!writes.iter().any(|write| write.contains("/pods/") || write.contains("/statefulsets/")), "{writes:#?}");
}

#[tokio::test]
async fn a_service_of_another_application_keeps_the_management_services_name() {
    let world = World::new(json!({}));
    world.api.put(MANAGEMENT, json!({ "metadata": { "name": "demo-management" } }));
    let theirs = world.api.get(MANAGEMENT);
    world.settle().await;
    world.set_spec("listeners", json!({ "service": { "exposeManagement": false } }));
    world.run(2).await;
    assert_eq!(world.stalled().as_deref(), Some("NameTaken"));
    assert_eq!(world.api.get(MANAGEMENT), theirs);
}

#[tokio::test]
async fn a_users_copies_of_the_clusters_objects_are_not_deleted() {
    let mut world = running(json!({})).await;
    let (secret, copied_secret) = (format!("{SECRETS}demo-default-user"), format!("{SECRETS}demo-connection"));
    for (original, path) in [(SERVICE, MANAGEMENT), (&secret, &copied_secret)] {
        let mut copy = world.api.get(original).expect("made");
        copy["metadata"]["name"] = json!(path.rsplit('/').next());
        copy["metadata"]["uid"] = json!(path);
        world.api.put(path, copy);
    }
    world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
    world.settle().await;
    assert!(world.api.get(MANAGEMENT).is_some() && world.api.get(&copied_secret).is_some());
}

#[tokio::test]
async fn a_service_that_kubernetes_refuses_stalls_the_cluster_with_advice() {
    let table = [
        (
            "spec.loadBalancerClass: Invalid value: \"b\": may not change once set",
            "kubectl delete service -n shop demo",
        ),
        ("spec.ports[0].nodePort: Invalid value: 30672: provided port is already allocated", "Correct the field"),
    ];
    let world = running(json!({})).await;
    for (row, (words, advice)) in table.into_iter().enumerate() {
        let service = json!({ "type": "LoadBalancer", "loadBalancerClass": format!("example.com/{row}") });
        world.set_spec("listeners", json!({ "service": service }));
        world.api.refuse(Method::PATCH, SERVICE, 422, words, 2);
        world.run(2).await;
        assert_eq!(world.stalled().as_deref(), Some("ServiceRefused"));
        let said = world.message(ConditionType::Ready);
        assert!(said.starts_with("listeners.service ") && said.contains(words) && said.contains(advice), "{said}");
        world.settle().await;
    }
}

#[tokio::test]
async fn the_disruption_budget_goes_and_returns_on_request() {
    let world = running(json!({})).await;
    world.set_spec("enablePDB", json!(false));
    world.api.refuse(Method::DELETE, BUDGET, 403, "forbidden", 1);
    world.pass().await.expect_err("reported");
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "ApplyFailed".into()));
    world.settle().await;
    assert_eq!(world.api.get(BUDGET), None);
    world.set_spec("enablePDB", json!(true));
    world.settle().await;
    assert!(world.api.get(BUDGET).is_some());
}

#[tokio::test]
async fn a_budget_of_the_users_own_stays_even_when_one_member_is_left() {
    let world = World::new(json!({ "members": 2, "enablePDB": false }));
    let labels = world.mqc().names().selector();
    world.api.put(BUDGET, json!({ "metadata": { "name": "demo", "labels": labels }, "spec": { "maxUnavailable": 1 } }));
    let theirs = world.api.get(BUDGET);
    world.run(6).await;
    world.set_spec("members", json!(1));
    world.run(12).await;
    assert_eq!((world.condition(ConditionType::Ready).0.as_str(), world.api.below(SETS).len()), ("True", 1));
    assert_eq!(world.api.get(BUDGET), theirs);
}

#[tokio::test]
async fn a_network_policy_comes_and_goes_with_its_cluster() {
    let path = "/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/holdfast-demo";
    let mut world = World::new(json!({}));
    world.settle().await;
    assert_eq!(world.api.get(path), None);
    let (rules, pod) = (json!([{ "ports": [{ "port": 5672 }] }]), world.api.get(&format!("{PODS}demo-0-0")));
    Arc::get_mut(&mut world.ctx).expect("no pass runs").settings.ingress = Some(rules.clone());
    world.pass().await.expect("a pass");
    let spec = world.api.get(path).expect("a policy")["spec"].take();
    assert_eq!((&spec["ingress"], &world.api.get(&format!("{PODS}demo-0-0"))), (&rules, &pod));
    let (selector, pod) = (spec["podSelector"]["matchLabels"].as_object().expect("labels"), pod.expect("a pod"));
    assert!(!selector.is_empty() && selector.iter().all(|(key, value)| pod["metadata"]["labels"][key] == *value));
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(world.api.get(path), None);
}

#[tokio::test]
async fn a_certificate_gets_the_fully_qualified_names_without_a_restart() {
    use rustls::pki_types::{CertificateDer, pem::PemObject};
    let (world, path) = (World::new(json!({})), format!("{SECRETS}demo-tls"));
    world.settle().await;
    world.api.change(&path, |it| {
        it["metadata"]["annotations"]["holdfast.dev/certified-names"] = json!("those of an earlier release");
        it["data"]["tls.crt"] = it["data"]["ca.crt"].clone();
    });
    world.api.take_writes();
    world.run(3).await;
    let writes = world.api.take_writes();
    assert!(!writes.iter().any(|it| it.contains("pods") || it.contains("statefulsets")), "{writes:?}");
    let pem = world.api.get(&path).expect("the Secret")["data"]["tls.crt"].take();
    let pem: k8s_openapi::ByteString = serde_json::from_value(pem).expect("base64");
    let der = CertificateDer::from_pem_slice(&pem.0).expect("PEM");
    let certificate = rustls::server::ParsedCertificate::try_from(&der).expect("a certificate");
    for name in ["demo.shop.svc.cluster.local", "demo-0-0.demo-nodes.shop.svc.cluster.local"] {
        rustls::client::verify_server_name(&certificate, &name.try_into().expect("a name")).expect(name);
    }
}

#[tokio::test]
async fn an_ipv6_address_has_brackets_in_uris() {
    let world = World::new(json!({ "listeners": { "advertisedAddress": "2001:db8::1" } }));
    world.run(1).await;
    let field = |key| client_certificates::field(&world, "demo-default-user", key);
    assert_eq!(field("host"), "2001:db8::1");
    for (key, port) in [("uri", 5672), ("managementUri", 15672), ("httpUri", 15672)] {
        let uri: http::Uri = field(key).parse().expect(key);
        assert_eq!((uri.host(), uri.port_u16()), (Some("[2001:db8::1]"), Some(port)), "{key}");
    }
}
