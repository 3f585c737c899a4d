//! Reads RabbitMQ's parameters `shovel`, `federation-upstream` and `federation-upstream-set` from their JSON.
//!
//! - `json_fields`: takes typed values from an object, and refuses the keys that nobody took.
//! - `shovels`, `upstreams`: the keys of each parameter.

mod json_fields;
mod shovels;
mod upstreams;

use serde_json::Value as Json;

pub use shovels::shovel;
pub use upstreams::{check_set, upstream, upstreams_of_set};

use crate::uri::{Uri, without_password};

/// Why a parameter or a URI is refused. The text never has a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidParameter(pub String);

impl InvalidParameter {
    pub(crate) fn new(text: impl Into<String>) -> InvalidParameter {
        InvalidParameter(text.into())
    }
}

fn parse(json: &str) -> Result<Json, InvalidParameter> {
    serde_json::from_str(json).map_err(|error| InvalidParameter::new(format!("the value is not JSON: {error}")))
}

/// A key of a valid parameter that builds before machine version 10 reject with its value. They could not run the link.
pub fn added_in_version_10(json: &str) -> Option<String> {
    fn each(value: &Json) -> impl Iterator<Item = &Json> {
        value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter()
    }
    let has_new_option = |uri: Uri| {
        !uri.ignored.is_empty() || uri.tls.is_some_and(|tls| tls.omits_server_name || !tls.versions.is_empty())
    };
    let is_new = |(key, value): &(&String, &Json)| match key.as_str() {
        "on-unroutable" => true,
        "max-hops" => value.as_u64().is_some_and(|hops| hops == 0 || i16::try_from(hops).is_err()),
        "prefetch-count" | "src-prefetch-count" => value.as_u64() > Some(u16::MAX.into()),
        "uri" | "src-uri" | "dest-uri" => {
            each(value).filter_map(|it| Uri::parse(it.as_str()?).ok()).any(has_new_option)
        }
        _ => false,
    };
    each(&parse(json).ok()?).filter_map(Json::as_object).flatten().find(is_new).map(|(key, _)| key.clone())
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
