//! Generates or imports a broker user's name and password, and writes them to the Secret that applications use to
//! connect.
//!
//! A generated password is kept only in that Secret, so the Secret is written before the cluster gets the password.

use std::collections::BTreeMap;

use holdfast_admin::percent_encoded;
use k8s_openapi::{ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::OwnerReference};
use kube::{ResourceExt, api::ApiResource};
use rand::{Rng, distr::Alphanumeric};
use serde_json::{Value, json};

use super::{
    Pass,
    compact_resource::{Stage, TopologyResource},
    kinds::{Imported, Password, Source, refusal_for_team},
    management_client::team_of,
    status_writer::Interruption,
};
use crate::{
    api::v1alpha1::{APP_NAME, MADE_FOR_ANNOTATION, MANAGER, MessageQueueCluster, Reason},
    cluster_view::custom_labels_and_annotations::Metadata,
    formats::digest::hex_digest,
    resources::{
        ownership::{self, Basis, Ownership, controller_of, ownership_of},
        rendered_object::Object,
    },
    secrets::{
        kafka_mqtt_credentials,
        read_trimmed_values::{LONGEST_PASSWORD, one_line},
        repoint_after_namespace_copy, text,
    },
};

const PASSWORD_LENGTH: usize = 24;
/// The keys that are those of the cluster's own connection Secret.
const COPIED: [&str; 6] = ["type", "provider", "host", "port", "ca.crt", "managementUri"];
const OF_THE_USER: [&str; 5] = ["username", "password", "vhost", "uri", "httpUri"];
/// A digest of `secretTemplate`, by which the operator notices that an entry was removed there.
pub(super) const TEMPLATE_ANNOTATION: &str = "holdfast.dev/template";

pub(super) fn secret_name(object: &TopologyResource) -> String {
    format!("{}-user-credentials", object.name)
}

/// The name of a user that has none yet. A generated one is the same wherever the object is applied, so that it adopts
/// its user in a cluster that was restored.
pub(super) async fn initial_name(
    pass: &Pass<'_>,
    object: &TopologyResource,
    import: Option<&str>,
) -> Result<String, Interruption> {
    match import {
        Some(name) => Ok(imported(pass, object, name).await?.username),
        None => Ok(format!("{}.{}", object.namespace, object.name)),
    }
}

pub(super) async fn imported(pass: &Pass<'_>, object: &TopologyResource, name: &str) -> Result<Imported, Interruption> {
    let secret = pass.named_secret(object, name).await?;
    Imported::from_secret(&secret).map_err(|why| Interruption::stalled(Reason::SecretUnusable, why.to_string()))
}

/// Returns the user's password, after it has brought the connection Secret up to date.
pub(super) async fn reconcile_secret(
    pass: &Pass<'_>,
    cluster: &MessageQueueCluster,
    cluster_connection: &Secret,
    object: &TopologyResource,
    user: &str,
    import: Option<&str>,
) -> Result<Password, Interruption> {
    let name = secret_name(object);
    let mut given = None;
    if matches!(object.broker_object.source(), Source::Login { service_account: Some(_), .. }) {
        if !cluster.spec.accepts_service_accounts() {
            let message =
                "serviceAccountName has no effect: set the cluster's spec.authentication.serviceAccounts.enabled";
            return Err(Interruption::stalled(Reason::InvalidSpec, message.to_owned()));
        }
        given = Some(Password::Hash(String::new()));
    }
    if let Some(import) = import {
        let Imported { username, password } = imported(pass, object, import).await?;
        if username != user {
            let message = format!(
                "username cannot change: the user is {user:?}, and Secret {import} names {username:?}. Write the former name, or delete that user in the cluster"
            );
            return Err(Interruption::stalled(Reason::CannotChange, message));
        }
        match password {
            Some(_) if import == name && object.broker_object.secret_template().is_some() => {
                let message = format!(
                    "secretTemplate has no effect, since Secret {name} is your own: remove the field, or give importCredentialsSecret another name"
                );
                return Err(Interruption::stalled(Reason::InvalidSpec, message));
            }
            // The Secret is not the operator's, and applications can mount it as it is.
            Some(password) if import == name => return Ok(password),
            password => given = password,
        }
    }
    let present = pass.secret(object, &name).await?;
    let (owner, labels) = (owner(object), labels());
    if let Some(Ownership::Foreign(why)) = present.as_ref().map(|it| ownership_of(&it.metadata, &owner, &labels)) {
        let message = format!("Secret {name} belongs to something else: {why}. Delete it, or rename this object");
        return Err(Interruption::stalled(Reason::NameTaken, message));
    }
    let password =
        given.unwrap_or_else(|| Password::Plain(kept_password(present.as_deref()).unwrap_or_else(generated)));
    let data = connection(cluster_connection, user, &password, first_vhost(pass, cluster, object, user));
    // A user that outlives its object keeps its Secret, too.
    let owners = Vec::from_iter((!object.retains()).then_some(&owner));
    let mut body = without_data(object, &owners)?;
    let is_current = present.as_ref().is_some_and(|secret| {
        COPIED
            .iter()
            .chain(&crate::api::v1alpha1::LISTENER_SECRET_KEYS)
            .chain(&OF_THE_USER)
            .chain(&kafka_mqtt_credentials::KEYS)
            .all(|key| text(secret, key).as_ref() == data.get(key))
            && has_metadata(secret, &body["metadata"])
            && controller_of(&secret.metadata).map(|it| &it.uid) == owners.first().map(|it| &it.uid)
    });
    if is_current {
        return Ok(password);
    }
    let data: BTreeMap<String, ByteString> =
        data.into_iter().map(|(key, value)| (key.to_owned(), ByteString(value.into_bytes()))).collect();
    body["data"] = json!(data);
    let basis = Basis::Read(present.as_ref().map(|secret| (&secret.metadata).into()));
    let rendered = Object { resource: ApiResource::erase::<Secret>(&()), name: name.clone(), body, basis };
    let written = ownership::write(pass.ctx, &object.namespace, &rendered, &owner).await;
    let stored = written.as_ref().ok().map(|it| Secret { metadata: it.clone(), data: Some(data), ..Secret::default() });
    pass.secrets.record_write(object, &name, stored);
    written?;
    if let Some(before) = present
        && repoint_after_namespace_copy::drop_former(pass.ctx, &before, &rendered, &["vhost"]).await?
    {
        pass.secrets.record_write(object, &name, None);
    }
    Ok(password)
}

fn without_data(object: &TopologyResource, owners: &[&OwnerReference]) -> Result<Value, Interruption> {
    let mut body = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {
            "name": secret_name(object), "namespace": object.namespace, "labels": labels(), "ownerReferences": owners,
            "annotations": { MADE_FOR_ANNOTATION: made_for(object) },
        },
        "type": "servicebinding.io/amqp",
    });
    let mut problems = Vec::new();
    if let Some(template) = object.broker_object.secret_template() {
        body["metadata"]["annotations"][TEMPLATE_ANNOTATION] = json!(hex_digest(&json!(template).to_string()));
        Metadata::checked("secretTemplate", &template.labels, &template.annotations, &mut problems).add_to(&mut body);
    }
    problems.pop().map_or(Ok(body), |problem| Err(Interruption::Stalled(problem)))
}

/// Others may have added labels and annotations.
fn has_metadata(secret: &Secret, wanted: &Value) -> bool {
    let has_all = |present: &BTreeMap<String, String>, wanted: &Value| {
        wanted.as_object().into_iter().flatten().all(|(key, value)| present.get(key).is_some_and(|it| value == it))
    };
    let template = secret.annotations().get(TEMPLATE_ANNOTATION).map(String::as_str);
    has_all(secret.labels(), &wanted["labels"])
        && has_all(secret.annotations(), &wanted["annotations"])
        && template == wanted["annotations"][TEMPLATE_ANNOTATION].as_str()
}

/// The value of the annotation that tells a Secret from its copies.
pub(super) fn made_for(object: &TopologyResource) -> String {
    format!("{}/{}", object.namespace, object.name)
}

pub(super) fn labels() -> BTreeMap<String, String> {
    let labels = [("name", APP_NAME), ("component", "user-credentials"), ("managed-by", MANAGER)];
    labels.map(|(key, value)| (format!("app.kubernetes.io/{key}"), value.to_owned())).into()
}

pub(super) fn owner(object: &TopologyResource) -> OwnerReference {
    let ApiResource { api_version, kind, .. } = (object.kind.resource)();
    let (name, uid) = (object.name.clone(), object.uid.clone());
    OwnerReference { api_version, kind, name, uid, controller: Some(true), block_owner_deletion: None }
}

/// A person may have written it. One that no client could log in with is replaced.
fn kept_password(secret: Option<&Secret>) -> Option<String> {
    one_line(&secret?.data.as_ref()?.get("password")?.0, LONGEST_PASSWORD).ok()
}

fn generated() -> String {
    rand::rng().sample_iter(Alphanumeric).take(PASSWORD_LENGTH).map(char::from).collect()
}

/// The virtual host of the user's oldest `Permission` in its namespace. So a further one changes no application's URI.
fn first_vhost(pass: &Pass, cluster: &MessageQueueCluster, object: &TopologyResource, user: &str) -> Option<String> {
    let allowed = team_of(cluster, object).and_then(|team| cluster.spec.vhosts_of_team(team));
    let is_its = |it: &&TopologyResource| {
        it.kind.stage == Stage::Permissions
            && [Source::UserObject(&object.name), Source::UserNamed(user)].contains(&it.broker_object.source())
            && it.namespace == object.namespace
            && !it.is_deleting()
            && allowed.is_none_or(|vhosts| refusal_for_team(&*it.broker_object, vhosts).is_none())
    };
    let first = pass.objects.iter().map(|it| &**it).filter(is_its).min_by_key(|it| (it.created, &it.name));
    first?.broker_object.key(user).vhost
}

/// The fields of servicebinding.io. A user of whom only the hash is known gets a URI without name and password.
fn connection(
    cluster: &Secret,
    user: &str,
    password: &Password,
    vhost: Option<String>,
) -> BTreeMap<&'static str, String> {
    let mut data: BTreeMap<&str, String> = COPIED
        .iter()
        .chain(&crate::api::v1alpha1::LISTENER_SECRET_KEYS)
        .filter_map(|key| Some((*key, text(cluster, key)?)))
        .collect();
    let mut login = String::new();
    if let Password::Plain(password) = password {
        login = format!("{}:{}@", percent_encoded(user), percent_encoded(password));
        data.insert("password", password.clone());
    }
    let of_cluster = text(cluster, "uri").unwrap_or_default();
    let scheme = of_cluster.split_once("://").map_or("amqp", |(scheme, _)| scheme);
    let address = of_cluster.rsplit_once('@').map_or("", |(_, address)| address);
    let path = vhost.as_ref().map(|vhost| format!("/{}", percent_encoded(vhost))).unwrap_or_default();
    data.insert("uri", format!("{scheme}://{login}{address}{path}"));
    let http = data.get("managementUri").map(|uri| uri.replacen("://", &format!("://{login}"), 1) + &path);
    data.extend(http.map(|uri| ("httpUri", uri)));
    data.insert("username", user.to_owned());
    data.extend(vhost.map(|vhost| ("vhost", vhost)));
    kafka_mqtt_credentials::add_to(&mut data);
    data
}
