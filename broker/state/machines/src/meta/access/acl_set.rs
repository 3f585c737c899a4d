//! The Kafka ACLs of one user in one virtual host, indexed so that a decision does not visit them all.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use super::acl::{Acl, AclOperation, AclPattern, AclResource};
use crate::codec::{Codec, DecodeError, Reader, Writer};

/// The bits of the allowed operations, by name. No entry is 0.
type Names = BTreeMap<String, u16>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclSet {
    /// No entry is empty.
    names: BTreeMap<(AclResource, AclPattern), Names>,
    count: usize,
}

fn has_prefix_of(mut name: &str, prefixes: &Names, operations: u16) -> bool {
    // No prefix of a name is longer than what the name shares with the entry before it.
    while let Some((before, allowed)) = prefixes.range::<str, _>((Unbounded, Included(name))).next_back() {
        let shared = before.bytes().zip(name.bytes()).take_while(|(a, b)| a == b).count();
        let is_prefix = shared == before.len();
        if is_prefix && allowed & operations != 0 {
            return true;
        }
        let Some(length) = shared.checked_sub(is_prefix.into()) else { break };
        name = &name[..name.floor_char_boundary(length)];
    }
    false
}

impl AclSet {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn allows(&self, operation: AclOperation, resource: AclResource, name: &str) -> bool {
        let operations = operation.implied_by();
        let has = |names: &Names, name| names.get(name).is_some_and(|allowed| allowed & operations != 0);
        self.names.get(&(resource, AclPattern::Literal)).is_some_and(|it| has(it, name) || has(it, Acl::WILDCARD))
            || self.names.get(&(resource, AclPattern::Prefix)).is_some_and(|it| has_prefix_of(name, it, operations))
    }

    pub fn allows_on_some(&self, operation: AclOperation, resource: AclResource) -> bool {
        let of_resource = self.names.iter().filter(|((kind, _), _)| *kind == resource);
        of_resource.flat_map(|(_, names)| names.values()).any(|allowed| allowed & operation.implied_by() != 0)
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        let allowed = self.names.get(&(acl.resource, acl.pattern)).and_then(|names| names.get(&acl.name));
        allowed.is_some_and(|allowed| allowed & acl.operation.bit() != 0)
    }

    pub fn insert(&mut self, acl: Acl) {
        self.count += usize::from(!self.contains(&acl));
        *self.names.entry((acl.resource, acl.pattern)).or_default().entry(acl.name).or_default() |= acl.operation.bit();
    }

    pub fn remove(&mut self, acl: &Acl) {
        self.count -= usize::from(self.contains(acl));
        let Some(names) = self.names.get_mut(&(acl.resource, acl.pattern)) else { return };
        let Some(allowed) = names.get_mut(&acl.name) else { return };
        *allowed &= !acl.operation.bit();
        if *allowed == 0 {
            names.remove(&acl.name);
            self.names.retain(|_, names| !names.is_empty());
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Acl> {
        self.named(None)
    }

    /// Those that were written with this name, or all.
    pub fn named(&self, name: Option<&str>) -> impl Iterator<Item = Acl> {
        let bound = name.map_or(Unbounded, Included);
        self.names.iter().flat_map(move |(&(resource, pattern), names)| {
            names.range::<str, _>((bound, bound)).flat_map(move |(name, &allowed)| {
                let operations = AclOperation::VALUES.iter().filter(move |it| allowed & it.bit() != 0);
                operations.map(move |&operation| Acl { resource, pattern, name: name.clone(), operation })
            })
        })
    }
}

impl FromIterator<Acl> for AclSet {
    fn from_iter<T: IntoIterator<Item = Acl>>(acls: T) -> Self {
        let mut set = Self::default();
        acls.into_iter().for_each(|acl| set.insert(acl));
        set
    }
}

impl Codec for AclSet {
    fn encode(&self, out: &mut Writer) {
        out.varint(self.count as u64);
        self.iter().for_each(|acl| acl.encode(out));
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        (0..input.length()?).map(|_| Acl::decode(input)).collect()
    }
}
