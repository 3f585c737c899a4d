//! Finds the members that must be replaced after `storage.storageClassName` has changed, since the storage class of a
//! PersistentVolumeClaim is immutable.

use std::collections::BTreeSet;

use super::{
    archive_settings::BootstrapMode,
    observe::{MemberFacts, ObservedCluster},
    validate::{ValidatedCluster, invalid},
};
use crate::{api::v1alpha1::MessageQueueCluster, reconciler::blocked_reason::Blocker};

/// The class in a member's volume claim template, which is immutable. A new StatefulSet for an existing claim has the
/// class of that claim.
pub fn of_template<'a>(wanted: Option<&'a str>, member: Option<&'a MemberFacts>) -> Option<&'a str> {
    match member.and_then(|member| member.stateful_set.as_ref()) {
        Some(set) => set.claim_class.as_deref(),
        None => wanted.and(member.and_then(of_claim)).or(wanted),
    }
}

fn of_claim(member: &MemberFacts) -> Option<&str> {
    member.volume.as_ref()?.class.as_deref()
}

/// The members that have another class than the spec names.
///
/// A member whose template has the class does not count, even if its claim has another one. An admission webhook or a
/// person has chosen that, and might do the same to each successor.
///
/// If the spec names no class, existing volumes stay. Only new members that still wait for a named class count then.
pub fn members_of_others(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> BTreeSet<u32> {
    let wanted = mqc.spec.storage.storage_class_name.as_deref();
    let has_joined = |number: u32| {
        let mut known = mqc.status.iter().flat_map(|status| &status.members);
        known.any(|member| member.uuid.is_some() && member.name == mqc.names().pod(number))
    };
    let differs = |number: u32, member: &MemberFacts| match wanted {
        _ if of_template(wanted, Some(member)) == wanted => false,
        Some(_) => of_claim(member) != wanted,
        None => !member.was_bound() && !has_joined(number),
    };
    observed.members.iter().filter(|(number, member)| differs(**number, member)).map(|(n, _)| *n).collect()
}

/// Refuses the change where no member can be replaced.
pub fn check(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<Blocker> {
    let (what, remedy) = match cluster.archives.bootstrap_mode {
        BootstrapMode::Standby { .. } => ("a standby", "create the standby again, or promote it"),
        _ if observed.has_stepped_down() => ("a cluster that has stepped down", "wait until it serves again"),
        _ => return None,
    };
    let bound = |number: &u32| Some((*number, observed.members.get(number).filter(|member| member.was_bound())?));
    let (number, member) = cluster.of_other_classes.iter().find_map(bound)?;
    Some(invalid(format!(
        "storage.storageClassName is '{}', but volume {} has '{}', and the members of {what} are not replaced: name that class, {remedy}",
        cluster.storage_class.as_deref()?,
        cluster.names.volume(number),
        of_claim(member).unwrap_or_default(),
    )))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{
        super::observe::{StatefulSetFacts, VolumeFacts},
        *,
    };

    #[test]
    fn a_member_has_another_class_if_neither_its_template_nor_its_claim_has_the_named_one() {
        // `-`: the object does not exist. An empty text: it names no class.
        let table = [
            // the spec, the StatefulSet, the claim, the template to write, is it replaced?
            ("new", "-", "-", "new", false),
            ("new", "old", "old", "old", true),
            ("new", "old", "-", "old", true),
            ("new", "-", "old", "old", true),
            ("new", "new", "by-webhook", "new", false),
            ("new", "old", "new", "old", false),
            ("new", "", "default", "", true),
            ("default", "", "default", "", false),
            ("", "", "former-default", "", false),
            ("", "-", "retained", "", false),
        ];
        for row @ (spec, set, claim, template, is_replaced) in table {
            let class = |name: &str| (!name.is_empty()).then(|| name.to_owned());
            let member = MemberFacts {
                stateful_set: (set != "-").then(|| StatefulSetFacts { claim_class: class(set), ..Default::default() }),
                volume: (claim != "-").then(|| VolumeFacts { class: class(claim), ..Default::default() }),
                ..MemberFacts::default()
            };
            assert_eq!(of_template(class(spec).as_deref(), Some(&member)), class(template).as_deref(), "{row:?}");
            let spec = serde_json::from_value(json!({ "storage": { "storageClassName": class(spec) } }));
            let mqc = MessageQueueCluster::new("demo", spec.expect("a spec"));
            let observed = ObservedCluster { members: [(0, member)].into(), ..ObservedCluster::default() };
            assert_eq!(members_of_others(&mqc, &observed).contains(&0), is_replaced, "{row:?}");
        }
    }
}
