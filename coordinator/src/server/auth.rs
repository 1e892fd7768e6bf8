//! Access control: a single table of who may call each method, checked in front of all services.
//!
//! There are two factors: the certificate, verified by TLS, names the caller's role, and each call
//! carries a token. Peers need no token; their certificate allows only the methods of `Peers`. A method that is not in
//! the table is refused, so a new method cannot be called until it is added.

use super::metrics;
use imgcalc_proto::security::{AcceptedTokens, Credentials, CredentialsError, Role, bearer};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::server::{TcpConnectInfo, TlsConnectInfo};

/// The roles that may call a method, by its path; none for a method that is not in the table.
pub fn callers_of(path: &str) -> &'static [Role] {
    if path == metrics::PATH {
        return &[Role::Client];
    }
    let named = path.strip_prefix("/imgcalc.v1.");
    match named.and_then(|named| named.split_once('/')) {
        Some(("Workers", "Register" | "Lease" | "Progress" | "Complete" | "Fail" | "Leave")) => {
            &[Role::Worker]
        }
        Some(("Builds", "Submit" | "Direct" | "Amend" | "Retry" | "Remove" | "Needs")) => &[Role::Client],
        Some(("Builds", "Drain" | "Adopt" | "Overview" | "Scale" | "Get" | "Logs")) => &[Role::Client],
        Some(("Builds", "Redo" | "Relocate" | "Backup" | "Restore")) => &[Role::Client],
        Some(("Builds", "SubmitJob" | "GetJob")) => &[Role::Client],
        Some(("Peers", "Deliver")) => &[Role::Peer],
        // A joining peer asks for the members of the group, and one that rejoins replaces its former self.
        Some(("Peers", "Members" | "Change")) => &[Role::Client, Role::Peer],
        _ => &[],
    }
}

/// A server's guard, which checks each call before a service sees it.
#[derive(Clone, Debug)]
pub struct Auth(Option<Arc<Tokens>>);

#[derive(Debug)]
struct Tokens {
    worker: AcceptedTokens,
    client: AcceptedTokens,
}

impl Auth {
    /// With credentials, every caller must prove its role. The credentials must be a coordinator's and hold
    /// `worker.token` and `client.token`. Without credentials nothing is checked, because such a server
    /// listens only on a loopback address.
    pub fn of(credentials: Option<&Credentials>) -> Result<Auth, CredentialsError> {
        let Some(credentials) = credentials else {
            return Ok(Auth(None));
        };
        credentials.expect(Role::Peer)?;
        Ok(Auth(Some(Arc::new(Tokens {
            worker: credentials.accepted_tokens(Role::Worker)?,
            client: credentials.accepted_tokens(Role::Client)?,
        }))))
    }

    /// Puts the guard in front of one or more services: `auth.guard(Routes::new(…).add_service(…).prepare())`.
    pub fn guard<S>(self, inner: S) -> Guarded<S> {
        Guarded { auth: self, inner }
    }

    fn check<B>(&self, request: &http::Request<B>) -> Result<(), Status> {
        let Some(tokens) = &self.0 else {
            return Ok(());
        };
        let path = request.uri().path();
        let callers = callers_of(path);
        let Some(needed) = callers.first().copied() else {
            return Err(Status::permission_denied(
                "no role may call this method; do the caller and the coordinator have different versions?",
            ));
        };
        let Some(role) = role_of(request) else {
            return Err(Status::unauthenticated(
                "the caller's certificate names no role; issue a new certificate with `imgcalc certs add`",
            ));
        };
        if !callers.contains(&role) {
            return Err(Status::permission_denied(format!(
                "{path} is for a {needed}, but the certificate is that of a {role}; \
                 set --credentials to the folder of a {needed}"
            )));
        }
        let accepted = match role {
            Role::Peer => return Ok(()),
            Role::Worker => &tokens.worker,
            Role::Client => &tokens.client,
        };
        match bearer(request.headers()) {
            None => Err(Status::unauthenticated(format!(
                "the call carries no token; copy a token from {needed}.token in the coordinator's credentials \
                 to the file `token` in the {needed}'s credentials"
            ))),
            Some(token) if accepted.contains(token) => Ok(()),
            Some(_) => Err(Status::unauthenticated(format!(
                "the token is not accepted; compare the file `token` in the {needed}'s credentials with \
                 {needed}.token in the coordinator's"
            ))),
        }
    }
}

/// The role in the caller's certificate.
fn role_of<B>(request: &http::Request<B>) -> Option<Role> {
    let connection = request.extensions().get::<TlsConnectInfo<TcpConnectInfo>>()?;
    let certificates = connection.peer_certs()?;
    Role::of(certificates.first()?)
}

/// A refusal for clients that do not speak gRPC, which would mistake a gRPC refusal for success.
fn forbidden(refusal: &Status) -> http::Response<Body> {
    let mut response = http::Response::new(Body::new(refusal.message().to_string()));
    *response.status_mut() = http::StatusCode::FORBIDDEN;
    response
}

/// A service behind the guard.
#[derive(Clone, Debug)]
pub struct Guarded<S> {
    auth: Auth,
    inner: S,
}

impl<S> Service<http::Request<Body>> for Guarded<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        if let Err(refusal) = self.auth.check(&request) {
            tracing::warn!(
                path = request.uri().path(),
                "refused a call: {}",
                refusal.message()
            );
            let is_call = request.uri().path() != metrics::PATH;
            return Box::pin(async move {
                Ok(if is_call {
                    refusal.into_http()
                } else {
                    forbidden(&refusal)
                })
            });
        }
        // Nothing behind the guard needs the token. It is removed so that nothing there can log it.
        request.headers_mut().remove(http::header::AUTHORIZATION);
        Box::pin(self.inner.call(request))
    }
}

#[cfg(test)]
mod tests;
