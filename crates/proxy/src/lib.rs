//! Selects the proxy for the API server as kubectl does.
//!
//! The selection in kube 5.0 differs: it matches `NO_PROXY` against the proxy instead of the
//! server, applies it to `proxy-url`, and has other rules for ports, subdomains and loopback.

use std::net::IpAddr;

use http::Uri;
use http::uri::InvalidUri;
use ipnet::IpNet;
use kube::config::Kubeconfig;

/// Returns the proxy for `server`: the `proxy-url` of the kubeconfig, or else the one that the
/// environment variables select. `env` looks up a variable.
///
/// # Errors
/// Fails if the selected proxy is not a valid URL.
pub fn select(
    server: &Uri,
    proxy_url: Option<&str>,
    env: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, InvalidUri> {
    if let Some(url) = proxy_url.filter(|url| !url.is_empty()) {
        return url.parse().map(Some);
    }
    let (name, default_port) = match server.scheme_str() {
        Some("http") => ("HTTP_PROXY", 80),
        _ => ("HTTPS_PROXY", 443),
    };
    let host = unbracketed(server.host().unwrap_or_default()).to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);
    if is_direct(&host, port, &variable(&env, "NO_PROXY").unwrap_or_default()) {
        return Ok(None);
    }
    match variable(&env, name) {
        None => Ok(None),
        Some(url) if url.contains("://") => {
            url.replacen("socks5h:", "socks5:", 1).parse().map(Some)
        }
        Some(address) => format!("http://{address}").parse().map(Some),
    }
}

/// Returns whether the server is reached without a proxy. As in Go, that is always true of
/// loopback.
fn is_direct(host: &str, port: u16, no_proxy: &str) -> bool {
    if host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
        return true;
    }
    no_proxy
        .to_lowercase()
        .split(',')
        .any(|entry| matches(entry.trim(), host, port))
}

/// Returns the `proxy-url` of the cluster that `context` uses.
pub fn proxy_url(kubeconfig: &Kubeconfig, context: Option<&String>) -> Option<String> {
    let context = kubeconfig
        .contexts
        .iter()
        .find(|named| Some(&named.name) == context)?;
    let name = &context.context.as_ref()?.cluster;
    let cluster = kubeconfig
        .clusters
        .iter()
        .find(|named| named.name == *name)?;
    cluster.cluster.as_ref()?.proxy_url.clone()
}

/// Re-executes this binary if `NO_PROXY` has entries that kube rejects, such as the empty one
/// after a trailing comma. Changing the environment in place would need unsafe code.
#[cfg(unix)]
pub fn sanitize_no_proxy() {
    use std::env;
    use std::os::unix::process::CommandExt as _;

    if let Some(list) = sanitized_no_proxy(|name| env::var(name).ok())
        && let Ok(program) = env::current_exe()
    {
        let mut arguments = env::args_os();
        // If this fails, loading the kubeconfig reports the malformed variable.
        let _ = std::process::Command::new(program)
            .arg0(arguments.next().unwrap_or_default())
            .args(arguments)
            .envs([("NO_PROXY", &list), ("no_proxy", &list)])
            .exec();
    }
}

/// Returns `NO_PROXY` without its empty and malformed entries, if it has any. kubectl ignores
/// such entries, but kube fails to load a kubeconfig while they are in the environment.
#[cfg(any(unix, test))]
fn sanitized_no_proxy(env: impl Fn(&str) -> Option<String>) -> Option<String> {
    let list = variable(&env, "NO_PROXY").filter(|list| list != "*")?;
    let (valid, invalid): (Vec<_>, Vec<_>) = list.split(',').map(str::trim).partition(|entry| {
        entry.parse::<IpNet>().is_ok()
            || entry.parse::<IpAddr>().is_ok()
            || entry.parse::<http::uri::Authority>().is_ok()
    });
    if valid.contains(&"*") {
        return Some("*".to_owned());
    }
    if invalid.is_empty() {
        return None;
    }
    Some(valid.join(","))
}

/// Returns the first non-empty value of the uppercase and lowercase forms of a variable.
fn variable(env: impl Fn(&str) -> Option<String>, name: &str) -> Option<String> {
    let values = [env(name), env(&name.to_lowercase())];
    values.into_iter().flatten().find(|value| !value.is_empty())
}

/// Returns whether a `NO_PROXY` entry, such as a CIDR, address or domain, covers the server.
fn matches(entry: &str, host: &str, port: u16) -> bool {
    let ip = host.parse::<IpAddr>();
    if let Ok(network) = entry
        .parse()
        .or_else(|_| entry.parse::<IpAddr>().map(IpNet::from))
    {
        return ip.is_ok_and(|ip| network.contains(&ip));
    }
    let name = unbracketed(entry.strip_suffix(&format!(":{port}")).unwrap_or(entry));
    if entry == "*" || name == host {
        return true;
    }
    // A domain covers its subdomains, but never an IP address that happens to end like it.
    let domain = name.trim_start_matches(['*', '.']);
    ip.is_err() && !domain.is_empty() && host.ends_with(&format!(".{domain}"))
}

fn unbracketed(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn env(no_proxy: &str) -> impl Fn(&str) -> Option<String> {
        move |name| match name {
            "https_proxy" => Some("proxy.test:3128".to_owned()),
            "NO_PROXY" => Some(no_proxy.to_owned()),
            _ => None,
        }
    }

    #[test]
    fn no_proxy_exempts_the_server_unless_the_kubeconfig_names_a_proxy() {
        for (server, no_proxy, is_proxied) in [
            ("api.corp.test:6443", "", true),
            ("api.corp.test:6443", "proxy.test", true),
            ("api.corp.test:6443", "orp.test", true),
            ("api.corp.test:6443", "corp.test:443", true),
            ("api.corp.test:6443", "corp.test:6443", false),
            ("api.corp.test:6443", ",x, Corp.test,", false),
            ("api.corp.test", "*.corp.test", false),
            ("corp.test", ".corp.test", true),
            ("corp.test", "x,*", false),
            ("10.0.0.1", "10.0.0.0/8", false),
            ("10.0.0.1", "10.0.0.1:443", false),
            ("10.0.0.1", "0.1", true),
            ("[fd00::1]:6443", "fd00::1", false),
            ("127.0.0.1:6443", "", false),
            ("localhost", "", false),
        ] {
            let server = format!("https://{server}").parse().unwrap();
            let expected = is_proxied.then(|| Uri::from_static("http://proxy.test:3128"));
            let selected = select(&server, None, env(no_proxy)).unwrap();
            assert_eq!(selected, expected, "{server} {no_proxy}");
            let explicit = select(&server, Some("http://other.test"), env(no_proxy)).unwrap();
            assert_eq!(explicit, Some(Uri::from_static("http://other.test")));
        }
    }

    #[test]
    fn sanitized_no_proxy_value_needs_no_further_change() {
        for (list, expected) in [(",a,::1,", "a,::1"), ("a b,<local>", ""), ("a,*", "*")] {
            assert_eq!(sanitized_no_proxy(env(list)).as_deref(), Some(expected));
            assert_eq!(sanitized_no_proxy(env(expected)), None);
        }
    }
}
