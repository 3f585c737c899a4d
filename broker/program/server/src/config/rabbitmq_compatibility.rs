//! Reads and writes the key `rabbitmqCompatibility`, and reads the environment variable that overrides it.

use holdfast_machines::meta::RabbitmqCompatibility;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::config::Environment;
use crate::config::parse_yaml::ConfigError;

pub const VARIABLE: &str = "HOLDFAST_RABBITMQ_COMPATIBILITY";

/// An empty variable overrides nothing.
pub(super) fn of_variable(environment: Environment) -> Result<Option<RabbitmqCompatibility>, ConfigError> {
    let value: RabbitmqCompatibility = environment(VARIABLE)
        .unwrap_or_default()
        .parse()
        .map_err(|error| ConfigError::new(format!("{VARIABLE}: {error}"), "set it to one of them, or leave it out"))?;
    Ok(Some(value).filter(|value| !value.is_unset()))
}

pub(super) fn serialize<S: Serializer>(value: &RabbitmqCompatibility, serializer: S) -> Result<S::Ok, S::Error> {
    value.name().serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<RabbitmqCompatibility, D::Error> {
    Option::<String>::deserialize(deserializer)?.unwrap_or_default().parse().map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::config::tests::GOOD;

    #[test]
    fn the_version_may_be_quoted_and_the_variable_overrides_it() {
        let with = |line: &str, variable: &str| {
            let environment = |name: &str| (name == VARIABLE).then(|| variable.to_owned());
            Config::parse(&format!("{GOOD}{line}"), &environment).map(|it| it.rabbitmq_compatibility.name())
        };
        for (line, variable, wanted) in [
            ("", "", None),
            ("rabbitmqCompatibility:", "", None),
            ("rabbitmqCompatibility: 3.13", "", Some("3.13")),
            ("rabbitmqCompatibility: '4.3'", "", Some("4.3")),
            ("rabbitmqCompatibility: 3.13", "4.3", Some("4.3")),
        ] {
            assert_eq!(with(line, variable).unwrap(), wanted, "{line}");
        }
        for (line, variable, start) in
            [("rabbitmqCompatibility: 4.30", "", "rabbitmqCompatibility"), ("", "4.2", VARIABLE)]
        {
            let problem = with(line, variable).unwrap_err().problem;
            assert!(problem.starts_with(start) && problem.contains("3.13 and 4.3"), "{problem}");
        }
    }
}
