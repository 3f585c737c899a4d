//! Delays the packets of members by a varying time, as if they were far away. The kernel may lack netem, so the packets
//! pass through two programs of VDE (`vde_switch` and `wirefilter`).

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::network::{bridge_port, far_bridge, ip};

/// Time for the programs to create their network interfaces.
const MADE_WITHIN: Duration = Duration::from_secs(10);

/// A delayed connection between some members and the others, until [`NetworkLatency::end`].
pub struct NetworkLatency {
    members: Vec<usize>,
    bridge: String,
    programs: Vec<Child>,
}

impl NetworkLatency {
    /// Delays every packet between these members and the others by `delay_ms` ± `jitter_ms`, without reordering.
    ///
    /// # Errors
    /// If `ip` fails, or one of VDE's programs is missing or fails.
    pub async fn begin(members: &[usize], delay_ms: u32, jitter_ms: u32) -> Result<Self> {
        let bridge = far_bridge(*members.first().context("no member is far away")?);
        let (near, far) = (format!("{bridge}-near"), format!("{bridge}-far"));
        // The drill has its own mounts, so this folder is private.
        let sockets = format!("/run/netns/{bridge}");
        ip(&format!("link add {bridge} type bridge")).await?;
        ip(&format!("link set {bridge} up")).await?;
        let hub = start("vde_switch", &["--hub", "--tap", &far, "--sock", &sockets])?;
        appears(Path::new(&format!("{sockets}/ctl"))).await?;
        let plugs = format!("{sockets}:tap://{near}");
        let line = start("wirefilter", &["--vde-plug", &plugs, "--delay", &format!("{delay_ms}+{jitter_ms}")])?;
        for (end, master) in [(&far, bridge.as_str()), (&near, "members")] {
            attach(end, master).await?;
        }
        for member in members {
            ip(&format!("link set {} master {bridge}", bridge_port(*member))).await?;
        }
        Ok(Self { members: members.to_vec(), bridge, programs: vec![line, hub] })
    }

    /// Ends the delay.
    ///
    /// # Errors
    /// If `ip` fails.
    pub async fn end(mut self) -> Result<()> {
        for member in &self.members {
            ip(&format!("link set {} master members", bridge_port(*member))).await?;
        }
        for program in &mut self.programs {
            program.kill().await.context("end one of VDE's programs")?;
        }
        ip(&format!("link del {}", self.bridge)).await
    }
}

/// Starts one of the programs. It ends with the drill, because its standard input is then closed.
fn start(program: &str, args: &[&str]) -> Result<Child> {
    Command::new(program)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("start {program} (Debian packages vde-switch and vde-wirefilter)"))
}

async fn appears(path: &Path) -> Result<()> {
    let deadline = Instant::now() + MADE_WITHIN;
    while !path.exists() {
        if Instant::now() > deadline {
            bail!("{} was not made within {} s", path.display(), MADE_WITHIN.as_secs());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Adds a program's interface to a bridge, as soon as it exists.
async fn attach(end: &str, bridge: &str) -> Result<()> {
    let deadline = Instant::now() + MADE_WITHIN;
    while let Err(error) = ip(&format!("link set {end} master {bridge} up")).await {
        if Instant::now() > deadline {
            return Err(error);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Measures the round-trip times to a member, with `count` new connections.
///
/// # Errors
/// If nothing listens there.
pub async fn round_trips(to: SocketAddr, count: usize) -> Result<Vec<Duration>> {
    let mut took = Vec::new();
    for _ in 0..count {
        let began = Instant::now();
        TcpStream::connect(to).await.with_context(|| format!("connect to {to}"))?;
        took.push(began.elapsed());
    }
    took.sort_unstable();
    Ok(took)
}
