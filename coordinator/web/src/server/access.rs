//! Who may call what.
//!
//! The token comes after `#` in the link, so no log contains it. The page exchanges it for a cookie that scripts cannot
//! read. Programs send it as `Authorization: Bearer …`. A request that changes something and relies on the cookie also needs
//! a header that pages from other origins cannot set.

use super::reply::Problem;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use imgcalc_proto::security::{AcceptedTokens, Token, bearer};
use std::sync::Arc;

/// The header that the page adds to requests that change something.
const OWN_HEADER: &str = "x-imgcalc";

pub(super) struct Access {
    accepted: AcceptedTokens,
    port: u16,
    pub(super) read_only: bool,
}

impl Access {
    pub(super) fn new(token: &Token, port: u16, read_only: bool) -> Access {
        Access {
            accepted: AcceptedTokens::new([token]),
            port,
            read_only,
        }
    }

    /// Whether the request has the token in its `Authorization` header.
    fn has_token(&self, headers: &HeaderMap) -> bool {
        bearer(headers).is_some_and(|token| self.accepted.contains(token))
    }

    /// Name of the cookie. It contains the port that the browser sees, because browsers send a host's cookies to all of
    /// its ports. With SSH forwarding, it may differ from the port of this program.
    fn cookie(&self, headers: &HeaderMap) -> String {
        let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
        let port = host.and_then(|host| host.rsplit_once(':')?.1.parse().ok());
        format!("imgcalc-{}", port.unwrap_or(self.port))
    }

    fn has_cookie(&self, headers: &HeaderMap) -> bool {
        let own = self.cookie(headers);
        let cookies = headers.get_all(header::COOKIE).iter();
        let cookies = cookies.filter_map(|cookies| cookies.to_str().ok());
        let mut cookies = cookies.flat_map(|cookies| cookies.split("; "));
        cookies.any(|cookie| {
            let value = cookie.split_once('=').filter(|(name, _)| *name == own);
            value.is_some_and(|(_, value)| self.accepted.contains(value))
        })
    }
}

/// `POST session` exchanges the token for a cookie.
pub(super) fn router(access: Arc<Access>) -> Router {
    Router::new().route("/session", post(begin)).with_state(access)
}

async fn begin(State(access): State<Arc<Access>>, headers: HeaderMap) -> Response {
    match bearer(&headers).filter(|token| access.accepted.contains(token)) {
        Some(token) => {
            let name = access.cookie(&headers);
            let cookie = format!("{name}={token}; HttpOnly; SameSite=Strict");
            (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response()
        }
        None => refused().into_response(),
    }
}

fn refused() -> Problem {
    let why = "this needs the token; open the link that `imgcalc web` printed";
    Problem::new(StatusCode::UNAUTHORIZED, why)
}

/// Refuses a request without the token, and one that another site may have sent.
pub(super) async fn is_known(
    State(access): State<Arc<Access>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let headers = request.headers();
    if !access.has_token(headers) {
        if !access.has_cookie(headers) {
            return Err(refused());
        }
        if !request.method().is_safe() && !headers.contains_key(OWN_HEADER) {
            let why = format!("a request with a cookie needs the header {OWN_HEADER} to change anything");
            return Err(Problem::new(StatusCode::FORBIDDEN, why));
        }
    }
    Ok(next.run(request).await)
}

/// Refuses every request in read-only mode.
pub(super) async fn may_change(
    State(access): State<Arc<Access>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    match access.read_only {
        true => Err(Problem::new(
            StatusCode::FORBIDDEN,
            "this page was started with --read-only",
        )),
        false => Ok(next.run(request).await),
    }
}
