//! Declares, adopts and repairs the things of one stage. An object is Ready only once a listing shows its thing.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use k8s_openapi::api::core::v1::Secret;
use kube::runtime::events::EventType;
use serde_json::json;

use super::{
    Pass, SOON, callers,
    claims::{self, Claim, Standing},
    cluster::{Cluster, Listings},
    credentials,
    declared::{Declared, Stage},
    former_users,
    kinds::{Comparison, Inputs, Key, Listed, Listing, Password, Request, Source, limits::WITH_QUOTAS, path},
    link_states::LinkStates,
    locked,
    record::Hold,
    restrictions::{self, Unapplied},
    shovel_queues, team_limits, topic_defaults,
};
use crate::{
    api::v1alpha1::{
        ConditionType, Reason,
        topology::{NameReference, TopologyStatus, VhostLimits},
    },
    broker_admin::AdminError,
    reconciler::{
        Error,
        blocker::Blocker,
        conditions::{Truth, Verdict},
    },
};

/// An object that may have its thing, with what its Secrets have given.
struct Wanted<'a> {
    object: &'a Declared,
    user: String,
    mark: Option<String>,
    marks_vhost: bool,
    needs_verifiers: bool,
    team_limits: Option<VhostLimits>,
    password: Option<Password>,
    uris: Option<Arc<Secret>>,
}

/// What the work on the objects of a stage shares.
struct Work<'a> {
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
    objects: &[&Declared],
) -> Result<(), Error> {
    let mut claims = claims::of(pass, cluster, listings, objects).await?;
    claims.retain(|claim| !claim.object.is_deleting());
    former_users::release(pass, cluster, &listings.listed, &claims).await?;
    claims.retain(|claim| pass.has_room_for(claim.object));
    // These wait until the winners have declared their things.
    let (twins, claims): (Vec<_>, Vec<_>) = claims.into_iter().partition(may_be_twin);
    let winners = claims.iter().filter(|it| matches!(it.standing, Standing::Wins));
    let needed = winners.flat_map(listings_of).collect();
    let sent = Mutex::new(Vec::new());
    let unapplied = match claims.iter().any(|it| it.object.thing.may_grant_more(&it.user, &listings.listed)) {
        true => restrictions::unapplied(pass, cluster, listings).await?,
        false => Vec::new(),
    };
    let work = Work { unapplied, ..Work::reading(pass, cluster, listings, needed).await? };
    pass.each(claims, |claim| work.follow(claim, &sent)).await?;

    let changed = std::mem::take(&mut *locked(&sent));
    if !changed.is_empty() {
        listings.outdate();
    }
    let needed = changed.iter().flat_map(|it| it.object.thing.listings()).copied();
    let needed = needed.chain(twins.iter().flat_map(listings_of)).collect();
    let work = Work::reading(pass, cluster, listings, needed).await?;
    pass.each(changed, |wanted| work.check(wanted)).await?;
    pass.each(twins, |claim| work.follow(claim, &sent)).await
}

/// A twin is a further object of the same kind and namespace whose spec is in effect too. It declares nothing.
/// Topics and super streams count as one kind.
fn may_be_twin(Claim { object, standing, .. }: &Claim) -> bool {
    let is_alike = |it: &Declared| {
        std::ptr::eq(it.kind, object.kind) || it.thing.is_partitioned() && object.thing.is_partitioned()
    };
    matches!(standing, Standing::Follows(it) if it.namespace == object.namespace && is_alike(it))
}

fn listings_of(Claim { object, user, .. }: &Claim) -> Vec<Listing> {
    let needs = object.thing.needs(user).into_iter().map(|key| key.listing);
    // A new virtual host gives the default user permissions.
    let users = (object.kind.stage == Stage::Vhosts).then_some(Listing::Users);
    object.thing.listings().iter().copied().chain(needs).chain(users).collect()
}

impl<'w> Work<'w> {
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
    async fn follow<'a>(&self, claim: Claim<'a>, sent: &Mutex<Vec<Wanted<'a>>>) -> Result<(), Error> {
        let may_be_twin = may_be_twin(&claim);
        let Claim { object, user, standing } = claim;
        let done = match standing {
            Standing::Loses(why) => return self.pass.give_up(object, why).await,
            Standing::Open(hold) => Err(hold),
            Standing::Wins => self.declare(object, user).await.map(|wanted| locked(sent).extend(wanted)),
            Standing::Follows(winner) => {
                let lost = claims::lost(self.cluster, object, winner, &object.thing.title(&user));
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
    async fn join(&self, object: &Declared, user: String, winner: &Declared) -> Result<bool, Hold> {
        self.check_needs(object, &user)?;
        let wanted = self.gather(object, user).await?;
        match wanted.compare(self.listed)? {
            Comparison::Same => {}
            _ if winner.is_arriving() => return Err(Hold::waits(Reason::NotInEffect, format!("waiting for {winner}"))),
            Comparison::CannotChange(why) if !std::ptr::eq(winner.kind, object.kind) => {
                self.pass.set_finalizer(object, false).await?;
                return Err(Hold::stalled(Reason::CannotChange, why));
            }
            _ => return Ok(false),
        }
        self.pass.set_finalizer(object, true).await?;
        self.say_ready(&wanted).await.map(|()| true)
    }

    fn team_limits(&self, object: &Declared) -> Option<&VhostLimits> {
        let vhost = (object.kind.stage == Stage::Vhosts).then(|| object.thing.key("").vhost)??;
        team_limits::of(self.cluster, &vhost, self.listed)
    }

    fn check_needs(&self, object: &Declared, user: &str) -> Result<(), Hold> {
        let (thing, cluster) = (&object.thing, self.cluster);
        if let Some(too_old) = thing.feature().and_then(|_| cluster.too_old_for(&thing.key(user).to_string())) {
            return Err(Hold::Stalled(too_old));
        }
        let of_team = self.team_limits(object).filter(|_| cluster.machine_version < WITH_QUOTAS);
        if let Some(field) = thing.field_beyond(cluster.machine_version).or(of_team.map(|_| "limits in spec.topology"))
        {
            let advice = "set the cluster's spec.version, or its spec.image, to a newer one";
            return Err(Hold::stalled(Reason::BrokerTooOld, format!("the brokers are too old for {field}: {advice}")));
        }
        thing.needs(user).iter().find(|it| self.listed.row(it).is_none()).map_or(Ok(()), |it| Err(waiting_for(it)))
    }

    /// None if the thing is as it should be.
    async fn declare<'a>(&self, object: &'a Declared, user: String) -> Result<Option<Wanted<'a>>, Hold> {
        let Self { pass, cluster, listed, .. } = *self;
        let (key, mut title) = (object.thing.key(&user), object.thing.title(&user));
        self.check_needs(object, &user)?;
        if object.thing.may_grant_more(&user, listed) {
            restrictions::admit(cluster, &self.unapplied, object, &user)?;
        }
        let wanted = self.gather(object, user).await?;
        // The user of a permission is another one if its object was replaced.
        let is_same_thing = object.status().username == wanted.status(cluster).username;
        let (was_ready, was_held) = (object.is_ready_in(&cluster.uid) && is_same_thing, object.holds_in(&cluster.uid));
        let is_first = !was_held || !is_same_thing || object.says(Reason::Declaring) || object.is_rejected();
        let mut status = wanted.status(cluster);
        let (mut requests, difference) = match wanted.compare(listed)? {
            Comparison::CannotChange(why) => {
                if is_first && shovel_queues::replace(pass, cluster, object, status).await? {
                    return Ok(Some(wanted));
                }
                // The object's own declaration has failed, so somebody else has made this thing.
                if is_first || object.says(Reason::BrokerRefuses) {
                    pass.set_finalizer(object, false).await?;
                }
                return Err(Hold::stalled(Reason::CannotChange, why));
            }
            Comparison::Same => (Vec::new(), None),
            Comparison::Missing(requests) => (requests, Some("was missing".to_owned())),
            Comparison::Differs { what, requests } => (requests, Some(format!("differed in {what}"))),
        };
        let is_missing = listed.row(&key).is_none();
        if is_missing {
            topic_defaults::add_to(&mut requests, cluster, object)?;
            status.declared_queues = shovel_queues::left_to(pass, cluster, object, &wanted.inputs(), listed)?;
        }
        status.grant_pending |= is_missing && key.listing == Listing::Vhosts;
        if status.grant_pending {
            requests.extend(self.grants(&key));
        }
        pass.set_finalizer(object, true).await?;
        if requests.is_empty() {
            self.say_ready(&wanted).await?;
        } else if !was_held || !is_same_thing {
            let declaring = Blocker { reason: Reason::Declaring, message: format!("declaring {title}") };
            pass.say(object, status, ConditionType::Reconciling, &declaring).await?;
        }
        if !was_held && !is_missing {
            pass.announce(object, EventType::Normal, Reason::Adopted, &format!("{title} exists, and is adopted")).await;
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
            pass.announce(object, type_, reason, &note).await;
        }
        if let Err(error) = callers::send(pass.ctx, cluster, object, &requests).await {
            if let AdminError::Refused { status, .. } = error {
                let is_closed = matches!(status, 400 | 413)
                    && restrictions::fail_closed(pass, cluster, object, &wanted.user, listed).await;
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

    async fn gather<'a>(&self, object: &'a Declared, user: String) -> Result<Wanted<'a>, Hold> {
        let Self { pass, cluster, .. } = *self;
        let mark = cluster.team_of(object).map(claims::mark);
        let marks_vhost = cluster.selected.has(&object.namespace);
        let team_limits = self.team_limits(object).cloned();
        let mut wanted = Wanted {
            object,
            user,
            mark,
            marks_vhost,
            needs_verifiers: cluster.stores_verifiers,
            team_limits,
            password: None,
            uris: None,
        };
        match object.thing.source() {
            Source::Login { secret, .. } => {
                wanted.password = Some(
                    credentials::settle(pass, &cluster.object, &cluster.connection, object, &wanted.user, secret)
                        .await?,
                );
            }
            Source::Uris { secret } => wanted.uris = Some(pass.named_secret(object, secret).await?),
            Source::Nothing | Source::UserNamed(_) | Source::UserObject(_) => {}
        }
        Ok(wanted)
    }

    fn changed_secret(&self, object: &Declared) -> Option<String> {
        let names = match object.thing.source() {
            Source::Uris { secret } => vec![secret.to_owned()],
            Source::Login { secret, .. } => {
                secret.map(str::to_owned).into_iter().chain([credentials::secret_name(object)]).collect()
            }
            Source::Nothing | Source::UserNamed(_) | Source::UserObject(_) => Vec::new(),
        };
        names.into_iter().find(|name| self.pass.secrets.has_changed(object, name))
    }

    /// Looks whether the requests have had their effect. A broker ignores fields that it does not know.
    async fn check(&self, wanted: Wanted<'_>) -> Result<(), Error> {
        let title = wanted.object.thing.title(&wanted.user);
        let done = match wanted.compare(self.listed) {
            Ok(Comparison::Same) => self.say_ready(&wanted).await,
            Ok(Comparison::CannotChange(why)) => Err(Hold::stalled(Reason::CannotChange, why)),
            Ok(Comparison::Missing(_)) => {
                Err(Hold::waits(Reason::NotInEffect, format!("{title} was declared, but the cluster does not list it")))
            }
            Ok(Comparison::Differs { what, .. }) => {
                let message = format!("{title} was declared, but still differs in {what}");
                let too_old = self.cluster.too_old_for(&format!("{what} of {title}"));
                Err(Hold::Stalled(too_old.unwrap_or(Blocker { reason: Reason::NotInEffect, message })))
            }
            Err(hold) => Err(hold),
        };
        self.pass.conclude(wanted.object, done).await
    }

    async fn say_ready(&self, wanted: &Wanted<'_>) -> Result<(), Hold> {
        let (key, title) = (wanted.object.thing.key(&wanted.user), wanted.object.thing.title(&wanted.user));
        let ready = Verdict::new(Truth::True, Reason::Declared, format!("the cluster has {title}"));
        let mut verdicts = vec![(ConditionType::Ready, ready)];
        verdicts.extend(self.links.as_ref().map(|links| (ConditionType::LinkRunning, links.verdict(self.pass, &key))));
        let mut status = TopologyStatus {
            rejected: None,
            grant_pending: false,
            yielding_generation: None,
            ..wanted.status(self.cluster)
        };
        // A queue that has had an object is never replaced.
        status.declared_queues.retain(|queue| {
            let (key, queues) = (Key::of_queue(&queue.vhost, &queue.name), self.pass.of_stage(Stage::Queues));
            !queues.iter().any(|it| it.thing.key("") == key && it.is_ready_in(&self.cluster.uid))
        });
        self.pass.write_status(wanted.object, status, verdicts).await.map(drop)
    }
}

impl Wanted<'_> {
    fn inputs(&self) -> Inputs<'_> {
        let Self { user, mark, password, uris, .. } = self;
        Inputs {
            user,
            mark: mark.as_deref(),
            marks_vhost: self.marks_vhost,
            needs_verifiers: self.needs_verifiers,
            team_limits: self.team_limits.as_ref(),
            password: password.as_ref(),
            uris: uris.as_deref(),
        }
    }

    fn compare(&self, listed: &Listed) -> Result<Comparison, Hold> {
        self.object
            .thing
            .compare(&self.inputs(), listed)
            .map_err(|why| Hold::stalled(Reason::InvalidSpec, why.to_string()))
    }

    /// The status, with all that a deletion needs to know.
    fn status(&self, cluster: &Cluster) -> TopologyStatus {
        TopologyStatus {
            cluster_uid: Some(cluster.uid.clone()),
            username: Some(self.user.clone()).filter(|user| !user.is_empty()),
            credentials: self.password.as_ref().map(|_| NameReference { name: credentials::secret_name(self.object) }),
            ..self.object.status()
        }
    }
}

fn waiting_for(missing: &Key) -> Hold {
    let reason = match missing.listing {
        Listing::Vhosts => Reason::VhostMissing,
        Listing::Users => Reason::UserMissing,
        Listing::Queues => Reason::QueueMissing,
        _ => Reason::ExchangeMissing,
    };
    Hold::waits(reason, format!("waiting for {missing}"))
}
