//! Finds the ACLs that the filter of a DescribeAcls or DeleteAcls request matches.

use holdfast_machines::meta::{Acl, UserAcls};

use crate::messages::AclFilter;
use crate::topics::View;
use crate::{Code, Failure};

pub(super) const USER_PREFIX: &str = "User:";
/// The type of all stored ACLs.
pub(super) const ALLOW: i8 = 3;
const ANY: i8 = 1;
/// The pattern type that selects all ACLs that apply to a name.
const MATCH: i8 = 2;

pub(super) struct FoundAcl<'a> {
    pub user: &'a str,
    pub acl: Acl,
}

fn selects(wanted: i8, code: i8) -> bool {
    wanted == ANY || wanted == code
}

impl AclFilter {
    /// Kafka 4.3 has more resource types and operations than can be stored here. They match nothing.
    fn is_known(&self) -> bool {
        let highest = [(self.kind, 7), (self.pattern_type, 4), (self.operation, 15), (self.permission, ALLOW)];
        highest.into_iter().all(|(code, highest)| (ANY..=highest).contains(&code))
    }

    /// An exact name is looked up instead.
    fn matches(&self, acl: &Acl) -> bool {
        let has_pattern = match self.pattern_type {
            MATCH => self.name.as_ref().is_none_or(|name| acl.covers(name)),
            wanted => selects(wanted, acl.pattern as i8),
        };
        has_pattern
            && selects(self.kind, acl.resource as i8)
            && selects(self.operation, acl.operation as i8)
            && selects(self.permission, ALLOW)
            && self.host.as_ref().is_none_or(|host| host == Acl::WILDCARD)
    }

    pub(super) fn find<'a>(&'a self, view: &View<'a>, visited: &mut usize) -> Result<Vec<FoundAcl<'a>>, Failure> {
        if !self.is_known() {
            return Err(Code::INVALID_REQUEST.because("the filter has an unknown type or operation"));
        }
        let users: Vec<(&str, &UserAcls)> = match &self.principal {
            None => view.meta.acls_in(view.vhost).collect(),
            Some(principal) => {
                let user = principal.strip_prefix(USER_PREFIX);
                Vec::from_iter(user.and_then(|user| Some((user, view.meta.acls_of(user, view.vhost)?))))
            }
        };
        *visited += users.len();
        let (name, mut found) = (self.name.as_deref().filter(|_| self.pattern_type != MATCH), Vec::new());
        for (user, own) in users {
            for acl in own.acls.named(name) {
                *visited += 1;
                found.extend(self.matches(&acl).then_some(FoundAcl { user, acl }));
            }
        }
        Ok(found)
    }
}
