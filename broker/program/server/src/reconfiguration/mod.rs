//! Reloads a member's settings without a restart. This happens on request, when the Kubernetes operator changes the
//! settings, and when the memory limit changes.

pub mod apply_settings;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_admin::{LiveSettings, Reloaded, SettingsStatus};
use tokio::sync::{Mutex, watch};

use crate::config::{Config, reloadable};
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::memory_usage_and_limit;
use apply_settings::Targets;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The configuration with which a member starts. Rejected live settings do not prevent that; its health reports them.
pub fn initial_config(file: &Path) -> Result<Config, Failure> {
    reloadable::read_settings(file)
        .and_then(|settings| reloadable::load_and_set_log_level(file, settings.as_ref()))
        .or_else(|_| reloadable::load_and_set_log_level(file, None))
}

pub struct Reconfiguration {
    /// None for a member that has no configuration file.
    file: Option<PathBuf>,
    at_start: Config,
    state: Mutex<State>,
    status: watch::Sender<Option<SettingsStatus>>,
}

struct State {
    config: Config,
    /// The live settings that `config` includes.
    settings: Option<LiveSettings>,
    memory_limit: Option<u64>,
    targets: Targets,
}

impl Reconfiguration {
    pub fn new(file: Option<&Path>, config: &Config, memory_limit: Option<u64>, targets: Targets) -> Arc<Self> {
        // Even the first health report must say that this member follows the file, or the operator would restart it.
        let has_settings = file.is_some_and(|file| reloadable::read_settings(file) != Ok(None));
        Arc::new(Self {
            file: file.map(Path::to_owned),
            at_start: config.clone(),
            state: Mutex::new(State { config: config.clone(), settings: None, memory_limit, targets }),
            status: watch::Sender::new(has_settings.then(SettingsStatus::default)),
        })
    }

    pub fn status(&self) -> Option<SettingsStatus> {
        self.status.borrow().clone()
    }

    /// Reads the configuration file again. If it is invalid, nothing changes.
    pub async fn reload(&self) -> Result<Reloaded, Failure> {
        let Some(file) = &self.file else {
            return Err(Failure::new(ExitKind::Config, "this member has no configuration file", "restart it instead"));
        };
        self.load(&mut *self.state.lock().await, file, reloadable::read_settings(file)?).await
    }

    pub async fn watch(self: Arc<Self>) {
        loop {
            self.follow_settings().await;
            self.follow_memory_limit().await;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn follow_settings(&self) {
        let Some(file) = &self.file else { return };
        let mut state = self.state.lock().await;
        let (revision, failure) = match reloadable::read_settings(file) {
            Ok(None) => return drop(self.status.send_replace(None)),
            Ok(Some(settings)) if state.settings.as_ref() == Some(&settings) => (settings.revision, None),
            Ok(Some(settings)) => (settings.revision.clone(), self.load(&mut state, file, Some(settings)).await.err()),
            Err(failure) => (String::new(), Some(failure)),
        };
        let status = SettingsStatus { revision, rejected: failure.map(|it| format!("{}; {}", it.problem, it.remedy)) };
        let previous = self.status.send_replace(Some(status.clone()));
        if let Some(why) = status.rejected.as_ref().filter(|_| previous.as_ref() != Some(&status)) {
            tracing::error!("the new settings are rejected, and the previous ones stay in effect: {why}");
        }
    }

    async fn follow_memory_limit(&self) {
        let State { config, memory_limit, targets, .. } = &mut *self.state.lock().await;
        let Some(bytes) = memory_usage_and_limit::limit_bytes().filter(|bytes| Some(*bytes) != *memory_limit) else {
            return;
        };
        tracing::info!(bytes, "the memory limit has changed");
        *memory_limit = Some(bytes);
        targets.apply(config, *memory_limit).await;
    }

    async fn load(&self, state: &mut State, file: &Path, settings: Option<LiveSettings>) -> Result<Reloaded, Failure> {
        let mut config = reloadable::load_and_set_log_level(file, settings.as_ref())?;
        let mut changes = reloadable::changes(&self.at_start, &state.config, &config);
        // The default disk limit depends on the size of the segments that are being written.
        config.limits.journal_segment_mib = self.at_start.limits.journal_segment_mib;
        if !changes.applied.is_empty() {
            crate::monitoring::audit::configure(&config)?;
            state.targets.apply(&config, state.memory_limit).await;
            tracing::info!(keys = changes.applied.join(", "), "the configuration has changed");
        }
        changes.capped = apply_settings::capped(&config, state.memory_limit);
        changes.capped.retain(|it| changes.applied.contains(&it.key));
        changes.applied.retain(|key| changes.capped.iter().all(|it| it.key != *key));
        (state.config, state.settings) = (config, settings);
        Ok(changes)
    }
}
