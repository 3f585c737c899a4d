//! Reads the Secret `NAME-ca`: whether the operator can sign with it, and when its CAs expire.
//!
//! `tls.crt` and `tls.key` hold the cluster's private CA. If they hold an external CA instead, that one signs the
//! private CA, which is then in `members.crt` and `members.key`.

use std::time::Duration;

use jiff::{Timestamp, tz::TimeZone};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::{ObservedCluster, SecretFacts, client_tls::file};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Names, RENEW_CA_ANNOTATION, Reason},
    certificates::{
        self, KeyedCertificate,
        external_ca::{ExternalCa, Refusal, Validity},
        load_as_broker::ascii,
    },
    cluster_view::validate::certificate_names,
    reconciler::{blocked_reason::Blocker, elapsed},
    secrets::text,
};

pub const MEMBERS_CERTIFICATE: &str = "members.crt";
pub const MEMBERS_KEY: &str = "members.key";
/// Time to get a new `ca.crt` to every client.
const WARN_BEFORE: Duration = Duration::from_secs(180 * 24 * 3600);
/// On the Secrets that cert-manager writes.
const CERT_MANAGER_ANNOTATION: &str = "cert-manager.io/certificate-name";
const HIBERNATE: &str = "set hibernate: true, wait until no broker runs";

#[derive(Clone, Debug, Default)]
pub struct CaFacts {
    pub external: Option<Result<ExternalCa, Refusal>>,
    /// Of the private CA, and of an external one that signs it.
    pub expiries: Vec<Expiry>,
    /// Does [`RENEW_CA_ANNOTATION`] name the day on which the private CA expires?
    pub is_to_be_renewed: bool,
    /// The members' certificate has expired, and the operator cannot issue another.
    pub expired_leaf: Option<Blocker>,
}

#[derive(Clone, Debug)]
pub struct Expiry {
    pub at: Timestamp,
    pub stage: Stage,
    /// Names the CA.
    what: String,
    remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Valid,
    Expiring,
    Expired,
}

impl Stage {
    fn of(expiry: Timestamp, warn_before: Duration, now: Timestamp) -> Self {
        if expiry < now {
            Self::Expired
        } else if elapsed(now, expiry) < warn_before {
            Self::Expiring
        } else {
            Self::Valid
        }
    }
}

impl Expiry {
    /// Says which CA expires, and when.
    pub fn fact(&self) -> String {
        let verb = if self.stage == Stage::Expired { "expired" } else { "expires" };
        format!("{} {verb} at {}", self.what, self.at)
    }

    pub fn message(&self) -> String {
        format!("{}, and from then on clients that trust it cannot connect with TLS. {}", self.fact(), self.remedy)
    }
}

impl CaFacts {
    pub fn usable_external(&self) -> Option<&ExternalCa> {
        self.external.as_ref()?.as_ref().ok()
    }

    pub fn refusal(&self) -> Option<&Refusal> {
        self.external.as_ref()?.as_ref().err()
    }

    /// The first CA to expire among those that have expired, or will soon.
    pub fn due(&self) -> Option<&Expiry> {
        self.expiries.iter().filter(|it| it.stage != Stage::Valid).min_by_key(|it| it.at)
    }

    pub fn expired(&self) -> Option<&Expiry> {
        self.due().filter(|it| it.stage == Stage::Expired)
    }
}

/// The Secret `NAME-ca`, and what it holds. It is parsed once, because a pass needs the result many times.
#[derive(Clone, Debug)]
pub struct CaSecret {
    secret: Secret,
    is_external: bool,
    usable_ca: Option<KeyedCertificate>,
}

impl CaSecret {
    /// `ca_name` is the name of the cluster's private CA.
    pub fn parse(secret: Secret, ca_name: &str) -> Self {
        let is_external = holds_external_ca(&secret, ca_name);
        let (certificate, key) = if is_external { (MEMBERS_CERTIFICATE, MEMBERS_KEY) } else { ("tls.crt", "tls.key") };
        let usable_ca = text(&secret, certificate)
            .zip(text(&secret, key))
            .map(|(certificate, key)| KeyedCertificate { certificate, key })
            .filter(|ca| certificates::is_private_ca(&ca.certificate, ca_name) && ca.is_usable());
        Self { secret, is_external, usable_ca }
    }

    pub fn secret(&self) -> &Secret {
        &self.secret
    }
}

/// Is `tls.crt` meant to be an external CA? Yes if it holds a certificate other than this cluster's private CA, or if the
/// private CA has moved to `members.crt` and `members.key`.
fn holds_external_ca(secret: &Secret, ca_name: &str) -> bool {
    let certificate = String::from_utf8(ascii(file(secret, "tls.crt").unwrap_or_default())).unwrap_or_default();
    !certificates::is_private_ca(&certificate, ca_name)
        && (certificates::fingerprint(&certificate).is_some() || file(secret, MEMBERS_KEY).is_some())
}

impl SecretFacts {
    pub fn ca_secret(&self) -> Option<&Secret> {
        self.ca.as_ref().map(CaSecret::secret)
    }

    /// The private CA, if it can sign.
    pub fn usable_ca(&self) -> Option<KeyedCertificate> {
        self.ca.as_ref()?.usable_ca.clone()
    }

    /// The CA's Secret, if its `tls.crt` is meant to be an external CA.
    pub fn external_ca_secret(&self) -> Option<&Secret> {
        self.ca.as_ref().filter(|it| it.is_external).map(CaSecret::secret)
    }

    /// The CA that the members trust.
    pub fn trusted_ca(&self) -> Option<String> {
        text(self.tls.as_ref()?, "ca.crt")
    }

    /// The members' certificate, with its chain.
    pub fn leaf(&self) -> Option<KeyedCertificate> {
        let secret = self.tls.as_ref()?;
        Some(KeyedCertificate { certificate: text(secret, "tls.crt")?, key: text(secret, "tls.key")? })
    }
}

impl ObservedCluster {
    /// Why the operator cannot sign certificates that running brokers trust; None if it can. The CA must not be
    /// replaced while there is any pod: brokers would get the new files at different times, and refuse each other until
    /// all have them.
    pub fn ca_lost(&self) -> Option<&'static str> {
        if self.members.values().all(|m| m.pod.is_none()) {
            return None;
        }
        let secrets = &self.secrets;
        let is_other = |ca: &str| secrets.trusted_ca().is_some_and(|it| !certificates::is_same_ca(&it, ca));
        match secrets.usable_ca() {
            Some(found) => is_other(&found.certificate).then_some("holds a different CA"),
            None if secrets.ca.is_none() => Some("is missing"),
            None if secrets.external_ca_secret().is_some() => Some("holds an external CA in place of the private one"),
            None => Some("does not hold a certificate and its key"),
        }
    }

    /// Is there no private CA to sign with, and may none be created? A new one cuts off the clients of the former one,
    /// which nobody has asked for by supplying an external CA that is refused.
    pub fn lacks_ca(&self) -> bool {
        self.ca_lost().is_some() || (self.ca.refusal().is_some() && self.secrets.usable_ca().is_none())
    }

    /// Do changes have to wait for a CA? Hibernated members may still start with the certificate that they have.
    pub fn waits_for_ca(&self) -> bool {
        let is_asleep = self.members.values().any(|m| m.stateful_set.as_ref().is_some_and(|set| set.replicas == 0));
        let may_wake = is_asleep && self.secrets.tls.is_some() && !self.client_tls.is_own_unusable;
        self.lacks_ca() && !(may_wake && self.ca.refusal().is_some())
    }

    /// The external CA and its issuers, in PEM; empty without one. If it is refused, the chain that brokers present
    /// after their certificate, which they keep.
    pub fn external_chain(&self) -> String {
        match &self.ca.external {
            None => String::new(),
            Some(Ok(external)) => external.intermediates() + &external.root(),
            Some(Err(_)) => {
                let served = self.secrets.leaf().map(|leaf| certificates::certificates_in(&leaf.certificate));
                served.into_iter().flatten().skip(1).collect()
            }
        }
    }

    /// What is wrong with the CAs and the members' certificate.
    pub fn ca_blockers(&self, names: &Names) -> Vec<Blocker> {
        let expired = self.ca.expired().map(|it| Blocker { reason: Reason::CertificateExpired, message: it.message() });
        let unusable = self.refused_ca(names).or_else(|| self.lost_ca(names));
        self.ca.expired_leaf.clone().into_iter().chain(expired).chain(unusable).collect()
    }

    fn refused_ca(&self, names: &Names) -> Option<Blocker> {
        let message = format!(
            "the CA in Secret {} cannot be used: {}. Brokers keep their certificate. Correct the Secret, or put it back \
             from a backup. Or, for a new private CA, {HIBERNATE}, delete the Secret, and set it to false again. \
             listeners.clientTLS serves clients a certificate of any CA (docs/tls.md)",
            names.ca_secret(),
            self.ca.refusal()?,
        );
        Some(Blocker { reason: Reason::CertificateUnusable, message })
    }

    fn lost_ca(&self, names: &Names) -> Option<Blocker> {
        let why = self.ca_lost()?;
        let then = match (self.secrets.usable_ca(), &self.ca.external) {
            (Some(_), _) => "the CA in the Secret is used",
            (None, Some(_)) => "the external CA signs a new private CA",
            (None, None) => "a new CA is created",
        };
        let message = format!(
            "Secret {} {why}, and running brokers trust the former CA: put the Secret back from a backup, or \
             {HIBERNATE}, and set it to false again; then {then}, and clients of the former one need the new ca.crt",
            names.ca_secret()
        );
        Some(Blocker { reason: Reason::CertificatesInvalid, message })
    }
}

pub(super) fn read(mqc: &MessageQueueCluster, observed: &ObservedCluster, now: Timestamp) -> CaFacts {
    let (names, secrets) = (mqc.names(), &observed.secrets);
    let external = secrets.external_ca_secret().map(|secret| {
        let entry = |key| file(secret, key).unwrap_or_default();
        let ca = ExternalCa::load(entry("tls.crt"), entry("tls.key"), file(secret, "ca.crt"), now)?;
        ca.try_out(&secrets.ca_name, &certificate_names(&names, &mqc.spec.listeners), now).map(|()| ca)
    });
    let private = secrets.usable_ca().filter(|_| observed.ca_lost().is_none()).map(|ca| ca.certificate);
    let can_sign = private.is_some();
    let stays = !can_sign && (observed.ca_lost().is_some() || matches!(external, Some(Err(_))));
    let ends =
        private.or_else(|| secrets.trusted_ca().filter(|_| stays)).and_then(|it| certificates::first_expiry(&it));
    let of_private = ends.map(|at| Expiry {
        at,
        stage: Stage::of(at, WARN_BEFORE, now),
        what: format!("the private CA in Secret {}", names.ca_secret()),
        remedy: obstacle(mqc, can_sign).unwrap_or_else(|| renewal_advice(&names, at)),
    });
    let of_external = external.as_ref().filter(|_| can_sign).and_then(|it| external_expiry(it, secrets, &names, now));
    let is_named = |at| mqc.annotations().get(RENEW_CA_ANNOTATION) == Some(&day(at));
    CaFacts {
        is_to_be_renewed: can_sign && ends.is_some_and(|at| is_named(at) && certificates::renewal_extends(at, now)),
        expiries: of_private.into_iter().chain(of_external).collect(),
        expired_leaf: obstacle(mqc, !stays).and_then(|obstacle| expired_leaf(mqc, secrets, &obstacle, now)),
        external,
    }
}

/// What to do if the operator cannot renew anything.
fn obstacle(mqc: &MessageQueueCluster, can_sign: bool) -> Option<String> {
    if mqc.spec.paused {
        return Some("The operator renews nothing while spec.paused is true: set it to false".into());
    }
    (!can_sign).then(|| {
        format!(
            "The operator renews nothing without the private CA's key: put Secret {} back from a backup. Or, for a \
             new private CA, {HIBERNATE}, delete the Secret if it exists, and set it to false again",
            mqc.names().ca_secret()
        )
    })
}

fn renewal_advice(Names { namespace, cluster }: &Names, expiry: Timestamp) -> String {
    format!(
        "Renew it with `kubectl annotate --overwrite -n {namespace} mqc {cluster} {RENEW_CA_ANNOTATION}={}`, which \
         keeps its key and restarts nothing. Then give the new ca.crt of the connection Secret to every client: the \
         former one works only until that time",
        day(expiry)
    )
}

fn external_expiry(
    external: &Result<ExternalCa, Refusal>,
    secrets: &SecretFacts,
    names: &Names,
    now: Timestamp,
) -> Option<Expiry> {
    let (subject, at, lifetime) = match external {
        Ok(ExternalCa { validity: Validity { subject, from, until }, .. }) => (subject, *until, elapsed(*from, *until)),
        Err(Refusal::Expired { subject, at }) => (subject, *at, Duration::ZERO),
        Err(_) => return None,
    };
    // cert-manager renews a certificate when a third of its lifetime is left.
    let is_managed = secrets.ca_secret()?.annotations().contains_key(CERT_MANAGER_ANNOTATION);
    let warn_before = if is_managed { WARN_BEFORE.min(lifetime / 4) } else { WARN_BEFORE };
    Some(Expiry {
        at,
        stage: Stage::of(at, warn_before, now),
        what: format!("the CA \"{subject}\" in Secret {}", names.ca_secret()),
        remedy: format!(
            "Put the renewed CA into the Secret, and keep the entries {MEMBERS_CERTIFICATE} and {MEMBERS_KEY}; \
             nothing restarts (\"Use your company's CA\" in docs/tls.md)"
        ),
    })
}

fn expired_leaf(mqc: &MessageQueueCluster, secrets: &SecretFacts, remedy: &str, now: Timestamp) -> Option<Blocker> {
    let chain = certificates::certificates_in(&secrets.leaf()?.certificate);
    let at = certificates::first_expiry(chain.first()?).filter(|at| *at < now && !mqc.spec.hibernate)?;
    let message = format!(
        "the members' certificate in Secret {} expired at {at}, so members and the operator reject new connections. \
         {remedy}",
        mqc.names().tls_secret()
    );
    Some(Blocker { reason: Reason::CertificateExpired, message })
}

fn day(time: Timestamp) -> String {
    time.to_zoned(TimeZone::UTC).date().to_string()
}
