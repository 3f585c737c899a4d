//! Reads RabbitMQ's parameters `shovel`, `federation-upstream` and `federation-upstream-set` from their JSON.
//!
//! - `fields`: takes typed values from an object, and refuses the keys that nobody took.
//! - `shovels`, `upstreams`: the keys of each parameter.

mod fields;
mod shovels;
mod upstreams;

use serde_json::Value as Json;

pub use shovels::shovel;
pub use upstreams::{check_set, upstream, upstreams_of_set};

use crate::uri::without_password;

/// Why a parameter or a URI is refused. The text never has a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

impl Invalid {
    pub(crate) fn new(text: impl Into<String>) -> Invalid {
        Invalid(text.into())
    }
}

fn parse(json: &str) -> Result<Json, Invalid> {
    serde_json::from_str(json).map_err(|error| Invalid::new(format!("the value is not JSON: {error}")))
}

/// A parameter without the passwords in its URIs.
pub fn masked(json: &str) -> String {
    let mut value = parse(json).unwrap_or_default();
    for (_, uris) in value.as_object_mut().into_iter().flatten().filter(|(key, _)| key.ends_with("uri")) {
        let uris = match uris {
            Json::Array(uris) => uris.as_mut_slice(),
            one => std::slice::from_mut(one),
        };
        for uri in uris {
            *uri = without_password(uri.as_str().unwrap_or_default()).into();
        }
    }
    value.to_string()
}
