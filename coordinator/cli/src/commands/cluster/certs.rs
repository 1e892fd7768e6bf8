//! `imgcalc certs`: creates a development CA, and folders of credentials signed by it.

mod authority;
mod files;

use crate::show::output;
use anyhow::{Context, ensure};
use authority::{Authority, CA_DAYS, CERTIFICATE_DAYS};
use files::{make_folder, write_secret};
use imgcalc_program::note;
use imgcalc_proto::security::{Credentials, Role, Token};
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
    std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let ca = dir.join("ca");
    make_folder(&ca)?;
    let authority = Authority::new()?;
    write_secret(&ca.join("ca.pem"), authority.certificate_pem().as_bytes())?;
    write_secret(&ca.join("key.pem"), authority.key_pem().as_bytes())?;
    for role in [Role::Worker, Role::Client] {
        write_token(&ca.join(format!("{role}.token")), Token::random().expose())?;
    }
    for role in Role::ALL {
        issue(dir, &authority, role, role.name(), hosts)?;
    }
    note!(
        "created a development CA in {}, valid for {CA_DAYS} days; keep its key.pem private: it signs new credentials",
        ca.display()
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
    issue(dir, &authority, role, &name, hosts)
}

/// Creates one folder of credentials, ready for `--credentials`.
fn issue(dir: &Path, authority: &Authority, role: Role, name: &str, hosts: &[String]) -> anyhow::Result<()> {
    let folder = dir.join(name);
    let token = |of: Role| {
        let path = dir.join("ca").join(format!("{of}.token"));
        std::fs::read_to_string(&path)
            .with_context(|| format!("cannot read the {of}s' token from {}", path.display()))
    };
    let tokens = match role {
        Role::Peer => vec![
            ("worker.token", token(Role::Worker)?),
            ("client.token", token(Role::Client)?),
        ],
        // If several tokens are accepted, use the last one: new tokens are appended.
        Role::Worker | Role::Client => {
            let text = token(role)?;
            let last = text.lines().rfind(|line| !line.trim().is_empty());
            let last = last.with_context(|| format!("{}/ca/{role}.token is empty", dir.display()))?;
            vec![("token", last.to_string())]
        }
    };
    let (certificate, key) = authority.issue(role, name, hosts)?;
    make_folder(&folder)?;
    write_secret(&folder.join("ca.pem"), authority.certificate_pem().as_bytes())?;
    write_secret(&folder.join("cert.pem"), certificate.as_bytes())?;
    write_secret(&folder.join("key.pem"), key.as_bytes())?;
    for (file, text) in &tokens {
        write_token(&folder.join(file), text)?;
    }
    // Load the folder before reporting it, so that unusable credentials are noticed here and not later.
    Credentials::load(Some(&folder))?;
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

fn write_token(path: &Path, text: &str) -> anyhow::Result<()> {
    write_secret(path, format!("{}\n", text.trim_end()).as_bytes())
}
