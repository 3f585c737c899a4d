//! Stores global parameters: named values that belong to the whole cluster, such as its name.
//!
//! They exist from [`crate::MachineVersion::MANAGEMENT`] on.

use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{MetaReply, Refusal};

/// The parameter that holds the cluster's name.
pub const CLUSTER_NAME: &str = "cluster_name";

/// Every member keeps all parameters in memory and writes them into each snapshot of the metadata, so their number and
/// sizes are limited.
const MAX_PARAMETERS: usize = 100;
const MAX_NAME_BYTES: usize = 255;
const MAX_VALUE_BYTES: usize = 32 << 10;

impl MetaMachine {
    /// All global parameters, ordered by name. Each value is a JSON text, which the metadata machine does not interpret.
    pub fn global_parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        self.global_parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The value of one global parameter, if it is set.
    pub fn global_parameter(&self, name: &str) -> Option<&str> {
        self.global_parameters.get(name).map(String::as_str)
    }

    /// Checks whether a global parameter can be set.
    ///
    /// # Errors
    /// The name or the value is too long, the name is empty, or there are too many parameters.
    pub fn check_global_parameter(&self, name: &str, value: &str) -> Result<(), Refusal> {
        let refused = |text: String| Err(Refusal { code: 406, text });
        if name.is_empty() || name.len() > MAX_NAME_BYTES {
            return refused(format!("the name of a global parameter must have 1 to {MAX_NAME_BYTES} bytes"));
        }
        if value.len() > MAX_VALUE_BYTES {
            let text = format!("the value of global parameter '{name}' has more than {MAX_VALUE_BYTES} bytes as JSON");
            return refused(text);
        }
        if self.global_parameters.len() >= MAX_PARAMETERS && !self.global_parameters.contains_key(name) {
            let text = format!("global parameter '{name}' cannot be added, since there are {MAX_PARAMETERS} already");
            return refused(text);
        }
        Ok(())
    }

    /// Makes the cluster keep its name when it gets another id: without a name of its own, it is called by its id.
    pub fn keep_cluster_name(&mut self) {
        let Some(cluster) = &self.cluster else { return };
        let escaped = |letter: char| match letter {
            '"' | '\\' | '\0'..' ' => format!("\\u{:04x}", u32::from(letter)),
            _ => letter.to_string(),
        };
        let json = format!("\"{}\"", cluster.cluster_id.chars().map(escaped).collect::<String>());
        self.global_parameters.entry(CLUSTER_NAME.to_owned()).or_insert(json);
    }

    pub(in crate::meta) fn set_global_parameter(&mut self, name: String, value: String) -> Outcome {
        self.check_global_parameter(&name, &value)?;
        self.global_parameters.insert(name, value);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn clear_global_parameter(&mut self, name: &str) -> Outcome {
        self.global_parameters.remove(name);
        Ok(MetaReply::Done)
    }
}
