//! What the fuzz targets share. See docs/internals/simulator.md, "Fuzzing".
//!
//! | module | holds |
//! |---|---|
//! | `script` | an input as the steps of a conversation |
//! | `protocols` | for each client protocol: framing, checks of its codec, and seeds |
//! | `session`, `member` | play a script against one connection, or against a whole member |
//! | `jobs` | a job in a cluster, for seeds |
//! | `damage` | an input as changes to sample files |
//! | `seeds`, `round_trip` | the first inputs; the check that what decodes encodes again |

pub mod damage;
#[cfg(feature = "engine")]
pub mod jobs;
#[cfg(feature = "engine")]
pub mod member;
pub mod protocols;
pub mod round_trip;
pub mod script;
#[path = "../../../broker/protocols/session/tests/scripted/engine.rs"]
mod scripted_engine;
pub mod seeds;
pub mod session;
#[cfg(feature = "engine")]
#[path = "../../../broker/engine/tests/it/test_cluster/mod.rs"]
pub mod test_cluster;
