//! Computes the size of each member's persistent volume, and tracks volume expansion.
//!
//! The size depends on the cluster's spec and on what Kubernetes allows.

use jiff::Timestamp;
use k8s_openapi::{api::core::v1::PersistentVolumeClaim, apimachinery::pkg::api::resource::Quantity};

use super::{
    observe::{MemberFacts, ObservedCluster, VolumeFacts},
    validate::invalid,
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Names, Reason},
    formats::quantity::quantity_bytes,
    reconciler::blocked_reason::Blocker,
};

const MIB: f64 = 1024.0 * 1024.0;
pub(super) const GIB: f64 = 1024.0 * MIB;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resize {
    pub size: String,
    /// The former request, if the new one is smaller.
    pub instead_of: Option<String>,
    /// Requested by `storage.autoGrow`, so a smaller `storage.size` does not undo it.
    pub is_automatic: bool,
}

/// The size that volumes should have: `storage.size`, or the size of the smallest existing volume if that is larger.
/// Volumes cannot shrink. A single larger volume does not count, because its growth may have been undone.
///
/// A smaller `storage.size` is reported only if the operator itself had requested more. A person or an autoscaler may
/// also have enlarged the volumes.
pub fn storage_size(
    mqc: &MessageQueueCluster,
    members: &[u32],
    observed: &ObservedCluster,
    blockers: &mut Vec<Blocker>,
) -> Result<Quantity, Blocker> {
    let asked = mqc.spec.storage.size.as_str();
    let bytes = quantity_bytes(asked)
        .filter(|bytes| *bytes >= 1.0)
        .ok_or_else(|| invalid(format!("storage.size is '{asked}': write a quantity such as 10Gi")))?;
    let has_none = |number: &u32| observed.members.get(number).and_then(present).is_none();
    if observed.is_new(&mqc.status_or_default()) && members.iter().any(has_none) {
        // Until a new cluster has all its volumes, `storage.size` can be lowered, for example if the storage has no
        // space for the former size.
        let in_the_way = |n: &u32| made_for_more(&mqc.names(), *n, observed.members.get(n)?, bytes);
        let objects: Vec<String> = members.iter().filter_map(in_the_way).collect();
        blockers.extend((!objects.is_empty()).then(|| Blocker {
            reason: Reason::StorageNotShrinkable,
            message: format!(
                "storage.size is {asked}, but members without a volume were created for more, which is immutable: delete {}, and they are created again",
                objects.join(", ")
            ),
        }));
        return Ok(Quantity(asked.to_owned()));
    }
    // After an undone growth, a volume may stay up to 1 MiB larger than the spec. Many storages also round up to whole
    // GiB.
    let is_less = |than: &Size| (bytes / GIB).ceil() * GIB + MIB < than.0;
    let of_all = |size: fn(&MemberFacts) -> Option<Size>| smallest(observed.members.values().filter_map(size));
    if let Some((_, text)) = of_all(asked_before).filter(is_less).filter(|_| mqc.spec.storage.auto_grow.is_none()) {
        blockers.push(Blocker {
            reason: Reason::StorageNotShrinkable,
            message: format!("storage.size is {asked}, but the volumes already have {text}, and volumes cannot shrink: set storage.size to {text} or more"),
        });
    }
    let kept = of_all(present).filter(is_less).map(|(_, text)| text);
    Ok(Quantity(kept.unwrap_or_else(|| asked.to_owned())))
}

/// A size in bytes, and its text.
type Size = (f64, String);

fn smallest(sizes: impl IntoIterator<Item = Size>) -> Option<Size> {
    sizes.into_iter().min_by(|a, b| a.0.total_cmp(&b.0))
}

fn size(text: &str) -> Option<Size> {
    Some((quantity_bytes(text)?, text.to_owned()))
}

/// The present size of a member's volume: its capacity or its request, whichever is lower. A volume may have got more
/// than requested, and a failed growth leaves less.
pub(super) fn present(member: &MemberFacts) -> Option<Size> {
    let volume = member.volume.as_ref()?;
    smallest([volume.capacity.as_deref()?, volume.requested.as_deref()?].into_iter().filter_map(size))
}

/// The lower of the [`present`] size and the size that this operator has requested.
fn asked_before(member: &MemberFacts) -> Option<Size> {
    let first = member.stateful_set.as_ref().and_then(|set| set.claim_size.as_deref());
    let last = member.volume.as_ref()?.asked_for.as_deref();
    smallest([present(member)?].into_iter().chain(last.or(first).and_then(size)))
}

/// The objects that a person has to delete, so that a member without a volume can get a smaller one. None if nothing
/// has to be deleted.
fn made_for_more(names: &Names, number: u32, member: &MemberFacts, bytes: f64) -> Option<String> {
    let former = quantity_bytes(member.stateful_set.as_ref()?.claim_size.as_ref()?)?;
    let set = format!("StatefulSet {}", names.member(number));
    let objects = match &member.volume {
        None => set,
        Some(claim) if claim.waits_since.is_some() => format!("{set}, PersistentVolumeClaim {}", names.volume(number)),
        // Keep the objects of a volume that may hold data.
        Some(_) => return None,
    };
    (former > bytes).then_some(objects)
}

/// The new request of a volume; None if the request stays.
///
/// The new request may undo a growth that this operator requested and that is not complete. Kubernetes allows this only
/// above the capacity, so the new request may be the next MiB above it.
pub fn resize(volume: &VolumeFacts, wanted: &str) -> Option<Resize> {
    let requested = volume.requested.as_deref()?;
    let (before, bytes) = (quantity_bytes(requested)?, quantity_bytes(wanted)?);
    if bytes > before {
        return Some(Resize { size: wanted.to_owned(), instead_of: None, is_automatic: false });
    }
    if quantity_bytes(volume.asked_for.as_deref()?) != Some(before) {
        return None;
    }
    let capacity = quantity_bytes(volume.capacity.as_deref()?)?;
    let smallest = (capacity / MIB).floor() + 1.0;
    let (size, bytes) =
        if bytes > capacity { (wanted.to_owned(), bytes) } else { (format!("{smallest}Mi"), smallest * MIB) };
    // If the growth is complete, `least` is above the request, and nothing is undone.
    (bytes < before).then(|| Resize { size, instead_of: Some(requested.to_owned()), is_automatic: false })
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Growth {
    Volume,
    /// The volume has grown, and its file system follows.
    FileSystem {
        since: Option<Timestamp>,
    },
    /// The growth failed and is retried. Contains the storage's message.
    Failed(String),
}

/// The state that Kubernetes has written to the claim; None if no growth is in progress.
pub fn growth(claim: &PersistentVolumeClaim) -> Option<Growth> {
    let status = claim.status.as_ref()?;
    let condition = |type_: &str| status.conditions.iter().flatten().find(|c| c.type_ == type_ && c.status == "True");
    if let Some(failed) = condition("ControllerResizeError").or_else(|| condition("NodeResizeError")) {
        return Some(Growth::Failed(failed.message.clone().unwrap_or_else(|| failed.type_.clone())));
    }
    let stage = status.allocated_resource_statuses.as_ref().and_then(|all| all.get("storage"));
    if let Some(stage) = stage.filter(|stage| stage.ends_with("Infeasible")) {
        return Some(Growth::Failed(stage.clone()));
    }
    let file_system = condition("FileSystemResizePending")
        .map(|it| Growth::FileSystem { since: it.last_transition_time.as_ref().map(|time| time.0) });
    file_system.or_else(|| condition("Resizing").map(|_| Growth::Volume))
}

/// Describes an accepted growth to `wanted` that is not complete, with advice.
pub fn unfinished(names: &Names, number: u32, volume: &VolumeFacts, wanted: &str) -> Option<Blocker> {
    let capacity = volume.capacity.as_deref()?;
    let (has, to_have) = (quantity_bytes(capacity)?, quantity_bytes(wanted)?);
    if has >= to_have || quantity_bytes(volume.requested.as_deref()?)? < to_have {
        return None;
    }
    let (claim, pod) = (names.volume(number), names.pod(number));
    let (reason, how_far) = match &volume.growth {
        None => (
            Reason::Scaling,
            format!(
                "the expansion has not begun; if it does not soon, `kubectl describe pvc {claim} -n {}` may say why",
                names.namespace
            ),
        ),
        Some(Growth::Volume) => (Reason::Scaling, "the storage is enlarging it".to_owned()),
        Some(Growth::FileSystem { .. }) => (
            Reason::Scaling,
            format!(
                "the storage has enlarged it, and its file system follows within minutes; where the driver does that only when a pod starts, delete pod {pod}"
            ),
        ),
        Some(Growth::Failed(why)) => (
            Reason::StorageGrowthRefused,
            format!(
                "the storage fails: {why}. It is retried: make room there, or set storage.size back to {capacity}, which Kubernetes accepts from version 1.32 on"
            ),
        ),
    };
    Some(Blocker { reason, message: format!("volume {claim} has {capacity} and should have {wanted}: {how_far}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_volume_growth_is_explained_with_advice() {
        use serde_json::{Value, json};
        let condition = |type_: &str, message: &str| json!([{ "type": type_, "status": "True", "message": message }]);
        let table: [(Value, Value, Reason, &str); 7] = [
            (json!([]), json!({}), Reason::Scaling, "kubectl describe pvc data-demo-0-0"),
            (condition("Resizing", ""), json!({}), Reason::Scaling, "is enlarging it"),
            (condition("FileSystemResizePending", ""), json!({}), Reason::Scaling, "delete pod demo-0-0"),
            (
                condition("ControllerResizeError", "pool full"),
                json!({}),
                Reason::StorageGrowthRefused,
                "pool full. It is retried",
            ),
            (condition("NodeResizeError", "no resize2fs"), json!({}), Reason::StorageGrowthRefused, "no resize2fs"),
            (
                json!([]),
                json!({ "storage": "NodeResizeInfeasible" }),
                Reason::StorageGrowthRefused,
                "size back to 10Gi",
            ),
            (condition("ModifyingVolume", ""), json!({}), Reason::Scaling, "has not begun"),
        ];
        let names = Names { cluster: "demo".into(), namespace: "ns".into() };
        for (conditions, stages, reason, words) in table {
            let claim = json!({ "status": { "conditions": conditions, "allocatedResourceStatuses": stages } });
            let claim: PersistentVolumeClaim = serde_json::from_value(claim).expect("a claim");
            let volume = VolumeFacts {
                requested: Some("20Gi".into()),
                capacity: Some("10Gi".into()),
                growth: growth(&claim),
                ..VolumeFacts::default()
            };
            let told = unfinished(&names, 0, &volume, "20Gi").expect("it is not done");
            assert!(told.reason == reason && told.message.contains(words), "{conditions} {stages}: {told:?}");
            assert_eq!(unfinished(&names, 0, &volume, "30Gi"), None, "not asked for yet");
            let done = VolumeFacts { capacity: Some("20Gi".into()), ..volume };
            assert_eq!(unfinished(&names, 0, &done, "20Gi"), None);
        }
    }

    #[test]
    fn a_volume_request_shrinks_only_to_just_above_its_capacity() {
        let table = [
            // requested size, capacity, wanted size, the new request
            ("10Gi", "10Gi", "20Gi", Some("20Gi")),
            ("20Gi", "10Gi", "20Gi", None),
            ("20Gi", "10Gi", "15Gi", Some("15Gi")),
            ("20Gi", "10Gi", "10Gi", Some("10241Mi")),
            ("20Gi", "10Gi", "5Gi", Some("10241Mi")),
            ("20Gi", "10000000000", "10G", Some("9537Mi")),
            ("10241Mi", "10Gi", "10Gi", None),
            ("10241Mi", "11Gi", "10Gi", None),
            ("10241Mi", "10Gi", "20Gi", Some("20Gi")),
            ("20Gi", "20Gi", "10Gi", None),
            ("10Gi", "50Gi", "10Gi", None),
            ("10Gi", "50Gi", "5Gi", None),
        ];
        for (requested, capacity, wanted, expected) in table {
            let volume = VolumeFacts {
                requested: Some(requested.into()),
                asked_for: Some(requested.into()),
                capacity: Some(capacity.into()),
                ..VolumeFacts::default()
            };
            let found = resize(&volume, wanted);
            assert_eq!(found.as_ref().map(|r| r.size.as_str()), expected, "{requested} {capacity} {wanted}");
            let is_less = found.as_ref().is_some_and(|r| quantity_bytes(&r.size) < quantity_bytes(requested));
            assert_eq!(found.is_some_and(|r| r.instead_of.is_some()), is_less, "{requested} {capacity} {wanted}");
            let by_hand = VolumeFacts { asked_for: Some("1Gi".into()), ..volume };
            let taken_back = resize(&by_hand, wanted).is_some_and(|r| r.instead_of.is_some());
            assert!(!taken_back, "it is somebody else's growth");
        }
    }
}
