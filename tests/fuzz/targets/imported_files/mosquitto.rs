//! Mosquitto's ACL file. This module takes the place of `mosquitto/mod.rs`, which has the command line and the I/O.

#[path = "../../../../broker/program/commands/src/mosquitto/acl_file.rs"]
mod acl_file;
#[path = "../../../../broker/program/commands/src/mosquitto/permissions.rs"]
mod permissions;
#[path = "../../../../broker/program/commands/src/mosquitto/topic_filter_to_regex.rs"]
mod topic_filter_to_regex;

use holdfast_machines::meta::Permission;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Remark {
    line: usize,
    text: String,
}

type Remarks = std::collections::BTreeSet<Remark>;

fn lines_of(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().map(str::trim_ascii)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

pub fn check(text: &str) {
    let Ok(acl) = acl_file::Acl::parse(text) else { return };
    let user = acl.of_users.keys().next().map(String::as_str);
    for permission in [Permission::Read, Permission::Write] {
        permissions::pattern(&acl, user, permission, &mut Remarks::new());
    }
}
