//! Defines the fields of the Kafka requests and responses that the broker supports.
//!
//! [`crate::supported_apis`] lists the supported versions.
//!
//! Fields are listed in their order on the wire. `epoch: i16 [3..] = -1` exists from version 3 on, and is -1 otherwise.
//! `handshake_and_discovery`, `topics`, `produce_fetch`, `groups`, `transactions` and `access` each hold the messages of
//! one subject. `api_versions` has the response to ApiVersions.

mod access;
mod api_versions;
mod groups;
mod handshake_and_discovery;
mod produce_fetch;
mod topics;
mod transactions;

pub use access::*;
pub use api_versions::ApiVersionsResponse;
pub use groups::*;
pub use handshake_and_discovery::*;
pub use produce_fetch::*;
pub use topics::*;
pub use transactions::*;

use crate::codec::{Malformed, Reader, Wire, Writer};

/// A UUID (KIP-516). 0 stands for none.
pub type TopicId = u128;
/// In place of the operations that a user may perform.
const NOT_TOLD: i32 = i32::MIN;

/// What a message has for the partitions of one topic.
#[derive(Clone, Debug)]
pub struct OfTopic<P> {
    pub name: String,
    pub partitions: Vec<P>,
}

impl<P: Wire> Wire for OfTopic<P> {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        let value = OfTopic { name: Wire::read(input)?, partitions: Wire::read(input)? };
        // Each partition is looked up by the name, so one that is too long for a topic multiplies the work.
        input.count(value.partitions.len() * (value.name.len() / 256))?;
        input.skip_tags()?;
        Ok(value)
    }

    fn write(&self, out: &mut Writer) {
        self.name.write(out);
        self.partitions.write(out);
        out.no_tags();
    }
}

/// The same in the versions that name a topic by its id (KIP-516). The name is not on the wire.
#[derive(Clone, Debug)]
pub struct OfTopicId<P> {
    pub id: TopicId,
    pub topic: OfTopic<P>,
}

impl<P: Wire> Wire for OfTopicId<P> {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        let (id, partitions) = (Wire::read(input)?, Wire::read(input)?);
        input.skip_tags()?;
        Ok(OfTopicId { id, topic: OfTopic { name: String::new(), partitions } })
    }

    fn write(&self, out: &mut Writer) {
        self.id.write(out);
        self.topic.partitions.write(out);
        out.no_tags();
    }
}

/// Converts what each partition has, in order. `convert` also gets the topic's name.
pub fn map_partitions<P, R>(topics: Vec<OfTopic<P>>, mut convert: impl FnMut(&str, P) -> R) -> Vec<OfTopic<R>> {
    let mut converted = Vec::with_capacity(topics.len());
    for OfTopic { name, partitions: asked } in topics {
        let mut partitions = Vec::with_capacity(asked.len());
        for partition in asked {
            partitions.push(convert(&name, partition));
        }
        converted.push(OfTopic { name, partitions });
    }
    converted
}
