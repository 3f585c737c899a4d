//! Parses kubectl's standard flags, which select the Kubernetes cluster, the namespace and the user.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use anyhow::{Context as _, Result, anyhow, bail};
use clap::Args;
use holdfast::api_error::with_causes;
use jiff::SignedDuration;
use kube::{
    Config,
    config::{Cluster, Context, KubeConfigOptions, Kubeconfig, KubeconfigError, NamedCluster, NamedContext},
};

use crate::outbound_proxy;

#[derive(Args, Clone, Default)]
#[command(next_help_heading = "Options of kubectl")]
pub struct KubectlFlags {
    /// The namespace. Default: that of the context
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// The kubeconfig file. Default: $KUBECONFIG, or ~/.kube/config
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The kubeconfig's context
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
    /// The kubeconfig's cluster (not a MessageQueueCluster)
    #[arg(long = "cluster", global = true, value_name = "NAME", hide_short_help = true)]
    kubeconfig_cluster: Option<String>,
    /// The kubeconfig's user
    #[arg(long = "user", global = true, value_name = "NAME", hide_short_help = true)]
    kubeconfig_user: Option<String>,
    /// The address of the API server
    #[arg(short, long, global = true, value_name = "URL", hide_short_help = true)]
    server: Option<String>,
    /// A bearer token for the API server
    #[arg(long, global = true, hide_short_help = true)]
    token: Option<String>,
    /// The user to impersonate
    #[arg(long = "as", global = true, value_name = "USER", hide_short_help = true)]
    as_user: Option<String>,
    /// A group to impersonate; can be repeated
    #[arg(long, global = true, value_name = "GROUP", hide_short_help = true)]
    as_group: Vec<String>,
    /// The UID to impersonate
    #[arg(long, global = true, value_name = "UID", hide_short_help = true)]
    as_uid: Option<String>,
    /// The CA certificate of the API server
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    certificate_authority: Option<String>,
    /// A client certificate for the API server
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    client_certificate: Option<String>,
    /// The key of that certificate
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    client_key: Option<String>,
    /// The name that the API server's certificate must have
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    tls_server_name: Option<String>,
    /// Do not check the API server's certificate
    #[arg(long, global = true, value_name = "BOOL", hide_short_help = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    insecure_skip_tls_verify: Option<bool>,
    /// The timeout of one request to the API server; 0 is unlimited. Default: 10s
    #[arg(long, global = true, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    request_timeout: Option<Duration>,
}

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Stands for "without limit", and can still be added to an instant.
const TEN_YEARS: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("write a time such as 30s, 5m or 1h30m")]
pub struct InvalidDuration;

/// Reads a time as kubectl does: `90s`, `1h30m`, or a number of seconds. 0 is without limit.
pub fn duration(text: &str) -> Result<Duration, InvalidDuration> {
    let with_unit = || text.parse::<SignedDuration>().ok()?.try_into().ok();
    match text.parse().ok().map(Duration::from_secs).or_else(with_unit) {
        Some(Duration::ZERO) => Ok(TEN_YEARS),
        Some(time) => Ok(time.min(TEN_YEARS)),
        None => Err(InvalidDuration),
    }
}

/// kube's errors have their cause in their text, and would show it twice.
fn once(error: KubeconfigError) -> anyhow::Error {
    anyhow!(with_causes(&error))
}

impl KubectlFlags {
    /// The flags for another context or file. The address and credentials of this one are not sent there.
    pub fn for_other_context(&self, kubeconfig: Option<PathBuf>, context: Option<String>) -> Self {
        if kubeconfig.is_none() && context.is_none() {
            return self.clone();
        }
        let (kubeconfig, namespace) = (kubeconfig.or(self.kubeconfig.clone()), self.namespace.clone());
        Self { kubeconfig, context, namespace, request_timeout: self.request_timeout, ..Self::default() }
    }

    pub fn request_timeout(&self) -> Duration {
        self.request_timeout.unwrap_or(REQUEST_TIMEOUT)
    }

    /// The flags that make kubectl reach the same API server as the same user.
    pub fn for_kubectl(&self) -> Vec<OsString> {
        let insecure = self.insecure_skip_tls_verify.map(|skip| skip.to_string());
        let single = [
            ("context", &self.context),
            ("cluster", &self.kubeconfig_cluster),
            ("user", &self.kubeconfig_user),
            ("server", &self.server),
            ("token", &self.token),
            ("as", &self.as_user),
            ("as-uid", &self.as_uid),
            ("certificate-authority", &self.certificate_authority),
            ("client-certificate", &self.client_certificate),
            ("client-key", &self.client_key),
            ("tls-server-name", &self.tls_server_name),
            ("insecure-skip-tls-verify", &insecure),
        ];
        let single = single.into_iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?)));
        let groups = self.as_group.iter().map(|group| format!("--as-group={group}"));
        let file = self.kubeconfig.iter().flat_map(|path| ["--kubeconfig".into(), path.into()]);
        single.chain(groups).map(OsString::from).chain(file).collect()
    }

    /// Reads the kubeconfig and applies the flags. In a pod without a kubeconfig, its service account is used.
    pub async fn config(&self) -> Result<Config> {
        let file = match &self.kubeconfig {
            Some(path) => Kubeconfig::read_from(path).map_err(once)?,
            None => match Kubeconfig::read() {
                Ok(file) => file,
                Err(_) if self.server.is_some() => Kubeconfig::default(),
                Err(error) => {
                    let own = Config::incluster().ok().filter(|_| self.context.is_none());
                    let why = || anyhow!("{}; name one with --kubeconfig or $KUBECONFIG", once(error));
                    return own.map(|config| self.with_user(config)).ok_or_else(why);
                }
            },
        };
        self.config_of(file).await
    }

    async fn config_of(&self, mut file: Kubeconfig) -> Result<Config> {
        let named = self.context.clone().or(file.current_context.clone()).filter(|name| !name.is_empty());
        if named.is_none() {
            if self.server.is_none() && self.kubeconfig_cluster.is_none() {
                bail!("the kubeconfig has no current context; name one with --context");
            }
            file.contexts.push(NamedContext { context: Some(Context::default()), ..NamedContext::default() });
            file.clusters.push(NamedCluster { cluster: Some(Cluster::default()), ..NamedCluster::default() });
        }
        let name = named.unwrap_or_default();
        let context = file.contexts.iter().find(|it| it.name == name).and_then(|it| it.context.as_ref());
        let context = context.with_context(|| format!("the kubeconfig has no context '{name}'"))?;
        let cluster = self.kubeconfig_cluster.clone().unwrap_or(context.cluster.clone());
        if let Some(user) = self.kubeconfig_user.as_ref().filter(|u| file.auth_infos.iter().all(|it| it.name != **u)) {
            bail!("the kubeconfig has no user '{user}'");
        }
        let mut proxy_url = None;
        if let Some(chosen) = file.clusters.iter_mut().find(|it| it.name == cluster).and_then(|it| it.cluster.as_mut())
        {
            self.change_server(chosen);
            // The placeholder keeps kube from failing on a proxy that is not used for this server.
            proxy_url = chosen.proxy_url.replace("http://proxy.invalid".into());
        }
        let options =
            KubeConfigOptions { context: Some(name), cluster: Some(cluster), user: self.kubeconfig_user.clone() };
        let mut config =
            Config::from_custom_kubeconfig(file, &options).await.map_err(once).context("cannot use the kubeconfig")?;
        if let Some(cluster) = config.auth_info.exec.as_mut().and_then(|exec| exec.cluster.as_mut()) {
            cluster.proxy_url.clone_from(&proxy_url);
        }
        config.proxy_url = outbound_proxy::choose(&config.cluster_url, proxy_url, |name| std::env::var(name).ok())?;
        Ok(self.with_user(config))
    }

    fn change_server(&self, cluster: &mut Cluster) {
        cluster.server = self.server.clone().or(cluster.server.take());
        cluster.tls_server_name = self.tls_server_name.clone().or(cluster.tls_server_name.take());
        cluster.insecure_skip_tls_verify = self.insecure_skip_tls_verify.or(cluster.insecure_skip_tls_verify);
        if self.certificate_authority.is_some() {
            cluster.certificate_authority = self.certificate_authority.clone();
            cluster.certificate_authority_data = None;
        }
    }

    fn with_user(&self, mut config: Config) -> Config {
        let user = &mut config.auth_info;
        if let Some(token) = &self.token {
            (user.token, user.token_file, user.exec, user.auth_provider) =
                (Some(token.clone().into()), None, None, None);
        }
        if self.client_certificate.is_some() {
            (user.client_certificate, user.client_certificate_data) = (self.client_certificate.clone(), None);
        }
        if self.client_key.is_some() {
            (user.client_key, user.client_key_data) = (self.client_key.clone(), None);
        }
        user.impersonate = self.as_user.clone().or(user.impersonate.take());
        user.impersonate_uid = self.as_uid.clone().or(user.impersonate_uid.take());
        if !self.as_group.is_empty() {
            user.impersonate_groups = Some(self.as_group.clone());
        }
        config
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::Program;

    const FILE: &str = "
current-context: east
contexts:
- {name: east, context: {cluster: one, user: ann, namespace: shop}}
- {name: west, context: {cluster: two, user: bob}}
clusters:
- {name: one, cluster: {server: 'https://one.example'}}
- {name: two, cluster: {server: 'https://two.example'}}
users:
- {name: ann, user: {username: ann}}
- {name: bob, user: {username: bob}}
";

    fn flags(line: &str) -> KubectlFlags {
        Program::parse_from(format!("kubectl-holdfast status {line}").split_whitespace()).kubectl
    }

    #[tokio::test]
    async fn flags_choose_from_the_kubeconfig_and_override_it() {
        let table = [
            (FILE, "", "https://one.example/ shop ann"),
            (FILE, "--context west", "https://two.example/ default bob"),
            (FILE, "--cluster two --user bob", "https://two.example/ shop bob"),
            (FILE, "-s https://three.example --as eve", "https://three.example/ shop ann as eve"),
            (FILE, "--context north", "the kubeconfig has no context 'north'"),
            (FILE, "--user eve", "the kubeconfig has no user 'eve'"),
            ("{}", "--server https://three.example", "https://three.example/ default "),
            ("{}", "", "the kubeconfig has no current context; name one with --context"),
        ];
        for (file, line, expected) in table {
            let found = match flags(line).config_of(Kubeconfig::from_yaml(file).expect("a kubeconfig")).await {
                Ok(Config { cluster_url, default_namespace, auth_info, .. }) => {
                    let other = auth_info.impersonate.map(|user| format!(" as {user}")).unwrap_or_default();
                    format!("{cluster_url} {default_namespace} {}{other}", auth_info.username.unwrap_or_default())
                }
                Err(error) => format!("{error:#}"),
            };
            assert_eq!(found, expected, "{line}");
        }
    }

    #[test]
    fn kubectl_gets_the_same_flags() {
        let line = "--context=west --as=eve --insecure-skip-tls-verify=true --as-group=a --as-group=b --kubeconfig k";
        assert_eq!(flags(line).for_kubectl(), line.split(' ').collect::<Vec<_>>());
    }

    #[test]
    fn times_are_read_as_kubectl_reads_them() {
        for (text, seconds) in [("90", Some(90)), ("1h30m", Some(5400)), ("-1s", None), ("soon", None)] {
            assert_eq!(duration(text).ok().map(|time| time.as_secs()), seconds, "{text}");
        }
        assert_eq!(duration("0"), Ok(TEN_YEARS));
    }
}
