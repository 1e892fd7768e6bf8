//! Where the coordinator of `--pools` listens, and what workers call it.

use crate::run::credentials::authority;
use anyhow::{Context, bail};
use imgcalc_client::data_dir::host_name;
use imgcalc_cluster::scale::{PoolSpec, PoolsFile};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

pub(super) struct Address {
    pub(super) host: String,
    /// Its port is 0 if any will do.
    pub(super) listen: SocketAddr,
    /// For clients on this machine.
    pub(super) loopback: IpAddr,
}

impl Address {
    pub(super) fn of(file: &PoolsFile) -> anyhow::Result<Address> {
        let text = match &file.coordinator {
            _ if file.pool.iter().all(PoolSpec::is_local) => "127.0.0.1".into(),
            Some(named) => named.clone(),
            None if file.pool.iter().all(PoolSpec::shares_disk) => host_name(),
            None => bail!(
                "workers of `kubernetes` or `command` need an address at which they reach this machine; write \
                 coordinator = \"HOST:PORT\" at the top of the file of pools"
            ),
        };
        Address::parse(&text).with_context(|| {
            format!(
                "coordinator = {text:?}: must be the HOST or HOST:PORT at which workers reach this machine"
            )
        })
    }

    fn parse(text: &str) -> Option<Address> {
        let (host, port) = match text.rsplit_once(':').filter(|_| text.parse::<IpAddr>().is_err()) {
            Some((host, port)) => (host.trim_matches(['[', ']']), port.parse().ok()?),
            None => (text, 0),
        };
        let host = authority::host(if host == "localhost" { "127.0.0.1" } else { host }).ok()?;
        // For a worker, a name may stand for another interface than it does here, and an address may be translated.
        let (listen, loopback) = match host.parse::<IpAddr>() {
            Ok(ip) if ip.is_unspecified() => return None,
            Ok(ip) if ip.is_loopback() => (ip, ip),
            Ok(IpAddr::V6(_)) => (Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::LOCALHOST.into()),
            Ok(IpAddr::V4(_)) | Err(_) => (Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::LOCALHOST.into()),
        };
        Some(Address {
            host,
            listen: SocketAddr::new(listen, port),
            loopback,
        })
    }

    pub(super) fn for_workers(&self, port: u16) -> String {
        match self.host.parse() {
            Ok(ip) => SocketAddr::new(ip, port).to_string(),
            Err(_) => format!("{}:{port}", self.host),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_coordinator_listens_beyond_loopback_only_for_other_machines() {
        for (top, place, expected) in [
            ("coordinator = 'login'", "", Some("127.0.0.1:0 127.0.0.1:9")),
            (
                "coordinator = 'localhost'",
                "slurm = []",
                Some("127.0.0.1:0 127.0.0.1:9"),
            ),
            ("coordinator = 'login:9'", "slurm = []", Some("0.0.0.0:9 login:9")),
            (
                "coordinator = '[fd00::1]:9'",
                "command = ['sky']",
                Some("[::]:9 [fd00::1]:9"),
            ),
            ("coordinator = '0.0.0.0'", "slurm = []", None),
            ("coordinator = 'http://login'", "slurm = []", None),
            ("", "command = ['sky']", None),
        ] {
            let text = format!("{top}\n[[pool]]\nname = 'a'\nmax = 1\nthreads = 1\n{place}");
            let address = Address::of(&toml::from_str(&text).unwrap()).ok();
            let found = address.map(|address| format!("{} {}", address.listen, address.for_workers(9)));
            assert_eq!(found.as_deref(), expected, "{text}");
        }
    }
}
