//! Adds each message's contents to its delivery before the queue's leader sends that delivery out.
//!
//! Replies that carry a message get its contents too. Both go to the member that the client is connected to. The
//! contents come from the Raft log, or from memory for transient queues.

use holdfast_machines::codec::{Message, message_at};
use holdfast_machines::ids::{MessageRef, RaftGroupId};
use holdfast_machines::queue::{Delivery, QueueEffect, QueueReply};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_replica::PayloadError;

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::GatewayEffect;
use crate::cx::Cx;
use crate::io::Severity;
use crate::leaders::Leaders;
use crate::leaders::disk_reads::DeferredRequest;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentUnavailable {
    /// The message must first be read from the disk; see [`crate::leaders::disk_reads`].
    OnDisk,
    /// The message is gone or damaged. This was logged.
    Lost,
}

pub(super) fn delivery_with(delivery: Delivery, content: Message, cluster: &Cluster) -> GatewayEffect {
    let delivery = delivery.for_version(cluster.metadata().map_or(MachineVersion::OLDEST, Machine::version));
    GatewayEffect { effect: QueueEffect::Deliver { delivery }, content: Some(content), copies: 0 }
}

impl Leaders {
    /// Adds the message to an effect of the entry at `index`, if the effect delivers one. Returns `None` if the message
    /// cannot be read now.
    ///
    /// A client waits for the reply to a `basic.get`. If the message is lost, the reply is therefore sent without it.
    pub(crate) fn with_content(
        &mut self,
        group: RaftGroupId,
        index: u64,
        effect: QueueEffect,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<GatewayEffect> {
        match effect {
            QueueEffect::Deliver { delivery } => match self.content(group, delivery.message, cluster, cx) {
                Ok(content) => Some(delivery_with(delivery, content, cluster)),
                Err(ContentUnavailable::Lost) => None,
                Err(ContentUnavailable::OnDisk) => {
                    self.reads.fell_behind(delivery.consumer);
                    None
                }
            },
            QueueEffect::Reply { boot, seq, reply: QueueReply::Got { delivery, remaining } } => {
                let left = self.reply_without_message(group, delivery, cluster);
                let content =
                    if left.is_none() { Some(self.content(group, delivery.message, cluster, cx)) } else { None };
                if let Some(Err(ContentUnavailable::OnDisk)) = content {
                    let message = std::iter::once(delivery.message);
                    self.read_for(
                        DeferredRequest::Get { group, index, call: (boot, seq), effect },
                        message,
                        cluster,
                        cx,
                    );
                    return None;
                }
                let reply = left.unwrap_or(QueueReply::Got { delivery, remaining });
                let effect = QueueEffect::Reply { boot, seq, reply };
                Some(GatewayEffect { effect, content: content.and_then(Result::ok), copies: 0 })
            }
            QueueEffect::Reply { reply: QueueReply::Stats { .. } | QueueReply::Counted { .. }, .. } => {
                Some(GatewayEffect { effect, content: self.pending_dead_letters(group, cluster, cx), copies: 0 })
            }
            QueueEffect::Reply { reply: QueueReply::Page { .. }, .. }
                if group == cluster.local.transient_group() && !self.searches.admit_page(&effect, cx.now) =>
            {
                None
            }
            QueueEffect::Reply { boot, seq, ref reply } => {
                let page = match reply {
                    QueueReply::Retained { search } => self.retained_page(group, search, cluster, cx).map(Some),
                    QueueReply::Page { wanted } => self.browsed_page(group, *wanted, cluster, cx).map(Some),
                    _ => Ok(None),
                };
                match page {
                    Ok(content) => Some(GatewayEffect { effect, content, copies: 0 }),
                    Err(unread) => {
                        self.read_for(
                            DeferredRequest::Get { group, index, call: (boot, seq), effect },
                            unread.into_iter(),
                            cluster,
                            cx,
                        );
                        None
                    }
                }
            }
            _ => Some(GatewayEffect { effect, content: None, copies: 0 }),
        }
    }

    /// A `basic.get` may lose its message before the reply is sent. For example, the queue is deleted while the message
    /// is read from the disk. Returns the reply for this case, or `None` if the `basic.get` still has its message.
    fn reply_without_message(&self, group: RaftGroupId, delivery: Delivery, cluster: &Cluster) -> Option<QueueReply> {
        let machine = self.queue_machine(group, cluster)?;
        let Some(held) = machine.deliveries_after(delivery.queue, delivery.consumer, 0, 1) else {
            let here = machine.stats(delivery.queue).is_some();
            return Some(if here { QueueReply::Empty } else { QueueReply::NoSuchQueue });
        };
        held.deliveries.is_empty().then_some(QueueReply::Empty)
    }

    /// Returns the message if it can be read without waiting for the disk.
    pub(crate) fn content(
        &mut self,
        group: RaftGroupId,
        at: MessageRef,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<Message, ContentUnavailable> {
        if group == cluster.local.transient_group()
            && let Some(copy) = self.transient_copy(at)
        {
            return Ok(copy);
        }
        let at = cluster.replicas.stored_at(group, at);
        let cached = self.leaderships.last_payload.as_ref();
        if cached.is_none_or(|(in_group, index, _)| *in_group != group || *index != at.index) {
            let payload = if group == cluster.local.transient_group() {
                self.transient_payload(at.index).ok_or_else(|| "it is gone".to_owned())
            } else if let Some(payload) = self.leaderships.message_group_payloads.get(group, at.index) {
                Ok(payload)
            } else {
                let host = cluster.replicas.hosts_mut().ok_or(ContentUnavailable::Lost)?;
                match host.payload_now(group, at.index) {
                    Err(PayloadError::OnDisk(location)) => {
                        let read = self.reads.payload(&location).ok_or(ContentUnavailable::OnDisk)?;
                        if let Err(error) = &read {
                            host.payload_lost_at(group, at.index, location, &error.to_string());
                        }
                        read.map_err(|error| error.to_string())
                    }
                    Err(PayloadError::Read(error)) => {
                        host.payload_lost(group, at.index, &error.to_string());
                        Err(error.to_string())
                    }
                    payload => payload.map_err(|error| error.to_string()),
                }
            };
            match payload {
                Ok(payload) => {
                    self.leaderships.message_group_payloads.offer(group, at.index, &payload, &cluster.replicas, cx);
                    self.leaderships.last_payload = Some((group, at.index, payload));
                }
                Err(error) => {
                    cx.event_about(group, Severity::Error, format!("message {} cannot be read: {error}", at.index));
                    return Err(ContentUnavailable::Lost);
                }
            }
        }
        let (_, _, payload) = self.leaderships.last_payload.as_ref().ok_or(ContentUnavailable::Lost)?;
        match message_at(payload, at.sub) {
            Ok(message) => Ok(message),
            Err(error) => {
                cx.event_about(group, Severity::Error, format!("message {} is damaged: {error}", at.index));
                Err(ContentUnavailable::Lost)
            }
        }
    }
}
