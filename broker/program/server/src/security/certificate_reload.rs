//! Reloads TLS certificates when their files change, while the member runs.
//!
//! Kubernetes replaces all files of a mounted Secret in one step, with a symbolic link; other tools write them one by
//! one. So new contents are only used after two looks in a row have found the same contents. New connections use the
//! new certificates, and existing ones keep theirs.
//!
//! The whole TLS configurations are replaced: they remember sessions, and a resumed session would not be checked
//! against the new CAs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rustls::{ClientConfig, ServerConfig};
use tokio::sync::watch;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::clock_and_randomness::utc;
use crate::config::{ClientTls, TlsFiles};
use crate::fatal_error::Failure;
use crate::monitoring::metrics::NodeMetrics;
use crate::security::client_listener_tls::ClientPem;
use crate::security::tls::{CertificateExpiries, Certificates, Pem};

/// How often the files are read. The kubelet needs about a minute to update a Secret, and certificates are renewed
/// months before they expire, so this need not be fast. Reading three small files costs nothing.
pub const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The TLS configurations made from one set of files.
struct Configurations {
    clients: Arc<ServerConfig>,
    management: Arc<ServerConfig>,
    peers: Arc<ServerConfig>,
    admin: Arc<ServerConfig>,
    dialler: Arc<ClientConfig>,
    expires_s: Option<u64>,
    /// When the first certificate in the chain that clients see expires. None if they see the member's.
    client_expires_s: Option<u64>,
    /// Of the certificate that clients see.
    fingerprint: Option<String>,
    /// When the certificates end: first those of the listeners for clients, then those of the other listeners.
    ends: (CertificateExpiries, CertificateExpiries),
}

impl Configurations {
    /// `clients` are the files of the listeners for clients, if these listeners have files of their own.
    fn of(certificates: &Certificates, clients: Option<(&ClientTls, &ClientPem)>) -> Result<Self, Failure> {
        let (amqp, management, client_ends) = match clients {
            Some((files, pem)) => (pem.amqp_server(files)?, pem.http_server(files)?, pem.expiries(files)?),
            None => (certificates.server_for_clients()?, certificates.server_for_clients()?, certificates.expiries()),
        };
        let first_end = client_ends.own.iter().min().filter(|_| clients.is_some());
        Ok(Self {
            clients: amqp,
            management,
            fingerprint: clients.map_or_else(|| certificates.fingerprint(), |(files, pem)| pem.fingerprint(files)),
            client_expires_s: first_end.and_then(|end| u64::try_from(*end).ok()),
            ends: (client_ends, certificates.expiries()),
            peers: certificates.server_for_members(None)?,
            admin: certificates.server_for_members(Some(b"http/1.1"))?,
            dialler: certificates.client()?,
            expires_s: certificates.expires_s(),
        })
    }

    fn validity(&self) -> String {
        let of_clients = self.client_expires_s.map(|it| format!("; that for clients is {}", valid_until(Some(it))));
        valid_until(self.expires_s) + &of_clients.unwrap_or_default()
    }
}

fn valid_until(seconds: Option<u64>) -> String {
    format!("valid until {}", seconds.map_or("an unknown time".into(), |it| utc(it.saturating_mul(1000))))
}

/// The present TLS configurations. Read them again for each connection.
#[derive(Clone)]
pub struct CurrentTls(watch::Receiver<Arc<Configurations>>);

impl CurrentTls {
    /// Configurations that never change.
    #[cfg(test)]
    pub(crate) fn fixed(certificates: &Certificates) -> Result<Self, Failure> {
        Ok(Self(watch::channel(Arc::new(Configurations::of(certificates, None)?)).1))
    }

    /// When the certificates end: first those of the listeners for clients, then those of the other listeners.
    pub fn expiries(&self) -> (CertificateExpiries, CertificateExpiries) {
        self.0.borrow().ends.clone()
    }

    /// For connections from AMQP clients.
    pub fn from_client(&self) -> TlsAcceptor {
        self.0.borrow().clients.clone().into()
    }

    /// For connections to the management API.
    pub fn from_browser(&self) -> TlsAcceptor {
        self.0.borrow().management.clone().into()
    }

    /// For links dialled by other members.
    pub fn from_peer(&self) -> TlsAcceptor {
        self.0.borrow().peers.clone().into()
    }

    /// For connections to the admin API.
    pub fn from_administrator(&self) -> TlsAcceptor {
        self.0.borrow().admin.clone().into()
    }

    /// For links dialled by this member.
    pub fn to_peer(&self) -> TlsConnector {
        self.0.borrow().dialler.clone().into()
    }
}

/// The certificate files of a member, and those of its listeners for clients.
#[derive(Clone)]
struct Files {
    members: TlsFiles,
    clients: Option<ClientTls>,
}

/// The contents of the files at one time.
#[derive(PartialEq)]
struct FileContents {
    members: Pem,
    clients: Option<ClientPem>,
}

type Found = Result<FileContents, Failure>;

impl Files {
    fn read(&self) -> Found {
        Ok(FileContents {
            members: Pem::read(&self.members)?,
            clients: self.clients.as_ref().map(ClientPem::read).transpose()?,
        })
    }

    fn parse(&self, contents: &FileContents) -> Result<(Certificates, Configurations), Failure> {
        let certificates = Certificates::parse(&self.members, &contents.members)?;
        let configurations = Configurations::of(&certificates, self.clients.as_ref().zip(contents.clients.as_ref()))?;
        Ok((certificates, configurations))
    }
}

pub(crate) struct Renewal {
    files: Files,
    /// The last files that were used or rejected.
    judged: Found,
    /// The contents that the last look has found, if they differ from `judged`.
    seen: Option<Found>,
    current: watch::Sender<Arc<Configurations>>,
}

impl Renewal {
    /// Loads the files. To use files that replace them later, call [`Renewal::watch`].
    pub fn begin(members: &TlsFiles, clients: Option<&ClientTls>) -> Result<(CurrentTls, Self), Failure> {
        let files = Files { members: members.clone(), clients: clients.cloned() };
        let found = files.read()?;
        let (_, configurations) = files.parse(&found)?;
        let (current, receiver) = watch::channel(Arc::new(configurations));
        Ok((CurrentTls(receiver), Self { files, judged: Ok(found), seen: None, current }))
    }

    /// Watches the files for ever, and updates the metrics of the certificates' expiry.
    pub async fn watch(mut self, metrics: Arc<NodeMetrics>) {
        loop {
            let current = self.current.borrow().clone();
            metrics.certificate_expires_s.store(current.expires_s.unwrap_or(0), Ordering::Relaxed);
            metrics.client_certificate_expires_s.store(current.client_expires_s.unwrap_or(0), Ordering::Relaxed);
            metrics.served_certificate.send_replace(current.fingerprint.clone());
            tokio::time::sleep(POLL_INTERVAL).await;
            let files = self.files.clone();
            let Ok(found) = tokio::task::spawn_blocking(move || files.read()).await else { return };
            self.consider(found);
        }
    }

    /// Uses or rejects new files once two looks in a row have found the same contents. Contents are judged only once,
    /// so each change is logged once.
    fn consider(&mut self, found: Found) {
        if found == self.judged {
            self.seen = None;
            return;
        }
        if self.seen.as_ref() != Some(&found) {
            self.seen = Some(found);
            return;
        }
        self.seen = None;
        match found.as_ref().map_err(Failure::clone).and_then(|found| self.fitting(found)) {
            Ok(new) => {
                tracing::info!("new connections use the new certificate, {}", new.validity());
                self.current.send_replace(Arc::new(new));
            }
            Err(Failure { problem, remedy, .. }) => tracing::warn!(
                "the certificate files have changed and are not used: {problem}. The earlier {}, stays in use. What \
                 to do: {remedy}",
                self.unrenewed()
            ),
        }
        self.judged = found;
    }

    /// Describes the served certificate whose new files are at fault.
    fn unrenewed(&self) -> String {
        let members = Certificates::load(&self.files.members).and_then(|it| it.check().and(it.client()));
        let current = self.current.borrow();
        match self.files.clients.is_some() && members.is_ok() {
            true => format!("certificate for clients, {}", valid_until(current.client_expires_s)),
            false => format!("certificate, {}", valid_until(current.expires_s)),
        }
    }

    fn fitting(&self, found: &FileContents) -> Result<Configurations, Failure> {
        let (certificates, configurations) = self.files.parse(found)?;
        certificates.check()?;
        Ok(configurations)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::local_ca::LocalCa;

    /// Looks at the files this many times, and returns whether the configuration has changed.
    fn takes_up(renewal: &mut Renewal, looks: usize) -> bool {
        let before = renewal.current.borrow().clone();
        for _ in 0..looks {
            renewal.consider(renewal.files.read());
        }
        let after = renewal.current.borrow().clone();
        !Arc::ptr_eq(&before, &after)
    }

    #[test]
    fn changed_certificates_are_used_once_complete_and_matching() {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(dir.path()).unwrap();
        let files = ca.issue("m", &["localhost"]).unwrap();
        let (_, mut renewal) = Renewal::begin(&files, None).unwrap();
        assert!(!takes_up(&mut renewal, 3), "nothing has changed");

        let old_key = std::fs::read(&files.key).unwrap();
        ca.issue("m", &["localhost"]).unwrap();
        assert!(!takes_up(&mut renewal, 1), "they may still be being written");
        assert!(takes_up(&mut renewal, 1));

        let new_key = std::fs::read(&files.key).unwrap();
        std::fs::write(&files.key, old_key).unwrap();
        assert!(!takes_up(&mut renewal, 3), "the key is of another certificate");
        std::fs::remove_file(&files.key).unwrap();
        assert!(!takes_up(&mut renewal, 3), "a file is missing");
        std::fs::write(&files.key, new_key).unwrap();
        assert!(takes_up(&mut renewal, 2), "mended");
    }

    #[test]
    fn the_expiry_of_the_certificate_for_clients_is_known() {
        let dir = tempfile::tempdir().unwrap();
        let members = LocalCa::load_or_create(dir.path()).unwrap().issue("m", &["localhost"]).unwrap();
        let (mut params, key) = (rcgen::CertificateParams::default(), rcgen::KeyPair::generate().unwrap());
        params.not_after = rcgen::date_time_ymd(2030, 1, 1);
        let clients = ClientTls::new(dir.path().join("own.crt"), dir.path().join("own.key"));
        std::fs::write(&clients.cert, params.self_signed(&key).unwrap().pem()).unwrap();
        std::fs::write(&clients.key, key.serialize_pem()).unwrap();
        let expiry = |clients| Renewal::begin(&members, clients).unwrap().1.current.borrow().client_expires_s;
        assert_eq!(expiry(Some(&clients)), Some(1_893_456_000));
        assert_eq!(expiry(None), None);

        let (_, renewal) = Renewal::begin(&members, Some(&clients)).unwrap();
        for (key, expected) in [(&clients.key, "for clients, valid until 2030"), (&members.key, "valid until 4096")] {
            std::fs::write(key, "broken").unwrap();
            assert!(renewal.unrenewed().contains(expected), "{}", renewal.unrenewed());
        }
    }

    #[test]
    fn an_empty_file_of_client_cas_counts_as_absent_unless_logins_need_it() {
        let dir = tempfile::tempdir().unwrap();
        let members = LocalCa::load_or_create(dir.path()).unwrap().issue("m", &["localhost"]).unwrap();
        let ca = dir.path().join("clients.crt");
        let clients = ClientTls { ca: Some(ca.clone()), ..ClientTls::new(members.cert.clone(), members.key.clone()) };
        let required = ClientTls { login: Some(crate::config::CertificateLogin::Required), ..clients.clone() };
        for empty in ["", "\n", "\u{feff} \r\n"] {
            std::fs::write(&ca, empty).unwrap();
            assert!(Renewal::begin(&members, Some(&required)).is_err());
            let (current, mut renewal) = Renewal::begin(&members, Some(&clients)).unwrap();
            std::fs::copy(&members.ca, &ca).unwrap();
            assert!(takes_up(&mut renewal, 2));
            assert_eq!(current.expiries().0.cas.len(), 1);
        }
    }

    #[test]
    fn a_certificate_of_an_unknown_authority_is_not_used() {
        let dir = tempfile::tempdir().unwrap();
        let files = LocalCa::load_or_create(&dir.path().join("old")).unwrap().issue("m", &["localhost"]).unwrap();
        let new = LocalCa::load_or_create(&dir.path().join("new")).unwrap().issue("m", &["localhost"]).unwrap();
        let (_, mut renewal) = Renewal::begin(&files, None).unwrap();
        std::fs::copy(&new.cert, &files.cert).unwrap();
        std::fs::copy(&new.key, &files.key).unwrap();
        assert!(!takes_up(&mut renewal, 3));
        let bundle = [std::fs::read(&files.ca).unwrap(), std::fs::read(&new.ca).unwrap()].concat();
        std::fs::write(&files.ca, bundle).unwrap();
        assert!(takes_up(&mut renewal, 2));
    }
}
