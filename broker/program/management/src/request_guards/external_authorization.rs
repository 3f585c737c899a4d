//! Authorizes management API requests of users whose permissions come from an external HTTP auth server.
//!
//! The member denies any access on which that server has not decided yet. This module then asks the server, and retries
//! the request.

use holdfast_access::LoginRefusal;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction};
use holdfast_machines::time::Instant;

use crate::Management;
use crate::responses::errors::Refusal;

impl Management {
    pub(crate) async fn ask_until_decided(&self, mut action: AdminAction) -> Result<AdminReply, Refusal> {
        let AdminAction::Manage(managing) = &mut action else { return self.ask_with_leader(action).await };
        // These report a denial in their reply, and all others fail.
        let is_query = matches!(
            managing,
            ManagementAction::Caller { .. } | ManagementAction::May { .. } | ManagementAction::VisibleGroups { .. }
        );
        let delegation = managing.checked_user().and_then(|user| {
            user.detach();
            user.delegation().cloned()
        });
        let Some(delegation) = delegation else { return self.ask_with_leader(action).await };
        loop {
            let reply = self.ask_with_leader(action.clone()).await;
            let Some(request) = delegation.take_authorization_request().filter(|_| is_query || reply.is_err()) else {
                return reply;
            };
            let decisions = self.authenticator.providers.authorize(request).await;
            if !decisions.are_complete() {
                return Err(Refusal::unavailable(LoginRefusal::UNAVAILABLE));
            }
            // No decision expires within one request.
            decisions.record(Instant::default());
        }
    }
}
