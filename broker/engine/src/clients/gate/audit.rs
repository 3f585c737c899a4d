//! Records client actions in the audit log.
//!
//! Only the member that the client is connected to records them, so replicas and restarts repeat nothing.

use std::cell::RefCell;
use std::collections::BTreeMap;

use holdfast_amqp_codec::{FieldTable, ReplyCode, ShortStr};
use holdfast_machines::meta::mqtt_sessions::ClientId;
use holdfast_machines::meta::{Binding, CANARY_VHOST, Destination, MetaMachine};
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::jms::DEFAULT_DLQ_ARGUMENT;
use holdfast_session::mqtt_engine_calls::{Connect, MqttCall};
use holdfast_session::{Call, Refusal, Reply};

use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::clients::Connections;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::topology::declare_limits::leads_to_lasting;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::audit::{AuditLevel, AuditOutcome, AuditRecord};
use crate::io::{ConnId, Output};
use crate::stats::ClientProtocol;

/// A request whose outcome is not known yet.
struct Attempt {
    record: AuditRecord,
    /// If false, it is recorded only if it is denied.
    is_wanted: bool,
}

#[derive(Default)]
pub(crate) struct Audit {
    calls: BTreeMap<ClientChannel, Attempt>,
    finished: Vec<AuditRecord>,
    /// What the gate has denied in this round. A request that has a record of its own replaces the gate's, since it can
    /// say more, such as both ends of a binding.
    denials: RefCell<Vec<AuditRecord>>,
}

impl Endpoint {
    /// The beginning of a record, unless the audit log is below `level`. The management API records its own requests.
    pub(crate) fn audit(&self, level: AuditLevel, action: &'static str, cx: &Cx) -> Option<AuditRecord> {
        if cx.config.audit >= level { self.audit_record(action) } else { None }
    }

    pub(super) fn audit_record(&self, action: &'static str) -> Option<AuditRecord> {
        self.caller.is_listed().then(|| AuditRecord {
            user: self.identity.name.clone(),
            source: self.identity.source.name().to_owned(),
            address: self.peer.clone(),
            protocol: self.protocol,
            action,
            vhost: self.vhost.clone(),
            ..AuditRecord::default()
        })
    }
}

impl Connections {
    /// Called when a call goes on to add the argument to an existing queue. The call's reply gives the outcome.
    pub(in crate::clients) fn audit_default_dlq(&mut self, place: ClientChannel, queue: &ShortStr, cx: &Cx) {
        let record = self.endpoint(place.conn).and_then(|by| by.audit(AuditLevel::Changes, "queue.configure", cx));
        let Some(record) = record else { return };
        let record =
            AuditRecord { object: queue.to_string(), detail: format!("{DEFAULT_DLQ_ARGUMENT}: true"), ..record };
        self.audit.calls.insert(place, Attempt { record, is_wanted: true });
    }

    /// Called for a lost connection.
    pub(in crate::clients) fn audit_bad_sasl(&mut self, conn: ConnId, cx: &mut Cx) {
        let Some(client) = self.connected.get(&conn).filter(|it| it.session.has_bad_sasl()) else { return };
        let record = client.endpoint.audit(AuditLevel::Changes, AuditRecord::LOGIN, cx);
        let record = record.map(|record| AuditRecord { protocol: client.session.protocol(), ..record });
        self.audit.record(
            record,
            AuditOutcome::Denied,
            "SASL is missing or malformed, or its mechanism is not offered",
        );
        cx.metrics.logins[ClientProtocol::named(client.session.protocol())].refused += 1;
    }
}

impl Audit {
    pub(crate) fn record(&mut self, record: Option<AuditRecord>, outcome: AuditOutcome, detail: &str) {
        let record = record.filter(|it| it.vhost != CANARY_VHOST || outcome == AuditOutcome::Denied);
        self.finished.extend(record.map(|record| AuditRecord { outcome, detail: detail.to_owned(), ..record }));
    }

    pub(super) fn denied(&self, record: AuditRecord) {
        self.denials.borrow_mut().push(record);
    }

    fn replace_denial(&mut self, by: &AuditRecord) {
        self.denials.get_mut().pop_if(|last| last.address == by.address);
    }

    pub(in crate::clients) fn call_began(
        &mut self,
        place: ClientChannel,
        call: &Call,
        by: &Endpoint,
        cluster: &Cluster,
        cx: &Cx,
    ) {
        let Some(record) = by.audit(AuditLevel::Changes, "", cx) else { return };
        if let Some(attempt) = cluster.metadata().and_then(|meta| describe(call, record, meta, cx.config.audit)) {
            self.calls.insert(place, attempt);
        }
    }

    pub(in crate::clients) fn call_ended(&mut self, place: ClientChannel, reply: &Reply) {
        let Some(Attempt { record, is_wanted }) = self.calls.remove(&place) else { return };
        let outcome = match reply {
            Reply::Failed(Refusal { code: ReplyCode::AccessRefused, .. }) => AuditOutcome::Denied,
            Reply::Failed(_) => AuditOutcome::Failed,
            _ => AuditOutcome::Success,
        };
        if outcome == AuditOutcome::Denied {
            self.replace_denial(&record);
        }
        if is_wanted || outcome == AuditOutcome::Denied {
            self.finish(record, outcome);
        }
    }

    /// Called when a channel ends, or with `None` when all do.
    pub(in crate::clients) fn abandon(&mut self, place: Option<ClientChannel>) {
        let ended: Vec<Attempt> = match place {
            Some(place) => self.calls.remove(&place).into_iter().collect(),
            None => std::mem::take(&mut self.calls).into_values().collect(),
        };
        for attempt in ended.into_iter().filter(|attempt| attempt.is_wanted) {
            self.finish(attempt.record, AuditOutcome::Unknown);
        }
    }

    fn finish(&mut self, mut record: AuditRecord, outcome: AuditOutcome) {
        let detail = std::mem::take(&mut record.detail);
        self.record(Some(record), outcome, &detail);
    }

    pub(in crate::clients) fn publish_refused(
        &mut self,
        by: &Endpoint,
        exchange: &ShortStr,
        refusal: &Refusal,
        cx: &Cx,
    ) {
        let record = by.audit(AuditLevel::Changes, "publish", cx).filter(|_| refusal.code == ReplyCode::AccessRefused);
        let record = record.map(|record| AuditRecord { object: exchange.to_string(), ..record });
        record.iter().for_each(|record| self.replace_denial(record));
        self.record(record, AuditOutcome::Denied, &refusal.text);
    }

    pub(in crate::clients) fn connection_closed(&mut self, endpoint: &Endpoint, cx: &Cx) {
        let record = endpoint.audit(AuditLevel::All, "connection.close", cx);
        self.record(record.filter(|_| !endpoint.vhost.is_empty()), AuditOutcome::Success, "");
    }

    pub(crate) fn flush(&mut self, cx: &mut Cx) {
        if self.finished.is_empty() && self.denials.get_mut().is_empty() {
            return;
        }
        self.finished.append(self.denials.get_mut());
        cx.outputs.extend(self.finished.drain(..).map(|record| Output::Audit(Box::new(record))));
    }
}

/// Declaring what exists already is no change, nor is declaring what ends with its client.
fn describe(call: &Call, record: AuditRecord, meta: &MetaMachine, level: AuditLevel) -> Option<Attempt> {
    let (vhost, known) = (&record.vhost, meta.vhost(&record.vhost)?);
    let mut detail = String::new();
    let mut changes = |destination, source: &ShortStr, key: &ShortStr, arguments: &FieldTable| {
        detail = format!("from exchange '{source}' with key '{key}'");
        let (routing_key, arguments) = (key.clone().into_bytes(), arguments_of(arguments));
        let binding = Binding { source: source.to_string(), destination, routing_key, arguments };
        let is_bind = matches!(call, Call::BindQueue { .. } | Call::BindExchange { .. });
        leads_to_lasting(meta, vhost, &binding) && !(is_bind && meta.is_bound(vhost, &binding))
    };
    let (action, object, is_wanted) = match call {
        Call::DeclareExchange { name, passive: false, durable, auto_delete, .. } => {
            ("exchange.declare", name, *durable && !auto_delete && !known.exchanges.contains_key(name.as_str()))
        }
        Call::DeclareQueue { name, passive: false, durable, exclusive, auto_delete, .. } => {
            let is_lasting = *durable && !exclusive && !auto_delete;
            ("queue.declare", name, is_lasting && !known.queues.contains_key(name.as_str()))
        }
        Call::BindQueue { queue, exchange, routing_key, arguments }
        | Call::UnbindQueue { queue, exchange, routing_key, arguments } => {
            let action = if matches!(call, Call::BindQueue { .. }) { "queue.bind" } else { "queue.unbind" };
            (action, queue, changes(Destination::Queue { name: queue.to_string() }, exchange, routing_key, arguments))
        }
        Call::BindExchange { destination: to, source, routing_key, arguments }
        | Call::UnbindExchange { destination: to, source, routing_key, arguments } => {
            let action = if matches!(call, Call::BindExchange { .. }) { "exchange.bind" } else { "exchange.unbind" };
            (action, to, changes(Destination::Exchange { name: to.to_string() }, source, routing_key, arguments))
        }
        Call::DeleteExchange { name, .. } => ("exchange.delete", name, true),
        Call::DeleteQueue { queue, .. } => ("queue.delete", queue, true),
        Call::PurgeQueue { queue } => ("queue.purge", queue, true),
        Call::Consume { queue, .. } => ("consume", queue, level == AuditLevel::All),
        Call::Cancel { tag, .. } => ("cancel", tag, level == AuditLevel::All),
        Call::Link(LinkCall::CheckExchange(name)) => ("publish", name, false),
        Call::Link(LinkCall::Browse(browse)) => {
            ("browse", &browse.queue, level == AuditLevel::All && browse.count == 0)
        }
        Call::Get { queue, .. } => ("get", queue, false),
        Call::Mqtt(call) => match &**call {
            MqttCall::Claim(Connect { client_id, clean_start, .. }) => {
                let id = ClientId { vhost: vhost.clone(), name: client_id.to_string() };
                let deletes = *clean_start && meta.is_mqtt_session_kept(&id);
                (if deletes { "session.delete" } else { "session.open" }, client_id, deletes)
            }
            MqttCall::Retain(batch) => ("publish", &batch.first()?.message.exchange, false),
            _ => return None,
        },
        _ => return None,
    };
    Some(Attempt { record: AuditRecord { action, object: object.to_string(), detail, ..record }, is_wanted })
}
