//! The configuration section `audit`, which sets how much the audit log records.
//!
//! The environment variable `HOLDFAST_AUDIT` overrides the level in the file.

use holdfast_engine::AuditLevel;
use serde::{Deserialize, Serialize};

use crate::config::parse_yaml::ConfigError;
use crate::config::{Config, Environment};
use crate::fatal_error::{ExitKind, Failure};

pub const VARIABLE: &str = "HOLDFAST_AUDIT";

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuditConfig {
    pub level: AuditLevel,
}

impl AuditConfig {
    /// The section of a member without a file.
    pub fn of_environment(environment: Environment) -> Result<Option<Self>, Failure> {
        Self::of_variable(environment).map_err(|it| Failure::new(ExitKind::Config, it.problem, it.remedy))
    }

    pub(super) fn of_variable(environment: Environment) -> Result<Option<Self>, ConfigError> {
        let level = environment(VARIABLE).map(AuditLevel::try_from).transpose();
        let level =
            level.map_err(|problem| ConfigError::new(format!("{VARIABLE}: {problem}"), "correct or unset it"))?;
        Ok(level.map(|level| Self { level }))
    }
}

impl Config {
    pub(crate) fn audit_level(&self) -> AuditLevel {
        self.audit.unwrap_or_default().level
    }
}
