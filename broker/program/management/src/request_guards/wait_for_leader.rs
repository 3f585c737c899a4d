//! Repeats a request for a few seconds while its queue has no leader, as after a start or a failover.

use std::time::{Duration, Instant};

use holdfast_engine::admin::{AdminAction, AdminReply, AdminRequest};

use crate::Management;
use crate::responses::errors::Refusal;

const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_EVERY: Duration = Duration::from_millis(100);

impl Management {
    pub(super) async fn ask_with_leader(&self, action: AdminAction) -> Result<AdminReply, Refusal> {
        let until = Instant::now() + LEADER_TIMEOUT;
        loop {
            match self.inbox.admin(AdminRequest { token: None, action: action.clone() }).await {
                Ok(Err(error)) if error.lacks_leader() && Instant::now() < until => {
                    tokio::time::sleep(RETRY_EVERY).await;
                }
                Ok(answer) => return answer.map_err(Refusal::from),
                Err(_) => return Err(Refusal::unavailable("this member is stopping")),
            }
        }
    }
}
