//! Checks whether the machine has the prerequisites of a test.

use std::process::Command;

use holdfast_e2e::pika;

#[derive(Clone, Copy)]
pub enum Prerequisite {
    Pika,
    /// The Python clients of the other protocols.
    Clients,
    Curl,
    Root,
    /// `unshare` can make a user namespace, and mount in it.
    Namespaces,
    /// `unshare` can make network and PID namespaces, and `ip` is installed.
    Network,
    /// strace can inject faults into system calls.
    Strace,
    /// A process may trace one that is not its child. Ubuntu, for one, lets only root do so.
    Attaching,
}

impl Prerequisite {
    fn is_met(self) -> bool {
        let (program, arguments): (_, &[&str]) = match self {
            Self::Pika => (pika::python(), &["-c", "import pika"]),
            Self::Clients => (pika::python(), &["-c", "import confluent_kafka, paho.mqtt, proton, stomp"]),
            Self::Curl => ("curl".into(), &["--version"]),
            Self::Root => return rustix::process::geteuid().is_root(),
            Self::Attaching => {
                let scope = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
                return Self::Root.is_met() || matches!(scope.trim(), "" | "0");
            }
            Self::Namespaces => {
                ("unshare".into(), &["--map-root-user", "--mount", "mount", "-t", "tmpfs", "x", "/tmp"])
            }
            Self::Network => (
                "unshare".into(),
                &["--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "ip", "link", "set", "lo", "up"],
            ),
            Self::Strace => (
                "strace".into(),
                &["-f", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", "inject=fdatasync:error=EIO", "true"],
            ),
        };
        Command::new(program).args(arguments).output().is_ok_and(|output| output.status.success())
    }

    fn words(self) -> &'static str {
        match self {
            Self::Pika => "pika, which `.ci/install python` installs",
            Self::Clients => "the clients that `.ci/install python` installs",
            Self::Curl => "curl",
            Self::Root => "root",
            Self::Attaching => "kernel.yama.ptrace_scope=0",
            Self::Namespaces => "user namespaces",
            Self::Network => "network namespaces and `ip`",
            Self::Strace => "strace, allowed to trace",
        }
    }
}

/// Whether the calling test must be skipped.
pub fn lacks(needs: &[Prerequisite]) -> bool {
    let Some(need) = needs.iter().find(|need| !need.is_met()) else { return false };
    holdfast_support::skip(need.words());
    true
}
