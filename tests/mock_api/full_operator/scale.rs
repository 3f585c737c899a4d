//! Many clusters, with silent brokers.

use super::*;

/// The chart's `resources.limits.memory`.
const MEMORY_LIMIT_MIB: usize = 128;

#[tokio::test(start_paused = true)]
async fn silent_brokers_delay_neither_edits_nor_other_checks() {
    let mut fleet = Fleet::of(fake_scheduler::running(json!({})).await);
    let others: Vec<String> = (0..40).map(|number| format!("c{number}")).collect();
    for name in &others {
        fleet.add_cluster(name, json!({ "members": 1 })).await;
    }
    fleet.start(all_kinds);
    fleet.wait(2).await;
    let quiet = fleet.edit().await;
    others.iter().for_each(|name| fleet.brokers.silence(&format!("{name}-0-0")));
    for _ in 0..7 {
        fleet.wait(3).await;
        let seconds = fleet.edit().await;
        println!("an edit is observed after {seconds} s, and after {quiet} s without the outage");
        assert!(seconds <= 3.0 * quiet, "{seconds} s, and {quiet} s before");
    }
    assert!(fleet.longest_gap() < 5.5, "{} s", fleet.longest_gap());
}

/// A node of 14 kB with 20 labels.
fn large_node(name: &str, zone: &str) -> Value {
    let mut labels: Value = (1..20).map(|n| (format!("node.example.com/label-{n}"), "a-typical-value")).collect();
    labels[ZONE] = json!(zone);
    let images = vec![json!({ "names": ["x".repeat(1_280)] }); 10];
    let ready = json!({ "type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z" });
    json!({ "metadata": { "name": name, "labels": labels }, "status": { "conditions": [ready], "images": images } })
}

/// Gives the pod its whole spec, a node of its own, and a volume in that node's zone.
fn flesh_out(fleet: &Fleet, set: &str, node: usize) {
    let mut spec = fleet.api.get(&format!("{SETS}{set}")).expect("a set")["spec"]["template"]["spec"].take();
    spec["nodeName"] = json!(format!("node{node}"));
    fleet.api.change(&format!("{PODS}{set}-0"), |pod| pod["spec"] = spec);
    let path = format!("{VOLUMES}data-{set}-0");
    fleet.api.change(&path, |claim| {
        claim["status"]["phase"] = json!("Pending");
        fake_scheduler::bind(fleet, claim, &json!(fake_api_server::NODES[node % 3].1));
    });
}

fn memory_mib(field: &str) -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let kib =
        status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse::<usize>().ok());
    kib.expect("the field") / 1024
}

/// The operator's memory is that of this process, without what the mock API held before the operator started. The
/// unoptimised code of a test build does not count towards the limit.
#[tokio::test(start_paused = true)]
#[ignore = "takes minutes and needs a process of its own: make test-fleet"]
async fn hundreds_of_clusters_with_ten_nodes_each() {
    let clusters: usize = std::env::var("CLUSTERS").map_or(500, |count| count.parse().expect("CLUSTERS is a number"));
    let mut fleet = Fleet::of(fake_scheduler::running(json!({})).await);
    let heap_at_first = memory_mib("RssAnon:");
    for number in 0..10 * clusters {
        let name = format!("node{number}");
        fleet.api.put(&format!("{NODES}{name}"), large_node(&name, fake_api_server::NODES[number % 3].1));
    }
    for number in 0..clusters {
        fleet.add_cluster(&format!("c{number}"), json!({ "health": { "replaceMembers": true } })).await;
        (0..3).for_each(|member| flesh_out(&fleet, &format!("c{number}-{member}"), 3 * number + member));
    }
    fleet.start(all_kinds);
    let of_mock = memory_mib("RssAnon:") - heap_at_first;
    let report = |when: &str, requests: Vec<String>| {
        let (peak, code, gap) = (memory_mib("VmHWM:") - of_mock, memory_mib("RssFile:"), fleet.longest_gap());
        println!(
            "{when}: {} requests, peak {peak} MiB (code {code}), at most {gap:.1} s between checks",
            requests.len()
        );
    };
    report("the first 20 s", fleet.wait(20).await);
    (0..clusters).for_each(|number| fleet.brokers.silence(&format!("c{number}-2-0")));
    report("35 s with a third of the brokers silent", fleet.wait(35).await);
    assert!(fleet.edit().await < 1.0 && fleet.longest_gap() < 6.0);
    assert!(memory_mib("VmHWM:") - of_mock - memory_mib("RssFile:") <= MEMORY_LIMIT_MIB);
}
