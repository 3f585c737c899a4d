//! Builds the listings of users, virtual hosts and permissions that answer administrative requests.

use holdfast_access::{Gate, Identity, LoopbackUsers, Operation, Resource};
use holdfast_machines::meta::{CANARY_VHOST, Limits, MetaMachine, NewUser};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::{AccessReport, Caller, NameSelector, PermissionRecord, VhostReport};

pub(super) fn caller(user: &Identity, vhosts: &NameSelector, metadata: Option<&MetaMachine>) -> Caller {
    let Some(meta) = metadata else { return Caller::default() };
    let vhosts = vhosts.among(meta.user_vhosts().map(|(name, _)| name));
    let known = vhosts.into_iter().filter(|name| *name != CANARY_VHOST && meta.vhost(name).is_some());
    Caller {
        vhosts: known
            .map(|vhost| (vhost.to_owned(), Gate::new(meta, user, vhost).allows(Operation::Enter, Resource::Vhost)))
            .collect(),
    }
}

pub(super) fn access_report(metadata: Option<&MetaMachine>) -> AccessReport {
    let Some(meta) = metadata else { return AccessReport::default() };
    AccessReport {
        permissions: meta.all_permissions().map(|(vhost, user, patterns)| record(vhost, user, patterns)).collect(),
        topic_permissions: meta.topic_permissions().collect(),
        ..without_permissions(meta, &NameSelector::All, &NameSelector::All)
    }
}

pub(super) fn access_of(users: &NameSelector, vhosts: &NameSelector, metadata: Option<&MetaMachine>) -> AccessReport {
    let Some(meta) = metadata else { return AccessReport::default() };
    let mut report = without_permissions(meta, users, vhosts);
    for VhostReport { name: vhost, .. } in &report.vhosts {
        for NewUser { name: user, .. } in &report.users {
            report.permissions.extend(meta.permissions(user, vhost).map(|patterns| record(vhost, user, patterns)));
            report.topic_permissions.extend(meta.topic_permissions_of(user, vhost));
        }
    }
    report
}

fn without_permissions(meta: &MetaMachine, users: &NameSelector, vhosts: &NameSelector) -> AccessReport {
    let users = users.among(meta.users().map(|(name, _)| name));
    let vhosts = vhosts.among(meta.user_vhosts().map(|(name, _)| name));
    let vhosts =
        vhosts.into_iter().filter(|name| *name != CANARY_VHOST && meta.vhost(name).is_some()).map(|name| VhostReport {
            name: name.to_owned(),
            details: meta.vhost_details(name),
            limits: meta.vhost_limits(name),
            is_traced: meta.is_traced(name),
            is_protected_from_deletion: meta.is_protected_from_deletion(name),
        });
    let limits = users.iter().map(|name| ((*name).to_owned(), meta.user_limits(name)));
    let managed = users.iter().filter(|name| meta.is_managed_user(name)).map(|name| (*name).to_owned());
    AccessReport {
        users: users.iter().filter_map(|name| user(meta, name)).collect(),
        vhosts: vhosts.collect(),
        user_limits: limits.filter(|(_, limits)| *limits != Limits::default()).collect(),
        managed_users: (meta.version() >= MachineVersion::KAFKA_ACLS).then(|| managed.collect()),
        loopback_users: LoopbackUsers::of(meta),
        ..AccessReport::default()
    }
}

fn user(meta: &MetaMachine, name: &str) -> Option<NewUser> {
    meta.user(name).map(|user| NewUser { name: name.to_owned(), hash: user.hash.clone(), tags: user.tags.clone() })
}

fn record(vhost: &str, user: &str, patterns: [&str; 3]) -> PermissionRecord {
    let [configure, write, read] = patterns.map(str::to_owned);
    PermissionRecord { vhost: vhost.to_owned(), user: user.to_owned(), configure, write, read }
}
