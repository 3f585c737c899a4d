//! Asks the brokers which shovels and federation links are down.
//!
//! The brokers know all of them, however they were defined.

use anyhow::{Context as _, Result};
use holdfast_admin::CallError;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::admin_client::Broker;

/// Some fields of `/api/links`. URIs are left out.
#[derive(Serialize, Deserialize, Clone)]
pub struct Link {
    vhost: String,
    name: String,
    kind: String,
    /// The federated exchange or queue.
    resource: Option<String>,
    state: String,
    error: Option<String>,
}

impl std::fmt::Display for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { vhost, name, kind, resource, state, error } = self;
        match resource.as_ref().filter(|_| kind != "shovel") {
            Some(resource) => write!(f, "upstream '{name}' of {kind} '{resource}' in '{vhost}': {state}")?,
            None => write!(f, "{kind} '{name}' in '{vhost}': {state}")?,
        }
        error.iter().try_for_each(|error| write!(f, ": {error}"))
    }
}

pub async fn down(broker: &Broker) -> Result<Vec<Link>> {
    match broker.get("/api/links").await {
        // This broker is too old to have links.
        Err(CallError::Refused { status: 404, .. }) => Ok(Vec::new()),
        all => all.map_err(Into::into).and_then(down_among).context("cannot list shovels and federation links"),
    }
}

/// The states are those of the alert `HoldfastLinkDown`.
pub fn down_among(all: Value) -> Result<Vec<Link>> {
    let mut links: Vec<Link> = serde_json::from_value(all)?;
    links.retain(|link| ["down", "blocked", "ended"].contains(&link.state.as_str()));
    Ok(links)
}
