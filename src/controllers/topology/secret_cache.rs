//! Reads and caches the Kubernetes Secrets that are referenced by custom resources such as `User`.
//!
//! Each is read by its name, from the resource's own namespace, and about once a minute. To list or watch them, the
//! operator would need permission to see all Secrets.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::{
    Pass, SOON,
    compact_resource::{TopologyResource, is_object_name},
    locked,
    status_writer::Interruption,
    user_credentials::TEMPLATE_ANNOTATION,
};
use crate::{
    api::v1alpha1::{MADE_FOR_ANNOTATION, Reason},
    reconciler::{ErrorContext, elapsed},
};

/// A little less than two times between passes, so that every second pass reads.
const KEPT_FOR: Duration = Duration::from_secs(55);
/// A Secret that no pass has asked for is dropped after this time.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(180);
/// For this time after an object's creation, each pass looks for a Secret that is missing. It often follows shortly.
const EXPECTED_FOR: Duration = Duration::from_secs(60);
/// The most data of a Secret, which limits the operator's memory.
const MAX_BYTES: usize = 64 << 10;

/// By namespace and name.
#[derive(Default)]
pub(super) struct SecretCache(Mutex<HashMap<(String, String), CachedSecret>>);

#[derive(Clone)]
struct CachedSecret {
    at: Timestamp,
    secret: Option<Arc<Secret>>,
    is_of_this_pass: bool,
    /// Whether this pass has found other data than the one before.
    has_changed: bool,
}

fn key(object: &TopologyResource, name: &str) -> (String, String) {
    (object.namespace.clone(), name.to_owned())
}

impl SecretCache {
    pub fn begin_pass(&self, now: Timestamp) {
        locked(&self.0).retain(|_, read| {
            (read.is_of_this_pass, read.has_changed) = (false, false);
            elapsed(read.at, now) < FORGOTTEN_AFTER
        });
    }

    pub fn has_changed(&self, object: &TopologyResource, name: &str) -> bool {
        locked(&self.0).get(&key(object, name)).is_some_and(|read| read.has_changed)
    }

    /// Notes what the operator has written; None if it is not known what the Secret holds now.
    pub fn record_write(&self, object: &TopologyResource, name: &str, secret: Option<Secret>) {
        let mut all = locked(&self.0);
        if let (Some(read), Some(secret)) = (all.remove(&key(object, name)), secret) {
            all.insert(key(object, name), CachedSecret { secret: Some(lean(secret, object)), ..read });
        }
    }
}

fn lean(mut secret: Secret, object: &TopologyResource) -> Arc<Secret> {
    let is_compared = |key: &str| {
        [MADE_FOR_ANNOTATION, TEMPLATE_ANNOTATION].contains(&key)
            || object.broker_object.secret_template().is_some_and(|template| template.annotations.contains_key(key))
    };
    secret.metadata.managed_fields = None;
    secret.metadata.annotations.iter_mut().for_each(|all| all.retain(|key, _| is_compared(key)));
    Arc::new(secret)
}

impl Pass<'_> {
    /// None if there is no such Secret.
    pub(super) async fn secret(
        &self,
        object: &TopologyResource,
        name: &str,
    ) -> Result<Option<Arc<Secret>>, Interruption> {
        if !is_object_name(name) {
            return Err(Interruption::stalled(Reason::InvalidSpec, format!("no Secret can have the name {name:?}")));
        }
        let known = locked(&self.secrets.0).get(&key(object, name)).cloned();
        if let Some(CachedSecret { at, secret, is_of_this_pass, .. }) = &known {
            let is_expected = secret.is_none() && self.is_young(object);
            if *is_of_this_pass || elapsed(*at, self.now) < KEPT_FOR && object.is_observed() && !is_expected {
                return Ok(secret.clone());
            }
        }
        let found = Api::<Secret>::namespaced(self.ctx.client.clone(), &object.namespace).get_opt(name).await;
        let secret = found.doing(|| format!("cannot read Secret {name}"))?.map(|it| lean(it, object));
        let data = secret.as_ref().and_then(|secret| secret.data.as_ref());
        if data.into_iter().flatten().map(|(key, value)| key.len() + value.0.len()).sum::<usize>() > MAX_BYTES {
            let message = format!("Secret {name} holds more than {} KiB: use a dedicated Secret", MAX_BYTES >> 10);
            return Err(Interruption::stalled(Reason::SecretUnusable, message));
        }
        let has_changed = known.is_some_and(|known| known.secret.as_ref().and_then(|it| it.data.as_ref()) != data);
        let read = CachedSecret { at: self.now, secret: secret.clone(), is_of_this_pass: true, has_changed };
        locked(&self.secrets.0).insert(key(object, name), read);
        Ok(secret)
    }

    /// A Secret that the spec names.
    pub(super) async fn named_secret(
        &self,
        object: &TopologyResource,
        name: &str,
    ) -> Result<Arc<Secret>, Interruption> {
        self.secret(object, name).await?.ok_or_else(|| {
            if self.is_young(object) {
                self.next_within(SOON);
            }
            Interruption::waits(
                Reason::SecretMissing,
                format!("waiting for Secret {name} in namespace {}", object.namespace),
            )
        })
    }

    fn is_young(&self, object: &TopologyResource) -> bool {
        object.created.is_some_and(|created| elapsed(created, self.now) < EXPECTED_FOR)
    }
}
