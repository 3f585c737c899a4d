//! Turns the names of members into RabbitMQ's node names, such as `rabbit@orders-0`, and back.

use holdfast_engine::admin::KnownMember;
use holdfast_server::host_name;

use crate::Management;
use crate::responses::errors::Refusal;

/// How a response names members.
#[derive(Clone, Copy, Default)]
pub(crate) struct NodeNames {
    pub(crate) prefix: &'static str,
}

impl NodeNames {
    pub(crate) fn of(self, member: &str) -> String {
        [self.prefix, member].concat()
    }
}

impl Management {
    /// The member that a path names.
    pub(crate) async fn member_named(&self, node: &str) -> Result<String, Refusal> {
        let members = self.members().await?;
        find(node, &members, &self.member, &host_name()).map(str::to_owned).ok_or_else(Refusal::missing)
    }
}

/// `node` is a member's name, or `NAME@HOST`. Tools make up the latter from a host that they know, which may have a
/// domain. `own_host` is the host of the member `own`.
fn find<'a>(node: &str, members: &'a [KnownMember], own: &'a str, own_host: &str) -> Option<&'a str> {
    let named = |name: &str| members.iter().map(|member| member.name.as_str()).find(|known| *known == name);
    named(node).or_else(|| {
        let (_, host) = node.split_once('@')?;
        let is_own = ["localhost", without_domain(own_host)].contains(&without_domain(host));
        named(host).or_else(|| named(without_domain(host))).or(is_own.then_some(own))
    })
}

fn without_domain(host: &str) -> &str {
    host.split_once('.').map_or(host, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_name_finds_its_member() {
        let members = ["a-0", "a-1"].map(|name| KnownMember { name: name.into(), ..KnownMember::default() });
        for (node, member) in [
            ("a-1", Some("a-1")),
            ("rabbit@a-1", Some("a-1")),
            ("bunny@a-1.a-nodes.shop.svc", Some("a-1")),
            ("rabbit@box", Some("a-0")),
            ("rabbit@localhost", Some("a-0")),
            ("box", None),
            ("rabbit@a-2", None),
            ("rabbit@", None),
        ] {
            assert_eq!(find(node, &members, "a-0", "box.example"), member, "{node}");
        }
    }
}
