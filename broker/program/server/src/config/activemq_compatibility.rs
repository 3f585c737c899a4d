//! Reads the environment variable that overrides the key `activemqCompatibility`.

use crate::config::Environment;
use crate::config::parse_yaml::ConfigError;

pub const VARIABLE: &str = "HOLDFAST_ACTIVEMQ_COMPATIBILITY";

/// An empty variable overrides nothing.
pub(super) fn of_variable(environment: Environment) -> Result<Option<bool>, ConfigError> {
    let Some(text) = environment(VARIABLE).filter(|text| !text.is_empty()) else { return Ok(None) };
    let wrong = |_| ConfigError::new(format!("{VARIABLE}: `{text}` is not a boolean"), "write true or false");
    text.to_lowercase().parse().map(Some).map_err(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::config::tests::GOOD;

    #[test]
    fn the_variable_overrides_the_key() {
        let with = |line: &str, variable: &str| {
            let environment = |name: &str| (name == VARIABLE).then(|| variable.to_owned());
            Config::parse(&format!("{GOOD}{line}"), &environment).map(|it| it.activemq_compatibility)
        };
        assert_eq!(with("", "").unwrap(), None);
        assert_eq!(with("activemqCompatibility: true", "").unwrap(), Some(true));
        assert_eq!(with("activemqCompatibility: true", "False").unwrap(), Some(false));
        assert!(with("", "6.1").unwrap_err().problem.starts_with(VARIABLE));
    }
}
