//! A compact map from each user of a virtual host to that user's permissions.
//!
//! Adjacent users with equal permissions share one value. This suits fleets of devices, which have similar user names
//! and the same permissions.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::Deref;
use std::sync::Arc;

use crate::codec::{Codec, DecodeError, Reader, Writer};

/// How many users on each side are compared with a new one.
const NEIGHBOURS: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::meta) struct PermissionMap<T>(BTreeMap<String, Arc<T>>);

impl<T: PartialEq> PermissionMap<T> {
    pub fn insert(&mut self, user: String, value: T) {
        let before = self.0.range::<String, _>(..&user).rev().take(NEIGHBOURS);
        let after = self.0.range::<String, _>((Excluded(&user), Unbounded)).take(NEIGHBOURS);
        let shared = before.chain(after).map(|(_, other)| other).find(|other| ***other == value).cloned();
        self.0.insert(user, shared.unwrap_or_else(|| Arc::new(value)));
    }

    pub fn remove(&mut self, user: &str) -> Option<Arc<T>> {
        self.0.remove(user)
    }
}

impl<T> Default for PermissionMap<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Deref for PermissionMap<T> {
    type Target = BTreeMap<String, Arc<T>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

/// The same bytes as a map of the values.
impl<T: Codec + PartialEq> Codec for PermissionMap<T> {
    fn encode(&self, out: &mut Writer) {
        out.varint(self.len() as u64);
        for (user, value) in &self.0 {
            user.encode(out);
            T::encode(value, out);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut all = Self::default();
        for _ in 0..input.length()? {
            all.insert(String::decode(input)?, T::decode(input)?);
        }
        Ok(all)
    }
}
