//! Converts one user's Mosquitto ACL rules to the regular expression of a RabbitMQ-style topic permission.
//!
//! Mosquitto takes the first that matches, in this order: the user's denials, its other rules, the denials among the
//! patterns, and the other patterns.

use holdfast_machines::meta::{Pattern, Permission};

use super::acl_file::{Access, Acl, Rule};
use super::topic_filter_to_regex::{Filter, with_name};
use super::{Remark, Remarks};

const NOTHING: &str = "^$";

#[derive(Default)]
struct Tier {
    denied: Vec<String>,
    allowed: Vec<Allowed>,
}

struct Allowed {
    line: usize,
    keys: String,
}

/// `user` is `None` for anonymous clients.
pub(super) fn pattern(acl: &Acl, user: Option<&str>, permission: Permission, remarks: &mut Remarks) -> String {
    let (mut own, mut shared, name) = (Tier::default(), Tier::default(), user.unwrap_or_default());
    for rule in user.map_or(Some(&acl.of_anonymous), |name| acl.of_users.get(name)).into_iter().flatten() {
        own.add(rule, &Filter::of_topic(&rule.filter), permission, remarks);
    }
    let applies = |rule: &&Rule| !name.contains(['+', '#']) && (user.is_some() || !rule.filter.contains("%u"));
    for rule in acl.patterns.iter().filter(applies) {
        if rule.access != Access::Deny && rule.filter.contains("%u") && name.contains('/') {
            let text =
                format!("left out for {name:?}, as in Mosquitto 2.1: a name with / reaches another user's topics");
            remarks.insert(Remark { line: rule.line, text });
            continue;
        }
        shared.add(rule, &Filter::of_pattern(&rule.filter, name), permission, remarks);
    }
    loop {
        let text = own.keys(shared.keys(None)).map_or(NOTHING.to_owned(), |keys| format!("^{keys}$"));
        if Pattern::bounded(&text).is_ok() && Pattern::bounded(&with_name(&text, name)).is_ok() {
            return text;
        }
        // No denial is ever dropped.
        let Some(Allowed { line, .. }) = own.allowed.pop().or_else(|| shared.allowed.pop()) else {
            return NOTHING.to_owned();
        };
        let text =
            format!("{name:?} may not {} this, since its rules exceed the size of a permission", permission.name());
        remarks.insert(Remark { line, text });
    }
}

/// Applications subscribe to the topics of all clients, and count on such a rule to select their own.
pub(super) fn remark_on_filtering(rule: &Rule) -> Option<Remark> {
    let levels =
        rule.filter.split('/').map(|level| if level.contains("%u") || level.contains("%c") { "+" } else { level });
    let wider = Vec::from_iter(levels).join("/");
    let text = format!(
        "{:?}: a subscription such as {wider} is rejected, not filtered: each client must subscribe with its own name",
        rule.filter
    );
    (matches!(rule.access, Access::Read | Access::ReadWrite) && wider != rule.filter)
        .then_some(Remark { line: rule.line, text })
}

impl Tier {
    fn add(&mut self, rule: &Rule, filter: &Filter, permission: Permission, remarks: &mut Remarks) {
        let mut remark =
            |text: &str| remarks.insert(Remark { line: rule.line, text: format!("{:?}: {text}", rule.filter) });
        let is_read = permission == Permission::Read;
        match (rule.access, is_read) {
            (Access::Read, false) | (Access::Write, true) => {}
            (Access::Deny, _) => {
                remark("a subscription that overlaps this denial is rejected, not filtered");
                self.denied.push(filter.touching(permission));
            }
            (_, true) if filter.has_star_level() => {
                remark("reading is left out, since a level * would allow subscriptions with +");
            }
            _ => {
                if !is_read && rule.filter.starts_with("$SYS/") && !rule.filter.starts_with("$SYS/broker/connection/") {
                    remark("below $SYS, clients can publish only the state of a bridge");
                }
                self.allowed.push(Allowed { line: rule.line, keys: filter.within() });
            }
        }
    }

    /// The keys that this tier or the `next` one allows, unless this one denies them. `None` if there are none.
    fn keys(&self, next: Option<String>) -> Option<String> {
        let allowed: Vec<&str> = self.allowed.iter().map(|it| &it.keys).chain(&next).map(String::as_str).collect();
        let unless = if self.denied.is_empty() { String::new() } else { format!("(?!(?:{})$)", self.denied.join("|")) };
        (!allowed.is_empty()).then(|| format!("{unless}(?:{})", allowed.join("|")))
    }
}
