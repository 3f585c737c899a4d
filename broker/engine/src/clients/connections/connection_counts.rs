//! Counts the open connections and channels of each user and virtual host, so that limits can be checked at login
//! without scanning every connection.

use std::collections::BTreeMap;

use holdfast_machines::meta::MetaMachine;

use crate::clients::connections::client_activity::ClientActivity;
use crate::clients::connections::connection_info::Endpoint;
use crate::stats::ConnectionCounts;

#[derive(Default)]
pub(in crate::clients) struct ConnectionCounters {
    of_vhosts: BTreeMap<String, ConnectionCounts>,
    of_users: BTreeMap<String, ConnectionCounts>,
    pub(super) activity: ClientActivity,
}

impl ConnectionCounters {
    /// `channels` is `None` unless the connection is open. Its user and virtual host do not change while it is.
    pub(in crate::clients) fn count(&mut self, endpoint: &mut Endpoint, channels: Option<u64>) {
        let before = std::mem::replace(&mut endpoint.counted_channels, channels);
        if before == channels || !endpoint.caller.is_limited() {
            return;
        }
        if let Some(activity) = self.activity.of(endpoint) {
            activity.connects += u64::from(before.is_none());
            activity.connections += i64::from(channels.is_some()) - i64::from(before.is_some());
            activity.channels += channels.unwrap_or(0) as i64 - before.unwrap_or(0) as i64;
        }
        for (sums, name) in [(&mut self.of_vhosts, &endpoint.vhost), (&mut self.of_users, &endpoint.identity.name)] {
            let sum = sums.entry(name.clone()).or_default();
            sum.connections = (sum.connections + u64::from(channels.is_some())).saturating_sub(before.is_some().into());
            sum.channels = (sum.channels + channels.unwrap_or(0)).saturating_sub(before.unwrap_or(0));
            if sum.connections == 0 {
                sums.remove(name);
            }
        }
    }

    /// The sums of all virtual hosts, and of the users that have limits.
    pub(in crate::clients) fn report(&self, meta: Option<&MetaMachine>) -> impl Iterator<Item = ConnectionCounts> {
        let of_user = |user: &str| Some(ConnectionCounts { user: user.to_owned(), ..self.of_users.get(user)?.clone() });
        let users = meta.into_iter().flat_map(MetaMachine::users_with_limits).filter_map(of_user);
        self.of_vhosts.iter().map(|(vhost, sum)| ConnectionCounts { vhost: vhost.clone(), ..sum.clone() }).chain(users)
    }
}
