//! Keeps JMS client ids unique in a virtual host, across the cluster.
//!
//! The lock for an id is an internal exclusive queue, so it ends with its connection or member, and no backup has it.
//! JMS refuses the second connection with an id, but that may be the same client after a failover. So an id changes hands
//! in three cases, and the old connection is then closed:
//!
//! - Both connections have the same user and instance.
//! - The holder's member does not respond.
//! - The holder has no instance and is silent. Its member then gives up the lock, until it hears the client again.

use std::collections::BTreeMap;

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{MetaCommand, MetaReply, Placement, jms_client_id_queue};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::jms::{CLIENT_ID_IDLE_MS, ClientIdClaim};
use holdfast_session::{ChannelId, Refusal, Reply};

use super::check_version;
use crate::amqp::convert_arguments_and_errors::refusal_of;
use crate::clients::Connections;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::session_state::Client;
use crate::cluster::Cluster;
use crate::command_waiters::{Continuation, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;

const CHECK_EVERY: Duration = Duration::from_millis(250);
const SILENT_AFTER: Duration = Duration::from_millis(CLIENT_ID_IDLE_MS as u64 + 1000);
/// How long a claim waits for a release that is under way.
const RELEASE_WITHIN: Duration = Duration::from_secs(1);

enum Holder {
    Nobody,
    Own(QueueId),
    Stale(QueueId),
    Other,
}

struct Claim {
    asked: ClientIdClaim,
    channel: ChannelId,
    /// Until when the client's call waits for another holder. `None` once it has succeeded.
    waits_until: Option<Instant>,
    /// A command is on its way to the metadata.
    is_asking: bool,
    /// The client gives the id up, and its call waits for that.
    is_released: bool,
}

#[derive(Default)]
pub(crate) struct ClientIds {
    claims: BTreeMap<ConnId, Claim>,
    next_check: Instant,
}

impl Claim {
    fn arguments(&self, client: &Client) -> Arguments {
        let instance = self.asked.instance.clone().map(|it| ("instance".into(), Value::LongString(it.into_bytes())));
        let user = ("user".into(), Value::LongString(client.endpoint.identity.name.clone().into()));
        Arguments(instance.into_iter().chain([user]).collect())
    }

    fn holder(&self, client: &Client, cluster: &Cluster) -> Holder {
        let lock = cluster.metadata().and_then(|meta| {
            let queue =
                *meta.vhost(&client.endpoint.vhost)?.queues.get(&jms_client_id_queue(self.asked.id.as_str()))?;
            Some((queue, meta.queue(queue)?))
        });
        let Some((queue, info)) = lock else { return Holder::Nobody };
        if info.exclusive == Some(client.id) {
            return Holder::Own(queue);
        }
        let is_same_client = self.asked.instance.is_some() && info.arguments == self.arguments(client);
        let is_reachable = matches!(info.placement, Placement::Transient { owner }
            if !cluster.member_view().silent_members().contains(&owner.member));
        if is_same_client || !is_reachable { Holder::Stale(queue) } else { Holder::Other }
    }

    fn ask(&mut self, conn: ConnId, command: MetaCommand, cluster: &mut Cluster) {
        self.is_asking = true;
        let waiter = Waiter::Call { conn, channel: self.channel, continuation: Continuation::JmsClientId };
        cluster.ask_metadata(command, waiter);
    }

    fn lock(&mut self, client: &Client, cluster: &mut Cluster) {
        let command = MetaCommand::DeclareQueue {
            vhost: client.endpoint.vhost.clone(),
            name: jms_client_id_queue(self.asked.id.as_str()),
            durable: false,
            exclusive: true,
            auto_delete: false,
            arguments: self.arguments(client),
            session: client.id,
        };
        self.ask(ConnId(client.id.conn), command, cluster);
    }

    /// Takes the next step that the metadata call for. Returns false if the claim has ended.
    fn advance(&mut self, conn: ConnId, connections: &mut Connections, cluster: &mut Cluster, cx: &Cx) -> bool {
        let Some(client) = connections.connected.get(&conn).filter(|client| !client.has_ended()) else { return false };
        if self.is_asking || !cluster.takes_requests(cx) {
            return true;
        }
        let is_silent =
            self.asked.instance.is_none() && cx.now.since(Instant(client.session.last_heard_us())) >= SILENT_AFTER;
        // A client that has given up on this connection may hold the id through its next one.
        let is_present = !client.session.has_hung_up();
        match (self.holder(client, cluster), self.waits_until) {
            (Holder::Own(queue), _) if self.is_released => self.ask(conn, MetaCommand::DeleteQueue { queue }, cluster),
            _ if self.is_released => {
                connections.reply(conn, self.channel, Reply::Done, cx);
                return false;
            }
            (Holder::Own(_), Some(_)) => {
                self.waits_until = None;
                connections.reply(conn, self.channel, Reply::Done, cx);
            }
            (Holder::Nobody, Some(_)) => self.lock(client, cluster),
            (Holder::Stale(queue), Some(_)) if is_present => {
                cluster.ask_metadata(MetaCommand::DeleteQueue { queue }, Waiter::Nobody);
                self.lock(client, cluster);
            }
            (Holder::Other, Some(until)) if is_present && cx.now < until => {}
            (Holder::Stale(_) | Holder::Other, Some(_)) => {
                let text = format!("another connection has the client id '{}': give each its own", self.asked.id);
                connections.reply(conn, self.channel, Reply::Failed(Refusal::new(ReplyCode::ResourceLocked, text)), cx);
                return false;
            }
            (Holder::Own(queue), None) if is_silent => self.ask(conn, MetaCommand::DeleteQueue { queue }, cluster),
            (Holder::Nobody, None) if !is_silent => self.lock(client, cluster),
            (Holder::Own(_) | Holder::Nobody, None) => {}
            (Holder::Stale(_) | Holder::Other, None) => {
                connections.lose_client_id(conn, cx);
                return false;
            }
        }
        true
    }
}

impl ClientIds {
    pub(in crate::clients) fn claim(
        &mut self,
        ClientChannel { conn, channel }: ClientChannel,
        asked: ClientIdClaim,
        connections: &mut Connections,
        cluster: &mut Cluster,
        cx: &Cx,
    ) -> Result<(), Refusal> {
        check_version("unique client ids", connections.gate(conn, cluster, cx)?.meta)?;
        if self.claims.contains_key(&conn) {
            return Err(Refusal::new(ReplyCode::PreconditionFailed, "a connection can set its client id only once"));
        }
        if let Some(client) = connections.connected.get_mut(&conn) {
            client.has_exclusive_queues = true;
        }
        let wait = if asked.instance.is_some() { RELEASE_WITHIN } else { SILENT_AFTER + 2 * RELEASE_WITHIN };
        let mut claim =
            Claim { asked, channel, waits_until: Some(cx.now + wait), is_asking: false, is_released: false };
        if claim.advance(conn, connections, cluster, cx) {
            self.claims.insert(conn, claim);
        }
        Ok(())
    }

    pub(in crate::clients) fn release(
        &mut self,
        ClientChannel { conn, channel }: ClientChannel,
        connections: &mut Connections,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        let Some(claim) = self.claims.remove(&conn) else { return connections.reply(conn, channel, Reply::Done, cx) };
        let mut claim = Claim { channel, is_released: true, ..claim };
        if claim.advance(conn, connections, cluster, cx) {
            self.claims.insert(conn, claim);
        }
    }

    pub(in crate::clients) fn answered(
        &mut self,
        conn: ConnId,
        reply: MetaReply,
        connections: &mut Connections,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        let Some(mut claim) = self.claims.remove(&conn) else { return };
        claim.is_asking = false;
        match reply {
            // 405 means that another connection was faster, which the next step sees.
            MetaReply::Refused { refusal } if refusal.code != 405 => match claim.waits_until {
                Some(_) => connections.reply(conn, claim.channel, Reply::Failed(refusal_of(refusal)), cx),
                None => connections.close_client(conn, &refusal.text, cx),
            },
            _ if claim.advance(conn, connections, cluster, cx) => drop(self.claims.insert(conn, claim)),
            _ => {}
        }
    }

    pub(crate) fn tick(&mut self, connections: &mut Connections, cluster: &mut Cluster, cx: &Cx) {
        if cx.now >= self.next_check {
            self.next_check = cx.now + CHECK_EVERY;
            self.claims.retain(|conn, claim| claim.advance(*conn, connections, cluster, cx));
        }
    }
}
