//! The figures of shovels and federation links.

use holdfast_shovel::plan::{LinkName, Plan};
use holdfast_shovel::status::Status;

use crate::figures::Rate;

/// A link that the metadata ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkReport {
    pub name: LinkName,
    /// The name of the member that runs it, or has found that it cannot run.
    pub member: Option<String>,
    /// Without a member, the state is `Starting` or `Paused`.
    pub status: Status,
    /// Its URIs have no passwords. `None` if this build cannot read the parameter.
    pub plan: Option<Plan>,
    /// Since the link began to run on its member.
    pub forwarded: Rate,
    /// When the link got its present state, in milliseconds since 1970; 0 without a member.
    pub since_ms: u64,
}
