//! Reads MQTT retained messages, a limited number at a time. Each request passes through the Raft log, so its result
//! reflects every message confirmed before the request.

use bytes::Bytes;
use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::ids::{MessageRef, RaftGroupId};
use holdfast_machines::queue::mqtt_state::{MAX_KEYS_SEEN, PAGE_BYTES, PAGE_MESSAGES, Search};

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;

impl Leaders {
    /// The body of the result is the list of messages. Its routing key is the last key that was looked at, or empty if
    /// there are no more. The error names the messages that must first be read from the disk.
    pub(super) fn retained_page(
        &mut self,
        group: RaftGroupId,
        search: &Search,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<Message, Vec<MessageRef>> {
        let (mut found, mut more_after) = (Vec::new(), Bytes::new());
        let keys = self.queue_machine(group, cluster).into_iter().flat_map(|machine| machine.retained(search));
        for (seen, (key, at)) in keys.enumerate() {
            found.extend(search.matches(key).then_some(*at));
            if seen == MAX_KEYS_SEEN || found.len() == PAGE_MESSAGES {
                more_after = key.clone();
                break;
            }
        }
        let (mut page, mut bytes) = (Vec::<Message>::new(), 0);
        for (done, at) in found.iter().enumerate() {
            let content = if bytes < PAGE_BYTES {
                self.content(group, *at, cluster, cx)
            } else {
                Err(ContentUnavailable::OnDisk)
            };
            match (content, page.last()) {
                (Ok(message), _) => {
                    bytes += message.properties.len() + message.body.len();
                    page.push(message);
                }
                (Err(ContentUnavailable::Lost), _) => {}
                (Err(ContentUnavailable::OnDisk), None) => return Err(found[done..].to_vec()),
                (Err(ContentUnavailable::OnDisk), Some(last)) => {
                    more_after = last.routing_key.clone();
                    break;
                }
            }
        }
        Ok(Message { routing_key: more_after, body: page.to_bytes(), ..Message::default() })
    }
}
