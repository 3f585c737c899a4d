//! Chooses the zone that each member's pod may run in.
//!
//! A changed placement restarts no member. The new template is written immediately, and applies to later pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use super::{
    observe::{MemberFacts, ObservedCluster},
    validate_zone_drain,
};
use crate::api::v1alpha1::{MessageQueueCluster, Names, PlacementSpec, WhenUnsatisfiable};

/// The scheduler's message contains these words if nodes lack the label for zones.
const WITHOUT_LABEL: &str = "missing required label";

/// Where a pod may run. StatefulSet and pod have this as an annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placement {
    /// In this zone only.
    Zone(String),
    /// Spread evenly over the zones.
    Spread(WhenUnsatisfiable),
    /// Spread evenly over at least this many zones, even if fewer have nodes.
    AtLeast(i32),
}

impl Placement {
    /// The zone that an annotation pins a member to.
    pub fn zone_in(annotation: &str) -> Option<&str> {
        annotation.strip_prefix("zone=")
    }
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Zone(zone) => write!(f, "zone={zone}"),
            Self::Spread(when_unsatisfiable) => write!(f, "{when_unsatisfiable:?}"),
            Self::AtLeast(zones) => write!(f, "minDomains={zones}"),
        }
    }
}

/// A member that is being replaced, and the one that takes its place.
#[derive(Clone, Debug, Default)]
pub struct MemberReplacement {
    predecessor: Option<u32>,
    successor: Option<u32>,
    /// Is the predecessor replaced for its storage class or on request? Its successor then takes its zone even if the
    /// spec lists none. The scheduler could choose any zone, since the members are spread evenly while both exist.
    keeps_zone: bool,
    /// The only zone that the successor may take, if the replacement is to even out the zones.
    target_zone: Option<String>,
}

impl MemberReplacement {
    pub fn of(mqc: &MessageQueueCluster, of_other_classes: &BTreeSet<u32>, observed: &ObservedCluster) -> Self {
        let status = mqc.status_or_default();
        let is_replaced = status.leaving.as_ref().is_some_and(|leaving| leaving.replaced_because.is_some());
        let predecessor = status.leaving_member().filter(|_| is_replaced);
        let needs_volume = |it: &u32| of_other_classes.contains(it) || observed.requests.replacements.contains(it);
        let keeps_zone = predecessor.is_some_and(|it| needs_volume(&it) && !observed.lost.contains_key(&it));
        Self {
            predecessor,
            successor: status.successor(),
            keeps_zone,
            target_zone: status.leaving.and_then(|it| it.target_zone),
        }
    }
}

/// The present zones of the members, and where their next pods may run.
#[derive(Clone, Debug)]
pub struct MemberZones {
    present: BTreeMap<u32, String>,
    next: BTreeMap<u32, Placement>,
    /// For members without a volume, the zones in which they have found no node.
    tried: BTreeMap<u32, Vec<String>>,
    listed: Vec<String>,
    /// Zones in which no new member is to run. Empty if no other zone is left.
    drained: Vec<String>,
}

impl MemberZones {
    /// Finds the zones of all members. Existing members stay in their zones. If `spec.placement` lists zones, a
    /// successor goes to its predecessor's zone, and each other new member to the listed zone with the fewest members.
    pub fn find(
        spec: &PlacementSpec,
        names: &Names,
        members: &[u32],
        replacement: MemberReplacement,
        observed: &ObservedCluster,
    ) -> Self {
        let present_zone = |number: &u32| Some((*number, present_zone(names, *number, observed)?.to_owned()));
        let mut present: BTreeMap<u32, String> = members.iter().filter_map(present_zone).collect();
        let mut pinned = present.clone();
        pinned.retain(|_, zone| spec.zones.contains(zone));
        let mut tried: BTreeMap<u32, Vec<String>> = BTreeMap::new();
        for (number, member) in observed.members.iter().filter(|(_, member)| !member.was_bound()) {
            let mut zones = member.stateful_set.as_ref().map(|set| set.tried_zones.clone()).unwrap_or_default();
            if let Some(zone) = pinned.get(number).filter(|_| member.waits_in_vain) {
                zones.retain(|it| it != zone);
                zones.push(zone.clone());
            }
            tried.insert(*number, zones);
        }
        let mut new: Vec<u32> = members.iter().copied().filter(|n| needs_a_zone(spec, names, *n, observed)).collect();
        if let (Some(successor), Some(zone)) = (replacement.successor, &replacement.target_zone)
            && !observed.members.get(&successor).is_some_and(MemberFacts::was_bound)
        {
            new.retain(|number| *number != successor);
            pinned.insert(successor, zone.clone());
        }
        new.sort_by_key(|number| Some(*number) != replacement.successor);
        for number in new {
            let mut others = pinned.clone();
            others.retain(|other, _| *other != number && Some(*other) != replacement.predecessor);
            others.retain(|other, _| replacement.successor == Some(number) || !observed.is_given_up(*other));
            let predecessor = replacement.predecessor.filter(|_| Some(number) == replacement.successor);
            let inherited = predecessor.and_then(|predecessor| present.get(&predecessor)).map(String::as_str);
            let tried = tried.get(&number).map_or(&[][..], Vec::as_slice);
            let Some(zone) = choose(spec, &others, inherited, tried, observed) else { continue };
            if pinned.insert(number, zone.clone()).is_some() {
                present.insert(number, zone.clone());
            }
        }
        if let MemberReplacement {
            predecessor: Some(predecessor),
            successor: Some(successor),
            keeps_zone: true,
            target_zone: None,
        } = replacement
            && spec.zones.is_empty()
            && !observed.members.get(&successor).is_some_and(MemberFacts::was_bound)
            && let Some(zone) = present.get(&predecessor).filter(|zone| !spec.drain_zones.contains(zone))
        {
            pinned.insert(successor, zone.clone());
        }
        // The scheduler does not count a drained zone, so its member might find no place.
        let min_domains = spec.min_domains.filter(|_| spec.drain_zones.is_empty());
        let next = |number: &u32| {
            let spread = || match (strictness(spec, observed.members.get(number), observed.zones.as_ref()), min_domains)
            {
                (WhenUnsatisfiable::DoNotSchedule, Some(zones)) => Placement::AtLeast(zones),
                (strictness, _) => Placement::Spread(strictness),
            };
            (*number, pinned.get(number).cloned().map_or_else(spread, Placement::Zone))
        };
        let next = members.iter().map(next).collect();
        let drained = match validate_zone_drain::is_none_left(spec, observed.zones.as_ref()) {
            true => Vec::new(),
            false => spec.drain_zones.clone(),
        };
        Self { present, next, tried, listed: spec.zones.clone(), drained }
    }

    pub fn is_drained(&self, number: u32) -> bool {
        self.present_zone(number).is_some_and(|zone| self.drained.iter().any(|drained| drained == zone))
    }

    /// The zones that the member's next pod must avoid. A member that is already in such a zone stays there until it is
    /// replaced.
    pub fn avoided(&self, number: u32) -> &[String] {
        if self.is_drained(number) { &[] } else { &self.drained }
    }

    /// The zones of `placement.drainZones` in which no member is left.
    pub fn emptied(&self) -> Vec<String> {
        let is_empty = |zone: &&String| !self.present.values().any(|present| present == *zone);
        self.drained.iter().filter(is_empty).cloned().collect()
    }

    /// The zones in which no new member is to run.
    pub fn drained(&self) -> &[String] {
        &self.drained
    }

    /// The zones in which the member has found no node.
    pub fn tried(&self, number: u32) -> &[String] {
        self.tried.get(&number).map_or(&[], Vec::as_slice)
    }

    /// The placement of the member's next pod.
    pub fn next(&self, number: u32) -> &Placement {
        self.next.get(&number).unwrap_or(&Placement::Spread(WhenUnsatisfiable::ScheduleAnyway))
    }

    /// The zone that the member is in, or was created for.
    pub fn present_zone(&self, number: u32) -> Option<&str> {
        self.present.get(&number).map(String::as_str)
    }

    /// The zones of all members, and the zones that the spec lists.
    pub fn zones(&self) -> BTreeSet<&str> {
        self.present.values().chain(&self.listed).map(String::as_str).collect()
    }
}

/// The zone that the member is in. If it has a volume, the StatefulSet comes last, because its zone may differ from the
/// volume's.
pub fn present_zone<'a>(names: &Names, number: u32, observed: &'a ObservedCluster) -> Option<&'a str> {
    let member = observed.members.get(&number)?;
    let pod = member.pod.as_ref().and_then(|pod| pod.zone.as_deref());
    let noted = || member.volume.as_ref()?.zone.as_deref();
    let told = || {
        let (_, health) = observed.quorum_member()?;
        let known = health.members.iter().find(|known| known.name == names.pod(number))?;
        Some(known.zone.as_str()).filter(|zone| !zone.is_empty())
    };
    let pinned = || member.stateful_set.as_ref()?.zone.as_deref();
    match member.was_bound() {
        true => pod.or_else(noted).or_else(told).or_else(pinned),
        false => pod.or_else(pinned).or_else(noted).or_else(told),
    }
}

/// Is one of the listed zones to be chosen for the member? A member that nothing ties to its zone yet leaves it if the
/// zone is drained, or has had no node for it for too long.
pub fn needs_a_zone(spec: &PlacementSpec, names: &Names, number: u32, observed: &ObservedCluster) -> bool {
    let member = observed.members.get(&number);
    if spec.zones.is_empty() || member.is_some_and(MemberFacts::was_bound) {
        return false;
    }
    let zone = present_zone(names, number, observed).and_then(|zone| spec.zones.iter().find(|listed| *listed == zone));
    let (Some(member), Some(zone)) = (member, zone) else { return true };
    member.waits_in_vain || (member.is_unplaced() && spec.drain_zones.contains(zone))
}

/// The listed zone for a member that [needs one](needs_a_zone). `others` are the zones of the members that stay,
/// `inherited` is the zone of its predecessor, and `tried` are those in which it has found no node, the last one last.
fn choose<'a>(
    spec: &'a PlacementSpec,
    others: &BTreeMap<u32, String>,
    inherited: Option<&str>,
    tried: &[String],
    observed: &ObservedCluster,
) -> Option<&'a String> {
    let members_in = |zone: &'a String| others.iter().filter(move |(_, of)| *of == zone).map(|(number, _)| number);
    let waits = |number: &u32| {
        let member = observed.members.get(number);
        member.is_some_and(|it| it.is_unplaced() && it.pod.as_ref().is_some_and(|pod| pod.unschedulable.is_some()))
    };
    // A move to a zone in which another member waits too would only spoil the spread.
    let is_no_better = |zone: &'a String| tried.last().is_some_and(|last| last != zone) && members_in(zone).any(waits);
    let usable = spec.zones.iter().filter(|zone| !spec.drain_zones.contains(zone) && !is_no_better(zone));
    usable.min_by_key(|zone| {
        // A new member may go to a zone without nodes, since an autoscaler makes one when a pod waits.
        let has_no_node = !tried.is_empty() && observed.zones.as_ref().is_some_and(|zones| !zones.contains(*zone));
        let tried_at = tried.iter().position(|it| it == *zone);
        let is_out_of_service = observed.zones_out_of_service.contains(*zone);
        (is_out_of_service, tried_at, inherited != Some(zone.as_str()), has_no_node, members_in(zone).count())
    })
}

/// How strictly a member is spread over zones. `DoNotSchedule` could keep the pod from ever starting in two cases: if
/// no node has the zone label, and if the member's volume is bound to a zone.
fn strictness(
    spec: &PlacementSpec,
    member: Option<&MemberFacts>,
    zones: Option<&BTreeSet<String>>,
) -> WhenUnsatisfiable {
    let has_volume = member.is_some_and(MemberFacts::has_volume);
    let no_zones = zones.map_or_else(|| member.is_some_and(found_no_label), BTreeSet::is_empty);
    match has_volume || no_zones {
        true => WhenUnsatisfiable::ScheduleAnyway,
        false => spec.when_unsatisfiable,
    }
}

/// Has the scheduler reported that no node has the zone label? Only needed if the operator may not list nodes. The
/// message disappears with the pod, so the recorded placement counts too.
fn found_no_label(member: &MemberFacts) -> bool {
    let noted = member.stateful_set.as_ref().and_then(|set| set.placement.as_deref());
    let said = member.pod.as_ref().and_then(|pod| pod.unschedulable.as_deref());
    said.is_some_and(all_lack_the_label)
        || noted.is_some_and(|noted| noted == Placement::Spread(WhenUnsatisfiable::ScheduleAnyway).to_string())
}

/// Does the scheduler's message say that all nodes lack the zone label? If only some nodes lack it, the pod waits for
/// capacity on the others. The message counts nodes by reason: `0/3 nodes are available: 3 node(s) didn't match …
/// (missing required label)`.
fn all_lack_the_label(words: &str) -> bool {
    let number =
        |text: &str| text.split(|c: char| !c.is_ascii_digit()).rfind(|digits| !digits.is_empty())?.parse::<u32>().ok();
    let nodes = words.split_once(" nodes are available").and_then(|(before, _)| number(before));
    let without = words.split_once(WITHOUT_LABEL).and_then(|(before, _)| number(before));
    without.is_some() && nodes == without
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_view::observe::{PodFacts, StatefulSetFacts, VolumeFacts};

    #[test]
    fn new_members_need_an_even_spread_unless_nodes_lack_zone_labels() {
        let words = |text: &str| MemberFacts {
            pod: Some(PodFacts { unschedulable: Some(text.into()), ..PodFacts::default() }),
            ..MemberFacts::default()
        };
        let noted = MemberFacts {
            stateful_set: Some(StatefulSetFacts { placement: Some("ScheduleAnyway".into()), ..Default::default() }),
            ..MemberFacts::default()
        };
        let with_volume = MemberFacts {
            volume: Some(VolumeFacts { bound: true, ..VolumeFacts::default() }),
            ..MemberFacts::default()
        };
        let missing =
            "0/3 nodes are available: 3 node(s) didn't match pod topology spread constraints (missing required label).";
        let some_lack_it = "0/3 nodes are available: 1 node(s) didn't match pod topology spread constraints (missing required label), 2 Insufficient memory.";
        let skewed = "0/3 nodes are available: 3 node(s) didn't match pod topology spread constraints.";
        let some = Some(["zone-1".to_owned()].into());
        let table = [
            ("labelled nodes", some.clone(), MemberFacts::default(), "DoNotSchedule"),
            ("no labelled node", Some(BTreeSet::new()), MemberFacts::default(), "ScheduleAnyway"),
            ("nodes that cannot be listed", None, MemberFacts::default(), "DoNotSchedule"),
            ("… of which the scheduler says that they lack the label", None, words(missing), "ScheduleAnyway"),
            ("… or only some of them", None, words(some_lack_it), "DoNotSchedule"),
            ("… or that they are in the wrong zones", None, words(skewed), "DoNotSchedule"),
            ("… while its next pod is on its way", None, noted, "ScheduleAnyway"),
            ("a volume that is somewhere", some, with_volume, "ScheduleAnyway"),
        ];
        for (what, zones, member, expected) in table {
            let observed = ObservedCluster { zones, members: [(0, member)].into(), ..ObservedCluster::default() };
            assert_eq!(next(&PlacementSpec::default(), &observed), [expected], "{what}");
        }
        let lenient =
            PlacementSpec { when_unsatisfiable: WhenUnsatisfiable::ScheduleAnyway, ..PlacementSpec::default() };
        let new = ObservedCluster { members: [(0, MemberFacts::default())].into(), ..ObservedCluster::default() };
        assert_eq!(next(&lenient, &new), ["ScheduleAnyway"]);
    }

    fn next(spec: &PlacementSpec, observed: &ObservedCluster) -> Vec<String> {
        let names = Names { cluster: "demo".into(), namespace: "ns".into() };
        let members: Vec<u32> = observed.members.keys().copied().collect();
        let places = MemberZones::find(spec, &names, &members, MemberReplacement::default(), observed);
        members.iter().map(|number| places.next(*number).to_string()).collect()
    }

    #[test]
    fn listed_zones_place_only_members_without_a_volume() {
        let pinned = |zone: &str| StatefulSetFacts { zone: Some(zone.into()), ..StatefulSetFacts::default() };
        let volume = |zone: Option<&str>| {
            Some(VolumeFacts { bound: true, zone: zone.map(str::to_owned), ..VolumeFacts::default() })
        };
        let new = MemberFacts::default;
        let at = |zone: &str| MemberFacts { volume: volume(Some(zone)), ..new() };
        type Case = (&'static str, &'static [&'static str], Vec<MemberFacts>, &'static [&'static str]);
        let table: [Case; 7] = [
            ("new", &["a", "b"], vec![new(), new(), new()], &["zone=a", "zone=b", "zone=a"]),
            ("reordered", &["c", "a", "b"], vec![at("a"), at("b"), at("c")], &["zone=a", "zone=b", "zone=c"]),
            (
                "one more",
                &["a", "b", "c"],
                vec![at("a"), at("b"), at("a"), new()],
                &["zone=a", "zone=b", "zone=a", "zone=c"],
            ),
            ("others", &["x"], vec![at("a"), new()], &["ScheduleAnyway", "zone=x"]),
            (
                "of an earlier operator, which noted nothing",
                &["b", "a"],
                vec![MemberFacts { volume: volume(None), stateful_set: Some(pinned("a")), ..new() }],
                &["zone=a"],
            ),
            ("nobody knows where", &["a"], vec![MemberFacts { volume: volume(None), ..new() }], &["ScheduleAnyway"]),
            (
                "pinned to a zone that is listed no more, without a volume",
                &["a"],
                vec![MemberFacts { stateful_set: Some(pinned("typo")), ..new() }],
                &["zone=a"],
            ),
        ];
        for (what, zones, members, expected) in table {
            let spec =
                PlacementSpec { zones: zones.iter().map(|&zone| zone.into()).collect(), ..PlacementSpec::default() };
            let observed = ObservedCluster { members: (0..).zip(members).collect(), ..ObservedCluster::default() };
            assert_eq!(next(&spec, &observed), expected, "{what}");
        }
    }
}
