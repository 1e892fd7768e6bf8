//! Explains connection errors. TLS libraries say what failed, but not how to fix it.

use super::folder::Credentials;
use rustls::{AlertDescription, CertificateError, Error as TlsError};
use std::error::Error;
use std::io::ErrorKind;

/// Explains why a connection to `address` failed and what to do, if certificates are the cause. Returns
/// `None` otherwise, for example if no program is listening there. `error` comes from `connect` or from a call
/// that used these credentials.
pub fn explain(
    error: &(dyn Error + 'static),
    address: &str,
    credentials: Option<&Credentials>,
) -> Option<String> {
    let causes = Causes::of(error);
    let Some(credentials) = credentials else {
        // A TLS server closes a plain-text connection, or sends a response that is not valid HTTP.
        let hung_up = causes.transport && causes.io.is_none_or(is_hang_up);
        return hung_up.then(|| {
            format!(
                "{address} closed the connection; if it is a coordinator with certificates, pass --credentials DIR, \
                 created by `imgcalc certs add --role client` or `--role worker`"
            )
        });
    };
    let folder = credentials.folder().display();
    let refused = format!(
        "the coordinator at {address} does not accept {folder}/cert.pem: it is out of date or from another CA; \
         issue one with `imgcalc certs add` from the coordinator's CA"
    );
    match causes.tls {
        // If the server closes the connection right after rejecting the certificate, its alert can get lost.
        None => (causes.transport && causes.io.is_none_or(is_hang_up)).then(|| {
            format!(
                "{address} closed the connection: the coordinator has stopped, or it does not accept {folder}/cert.pem \
                 because it is out of date or from another CA; issue one with `imgcalc certs add` from the coordinator's CA"
            )
        }),
        Some(TlsError::InvalidCertificate(why)) => Some(match why {
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => format!(
                "the certificate of the coordinator at {address} is not valid for that host; use an address that is in \
                 the certificate, or issue one for that host with `imgcalc certs add --role peer --hosts HOST`"
            ),
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => format!(
                "the certificate of the coordinator at {address} is not valid today; check the clocks, then issue \
                 a new one with `imgcalc certs add --role peer`"
            ),
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => format!(
                "the certificate of the server at {address} is not a coordinator's; check the address"
            ),
            _ => format!(
                "the certificate of the coordinator at {address} is not signed by {folder}/ca.pem ({why}); use \
                 credentials from the coordinator's CA, or check the address"
            ),
        }),
        Some(TlsError::InvalidMessage(_)) => Some(format!(
            "{address} does not speak TLS; leave out --credentials if it is a coordinator without certificates"
        )),
        Some(TlsError::AlertReceived(alert)) => Some(match alert {
            AlertDescription::InternalError | AlertDescription::HandshakeFailure => {
                format!("the coordinator at {address} aborted the TLS handshake; see its log for the reason")
            }
            _ => refused,
        }),
        Some(other) => Some(format!("the TLS connection to {address} failed: {other}")),
    }
}

fn is_hang_up(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::BrokenPipe
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionAborted
            | ErrorKind::UnexpectedEof
            | ErrorKind::InvalidData
    )
}

/// The relevant parts of an error and its causes.
#[derive(Default)]
struct Causes<'e> {
    tls: Option<&'e TlsError>,
    io: Option<ErrorKind>,
    /// The connection itself failed, as opposed to a coordinator rejecting a call.
    transport: bool,
}

impl<'e> Causes<'e> {
    fn of(error: &'e (dyn Error + 'static)) -> Self {
        let mut causes = Causes::default();
        let mut next = Some(error);
        while let Some(error) = next {
            // A non-HTTP response can also arrive in the middle of a call.
            let in_call = error.downcast_ref::<tonic::Status>();
            let in_call = in_call.is_some_and(|status| status.message().starts_with("h2 protocol error"));
            causes.transport |= in_call || error.is::<tonic::transport::Error>();
            causes.tls = causes.tls.or(error.downcast_ref());
            next = error.source();
            if let Some(io) = error.downcast_ref::<std::io::Error>() {
                causes.io = causes.io.or(Some(io.kind()));
                // An I/O error hides the error that it wraps: `source` returns the cause of the wrapped error.
                next = io.get_ref().map(|inner| inner as &(dyn Error + 'static));
            }
        }
        causes
    }
}
