//! Renders a cluster's Secrets: certificates, the generated user, and the cluster's id.

use std::collections::BTreeMap;

use holdfast_admin::percent_encoded;
use jiff::Timestamp;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::ResourceExt;
use rand::{Rng, distr::Alphanumeric};
use serde_json::{Value, json};

use super::{
    super::{
        observe::{
            ObservedCluster,
            ca::{MEMBERS_CERTIFICATE, MEMBERS_KEY},
        },
        plan::{BootstrapGuard, ClusterPlan, LeafPlan, NAMES_ANNOTATION, RENEW_ANNOTATION, certified},
        validate::ValidatedCluster,
    },
    Object,
    server_ca_bundle::{ClientCas, OVERLAP_ANNOTATION},
    shared,
};
use crate::{
    api::v1alpha1::{BOOTSTRAP_SERVERS, BOOTSTRAP_SERVERS_TLS, LEAF_ANNOTATION, OPTIONAL_ANNOTATION, uri_host},
    broker_admin::Credentials,
    certificates::{self, CertificateError, KeyedCertificate, load_as_broker::verify_member},
    reconciler::Error,
    secrets::{kafka_mqtt_credentials, text},
};

const PASSWORD_LENGTH: usize = 24;

/// The contents of a cluster's Secrets, with new values for missing ones.
#[derive(Clone, Debug)]
pub struct Secrets {
    /// The private CA. None if it is lost, and may not be replaced.
    pub ca: Option<KeyedCertificate>,
    /// It is only stored now. Brokers and clients get it from the next pass, which has read it back.
    renewed_ca: Option<KeyedCertificate>,
    /// None while the Secret of `spec.defaultUser` has never given one.
    pub user: Option<Credentials>,
    /// A new certificate for the brokers; None if they keep theirs.
    fresh_leaf: Option<certificates::Leaf>,
    client_cas: ClientCas,
}

/// Keeps existing certificates and credentials, and generates missing ones.
pub fn keep_or_generate(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    now: Timestamp,
) -> Result<Secrets, Error> {
    let is_taken = observed.is_taken("Secret", &cluster.names.ca_secret());
    let ca = match observed.secrets.usable_ca() {
        // There is no new CA while running brokers trust the lost one, or while its Secret cannot be stored.
        _ if observed.lacks_ca() || is_taken => None,
        Some(ca) => Some(ca),
        None => Some(certificates::new_ca(&cluster.ca_name, now)?),
    };
    let fresh_leaf = match (&plan.leaf, &ca) {
        (LeafPlan::Issue { .. }, Some(ca)) => Some(verified_leaf(cluster, observed, ca, now)?),
        _ => None,
    };
    let to_renew = ca.as_ref().filter(|_| observed.ca.is_to_be_renewed);
    let renewed_ca = to_renew.map(|ca| certificates::renewed_ca(ca, &cluster.ca_name, now)).transpose()?;
    let there = &observed.secrets;
    let generated = || Credentials { name: there.user_name(), password: fresh_password() };
    let user = there.default_user().or_else(|| there.given_user.is_none().then(generated));
    Ok(Secrets { ca, renewed_ca, user, fresh_leaf, client_cas: ClientCas::of(cluster, observed, plan, now) })
}

/// A certificate for the brokers, with its chain. It is verified as members and clients will verify it.
fn verified_leaf(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    ca: &KeyedCertificate,
    now: Timestamp,
) -> Result<certificates::Leaf, CertificateError> {
    let sans = cluster.certificate_names();
    let mut leaf = certificates::new_leaf(ca, &cluster.ca_name, &cluster.names.cluster, &sans, now)?;
    let chain = &mut leaf.pair.certificate;
    match observed.ca.usable_external() {
        Some(external) => {
            chain.push_str(&external.chain_for(ca, &cluster.ca_name, now)?);
            external.verify(chain, now)?;
        }
        None => chain.push_str(&observed.external_chain()),
    }
    verify_member(chain.as_bytes(), ca.certificate.as_bytes(), now)?;
    Ok(leaf)
}

fn fresh_password() -> String {
    rand::rng().sample_iter(Alphanumeric).take(PASSWORD_LENGTH).map(char::from).collect()
}

impl Secrets {
    /// The Secrets to apply. They are written only if nobody has changed them since they were read.
    pub fn objects(&self, cluster: &ValidatedCluster, observed: &ObservedCluster, plan: &ClusterPlan) -> Vec<Object> {
        let read = |object: Object, secret: Option<&Secret>| {
            object.with_expected_version(secret.map(|secret| (&secret.metadata).into()))
        };
        let there = &observed.secrets;
        let mut objects = Vec::new();
        if let Some(ca) = &self.ca {
            objects.push(read(ca_secret(cluster, observed, self.renewed_ca.as_ref().unwrap_or(ca)), there.ca_secret()));
            let connection = self.user.as_ref().map(|user| connection(cluster, &self.client_cas, user, ca));
            objects.extend(connection.map(|connection| read(connection, there.user.as_ref())));
            let leaf = self.fresh_leaf.as_ref().map(|leaf| self.leaf(cluster, observed, plan, ca, leaf));
            let leaf = leaf.or_else(|| kept_leaf(cluster, there.tls.as_ref()?));
            objects.extend(leaf.map(|leaf| read(leaf, there.tls.as_ref())));
        }
        objects.extend(identity(cluster, &plan.guard).map(|identity| read(identity, there.identity.as_ref())));
        objects
    }

    fn leaf(
        &self,
        cluster: &ValidatedCluster,
        observed: &ObservedCluster,
        plan: &ClusterPlan,
        ca: &KeyedCertificate,
        leaf: &certificates::Leaf,
    ) -> Object {
        let data = [
            ("ca.crt", ca.certificate.clone()),
            ("tls.crt", leaf.pair.certificate.clone()),
            ("tls.key", leaf.pair.key.clone()),
        ];
        secret(cluster, cluster.names.tls_secret(), "kubernetes.io/tls", data).annotated(json!({
            LEAF_ANNOTATION: plan.leaf.id(),
            RENEW_ANNOTATION: leaf.renew_after.to_string(),
            NAMES_ANNOTATION: certified(cluster, &(ca.certificate.clone() + &observed.external_chain())),
        }))
    }
}

/// The Secret with the private CA. An external CA stays in it as it is.
fn ca_secret(cluster: &ValidatedCluster, observed: &ObservedCluster, ca: &KeyedCertificate) -> Object {
    let there = &observed.secrets;
    // A Secret's type cannot be changed.
    let type_ = there.ca_secret().and_then(|it| it.type_.as_deref()).unwrap_or("kubernetes.io/tls");
    let with = |certificate, key| {
        secret(
            cluster,
            cluster.names.ca_secret(),
            type_,
            [(certificate, ca.certificate.clone()), (key, ca.key.clone())],
        )
    };
    let Some(external) = there.external_ca_secret() else { return with("tls.crt", "tls.key") };
    let mut object = with(MEMBERS_CERTIFICATE, MEMBERS_KEY);
    for (key, value) in external.data.iter().flatten().filter(|(key, _)| matches!(key.as_str(), "tls.crt" | "tls.key"))
    {
        object.body["data"][key] = json!(value);
    }
    object
}

/// The Secret of a certificate that is kept. It is written for the sake of its labels and annotations.
fn kept_leaf(cluster: &ValidatedCluster, there: &Secret) -> Option<Object> {
    let field = |key| Some((key, text(there, key)?));
    let data = [field("ca.crt")?, field("tls.crt")?, field("tls.key")?];
    let noted = [LEAF_ANNOTATION, RENEW_ANNOTATION, NAMES_ANNOTATION];
    let noted = noted.into_iter().filter_map(|key| Some((key, there.annotations().get(key)?.clone())));
    let object = secret(cluster, cluster.names.tls_secret(), there.type_.as_deref()?, data);
    Some(object.annotated(noted.collect()))
}

/// The connection Secret for clients, with the fields of servicebinding.io.
fn connection(cluster: &ValidatedCluster, client_cas: &ClientCas, user: &Credentials, ca: &KeyedCertificate) -> Object {
    let (host, port, scheme) = cluster.client_address();
    let Credentials { name, password } = user;
    let login = format!("{}:{}", percent_encoded(name), percent_encoded(password));
    let mut fields = BTreeMap::from([
        ("type", "amqp".into()),
        ("provider", "holdfast".into()),
        ("host", host.clone()),
        ("port", port.to_string()),
        ("username", name.clone()),
        ("password", password.clone()),
        ("uri", format!("{scheme}://{login}@{}:{port}", uri_host(&host))),
        ("ca.crt", format!("{}{}", ca.certificate, client_cas.pem)),
    ]);
    if cluster.listeners.management.enabled {
        let host = uri_host(&cluster.management_host());
        fields.insert("managementUri", format!("http://{host}:15672"));
        fields.insert("httpUri", format!("http://{login}@{host}:15672"));
    }
    fields.extend(cluster.listeners.extra().iter().filter_map(|it| Some((it.secret_key?, it.address(&host)))));
    if let Some(with_tls) = fields.get(BOOTSTRAP_SERVERS_TLS).cloned() {
        fields.entry(BOOTSTRAP_SERVERS).or_insert(with_tls);
    }
    kafka_mqtt_credentials::add_to(&mut fields);
    let mut object = secret(cluster, cluster.connection_secret.clone(), "servicebinding.io/amqp", fields);
    if object.name == cluster.names.displaced_user_secret() {
        object = object.annotated(json!({ OPTIONAL_ANNOTATION: cluster.connection_secret }));
    }
    if let Some(since) = client_cas.overlap_since {
        object.body["metadata"]["annotations"][OVERLAP_ANNOTATION] = json!(since);
    }
    object
}

/// The Secret with the cluster's id. It is written before the status, and before any broker gets the id.
fn identity(cluster: &ValidatedCluster, guard: &BootstrapGuard) -> Option<Object> {
    let id = guard.cluster_id()?;
    Some(secret(cluster, cluster.names.identity_secret(), "Opaque", [("clusterId", id.to_owned())]))
}

fn secret<'a>(
    cluster: &ValidatedCluster,
    name: String,
    type_: &str,
    fields: impl IntoIterator<Item = (&'a str, String)>,
) -> Object {
    let data: BTreeMap<&str, Value> =
        fields.into_iter().map(|(key, value)| (key, json!(ByteString(value.into_bytes())))).collect();
    shared::<Secret>(cluster, name, json!({ "type": type_, "data": data }))
}
