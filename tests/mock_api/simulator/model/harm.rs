//! How a pod's template can harm its broker. The operator can learn of these only by trying.

use serde_json::Value;

use super::{Model, bytes};
use crate::fake_admission::text;

/// The memory that a broker uses.
pub const BROKER_BYTES: u64 = 100 << 20;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Harm {
    /// The tag `absent`.
    NoImage,
    /// The tag `crashing`.
    Crashes,
    OutOfMemory,
    /// The default watermark is below what the broker uses.
    MemoryAlarm,
    /// The tag `mute`. Only a canary notices that it confirms nothing.
    Mute,
    Sidecar(Link),
}

/// What a sidecar with strict mutual TLS leaves of a pod's connections.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Link {
    Open,
    /// The operator and the peers reach the broker, but it does not reach them. It is ready, and stays behind.
    Inbound,
    /// Only the kubelet's probes pass.
    Closed,
}

impl Link {
    pub fn with_sidecar(metadata: &Value) -> Self {
        let excludes = |direction| {
            text(&metadata["annotations"][format!("traffic.sidecar.istio.io/exclude{direction}Ports")]).contains("5680")
        };
        match (excludes("Inbound"), excludes("Outbound")) {
            (true, true) => Self::Open,
            (true, false) => Self::Inbound,
            (false, _) => Self::Closed,
        }
    }
}

pub fn asks_for_sidecar(metadata: &Value) -> bool {
    metadata["labels"]["sidecar.istio.io/inject"] == "true"
}

pub fn tag(pod: &Value) -> &str {
    text(&pod["spec"]["containers"][0]["image"]).rsplit(':').next().unwrap_or_default()
}

impl Harm {
    pub fn of_memory(resources: &Value) -> Option<Self> {
        match bytes(&resources["limits"]["memory"]) {
            0 => None,
            limit if limit < BROKER_BYTES => Some(Self::OutOfMemory),
            limit => (limit * 6 / 10 < BROKER_BYTES).then_some(Self::MemoryAlarm),
        }
    }

    /// The worst harm of a pod or of a pod template.
    pub fn of(pod: &Value) -> Option<Self> {
        let link = Some(Link::with_sidecar(&pod["metadata"])).filter(|_| asks_for_sidecar(&pod["metadata"]));
        let sidecar = link.filter(|link| *link != Link::Open).map(Self::Sidecar);
        match tag(pod) {
            "absent" => Some(Self::NoImage),
            "crashing" => Some(Self::Crashes),
            tag => Self::of_memory(&pod["spec"]["containers"][0]["resources"])
                .or(sidecar)
                .or((tag == "mute").then_some(Self::Mute)),
        }
    }
}

impl Model {
    /// The harm that the member suffers now, in a way that the operator can see.
    pub fn visible_harm(&self, member: &str) -> Option<Harm> {
        let pod = self.pods.get(member).filter(|pod| pod.node.is_some() && !self.is_on_stopped_node(member))?;
        let process = pod.process.as_ref();
        Harm::of_memory(&pod.resources).or(pod.harm).filter(|harm| match harm {
            Harm::Mute => process.is_some_and(|it| it.has_canary) && self.git.spec["rollout"]["canary"].is_object(),
            Harm::MemoryAlarm => process.is_some() && Harm::of_memory(&pod.resources).is_some(),
            _ => true,
        })
    }
}
