//! The HTTP client with which a migration calls the RabbitMQ-style management API of its source or target cluster.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_admin::AdminClient;
use holdfast_server::fatal_error::{ExitKind, Failure};
use http::header::AUTHORIZATION;
use http::{Method, Request};
use percent_encoding::percent_decode_str;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value as Json;
use url::{Position, Url};

use super::formatting::{one_line, shown, text};

/// Time limits for a request, and for one that visits all objects of a cluster.
const SHORT: Duration = Duration::from_secs(60);
pub const LONG: Duration = Duration::from_secs(1800);
const MAX_RESPONSE_BYTES: usize = 512 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Old,
    New,
}

impl Role {
    fn option(self) -> &'static str {
        match self {
            Self::Old => "--from",
            Self::New => "--to",
        }
    }

    fn password_variable(self) -> &'static str {
        match self {
            Self::Old => "HOLDFAST_FROM_PASSWORD",
            Self::New => "HOLDFAST_TO_PASSWORD",
        }
    }

    fn password_advice(self) -> String {
        format!(
            "give the password in {}, with {}-password-file, or in the URL",
            self.password_variable(),
            self.option()
        )
    }
}

/// Where a management API is, and who logs in. `Display` leaves the password out.
pub struct Address {
    pub is_tls: bool,
    /// With brackets around an IPv6 address.
    pub host: String,
    pub port: u16,
    /// The path before `/api`.
    prefix: String,
    pub user: String,
    pub password: Vec<u8>,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}@{}:{}{}", shown(&self.user), self.host, self.port, self.prefix)
    }
}

/// Parses a URL. The error does not quote it.
pub fn url(option: &str, written: &str, schemes: [&str; 2]) -> Result<Url, Failure> {
    let refused = |why: &str| {
        let advice = format!("write {}://USER@HOST:PORT; in a password, write / ? # @ as %2F %3F %23 %40", schemes[0]);
        Failure::new(ExitKind::Config, format!("{option} is no usable URL: {why}"), advice)
    };
    let url = Url::parse(written).map_err(|error| refused(&error.to_string()))?;
    if !schemes.contains(&url.scheme()) || url.host_str().is_none() {
        return Err(refused(&format!("it must begin with {}:// or {}:// and a host", schemes[0], schemes[1])));
    }
    // The rest of a password with such a character would be taken for a host or a path, and be printed.
    if url[Position::BeforePath..].contains('@') { Err(refused("it has an @ after its host")) } else { Ok(url) }
}

impl Address {
    /// `password` counts before the one in the URL.
    pub fn parse(role: Role, written: &str, password: Option<Vec<u8>>) -> Result<Self, Failure> {
        let url = url(role.option(), written, ["http", "https"])?;
        let user = match url.username() {
            "" => "guest".to_owned(),
            user => percent_decode_str(user).decode_utf8_lossy().into_owned(),
        };
        let password = password.or_else(|| url.password().map(|it| percent_decode_str(it).collect()));
        let Some(password) = password.or_else(|| (user == "guest").then(|| b"guest".to_vec())) else {
            let problem = format!("{} has no password for the user {}", role.option(), shown(&user));
            return Err(Failure::new(ExitKind::Config, problem, role.password_advice()));
        };
        let path = url.path().trim_end_matches('/');
        Ok(Self {
            is_tls: url.scheme() == "https",
            host: url.host_str().unwrap_or_default().to_owned(),
            port: url.port_or_known_default().unwrap_or_default(),
            prefix: path.strip_suffix("/api").unwrap_or(path).to_owned(),
            user,
            password,
        })
    }
}

pub struct Cluster {
    role: Role,
    pub address: Address,
    client: AdminClient,
}

/// An answer with any status. A body that is no JSON is null.
pub struct ApiResponse {
    pub status: u16,
    pub body: Json,
}

impl ApiResponse {
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    pub fn reason(&self) -> String {
        match text(&self.body, "reason") {
            "" => format!("status {}", self.status),
            reason => one_line(reason),
        }
    }
}

impl Cluster {
    pub fn new(
        role: Role,
        url: &str,
        password_file: Option<&Path>,
        ca_file: Option<&Path>,
        variables: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, Failure> {
        let option = role.option();
        let password = match password_file {
            Some(file) => {
                let content =
                    std::fs::read_to_string(file).map_err(|error| unreadable(option, "password-file", file, &error))?;
                Some(content.trim_end_matches(['\r', '\n']).to_owned())
            }
            None => variables(role.password_variable()).filter(|password| !password.is_empty()),
        };
        let address = Address::parse(role, url, password.map(String::into_bytes))?;
        let host = address.host.trim_matches(['[', ']']);
        let client = match (address.is_tls, ca_file) {
            (true, _) => AdminClient::of_host(host, address.port, tls(option, ca_file)?),
            (false, None) => AdminClient::without_tls(host, address.port),
            (false, Some(_)) => {
                let problem = format!("{option}-ca is given, but {option} has no TLS");
                return Err(Failure::new(ExitKind::Config, problem, "write https:// and the port for TLS"));
            }
        };
        Ok(Self { role, address, client: client.with_max_response_bytes(MAX_RESPONSE_BYTES) })
    }

    /// Sends a request to `/api/{path}`. Fails only if there is no answer.
    pub async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Json>,
        within: Duration,
    ) -> Result<ApiResponse, Failure> {
        let Address { user, password, prefix, .. } = &self.address;
        let login = STANDARD.encode([user.as_bytes(), b":", password].concat());
        let head = Request::builder().method(method).uri(format!("{prefix}/api/{path}"));
        let head = head.header(AUTHORIZATION, format!("Basic {login}"));
        match self.client.request_raw(head, body.map(Json::to_string).unwrap_or_default().into(), within).await {
            Ok(it) => Ok(ApiResponse { status: it.status, body: serde_json::from_slice(&it.body).unwrap_or_default() }),
            Err(error) => {
                let (option, error) = (self.role.option(), one_line(&error.to_string()));
                let advice = match error.contains("certificate") {
                    true => format!(
                        "name the certificate's CA with {option}-ca, and use a host that the certificate is valid for"
                    ),
                    false => format!("check the scheme, host and port of {option}: it is the management API's address"),
                };
                Err(Failure::new(ExitKind::Unavailable, format!("{}: {error}", self.address), advice))
            }
        }
    }

    pub async fn send(&self, method: Method, path: &str, body: Option<&Json>) -> Result<ApiResponse, Failure> {
        self.request(method, path, body, SHORT).await
    }

    pub async fn get(&self, path: &str) -> Result<Json, Failure> {
        let answer = self.send(Method::GET, path, None).await?;
        self.content(path, answer)
    }

    /// As [`Self::get`], for an answer that may take minutes.
    pub async fn get_all(&self, path: &str) -> Result<Json, Failure> {
        let answer = self.request(Method::GET, path, None, LONG).await?;
        self.content(path, answer)
    }

    /// As [`Self::get`], but `None` if the object does not exist.
    pub async fn find(&self, path: &str) -> Result<Option<Json>, Failure> {
        let answer = self.send(Method::GET, path, None).await?;
        if answer.status == 404 { Ok(None) } else { self.content(path, answer).map(Some) }
    }

    fn content(&self, path: &str, answer: ApiResponse) -> Result<Json, Failure> {
        if answer.is_success() && !answer.body.is_null() { Ok(answer.body) } else { Err(self.refusal(path, &answer)) }
    }

    /// The failure for an answer that cannot be used.
    pub fn refusal(&self, path: &str, answer: &ApiResponse) -> Failure {
        let (option, path) = (self.role.option(), path.split('?').next().unwrap_or_default());
        let problem = format!("{} gave no usable answer to /api/{path}: {}", self.address, answer.reason());
        match answer.status {
            401 | 403 => {
                let advice = format!("name an administrator in {option}, and {}", self.role.password_advice());
                Failure::new(
                    ExitKind::Config,
                    format!("{} refuses the login: {}", self.address, answer.reason()),
                    advice,
                )
            }
            500.. => {
                Failure::new(ExitKind::Temporary, problem, "check the cluster's health, and run the command again")
            }
            _ => {
                Failure::new(ExitKind::Config, problem, format!("check that {option} is the management API's address"))
            }
        }
    }
}

fn unreadable(option: &str, suffix: &str, file: &Path, error: &dyn fmt::Display) -> Failure {
    Failure::new(
        ExitKind::Config,
        format!("cannot use {}: {error}", file.display()),
        format!("check {option}-{suffix}"),
    )
}

fn tls(option: &str, ca_file: Option<&Path>) -> Result<Arc<ClientConfig>, Failure> {
    let mut roots = RootCertStore::empty();
    if let Some(file) = ca_file {
        let certificates =
            CertificateDer::pem_file_iter(file).map_err(|error| unreadable(option, "ca", file, &error))?;
        if roots.add_parsable_certificates(certificates.map_while(Result::ok)).0 == 0 {
            return Err(unreadable(option, "ca", file, &"it has no certificate in PEM"));
        }
    } else {
        roots.add_parsable_certificates(webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned());
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| Failure::new(ExitKind::Internal, format!("no TLS: {error}"), "report it"))?;
    Ok(Arc::new(builder.with_root_certificates(roots).with_no_client_auth()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_a_browser_shows_it() {
        let cases = [
            ("http://rabbit:15672", None, "http://guest@rabbit:15672", "guest"),
            ("https://a%40b:p%2Fw@rabbit/mq/#/queues", None, "https://a@b@rabbit:443/mq", "p/w"),
            ("http://admin:old@[::1]:15672/api/", Some("new"), "http://admin@[::1]:15672", "new"),
        ];
        for (written, given, expected, password) in cases {
            let address = Address::parse(Role::Old, written, given.map(Vec::from)).unwrap();
            assert_eq!((address.to_string().as_str(), &address.password[..]), (expected, password.as_bytes()));
        }
    }

    #[test]
    fn no_error_quotes_a_password() {
        let cases = [
            ("http://admin:12/secret@rabbit", "an @ after its host"),
            ("http://admin:#secret@rabbit", "an @ after its host"),
            ("http://admin:secret/x@rabbit", "invalid port"),
            ("amqp://admin:secret@rabbit", "must begin with http://"),
            ("admin:secret@rabbit:15672", "must begin with http://"),
            ("http://admin@rabbit", "HOLDFAST_TO_PASSWORD"),
        ];
        for (written, expected) in cases {
            let error = Address::parse(Role::New, written, None).err().unwrap().to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{written}: {error}");
        }
    }
}
