//! Gets a single-node broker ready for clients.
//!
//! The first start bootstraps the cluster. Every start imports the definitions, and writes a log line once clients can
//! connect.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use holdfast_admin::{Bootstrap, Credentials, ExpectedMember, Health, calls};
use holdfast_machines::MachineVersion;
use holdfast_server::clock_and_randomness::random_u64;
use holdfast_server::config::Config;
use holdfast_server::fatal_error::Failure;
use http::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::import_definitions::DefinitionsFile;
use super::kafka_settings::KafkaSettings;
use super::prepare_data_dir::{Volume, is_bootstrapping};
use super::rabbitmq_conf_mapping::{Account, Settings};
use super::{MEMBER, PEER_ADDRESS};
use crate::pre_stop::local_client;
use crate::rabbitmqctl::CommandError;
use crate::rabbitmqctl::api_client::{Api, segment};

/// Testcontainers waits for these words. Its module for Rust reads only the standard output.
const STARTED: &str = "Server startup complete";
/// Its modules for Kafka each wait for one of these phrases.
const KAFKA_STARTED: &str = "Kafka Server started ([KafkaServer id=0] started; Transitioning from RECOVERY to RUNNING)";
const CALL: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);
/// A start has no time limit, since a long journal takes long. It says this often what it waits for.
const WARN_EVERY: Duration = Duration::from_secs(30);

/// Returns when clients can log in.
pub(super) async fn open(
    config: Config,
    volume: Volume,
    settings: Settings,
    definitions: Vec<DefinitionsFile>,
    kafka: KafkaSettings,
) -> Result<(), Failure> {
    let Settings { account, cluster_name, .. } = settings;
    let defines_users = definitions.iter().any(|file| file.has_users);
    let api = Api { member: local_client(&config)?, timeout: CALL };
    let is_first = is_bootstrapping(volume.path());
    // Without effect on a cluster that exists.
    persist(|| bootstrap(&api, &account)).await;
    persist(|| ready(&api)).await;
    if is_first {
        persist(|| leave_only(&api, &account)).await;
        if defines_users && account.is_guest() {
            persist(|| api.remove_if_there("users/guest")).await;
            tracing::info!("the definitions have users, so there is no default user");
        } else {
            tracing::info!(user = account.user, vhost = account.vhost, "created the first user and virtual host");
        }
    } else if account.is_given && !defines_users && !exists(&api, &account).await {
        tracing::warn!(
            "the default user, password and virtual host apply only at the first start, and the stored ones differ: \
             change them with rabbitmqctl, or start with an empty volume"
        );
    }
    if config.offers_scram() {
        persist(|| add_verifiers(&api, &account)).await;
    }
    for file in definitions {
        persist(|| file.import(&api)).await;
    }
    persist(|| kafka.objects.create(&api)).await;
    if let Some(name) = &cluster_name {
        persist(|| api.put("cluster-name", json!({ "name": name }))).await;
    }
    volume.mark_bootstrapped().map_err(|error| volume.unwritable(&error))?;
    // A closed output is no reason to stop.
    let _ = writeln!(std::io::stdout(), "{STARTED}; Holdfast {} runs as a single member", env!("CARGO_PKG_VERSION"));
    if kafka.replaces_kafka {
        let _ = writeln!(std::io::stdout(), "{KAFKA_STARTED}");
    }
    Ok(())
}

/// Waits up to `timeout` if this is the directory of a single member in its first start. A health check would otherwise
/// pass too early, and a user that a script adds would be removed again.
pub(crate) async fn wait_for_first_start(data_dir: &Path, timeout: Duration) {
    let until = Instant::now() + timeout;
    while is_bootstrapping(data_dir) && Instant::now() < until {
        sleep(POLL).await;
    }
}

/// Repeats a step until it succeeds.
async fn persist<F: Future<Output = Result<(), CommandError>>>(step: impl Fn() -> F) {
    let mut warned = Instant::now();
    while let Err(CommandError { message, .. }) = step().await {
        if warned.elapsed() >= WARN_EVERY {
            tracing::warn!("clients are not served yet: {message}");
            warned = Instant::now();
        }
        sleep(POLL).await;
    }
}

async fn bootstrap(api: &Api, account: &Account) -> Result<(), CommandError> {
    // The id is also the cluster's name, by which federation tells clusters apart.
    let random =
        random_u64().map_err(|error| CommandError::failed(format!("cannot generate a cluster id: {error}")))?;
    let body = Bootstrap {
        cluster_id: api.health().await?.cluster_id.unwrap_or_else(|| format!("single-{random:016x}")),
        members: vec![ExpectedMember { name: MEMBER.into(), address: PEER_ADDRESS.into(), zone: None }],
        user: Credentials { name: account.user.clone(), password: account.password.clone() },
        default_replication_factor: 1,
        default_min_in_sync_replicas: 0,
        offset_gap: None,
    };
    Ok(api.member.request(calls::FoundCluster { body }, CALL).await.map(drop)?)
}

/// Also needs the newest machine version, so that the first client has all features.
async fn ready(api: &Api) -> Result<(), CommandError> {
    let Health { ready, state, machine_version, .. } = api.health().await?;
    match ready && machine_version == Some(MachineVersion::NEWEST.0) {
        true => Ok(()),
        false => {
            Err(CommandError::failed(format!("the member is {state:?}, with machine version {machine_version:?}")))
        }
    }
}

/// Makes these the only user and virtual host. The bootstrap creates `/`, and a first start that was cut short may have
/// had other variables.
async fn leave_only(api: &Api, account: &Account) -> Result<(), CommandError> {
    let Account { user, password, vhost, tags, permissions: [configure, write, read], .. } = account;
    let (in_user, in_vhost) = (segment(user), segment(vhost));
    api.put(&format!("users/{in_user}"), json!({ "password": password, "tags": tags })).await?;
    api.put(&format!("vhosts/{in_vhost}"), json!({})).await?;
    let permissions = json!({ "configure": configure, "write": write, "read": read });
    api.put(&format!("permissions/{in_vhost}/{in_user}"), permissions).await?;
    for (list, wanted) in [("users", user), ("vhosts", vhost)] {
        for other in api.names(list).await?.iter().filter(|name| *name != wanted) {
            api.remove(&format!("{list}/{}", segment(other))).await?;
        }
    }
    Ok(())
}

/// For a default user that is older than the setting for SCRAM, and still has its first password.
async fn add_verifiers(api: &Api, account: &Account) -> Result<(), CommandError> {
    if !exists(api, account).await {
        return Ok(());
    }
    let path = format!("users/{}", segment(&account.user));
    let user = api.get(&path).await?;
    match user["scram_verifiers"].is_null() && user["password_hash"] != "" {
        true => api.put(&path, json!({ "password": account.password, "tags": user["tags"] })).await,
        false => Ok(()),
    }
}

/// Whether the user has this password, and may use the virtual host.
async fn exists(api: &Api, Account { user, password, vhost, .. }: &Account) -> bool {
    let login = json!({ "name": user, "password": password });
    api.call(Method::POST, "holdfast/authenticate", Some(login)).await.is_ok()
        && api.get(&format!("permissions/{}/{}", segment(vhost), segment(user))).await.is_ok()
}
