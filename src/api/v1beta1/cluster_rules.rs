//! CEL rules with which the API server rejects an invalid `MessageQueueCluster` spec.
//!
//! They cover the checks of `cluster_view::validate` that need only the spec, and values that Kubernetes would reject
//! in the cluster's objects.

use super::{Rule, format_rules::HOST_NAME};

const CLUSTER: &[&str] = &["MessageQueueCluster"];
const SPEC: &[&str] = &["MessageQueueCluster.spec"];

pub fn rules() -> Vec<Rule> {
    [members(), sizes(), archives(), networks()].into_iter().flatten().collect()
}

fn members() -> Vec<Rule> {
    vec![
        Rule::pattern(
            &[".spec.image"],
            "([^/ ]+/)?[a-z0-9][-a-z0-9._/]*(:[A-Za-z0-9_][-A-Za-z0-9_.]*)?(@[a-z0-9]+:[0-9a-f]{32,})?",
            "must be an image reference without a scheme, such as registry.example/holdfast/broker:1.2.3",
        ),
        Rule::new(
            SPEC,
            "self.?replication.?minInSyncReplicas.orValue(0) <= self.members - (self.members + 1) % 2 || self.members < 1",
            "replication.minInSyncReplicas is above the odd number of replicas that the members allow: lower it, or add members",
        ),
        // Without a factor, a cluster keeps the one that it has.
        Rule::new(
            CLUSTER,
            "self.spec.?replication.?factor.hasValue() || self.spec.?replication.?minInSyncReplicas.orValue(0) \
             <= [3, self.?status.?replication.?factor.orValue(0)].max()",
            "spec.replication.minInSyncReplicas is above the default number of replicas: lower it, or set replication.factor",
        ),
        Rule::new(
            &[".spec.placement"],
            "!has(self.zones) || !has(self.drainZones) || size(self.zones) == 0 || self.zones.exists(zone, !(zone in self.drainZones))",
            "drainZones lists every zone of zones: add another zone there, or drain fewer",
        ),
        Rule::new(
            &[".selector.matchExpressions"],
            "self.all(it, size(it.?values.orValue([])) > 0 ? it.operator in ['In', 'NotIn'] : it.operator in ['Exists', 'DoesNotExist'])",
            "each operator must be In or NotIn with values, or Exists or DoesNotExist without",
        ),
    ]
}

/// A quantity as a number.
fn bytes(field: &str) -> String {
    format!("quantity({field}).asApproximateFloat()")
}

/// The same for a resource, which may also be an integer. Only a map's `['key']` has a cost that can be estimated.
fn amount(field: &str) -> String {
    format!("(type({field}) == int ? double({field}) : {})", bytes(field))
}

fn sizes() -> Vec<Rule> {
    let request = |name: &str| {
        let [request, limit] = ["requests", "limits"].map(|side| amount(&format!("self.{side}['{name}']")));
        // The factor allows for rounding, as between 700m and 0.7.
        let expression = format!(
            "!self.?requests.?{name}.hasValue() || !self.?limits.?{name}.hasValue() || {request} <= {limit} * 1.000001"
        );
        Rule::new(&[".spec.resources"], expression, format!("requests.{name} must not be above limits.{name}"))
    };
    let (size, segment) = (bytes("self.storage.size"), "double(self.limits.?journalSegmentMib.orValue(64) * 1048576)");
    vec![
        request("cpu"),
        request("memory"),
        Rule::new(
            &[".resources.requests", ".resources.limits"],
            "self.all(name, name.matches('^(cpu|memory|ephemeral-storage|hugepages-.+|.+/.+)$'))",
            "a container has cpu, memory, ephemeral-storage, huge pages and extended resources; the volume has storage.size",
        ),
        Rule::new(
            &[".spec.storage"],
            "!has(self.autoGrow) || !quantity(self.autoGrow.limit).isLessThan(quantity(self.size))",
            "autoGrow.limit is below size: set it to size or more",
        ),
        Rule::new(
            &[".memoryHighWatermark"],
            "!quantity(self).isLessThan(quantity('16Mi'))",
            "must be at least 16Mi, or nobody could ever publish",
        ),
        Rule::new(
            SPEC,
            format!(
                "!self.?limits.?memoryHighWatermark.hasValue() || !self.resources.?limits.?memory.hasValue() || {} < {}",
                bytes("self.limits.memoryHighWatermark"),
                amount("self.resources.limits['memory']")
            ),
            "limits.memoryHighWatermark must be below resources.limits.memory, or brokers are killed before they block publishers",
        ),
        // A broker needs three segments, and by default wants four more to be free.
        Rule::new(
            SPEC,
            format!(
                "!has(self.limits) || (has(self.limits.diskFreeLimit) ? {} + 3.0 * {segment} \
                 : has(self.limits.journalSegmentMib) ? 7.0 * {segment} : -1.0) < {size}",
                bytes("self.limits.diskFreeLimit")
            ),
            "an empty volume would raise the disk alarm: lower limits.diskFreeLimit or limits.journalSegmentMib, or raise storage.size",
        ),
    ]
}

fn archives() -> Vec<Rule> {
    let (backlog, size) = (bytes("self.archive.maxBacklog"), bytes("self.storage.size"));
    let differences = ["url", "endpoint", "claimName"].map(|field| {
        let (own, followed) = (format!("self.archive.store.{field}"), format!("self.standby.store.{field}"));
        format!("(has({own}) ? !has({followed}) || {own} != {followed} : has({followed}))")
    });
    vec![
        Rule::new(
            SPEC,
            "!has(self.demote) || has(self.standby)",
            "demote needs standby, with the successor's archive as its store; keep both after a later promotion",
        ),
        Rule::new(
            SPEC,
            format!("!has(self.archive) || !has(self.standby) || {}", differences.join(" || ")),
            "archive.store is the archive that standby reads, but each cluster needs its own: set archive.store.url to a new prefix",
        ),
        Rule::new(
            SPEC,
            format!(
                "!self.?archive.?maxBacklog.hasValue() || !isQuantity(self.archive.maxBacklog) || ({backlog} >= 1048576.0 && {backlog} < {size})"
            ),
            "archive.maxBacklog must be at least 1Mi and less than storage.size, or a part such as 20%",
        ),
    ]
}

fn networks() -> Vec<Rule> {
    const PORT: &str = "0*([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])";
    const IPV4_NETWORK: &str = "[0-9]{1,3}([.][0-9]{1,3}){3}/([12]?[0-9]|3[0-2])";
    vec![
        Rule::new(&[".proxyProtocol.from[]"], "isCIDR(self)", "must be a network, such as 10.0.8.0/24 or 10.0.8.1/32"),
        Rule::pattern(
            &[".shovels.allow[]"],
            &format!("([*]|([*][.])?{HOST_NAME}|{IPV4_NETWORK}|[[][0-9A-Fa-f:./]+[]])(:([*]|{PORT}(-{PORT})?))?"),
            "must be a name, an address or a network with its ports, such as *.mq.example.com:5671, 10.8.0.0/16:5672-5675 or [fd00::/8]:*",
        ),
        Rule::new(
            CLUSTER,
            "!self.spec.?shovels.?secretNames.hasValue() || !(self.metadata.name + '-ca' in self.spec.shovels.secretNames \
             || self.metadata.name + '-tls' in self.spec.shovels.secretNames)",
            "spec.shovels.secretNames has a Secret whose key opens this cluster's admin API: give the link a Secret of its own",
        ),
    ]
}
