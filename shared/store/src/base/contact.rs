//! The HTTP client for a store. It explains every failed request, logs a warning when the store is not responding, and
//! decides how long to keep retrying.

use super::explain::Route;
use super::limits::Limits;
use super::reason::{Kind, Reason};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use url::Url;

/// The slowest upload rate, in bytes per second, that is tolerated before the store is considered unresponsive.
const SLOW_UPLOAD: usize = 256 << 10;

/// Minimum time between two warnings about the same store.
const LOG_PAUSE: Duration = Duration::from_secs(30);

/// Every store that this process has open. A task may use others besides its base.
static OPEN: Mutex<Vec<Weak<Inner>>> = Mutex::new(Vec::new());

/// See [`super::Base::silent_stores`].
pub(super) fn silent_stores() -> Vec<String> {
    let open = OPEN.lock().unwrap_or_else(PoisonError::into_inner);
    let contacts = open.iter().filter_map(Weak::upgrade).map(Contact);
    contacts
        .filter(Contact::is_silent)
        .map(|contact| contact.0.base.clone())
        .collect()
}

/// An extension of a request that keeps the store's client from retrying it, because the caller does.
#[derive(Clone, Copy)]
pub(super) struct SingleTry;

/// State shared by all requests to a store.
#[derive(Clone, Debug)]
pub(super) struct Contact(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// URL of the base, for the log.
    base: String,
    route: Route,
    limits: Limits,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Whether any request has succeeded, which means that the settings are probably right.
    worked: bool,
    /// The start of the current period with no response, or with only transient errors.
    silent_since: Option<Instant>,
    logged_at: Option<Instant>,
}

#[derive(Debug)]
struct Client {
    http: HttpClient,
    contact: Contact,
}

impl Contact {
    pub(super) fn new(base: String, route: Route, limits: &Limits) -> Contact {
        let inner = Arc::new(Inner {
            base,
            route,
            limits: limits.clone(),
            state: Mutex::default(),
        });
        let mut open = OPEN.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|other| other.strong_count() > 0);
        open.push(Arc::downgrade(&inner));
        Contact(inner)
    }

    fn is_silent(&self) -> bool {
        let since = self.state().silent_since;
        since.is_some_and(|since| since.elapsed() >= self.0.limits.silence_max)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn worked(&self) {
        let mut state = self.state();
        state.worked = true;
        state.silent_since = None;
    }

    /// Records that a request sent at `sent_at` has failed or is still unanswered, and logs it after a
    /// while. A transient reason becomes a permanent one if no request to the store has succeeded within a reasonable time.
    fn failed(&self, sent_at: Instant, mut reason: Reason) -> Reason {
        let limits = &self.0.limits;
        let mut state = self.state();
        let patience = match reason.kind {
            Kind::Transient => limits.first_contact_max,
            Kind::UnknownHost => limits.silence_max.min(limits.first_contact_max),
            Kind::NoObject | Kind::NoPlace | Kind::Archived | Kind::Refused | Kind::Permanent => {
                state.silent_since = None;
                return reason;
            }
        };
        let silent = state.silent_since.get_or_insert(sent_at).elapsed();
        if !state.worked && silent >= patience {
            reason.kind = Kind::Permanent;
            reason.text = format!("{}; gave up after {} s", reason.text, silent.as_secs());
        } else if silent >= limits.silence_max && state.logged_at.is_none_or(|at| at.elapsed() >= LOG_PAUSE) {
            state.logged_at = Some(Instant::now());
            tracing::warn!("{}: {}; still trying", self.0.base, reason.text);
        }
        reason
    }
}

impl HttpConnector for Contact {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let mut options = options.clone();
        if let Some(proxy) = &self.0.route.proxy {
            options = options.with_proxy_url(&proxy.url).with_proxy_excludes("");
        }
        Ok(HttpClient::new(Client {
            http: ReqwestConnector::default().connect(&options)?,
            contact: self.clone(),
        }))
    }
}

impl HttpService for Client {
    // Written by hand as the trait's `async_trait` macro would expand it.
    fn call<'s, 'f>(&'s self, request: HttpRequest) -> BoxFuture<'f, Result<HttpResponse, HttpError>>
    where
        's: 'f,
        Self: 'f,
    {
        let is_single_try = request.extensions().get::<SingleTry>().is_some();
        let finalise = move |error: HttpError| {
            if is_single_try {
                HttpError::new(HttpErrorKind::Unknown, error)
            } else {
                error
            }
        };
        self.send(request).map_err(finalise).boxed()
    }
}

impl Client {
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let Inner { route, limits, .. } = &*self.contact.0;
        // The response to a POST may report an error even though its status is 200.
        let is_post = request.method() == http::Method::POST;
        let upload = Duration::from_secs((request.body().content_length() / SLOW_UPLOAD) as u64);
        let uri = request.uri().clone();
        let is_listing = uri.query().is_some_and(|query| {
            query
                .split('&')
                .any(|pair| ["list-type=2", "comp=list"].contains(&pair))
        });
        let wants_range = request.headers().contains_key("range");
        let may_redirect =
            uri.scheme_str() == Some("http") && request.headers().contains_key("authorization");
        let sent_at = Instant::now();
        let mut answer = self.http.execute(request).boxed();
        let answer = loop {
            match tokio::time::timeout(limits.silence_max + upload, &mut answer).await {
                Ok(Ok(answer)) => break answer,
                Ok(Err(error)) => return Err(self.failed(sent_at, route.no_answer(&error), error.kind())),
                Err(_) => {
                    let reason = self.contact.failed(sent_at, route.silence());
                    if !reason.is_transient() {
                        return Err(HttpError::new(HttpErrorKind::Unknown, reason));
                    }
                }
            }
        };
        let kind = answer.headers().get("content-type").map(|kind| kind.as_bytes());
        let may_be_page = answer.status() != 206 && kind.is_some_and(|kind| kind.starts_with(b"text/html"));
        if wants_range
            && answer.status() == 200
            && !may_be_page
            && answer
                .headers()
                .get("content-length")
                .is_none_or(|length| length != "0")
        {
            let text = "the store ignores ranges of it, as it does for objects with `Content-Encoding: gzip`";
            return Err(HttpError::new(
                HttpErrorKind::Unknown,
                Reason::new(Kind::Permanent, text, "upload it again without that encoding"),
            ));
        }
        if answer.status().is_success() && !is_post && !is_listing && !may_be_page {
            self.contact.worked();
            return Ok(answer);
        }
        let (head, body) = answer.into_parts();
        let cut = |error: HttpError| self.failed(sent_at, route.no_answer(&error), error.kind());
        let body = body.bytes().await.map_err(cut)?;
        if is_listing
            && head.status.is_success()
            && !may_be_page
            && let Ok(listing) = str::from_utf8(&body)
        {
            self.contact.worked();
            let (listing, odd) = super::odd_keys::without_them(listing);
            for key in odd {
                tracing::warn!(
                    "{}: {key:?} is left out, because its key has an empty part, only dots, or a control character",
                    self.contact.0.base
                );
            }
            return Ok(HttpResponse::from_parts(head, listing.into()));
        }
        let Some(mut reason) = route.answer(&head, &String::from_utf8_lossy(&body)) else {
            self.contact.worked();
            return Ok(HttpResponse::from_parts(head, body.into()));
        };
        if may_redirect && reason.kind == Kind::Refused && !self.contact.state().worked {
            reason = redirected(&uri, route, limits).await.unwrap_or(reason);
        }
        // An upload that the store does not recognise must be restarted, which the store's client cannot do.
        let kind = match head.status.as_u16() {
            404 => HttpErrorKind::Unknown,
            _ => HttpErrorKind::Request,
        };
        Err(self.failed(sent_at, reason, kind))
    }

    /// `kind` decides whether the store's client retries the request.
    fn failed(&self, sent_at: Instant, reason: Reason, kind: HttpErrorKind) -> HttpError {
        let reason = self.contact.failed(sent_at, reason);
        let kind = if reason.is_transient() {
            kind
        } else {
            HttpErrorKind::Unknown
        };
        HttpError::new(kind, reason)
    }
}

/// Explains a refusal after a redirect, for example from HTTP to HTTPS. The HTTP client follows the redirect, but drops
/// the signature.
async fn redirected(uri: &http::Uri, route: &Route, limits: &Limits) -> Option<Reason> {
    let client = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
    let client = client.timeout(limits.connect_max).build().ok()?;
    let answer = client.head(uri.to_string()).send().await.ok()?;
    let target = Url::parse(answer.headers().get("location")?.to_str().ok()?)
        .ok()?
        .origin();
    let target = target.ascii_serialization();
    Some(Reason::new(
        Kind::Permanent,
        format!("it redirects to {target}, where signatures for another address are not valid"),
        format!("set {}={target}", route.variable),
    ))
}
