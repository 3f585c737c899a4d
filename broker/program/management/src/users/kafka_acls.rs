//! Routes that list and replace the Kafka ACLs of a user in a virtual host.

use std::collections::HashMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{AclRecord, ManagementAction, NameSelector};
use holdfast_machines::meta::{Acl, AclOperation, AclPattern, AclResource, AclSet, InvalidAcl, KafkaAccessCommand};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::request_guards::authentication::Administrator;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, flag, list, one};
use crate::{ApiResult, Management, Shared, done, parse, put};

/// Marks the ACLs and users that Kafka's requests cannot change.
pub(crate) const MANAGED: &str = "managed_by_operator";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/acls", get(all))
        .route("/holdfast/acls/{vhost}/{user}", get(in_vhost).put(replace).delete(delete))
        .route("/holdfast/users/{user}/acls", get(of_user))
}

/// An unknown field could be a restriction.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AclBody {
    resource_type: String,
    name: Option<String>,
    pattern_type: Option<String>,
    operation: String,
    r#type: Option<String>,
    host: Option<String>,
}

impl AclBody {
    fn checked(self) -> Result<Acl, InvalidAcl> {
        if self.r#type.is_some_and(|it| !it.eq_ignore_ascii_case("allow")) {
            return Err(InvalidAcl::Deny);
        }
        if self.host.is_some_and(|it| it != Acl::WILDCARD) {
            return Err(InvalidAcl::Host);
        }
        let resource = AclResource::from_name(&self.resource_type)?;
        let acl = Acl {
            resource,
            pattern: self.pattern_type.map_or(Ok(AclPattern::Literal), |it| AclPattern::from_name(&it))?,
            name: self.name.or((resource == AclResource::Cluster).then(|| Acl::CLUSTER.into())).unwrap_or_default(),
            operation: AclOperation::from_name(&self.operation)?,
        };
        acl.check().map(|()| acl)
    }
}

/// The body of a `PUT`, or an entry of definitions.
#[derive(Deserialize)]
pub(crate) struct AclSetBody {
    acls: Vec<AclBody>,
    #[serde(default)]
    managed_by_operator: bool,
}

impl AclSetBody {
    pub(crate) fn checked(self, user: &str) -> Result<AclSet, Refusal> {
        Acl::check_user(user).map_err(|why| Refusal::bad(why.to_string()))?;
        let acls = self.acls.into_iter().enumerate();
        acls.map(|(at, acl)| acl.checked().map_err(|why| Refusal::bad(format!("acls[{at}]: {why}")))).collect()
    }
}

pub(crate) fn acls_json(acls: &AclSet) -> Vec<Json> {
    let shown = |Acl { resource, pattern, name, operation }| {
        json!({
            "resource_type": resource.name(), "name": name, "pattern_type": pattern.name(), "operation": operation.name(),
        })
    };
    acls.iter().map(shown).collect()
}

fn record_json(AclRecord { vhost, user, acls, is_managed }: &AclRecord) -> Json {
    json!({ "vhost": vhost, "user": user, "acls": acls_json(acls), MANAGED: is_managed })
}

impl Management {
    pub(crate) async fn acls(&self, users: NameSelector) -> Result<Vec<AclRecord>, Refusal> {
        self.ask(manage::Acls { users, vhosts: NameSelector::All, only_managed: false }).await
    }

    pub(crate) async fn acls_in(&self, vhost: &str, user: &str) -> Result<Option<AclRecord>, Refusal> {
        let (users, vhosts) = (NameSelector::named(user), NameSelector::named(vhost));
        Ok(self.ask(manage::Acls { users, vhosts, only_managed: false }).await?.pop())
    }

    pub(crate) async fn change_kafka_access(&self, command: KafkaAccessCommand) -> Result<(), Refusal> {
        self.change(ManagementAction::ChangeKafkaAccess(command)).await
    }

    /// Lets the operator compare a `Permission` with one row of the list of permissions.
    pub(crate) async fn with_managed_acls(&self, mut permissions: Vec<Json>) -> Result<Vec<Json>, Refusal> {
        let all =
            self.ask(manage::Acls { users: NameSelector::All, vhosts: NameSelector::All, only_managed: true }).await?;
        let managed: HashMap<_, _> = all.iter().map(|it| ([it.vhost.as_str(), it.user.as_str()], &it.acls)).collect();
        for row in &mut permissions {
            let key = ["vhost", "user"].map(|field| row[field].as_str().unwrap_or_default());
            if let Some(acls) = managed.get(&key).copied().map(acls_json) {
                row["managed_acls"] = acls.into();
            }
        }
        Ok(permissions)
    }
}

async fn all(State(management): Shared, _: Administrator, query: QueryParams) -> ApiResult {
    list(management.acls(NameSelector::All).await?.iter().map(record_json).collect(), &query)
}

async fn of_user(
    State(management): Shared,
    _: Administrator,
    Path(user): Path<String>,
    query: QueryParams,
) -> ApiResult {
    list(management.acls(NameSelector::Named(user)).await?.iter().map(record_json).collect(), &query)
}

async fn in_vhost(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    one(record_json(&management.acls_in(&vhost, &user).await?.ok_or_else(Refusal::missing)?), &query)
}

async fn replace(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let body: AclSetBody = parse(&body)?;
    let (is_managed, acls) = (Some(body.managed_by_operator), body.checked(&user)?);
    let was_there = management.acls_in(&vhost, &user).await?.is_some();
    management.change_kafka_access(KafkaAccessCommand::ReplaceAcls { vhost, user, acls, is_managed }).await?;
    put(was_there)
}

async fn delete(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    if management.acls_in(&vhost, &user).await?.is_some_and(|it| it.is_managed || !flag(&query, "if-managed")) {
        let (acls, is_managed) = (AclSet::default(), Some(false));
        management.change_kafka_access(KafkaAccessCommand::ReplaceAcls { vhost, user, acls, is_managed }).await?;
    }
    done()
}
