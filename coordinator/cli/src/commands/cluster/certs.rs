//! `imgcalc certs`: creates a development CA, and folders of credentials signed by it.

use crate::run::credentials::authority::{self, Authority, CA_DAYS, CERTIFICATE_DAYS};
use crate::run::credentials::{create, issue};
use crate::show::output;
use anyhow::{Context, ensure};
use imgcalc_program::note;
use imgcalc_proto::security::Role;
use std::path::{Path, PathBuf};

/// Default host names of a coordinator. They are valid only on its own machine.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// Highest number allowed in a generated folder name.
const FOLDERS_MAX: usize = 10_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Create a development CA in DIR/ca, valid for 10 years, and one folder of credentials for each role.
    New {
        /// Folder to write to; created if it does not exist.
        dir: PathBuf,
        #[command(flatten)]
        hosts: Hosts,
    },
    /// Create another folder of credentials, signed by the development CA in DIR/ca.
    Add {
        /// Folder that `imgcalc certs new` created.
        dir: PathBuf,
        /// Role that the credentials are for: peer (a coordinator), worker or client.
        #[arg(long)]
        role: Role,
        /// Name of the new folder in DIR and of the certificate [default: the role and the next free number].
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        hosts: Hosts,
    },
}

#[derive(Debug, clap::Args)]
struct Hosts {
    /// Names and IP addresses at which the coordinator can be reached, separated by commas; workers and clients
    /// need none [default: localhost,127.0.0.1,::1].
    #[arg(long, value_delimiter = ',', value_parser = authority::host, value_name = "HOST,…")]
    hosts: Vec<String>,
}

impl Hosts {
    fn or_loopback(self) -> Vec<String> {
        match self.hosts.is_empty() {
            true => LOOPBACK.map(String::from).to_vec(),
            false => self.hosts,
        }
    }
}

pub(crate) fn run(arguments: Args) -> anyhow::Result<()> {
    match arguments.verb {
        Verb::New { dir, hosts } => new(&dir, &hosts.or_loopback()),
        Verb::Add {
            dir,
            role,
            name,
            hosts,
        } => {
            ensure!(
                role == Role::Peer || hosts.hosts.is_empty(),
                "--hosts is for coordinators (--role peer): nothing connects to a {role}"
            );
            add(&dir, role, name, &hosts.or_loopback())
        }
    }
}

fn new(dir: &Path, hosts: &[String]) -> anyhow::Result<()> {
    // Check all folders before creating any; each is checked again when it is created.
    for name in ["ca", "peer", "worker", "client"] {
        let folder = dir.join(name);
        ensure!(
            !folder.exists(),
            "{} already exists and will not be overwritten; choose another folder, or create more credentials with `imgcalc certs add {}`",
            folder.display(),
            dir.display()
        );
    }
    create(dir, hosts)?;
    for role in Role::ALL {
        show(&dir.join(role.name()), role, hosts)?;
    }
    note!(
        "created a development CA in {}, valid for {CA_DAYS} days; keep its key.pem private: it signs new credentials",
        dir.join("ca").display()
    );
    note!("certificates are valid for {CERTIFICATE_DAYS} days; create more with `imgcalc certs add`");
    Ok(())
}

fn add(dir: &Path, role: Role, name: Option<String>, hosts: &[String]) -> anyhow::Result<()> {
    let authority = Authority::open(&dir.join("ca"))?;
    let name = match name {
        Some(name) => name,
        None => (2..=FOLDERS_MAX)
            .map(|number| format!("{role}-{number}"))
            .find(|name| !dir.join(name).exists())
            .with_context(|| format!("{} has no unused folder numbers left; use --name", dir.display()))?,
    };
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    ensure!(
        (1..=64).contains(&name.len()) && name.bytes().all(plain) && !name.starts_with(['.', '-']),
        "{name:?} is not a valid name; use 1 to 64 letters, digits, '-', '_' or '.', not beginning with '-' or '.'"
    );
    issue(dir, &authority, role, &name, hosts)?;
    show(&dir.join(name), role, hosts)
}

fn show(folder: &Path, role: Role, hosts: &[String]) -> anyhow::Result<()> {
    output::line(folder.display())?;
    let shown = folder.display();
    match role {
        Role::Peer => note!(
            "{shown}: for a coordinator reachable at {}: --credentials {shown}",
            hosts.join(", ")
        ),
        Role::Worker => note!("{shown}: for workers: imgcalc-worker --credentials {shown}"),
        Role::Client => note!("{shown}: for clients: imgcalc --credentials {shown}"),
    }
    Ok(())
}
