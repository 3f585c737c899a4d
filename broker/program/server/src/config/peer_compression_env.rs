//! Reads the environment variable `HOLDFAST_PEER_COMPRESSION`, which sets how traffic between members is compressed.
//!
//! The variable overrides the setting `peerCompression`.

use holdfast_engine::Compression;

use crate::config::Environment;
use crate::config::parse_yaml::ConfigError;
use crate::fatal_error::{ExitKind, Failure};

pub const VARIABLE: &str = "HOLDFAST_PEER_COMPRESSION";

pub fn of_environment(environment: Environment) -> Result<Option<Compression>, Failure> {
    of_variable(environment).map_err(|it| Failure::new(ExitKind::Config, it.problem, it.remedy))
}

pub(super) fn of_variable(environment: Environment) -> Result<Option<Compression>, ConfigError> {
    let Some(text) = environment(VARIABLE) else { return Ok(None) };
    match text.trim().to_ascii_lowercase().as_str() {
        "" => Ok(None),
        "none" => Ok(Some(Compression::None)),
        "zstd" => Ok(Some(Compression::Zstd)),
        _ => {
            Err(ConfigError::new(format!("{VARIABLE}: `{text}` is not a known compression"), "set it to none or zstd"))
        }
    }
}
