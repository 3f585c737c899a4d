//! The members' networks: a bridge with an address for the clients, and one network namespace for each member. Packets
//! are dropped at the receiver. As in a real network, the sender sees only silence.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context as _, Result};
use holdfast_e2e::kubernetes::run;

/// Four of one cluster, and three of another.
pub const MEMBERS: usize = 7;
/// The domain of the members' names, like the headless Service of pods.
pub const DOMAIN: &str = "members.test";
/// The drill has its own mounts, so it can mount a private file here.
const HOSTS: &str = "/etc/hosts";
/// The file in memory that is mounted at [`HOSTS`].
const HOSTS_SOURCE: &str = "/run/netns/hosts";
/// The network is in 198.18.0.0/15, which is reserved for benchmarks. It exists only inside the drill's namespace.
const NET: [u8; 3] = [198, 18, 77];

/// A sender or receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    /// The clients and the drill itself.
    Clients,
    /// A member, by number.
    Member(usize),
}

impl Host {
    /// The address on the bridge, unless [`Network::readdress`] changed it.
    pub fn address(self) -> Ipv4Addr {
        let last = match self {
            Self::Clients => 1,
            Self::Member(number) => 11 + u8::try_from(number).unwrap_or(u8::MAX),
        };
        Ipv4Addr::new(NET[0], NET[1], NET[2], last)
    }
}

/// The present faults of the network.
#[derive(Default)]
struct NetworkFaults {
    /// All packets from the first place to the second are dropped.
    cuts: BTreeSet<(Host, Host)>,
    /// The percentage of packets from the first place to the second that are lost.
    loss: BTreeMap<(Host, Host), u8>,
}

struct Addresses {
    members: [Ipv4Addr; MEMBERS],
    spare: Ipv4Addr,
}

impl Default for Addresses {
    fn default() -> Self {
        let members = std::array::from_fn(|member| Host::Member(member).address());
        Self { members, spare: Host::Member(MEMBERS).address() }
    }
}

pub struct Network {
    problem: Mutex<NetworkFaults>,
    addresses: Mutex<Addresses>,
}

pub fn host(member: usize) -> String {
    format!("drill-{member}.{DOMAIN}")
}

/// The file of a member's namespace, for `nsenter`.
pub fn namespace_file(member: usize) -> String {
    format!("/run/netns/{}", namespace(member))
}

fn namespace(member: usize) -> String {
    format!("member-{member}")
}

/// The bridge's end of a member's link.
pub fn bridge_port(member: usize) -> String {
    format!("to-member-{member}")
}

/// The bridge that a member is connected to while it is far away.
pub fn far_bridge(member: usize) -> String {
    format!("far-{member}")
}

/// Runs `ip` with these arguments.
///
/// # Errors
/// If it fails.
pub async fn ip(words: &str) -> Result<()> {
    run("ip", &words.split(' ').collect::<Vec<_>>(), None).await.map(|_| ())
}

async fn inside(member: usize, words: &str) -> Result<()> {
    let net = format!("--net={}", namespace_file(member));
    let args: Vec<&str> = std::iter::once(net.as_str()).chain(words.split(' ')).collect();
    run("nsenter", &args, None).await.map(|_| ())
}

impl Network {
    /// Creates the bridge, and a namespace for each member. This process must have its own mounts and network.
    ///
    /// # Errors
    /// If `ip` fails.
    pub async fn build() -> Result<Self> {
        std::fs::create_dir_all("/run/netns").context("make /run/netns")?;
        run("mount", &["-t", "tmpfs", "tmpfs", "/run/netns"], None).await?;
        ip("link set lo up").await?;
        ip("link add members type bridge").await?;
        ip(&format!("addr add {}/24 dev members", Host::Clients.address())).await?;
        ip("link set members up").await?;
        for member in 0..MEMBERS {
            let (name, port) = (namespace(member), bridge_port(member));
            ip(&format!("netns add {name}")).await?;
            ip(&format!("link add {port} type veth peer name eth0 netns {name}")).await?;
            ip(&format!("link set {port} master members up")).await?;
            inside(member, "ip link set lo up").await?;
            inside(member, &format!("ip addr add {}/24 dev eth0", Host::Member(member).address())).await?;
            inside(member, "ip link set eth0 up").await?;
        }
        let network = Self { problem: Mutex::default(), addresses: Mutex::default() };
        network.publish_names()?;
        run("mount", &["--bind", HOSTS_SOURCE, HOSTS], None).await?;
        Ok(network)
    }

    fn publish_names(&self) -> Result<()> {
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        let lines =
            addresses.members.iter().enumerate().map(|(member, address)| format!("{address} {}\n", host(member)));
        let text = std::iter::once("127.0.0.1 localhost\n".to_owned()).chain(lines).collect::<String>();
        std::fs::write(HOSTS_SOURCE, text).with_context(|| format!("write {HOSTS_SOURCE}"))
    }

    /// Gives a member the spare address, and updates its name. Its old address becomes the spare one, for the next
    /// member that is readdressed. Processes that still use an old address may therefore reach the wrong member. Cuts
    /// and losses still use the first addresses.
    pub async fn readdress(&self, member: usize) -> Result<Ipv4Addr> {
        let (old, new) = {
            let mut addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
            let Addresses { members, spare } = &mut *addresses;
            std::mem::swap(&mut members[member], spare);
            (*spare, members[member])
        };
        self.exchange(member, old, new).await?;
        self.publish_names()?;
        Ok(new)
    }

    /// Gives every member its first address again.
    ///
    /// # Errors
    /// If `ip` fails.
    pub async fn restore_addresses(&self) -> Result<()> {
        let before = std::mem::take(&mut *self.addresses.lock().unwrap_or_else(PoisonError::into_inner));
        for (member, old) in before.members.into_iter().enumerate() {
            let first = Host::Member(member).address();
            if old != first {
                self.exchange(member, old, first).await?;
            }
        }
        self.publish_names()
    }

    async fn exchange(&self, member: usize, old: Ipv4Addr, new: Ipv4Addr) -> Result<()> {
        inside(member, &format!("ip addr del {old}/24 dev eth0")).await?;
        inside(member, &format!("ip addr add {new}/24 dev eth0")).await?;
        // In a cluster's network, packets reach the new place of an address at once. This bridge would still send them
        // to the old place.
        ip("neigh flush all").await?;
        for other in 0..MEMBERS {
            inside(other, "ip neigh flush all").await?;
        }
        Ok(())
    }

    fn change(&self, change: impl FnOnce(&mut NetworkFaults)) {
        change(&mut self.problem.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Drops everything from `from` to `to`, but not in the other direction.
    ///
    /// # Errors
    /// If `nft` fails.
    pub async fn cut_one_way(&self, from: Host, to: Host) -> Result<()> {
        self.change(|problem| _ = problem.cuts.insert((from, to)));
        self.apply(to).await
    }

    /// Drops everything between the two.
    ///
    /// # Errors
    /// If `nft` fails.
    pub async fn cut(&self, one: Host, other: Host) -> Result<()> {
        self.cut_one_way(one, other).await?;
        self.cut_one_way(other, one).await
    }

    /// Drops this percentage of packets from `from` to `to`.
    ///
    /// # Errors
    /// If `nft` fails.
    pub async fn lose(&self, from: Host, to: Host, percent: u8) -> Result<()> {
        self.change(|problem| _ = problem.loss.insert((from, to), percent));
        self.apply(to).await
    }

    /// Enables or disables a member's link.
    ///
    /// # Errors
    /// If `ip` fails.
    pub async fn plug(&self, member: usize, up: bool) -> Result<()> {
        ip(&format!("link set {} {}", bridge_port(member), if up { "up" } else { "down" })).await
    }

    /// Limits the rate to and from a member, in kilobits a second.
    ///
    /// # Errors
    /// If `tc` fails.
    pub async fn limit_rate(&self, member: usize, kilobits: u32) -> Result<()> {
        let queue = format!("root tbf rate {kilobits}kbit burst 8kb latency 400ms");
        let port = format!("qdisc replace dev {} {queue}", bridge_port(member));
        run("tc", &port.split(' ').collect::<Vec<_>>(), None).await?;
        inside(member, &format!("tc qdisc replace dev eth0 {queue}")).await
    }

    /// Ends all cuts and losses, but not what [`Network::plug`] and [`Network::limit_rate`] have done.
    ///
    /// # Errors
    /// If `nft` fails.
    pub async fn heal(&self) -> Result<()> {
        let places: BTreeSet<Host> = {
            let mut problem = self.problem.lock().unwrap_or_else(PoisonError::into_inner);
            let problem = std::mem::take(&mut *problem);
            problem.cuts.iter().map(|(_, to)| *to).chain(problem.loss.keys().map(|(_, to)| *to)).collect()
        };
        for place in places {
            self.apply(place).await?;
        }
        Ok(())
    }

    /// Undoes [`Network::limit_rate`] for all members, and removes what is left of a [`crate::network_latency::NetworkLatency`] that
    /// was not ended.
    ///
    /// # Errors
    /// Never. A port without a limit is left unchanged.
    pub async fn lift_rates(&self) -> Result<()> {
        for member in 0..MEMBERS {
            let port = bridge_port(member);
            let _ = run("tc", &["qdisc", "del", "dev", &port, "root"], None).await;
            let _ = inside(member, "tc qdisc del dev eth0 root").await;
            // A drill that ended early leaves members connected to another bridge.
            let _ = ip(&format!("link set {port} master members")).await;
            let _ = ip(&format!("link del {}", far_bridge(member))).await;
        }
        Ok(())
    }

    /// Renders the rules of one receiver, and loads them atomically.
    async fn apply(&self, at: Host) -> Result<()> {
        let rules = {
            let problem = self.problem.lock().unwrap_or_else(PoisonError::into_inner);
            render(&problem, at)
        };
        match at {
            Host::Clients => run("nft", &["-f", "-"], Some(&rules)).await.map(|_| ()),
            Host::Member(member) => {
                let net = format!("--net={}", namespace_file(member));
                run("nsenter", &[&net, "nft", "-f", "-"], Some(&rules)).await.map(|_| ())
            }
        }
    }
}

fn render(problem: &NetworkFaults, at: Host) -> String {
    let mut rules = String::from("table inet drill {}\ndelete table inet drill\ntable inet drill {\n");
    rules.push_str("  chain arriving {\n    type filter hook input priority 0; policy accept;\n");
    for (from, _) in problem.cuts.iter().filter(|(_, to)| *to == at) {
        rules.push_str(&format!("    ip saddr {} drop\n", from.address()));
    }
    for ((from, _), percent) in problem.loss.iter().filter(|((_, to), _)| *to == at) {
        rules.push_str(&format!("    ip saddr {} numgen random mod 100 < {percent} drop\n", from.address()));
    }
    rules.push_str("  }\n}\n");
    rules
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_one_way_cut_adds_a_rule_only_at_the_receiver() {
        let mut problem = NetworkFaults::default();
        problem.cuts.insert((Host::Member(0), Host::Member(2)));
        problem.loss.insert((Host::Clients, Host::Member(2)), 20);
        let rules = render(&problem, Host::Member(2));
        assert!(rules.contains("ip saddr 198.18.77.11 drop\n"), "{rules}");
        assert!(rules.contains("ip saddr 198.18.77.1 numgen random mod 100 < 20 drop\n"), "{rules}");
        assert!(!render(&problem, Host::Member(0)).contains("drop"));
    }
}
