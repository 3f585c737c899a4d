//! A scheduler that honours node affinity, and storage whose volumes stay in the zone of their first pod.

use super::{fake_api_server::pod, scale_down::names, *};

pub const NODES: &str = "/api/v1/nodes/";
pub const ZONE: &str = "topology.kubernetes.io/zone";
const DISKS: &str = "/api/v1/persistentvolumes/";

pub fn add_node(world: &World, name: &str, zone: &str) {
    let node = json!({ "metadata": { "name": name, "labels": { ZONE: zone } }, "spec": {} });
    world.api.put(&format!("{NODES}{name}"), node);
}

pub fn terms(set: &Value) -> Value {
    let affinity = &set["spec"]["template"]["spec"]["affinity"]["nodeAffinity"];
    affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"].clone()
}

/// Gives each StatefulSet its claim and its pod, and each waiting pod a node if one fits.
pub fn schedule(world: &World) {
    world.api.collect_garbage();
    for name in names(world, SETS) {
        let set = world.api.get(&format!("{SETS}{name}")).expect("listed");
        let (name, path, claim_path) =
            (format!("{name}-0"), format!("{PODS}{name}-0"), format!("{VOLUMES}data-{name}-0"));
        let present = world.api.get(&path);
        if set["spec"]["replicas"] == 0 || present.as_ref().is_some_and(|pod| pod["spec"]["nodeName"].is_string()) {
            continue;
        }
        let mut claim = world.api.get(&claim_path).unwrap_or_else(|| {
            let labels = &set["spec"]["selector"]["matchLabels"];
            json!({ "metadata": { "name": format!("data-{name}"), "namespace": "shop", "labels": labels },
                "spec": set["spec"]["volumeClaimTemplates"][0]["spec"], "status": { "phase": "Pending" } })
        });
        let mut new = pod(&name, &set);
        new["metadata"]["creationTimestamp"] = json!(world.now());
        // A pod keeps the template that it was created with.
        new["spec"]["affinity"] = set["spec"]["template"]["spec"]["affinity"].clone();
        if let Some(present) = &present {
            new["metadata"] = present["metadata"].clone();
            new["spec"]["affinity"] = present["spec"]["affinity"].clone();
        }
        match node_for(world, &new, &claim) {
            Some(node) => {
                new["spec"]["nodeName"] = node["metadata"]["name"].clone();
                bind(world, &mut claim, &node["metadata"]["labels"][ZONE]);
                if world.brokers.get(&name).is_none() {
                    world.new_disk(&name);
                }
            }
            None if present.is_some() => continue,
            None => {
                new["spec"]["nodeName"] = Value::Null;
                new["status"] = json!({ "conditions": [{ "type": "PodScheduled", "status": "False" }] });
            }
        }
        world.api.put(&claim_path, claim);
        world.api.put(&path, new);
    }
}

/// The node with the fewest pods among those that fit.
fn node_for(world: &World, pod: &Value, claim: &Value) -> Option<Value> {
    let volume = claim["spec"]["volumeName"].as_str().and_then(|name| world.api.get(&format!("{DISKS}{name}")));
    let of_volume = volume.unwrap_or_default()["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"].clone();
    let of_pod = terms(&json!({ "spec": { "template": pod } }));
    let fits = |node: &Value| node["spec"]["taints"].is_null() && allows(&of_pod, node) && allows(&of_volume, node);
    let all = |path| world.api.below(path).into_iter().filter_map(|path| world.api.get(&path));
    let pods_on = |node: &Value| all(PODS).filter(|pod| pod["spec"]["nodeName"] == node["metadata"]["name"]).count();
    all(NODES).filter(fits).min_by_key(pods_on)
}

fn allows(terms: &Value, node: &Value) -> bool {
    let holds = |it: &Value| {
        let value = &node["metadata"]["labels"][it["key"].as_str().expect("a key")];
        it["values"].as_array().expect("values").contains(value) == (it["operator"] == "In")
    };
    let matches = |term: &Value| term["matchExpressions"].as_array().into_iter().flatten().all(holds);
    terms.as_array().is_none_or(|terms| terms.iter().any(matches))
}

pub fn bind(world: &World, claim: &mut Value, zone: &Value) {
    if claim["status"]["phase"] != "Pending" {
        return;
    }
    let name = format!("pv-{}", world.api.version().0);
    let term = json!({ "matchExpressions": [{ "key": ZONE, "operator": "In", "values": [zone] }] });
    let spec = json!({ "nodeAffinity": { "required": { "nodeSelectorTerms": [term] } } });
    world.api.put(&format!("{DISKS}{name}"), json!({ "metadata": { "name": name }, "spec": spec }));
    claim["spec"]["volumeName"] = json!(name);
    claim["status"] = json!({ "phase": "Bound", "capacity": claim["spec"]["resources"]["requests"] });
}

/// A Ready cluster whose pods this scheduler has placed.
pub async fn running(spec: Value) -> World {
    let world = World::new(spec);
    world.run(6).await;
    assert_eq!(world.condition(ConditionType::Ready).0, "True", "{:?}", world.status());
    world
}
