//! The types of `spec.storage.autoGrow`, which configures automatic volume expansion for a `MessageQueueCluster`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Automatic volume expansion.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AutoGrowSpec {
    /// No volume grows automatically beyond this size, such as 500Gi.
    #[schemars(length(max = 20), regex(pattern = r"^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)$"))]
    pub limit: String,
    /// A volume grows when it has used this percentage of the space that it may use before the disk alarm.
    #[serde(default = "threshold_percent")]
    #[schemars(range(min = 10, max = 95))]
    pub threshold_percent: i32,
    /// How much a volume grows each time: a quantity such as 10Gi, or a percentage of its size. The new size is
    /// rounded up to whole GiB.
    #[serde(default = "step")]
    #[schemars(length(max = 20), regex(pattern = r"^[1-9][0-9]*(%|Mi|Gi|Ti|M|G|T)$"))]
    pub step: String,
}

fn threshold_percent() -> i32 {
    80
}

fn step() -> String {
    "50%".into()
}
