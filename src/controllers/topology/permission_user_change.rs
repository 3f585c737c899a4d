//! Handles a permission resource that now refers to another user: the permission is revoked from the former user and
//! granted to the new one.
//!
//! A tombstone records the revocation, which therefore passes the same checks as any other deletion.

use super::{
    AT_ONCE, Pass,
    compact_resource::TopologyResource,
    kinds::{Key, Listed, Source},
    management_client::Cluster,
    ownership_rules::OwnershipClaim,
};
use crate::reconciler::Error;

/// Call this before the objects' status gets the new names.
pub(super) async fn release(
    pass: &Pass<'_>,
    cluster: &Cluster,
    listed: &Listed,
    claims: &[OwnershipClaim<'_>],
) -> Result<(), Error> {
    let has_moved = |OwnershipClaim { object, user, .. }: &&OwnershipClaim| {
        let is_former = |name: String| name != *user && listed.row(&Key::of_user(&name)).is_some();
        matches!(object.broker_object.source(), Source::UserNamed(_) | Source::UserObject(_))
            && !user.is_empty()
            && object.would_delete_in(&cluster.uid)
            && object.status().username.is_some_and(is_former)
    };
    let moved: Vec<&TopologyResource> = claims.iter().filter(has_moved).map(|claim| claim.object).collect();
    if moved.is_empty() {
        return Ok(());
    }
    moved.iter().for_each(|object| pass.tombstones.record_former_user(object, pass.now));
    pass.tombstones.store(pass.ctx).await?;
    pass.next_within(AT_ONCE);
    pass.each(moved, |object| async move { pass.conclude(object, pass.set_finalizer(object, false).await).await }).await
}
