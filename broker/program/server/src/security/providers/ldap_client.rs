//! Performs the binds and searches of one login on one LDAP server.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::FutureExt;
use futures::future::try_join_all;
use holdfast_access::excerpt;
use holdfast_admin::authentication_config::{Ldap as Settings, LdapSearch, USERNAME};
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, Scope, SearchEntry, StdStream, dn_escape, ldap_escape};
use tokio::task::JoinSet;
use url::Url;

use super::ldap_bind_name::{BindName, domain_root};
use super::{TimedOut, ldap_response_limit, secret_files};

/// For all responses to one login. That is enough for about 10,000 groups.
const MAX_RESPONSE_BYTES: u64 = 2 << 20;
/// For how many groups of one user the parents are looked up, and for how many at a time.
const MAX_NESTED_GROUPS: usize = 2000;
const GROUPS_AT_A_TIME: usize = 16;
const REFERRAL: u32 = 10;
const NO_SUCH_OBJECT: u32 = 32;
const INVALID_CREDENTIALS: u32 = 49;
/// `timeLimitExceeded`, `busy`, `unavailable` and `other`.
const SERVER_FAILURES: [u32; 4] = [3, 51, 52, 80];
const MEMBER_OF: &str = "memberOf";
const PRINCIPAL_NAME: &str = "userPrincipalName";
const ACCOUNT_NAME: &str = "sAMAccountName";
const LOGON_NAME: &str = "msDS-PrincipalName";
/// Asks for no attribute (RFC 4511).
const NO_ATTRIBUTES: &str = "1.1";
const ANY_ENTRY: &str = "(objectClass=*)";

pub(super) enum Failure {
    /// Another server may do better.
    Unavailable(Outage),
    /// Every server would say the same.
    Refused(Rejection),
}

#[derive(Debug, thiserror::Error)]
pub enum Outage {
    #[error("the server has closed the connection, or does not speak LDAP")]
    Closed,
    #[error("its response is malformed")]
    Malformed,
    #[error("it has sent more than {} MiB for one login: narrow the LDAP searches", MAX_RESPONSE_BYTES >> 20)]
    TooLarge,
    #[error("{}", quoted(.0))]
    Request(Box<LdapError>),
    #[error("cannot search {base:?}: {}", quoted(.error))]
    Search { base: String, error: Box<LdapError> },
    #[error(transparent)]
    TimedOut(#[from] TimedOut),
}

impl Outage {
    /// False for a result that concerns the user. Some servers have codes of their own for a locked or unknown account.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Request(error) | Self::Search { error, .. } => match &**error {
                LdapError::LdapResult { result } => SERVER_FAILURES.contains(&result.rc),
                _ => true,
            },
            Self::TooLarge => false,
            Self::Closed | Self::Malformed | Self::TimedOut(_) => true,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    /// Of the account with which the member searches.
    #[error(transparent)]
    Reader(Box<Rejection>),
    #[error(transparent)]
    File(secret_files::FileError),
    #[error("the directory rejects the credentials of {dn:?}{said}")]
    Credentials { dn: String, said: String },
    #[error("{dn:?} has no readable attribute {attribute} with this name")]
    NoName { dn: String, attribute: String },
    #[error("{count} entries below {base} have this {attribute}")]
    NotOneEntry { count: usize, base: String, attribute: String },
    #[error("the account {name:?} is not below {base}")]
    OutsideBase { name: String, base: String },
    #[error("the user is in more than {MAX_NESTED_GROUPS} groups: lower nestedGroupDepth, or narrow groupSearch")]
    TooManyGroups,
}

/// The error may contain text from the server.
fn quoted(error: &LdapError) -> String {
    excerpt(&error.to_string().into())
}

impl From<secret_files::FileError> for Failure {
    fn from(error: secret_files::FileError) -> Self {
        Self::Refused(Rejection::File(error))
    }
}

impl From<LdapError> for Failure {
    fn from(error: LdapError) -> Self {
        Self::Unavailable(match error {
            LdapError::ResultRecv { .. } | LdapError::OpSend { .. } | LdapError::EndOfStream => Outage::Closed,
            error => Outage::Request(error.into()),
        })
    }
}

/// A user as the directory has it.
pub(super) struct Account {
    pub name: String,
    pub groups: Vec<String>,
}

pub(super) struct Server<'a> {
    settings: &'a Settings,
    ldap: Ldap,
    is_cut: Arc<AtomicBool>,
    /// Dropping it closes the connection.
    _driver: JoinSet<Result<(), LdapError>>,
}

/// `ldap3` panics on some malformed responses.
pub(super) async fn guarded<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    AssertUnwindSafe(work).catch_unwind().await.map_err(|_| Failure::Unavailable(Outage::Malformed))?
}

/// To `ldap3`, a response that was cut looks like a closed connection.
fn explained(failure: Failure, is_cut: &AtomicBool) -> Failure {
    if is_cut.load(Ordering::Acquire) { Failure::Unavailable(Outage::TooLarge) } else { failure }
}

fn values_of(entries: &[SearchEntry], attribute: &str) -> Vec<String> {
    let all = entries.iter().flat_map(|entry| &entry.attrs);
    all.filter(|(key, _)| key.eq_ignore_ascii_case(attribute)).flat_map(|(_, values)| values.clone()).collect()
}

fn only_entry(found: Vec<String>, search: &LdapSearch) -> Result<String, Failure> {
    <[String; 1]>::try_from(found).map(|[only]| only).map_err(|all| {
        let LdapSearch { base, attribute } = search.clone();
        Failure::Refused(Rejection::NotOneEntry { count: all.len(), base, attribute })
    })
}

impl<'a> Server<'a> {
    /// Returns once the server has responded to a request.
    pub async fn connect(settings: &'a Settings, url: &str) -> Result<Self, Failure> {
        let is_cut = Arc::default();
        Self::open(settings, url, Arc::clone(&is_cut)).await.map_err(|failure| explained(failure, &is_cut))
    }

    async fn open(settings: &'a Settings, url: &str, is_cut: Arc<AtomicBool>) -> Result<Self, Failure> {
        let tls = secret_files::tls(settings.ca_file.as_deref())?;
        let options = LdapConnSettings::new().set_config(tls).set_starttls(!settings.insecure);
        let address = Url::parse(url).map_err(LdapError::from)?;
        let port = address.port().unwrap_or(if address.scheme() == "ldaps" { 636 } else { 389 });
        let host = address.host_str().filter(|host| !host.is_empty()).unwrap_or("localhost");
        let (socket, relay) = ldap_response_limit::connect(host, port, MAX_RESPONSE_BYTES, is_cut.clone())
            .await
            .map_err(LdapError::from)?;
        let mut driver = JoinSet::new();
        driver.spawn(relay.map(Ok));
        let (connection, ldap) =
            LdapConnAsync::with_settings(options.set_std_stream(StdStream::Tcp(socket)), url).await?;
        driver.spawn(connection.drive());
        let mut server = Self { settings, ldap, is_cut, _driver: driver };
        if !server.bind_as_reader().await? {
            server.ldap.search("", Scope::Base, ANY_ENTRY, [NO_ATTRIBUTES]).await?;
        }
        Ok(server)
    }

    /// Returns false if there is no such account.
    async fn bind_as_reader(&mut self) -> Result<bool, Failure> {
        let (Some(name), Some(password)) = (&self.settings.bind_username_file, &self.settings.bind_password_file)
        else {
            return Ok(false);
        };
        let [name, password] = [name, password].map(|path| secret_files::line(path));
        match self.bind(&name?, &password?).await {
            Err(Failure::Refused(why)) => Err(Failure::Refused(Rejection::Reader(why.into()))),
            other => other.map(|()| true),
        }
    }

    async fn bind(&mut self, dn: &str, password: &str) -> Result<(), Failure> {
        let result = self.ldap.simple_bind(dn, password).await?;
        if result.rc == INVALID_CREDENTIALS {
            // Active Directory says here whether the account is locked or expired.
            let said =
                if result.text.is_empty() { String::new() } else { format!(": {}", excerpt(&result.text.into())) };
            return Err(Failure::Refused(Rejection::Credentials { dn: dn.to_owned(), said }));
        }
        Ok(result.success().map(drop)?)
    }

    /// `password` must not be empty: servers take that for an anonymous bind, and report success.
    pub async fn log_in(&mut self, name: &str, password: &str) -> Result<Account, Failure> {
        self.account(name, password).await.map_err(|failure| explained(failure, &self.is_cut))
    }

    async fn account(&mut self, name: &str, password: &str) -> Result<Account, Failure> {
        let settings = self.settings;
        let bind_name = settings.user_bind_pattern.as_ref().map(|it| BindName::new(it, name.trim()));
        let dn = match bind_name.as_ref().zip(settings.user_search.as_ref()) {
            Some((bind_name, search)) => {
                self.bind(&bind_name.whole, password).await?;
                self.bind_as_reader().await?;
                self.dn_of_bound(bind_name, &search.base).await?
            }
            None => self.dn_of(name).await?,
        };
        // Also after a bind by name, so that no entry which the search cannot see can pass for another one.
        self.bind(&dn, password).await?;
        self.bind_as_reader().await?;
        let attribute = settings.name_attribute();
        let entry = self.search(&dn, Scope::Base, ANY_ENTRY, &[attribute, MEMBER_OF]).await?;
        // Directories ignore case and some spaces, so the client's spelling would give one account many names.
        let spellings = bind_name.as_ref().map_or([name; 2], |it| [it.account.as_str(), it.whole.as_str()]);
        let is_meant = |value: &String| spellings.iter().any(|it| it.trim().to_lowercase() == value.to_lowercase());
        let mut names = values_of(&entry, attribute);
        let spelled =
            if bind_name.is_some() && names.len() == 1 { names.pop() } else { names.into_iter().find(is_meant) };
        let unreadable = || Failure::Refused(Rejection::NoName { dn: dn.clone(), attribute: attribute.to_owned() });
        let name = spelled.ok_or_else(unreadable)?;
        // The entry was found by another attribute, and two accounts must not share one name.
        if bind_name.is_some() {
            self.dn_of(&name).await?;
        }
        let groups = match &settings.group_search {
            Some(search) => self.find(search, &[if search.lists_names() { name.clone() } else { dn }]).await?,
            None => values_of(&entry, MEMBER_OF),
        };
        Ok(Account { name, groups: self.with_ancestors(groups).await? })
    }

    /// Adds the groups that contain these, level by level. Groups may form a circle.
    async fn with_ancestors(&self, mut groups: Vec<String>) -> Result<Vec<String>, Failure> {
        let (mut seen, mut visited) = (BTreeSet::from_iter(groups.clone()), 0);
        for _ in 0..self.settings.nested_group_depth {
            if groups.len() > MAX_NESTED_GROUPS {
                return Err(Failure::Refused(Rejection::TooManyGroups));
            }
            let level = groups[visited..].to_vec();
            visited = groups.len();
            for some in level.chunks(GROUPS_AT_A_TIME) {
                let parents = match &self.settings.group_search {
                    Some(search) => self.find(search, some).await?,
                    None => {
                        try_join_all(Vec::from_iter(some.iter().map(|group| self.parents_of(group)))).await?.concat()
                    }
                };
                groups.extend(parents.into_iter().filter(|parent| seen.insert(parent.clone())));
            }
        }
        Ok(groups)
    }

    /// A group that is hidden, or in another domain, has none.
    async fn parents_of(&self, group: &str) -> Result<Vec<String>, Failure> {
        let found = self.ldap.clone().search(group, Scope::Base, ANY_ENTRY, vec![MEMBER_OF.to_owned()]).await?;
        if [REFERRAL, NO_SUCH_OBJECT].contains(&found.1.rc) {
            return Ok(Vec::new());
        }
        let (entries, _) = found.success()?;
        Ok(values_of(&Vec::from_iter(entries.into_iter().map(SearchEntry::construct)), MEMBER_OF))
    }

    /// Resolves the name in Active Directory's order, so that the password reaches no other account.
    async fn dn_of_bound(&self, name: &BindName, base: &str) -> Result<String, Failure> {
        let by = |attribute: &str, base: &str| LdapSearch { base: base.to_owned(), attribute: attribute.to_owned() };
        let outside = || Failure::Refused(Rejection::OutsideBase { name: name.whole.clone(), base: base.to_owned() });
        if name.is_principal_name() {
            let (search, whole) = (by(PRINCIPAL_NAME, base), std::slice::from_ref(&name.whole));
            let found = self.find(&search, whole).await?;
            if !found.is_empty() {
                return only_entry(found, &search);
            }
            // Users need not have the permission to search the whole domain.
            if let Some(root) = domain_root(base)
                && self.find(&by(PRINCIPAL_NAME, &root), whole).await.is_ok_and(|found| !found.is_empty())
            {
                return Err(outside());
            }
        }
        let search = by(ACCOUNT_NAME, base);
        let dn = only_entry(self.find(&search, std::slice::from_ref(&name.account)).await?, &search)?;
        let entry = self.search(&dn, Scope::Base, ANY_ENTRY, &[LOGON_NAME]).await?;
        if name.fits(&dn, values_of(&entry, LOGON_NAME).pop().as_deref()) { Ok(dn) } else { Err(outside()) }
    }

    async fn dn_of(&self, name: &str) -> Result<String, Failure> {
        let Some(search) = &self.settings.user_search else {
            return Ok(self
                .settings
                .user_dn_pattern
                .as_deref()
                .unwrap_or_default()
                .replace(USERNAME, &dn_escape(name)));
        };
        only_entry(self.find(search, &[name.to_owned()]).await?, search)
    }

    /// The DNs of the entries whose attribute has one of these values.
    async fn find(&self, search: &LdapSearch, values: &[String]) -> Result<Vec<String>, Failure> {
        let filter =
            Vec::from_iter(values.iter().map(|it| format!("({}={})", search.attribute, ldap_escape(it)))).concat();
        let filter = if values.len() == 1 { filter } else { format!("(|{filter})") };
        let entries = self.search(&search.base, Scope::Subtree, &filter, &[NO_ATTRIBUTES]).await?;
        Ok(entries.into_iter().map(|entry| entry.dn).collect())
    }

    /// Fails if the users' base does not exist, or may not be searched.
    pub async fn probe(&mut self) -> Result<(), Failure> {
        let needs_user = self.settings.user_bind_pattern.is_some() && self.settings.bind_username_file.is_none();
        let Some(search) = self.settings.user_search.as_ref().filter(|_| !needs_user) else { return Ok(()) };
        let found = self.search(&search.base, Scope::Base, ANY_ENTRY, &[NO_ATTRIBUTES]).await;
        found.map(drop).map_err(|failure| explained(failure, &self.is_cut))
    }

    /// Referrals are not followed.
    async fn search(
        &self,
        base: &str,
        scope: Scope,
        filter: &str,
        wanted: &[&str],
    ) -> Result<Vec<SearchEntry>, Failure> {
        let wanted: Vec<String> = wanted.iter().map(|it| (*it).to_owned()).collect();
        let found = self.ldap.clone().search(base, scope, filter, wanted).await?.success();
        let (entries, _) = found
            .map_err(|error| Failure::Unavailable(Outage::Search { base: base.to_owned(), error: error.into() }))?;
        Ok(entries.into_iter().map(SearchEntry::construct).collect())
    }
}
