//! Chooses the proxy through which to reach the Kubernetes API server, by kubectl's rules.
//!
//! kube-rs is not used for this: it compares `NO_PROXY` with the proxy's address instead of the server's, and its
//! errors quote the proxy's password.

use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use http::Uri;
use ipnet::IpNet;

/// The value of `NO_PROXY` without the entries that kubectl ignores and kube fails on, such as empty ones.
pub fn well_formed(no_proxy: &str) -> String {
    let entries = || no_proxy.split(',').map(str::trim);
    if entries().any(|entry| entry == "*") {
        return "*".into();
    }
    let is_valid = |entry: &&str| network(entry).is_some() || entry.parse::<Uri>().is_ok_and(|it| it.host().is_some());
    entries().filter(is_valid).collect::<Vec<_>>().join(",")
}

/// `configured` is the kubeconfig's `proxy-url`, which has no exceptions.
pub fn choose(
    server: &Uri,
    configured: Option<String>,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>> {
    if let Some(url) = configured.filter(|url| !url.is_empty()) {
        return parsed(&url).map(Some).context("cannot use the kubeconfig's proxy-url");
    }
    let given = |name: &str| environment(name).filter(|value| !value.is_empty());
    let variable = |name: &str| given(name).or_else(|| given(&name.to_lowercase()));
    let (name, usual_port) =
        if server.scheme_str() == Some("http") { ("HTTP_PROXY", 80) } else { ("HTTPS_PROXY", 443) };
    let (host, port) = (host_of(server), server.port_u16().unwrap_or(usual_port));
    let exceptions = format!("127.0.0.0/8,::1,{}", variable("NO_PROXY").unwrap_or_default());
    let is_direct = host == "localhost" || exceptions.split(',').any(|entry| covers(entry.trim(), &host, port));
    let url = variable(name).filter(|_| !is_direct);
    url.map(|url| parsed(&url).with_context(|| format!("cannot use ${name}"))).transpose()
}

fn parsed(url: &str) -> Result<Uri> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let scheme = scheme.to_lowercase().replace("socks5h", "socks5");
    ensure!(["http", "https", "socks5"].contains(&scheme.as_str()), "its scheme must be http, https or socks5");
    // A password may contain '@', and kube would end it at the first one.
    let login = rest.rsplit_once('@').map(|(login, host)| format!("{}@{host}", login.replace('@', "%40")));
    ensure!(scheme != "socks5" || login.is_none(), "SOCKS proxies with a password are not supported");
    let url = format!("{scheme}://{}", login.as_deref().unwrap_or(rest));
    url.parse().ok().context("it is not a URL such as http://proxy.example:3128")
}

fn host_of(url: &Uri) -> String {
    url.host().unwrap_or_default().trim_matches(['[', ']']).to_lowercase()
}

fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

/// Does an entry of `NO_PROXY` apply? A domain includes its subdomains; with a leading `.` or `*.` it means only them.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    let address = host.parse::<IpAddr>().ok();
    if let Some(network) = network(entry) {
        return address.is_some_and(|address| network.contains(&address));
    }
    let named = entry.parse::<Uri>().ok().filter(|it| it.host().is_some() && it.scheme().is_none());
    let Some(named) = named.filter(|it| it.port_u16().is_none_or(|only| only == port)) else { return entry == "*" };
    let name = host_of(&named);
    let domain = name.trim_start_matches("*.").trim_start_matches('.');
    host == name || (address.is_none() && host.ends_with(&format!(".{domain}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(server: &str, configured: &str, variables: &[(&str, &str)]) -> String {
        let environment = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        match choose(&server.parse().expect("a URL"), Some(configured.into()), environment) {
            Ok(proxy) => proxy.map_or("direct".into(), |proxy| proxy.to_string()),
            Err(error) => format!("{error:#}"),
        }
    }

    #[test]
    fn no_proxy_is_compared_with_the_server() {
        let table = [
            ("api.k8s.example", "", false),
            ("api.k8s.example", "proxy.example", false),
            ("api.k8s.example", ",a b, K8S.example,", true),
            ("api.k8s.example", "8s.example", false),
            ("api.k8s.example", "*.k8s.example", true),
            ("k8s.example", ".k8s.example", false),
            ("k8s.example", "k8s.example:443", true),
            ("k8s.example:6443", "k8s.example:443", false),
            ("k8s.example", "other,*", true),
            ("192.0.2.7:6443", "192.0.2.0/24", true),
            ("192.0.2.7:6443", "192.0.2.7:6443", true),
            ("192.0.2.7:6443", "2.7", false),
            ("[2001:db8::1]:6443", "2001:db8::/32", true),
            ("127.0.0.1:6443", "", true),
            ("localhost:6443", "", true),
        ];
        for (server, no_proxy, is_direct) in table {
            let variables = [("HTTPS_PROXY", "proxy.example:3128"), ("no_proxy", &well_formed(no_proxy))];
            let expected = if is_direct { "direct" } else { "http://proxy.example:3128/" };
            assert_eq!(chosen(&format!("https://{server}"), "", &variables), expected, "{server} with {no_proxy}");
        }
        assert_eq!(well_formed(",a b, c,"), "c");
    }

    #[test]
    fn the_kubeconfig_wins_and_no_error_has_the_password() {
        let server = "https://k8s.example";
        assert_eq!(chosen(server, "socks5://own:1", &[("HTTPS_PROXY", "b"), ("NO_PROXY", "*")]), "socks5://own:1/");
        assert_eq!(chosen(server, "", &[("https_proxy", "http://a:b@c@proxy")]), "http://a:b%40c@proxy/");
        assert_eq!(chosen("http://k8s.example", "", &[("HTTPS_PROXY", "proxy")]), "direct");
        for url in ["ftp://a:hush@proxy", "http://a:hush hush@proxy", "socks5://a:hush@proxy"] {
            let said = chosen(server, "", &[("HTTPS_PROXY", url)]);
            assert!(said.starts_with("cannot use $HTTPS_PROXY") && !said.contains("hush"), "{said}");
        }
    }
}
