//! Creates a CA, and folders of credentials signed by it.

pub(crate) mod authority;
mod files;

use anyhow::Context;
use authority::Authority;
use files::{make_folder, write_secret};
use imgcalc_client::data_dir::DataDir;
use imgcalc_proto::security::{Credentials, Role, Token};
use std::path::{Path, PathBuf};

const OF_RUN: &str = "credentials-of-run";

/// The credentials of a coordinator that lives as long as one command. Dropping this deletes them.
pub(crate) struct OfRun(PathBuf);

impl OfRun {
    /// The caller holds the directory's lock. Also returns the coordinator's own.
    pub(crate) fn create(
        data_dir: &DataDir,
        hosts: &[String],
    ) -> anyhow::Result<(OfRun, Option<Credentials>)> {
        let all = OfRun(data_dir.0.join(OF_RUN));
        // If this fails for a folder that exists, the next line says so.
        let _ = std::fs::remove_dir_all(&all.0);
        create(&all.0, hosts)?;
        Ok((
            all,
            Credentials::load(Some(&OfRun::folder(data_dir, Role::Peer)))?,
        ))
    }

    pub(crate) fn folder(data_dir: &DataDir, role: Role) -> PathBuf {
        data_dir.0.join(OF_RUN).join(role.name())
    }
}

impl Drop for OfRun {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Creates the folder `ca`, and one for each role. `hosts` are the names of the coordinator.
pub(crate) fn create(dir: &Path, hosts: &[String]) -> anyhow::Result<()> {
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
    Ok(())
}

/// Creates one folder of credentials, ready for `--credentials`.
pub(crate) fn issue(
    dir: &Path,
    authority: &Authority,
    role: Role,
    name: &str,
    hosts: &[String],
) -> anyhow::Result<()> {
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
    Ok(())
}

fn write_token(path: &Path, text: &str) -> anyhow::Result<()> {
    write_secret(path, format!("{}\n", text.trim_end()).as_bytes())
}
