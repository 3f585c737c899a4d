//! Creates the users and topics that Kafka's settings name, at each start.

use holdfast_admin::CallError;
use http::Method;
use serde_json::{Value as Json, json};

use super::jaas::Passwords;
use super::properties::items;
use crate::rabbitmqctl::CommandError;
use crate::rabbitmqctl::api_client::{Api, segment};

/// Marks the users that follow the settings. No other user is ever changed.
const TAG: &str = "kafka-settings";

#[derive(Default)]
pub(crate) struct UsersAndTopics {
    pub(super) vhost: String,
    pub(super) users: Passwords,
    /// A listener stays closed, so its users are unknown.
    pub(super) may_lack_users: bool,
    /// `None` without an authorizer: then every user may do everything with topics.
    pub(super) super_users: Option<Vec<String>>,
    /// The value of `KAFKA_CREATE_TOPICS`.
    pub(super) topics: String,
}

impl UsersAndTopics {
    /// Logs what the member rejects. Fails only if another attempt may succeed.
    pub(crate) async fn create(&self, api: &Api) -> Result<(), CommandError> {
        let mut wanted = self.users.clone();
        for user in api.get("users").await?.as_array().into_iter().flatten() {
            let name = user["name"].as_str().unwrap_or_default();
            let is_ours = user["tags"].as_array().is_some_and(|tags| tags.iter().any(|tag| tag == TAG));
            if is_ours && !wanted.contains_key(name) {
                self.remove_user(api, name).await?;
            } else if !is_ours && wanted.remove(name).is_some() {
                tracing::warn!("the user {name:?} exists already, so Kafka's settings do not change it");
            }
        }
        for (name, password) in &wanted {
            self.put_user(api, name, password).await?;
        }
        for topic in items(&self.topics) {
            self.create_topic(api, topic).await?;
        }
        Ok(())
    }

    /// Deleting a user deletes its ACLs, which a mistake in the settings must not do.
    async fn remove_user(&self, api: &Api, name: &str) -> Result<(), CommandError> {
        let path = format!("users/{}", segment(name));
        if self.may_lack_users {
            tracing::warn!("the user {name:?} has no password while its Kafka listener is closed");
            return put(api, &path, json!({ "password_hash": "", "scram_verifiers": [], "tags": [TAG] })).await;
        }
        tracing::warn!("deleting the user {name:?} and its ACLs, since Kafka's settings no longer have it");
        api.remove_if_there(&path).await
    }

    async fn put_user(&self, api: &Api, name: &String, password: &str) -> Result<(), CommandError> {
        let is_super_user = self.super_users.as_ref().is_some_and(|all| all.contains(name));
        let tags = if is_super_user { json!([TAG, "administrator"]) } else { json!([TAG]) };
        put(api, &format!("users/{}", segment(name)), json!({ "password": password, "tags": tags })).await?;
        let permissions = format!("permissions/{}/{}", segment(&self.vhost), segment(name));
        match is_super_user || self.super_users.is_none() {
            true => put(api, &permissions, json!({ "configure": ".*", "write": ".*", "read": ".*" })).await,
            false => api.remove_if_there(&permissions).await,
        }
    }

    async fn create_topic(&self, api: &Api, topic: &str) -> Result<(), CommandError> {
        let mut parts = topic.split(':');
        let name = parts.next().filter(|name| (1..=249).contains(&name.len()));
        let (Some(name), Ok(partitions)) = (name, parts.next().map(str::parse::<i32>).transpose()) else {
            tracing::error!("KAFKA_CREATE_TOPICS has {topic:?}: write NAME:PARTITIONS:REPLICAS");
            return Ok(());
        };
        let config = parts.nth(1).map(|policy| json!({ "cleanup.policy": policy }));
        let place = format!("{}/{}", segment(&self.vhost), segment(name));
        if api.exists(&format!("exchanges/{place}")).await? {
            return Ok(());
        }
        put(api, &format!("holdfast/topics/{place}"), json!({ "partitions": partitions, "config": config })).await
    }
}

async fn put(api: &Api, path: &str, body: Json) -> Result<(), CommandError> {
    match api.member.call(Method::PUT, &format!("/api/{path}"), Some(&body), api.timeout).await {
        Err(error @ CallError::Refused { status: 400..500, .. }) => {
            tracing::error!("cannot create {path} of Kafka's settings: {}", CommandError::from(error).message);
            Ok(())
        }
        other => Ok(other.map(drop::<Json>)?),
    }
}
