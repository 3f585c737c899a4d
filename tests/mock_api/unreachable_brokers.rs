//! Brokers that run, but that the operator cannot reach: behind a NetworkPolicy, or a sidecar with strict mTLS.

use std::collections::BTreeMap;

use super::{scale_down::names, *};

const MEMBERS: [&str; 3] = ["demo-0-0", "demo-1-0", "demo-2-0"];
const BYPASS: &str = "traffic.sidecar.istio.io/excludeInboundPorts";

fn annotate(world: &World, key: &str) {
    world.set_spec("pod", json!({ "metadata": { "annotations": { key: "5680,5690,15692" } } }));
}

fn evictions(world: &World) -> usize {
    world.api.take_writes().iter().filter(|write| write.ends_with("/eviction")).count()
}

fn set_ready(world: &World, pod: &str, is_ready: bool) {
    let status = if is_ready { "True" } else { "False" };
    world.api.change(&format!("{PODS}{pod}"), |it| it["status"]["conditions"][0]["status"] = json!(status));
}

/// Gives each pod a sidecar, which cuts its broker off unless the pod has the manual's annotation.
#[derive(Default)]
struct StrictMesh {
    hidden: BTreeMap<String, Health>,
}

impl StrictMesh {
    async fn run(&mut self, world: &World, passes: usize) {
        for _ in 0..passes {
            world.pass().await.expect("a pass");
            for (pod, health) in std::mem::take(&mut self.hidden) {
                world.brokers.set(&pod, health);
            }
            world.start_pods();
            names(world, PODS).iter().for_each(|pod| self.inject(world, pod));
        }
    }

    fn inject(&mut self, world: &World, pod: &str) {
        let (path, health) = (format!("{PODS}{pod}"), world.brokers.get(pod).expect("a broker"));
        let containers = json!([{ "name": "istio-init" }, { "name": "istio-proxy", "restartPolicy": "Always" }]);
        world.api.change(&path, |it| it["spec"]["initContainers"] = containers);
        set_ready(world, pod, health.ready);
        if world.api.get(&path).expect("a pod")["metadata"]["annotations"][BYPASS].is_null() {
            world.brokers.silence(pod);
            self.hidden.insert(pod.to_owned(), health);
        }
    }
}

#[tokio::test]
async fn a_new_cluster_under_strict_mtls_names_the_sidecar_and_forms_with_the_annotations() {
    let (world, mut mesh) = (World::new(json!({})), StrictMesh::default());
    mesh.run(&world, 3).await;
    assert_eq!(world.condition(ConditionType::Degraded).0, "False", "brokers need a moment to listen");
    mesh.run(&world, 3).await;
    for (type_, status) in [(ConditionType::Ready, "False"), (ConditionType::Degraded, "True")] {
        assert_eq!(world.condition(type_), (status.into(), "NoAnswer".into()));
        let said = world.message(type_);
        for words in ["port 5690", "connection refused", "sidecar (istio-proxy)", "Brokers in the mesh"] {
            assert!(said.contains(words), "{said}");
        }
    }

    annotate(&world, "a.mistake/excludeInboundPorts");
    mesh.run(&world, 12).await;
    assert_eq!(evictions(&world), 1, "a template that does not help reaches no second member");

    annotate(&world, BYPASS);
    mesh.run(&world, 16).await;
    assert_eq!((world.condition(ConditionType::Ready).0.as_str(), evictions(&world)), ("True", 3));
}

#[tokio::test]
async fn a_running_cluster_behind_a_strict_sidecar_names_the_way_out_and_keeps_its_pods() {
    let (world, mut mesh) = (World::new(json!({})), StrictMesh::default());
    world.settle().await;
    mesh.run(&world, 4).await;
    annotate(&world, BYPASS);
    mesh.run(&world, 12).await;
    assert_eq!((world.condition(ConditionType::Available).0.as_str(), evictions(&world)), ("Unknown", 0));
    let said = world.message(ConditionType::Degraded);
    assert!(said.contains("istio-proxy") && said.contains("Annotate a running cluster"), "{said}");
}

#[tokio::test]
async fn a_cluster_that_only_the_operator_cannot_reach_is_unknown() {
    // In the second case, the operator is on the small side of a partition.
    for blocked in [&MEMBERS[..], &MEMBERS[1..]] {
        let world = World::new(json!({}));
        world.settle().await;
        let healths = MEMBERS.map(|member| world.brokers.get(member).expect("a broker"));
        world.brokers.set(MEMBERS[0], Health { quorum: false, ..healths[0].clone() });
        blocked.iter().for_each(|member| world.brokers.silence(member));
        world.run(8).await;
        for (type_, status) in [
            (ConditionType::Ready, "Unknown"),
            (ConditionType::Available, "Unknown"),
            (ConditionType::Degraded, "True"),
        ] {
            assert_eq!(world.condition(type_), (status.into(), "NoAnswer".into()), "{type_}");
            let said = world.message(type_);
            assert!(said.contains("port 5690") && said.contains("NetworkPolicies"), "{said}");
        }
        let status = world.status();
        assert_eq!((status.ready_members.as_deref(), &status.quorum), (Some("3/3"), &None));
        assert_eq!(world.condition(ConditionType::ZoneFaultTolerant).0, "Unknown");
        let said = format!("{status:?} {:?}", world.api.notes());
        assert!(["QuorumLost", "no quorum", "MessageQueueRecovery"].iter().all(|it| !said.contains(it)), "{said}");

        blocked.iter().for_each(|member| set_ready(&world, member, false));
        world.run(1).await;
        assert_eq!(world.condition(ConditionType::Available), ("False".into(), "QuorumLost".into()));

        for health in healths {
            set_ready(&world, &health.name, true);
            world.brokers.set(&health.name.clone(), health);
        }
        world.settle().await;
        assert_eq!(evictions(&world), 0);
    }
}

#[tokio::test]
async fn a_new_cluster_whose_members_never_reach_each_other_is_stalled() {
    let world = World::new(json!({}));
    while world.bootstraps() == 0 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    for member in MEMBERS {
        let health = world.brokers.get(member).expect("a broker");
        world.brokers.set(member, Health { quorum: false, ready: false, ..health });
        set_ready(&world, member, false);
    }
    for _ in 0..4 {
        world.pass().await.expect("a pass");
        world.seconds.fetch_add(300, Ordering::Relaxed);
    }
    assert!(world.message(ConditionType::Stalled).starts_with("no progress since"));
}
