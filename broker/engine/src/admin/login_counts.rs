//! Reports how many logins a member has accepted and refused.

use holdfast_machines::{Machine, MachineVersion};

use crate::admin::management_requests::missing;
use crate::admin::scatter_gather::GatherPurpose;
use crate::admin::{AdminError, AdminErrorKind};
use crate::api::refused;
use crate::io::AdminRequestId;
use crate::member::Member;
use crate::peer_protocol::stats_reports::ReportQuery;
use crate::stats::{LoginCounts, LoginReport};

impl Member {
    /// The management API checks its logins outside of the engine.
    pub fn set_http_logins(&mut self, counts: LoginCounts) {
        self.cx.metrics.http_logins = counts;
    }

    pub(super) fn login_report(&self) -> LoginReport {
        let metrics = &self.cx.metrics;
        LoginReport { clients: metrics.logins, http: metrics.http_logins }
    }

    pub(super) fn ask_for_logins(&mut self, request: AdminRequestId, name: &str) -> Result<(), AdminError> {
        let meta = self.cluster.metadata();
        // A member that was replaced has the same name as its successor, and a lower id.
        let named = meta.into_iter().flat_map(|meta| meta.members()).filter(|(_, info)| info.name == name);
        let member = named.map(|(id, _)| id).max().ok_or_else(|| missing(format!("there is no member '{name}'")))?;
        if member != self.cluster.me() && meta.is_none_or(|meta| meta.version() < MachineVersion::LOGIN_REPORTS) {
            let error = "the logins at other members are known once all members run this release";
            return Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"));
        }
        self.ask_member(member, &ReportQuery::Logins, GatherPurpose::Logins { request });
        Ok(())
    }
}
