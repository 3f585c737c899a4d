//! Finds the filters that match a topic, without looking at the others.
//!
//! Sorted filters are a prefix tree already, so the search needs no index of its own.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::topics_to_routing_keys::matches;

/// Up to this many filters, it is cheaper to try each.
const FEW_FILTERS: usize = 8;

/// The entries whose filters match, in their order.
pub(crate) fn matching<'a, T>(all: &'a BTreeMap<String, T>, topic: &str) -> Vec<(&'a String, &'a T)> {
    if all.len() <= FEW_FILTERS {
        return all.iter().filter(|(filter, _)| matches(filter, topic)).collect();
    }
    let mut found = Vec::new();
    candidates(topic, |start| {
        let from = all.range::<str, _>((Bound::Included(start.text()), Bound::Unbounded));
        let mut covered = from.take_while(|(filter, _)| start.covers(filter));
        match start {
            Start::Prefix(_) => return covered.next().is_some(),
            Start::Filter(_) => found.extend(covered.filter(|(filter, _)| matches(filter, topic))),
        }
        false
    });
    found.sort_unstable_by_key(|(filter, _)| *filter);
    found
}

/// A place in a sorted list of filters.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Start<'a> {
    /// The first levels of filters that may match.
    Prefix(&'a str),
    /// A filter that would match.
    Filter(&'a str),
}

impl<'a> Start<'a> {
    pub(crate) fn text(self) -> &'a str {
        let (Start::Prefix(text) | Start::Filter(text)) = self;
        text
    }

    /// A binding that was made over AMQP or HTTP may go on after its `#`.
    pub(crate) fn covers(self, filter: &str) -> bool {
        match self {
            Start::Filter(text) if !text.ends_with('#') => filter == text,
            _ => filter.starts_with(self.text()),
        }
    }
}

/// Calls `look_up` with each filter that would match the topic. It is first called with their prefixes, and returns
/// whether any filter begins so. Otherwise those filters are left out.
pub(crate) fn candidates(topic: &str, mut look_up: impl FnMut(Start<'_>) -> bool) {
    descend(&mut String::with_capacity(topic.len() + 2), topic, &mut look_up);
}

/// `prefix` matches the levels before `rest`. A topic has at most 255 bytes, which bounds the recursion.
fn descend(prefix: &mut String, rest: &str, look_up: &mut impl FnMut(Start<'_>) -> bool) {
    let length = prefix.len();
    let (level, below) = rest.split_once('/').map_or((rest, None), |(level, below)| (level, Some(below)));
    prefix.push('#');
    look_up(Start::Filter(prefix));
    for step in [level, "+"].into_iter().skip(usize::from(level == "+" || level == "#")) {
        prefix.truncate(length);
        prefix.push_str(step);
        if let Some(below) = below {
            prefix.push('/');
            if look_up(Start::Prefix(prefix)) {
                descend(prefix, below, look_up);
            }
        } else {
            look_up(Start::Filter(prefix));
            prefix.push_str("/#");
            look_up(Start::Filter(prefix));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All texts of up to three levels.
    fn texts(levels: &[&str]) -> Vec<String> {
        let longer = |texts: &[String]| -> Vec<String> {
            texts.iter().flat_map(|text| levels.iter().map(move |level| format!("{text}/{level}"))).collect()
        };
        let one: Vec<String> = levels.iter().map(|level| (*level).to_owned()).collect();
        let two = longer(&one);
        [longer(&two), two, one].concat()
    }

    #[test]
    fn the_search_finds_what_trying_each_filter_finds() {
        let filters = texts(&["a", "ab", "", "$s", "*", "+", "#"]);
        for every in [1, 2, 7, 31] {
            let all: BTreeMap<String, ()> = filters.iter().step_by(every).map(|it| (it.clone(), ())).collect();
            for topic in texts(&["a", "ab", "b", "", "$s", "*", "+", "#"]) {
                let tried: Vec<_> = all.iter().filter(|(filter, _)| matches(filter, &topic)).collect();
                assert_eq!(matching(&all, &topic), tried, "{topic}");
            }
        }
    }

    #[test]
    fn filters_that_cannot_match_cost_nothing() {
        let steps = |count: usize| {
            let all = Vec::from_iter((0..count).flat_map(|it| [format!("home/{it}/state"), format!("+/{it}/#")]));
            let mut steps = 0;
            candidates("home/7/state", |start| {
                steps += 1;
                all.iter().any(|filter| start.covers(filter))
            });
            steps
        };
        assert_eq!(steps(10), steps(10_000));
    }
}
