//! Handles the expiry of login tokens, and their renewal by `connection.update-secret`.

use std::time::Duration;

use bytes::Bytes;
use holdfast_access::{Gate, Identity, LoginAttempt, LoginRefusal, Operation, Resource};
use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::ids::ConsumerId;
use holdfast_machines::meta::MetaMachine;
use holdfast_session::Refusal;

use crate::clients::Connections;
use crate::clients::consumers::Consumer;
use crate::clients::logins::{Logins, PendingLogin};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::audit::{AuditLevel, AuditRecord};
use crate::io::{ConnId, Output, PasswordToken, Severity};

const CHECK_EVERY: Duration = Duration::from_secs(1);

impl Logins {
    /// As in RabbitMQ, the new secret of a login with a password is accepted unread.
    pub(crate) fn update_secret(&mut self, conn: ConnId, secret: Bytes, connections: &mut Connections, cx: &mut Cx) {
        let Some(client) = connections.connected.get_mut(&conn) else { return };
        let endpoint = &mut client.endpoint;
        if !endpoint.identity.source.is_token() {
            return client.session.reply_secret_updated(Ok(()));
        }
        if endpoint.login.is_some() {
            let refusal = Refusal::new(ReplyCode::NotAllowed, "the previous update of the secret is still in progress");
            return client.session.reply_secret_updated(Err(refusal));
        }
        self.last_token += 1;
        let token = PasswordToken(self.last_token);
        endpoint.login = Some(token);
        let (user, peer, protocol) = (endpoint.identity.name.clone(), endpoint.peer.clone(), endpoint.counted_as);
        let audit = endpoint.audit(AuditLevel::Changes, AuditRecord::LOGIN, cx);
        self.pending.insert(token, PendingLogin { conn, user, peer, protocol, failure: None, wrong_host: None, audit });
        // Without a name, only a token can succeed.
        let attempt = LoginAttempt { password: Some(secret), ..LoginAttempt::default() }.into();
        cx.outputs.push_back(Output::CheckPassword { token, attempt });
    }

    /// A request of the management API that has begun is finished.
    pub(crate) fn tick_expiry(&mut self, connections: &mut Connections, cluster: &Cluster, cx: &mut Cx) {
        if !cx.config.accepts_tokens || cx.now < self.next_expiry_check {
            return;
        }
        self.next_expiry_check = cx.now + CHECK_EVERY;
        let (now_ms, mut expired) = (cluster.time.best_time_ms(cx), Vec::new());
        for (conn, endpoint) in connections.open_endpoints() {
            let (Identity { name, expires_ms, .. }, peer) = (&*endpoint.identity, &endpoint.peer);
            if expires_ms.is_some_and(|end| end <= now_ms) && !endpoint.caller.is_in_process() {
                cx.event(
                    Severity::Info,
                    format!("closing the connection of {peer}: the token of {name:?} has expired"),
                );
                expired.push(conn);
            }
        }
        for conn in expired {
            connections.close_client(conn, "the token has expired", cx);
        }
    }
}

impl Logins {
    /// Ends a login or a renewal. Returns the consumers that a renewed token no longer permits.
    pub(crate) fn secret_checked(
        &mut self,
        token: PasswordToken,
        outcome: Result<Identity, LoginRefusal>,
        connections: &mut Connections,
        cluster: &Cluster,
        cx: &mut Cx,
    ) -> Vec<ConsumerId> {
        let renewing = self.pending.get(&token).and_then(|pending| {
            let client = connections.connected.get_mut(&pending.conn)?;
            client.endpoint.identity.source.is_token().then_some((pending.conn, client, cluster.metadata()?))
        });
        let Some((conn, client, meta)) = renewing else {
            self.password_checked(token, outcome, connections, cx);
            return Vec::new();
        };
        client.endpoint.login = None;
        let vhost = &client.endpoint.vhost;
        let outcome = outcome.and_then(|new| renewed(&client.endpoint.identity, new, vhost, meta));
        let mut forbidden = Vec::new();
        if let Ok(new) = &outcome {
            let may_read = |it: &Consumer| {
                meta.queue(it.queue).is_none_or(|queue| {
                    Gate::new(meta, new, vhost).allows(Operation::Consume, Resource::Name(&queue.name))
                })
            };
            for (channel, open) in &client.channels {
                let numbers = open.consumers.iter().filter(|(_, it)| !may_read(it)).map(|(number, _)| *number);
                forbidden.extend(numbers.map(|number| client.consumer_id(*channel, number)));
            }
            client.endpoint.identity = new.clone().into();
        }
        let refusal =
            |_| Refusal::new(ReplyCode::NotAllowed, "New secret was refused. For details see the broker logfile.");
        client.session.reply_secret_updated(outcome.as_ref().map(drop).map_err(refusal));
        connections.touch(conn);
        // No login is under way any more, so this only counts and logs a refusal.
        self.password_checked(token, outcome, connections, cx);
        forbidden
    }
}

fn renewed(old: &Identity, new: Identity, vhost: &str, meta: &MetaMachine) -> Result<Identity, LoginRefusal> {
    let problem = if (&new.name, &new.source) != (&old.name, &old.source) {
        format!("is for {:?} of {}", new.name, new.source.name())
    } else if !Gate::new(meta, &new, vhost).allows(Operation::Enter, Resource::Vhost) {
        format!("does not allow the vhost {vhost:?}")
    } else if new.has_tag(meta, "impersonator") != old.has_tag(meta, "impersonator") {
        "adds or removes the tag impersonator, which needs a new connection".to_owned()
    } else {
        return Ok(new);
    };
    Err(LoginRefusal::because(format!("the renewed token {problem}")))
}
