//! The client with which `rabbitmqctl` calls the local member's management API.

use std::time::Duration;

pub use holdfast_admin::percent_encoded as segment;
use holdfast_admin::{AdminClient, CallError, Health, calls};
use http::Method;
use serde_json::Value as Json;

use super::{CommandError, FAILED};

/// The management API of the local member.
pub struct Api {
    pub member: AdminClient,
    pub timeout: Duration,
}

impl Api {
    pub async fn call(&self, method: Method, path: &str, body: Option<Json>) -> Result<Json, CommandError> {
        self.member.call(method, &format!("/api/{path}"), body.as_ref(), self.timeout).await.map_err(CommandError::from)
    }

    /// As [`Api::call`], but succeeds if the object does not exist, as RabbitMQ does.
    pub async fn unless_missing(&self, method: Method, path: &str, body: Option<Json>) -> Result<(), CommandError> {
        match self.member.call(method, &format!("/api/{path}"), body.as_ref(), self.timeout).await {
            Ok(_) | Err(CallError::Refused { status: 404, .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub async fn remove_if_there(&self, path: &str) -> Result<(), CommandError> {
        self.unless_missing(Method::DELETE, path, None).await
    }

    pub async fn exists(&self, path: &str) -> Result<bool, CommandError> {
        match self.member.call(Method::GET, &format!("/api/{path}"), None, self.timeout).await {
            Ok(_) => Ok(true),
            Err(CallError::Refused { status: 404, .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// The version that the cluster reports to clients. While the member is down, it is the default one.
    pub async fn rabbitmq_version(&self) -> &'static str {
        let name = self.health().await.ok().and_then(|health| health.rabbitmq_compatibility).unwrap_or_default();
        name.parse::<holdfast_machines::meta::RabbitmqCompatibility>().unwrap_or_default().behaviour().version
    }

    pub async fn get(&self, path: &str) -> Result<Json, CommandError> {
        self.call(Method::GET, path, None).await
    }

    /// The names in a list such as `vhosts`.
    pub async fn names(&self, list: &str) -> Result<Vec<String>, CommandError> {
        let all = self.get(list).await?;
        Ok(all.as_array().into_iter().flatten().filter_map(|it| it["name"].as_str().map(str::to_owned)).collect())
    }

    /// Fails if the virtual host is known not to exist.
    pub async fn need_vhost(&self, vhost: &str) -> Result<(), CommandError> {
        match self.names("vhosts").await {
            Ok(names) if !names.iter().any(|name| name == vhost) => {
                let example = names.first().map(|name| format!(", such as '{name}'")).unwrap_or_default();
                Err(CommandError::failed(format!(
                    "virtual host '{vhost}' does not exist: name one of `rabbitmqctl list_vhosts`{example}"
                )))
            }
            _ => Ok(()),
        }
    }

    pub async fn put(&self, path: &str, body: Json) -> Result<(), CommandError> {
        self.call(Method::PUT, path, Some(body)).await.map(drop)
    }

    pub async fn remove(&self, path: &str) -> Result<(), CommandError> {
        self.call(Method::DELETE, path, None).await.map(drop)
    }

    /// Returns the member's report about itself, which needs no majority of the cluster.
    pub async fn health(&self) -> Result<Health, CommandError> {
        self.member.request(calls::GetHealth {}, self.timeout).await.map_err(CommandError::from)
    }

    /// Returns whether a health check has passed, and what it answered.
    pub async fn run_health_check(&self, path: &str) -> Result<(bool, Json), CommandError> {
        let (status, body) = self.member.get_with_status(&format!("/api/{path}"), self.timeout).await?;
        match status {
            200 => Ok((true, body)),
            503 if body["status"] == "failed" => Ok((false, body)),
            _ => {
                let reason = body["reason"].as_str().or(body["error"].as_str());
                Err(CommandError {
                    code: FAILED,
                    message: reason.unwrap_or("the member returned an unexpected response").to_owned(),
                })
            }
        }
    }
}
