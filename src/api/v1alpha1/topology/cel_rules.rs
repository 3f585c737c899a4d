//! Adds CEL validation rules to the fields of the CRDs that declare broker objects, such as `Queue` and `User`.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{CustomResourceDefinition, ValidationRule};
use schemars::Schema;
use serde_json::{Value, json};

/// The cluster drops line ends from a name, such as the last one of a YAML block, and would never list the broker
/// object.
pub const ONE_LINE: &str = r"^[^\r\n]*$";

const REPLACE: &str = "make another object. In Git, commit the change together with a new metadata.name";
/// The fields of any kind that name what its broker object needs. A permission's user may change, since the status
/// records it.
const REFERENCES: [&str; 5] = ["cluster", "vhost", "source", "destination", "destinationType"];

fn add(schema: &mut Schema, rule: &str, message: &str) {
    if let Value::Array(rules) = schema.ensure_object().entry("x-kubernetes-validations").or_insert(json!([])) {
        rules.push(json!({ "rule": rule, "message": message }));
    }
}

/// For a field that is required or has a default.
pub fn immutable(schema: &mut Schema) {
    add(schema, "self == oldSelf", &format!("cannot change: {REPLACE}"));
}

/// The name of the resource's own broker object.
pub fn name(schema: &mut Schema) {
    reference(schema);
    immutable(schema);
}

pub fn topic_name(schema: &mut Schema) {
    let is_legal = "self.matches('^[a-zA-Z0-9._-]+$') && self != '.' && self != '..'";
    add(schema, is_legal, "a topic's name has only letters, digits, '.', '_' and '-', and is not . or ..");
    add(schema, "self != 'amq' && !self.startsWith('amq.')", "names that begin with amq. are reserved");
    immutable(schema);
}

/// The name of a broker object. It is a segment of a path in the management API, where `.` and `..` mean something
/// else.
pub fn reference(schema: &mut Schema) {
    schema.insert("minLength".into(), json!(1));
    schema.insert("maxLength".into(), json!(255));
    schema.insert("pattern".into(), json!(ONE_LINE));
    add(schema, "self != '.' && self != '..'", "cannot be . or ..");
}

/// The operator records the cluster before it declares anything. Until then, a wrong name can be corrected.
pub fn references_immutable_once_recorded(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let rule = |field: &str| {
        let (new, old) = (format!("self.spec.{field}"), format!("oldSelf.spec.{field}"));
        let is_same = format!("(has({new}) ? has({old}) && {new} == {old} : !has({old}))");
        ValidationRule {
            rule: format!("!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || {is_same}"),
            message: Some(format!("spec.{field} cannot change once status.clusterUid is set: {REPLACE}")),
            ..ValidationRule::default()
        }
    };
    for root in crd.spec.versions.iter_mut().filter_map(|it| it.schema.as_mut()?.open_api_v3_schema.as_mut()) {
        let fields = root.properties.as_ref().and_then(|it| it.get("spec")?.properties.as_ref());
        let present = REFERENCES.into_iter().filter(|name| fields.is_some_and(|fields| fields.contains_key(*name)));
        root.x_kubernetes_validations.get_or_insert_default().extend(present.map(rule));
    }
    crd
}

pub fn named(cluster: &mut Schema) {
    add(cluster, "has(self.name)", "name is required: the name of a MessageQueueCluster");
}

pub fn of_foreign_broker(schema: &mut Schema) {
    add(schema, "false", "is not supported: name a MessageQueueCluster in cluster.name");
}

pub fn of_amqp_1_0(schema: &mut Schema) {
    add(schema, "false", "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange");
}

pub fn never(schema: &mut Schema) {
    let message =
        "can only be never, since a shovel that has deleted itself would be set again: use rabbitmqctl for it";
    add(schema, "self == 'never'", message);
}

pub fn no_reserved_keys(map: &mut Schema) {
    let message = "keys that begin with holdfast.dev/ are the operator's: use another prefix";
    add(map, "self.all(key, !key.startsWith('holdfast.dev/'))", message);
}

pub fn one_user(spec: &mut Schema) {
    add(spec, "has(self.user) != has(self.userReference)", "set either user or userReference");
}

pub fn one_login(spec: &mut Schema) {
    let either = "!has(self.serviceAccountName) || !has(self.importCredentialsSecret)";
    add(spec, either, "set either serviceAccountName or importCredentialsSecret");
    let same = "has(self.serviceAccountName) == has(oldSelf.serviceAccountName) \
                && (!has(self.serviceAccountName) || self.serviceAccountName == oldSelf.serviceAccountName)";
    add(spec, same, &format!("serviceAccountName cannot change: {REPLACE}"));
}

pub fn only_growing(spec: &mut Schema) {
    let (each, appended) = (
        "!has(self.routingKeys) || size(self.routingKeys) == self.partitions",
        "has(self.routingKeys) == has(oldSelf.routingKeys) && (!has(self.routingKeys) \
         || (self.routingKeys.join(',') + ',').startsWith(oldSelf.routingKeys.join(',') + ','))",
    );
    add(spec, each, "partitions must be the number of routingKeys");
    add(spec, "self.partitions >= oldSelf.partitions", "partitions cannot be lowered");
    add(spec, appended, "routingKeys can only get further keys at their end");
}

pub fn acl_operations(rule: &mut Schema) {
    add(rule, "has(self.operation) != has(self.operations)", "set either operations or operation");
}

pub fn acl_name(resource: &mut Schema) {
    add(resource, "self.type == 'cluster' || has(self.name)", "name is required: write '*' for all");
}

pub fn only_allow(schema: &mut Schema) {
    add(schema, "self == 'allow'", "must be allow, since deny rules are not enforced: allow only what the user needs");
}

pub fn any_host(schema: &mut Schema) {
    add(schema, "self == '*'", "must be '*', since hosts are not checked: restrict them with a NetworkPolicy");
}
