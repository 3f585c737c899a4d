//! `kubectl holdfast promote --check`: reports what would go wrong for clients if a standby cluster became the primary
//! now.
//!
//! A check that cannot be run does not count as passed.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use holdfast::{
    api::v1alpha1::{ConditionType, MessageQueueCluster, Promote, topology::User},
    controllers::topology::kinds::Imported,
};
use holdfast_admin::{Profile, Profiles, SourceProgress, calls};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt, api::ListParams};
use serde::Serialize;
use serde_json::json;

use crate::{
    admin_client::{Broker, Brokers},
    kube_client::{Connection, describe_error, object_name},
    output::{Exit, Output, table},
};

/// The longest `archive.intervalSeconds`, and time to upload and read.
const USUAL_LAG_SECONDS: u64 = 40;

#[derive(Serialize, Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Ok,
    Problem,
    Unknown,
}

#[derive(Serialize, Debug)]
pub struct Finding {
    check: &'static str,
    result: Outcome,
    pub message: String,
}

impl Finding {
    pub fn is_ok(&self) -> bool {
        self.result == Outcome::Ok
    }

    fn of(check: &'static str, problems: impl IntoIterator<Item = String>, otherwise: &str) -> Self {
        match Vec::from_iter(problems).join("; ") {
            message if message.is_empty() => Self { check, result: Outcome::Ok, message: otherwise.into() },
            message => Self { check, result: Outcome::Problem, message },
        }
    }

    fn unknown(check: &'static str, why: impl std::fmt::Display) -> Self {
        Self { check, result: Outcome::Unknown, message: format!("cannot check the {check}: {why:#}") }
    }
}

pub async fn run(connection: &Connection, output: Output, standby: &MessageQueueCluster) -> Result<Exit> {
    let findings = findings(connection, standby).await;
    let exit = if findings.iter().all(Finding::is_ok) { Exit::Done } else { Exit::Bad };
    let rows = findings.iter().map(|it| vec![it.check.into(), format!("{:?}", it.result), it.message.clone()]);
    output
        .print(&json!({ "exitCode": exit as u8, "checks": findings }), &table(&["CHECK", "RESULT", "DETAILS"], rows))?;
    Ok(exit)
}

pub async fn findings(connection: &Connection, standby: &MessageQueueCluster) -> Vec<Finding> {
    let mut all = vec![state(standby)];
    match reader(connection, standby).await {
        Ok(reader) => {
            let source = reader.ask(calls::GetSource {}).await;
            all.push(source.map_or_else(|error| Finding::unknown("lag", error), |source| lag(&source)));
            all.extend(settings(reader.ask(calls::GetProfiles {}).await));
        }
        Err(error) => all.extend(["lag", "settings"].map(|check| Finding::unknown(check, &error))),
    }
    let generated =
        "the default user's password is generated, and replaces the primary's: set spec.defaultUser in both";
    let default_user = standby.spec.default_user.is_none().then(|| generated.to_owned());
    all.push(Finding::of("default user", default_user, "from spec.defaultUser"));
    all.push(match users(connection, standby).await {
        Ok(problems) => Finding::of("users", problems, "no User has a generated password"),
        Err(error) => Finding::unknown("users", error),
    });
    all
}

async fn reader(connection: &Connection, standby: &MessageQueueCluster) -> Result<Broker> {
    let status = standby.status_or_default();
    let first = status.members.first().context("the standby has no member yet")?;
    Brokers::of(connection, &standby.names()).await?.connect(&first.name).await
}

fn state(standby: &MessageQueueCluster) -> Finding {
    let status = standby.status_or_default();
    let is_asked = standby.spec.standby.as_ref().is_some_and(|it| it.promote != Promote::Never);
    let ready = status.condition(if is_asked { ConditionType::Following } else { ConditionType::Ready });
    let problems = [
        ready.filter(|it| it.status != "True").map(|it| format!("{}: {}", it.reason, it.message)),
        (standby.spec.paused || standby.spec.hibernate).then(|| "it is paused or hibernated".into()),
        status
            .standby
            .as_ref()
            .is_none_or(|it| it.armed.is_none())
            .then(|| "it was not seen following with 'promote: Never'".into()),
        standby.spec.archive.is_none().then(|| "it has no spec.archive, which a failback needs".into()),
    ];
    Finding::of("standby", problems.into_iter().flatten(), "can be promoted")
}

fn lag(source: &SourceProgress) -> Finding {
    let seconds = source.lag_ms / 1000;
    let problems = [
        source.point.is_none().then(|| "the standby has not read its first point".into()),
        (seconds > USUAL_LAG_SECONDS && !source.handed_over).then(|| format!("the standby is {seconds} s behind")),
        (source.queues_behind.count > 0).then(|| format!("queues are behind: {}", source.queues_behind)),
    ];
    Finding::of("lag", problems.into_iter().flatten(), &format!("{seconds} s"))
}

fn settings(profiles: Result<Profiles>) -> Vec<Finding> {
    match profiles {
        Ok(Profiles { primary: Some(primary), standby }) => compare(&primary, &standby),
        Ok(_) => {
            vec![Finding::unknown(
                "settings",
                "the archive does not have the primary's settings; brokers before 0.3 write none",
            )]
        }
        Err(error) => vec![Finding::unknown("settings", error)],
    }
}

fn compare(primary: &Profile, standby: &Profile) -> Vec<Finding> {
    let lacks = |field: &str, of: fn(&Profile) -> &BTreeSet<String>| {
        let missing = Vec::from_iter(of(primary).difference(of(standby)).map(String::as_str)).join(", ");
        (!missing.is_empty()).then(|| format!("the standby's {field} lacks these entries of the primary: {missing}"))
    };
    let ca = match (&primary.ca, &standby.ca) {
        _ if ["amqps", "managementTLS"].iter().all(|it| !primary.listeners.contains(*it)) => {
            Finding::of("CA", None, "the primary has no TLS listener")
        }
        (Some(theirs), Some(ours)) => {
            let advice = "TLS clients must trust both, or use one CA with listeners.clientTLS";
            let problem = format!("the primary's CA is {theirs}, the standby's {ours}: {advice}");
            Finding::of("CA", (theirs != ours).then_some(problem), ours)
        }
        _ => Finding::unknown("CA", "a certificate does not identify its issuer's key"),
    };
    let storage = match (primary.volume_bytes, standby.volume_bytes) {
        // File systems keep different shares of a volume for themselves.
        (Some(theirs), Some(ours)) => {
            let sizes = format!("the standby's volume has {} MiB, the primary's {} MiB", ours >> 20, theirs >> 20);
            Finding::of("storage", (ours < theirs / 10 * 9).then(|| format!("{sizes}: raise storage.size")), &sizes)
        }
        _ => Finding::unknown("storage", "the size of a volume is unknown"),
    };
    let links = [lacks("shovels.allow", |it| &it.link_hosts), lacks("shovels.secretNames", |it| &it.link_secrets)];
    vec![
        ca,
        Finding::of("listeners", lacks("listeners", |it| &it.listeners), "it has all of the primary's"),
        storage,
        Finding::of("links", links.into_iter().flatten(), "it allows the primary's hosts and Secrets"),
    ]
}

async fn users(connection: &Connection, standby: &MessageQueueCluster) -> Result<Vec<String>> {
    let (names, client) = (standby.names(), &connection.client);
    let api: Api<User> = if standby.spec.topology.is_some() { Api::all(client.clone()) } else { connection.api() };
    let listed = match api.list(&ListParams::default()).await {
        // The kind is optional.
        Err(kube::Error::Api(status)) if status.code == 404 => Vec::new(),
        listed => listed.map_err(describe_error)?.items,
    };
    let mut problems = Vec::new();
    for user in listed {
        let (namespace, cluster) = (user.namespace().unwrap_or_default(), &user.spec.ownership.cluster);
        if cluster.name != names.cluster || *cluster.namespace.as_ref().unwrap_or(&namespace) != names.namespace {
            continue;
        }
        let import = user.spec.import_credentials_secret.as_ref().map(|it| it.name.as_str());
        let secret = match import.filter(|name| object_name(name).is_ok()) {
            Some(name) => {
                Api::<Secret>::namespaced(client.clone(), &namespace).get_opt(name).await.map_err(describe_error)?
            }
            None => None,
        };
        let problem = password_problem(import, secret.as_ref());
        problems.extend(problem.map(|problem| format!("User {namespace}/{}: {problem}", user.name_any())));
    }
    Ok(problems)
}

fn password_problem(import: Option<&str>, secret: Option<&Secret>) -> Option<String> {
    match (import, secret.map(Imported::from_secret)) {
        (Some(name), None) => Some(format!("its Secret {name} is missing")),
        (_, Some(Err(why))) => Some(why.to_string()),
        (_, Some(Ok(Imported { password: Some(_), .. }))) => None,
        _ => Some("its password is generated, and replaces the primary's: import it in both".into()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value};

    use super::*;

    fn failed(findings: &[Finding]) -> String {
        findings.iter().filter(|it| !it.is_ok()).map(|it| format!("{} {:?}", it.check, it.result)).collect()
    }

    #[test]
    fn each_setting_that_clients_would_miss_is_reported() {
        let primary =
            json!({ "listeners": ["amqps"], "ca": "a", "volumeBytes": 1000, "linkHosts": ["h"], "linkSecrets": ["s"] });
        let table = [
            ("listeners", json!(["amqp", "amqps"]), ""),
            ("listeners", json!(["amqp"]), "listeners Problem"),
            ("ca", json!("b"), "CA Problem"),
            ("ca", Value::Null, "CA Unknown"),
            ("volumeBytes", json!(950), ""),
            ("volumeBytes", json!(500), "storage Problem"),
            ("linkHosts", json!([]), "links Problem"),
            ("linkSecrets", json!(["t"]), "links Problem"),
        ];
        for (key, value, expected) in table {
            let mut both = json!({ "primary": primary, "standby": primary });
            both["standby"][key] = value;
            assert_eq!(failed(&settings(Ok(from_value(both).expect("profiles")))), expected, "{key}");
        }
        assert_eq!(failed(&settings(Ok(Profiles::default()))), "settings Unknown");
    }

    #[test]
    fn lag_and_generated_passwords_are_reported() {
        let table = [
            (json!({ "point": {}, "lagMs": 6_000 }), true),
            (json!({ "point": {}, "lagMs": 90_000 }), false),
            (json!({ "point": {}, "lagMs": 90_000, "handedOver": true }), true),
            (json!({ "point": {}, "queuesBehind": { "count": 1 } }), false),
            (json!({}), false),
        ];
        for (source, is_ok) in table {
            assert_eq!(lag(&from_value(source.clone()).expect("a source")).is_ok(), is_ok, "{source}");
        }
        let with = |data| password_problem(Some("s"), Some(&from_value(json!({ "data": data })).expect("a Secret")));
        assert_eq!(with(json!({ "username": "eA==", "password": "eA==" })), None);
        assert_eq!(with(json!({ "username": "eA==" })), password_problem(None, None));
        assert!(password_problem(None, None).is_some_and(|it| it.contains("generated")));
        assert!(password_problem(Some("s"), None).is_some_and(|it| it.contains("missing")));
    }
}
