//! The types for the admin API request that tells one member to prepare or apply the plan for a forced recovery after
//! quorum loss.

use holdfast_admin::{Encoded, OffsetGap, PartRequest, RawInventory};

/// The request to prepare and then apply a recovery. It contains all inventories, so it is serialized only once.
#[derive(Clone, Debug)]
pub struct RecoveryPart {
    pub plan_hash: String,
    pub disks: usize,
    pub body: Encoded,
}

impl RecoveryPart {
    /// `nonce` distinguishes this recovery from others.
    pub fn new(
        plan_hash: &str,
        nonce: u64,
        found: &[RawInventory],
        offset_gap: Option<OffsetGap>,
    ) -> Result<Self, serde_json::Error> {
        let body = Encoded::json(&PartRequest {
            plan_hash: plan_hash.to_owned(),
            nonce: format!("{nonce:016x}"),
            found,
            offset_gap,
        })?;
        Ok(Self { plan_hash: plan_hash.to_owned(), disks: found.len(), body })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryStep {
    /// Writes the new journal beside the present one. Nothing changes yet.
    Prepare,
    /// Switches to the new journal and ends the process, which restarts in the new epoch.
    Apply,
}

#[cfg(test)]
mod tests {
    use holdfast_admin::begun_under;
    use serde_json::{Value, json, value::RawValue};

    use super::*;

    #[test]
    fn disk_inventories_are_passed_to_the_brokers_unchanged() {
        let said = [
            r#"{ "survey": {"uuid": "disk-0", "ends": 18446744073709551615}, "record": null }"#,
            r#"{ "survey": {"uuid": "disk-1"}, "record": {"planHash": "abc", "nonce": 18446744073709551614, "madeFrom": []} }"#,
        ];
        let found = said.map(|text| RawValue::from_string(text.to_owned()).expect("JSON"));
        assert_eq!(found.each_ref().map(|one| begun_under("abc", one)), [None, Some(u64::MAX - 1)]);
        assert_eq!(begun_under("another", &found[1]), None);
        let part = RecoveryPart::new("abc", 10, &found, None).expect("a body");
        let body: Value = serde_json::from_slice(&part.body.0).expect("JSON");
        let found = said.map(|text| serde_json::from_str::<Value>(text).expect("JSON"));
        assert_eq!(body, json!({ "planHash": "abc", "nonce": "000000000000000a", "found": found }));
    }
}
