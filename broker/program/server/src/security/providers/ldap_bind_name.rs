//! Builds the user name for an LDAP bind to Active Directory, which accepts `NAME@DOMAIN` or `DOMAIN\name`. Users may
//! log in with either form, or with their name alone.
//!
//! Active Directory takes `NAME@DOMAIN` for a `userPrincipalName` first, whose `NAME` can be another account's
//! `sAMAccountName`.

use holdfast_admin::authentication_config::USERNAME;

pub(super) struct BindName {
    pub whole: String,
    /// Without the domain.
    pub account: String,
    domain: String,
    has_configured_domain: bool,
}

impl BindName {
    pub fn new(pattern: &str, typed: &str) -> Self {
        let whole = if typed.contains(['\\', '@']) { typed.to_owned() } else { pattern.replace(USERNAME, typed) };
        let of_principal = || whole.rsplit_once('@').map(|(account, domain)| (domain, account));
        let (domain, account) = whole.split_once('\\').or_else(of_principal).unwrap_or_default();
        let has_configured_domain =
            pattern.replace(USERNAME, "").trim_matches(['\\', '@']).eq_ignore_ascii_case(domain);
        Self { account: account.to_owned(), domain: domain.to_owned(), has_configured_domain, whole }
    }

    pub fn is_principal_name(&self) -> bool {
        !self.whole.contains('\\')
    }

    /// Whether the entry with its `sAMAccountName` is in its domain, and not a namesake. `logon_name` is the entry's
    /// `DOMAIN\name`, which not every server tells.
    pub fn fits(&self, dn: &str, logon_name: Option<&str>) -> bool {
        let netbios_domain = logon_name.and_then(|name| name.split_once('\\')).map(|(domain, _)| domain);
        self.has_configured_domain
            || domain_root(dn)
                .is_some_and(|root| root == format!("dc={}", self.domain.to_lowercase().replace('.', ",dc=")))
            || netbios_domain.map_or(!self.is_principal_name(), |domain| domain.eq_ignore_ascii_case(&self.domain))
    }
}

/// The `dc` components with which a DN ends, in lower case.
pub(super) fn domain_root(dn: &str) -> Option<String> {
    let components = dn.rsplit(',').map(|it| it.trim().to_lowercase()).take_while(|it| it.starts_with("dc="));
    components.reduce(|parent, child| format!("{child},{parent}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_of_another_domain_is_not_its_namesake() {
        let fits =
            |typed| BindName::new("${username}@brand.test", typed).fits("CN=Ann,DC=shop, DC=test", Some(r"SHOP\ann"));
        assert_eq!(["ann", "ann@SHOP.test", r"shop\ann", r"shop.test\ann"].map(fits), [true; 4]);
        assert_eq!(["ann@other.test", "ann@eu.shop.test", r"other\ann"].map(fits), [false; 3]);
    }
}
