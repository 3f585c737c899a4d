//! Checks that members support the cluster's state machine version ([`MachineVersion`]), and fences those that are too
//! old.
//!
//! A member's hello tells the newest version that its build supports. Once all present and expected members have
//! supported a newer version for a while, group 0's leader raises the metadata to it. The leaders of the other groups
//! follow. Until the metadata are raised, each member can return to its previous build. After that, members with an
//! older build are refused, because they could not read all messages and commands.

use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::network::handshake::Hello;
use crate::cx::Cx;
use crate::io::{LinkId, Severity};

/// Returns the reason if a member's build is too old for this machine version.
pub(crate) fn too_old(hello: &Hello, version: MachineVersion) -> Option<String> {
    (hello.supports < version).then(|| {
        format!(
            "member {} runs a build that supports machine version {}, but the cluster uses version {version}: start \
             it with the image that the other members run, or a newer one",
            hello.name, hello.supports
        )
    })
}

impl Cluster {
    /// Called when the metadata have a new version. Members that do not support it are excluded before any other group
    /// gets the version.
    pub(crate) fn version_raised(&mut self, cx: &mut Cx) {
        self.fence_outdated(cx);
        let Some(version) = self.metadata().map(|meta| meta.version()) else { return };
        cx.event(
            Severity::Info,
            format!("the cluster uses machine version {version} now: members need this build or a newer one"),
        );
    }

    /// Closes the links with members whose builds do not support the cluster's version.
    pub(crate) fn fence_outdated(&mut self, cx: &mut Cx) {
        let Some(version) = self.metadata().map(|meta| meta.version()) else { return };
        let refusal = |(link, hello): (LinkId, &Hello)| Some((link, too_old(hello, version)?));
        let outdated: Vec<(LinkId, String)> = self.network.peers.greeted().filter_map(refusal).collect();
        for (link, why) in outdated {
            self.refuse_link(link, why, cx);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_with_a_build_older_than_the_cluster_is_refused() {
        let hello = |supports| Hello { name: "m2".into(), supports, ..Hello::default() };
        let refusal = too_old(&hello(MachineVersion(1)), MachineVersion(2)).expect("a refusal");
        assert!(refusal.contains("image that the other members run"), "{refusal}");
        assert_eq!(too_old(&hello(MachineVersion(2)), MachineVersion(2)), None);
        assert_eq!(too_old(&hello(MachineVersion(3)), MachineVersion(2)), None);
    }
}
