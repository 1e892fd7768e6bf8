//! Roles. A certificate names the role of its holder as a URI among its subject alternative names.

use std::fmt;
use std::str::FromStr;
use tonic::transport::CertificateDer;

const URI_PREFIX: &str = "imgcalc://role/";

/// The role of a certificate's holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A coordinator, which replicates the log with the others.
    Peer,
    /// A worker, which runs tasks.
    Worker,
    /// A program that submits and displays builds.
    Client,
}

impl Role {
    /// All roles.
    pub const ALL: [Role; 3] = [Role::Peer, Role::Worker, Role::Client];

    /// The name used in files and messages.
    pub fn name(self) -> &'static str {
        match self {
            Role::Peer => "peer",
            Role::Worker => "worker",
            Role::Client => "client",
        }
    }

    /// The alternative name that gives a certificate this role, for example `imgcalc://role/worker`.
    pub fn uri(self) -> String {
        format!("{URI_PREFIX}{self}")
    }

    /// The role named in a certificate. `None` if there is no role, an unknown one, or more than one.
    ///
    /// Does not check who signed the certificate: call this only after TLS has verified the certificate.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Role> {
        let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
        let mut roles = certificate
            .valid_uri_names()
            .filter_map(|uri| uri.strip_prefix(URI_PREFIX));
        let role = roles.next()?.parse().ok()?;
        roles.next().is_none().then_some(role)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let named = Role::ALL.into_iter().find(|role| role.name() == text);
        named.ok_or_else(|| format!("{text:?} is not a role; use peer, worker or client"))
    }
}
