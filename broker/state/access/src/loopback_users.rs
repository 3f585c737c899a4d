//! Restricts certain users to logins from localhost, like RabbitMQ's `loopback_users`.
//!
//! This applies to users that are stored in the cluster.

use std::net::{IpAddr, Ipv4Addr};

use holdfast_machines::meta::MetaMachine;

use crate::LoginRefusal;

/// Istio's sidecar forwards the connections of other hosts from this address.
const SIDECAR: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 6));

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoopbackUsers(Vec<String>);

impl LoopbackUsers {
    /// The global parameter that lists them.
    pub const PARAMETER: &str = "loopback_users";

    /// `None` unless the JSON text is a list of names.
    pub fn parse(json: &str) -> Option<Self> {
        serde_json::from_str(json).ok().map(Self)
    }

    /// `None` if the parameter is not set.
    pub fn of(meta: &MetaMachine) -> Option<Self> {
        Self::parse(meta.global_parameter(Self::PARAMETER)?)
    }

    pub fn names(&self) -> &[String] {
        &self.0
    }

    pub fn contains(&self, user: &str) -> bool {
        self.0.iter().any(|name| name == user)
    }

    /// Why the user cannot log in from there. An unknown address counts as remote.
    pub fn refusal(&self, user: &str, from: Option<IpAddr>) -> Option<LoginRefusal> {
        let is_local = from.map(|ip| ip.to_canonical()).is_some_and(|ip| ip.is_loopback() && ip != SIDECAR);
        let reason =
            "the user can only connect via localhost: use another user, or change the global parameter loopback_users";
        (self.contains(user) && !is_local).then(|| LoginRefusal::because(reason))
    }
}
