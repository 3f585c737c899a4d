//! Maps a user's LDAP groups to permissions.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::percent_decode_str;

use crate::jwt_claims::excerpt;
use crate::{Identity, IdentityError, Scopes, Source};

/// The scopes of each group. Without any group, stored users have the permissions.
pub struct LdapGroups(Vec<(Dn, Vec<String>)>);

/// A distinguished name, regardless of case, of spaces around its parts, and of how characters are escaped.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Dn(Vec<Vec<String>>);

impl Dn {
    fn parse(text: &str) -> Self {
        // Both `\,` and `\2C` become `%2C`, which is decoded after the split.
        let (mut encoded, mut letters) = (String::new(), text.chars().peekable());
        while let Some(letter) = letters.next() {
            match letter {
                '%' => encoded += "%25",
                '\\' => match letters.next_if(|it| !it.is_ascii_hexdigit()) {
                    Some(special) => encoded += &format!("%{:02X}", u32::from(special)),
                    None => encoded.push('%'),
                },
                _ => encoded.push(letter),
            }
        }
        let decoded = |text: &str| percent_decode_str(text.trim_ascii()).decode_utf8_lossy().to_lowercase();
        Self(encoded.split(',').map(|part| part.splitn(2, '=').map(decoded).collect()).collect())
    }
}

impl LdapGroups {
    pub fn new(scopes_by_dn: &BTreeMap<String, Vec<String>>) -> Self {
        Self(scopes_by_dn.iter().map(|(dn, scopes)| (Dn::parse(dn), scopes.clone())).collect())
    }

    pub fn identity(&self, name: &str, member_of: &[String]) -> Result<Identity, IdentityError> {
        if self.0.is_empty() {
            return Identity::external(name, Source::Ldap, None);
        }
        let own: BTreeSet<Dn> = member_of.iter().map(|dn| Dn::parse(dn)).collect();
        let granted = self.0.iter().filter(|(dn, _)| own.contains(dn)).flat_map(|(_, scopes)| scopes);
        let scopes = Scopes::parse(granted.map(String::as_str), &|variable| (variable == "username").then_some(name))?;
        if scopes.is_empty() {
            return Err(IdentityError::NoScopeInGroups { groups: excerpt(&member_of.into()) });
        }
        Identity::external(name, Source::Ldap, Some(scopes))
    }
}
