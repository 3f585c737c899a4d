//! Decides which Kubernetes resource may manage a queue, user or other broker object: what each namespace may declare,
//! who owns a user, and which of two conflicting resources wins.
//!
//! A team's user has the tag `namespace:NAME`. So the cluster itself knows whose it is, also after a restore or on a
//! promoted standby, where the objects are new.

use std::{
    cmp::Reverse,
    collections::{BTreeSet, HashMap},
};

use serde_json::Value;

use super::{
    Pass,
    compact_resource::{MAX_TABLE_BYTES, Stage, TopologyResource},
    kinds::{Key, Listed, Listing, Source, WITH_ACLS, refusal_for_team},
    management_client::{Cluster, Listings, team_of},
    operator_users,
    selected_namespaces::SelectedTeams,
    status_writer::Interruption,
    user_credentials,
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Reason},
    reconciler::Error,
};

const MARK: &str = "namespace:";
const SERVICE_ACCOUNT: &str = "system:serviceaccount:";

/// The tag of a team's users.
pub(super) fn team_tag(team: &str) -> String {
    format!("{MARK}{team}")
}

pub(super) struct OwnershipClaim<'a> {
    pub object: &'a TopologyResource,
    /// The name of the user that the object is or concerns. Empty for other kinds.
    pub user: String,
    pub outcome: ClaimOutcome<'a>,
}

pub(super) enum ClaimOutcome<'a> {
    Wins,
    /// This other resource for the same broker object wins.
    Follows(&'a TopologyResource),
    /// It is not known yet which broker object the resource means.
    Open(Interruption),
    Loses(Interruption),
}

/// Decides on all objects of a stage.
pub(super) async fn of<'a>(
    pass: &Pass<'_>,
    cluster: &Cluster,
    listings: &mut Listings,
    objects: &[&'a TopologyResource],
) -> Result<Vec<OwnershipClaim<'a>>, Error> {
    let concerns_user =
        |it: &&TopologyResource| matches!(it.kind.stage, Stage::Users | Stage::TopicPermissions | Stage::Permissions);
    if objects.iter().any(concerns_user) {
        listings.read(pass.ctx, cluster, BTreeSet::from([Listing::Users, Listing::Permissions])).await?;
    }
    if cluster.machine_version >= WITH_ACLS
        && objects.iter().any(|it| concerns_user(it) && cluster.team_of(it).is_some())
    {
        listings.read(pass.ctx, cluster, BTreeSet::from([Listing::Acls])).await?;
    }
    if objects.iter().any(|object| cluster.selected.has(&object.namespace)) {
        listings.read(pass.ctx, cluster, BTreeSet::from([Listing::Vhosts])).await?;
    }
    let users = users_of(pass, cluster);
    let rules = Rules {
        cluster: &cluster.object,
        selected: &cluster.selected,
        uid: &cluster.uid,
        default_users: &cluster.default_users,
        listed: &listings.listed,
    };
    let mut claims = Vec::new();
    for object in objects {
        claims.push(claim(pass, &rules, &users, object).await);
    }
    choose_winners(cluster, &mut claims);
    Ok(claims)
}

/// The `User` objects that have their users, by namespace and name.
type Users<'a> = HashMap<(&'a str, &'a str), &'a TopologyResource>;

fn users_of<'a>(pass: &'a Pass, cluster: &Cluster) -> Users<'a> {
    let users =
        pass.of_stage(Stage::Users).into_iter().filter(|it| !it.is_deleting() && it.owns_object_in(&cluster.uid));
    users.map(|it| ((it.namespace.as_str(), it.name.as_str()), it)).collect()
}

async fn claim<'a>(
    pass: &Pass<'_>,
    rules: &Rules<'_>,
    users: &Users<'_>,
    object: &'a TopologyResource,
) -> OwnershipClaim<'a> {
    let without_user = |outcome| OwnershipClaim { object, user: String::new(), outcome };
    let refused = |why| without_user(ClaimOutcome::Loses(Interruption::stalled(Reason::NotAllowed, why)));
    if let Some(why) = rules.selected.unknown.clone().filter(|_| !rules.counts(&object.namespace)) {
        return without_user(ClaimOutcome::Open(Interruption::stalled(Reason::NotAllowed, why)));
    }
    // This comes first, so that no Secret is read that an object names which does not count.
    let foreign_vhost =
        || rules.selected.refusal(&object.namespace, &object.broker_object.key("").vhost?, rules.listed);
    if let Some(why) = refusal_of_spec(rules.cluster, object).or_else(foreign_vhost) {
        return refused(why);
    }
    if let Some(field) = object.oversized.first() {
        let message = format!("{field} has more than {} KiB as JSON: shorten it", MAX_TABLE_BYTES >> 10);
        return without_user(ClaimOutcome::Open(Interruption::stalled(Reason::InvalidSpec, message)));
    }
    let user = match (object.broker_object.source(), object.status().username.filter(|it| !it.is_empty())) {
        (Source::Nothing | Source::Uris { .. }, _) => Ok(String::new()),
        (Source::UserNamed(_) | Source::UserObject(_), Some(recorded)) if object.is_deleting() => Ok(recorded),
        (Source::UserNamed(name), _) => Ok(name.to_owned()),
        (Source::Login { .. }, Some(recorded)) if object.is_deleting() || rules.has_user(object, &recorded) => {
            Ok(recorded)
        }
        (Source::Login { service_account: Some(name), .. }, _) => {
            Ok(format!("{SERVICE_ACCOUNT}{}:{name}", object.namespace))
        }
        (Source::Login { secret, .. }, _) => user_credentials::initial_name(pass, object, secret).await,
        (Source::UserObject(name), _) => {
            let user = users.get(&(object.namespace.as_str(), name)).and_then(|user| user.status().username);
            let message =
                format!("waiting for User {name} of this namespace and cluster: create it, or see its status");
            user.ok_or_else(|| Interruption::waits(Reason::UserMissing, message))
        }
    };
    match user {
        Err(hold) => without_user(ClaimOutcome::Open(hold)),
        Ok(user) => match rules.refusal_of_user(object, &user) {
            Some(why) => OwnershipClaim { user, ..refused(why) },
            None => OwnershipClaim { object, user, outcome: ClaimOutcome::Wins },
        },
    }
}

/// Resources that may not have a broker object take no part, so they cannot keep it from others.
fn choose_winners(cluster: &Cluster, claims: &mut [OwnershipClaim]) {
    let mut rivals: Vec<&mut OwnershipClaim> =
        claims.iter_mut().filter(|it| matches!(it.outcome, ClaimOutcome::Wins)).collect();
    rivals.sort_by_cached_key(|claim| {
        let object = claim.object;
        // Deleted objects come last. Of those, the last one decides, and then the more careful one.
        let deletion = object.deleted.map(|at| {
            (
                !object.owns_object_in(&cluster.uid),
                Reverse(at),
                !object.retains(),
                !object.broker_object.keeps_messages(),
            )
        });
        // Times of creation have whole seconds. Within one, the resource that has the broker object keeps it.
        let age = (object.created, !object.has_finalizer(), &object.namespace, &object.name);
        (deletion, !has_priority(cluster, object), age)
    });
    let mut winners: HashMap<Key, &TopologyResource> = HashMap::new();
    for claim in rivals {
        let winner = *winners.entry(claim.object.broker_object.key(&claim.user)).or_insert(claim.object);
        if !std::ptr::eq(winner, claim.object) {
            claim.outcome = ClaimOutcome::Follows(winner);
        }
    }
}

/// The cluster's namespace wins over teams, but an upgrade of the operator changes no winner. A user belongs to the
/// namespace that has created it.
fn has_priority(cluster: &Cluster, object: &TopologyResource) -> bool {
    let yields = object.generation.is_some() && object.status().yielding_generation == object.generation;
    cluster.team_of(object).is_none() && object.kind.stage != Stage::Users && !yields
}

/// What a resource says if `winner` has its broker object.
pub(super) fn lost(
    cluster: &Cluster,
    object: &TopologyResource,
    winner: &TopologyResource,
    title: &str,
) -> Interruption {
    let (why, advice) = if object.namespace == winner.namespace {
        // Some changes, such as further partitions, cannot be taken back in the new object.
        let advice = "delete one of the two. If a commit has both renamed and changed an object, revert that commit, \
                      and then use two commits: first rename it, and then change it";
        ("is older", advice)
    } else if has_priority(cluster, winner) {
        ("is in the cluster's namespace", "delete one of the two")
    } else if cluster.team_of(object).is_none() && object.kind.stage != Stage::Users {
        ("is older", "delete one of the two, or change this spec to take over")
    } else {
        ("is older", "delete one of the two")
    };
    Interruption::stalled(Reason::OlderObject, format!("{winner} {why}, and also describes {title}: {advice}"))
}

pub(super) fn refusal_of_spec(cluster: &MessageQueueCluster, object: &TopologyResource) -> Option<String> {
    let team = team_of(cluster, object)?;
    match cluster.spec.vhosts_of_team(team) {
        Some(vhosts) => refusal_for_team(&*object.broker_object, vhosts),
        None => Some(format!("the cluster's spec.topology does not list namespace {team}, nor select it")),
    }
}

struct Rules<'a> {
    cluster: &'a MessageQueueCluster,
    selected: &'a SelectedTeams,
    uid: &'a str,
    default_users: &'a [String],
    listed: &'a Listed,
}

impl Rules<'_> {
    /// An object keeps the name of its user for as long as it has that user.
    fn has_user(&self, object: &TopologyResource, user: &str) -> bool {
        object.owns_object_in(self.uid) && self.listed.row(&Key::of_user(user)).is_some()
    }

    fn counts(&self, namespace: &str) -> bool {
        self.cluster.metadata.namespace.as_deref() == Some(namespace)
            || self.cluster.spec.vhosts_of_team(namespace).is_some()
    }

    fn refusal_of_user(&self, object: &TopologyResource, user: &str) -> Option<String> {
        let (team, source) = (team_of(self.cluster, object), object.broker_object.source());
        let is_user = matches!(source, Source::Login { .. });
        if operator_users::is_reserved(user) {
            return Some(format!("the name {user:?} is reserved for the operator's own users: choose another"));
        }
        let has_password = matches!(source, Source::Login { service_account: None, .. });
        if has_password && user.starts_with(SERVICE_ACCOUNT) && !self.has_user(object, user) {
            return Some(format!("the name {user:?} is reserved: choose another, or use serviceAccountName"));
        }
        if self.default_users.iter().any(|name| name == user) && (is_user || team.is_some()) {
            return Some(format!("{user:?} is the default user, which belongs to the cluster: choose another name"));
        }
        let needs_prefix = is_user && self.cluster.spec.topology.as_ref().is_some_and(|it| it.prefixed_user_names);
        if let Some(team) = team.filter(|team| needs_prefix && namespace_in(user) != Some(team)) {
            return Some(format!(
                "the cluster sets spec.topology.prefixedUserNames: choose a name that begins with \"{team}.\" instead of {user:?}"
            ));
        }
        let Some(row) = self.listed.row(&Key::of_user(user)) else {
            // ACLs can be written before their user exists, and were not meant for whoever takes the name.
            let is_of_others =
                |team| namespace_in(user) != Some(team) && self.reaches_beyond(Listing::Acls, user, team);
            if is_user && team.is_some_and(is_of_others) {
                return Some(format!(
                    "the name {user:?} has ACLs outside this namespace's virtual hosts: choose another"
                ));
            }
            let other =
                namespace_in(user).filter(|it| is_user && team.is_some_and(|team| team != *it) && self.counts(it));
            return other
                .map(|it| format!("names that begin with \"{it}.\" are reserved for namespace {it}: choose another"));
        };
        match (owner(&row), team) {
            (owner, team) if owner == team => None,
            // A team can take any free name. So only the name's form shows that its user is the one that was meant.
            (Some(owner), None) if matches!(source, Source::UserNamed(_)) => {
                let own = self.cluster.spec.vhosts_of_team(owner).unwrap_or_default();
                let is_within = object.broker_object.key(user).vhost.is_some_and(|vhost| own.contains(&vhost));
                (!is_within && namespace_in(user) != Some(owner)).then(|| format!(
                    "user {user:?} belongs to namespace {owner}, which does not have this virtual host: delete that user, or name one that begins with \"{owner}.\""
                ))
            }
            (None, Some(team)) if is_user && self.has_lost_its_mark(object, user, team) => None,
            (Some(owner), None) => {
                Some(format!("user {user:?} belongs to namespace {owner}: choose another name, or delete that user"))
            }
            (_, team) => Some(format!(
                "user {user:?} does not belong to this namespace: choose another name, or have an administrator give it the tag {}",
                team_tag(team.unwrap_or_default())
            )),
        }
    }

    /// Whoever sets a user's tags by hand also removes the mark. That is repaired like any other change, unless the
    /// user has been given more than the team has.
    fn has_lost_its_mark(&self, object: &TopologyResource, user: &str, team: &str) -> bool {
        let was_its = object.owns_object_in(self.uid) && object.has_ready_reason(Reason::Declared);
        was_its && ![Listing::Permissions, Listing::Acls].into_iter().any(|it| self.reaches_beyond(it, user, team))
    }

    /// Does the listing give the user access to a virtual host that the team does not have?
    fn reaches_beyond(&self, listing: Listing, user: &str, team: &str) -> bool {
        let own = self.cluster.spec.vhosts_of_team(team).unwrap_or_default();
        self.listed.rows(listing).any(|row| row["user"] == user && !own.iter().any(|vhost| row["vhost"] == **vhost))
    }
}

/// The namespace that a generated name begins with, or that of a ServiceAccount.
fn namespace_in(user: &str) -> Option<&str> {
    user.strip_prefix(SERVICE_ACCOUNT)
        .map_or(user.split_once('.'), |rest| rest.split_once(':'))
        .map(|(namespace, _)| namespace)
}

/// The team of a listed user.
fn owner(user: &Value) -> Option<&str> {
    user["tags"].as_array()?.iter().find_map(|tag| tag.as_str()?.strip_prefix(MARK))
}
