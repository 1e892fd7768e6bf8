//! Keeps the credentials of a store valid for as long as a program runs.
//!
//! Credentials are fetched for the first request, again before they expire, and again whenever the store refuses them.
//! A source that has never worked is a wrong setting and is reported at once. One that has worked is only down.

use super::reason::{Kind, Reason, element, innermost, short};
use futures::FutureExt;
use futures::future::BoxFuture;
use object_store::{CredentialProvider, Error as StoreError};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::Mutex;

/// Credentials are renewed this long before they expire, or halfway if they are short-lived. A request is retried with
/// its first signature, so this exceeds [`super::Limits::retries_total_max`].
const MARGIN: Duration = Duration::from_secs(300);
/// Protects a source that keeps giving credentials that are about to expire.
const KEEP_MIN: Duration = Duration::from_millis(500);
/// After a failed renewal, the old credentials are used for this long before the source is asked again.
const PAUSE: Duration = Duration::from_secs(10);

/// Credentials from a source.
pub(super) struct Issued<T> {
    pub credential: Arc<T>,
    /// When to ask the source again. `None` for only after a refusal.
    pub renew_at: Option<Instant>,
}

impl<T> Issued<T> {
    pub(super) fn until(credential: T, expiry: Option<SystemTime>) -> Issued<T> {
        let renew_at = |expiry: SystemTime| {
            let left = expiry.duration_since(SystemTime::now()).unwrap_or_default();
            Instant::now().checked_add((left - MARGIN.min(left / 2)).max(KEEP_MIN))
        };
        Issued {
            credential: Arc::new(credential),
            renew_at: expiry.and_then(renew_at),
        }
    }
}

/// Fetches credentials, or says why there are none, without secrets. The argument says that the store has refused the last ones.
pub(super) type Source<T> = Box<dyn Fn(bool) -> BoxFuture<'static, Result<Issued<T>, String>> + Send + Sync>;

/// One of object_store's own providers. They cache their credentials, so they are asked for every request. After a
/// refusal or a failure, `build` makes a new one, which has no cache and reads its files again.
pub(super) fn library<T: Send + Sync + 'static>(
    build: impl Fn() -> object_store::Result<Arc<dyn CredentialProvider<Credential = T>>> + Send + Sync + 'static,
) -> object_store::Result<Source<T>> {
    let shared = Arc::new((Mutex::new(Some(build()?)), build));
    Ok(Box::new(move |is_refused| {
        let shared = shared.clone();
        async move {
            let (kept, build) = &*shared;
            let mut kept = kept.lock().await;
            // The builder's error may quote a key.
            let provider = kept
                .take()
                .filter(|_| !is_refused)
                .map_or_else(build, Ok)
                .map_err(|_| "they can no longer be read")?;
            let credential = provider.get_credential().await.map_err(|error| {
                let text = innermost(&error);
                match element(&text, "Code") {
                    code if code.is_empty() => short(&text),
                    code => format!("{code}, {}", element(&text, "Message")),
                }
            })?;
            *kept = Some(provider);
            Ok(Issued {
                credential,
                renew_at: Some(Instant::now()),
            })
        }
        .boxed()
    }))
}

/// Where credentials come from, for messages.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    /// The settings that name the source. `None` for this machine's metadata service.
    pub settings: Option<String>,
    /// What to do if the source gives none.
    pub advice: String,
}

impl Origin {
    pub(super) fn of(settings: impl Into<String>) -> Origin {
        let settings = settings.into();
        Origin {
            advice: format!("check {settings}"),
            settings: Some(settings),
        }
    }

    pub(super) fn machine(advice: impl Into<String>) -> Origin {
        Origin {
            settings: None,
            advice: advice.into(),
        }
    }

    pub(super) fn name(&self) -> &str {
        self.settings.as_deref().unwrap_or("this machine's role")
    }

    fn failed(&self, why: &str, has_worked: bool) -> StoreError {
        let text = match &self.settings {
            _ if has_worked => format!("the credentials from {} cannot be renewed: {why}", self.name()),
            Some(settings) => format!("no credentials from {settings}: {why}"),
            None => format!(
                "no setting contains credentials, and this machine's metadata service provided none: {why}"
            ),
        };
        let reason = match (has_worked, &self.settings) {
            (true, None) => Reason::new(Kind::Transient, text, "check this machine's metadata service"),
            (true, Some(_)) => Reason::new(Kind::Transient, text, &self.advice),
            (false, _) => Reason::new(Kind::Refused, text, &self.advice),
        };
        StoreError::Generic {
            store: "base",
            source: Box::new(reason),
        }
    }
}

/// The credentials of any kind of store, for the code that retries operations.
pub(super) trait Renew: fmt::Debug + Send + Sync {
    /// Counts how often the credentials have changed.
    fn generation(&self) -> u64;

    /// Called after the store has refused credentials of this generation. Returns whether there are others now.
    fn renew(&self, refused: u64) -> BoxFuture<'_, object_store::Result<bool>>;
}

pub(super) struct Credentials<T> {
    source: Source<T>,
    pub origin: Origin,
    /// Locked while the source is asked, so that concurrent requests share its answer.
    held: Mutex<Option<Issued<T>>>,
    generation: AtomicU64,
}

impl<T: PartialEq> Credentials<T> {
    pub(super) fn new(source: Source<T>, origin: Origin) -> Arc<Credentials<T>> {
        Arc::new(Credentials {
            source,
            origin,
            held: Mutex::new(None),
            generation: AtomicU64::new(0),
        })
    }

    async fn current(&self) -> object_store::Result<Arc<T>> {
        let mut held = self.held.lock().await;
        let Some(old) = &mut *held else {
            let first = (self.source)(false)
                .await
                .map_err(|why| self.origin.failed(&why, false))?;
            return Ok(held.insert(first).credential.clone());
        };
        if old.renew_at.is_some_and(|at| at <= Instant::now())
            && let Err(why) = self.replace(old, false).await
        {
            // The old ones are probably valid for some minutes more. If not, the store refuses them.
            tracing::warn!(
                "the credentials from {} cannot be renewed: {why}; still trying",
                self.origin.name()
            );
            old.renew_at = Some(Instant::now() + PAUSE);
        }
        Ok(old.credential.clone())
    }

    async fn replace(&self, old: &mut Issued<T>, is_refused: bool) -> Result<(), String> {
        let new = (self.source)(is_refused).await?;
        if new.credential != old.credential {
            self.generation.fetch_add(1, Relaxed);
        }
        *old = new;
        Ok(())
    }
}

impl<T: PartialEq + Send + Sync> Renew for Credentials<T> {
    fn generation(&self) -> u64 {
        self.generation.load(Relaxed)
    }

    fn renew(&self, refused: u64) -> BoxFuture<'_, object_store::Result<bool>> {
        async move {
            let mut held = self.held.lock().await;
            // If none are held, requests are not signed or the source has never worked.
            if let (Some(old), true) = (&mut *held, self.generation() == refused) {
                self.replace(old, true)
                    .await
                    .map_err(|why| self.origin.failed(&why, true))?;
            }
            Ok(self.generation() != refused)
        }
        .boxed()
    }
}

impl<T: PartialEq + Send + Sync> CredentialProvider for Credentials<T> {
    type Credential = T;

    // Written by hand as the trait's `async_trait` macro would expand it.
    fn get_credential<'s, 'f>(&'s self) -> BoxFuture<'f, object_store::Result<Arc<T>>>
    where
        's: 'f,
        Self: 'f,
    {
        self.current().boxed()
    }
}

/// Shows no secret.
impl<T> fmt::Debug for Credentials<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "credentials from {}", self.origin.name())
    }
}
