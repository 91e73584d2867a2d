//! Allocates and probes loopback ports.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::Mutex;

/// Ports below the ephemeral range, so that no outgoing connection takes the port of a component
/// while it is stopped.
const RANGE: Range<u16> = 20_000..32_000;
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a loopback port that is currently free.
pub fn free_port() -> Result<u16> {
    pick(&BTreeSet::new()).map(|[port]| port)
}

/// Picks `N` distinct ports that are currently free and not in `reserved`.
///
/// Never returns the same port twice in one process, because the component that got it first may
/// not have bound it yet, or may be restarting.
pub(crate) fn pick<const N: usize>(reserved: &BTreeSet<u16>) -> Result<[u16; N]> {
    static PICKED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    let start = fastrand::u16(RANGE);
    let mut free = (start..RANGE.end)
        .chain(RANGE.start..start)
        .filter(|port| !reserved.contains(port))
        .filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok())
        .filter(|port| PICKED.lock().insert(*port));
    let mut ports = [0; N];
    for port in &mut ports {
        *port = free.next().context("no free port on 127.0.0.1")?;
    }
    Ok(ports)
}

/// Returns whether the port accepts TCP connections.
pub(crate) fn tcp_probe(port: u16) -> bool {
    TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, port).into(), PROBE_TIMEOUT).is_ok()
}

/// Returns whether an HTTP GET of `path` succeeds.
pub(crate) fn http_probe(port: u16, path: &str) -> bool {
    let config = ureq::Agent::config_builder()
        .proxy(None)
        .timeout_global(Some(PROBE_TIMEOUT));
    let url = format!("http://127.0.0.1:{port}{path}");
    config.build().new_agent().get(url).call().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn picked_ports_are_distinct_and_unused() {
        let ports: [u16; 6] = pick(&BTreeSet::new()).unwrap();
        assert_eq!(BTreeSet::from(ports).len(), 6);
        assert!(!ports.iter().any(|port| http_probe(*port, "/readyz")));
    }

    #[test]
    fn reserved_and_bound_ports_are_skipped() {
        let bind = |port| Some((port, TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?));
        let (bound, _listener) = RANGE.into_iter().find_map(bind).unwrap();
        assert!(tcp_probe(bound));
        assert!(pick::<1>(&RANGE.filter(|port| *port != bound).collect()).is_err());
    }
}
