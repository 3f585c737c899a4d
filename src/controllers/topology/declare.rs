//! Creates, adopts and repairs the queues, exchanges, users and other broker objects that topology resources describe.
//!
//! Each call handles one stage of a reconcile. A resource is Ready only once the management API lists its broker
//! object.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use k8s_openapi::api::core::v1::Secret;
use kube::runtime::events::EventType;
use serde_json::json;

use super::{
    Pass, SOON,
    compact_resource::{Stage, TopologyResource},
    findings_status::Findings,
    kinds::{
        Comparison, Inputs, Key, Listed, Listing, Password, Request, Source,
        limits_conversion::{WITH_QUOTAS, unsupported_rate},
        path,
    },
    locked,
    management_client::{Cluster, Listings},
    operator_users,
    ownership_rules::{self, ClaimOutcome, OwnershipClaim},
    permission_user_change,
    restrict_before_granting::{self, Unapplied},
    shovel_federation_status::LinkStates,
    shovel_queue_creation_order,
    status_writer::Interruption,
    team_vhost_limits, topic_defaults, user_credentials,
};
use crate::{
    api::v1alpha1::{
        ConditionType, Reason,
        topology::{NameReference, TopologyStatus, VhostLimits},
    },
    broker_admin::AdminError,
    reconciler::{
        Error,
        blocked_reason::Blocker,
        conditions::{ConditionState, ConditionStatus},
    },
};

/// A resource that may have its broker object, with what its Secrets have given.
struct DesiredObject<'a> {
    object: &'a TopologyResource,
    user: String,
    mark: Option<String>,
    marks_vhost: bool,
    needs_verifiers: bool,
    machine_version: u32,
    team_limits: Option<VhostLimits>,
    password: Option<Password>,
    uris: Option<Arc<Secret>>,
}

/// What the work on the objects of a stage shares.
struct StageContext<'a> {
    pass: &'a Pass<'a>,
    cluster: &'a Cluster,
    listed: &'a Listed,
    links: Option<LinkStates>,
    unapplied: Vec<Unapplied<'a>>,
}

pub(super) async fn stage(
    pass: &Pass<'_>,
    cluster: &Cluster,
    listings: &mut Listings,
    objects: &[&TopologyResource],
) -> Result<(), Error> {
    let mut claims = ownership_rules::of(pass, cluster, listings, objects).await?;
    claims.retain(|claim| !claim.object.is_deleting());
    permission_user_change::release(pass, cluster, &listings.listed, &claims).await?;
    claims.retain(|claim| pass.has_budget_for(claim.object));
    // These wait until the winners have declared their broker objects.
    let (twins, claims): (Vec<_>, Vec<_>) = claims.into_iter().partition(may_be_twin);
    let winners = claims.iter().filter(|it| matches!(it.outcome, ClaimOutcome::Wins));
    let needed = winners.flat_map(listings_of).collect();
    let sent = Mutex::new(Vec::new());
    let unapplied = match claims.iter().any(|it| it.object.broker_object.may_grant_more(&it.user, &listings.listed)) {
        true => restrict_before_granting::unapplied(pass, cluster, listings).await?,
        false => Vec::new(),
    };
    let work = StageContext { unapplied, ..StageContext::reading(pass, cluster, listings, needed).await? };
    pass.each(claims, |claim| work.follow(claim, &sent)).await?;

    let changed = std::mem::take(&mut *locked(&sent));
    if !changed.is_empty() {
        listings.invalidate();
    }
    let needed = changed.iter().flat_map(|it| it.object.broker_object.listings()).copied();
    let needed = needed.chain(twins.iter().flat_map(listings_of)).collect();
    let work = StageContext::reading(pass, cluster, listings, needed).await?;
    pass.each(changed, |wanted| work.check(wanted)).await?;
    pass.each(twins, |claim| work.follow(claim, &sent)).await
}

/// A twin is a further object of the same kind and namespace whose spec is in effect too. It declares nothing.
/// Topics and super streams count as one kind.
fn may_be_twin(OwnershipClaim { object, outcome, .. }: &OwnershipClaim) -> bool {
    let is_alike = |it: &TopologyResource| {
        std::ptr::eq(it.kind, object.kind) || it.broker_object.is_partitioned() && object.broker_object.is_partitioned()
    };
    matches!(outcome, ClaimOutcome::Follows(it) if it.namespace == object.namespace && is_alike(it))
}

fn listings_of(OwnershipClaim { object, user, .. }: &OwnershipClaim) -> Vec<Listing> {
    let needs = object.broker_object.needs(user).into_iter().map(|key| key.listing);
    // A new virtual host gives the default user permissions.
    let users = (object.kind.stage == Stage::Vhosts).then_some(Listing::Users);
    object.broker_object.listings().iter().copied().chain(needs).chain(users).collect()
}

impl<'w> StageContext<'w> {
    async fn reading(
        pass: &'w Pass<'w>,
        cluster: &'w Cluster,
        listings: &'w mut Listings,
        needed: BTreeSet<Listing>,
    ) -> Result<Self, Error> {
        let has_links = needed.contains(&Listing::Shovels) || needed.contains(&Listing::Upstreams);
        listings.read(pass.ctx, cluster, needed).await?;
        let links = if has_links { Some(LinkStates::read(pass, cluster).await) } else { None };
        Ok(Self { pass, cluster, listed: &listings.listed, links, unapplied: Vec::new() })
    }

    /// Adds the object to `sent` if the cluster has taken requests for it.
    async fn follow<'a>(&self, claim: OwnershipClaim<'a>, sent: &Mutex<Vec<DesiredObject<'a>>>) -> Result<(), Error> {
        let may_be_twin = may_be_twin(&claim);
        let OwnershipClaim { object, user, outcome } = claim;
        let done = match outcome {
            ClaimOutcome::Loses(why) => return self.pass.give_up(object, why).await,
            ClaimOutcome::Open(hold) => Err(hold),
            ClaimOutcome::Wins => self.declare(object, user).await.map(|wanted| locked(sent).extend(wanted)),
            ClaimOutcome::Follows(winner) => {
                let lost = ownership_rules::lost(self.cluster, object, winner, &object.broker_object.title(&user));
                let joined = if may_be_twin { self.join(object, user, winner).await } else { Ok(false) };
                if matches!(joined, Ok(false)) {
                    return self.pass.give_up(object, lost).await;
                }
                joined.map(drop)
            }
        };
        self.pass.conclude(object, done).await
    }

    /// Makes the object Ready if it is a twin of `winner`, and returns whether it is.
    async fn join(
        &self,
        object: &TopologyResource,
        user: String,
        winner: &TopologyResource,
    ) -> Result<bool, Interruption> {
        self.check_needs(object, &user)?;
        let wanted = self.gather(object, user).await?;
        match wanted.compare(self.listed)? {
            Comparison::Same => {}
            _ if winner.is_arriving() => {
                return Err(Interruption::waits(Reason::NotInEffect, format!("waiting for {winner}")));
            }
            Comparison::CannotChange(why) if !std::ptr::eq(winner.kind, object.kind) => {
                self.pass.set_finalizer(object, false).await?;
                return Err(Interruption::stalled(Reason::CannotChange, why));
            }
            _ => return Ok(false),
        }
        self.pass.set_finalizer(object, true).await?;
        self.report_ready(&wanted).await.map(|()| true)
    }

    fn team_limits(&self, object: &TopologyResource) -> Option<&VhostLimits> {
        let vhost = (object.kind.stage == Stage::Vhosts).then(|| object.broker_object.key("").vhost)??;
        team_vhost_limits::of(self.cluster, &vhost, self.listed)
    }

    fn check_needs(&self, object: &TopologyResource, user: &str) -> Result<(), Interruption> {
        let (broker_object, cluster) = (&object.broker_object, self.cluster);
        if let Some(too_old) =
            broker_object.feature().and_then(|_| cluster.too_old_for(&broker_object.key(user).to_string()))
        {
            return Err(Interruption::Stalled(too_old));
        }
        let of_team = self.team_limits(object).and_then(|limits| match cluster.machine_version {
            ..WITH_QUOTAS => Some("limits in spec.topology"),
            version => unsupported_rate(&limits.rates, version).map(|_| "limits.readBytesPerSecond in spec.topology"),
        });
        if let Some(field) = broker_object.unsupported_field(cluster.machine_version).or(of_team) {
            let advice = "set the cluster's spec.version, or its spec.image, to a newer one";
            return Err(Interruption::stalled(
                Reason::BrokerTooOld,
                format!("the brokers are too old for {field}: {advice}"),
            ));
        }
        broker_object
            .needs(user)
            .iter()
            .find(|it| self.listed.row(it).is_none())
            .map_or(Ok(()), |it| Err(waiting_for(it)))
    }

    /// None if the broker object is as it should be.
    async fn declare<'a>(
        &self,
        object: &'a TopologyResource,
        user: String,
    ) -> Result<Option<DesiredObject<'a>>, Interruption> {
        let Self { pass, cluster, listed, .. } = *self;
        let (key, mut title) = (object.broker_object.key(&user), object.broker_object.title(&user));
        self.check_needs(object, &user)?;
        if object.broker_object.may_grant_more(&user, listed) {
            restrict_before_granting::admit(cluster, &self.unapplied, object, &user)?;
        }
        let wanted = self.gather(object, user).await?;
        // The user of a permission is another one if its object was replaced.
        let is_same_broker_object = object.status().username == wanted.status(cluster).username;
        let (was_ready, was_held) =
            (object.is_ready_in(&cluster.uid) && is_same_broker_object, object.owns_object_in(&cluster.uid));
        let is_first =
            !was_held || !is_same_broker_object || object.has_ready_reason(Reason::Declaring) || object.is_rejected();
        let mut status = wanted.status(cluster);
        let (mut requests, difference) = match wanted.compare(listed)? {
            Comparison::CannotChange(why) => {
                if is_first && shovel_queue_creation_order::replace(pass, cluster, object, status).await? {
                    return Ok(Some(wanted));
                }
                // The resource's own declaration has failed, so somebody else has made this broker object.
                if is_first || object.has_ready_reason(Reason::BrokerRefuses) {
                    pass.set_finalizer(object, false).await?;
                }
                return Err(Interruption::stalled(Reason::CannotChange, why));
            }
            Comparison::Same => (Vec::new(), None),
            Comparison::Missing(requests) => (requests, Some("was missing".to_owned())),
            Comparison::Differs { what, requests } => (requests, Some(format!("differed in {what}"))),
        };
        let is_missing = listed.row(&key).is_none();
        if is_missing {
            topic_defaults::add_to(&mut requests, cluster, object)?;
            status.declared_queues =
                shovel_queue_creation_order::left_to(pass, cluster, object, &wanted.inputs(), listed)?;
        }
        status.grant_pending |= is_missing && key.listing == Listing::Vhosts;
        if status.grant_pending {
            requests.extend(self.grants(&key));
        }
        pass.set_finalizer(object, true).await?;
        if requests.is_empty() {
            self.report_ready(&wanted).await?;
        } else if !was_held || !is_same_broker_object {
            let declaring = Blocker { reason: Reason::Declaring, message: format!("declaring {title}") };
            pass.report(object, status, ConditionType::Reconciling, &declaring).await?;
        }
        if !was_held && !is_missing {
            pass.publish_event(object, EventType::Normal, Reason::Adopted, &format!("{title} exists, and is adopted"))
                .await;
        }
        if requests.is_empty() {
            return Ok(None);
        }
        // This comes first, since an object whose repair needs a second attempt is no longer Ready by then.
        if let Some(difference) = difference.filter(|_| was_ready) {
            let (type_, reason, note) = match self.changed_secret(object) {
                Some(name) => (EventType::Normal, Reason::SecretChanged, format!("{title} follows Secret {name}")),
                None => (EventType::Warning, Reason::Repaired, format!("{title} {difference}, and is declared again")),
            };
            pass.publish_event(object, type_, reason, &note).await;
        }
        if let Err(error) = operator_users::send(pass.ctx, cluster, object, &requests).await {
            if let AdminError::Refused { status, .. } = error {
                let is_closed = matches!(status, 400 | 413)
                    && restrict_before_granting::fail_closed(pass, cluster, object, &wanted.user, listed).await;
                if is_closed {
                    title += ", so all routing keys are denied until you correct or delete this object";
                }
                // It is written with the condition that reports the refusal.
                locked(&object.stored).status.rejected = Some(is_first && !is_closed);
            }
            return Err(cluster.refused(&title, error));
        }
        if object.kind.stage == Stage::Links {
            pass.next_within(SOON);
        }
        Ok(Some(wanted))
    }

    /// As in RabbitMQ, where the default user creates the virtual hosts.
    fn grants(&self, vhost: &Key) -> Vec<Request> {
        let users = self.cluster.default_users.iter().filter(|user| self.listed.row(&Key::of_user(user)).is_some());
        let grant = |user: &String| {
            let at = path(&["permissions", vhost.vhost.as_deref().unwrap_or_default(), user]);
            Request::put(at, json!({ "configure": ".*", "write": ".*", "read": ".*" }))
        };
        BTreeSet::from_iter(users).into_iter().map(grant).collect()
    }

    async fn gather<'a>(&self, object: &'a TopologyResource, user: String) -> Result<DesiredObject<'a>, Interruption> {
        let Self { pass, cluster, .. } = *self;
        let mark = cluster.team_of(object).map(ownership_rules::team_tag);
        let marks_vhost = cluster.selected.has(&object.namespace);
        let team_limits = self.team_limits(object).cloned();
        let mut wanted = DesiredObject {
            object,
            user,
            mark,
            marks_vhost,
            needs_verifiers: cluster.stores_verifiers,
            machine_version: cluster.machine_version,
            team_limits,
            password: None,
            uris: None,
        };
        match object.broker_object.source() {
            Source::Login { secret, .. } => {
                wanted.password = Some(
                    user_credentials::reconcile_secret(
                        pass,
                        &cluster.object,
                        &cluster.connection,
                        object,
                        &wanted.user,
                        secret,
                    )
                    .await?,
                );
            }
            Source::Uris { secret } => wanted.uris = Some(pass.named_secret(object, secret).await?),
            Source::Nothing | Source::UserNamed(_) | Source::UserObject(_) => {}
        }
        Ok(wanted)
    }

    fn changed_secret(&self, object: &TopologyResource) -> Option<String> {
        let names = match object.broker_object.source() {
            Source::Uris { secret } => vec![secret.to_owned()],
            Source::Login { secret, .. } => {
                secret.map(str::to_owned).into_iter().chain([user_credentials::secret_name(object)]).collect()
            }
            Source::Nothing | Source::UserNamed(_) | Source::UserObject(_) => Vec::new(),
        };
        names.into_iter().find(|name| self.pass.secrets.has_changed(object, name))
    }

    /// Looks whether the requests have had their effect. A broker ignores fields that it does not know.
    async fn check(&self, wanted: DesiredObject<'_>) -> Result<(), Error> {
        let title = wanted.object.broker_object.title(&wanted.user);
        let done = match wanted.compare(self.listed) {
            Ok(Comparison::Same) => self.report_ready(&wanted).await,
            Ok(Comparison::CannotChange(why)) => Err(Interruption::stalled(Reason::CannotChange, why)),
            Ok(Comparison::Missing(_)) => Err(Interruption::waits(
                Reason::NotInEffect,
                format!("{title} was declared, but the cluster does not list it"),
            )),
            Ok(Comparison::Differs { what, .. }) => {
                let message = format!("{title} was declared, but still differs in {what}");
                let too_old = self.cluster.too_old_for(&format!("{what} of {title}"));
                Err(Interruption::Stalled(too_old.unwrap_or(Blocker { reason: Reason::NotInEffect, message })))
            }
            Err(hold) => Err(hold),
        };
        self.pass.conclude(wanted.object, done).await
    }

    async fn report_ready(&self, wanted: &DesiredObject<'_>) -> Result<(), Interruption> {
        let (key, title) =
            (wanted.object.broker_object.key(&wanted.user), wanted.object.broker_object.title(&wanted.user));
        let ready = ConditionState::new(ConditionStatus::True, Reason::Declared, format!("the cluster has {title}"));
        let mut verdicts = vec![(ConditionType::Ready, ready)];
        verdicts.extend(self.links.as_ref().map(|links| (ConditionType::LinkRunning, links.verdict(self.pass, &key))));
        let mut status = TopologyStatus {
            rejected: None,
            grant_pending: false,
            yielding_generation: None,
            ..wanted.status(self.cluster)
        };
        let object = &*wanted.object.broker_object;
        if (key.listing == Listing::Queues || object.is_partitioned())
            && let Some(findings) = self.pass.findings.get_or_init(|| Findings::read(self.pass, self.cluster)).await
        {
            status.findings = findings.of(object);
        }
        // A queue that has had an object is never replaced.
        status.declared_queues.retain(|queue| {
            let (key, queues) = (Key::of_queue(&queue.vhost, &queue.name), self.pass.of_stage(Stage::Queues));
            !queues.iter().any(|it| it.broker_object.key("") == key && it.is_ready_in(&self.cluster.uid))
        });
        self.pass.write_status(wanted.object, status, verdicts).await.map(drop)
    }
}

impl DesiredObject<'_> {
    fn inputs(&self) -> Inputs<'_> {
        let Self { user, mark, password, uris, .. } = self;
        Inputs {
            user,
            mark: mark.as_deref(),
            marks_vhost: self.marks_vhost,
            needs_verifiers: self.needs_verifiers,
            machine_version: self.machine_version,
            team_limits: self.team_limits.as_ref(),
            password: password.as_ref(),
            uris: uris.as_deref(),
        }
    }

    fn compare(&self, listed: &Listed) -> Result<Comparison, Interruption> {
        self.object
            .broker_object
            .compare(&self.inputs(), listed)
            .map_err(|why| Interruption::stalled(Reason::InvalidSpec, why.to_string()))
    }

    /// The status, with all that a deletion needs to know.
    fn status(&self, cluster: &Cluster) -> TopologyStatus {
        TopologyStatus {
            cluster_uid: Some(cluster.uid.clone()),
            username: Some(self.user.clone()).filter(|user| !user.is_empty()),
            credentials: self
                .password
                .as_ref()
                .map(|_| NameReference { name: user_credentials::secret_name(self.object) }),
            ..self.object.status()
        }
    }
}

fn waiting_for(missing: &Key) -> Interruption {
    let reason = match missing.listing {
        Listing::Vhosts => Reason::VhostMissing,
        Listing::Users => Reason::UserMissing,
        Listing::Queues => Reason::QueueMissing,
        _ => Reason::ExchangeMissing,
    };
    Interruption::waits(reason, format!("waiting for {missing}"))
}
