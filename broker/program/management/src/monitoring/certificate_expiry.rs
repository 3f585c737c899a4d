//! `/health/checks/certificate-expiration`: checks whether a certificate of this member's listeners expires soon.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::extract::{Path, State};
use holdfast_server::clock_and_randomness::utc;
use holdfast_server::config::{Config, Listen};
use holdfast_server::security::tls::CertificateExpiries;
use serde_json::{Value as Json, json};

use crate::monitoring::health::{failed, ok};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Shared};

const DAY_S: i64 = 86_400;

#[derive(Clone)]
pub struct TlsListener {
    pub protocol: &'static str,
    pub address: SocketAddr,
    pub certificate: PathBuf,
    pub ca_file: Option<PathBuf>,
    /// Whether the listener is for clients. The listeners for clients can have a certificate of their own.
    pub is_for_clients: bool,
}

/// The listeners that use TLS, including those for members and administrators.
pub(crate) fn tls_listeners(config: &Config) -> Vec<TlsListener> {
    let (listeners, members, clients) = (&config.listeners, &config.tls, config.client_tls());
    let all = [
        ("amqp/ssl", listeners.amqps, true),
        ("https", config.management_tls(), true),
        ("clustering", listeners.peer, false),
        ("admin", listeners.admin, false),
    ];
    let listener = |(protocol, listen, is_for_clients): (&'static str, Listen, bool)| {
        let (certificate, cas) = match clients.filter(|_| is_for_clients) {
            Some(own) => (own.cert.clone(), own.ca_path().map(PathBuf::from)),
            None => (members.cert.clone(), Some(members.ca.clone())),
        };
        Some(TlsListener { protocol, address: listen.address()?, certificate, ca_file: cas, is_for_clients })
    };
    let others =
        config.extra_listeners().filter(|it| it.kind.has_tls).map(|it| (it.kind.shown, Listen::At(it.address), true));
    all.into_iter().chain(others).filter_map(listener).collect()
}

/// Reads a period as RabbitMQ does, and returns it in seconds.
fn period(within: &str, unit: &str) -> Result<i64, Refusal> {
    let within: i64 = within.parse().map_err(|_| Refusal::bad("Invalid expiration value."))?;
    let unit_s = match unit.to_lowercase().as_str() {
        "days" => DAY_S,
        "weeks" => 7 * DAY_S,
        "months" => 365 * DAY_S / 12,
        "years" => 365 * DAY_S,
        _ => return Err(Refusal::bad("Time unit not recognised. Supported units: days, weeks, months, years.")),
    };
    Ok(within.saturating_mul(unit_s))
}

/// Returns the times before `until`, in the form that RabbitMQ writes them in.
fn early(ends: &[i64], until: i64) -> Vec<String> {
    let text = |end: &i64| {
        let padded = utc(u64::try_from(*end).unwrap_or_default().saturating_mul(1000));
        padded.trim_end_matches('Z').replace(" 0", " ")
    };
    ends.iter().filter(|end| **end < until).map(text).collect()
}

/// Describes the listener if one of its certificates ends before `until`.
fn expiring(node: &str, listener: &TlsListener, ends: &CertificateExpiries, until: i64) -> Option<Json> {
    let (own, cas) = (early(&ends.own, until), early(&ends.cas, until));
    let is_expiring = !own.is_empty() || !cas.is_empty();
    is_expiring.then(|| {
        json!({
            "node": node,
            "protocol": listener.protocol,
            "interface": listener.address.ip(),
            "port": listener.address.port(),
            "certfile": listener.certificate,
            "cacertfile": listener.ca_file,
            "certfile_expires_on": own,
            "cacertfile_expires_on": cas,
        })
    })
}

pub(crate) async fn check(
    State(management): Shared,
    caller: Caller,
    Path((within, unit)): Path<(String, String)>,
) -> ApiResult {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let until = i64::try_from(now).unwrap_or(i64::MAX).saturating_add(period(&within, &unit)?);
    let (clients, members) = management.tls.expiries();
    let found = management.tls_listeners.iter().filter_map(|listener| {
        let ends = if listener.is_for_clients { &clients } else { &members };
        expiring(&caller.node_names().of(&management.member), listener, ends, until)
    });
    let found: Vec<Json> = found.collect();
    if found.is_empty() { ok() } else { failed("Certificates expiring", "expired", json!(found)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_are_read_as_in_rabbitmq() {
        let cases = [
            (("2", "days"), Some(172_800)),
            (("1", "Weeks"), Some(604_800)),
            (("12", "months"), Some(31_536_000)),
            (("1", "years"), Some(31_536_000)),
            (("-1", "days"), Some(-86_400)),
            (("1", "hours"), None),
            (("1.5", "days"), None),
            (("", "days"), None),
        ];
        for ((within, unit), expected) in cases {
            assert_eq!(period(within, unit).ok(), expected, "{within} {unit}");
        }
    }

    #[test]
    fn a_listener_is_named_with_those_of_its_certificates_that_end_in_time() {
        let listener = TlsListener {
            protocol: "amqp/ssl",
            address: "127.0.0.1:5671".parse().expect("an address"),
            certificate: "tls.crt".into(),
            ca_file: None,
            is_for_clients: true,
        };
        let ends = CertificateExpiries { own: vec![1_767_236_645, 1_800_000_000], cas: vec![1_900_000_000] };
        assert_eq!(expiring("m", &listener, &ends, 1_767_236_645), None);
        let found = expiring("m", &listener, &ends, 1_767_236_646).expect("one ends before that");
        let expected = json!({
            "node": "m", "protocol": "amqp/ssl", "interface": "127.0.0.1", "port": 5671, "certfile": "tls.crt",
            "cacertfile": null, "certfile_expires_on": ["2026-01-01 3:04:05"], "cacertfile_expires_on": [],
        });
        assert_eq!(found, expected);
    }
}
