//! Enforces the cluster-wide limits on the connections and channels of users and virtual hosts.
//!
//! When a client with such a limit connects or opens a channel, this member asks the other members. Clients that do so
//! at the same moment may exceed the limit.

use holdfast_amqp_codec::ReplyCode;
use holdfast_session::Refusal;

use crate::clients::{Connections, Logins};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::stats::ConnectionCounts;

fn sum(
    uses: &[ConnectionCounts],
    is_meant: impl Fn(&ConnectionCounts) -> bool,
    of: impl Fn(&ConnectionCounts) -> u64,
) -> u64 {
    uses.iter().filter(|uses| is_meant(uses)).map(of).sum()
}

impl Connections {
    pub(crate) fn connection_counts(&self, cluster: &Cluster) -> Vec<ConnectionCounts> {
        [&self.sums, &self.raw.sums].into_iter().flat_map(|sums| sums.report(cluster.metadata())).collect()
    }

    /// Called with the counts that were requested for a client. If the client waits for its virtual host, lets it
    /// enter, or closes the connection because a limit is reached. If the client has opened a channel, closes the
    /// connection if its user now has too many channels.
    pub(crate) fn connections_counted(&mut self, conn: ConnId, uses: &[ConnectionCounts], cluster: &Cluster, cx: &Cx) {
        let Some(endpoint) = self.endpoint(conn) else { return };
        let Some(meta) = cluster.metadata() else { return };
        let (user, vhost) = (endpoint.identity.name.as_str(), endpoint.vhost.as_str());
        let of_user = |uses: &ConnectionCounts| uses.user == user;
        let (in_vhost, limits) = (meta.vhost_limits(vhost).connections, meta.user_limits(user));
        let not_allowed = |text: String| Refusal::new(ReplyCode::NotAllowed, text);
        if self.is_logged_in(conn) {
            let channels = sum(uses, of_user, |uses| uses.channels);
            if let Some(max) = limits.channels.filter(|max| channels > *max) {
                let text = format!(
                    "number of channels opened for user '{user}' has reached the maximum allowed user limit of ({max})"
                );
                if let Some(it) = self.connected.get_mut(&conn) {
                    it.session.close(not_allowed(text), cx.now.0);
                }
            }
        } else {
            let there = sum(uses, |uses| uses.vhost == vhost, |uses| uses.connections);
            let own = sum(uses, of_user, |uses| uses.connections);
            let result = if let Some(max) = in_vhost.filter(|max| there >= *max) {
                Err(format!("access to vhost '{vhost}' refused for user '{user}': connection limit ({max}) is reached"))
            } else if let Some(max) = limits.connections.filter(|max| own >= *max) {
                Err(format!("connection refused for user '{user}': user connection limit ({max}) is reached"))
            } else {
                Ok(())
            };
            self.vhost_opened(conn, result.map_err(not_allowed), cx);
        }
        self.touch(conn);
    }
}

impl Logins {
    /// Returns true if the client may enter its virtual host only after the connections on all members are counted.
    pub(super) fn counts_before_open(&mut self, conn: ConnId, connections: &Connections, cluster: &Cluster) -> bool {
        let Some(endpoint) = connections.endpoint(conn).filter(|endpoint| endpoint.caller.is_limited()) else {
            return false;
        };
        let is_limited = cluster.metadata().is_some_and(|meta| {
            meta.vhost_limits(&endpoint.vhost)
                .connections
                .or(meta.user_limits(&endpoint.identity.name).connections)
                .is_some()
        });
        self.to_count.extend(is_limited.then_some(conn));
        is_limited
    }

    /// Requests a count of the user's channels on all members, if the user has a limit.
    pub(in crate::clients) fn count_channels(&mut self, conn: ConnId, connections: &Connections, cluster: &Cluster) {
        let Some(endpoint) = connections.endpoint(conn).filter(|endpoint| endpoint.caller.is_limited()) else { return };
        let is_limited =
            cluster.metadata().is_some_and(|meta| meta.user_limits(&endpoint.identity.name).channels.is_some());
        self.to_count.extend(is_limited.then_some(conn));
    }

    /// Takes out the clients that wait for a count.
    pub(crate) fn take_to_count(&mut self) -> Vec<ConnId> {
        std::mem::take(&mut self.to_count)
    }
}
