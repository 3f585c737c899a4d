//! Matches routing keys against the binding patterns of a topic exchange.
//!
//! A pattern consists of words separated by dots, where `*` stands for one word and `#` for any number of words (AMQP
//! 0-9-1 §3.1.3.3).

use super::Targets;
use super::binding_targets::Target;
use std::collections::BTreeMap;

const STAR: &[u8] = b"*";
const HASH: &[u8] = b"#";

/// A radix tree of patterns. There is a node only where a pattern ends or two part, so a pattern adds at most two nodes
/// however many words it has.
///
/// Matching reads a key word by word, and keeps a list of all places that the words so far can lead to. The time thus
/// depends on the number of words and of places reached. Trying the possibilities of several `#` one after the other
/// would take exponential time.
#[derive(Clone, Debug, Default)]
pub(super) struct TopicTrie {
    root: Node,
    last_id: u64,
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// Lets a match recognise a place that it has reached twice.
    id: u64,
    /// The words that lead here from the parent, each followed by a dot.
    path: Box<[u8]>,
    /// By the first word of their paths.
    words: BTreeMap<Box<[u8]>, Box<Node>>,
    star: Option<Box<Node>>,
    hash: Option<Box<Node>>,
    targets: Targets,
}

/// A place between two words of a pattern.
#[derive(Clone, Copy)]
struct Place<'a> {
    node: &'a Node,
    /// What is left of the node's path.
    rest: &'a [u8],
    /// Any further word leads back to such a place.
    is_after_hash: bool,
}

/// The words of a key or pattern. An empty key or pattern has no words.
fn words(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    key.split(|byte| *byte == b'.').filter(move |_| !key.is_empty())
}

/// Several `#` in a row mean the same as one.
fn path_of(pattern: &[u8]) -> Vec<u8> {
    let mut words: Vec<&[u8]> = words(pattern).collect();
    words.dedup_by(|word, before| *word == HASH && *before == HASH);
    words.into_iter().flat_map(|word| word.iter().chain(b".")).copied().collect()
}

fn first_word(path: &[u8]) -> &[u8] {
    words(path).next().unwrap_or_default()
}

/// The bytes of the whole words with which both paths begin.
fn common_length(one: &[u8], other: &[u8]) -> usize {
    let same = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    one[..same].iter().rposition(|byte| *byte == b'.').map_or(0, |dot| dot + 1)
}

impl TopicTrie {
    pub(super) fn add(&mut self, pattern: &[u8], target: Target) {
        self.root.add(&path_of(pattern), target, &mut self.last_id);
    }

    pub(super) fn remove(&mut self, pattern: &[u8], target: &Target) {
        self.root.remove(&path_of(pattern), target);
    }

    fn nodes(&self) -> impl Iterator<Item = &Node> {
        let mut unseen = vec![&self.root];
        std::iter::from_fn(move || unseen.pop().inspect(|node| unseen.extend(node.children())))
    }

    /// The targets of all patterns.
    pub(super) fn targets(&self) -> impl Iterator<Item = &Target> {
        self.nodes().flat_map(|node| node.targets.iter())
    }

    /// Calls `found` with the targets of each pattern that matches `key`. Returns how many places in patterns it has tried.
    pub(super) fn matches<'a>(&'a self, key: &[u8], mut found: impl FnMut(&'a Targets)) -> usize {
        let (mut reached, mut next, mut tried) = (Vec::new(), Vec::new(), 0);
        Place { node: &self.root, rest: &[], is_after_hash: false }.reach(&mut reached);
        for word in words(key) {
            tried += reached.len();
            for place in reached.drain(..) {
                next.extend(place.is_after_hash.then_some(place));
                place.after(word).into_iter().chain(place.after(STAR)).for_each(|after| after.reach(&mut next));
            }
            next.sort_unstable_by_key(Place::id);
            next.dedup_by_key(|place| place.id());
            std::mem::swap(&mut reached, &mut next);
        }
        for place in reached.into_iter().filter(|place| place.rest.is_empty()) {
            found(&place.node.targets);
        }
        tried
    }
}

impl<'a> Place<'a> {
    fn id(&self) -> (u64, usize) {
        (self.node.id, self.rest.len())
    }

    /// Where the patterns are that go on with this word.
    fn after(self, word: &[u8]) -> Option<Place<'a>> {
        let (node, path) = match self.rest {
            [] => self.node.child(word).map(|child| (child, &*child.path))?,
            rest => (self.node, rest),
        };
        Some(Place { node, rest: path.strip_prefix(word)?.strip_prefix(b".")?, is_after_hash: word == HASH })
    }

    /// A `#` that follows can also stand for no word.
    fn reach(self, reached: &mut Vec<Place<'a>>) {
        reached.push(self);
        reached.extend(self.after(HASH));
    }
}

// A key has at most 255 bytes, which bounds the recursion.
impl Node {
    fn new(path: &[u8], last_id: &mut u64) -> Box<Node> {
        *last_id += 1;
        Box::new(Node { id: *last_id, path: path.into(), ..Node::default() })
    }

    fn add(&mut self, path: &[u8], target: Target, last_id: &mut u64) {
        if path.is_empty() {
            return self.targets.add(target);
        }
        let mut child = self.take_child(first_word(path)).unwrap_or_else(|| Node::new(path, last_id));
        let (common, rest) = path.split_at(common_length(path, &child.path));
        if common.len() < child.path.len() {
            let mut lower = std::mem::replace(&mut child, Node::new(common, last_id));
            lower.path = lower.path[common.len()..].into();
            child.put_child(lower);
        }
        child.add(rest, target, last_id);
        self.put_child(child);
    }

    fn remove(&mut self, path: &[u8], target: &Target) {
        if path.is_empty() {
            return self.targets.remove(target);
        }
        let Some(mut child) = self.take_child(first_word(path)) else { return };
        if let Some(rest) = path.strip_prefix(&*child.path) {
            child.remove(rest, target);
        }
        if !child.targets.is_empty() || child.children().nth(1).is_some() {
            self.put_child(child);
        } else if let Some(mut only) = child.words.into_values().next().or(child.star).or(child.hash) {
            only.path = [child.path, only.path].concat().into();
            self.put_child(only);
        }
    }

    fn children(&self) -> impl Iterator<Item = &Node> {
        self.words.values().chain(&self.star).chain(&self.hash).map(Box::as_ref)
    }

    fn child(&self, word: &[u8]) -> Option<&Node> {
        match word {
            STAR => self.star.as_deref(),
            HASH => self.hash.as_deref(),
            _ => self.words.get(word).map(Box::as_ref),
        }
    }

    fn take_child(&mut self, word: &[u8]) -> Option<Box<Node>> {
        match word {
            STAR => self.star.take(),
            HASH => self.hash.take(),
            _ => self.words.remove(word),
        }
    }

    fn put_child(&mut self, child: Box<Node>) {
        match first_word(&child.path) {
            STAR => self.star = Some(child),
            HASH => self.hash = Some(child),
            word => drop(self.words.insert(word.into(), child)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::QueueId;

    #[test]
    fn a_deep_pattern_is_one_node_and_removed_ones_leave_none() {
        let (mut trie, target) = (TopicTrie::default(), Target::Queue(QueueId(1)));
        let deep = [b'.'; 255];
        (1..=255).rev().for_each(|length| trie.add(&deep[..length], target.clone()));
        (1..255).for_each(|length| trie.remove(&deep[..length], &target));
        let mut found = 0;
        trie.matches(&deep, |targets| found += targets.iter().count());
        assert_eq!((trie.nodes().count(), found), (2, 1));
    }
}
