//! Writes and reads the Kafka ACLs in definitions.
//!
//! An entry's size is limited, so a user may have several for one virtual host. Together they replace its ACLs there.

use std::collections::BTreeMap;

use holdfast_engine::admin::AclRecord;
use holdfast_machines::meta::AclSet;
use serde_json::{Value as Json, json};

use crate::definitions::lazy_parser::Definitions;
use crate::definitions::object_parser::{read, text};
use crate::responses::errors::Refusal;
use crate::users::kafka_acls::{AclSetBody, acls_json};

pub(super) const KIND: &str = "kafka_acls";
const ACLS_PER_ENTRY: usize = 1000;

/// It does not say which ones the operator manages, since the importing cluster may have no operator.
pub(super) fn exported(records: &[AclRecord]) -> Vec<Json> {
    let mut entries = Vec::new();
    for AclRecord { vhost, user, acls, .. } in records {
        let entry = |acls| json!({ "vhost": vhost, "user": user, "acls": acls });
        let acls = acls_json(acls);
        entries.extend(acls.chunks(ACLS_PER_ENTRY).map(entry));
    }
    entries
}

/// All entries of one user and virtual host.
pub(super) struct ImportedAcls {
    pub vhost: String,
    pub user: String,
    /// The position of the first one that is rejected, or else of the first one.
    pub at: usize,
    pub acls: Result<AclSet, Refusal>,
}

fn acls_of(entry: &Json) -> Result<AclSet, Refusal> {
    text(entry, "vhost")?;
    read::<AclSetBody>(entry)?.checked(&text(entry, "user")?)
}

pub(super) async fn merged(definitions: &Definitions) -> Vec<ImportedAcls> {
    let mut all = BTreeMap::new();
    for (at, entry) in definitions.batches(KIND, 1).flatten().enumerate() {
        let [vhost, user] = ["vhost", "user"].map(|key| text(&entry, key).unwrap_or_default());
        let own = all.entry([vhost.clone(), user.clone()]).or_insert(ImportedAcls {
            vhost,
            user,
            at,
            acls: Ok(AclSet::default()),
        });
        match (&mut own.acls, acls_of(&entry)) {
            (Ok(acls), Ok(more)) => more.iter().for_each(|acl| acls.insert(acl)),
            (Ok(_), rejected) => (own.at, own.acls) = (at, rejected),
            (Err(_), _) => {}
        }
        tokio::task::yield_now().await;
    }
    all.into_values().collect()
}
