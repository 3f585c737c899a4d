//! The state that outlives an operator crash: the fake brokers, and the record of a forced recovery on the disks of
//! those that have applied their part.

use std::collections::BTreeSet;

use serde_json::{Value, json, value::to_raw_value};

use super::{FakeBrokers, FakeState, RawInventory, RecoveryPart, RecoveryPlan};

/// The copy continues on its own. So a test can try several continuations of one state.
impl Clone for FakeBrokers {
    fn clone(&self) -> Self {
        Self { inner: self.lock().clone().into() }
    }
}

impl FakeBrokers {
    pub fn offset_gap(&self) -> Option<u64> {
        self.lock().offset_gap
    }

    /// The nonces of the forced recoveries that members have applied. Members with different nonces belong to different
    /// clusters.
    pub fn recoveries(&self) -> BTreeSet<u64> {
        self.lock().recovered.values().map(|(_, nonce)| *nonce).collect()
    }
}

impl FakeState {
    pub(super) fn recover(&mut self, member: &str, part: &RecoveryPart) {
        let body: Value = serde_json::from_slice(&part.body.0).unwrap_or_default();
        let nonce = body["nonce"].as_str().and_then(|nonce| u64::from_str_radix(nonce, 16).ok()).unwrap_or_default();
        self.offset_gap = body["offsetGap"].as_u64();
        // A disk that has applied a plan keeps its nonce.
        self.recovered.entry(member.to_owned()).or_insert((part.plan_hash.clone(), nonce));
    }

    pub(super) fn inventory(&self, member: &str) -> RawInventory {
        let record = self.recovered.get(member).map(|(hash, nonce)| json!({ "planHash": hash, "nonce": nonce }));
        to_raw_value(&json!({ "record": record })).unwrap_or_default()
    }

    /// The plan for this number of disks. It has another hash if disks are missing that the plan does not list as
    /// absent.
    pub(super) fn plan_from(&self, disks: usize) -> RecoveryPlan {
        let mut plan = self.plan.clone();
        if disks + plan.plan.absent.len() < plan.plan.names.len() {
            plan.plan_hash.push_str("-from-fewer-disks");
        }
        plan
    }
}
