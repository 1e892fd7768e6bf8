//! Problems with a credentials folder.

use super::FILE_BYTES_MAX;
use super::role::Role;
use std::path::PathBuf;

/// Why a credentials folder cannot be used. Every message names the file or folder, and all but `Unreadable` say what to do.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// A required file does not exist.
    #[error("{} is missing; use the folder of one role, such as DIR/client or DIR/worker, \
         created by `imgcalc certs new DIR`", path.display())]
    Missing {
        /// The missing file.
        path: PathBuf,
    },
    /// A file exists but cannot be read.
    #[error("cannot read {}: {error}", path.display())]
    Unreadable {
        /// The unreadable file.
        path: PathBuf,
        /// Error from the operating system.
        error: std::io::Error,
    },
    /// Other users can read or change a secret.
    #[error("{} is secret, but its mode {mode:03o} gives other users access; run `chmod {allowed:03o} {}`", path.display(), path.display())]
    Exposed {
        /// The file with the secret.
        path: PathBuf,
        /// Permission bits of the file.
        mode: u32,
        /// Permission bits that are allowed.
        allowed: u32,
    },
    /// A file is longer than any valid one.
    #[error("{} is longer than {FILE_BYTES_MAX} bytes; check that it is the right file", path.display())]
    TooLong {
        /// The file that is too long.
        path: PathBuf,
    },
    /// A file does not have the expected contents.
    #[error("{} does not contain a valid {what}; replace it, or create a new folder with `imgcalc certs`", path.display())]
    Malformed {
        /// The invalid file.
        path: PathBuf,
        /// The expected contents, as a noun for the message.
        what: &'static str,
    },
    /// The program's own token is not the only one in its file.
    #[error("{} contains {count} tokens, but a program can have only one; keep the newest, which is usually the last line", path.display())]
    SeveralTokens {
        /// The file with the tokens.
        path: PathBuf,
        /// Number of tokens in it.
        count: usize,
    },
    /// The private key does not match the certificate.
    #[error("key.pem in {} does not match cert.pem; copy both from the same folder created by `imgcalc certs`", folder.display())]
    KeyMismatch {
        /// The folder that contains both.
        folder: PathBuf,
    },
    /// The certificate has expired or is not valid yet.
    #[error("{} is not valid today; check the clock, then issue a new one with `imgcalc certs add`", path.display())]
    OutOfDate {
        /// The file with the certificate.
        path: PathBuf,
    },
    /// The certificate was not signed by the CA in the same folder, or not for this use.
    #[error("cert.pem in {} was not signed for this use by the CA in ca.pem ({error}); copy both from the same folder created by `imgcalc certs new`", folder.display())]
    NotSigned {
        /// The folder that contains both.
        folder: PathBuf,
        /// Result of the verification.
        error: rustls::Error,
    },
    /// The certificate does not name a role.
    #[error("{} names no role: it needs one of imgcalc://role/peer, …/worker or …/client among its alternative names; issue a new one with `imgcalc certs add`", path.display())]
    NoRole {
        /// The file with the certificate.
        path: PathBuf,
    },
    /// The credentials belong to another role.
    #[error("{} contains the credentials of a {found}, but those of a {needed} are required; issue them with `imgcalc certs add --role {needed}`", folder.display())]
    WrongRole {
        /// The credentials folder.
        folder: PathBuf,
        /// The role named in the certificate.
        found: Role,
        /// The required role.
        needed: Role,
    },
}
