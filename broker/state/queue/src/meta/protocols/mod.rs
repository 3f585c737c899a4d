//! What single protocols keep in the metadata.
//!
//! | file | holds |
//! |---|---|
//! | `mqtt` | client ids and wills |
//! | `topics` | the settings of Kafka's topics, and the queue of its consumer groups |

pub mod mqtt;
pub(super) mod topics;
