//! Manages the broker user accounts with which the operator itself logs in to the management API.
//!
//! Some calls need such an account, because the operator's client certificate is not enough for them.
//!
//! The management API declares and deletes queues, exchanges and bindings in an AMQP session, which needs a user. And a
//! link has the permissions of the user who sets it. So the operator keeps one user for the cluster's own namespace,
//! and one for each team: a policymaker with permissions in exactly the team's virtual hosts. The brokers then hold a
//! team's links to these limits for as long as they run.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use holdfast_admin::percent_encoded;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    Pass,
    compact_resource::{Stage, TopologyResource},
    kinds::{Key, Listed, Listing, Request, WITH_ACLS},
    management_client::{Cluster, Listings},
};
use crate::{
    broker_admin::{AdminError, Credentials},
    reconciler::{Context, Error},
};

const NAME: &str = "holdfast-topology";
/// The operator deletes only users with this tag.
const TAG: &str = "holdfast-operator";

/// A team, or None for the cluster's own namespace.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OperatorUser<'a>(Option<&'a str>);

pub(super) fn is_reserved(user: &str) -> bool {
    OperatorUser::named(user).is_some()
}

impl<'a> OperatorUser<'a> {
    fn named(user: &'a str) -> Option<Self> {
        match user.strip_prefix(NAME)? {
            "" => Some(Self(None)),
            rest => rest.strip_prefix('-').filter(|team| !team.contains('.')).map(|team| Self(Some(team))),
        }
    }

    /// None if the certificate is used.
    fn of(cluster: &Cluster, object: &'a TopologyResource) -> Option<Self> {
        let team = cluster.team_of(object);
        match object.kind.stage {
            Stage::Exchanges | Stage::Queues | Stage::Bindings => Some(Self(team)),
            Stage::Links => team.is_some().then_some(Self(team)),
            Stage::Vhosts | Stage::Users | Stage::TopicPermissions | Stage::Permissions | Stage::Policies => None,
        }
    }

    fn name(self) -> String {
        self.0.map_or_else(|| NAME.to_owned(), |team| format!("{NAME}-{team}"))
    }

    fn tags(self) -> Value {
        json!([if self.0.is_some() { "policymaker" } else { "management" }, TAG])
    }

    /// The password is stored nowhere. Only who has the key of the cluster's CA can compute it, and that key
    /// already makes an administrator.
    fn credentials(self, cluster: &Cluster) -> Credentials {
        let name = self.name();
        let password = URL_SAFE_NO_PAD.encode(Sha256::digest(format!("{name}\n{}", cluster.key)));
        Credentials { name, password }
    }

    fn declaration(self, cluster: &Cluster) -> Request {
        let Credentials { name, password } = self.credentials(cluster);
        Request::put(
            user_path(&name),
            json!({ "password": password, "tags": self.tags(), "managed_by_operator": true }),
        )
    }
}

fn user_path(name: &str) -> String {
    format!("/api/users/{}", percent_encoded(name))
}

/// Sends an object's requests in order, as the user for its kind and namespace.
pub(super) async fn send(
    ctx: &Context,
    cluster: &Cluster,
    object: &TopologyResource,
    requests: &[Request],
) -> Result<(), AdminError> {
    let caller = OperatorUser::of(cluster, object);
    let user = caller.map(|caller| caller.credentials(cluster));
    for request in requests {
        match (cluster.send(ctx, request, user.as_ref()).await, caller) {
            // The password was changed by hand, or is that of the cluster that this one was restored from.
            (Err(AdminError::Refused { status: 401, error, .. }), Some(caller)) if error == "Not_Authorized" => {
                cluster.send(ctx, &caller.declaration(cluster), None).await?;
                cluster.send(ctx, request, user.as_ref()).await?;
            }
            (answer, _) => answer?,
        }
    }
    Ok(())
}

/// Gives the users the tags and permissions that they need, and takes from teams what the cluster no longer allows.
pub(super) async fn reconcile(pass: &Pass<'_>, cluster: &Cluster, listings: &mut Listings) -> Result<(), Error> {
    listings.read(pass.ctx, cluster, BTreeSet::from([Listing::Vhosts, Listing::Users, Listing::Permissions])).await?;
    for request in changes(pass, cluster, &listings.listed) {
        listings.invalidate();
        match cluster.send(pass.ctx, &request, None).await {
            // The objects that need this user will say that they are refused.
            Err(error @ AdminError::Refused { .. }) => tracing::warn!("{request:?} has failed: {error}"),
            answer => answer?,
        }
    }
    Ok(())
}

fn changes(pass: &Pass, cluster: &Cluster, listed: &Listed) -> Vec<Request> {
    let is_ours = |row: &Value| row["tags"].as_array().is_some_and(|tags| tags.iter().any(|tag| tag == TAG));
    let present: Vec<Value> = listed.rows(Listing::Users).filter(is_ours).collect();
    let present = present.iter().filter_map(|row| OperatorUser::named(row["name"].as_str()?));
    let mut needs: BTreeMap<OperatorUser, BTreeSet<String>> = present.map(|caller| (caller, BTreeSet::new())).collect();
    for object in pass.objects.iter().filter(|object| !object.is_released()) {
        if let Some(caller) = OperatorUser::of(cluster, object) {
            needs.entry(caller).or_default().extend(object.broker_object.key("").vhost);
        }
    }
    let permissions: Vec<Value> =
        listed.rows(Listing::Permissions).filter(|row| row["user"].as_str().is_some_and(is_reserved)).collect();
    let mut requests = Vec::new();
    for (caller, needed) in needs {
        let name = caller.name();
        let row = listed.row(&Key::of_user(&name));
        let mut vhosts = match caller.0.map(|team| cluster.object.spec.vhosts_of_team(team)) {
            None => needed,
            Some(Some(allowed)) => {
                let is_its =
                    |it: &&String| cluster.selected.refusal(caller.0.unwrap_or_default(), it, listed).is_none();
                allowed.iter().filter(is_its).cloned().collect()
            }
            Some(None) if cluster.selected.unknown.is_some() => continue,
            Some(None) => {
                requests.extend(row.filter(is_ours).map(|_| Request::delete(user_path(&name))));
                continue;
            }
        };
        let lacks_mark = |row: &Value| cluster.machine_version >= WITH_ACLS && row["managed_by_operator"] != true;
        if row.is_none_or(|row| row["tags"] != caller.tags() || lacks_mark(&row)) {
            requests.push(caller.declaration(cluster));
        }
        let path = |vhost: &str| format!("/api/permissions/{}/{}", percent_encoded(vhost), percent_encoded(&name));
        for row in permissions.iter().filter(|row| row["user"] == name) {
            let vhost = row["vhost"].as_str().unwrap_or_default();
            if !vhosts.contains(vhost) {
                requests.push(Request::delete(path(vhost)));
            } else if ["configure", "write", "read"].iter().all(|right| row[right] == ".*") {
                vhosts.remove(vhost);
            }
        }
        let existing = vhosts.iter().filter(|vhost| listed.row(&Key::of_vhost(vhost)).is_some());
        let all = json!({ "configure": ".*", "write": ".*", "read": ".*" });
        requests.extend(existing.map(|vhost| Request::put(path(vhost), all.clone())));
    }
    requests
}
