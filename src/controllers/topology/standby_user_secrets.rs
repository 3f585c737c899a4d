//! Writes the Secret with a `User`'s connection details while the cluster is still a standby, so that applications can
//! start before a failover.
//!
//! This covers only users with an imported password. Nothing is declared, and no password is generated.

use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::{
    Pass, SOON,
    compact_resource::TopologyResource,
    kinds::{Imported, Source},
    ownership_rules::refusal_of_spec,
    selected_namespaces::SelectedTeams,
    status_writer::Interruption,
    user_credentials,
};
use crate::{
    api::v1alpha1::{ConditionType, MessageQueueCluster, topology::NameReference},
    reconciler::{Error, ErrorContext, blocked_reason::Blocker},
    resources::ownership::{Ownership, ownership_of},
};

/// Returns the objects that it has not handled.
pub(super) async fn prepare<'a>(
    pass: &Pass<'_>,
    cluster: &MessageQueueCluster,
    objects: Vec<&'a TopologyResource>,
    why: &Blocker,
) -> Result<Vec<&'a TopologyResource>, Error> {
    let mut with_teams = cluster.clone();
    SelectedTeams::add_to(pass.ctx, &mut with_teams).await?;
    let cluster = &with_teams;
    let counts =
        |it: &&TopologyResource| import(it).is_some() && !it.is_deleting() && refusal_of_spec(cluster, it).is_none();
    let (users, others): (Vec<&TopologyResource>, Vec<&TopologyResource>) = objects.iter().copied().partition(counts);
    if users.is_empty() {
        return Ok(others);
    }
    let (names, name, owner) = (cluster.names(), cluster.connection_secret(), cluster.owner().unwrap_or_default());
    let found = Api::<Secret>::namespaced(pass.ctx.client.clone(), &names.namespace).get_opt(&name).await;
    let found = found.doing(|| format!("cannot read Secret {name}"))?;
    let Some(connection) = found.filter(|it| ownership_of(&it.metadata, &owner, &names.selector()) == Ownership::Own)
    else {
        pass.next_within(SOON);
        return Ok(objects);
    };
    pass.each(users, |user| report(pass, cluster, &connection, user, why)).await?;
    Ok(others)
}

fn import(object: &TopologyResource) -> Option<&str> {
    match object.broker_object.source() {
        Source::Login { secret, .. } => secret,
        _ => None,
    }
}

/// The object stays `Dormant` whatever its Secrets lack, since a GitOps tool would wait for it.
async fn report(
    pass: &Pass<'_>,
    cluster: &MessageQueueCluster,
    connection: &Secret,
    user: &TopologyResource,
    why: &Blocker,
) -> Result<(), Error> {
    let (mut status, mut why) = (user.status(), why.clone());
    match write_secret(pass, cluster, connection, user).await {
        Ok(written) => status.credentials = written.or(status.credentials),
        Err(Interruption::Waits(it) | Interruption::Stalled(it)) => {
            why.message = format!("{}; {}", why.message, it.message)
        }
        Err(other) => return pass.conclude(user, Err(other)).await,
    }
    pass.conclude(user, pass.report(user, status, ConditionType::Dormant, &why).await.map(drop)).await
}

async fn write_secret(
    pass: &Pass<'_>,
    cluster: &MessageQueueCluster,
    connection: &Secret,
    user: &TopologyResource,
) -> Result<Option<NameReference>, Interruption> {
    let Imported { username, password } =
        user_credentials::imported(pass, user, import(user).unwrap_or_default()).await?;
    if password.is_none() {
        return Ok(None);
    }
    user_credentials::reconcile_secret(pass, cluster, connection, user, &username, import(user)).await?;
    Ok(Some(NameReference { name: user_credentials::secret_name(user) }))
}
