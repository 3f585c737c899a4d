//! The binding patterns of a topic exchange: words separated by dots, where `*` stands for one word and `#` for any
//! number of words (AMQP 0-9-1 §3.1.3.3).

use super::Targets;
use super::targets::Target;
use std::collections::BTreeMap;

/// A trie of patterns. Matching reads a key word by word, and keeps a list of all nodes
/// that the words so far can lead to. The time thus depends on the number of words and of nodes reached. Trying the
/// possibilities of several `#` one after the other would take exponential time.
#[derive(Clone, Debug)]
pub(super) struct TopicTrie {
    nodes: Vec<TrieNode>,
    free: Vec<usize>,
}

#[derive(Clone, Debug, Default)]
struct TrieNode {
    words: BTreeMap<Box<[u8]>, usize>,
    star: Option<usize>,
    hash: Option<usize>,
    /// True for the node after a `#`: any further word leads back to it.
    is_hash: bool,
    targets: Targets,
}

const ROOT: usize = 0;

impl Default for TopicTrie {
    fn default() -> TopicTrie {
        TopicTrie { nodes: vec![TrieNode::default()], free: Vec::new() }
    }
}

/// The words of a key or pattern. An empty key or pattern has no words.
fn words(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    key.split(|byte| *byte == b'.').filter(move |_| !key.is_empty())
}

impl TopicTrie {
    pub(super) fn add(&mut self, pattern: &[u8], target: Target) {
        let mut node = ROOT;
        for word in words(pattern) {
            node = match self.nodes[node].next(word) {
                Some(next) => next,
                None => self.grow(node, word),
            };
        }
        self.nodes[node].targets.add(target);
    }

    fn grow(&mut self, from: usize, word: &[u8]) -> usize {
        let node = TrieNode { is_hash: word == b"#", ..TrieNode::default() };
        let next = match self.free.pop() {
            Some(next) => {
                self.nodes[next] = node;
                next
            }
            None => {
                self.nodes.push(node);
                self.nodes.len() - 1
            }
        };
        match word {
            b"*" => self.nodes[from].star = Some(next),
            b"#" => self.nodes[from].hash = Some(next),
            _ => {
                self.nodes[from].words.insert(word.into(), next);
            }
        }
        next
    }

    pub(super) fn remove(&mut self, pattern: &[u8], target: &Target) {
        let mut path = Vec::new();
        let mut node = ROOT;
        for word in words(pattern) {
            let Some(next) = self.nodes[node].next(word) else { return };
            path.push((node, word));
            node = next;
        }
        self.nodes[node].targets.remove(target);
        while let Some((from, word)) = path.pop() {
            if !self.nodes[node].is_bare() {
                return;
            }
            self.nodes[from].forget(word);
            self.free.push(node);
            node = from;
        }
    }

    /// The targets of all patterns.
    pub(super) fn targets(&self) -> impl Iterator<Item = &Target> {
        self.nodes.iter().flat_map(|node| node.targets.iter())
    }

    /// Calls `found` for each target of each pattern that matches `key`.
    pub(super) fn matches<'a>(&'a self, key: &[u8], mut found: impl FnMut(&'a Target)) {
        let mut reached = vec![ROOT];
        self.skip_hashes(&mut reached);
        for word in words(key) {
            let mut next = Vec::with_capacity(reached.len());
            for at in reached {
                let node = &self.nodes[at];
                next.extend(node.is_hash.then_some(at));
                next.extend(node.words.get(word));
                next.extend(node.star);
            }
            self.skip_hashes(&mut next);
            reached = next;
        }
        for node in reached {
            self.nodes[node].targets.iter().for_each(&mut found);
        }
    }

    /// Adds the nodes to which a `#` leads from those in `reached`, because a `#` can also stand for no word.
    fn skip_hashes(&self, reached: &mut Vec<usize>) {
        let mut at = 0;
        while at < reached.len() {
            reached.extend(self.nodes[reached[at]].hash);
            at += 1;
        }
        reached.sort_unstable();
        reached.dedup();
    }
}

impl TrieNode {
    fn next(&self, word: &[u8]) -> Option<usize> {
        match word {
            b"*" => self.star,
            b"#" => self.hash,
            _ => self.words.get(word).copied(),
        }
    }

    fn forget(&mut self, word: &[u8]) {
        match word {
            b"*" => self.star = None,
            b"#" => self.hash = None,
            _ => {
                self.words.remove(word);
            }
        }
    }

    fn is_bare(&self) -> bool {
        self.words.is_empty() && self.star.is_none() && self.hash.is_none() && self.targets.is_empty()
    }
}
