//! What some tests need of the machine. Without it, a user other than root is told which test is left out. For root,
//! who runs `make test`, the test fails.

use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use holdfast_e2e::pika;

#[derive(Clone, Copy)]
pub enum Need {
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

impl Need {
    fn is_met(self) -> bool {
        let (program, arguments): (_, &[&str]) = match self {
            Self::Pika => (pika::python(), &["-c", "import pika"]),
            Self::Clients => return client_packages().iter().all(|folder| folder.is_dir()),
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
            Self::Pika => "pika, which `make install` installs",
            Self::Clients => "the clients that `make install-clients` installs",
            Self::Curl => "curl",
            Self::Root => "root",
            Self::Attaching => "kernel.yama.ptrace_scope=0",
            Self::Namespaces => "user namespaces",
            Self::Network => "network namespaces and `ip`",
            Self::Strace => "strace, allowed to trace",
        }
    }
}

/// The folders of [`Need::Clients`], which are beside the Python environment.
pub fn client_packages() -> [PathBuf; 2] {
    ["clients/python", "amqp1/python"].map(|name| pika::python().with_file_name("../..").join(name))
}

/// Whether the calling test must be left out.
pub fn lacks(needs: &[Need]) -> bool {
    let Some(need) = needs.iter().find(|need| !need.is_met()) else { return false };
    let thread = std::thread::current();
    let said = format!("{} needs {}", thread.name().unwrap_or("a test"), need.words());
    assert!(!rustix::process::geteuid().is_root(), "{said}");
    // The harness would hide what `eprintln!` prints in a test that passes.
    std::io::stderr().write_all(format!("LEFT OUT: {said}\n").as_bytes()).unwrap();
    true
}
