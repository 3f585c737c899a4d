//! Rotates the certificates of running members, and their CA.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use holdfast_e2e::kubernetes::eventually;
use holdfast_e2e::producers_and_consumers::fixed_endpoints;
use holdfast_e2e::tcp_proxy::{Encryption, TcpProxy};
use holdfast_server::config::TlsFiles;
use holdfast_server::security::local_ca::LocalCa;
use holdfast_server::security::tls::Certificates;
use http::Method;

use crate::amqp_client::Client;
use crate::network::{DOMAIN, Host, host};
use crate::run::Run;
use crate::workload::{LIVE, Producers};

/// Time for all members to use new certificate files. They check for new files every two seconds.
const TAKEN_UP: Duration = Duration::from_secs(20);
/// After the rotation, all links between members are cut for this long. This is longer than a link's idle timeout.
const CUT: Duration = Duration::from_secs(4);
/// The queue of the client that uses TLS.
const QUEUE: &str = "certified";

/// Waits until each member's admin API accepts a caller with these certificates.
async fn all_accept(run: &mut Run, caller: TlsFiles) -> Result<()> {
    run.cluster.admin = caller;
    for member in 0..run.cluster.members.len() {
        let call = || run.cluster.call(member, Method::GET, "/v1/health", None);
        eventually("the new certificate files are used", TAKEN_UP, call).await?;
    }
    Ok(())
}

/// Waits until no member accepts a caller with these certificates.
async fn all_refuse(run: &mut Run, caller: TlsFiles) -> Result<()> {
    let accepted = std::mem::replace(&mut run.cluster.admin, caller);
    for member in 0..run.cluster.members.len() {
        eventually("the old authority is trusted no more", TAKEN_UP, || async {
            match run.cluster.call(member, Method::GET, "/v1/health", None).await {
                // A timeout is not a refusal.
                Err(error) if format!("{error:#}").contains("nothing within") => Err(error),
                Err(_) => Ok(()),
                Ok(_) => bail!("drill-{member} still trusts it"),
            }
        })
        .await?;
    }
    run.cluster.admin = accepted;
    Ok(())
}

/// Trusts the new CA too, then replaces the certificates, and then removes the old CA. Files are
/// overwritten one by one.
async fn rotate(run: &mut Run, client: &Client) -> Result<()> {
    let old = run.cluster.admin.clone();
    let dir = old.ca.with_file_name("new");
    let ca = LocalCa::load_or_create(&dir)?;
    let new = ca.issue("admin", &["admin.localhost"])?;
    let new_ca = std::fs::read(&new.ca)?;
    std::fs::write(&old.ca, [std::fs::read(&old.ca)?, new_ca.clone()].concat())?;
    all_accept(run, TlsFiles { ca: old.ca.clone(), ..new.clone() }).await?;
    client.publish(QUEUE, 50).await?;
    for member in &run.cluster.members {
        let issued = ca.issue(&member.name, &[&format!("*.{DOMAIN}")])?;
        std::fs::copy(issued.cert, &member.tls.cert)?;
        std::fs::copy(issued.key, &member.tls.key)?;
    }
    all_accept(run, new.clone()).await?;
    client.publish(QUEUE, 50).await?;
    std::fs::write(&old.ca, new_ca)?;
    all_refuse(run, TlsFiles { ca: new.ca, ..old }).await?;
    client.publish(QUEUE, 50).await
}

pub async fn rotate_under_load(run: &mut Run) -> Result<()> {
    let leader = run.cluster.leader_of(LIVE).await?;
    let tls: Encryption = (Certificates::load(&run.cluster.admin)?.client()?, host(leader).try_into()?);
    let proxy = TcpProxy::start(run.cluster.members[leader].tls_clients(), Some(tls))?;
    let endpoints = fixed_endpoints(vec![format!("amqp://guest:guest@{}/%2f", proxy.address())]);
    let client = Client::connect(&endpoints, 0).await.context("a client that uses TLS")?;
    client.declare(QUEUE).await?;
    let watch = run.workload.watch(&run.cluster, &[]);
    rotate(run, &client).await.context("while certificates are replaced")?;
    let took = watch.from.elapsed();
    run.record_gap(&watch, took).await;
    run.note(format!("a new authority in three steps within {:.1} s", took.as_secs_f64()));
    let members = run.cluster.members.len();
    for (one, other) in (0..members).flat_map(|one| (0..one).map(move |other| (one, other))) {
        run.network.cut(Host::Member(one), Host::Member(other)).await?;
    }
    tokio::time::sleep(CUT).await;
    run.network.heal().await?;
    run.record_return(Instant::now(), Producers::All).await?;
    client.publish(QUEUE, 50).await.context("on the connection that was there before")?;
    run.fully_recovered().await?;
    run.all_in_sync().await
}
