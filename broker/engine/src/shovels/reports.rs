//! Reports the status and metrics of the shovels and federation links that are assigned to this member.

use std::collections::BTreeMap;

use holdfast_machines::ids::MemberId;
use holdfast_shovel::link_config::{LinkName, Plan};
use holdfast_shovel::status::{Problem, State, Status};

use crate::api::Vhosts;
use crate::cluster::{Cluster, stop_serving_on_takeover};
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::shovels::Shovels;
use crate::shovels::definitions::{Definition, abridged, redacted_uris};
use crate::shovels::runner_lifecycle::Run;
use crate::stats::{LinkReport, OwnLink, Rate};

impl Shovels {
    fn running(&self) -> impl Iterator<Item = &Run> {
        self.runs.values().map(|run| &**run).filter(|run| !run.is_stopping())
    }

    pub(crate) fn own_links(&self, cx: &Cx) -> Vec<OwnLink> {
        let running = self.running().map(|run| OwnLink {
            name: run.name.clone(),
            status: run.runner.status(),
            forwarded: Rate::of(&run.forwarded, cx.wall_ms),
            since_ms: run.since_ms,
        });
        let waiting = self.waiting.iter().map(|(name, waiting)| OwnLink {
            name: name.clone(),
            status: Status { state: waiting.state, problem: waiting.problem.clone(), ..Status::default() },
            forwarded: Rate::default(),
            since_ms: waiting.since_ms,
        });
        running.chain(waiting).collect()
    }

    pub(crate) fn count_links(&self, metrics: &mut Metrics) {
        let waiting = self.waiting.iter().map(|(name, waiting)| (name, waiting.state));
        for (name, state) in self.running().map(|run| (&run.name, run.state)).chain(waiting) {
            metrics.links.add(&name.kind, state);
        }
        metrics.links.held_bytes = self.backpressure.held_bytes;
    }

    /// Describes the links that the metadata ask for, with what the members have `reported` of them.
    pub(crate) fn link_reports(
        &mut self,
        vhosts: &Vhosts,
        mut reported: Vec<(MemberId, OwnLink)>,
        cluster: &Cluster,
    ) -> Vec<LinkReport> {
        if let Some(meta) = cluster.metadata().filter(|_| !cluster.freshness.is_replaying()) {
            self.definitions.read(meta, cluster.freshness.applied());
        }
        // While a link moves, two members may report it. The later one stays in the map.
        reported.sort_by_key(|(_, link)| link.since_ms);
        let mut reported: BTreeMap<_, _> = reported.into_iter().map(|it| (it.1.name.clone(), it)).collect();
        let wanted = self.definitions.links.iter().filter(|(name, _)| vhosts.include(&name.vhost));
        wanted.map(|(name, definition)| report_of(name, definition, reported.remove(name), cluster)).collect()
    }
}

fn why_nobody_runs(cluster: &Cluster) -> Problem {
    let (cause, advice) = match stop_serving_on_takeover::closing(cluster.metadata()) {
        Some(_) => ("this cluster is handed over or superseded, and runs no links", "look at its successor"),
        None => (
            "no member runs the link: its local queue, or else the metadata group, has no reachable leader",
            "if this lasts for more than a few seconds, bring the missing members back",
        ),
    };
    Problem { cause: cause.into(), advice: advice.into() }
}

fn report_of(name: &LinkName, link: &Definition, own: Option<(MemberId, OwnLink)>, cluster: &Cluster) -> LinkReport {
    let member = own.as_ref().and_then(|(member, _)| cluster.member_view().name_of(*member));
    let (mut status, forwarded, since_ms) =
        own.map(|(_, it)| (it.status, it.forwarded, it.since_ms)).unwrap_or_default();
    if link.paused.is_some() {
        status.state = State::Paused;
    } else if member.is_none() {
        status.problem = Some(why_nobody_runs(cluster));
    }
    if let (Ok(plan), true) = (&link.plan, status.source_uri.is_empty()) {
        (status.source_uri, status.destination_uri) = redacted_uris(name, plan);
    }
    let plan = link.plan.clone().ok().map(abridged);
    let warnings = link.plan.as_ref().map(Plan::warnings).unwrap_or_default();
    LinkReport { name: name.clone(), member, status, paused: link.paused, plan, warnings, forwarded, since_ms }
}
