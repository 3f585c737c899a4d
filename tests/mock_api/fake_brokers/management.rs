//! Fakes the part of the management API that declares, lists and deletes. It keeps each broker object as a row under
//! its path.

use std::collections::BTreeMap;

use http::Method;
use serde_json::{Value, json};

use super::{FakeBrokers, archive::Refusal};
use holdfast::broker_admin::ManagementRequest;

const MISSING: Refusal = (404, "Not Found");

#[derive(Clone)]
pub(super) struct BrokerObjects {
    /// By the path below `/api/`, such as `queues/%2F/orders`. That of a binding ends with its routing key.
    rows: BTreeMap<String, Value>,
    reads: Vec<String>,
    /// A queue that gets a message at the last moment: just before queues are closed, or else deleted.
    late_message: Option<String>,
}

impl Default for BrokerObjects {
    fn default() -> Self {
        let vhost = json!({ "name": "/", "tags": [], "default_queue_type": "undefined" });
        Self { rows: [("vhosts/%2F".to_owned(), vhost)].into(), reads: Vec::new(), late_message: None }
    }
}

impl FakeBrokers {
    /// By the path below `/api/`.
    pub fn broker_objects(&self) -> BTreeMap<String, Value> {
        self.lock().broker_objects.rows.clone()
    }

    /// Changes broker objects as a person or a client would.
    pub fn change_broker_objects(&self, change: impl FnOnce(&mut BTreeMap<String, Value>)) {
        change(&mut self.lock().broker_objects.rows);
    }

    /// The paths that were read since the last call, without their queries.
    pub fn take_reads(&self) -> Vec<String> {
        std::mem::take(&mut self.lock().broker_objects.reads)
    }

    pub fn publish_after_count(&self, queue: &str) {
        self.lock().broker_objects.late_message = Some(queue.to_owned());
    }
}

impl BrokerObjects {
    pub fn read(&mut self, path: &str) -> Result<Value, Refusal> {
        let (path, _) = split(path);
        self.reads.push(path.to_owned());
        let answer = self.rows.get(path).cloned().or_else(|| {
            let parts: Vec<&str> = path.split('/').collect();
            let is_list = match parts[..] {
                ["queues", vhost] => self.rows.contains_key(&format!("vhosts/{vhost}")),
                _ => {
                    matches!(parts[..], [_] | ["parameters", _] | ["bindings", ..] | ["holdfast", "acls" | "findings"])
                }
            };
            let below = format!("{path}/");
            let rows = self.rows.iter().filter(|(at, _)| at.starts_with(&below));
            is_list.then(|| rows.map(|(at, row)| self.with_managed_acls(at, row.clone())).collect())
        });
        answer.ok_or(MISSING)
    }

    fn with_managed_acls(&self, path: &str, mut row: Value) -> Value {
        let set = path.strip_prefix("permissions/").and_then(|rest| self.rows.get(&format!("holdfast/acls/{rest}")));
        if let Some(set) = set.filter(|set| set["managed_by_operator"] == true) {
            row["managed_acls"] = set["acls"].clone();
        }
        row
    }

    pub fn write(&mut self, request: ManagementRequest) -> Result<Value, Refusal> {
        let (path, query) = split(request.path);
        let parts: Vec<&str> = path.split('/').collect();
        let is_last_moment = parts[0] == "closed-queues" || request.method == Method::DELETE;
        if let Some(queue) = self.late_message.take_if(|_| is_last_moment) {
            self.rows.entry(queue).and_modify(|row| row["messages"] = json!(1));
        }
        let vhost = match parts[..] {
            ["holdfast", "users", _, "transfer-links"] => return Ok(Value::Null),
            ["holdfast", "streams", vhost, name, "config"] => {
                self.rows.get_mut(&format!("queues/{vhost}/{name}")).ok_or(MISSING)?["topic_config"] =
                    json!(request.body);
                return Ok(Value::Null);
            }
            ["holdfast", "topics", vhost, name] => {
                self.admit(request, "queues", vhost)?;
                return self.put_topic(vhost, name, &json!(request.body)).map(|()| Value::Null);
            }
            ["users" | "vhosts" | "closed-queues" | "global-parameters", ..] => None,
            ["holdfast", "acls", vhost, _] | ["parameters", _, vhost, ..] | [_, vhost, ..] => Some(vhost),
            _ => return Err(MISSING),
        };
        if vhost.is_some_and(|vhost| !self.rows.contains_key(&format!("vhosts/{vhost}"))) {
            return Err(MISSING);
        }
        self.admit(request, parts[0], vhost.unwrap_or_default())?;
        match *request.method {
            Method::DELETE => self.delete(path, query, &parts),
            _ => self.put(path, &parts, vhost, request.body.cloned().unwrap_or_default()),
        }
        .map(|()| Value::Null)
    }

    fn admit(&self, request: ManagementRequest, route: &str, vhost: &str) -> Result<(), Refusal> {
        let needs_session = request.path.starts_with("/api/") && ["queues", "exchanges", "bindings"].contains(&route);
        let Some(user) = request.user else {
            return if needs_session { Err((401, "Access refused.")) } else { Ok(()) };
        };
        if self.rows.get(&format!("users/{}", user.name)).is_none_or(|row| row["password_hash"] != user.password) {
            return Err((401, "Not_Authorized"));
        }
        let may_enter = self.rows.contains_key(&format!("permissions/{vhost}/{}", user.name));
        may_enter.then_some(()).ok_or((401, "User not authorised to access virtual host"))
    }

    fn put(&mut self, path: &str, parts: &[&str], vhost: Option<&str>, mut row: Value) -> Result<(), Refusal> {
        let (mut at, last) = (path.to_owned(), decoded(parts[parts.len() - 1]));
        match *parts {
            ["users", _] => {
                // The password stands for its own hash.
                if let Some(password) = row.as_object_mut().and_then(|row| row.remove("password")) {
                    row["password_hash"] = password;
                }
                if let Some(password) = row.as_object_mut().and_then(|row| row.remove("scram_password")) {
                    row["scram_verifiers"] = json!([password]);
                }
                row["name"] = last;
            }
            ["permissions" | "topic-permissions", _, user] => {
                self.rows.get(&format!("users/{user}")).ok_or((400, "vhost_or_user_not_found"))?;
                if row["read"] == "(" {
                    return Err((400, "invalid pattern"));
                }
                at.extend(row["exchange"].as_str().map(|exchange| format!("/{exchange}")));
                row["user"] = last;
            }
            ["holdfast", "acls", ..] => row["user"] = last,
            ["queues", ..] => {
                row["type"] = row["arguments"].get("x-queue-type").cloned().unwrap_or_else(|| json!("classic"));
                (row["name"], row["messages"]) = (last, json!(0));
            }
            ["bindings", _, _, source, letter, _] => {
                at = format!("{path}/{}", row["routing_key"].as_str().unwrap_or_default());
                row["properties_key"] = row["routing_key"].clone();
                row["destination_type"] = json!(if letter == "q" { "queue" } else { "exchange" });
                (row["source"], row["destination"]) = (decoded(source), last);
            }
            ["parameters", "vhost-limits", vhost, _] => at = format!("vhost-limits/{vhost}"),
            _ => row["name"] = last,
        }
        if let Some(vhost) = vhost {
            row["vhost"] = decoded(vhost);
        }
        self.rows.insert(at, row);
        Ok(())
    }

    fn put_topic(&mut self, vhost: &str, name: &str, body: &Value) -> Result<(), Refusal> {
        if body["config"].as_object().is_some_and(|config| config.keys().any(|key| !key.contains('.'))) {
            return Err((400, "Unknown topic config name"));
        }
        if name == "locked" {
            return Err((400, "'locked' in vhost '/' is being restored from a backup, and not complete"));
        }
        let is_super_stream = self.rows.contains_key(&format!("bindings/{vhost}/e/{name}/q/{name}-0/0"));
        let stem = format!("{name}{}", if is_super_stream { "-" } else { "%23" });
        let first = self.rows.get(&format!("queues/{vhost}/{stem}0"));
        let config = first.map_or(&body["config"], |row| &row["topic_config"]).clone();
        let mut add = |path: String, row: Value| match self.rows.contains_key(&path) {
            true => Ok(()),
            false => self.put(&path, &Vec::from_iter(path.split('/')), Some(vhost), row),
        };
        let direct = json!({ "type": "direct", "arguments": { "x-super-stream": true } });
        add(format!("exchanges/{vhost}/{name}"), direct)?;
        add(format!("exchanges/{vhost}/{name}.by-key"), json!({ "type": "x-modulus-hash" }))?;
        for number in 0..body["partitions"].as_u64().unwrap_or(1) {
            let mut arguments = json!({ "x-queue-type": "stream", "x-kafka-topic": name });
            if let Some(retention) = body["defaults"].get("retentionMs") {
                arguments["x-kafka-default-retention-ms"] = retention.clone();
            }
            add(format!("queues/{vhost}/{stem}{number}"), json!({ "arguments": arguments, "topic_config": config }))?;
            for suffix in ["", ".by-key"] {
                let arguments = json!({ "x-stream-partition-order": number });
                let row = json!({ "routing_key": number.to_string(), "arguments": arguments });
                add(format!("bindings/{vhost}/e/{name}{suffix}/q/{stem}{number}"), row)?;
            }
        }
        let partitions = self.rows.iter_mut().filter(|(path, _)| path.starts_with(&format!("queues/{vhost}/{stem}")));
        for (_, row) in partitions.filter(|_| !body["replicas"].is_null()) {
            row["arguments"]["x-kafka-replicas"] = body["replicas"].clone();
        }
        Ok(())
    }

    fn delete(&mut self, path: &str, query: &str, parts: &[&str]) -> Result<(), Refusal> {
        if query.contains("if-empty=true") && self.rows.get(path).is_some_and(|queue| queue["messages"] != 0) {
            return Err((400, "queue not empty"));
        }
        if query == "if-managed=true" && self.rows.get(path).is_none_or(|set| set["managed_by_operator"] != true) {
            return Ok(());
        }
        let row = self.rows.remove(path).ok_or(MISSING)?;
        match *parts {
            ["vhosts", name] => self.rows.retain(|_, row| row["vhost"] != decoded(name)),
            ["users", name] => self.rows.retain(|_, row| row["user"] != decoded(name)),
            ["queues" | "exchanges", ..] => {
                let end = if parts[0] == "queues" { "destination" } else { "source" };
                self.rows.retain(|_, binding| binding["vhost"] != row["vhost"] || binding[end] != row["name"]);
            }
            _ => {}
        }
        Ok(())
    }
}

/// The path below `/api/` or `/v1/`, and the query.
fn split(path: &str) -> (&str, &str) {
    let path = path.trim_start_matches("/api/").trim_start_matches("/v1/");
    path.split_once('?').unwrap_or((path, ""))
}

fn decoded(segment: &str) -> Value {
    json!(percent_encoding::percent_decode_str(segment).decode_utf8_lossy())
}
