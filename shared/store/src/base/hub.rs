//! Downloads model files from the Hugging Face Hub and from PyTorch's server, or from the mirrors set in `HF_ENDPOINT`
//! and `IMGCALC_PYTORCH_ENDPOINT`.

mod cache;
#[cfg(test)]
mod tests;

use anyhow::{Context, bail, ensure};
use backon::{ExponentialBuilder, Retryable};
use cache::{Entry, Version};
use http::{Method, StatusCode};
use imgcalc_program::note;
use imgcalc_shared::dataset::is_name;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

const HUB: &str = "https://huggingface.co";
const PYTORCH: &str = "https://download.pytorch.org";
/// A server that takes longer to begin its answer is not asked again.
const ANSWER_SECONDS_MAX: u64 = if cfg!(test) { 5 } else { 25 };
const RETRIES: usize = 3;
const REDIRECTS_MAX: usize = 10;
const SILENT_SECONDS_MAX: u64 = 60;
/// The Hub counts requests in windows of five minutes.
const WAIT_SECONDS_MAX: u64 = 301;
/// Why a download has failed, in that case.
pub const SILENT: &str = "the server does not answer; with HF_HUB_OFFLINE=1, nothing waits for the Hub";
const REFUSED_TOKEN: &str =
    "the Hub refuses your token, which may have expired; run `hf auth login`, or set HF_TOKEN to a new one";

/// The server asks for a pause.
#[derive(Debug, thiserror::Error)]
#[error("the server limits requests, and asks to wait {} s", .0.as_secs())]
struct RateLimited(Duration);

/// Whether a string is a valid model name: `owner/name`, or `owner/name@revision`.
pub fn is_model(text: &str) -> bool {
    let (model, revision) = with_revision(text);
    matches!(model.split_once('/'), Some((owner, name)) if is_name(owner) && is_name(name))
        && revision.split('/').all(is_name)
}

fn with_revision(model: &str) -> (&str, &str) {
    model.split_once('@').unwrap_or((model, "main"))
}

/// A file of a model, or `None` if there is no such file. It is kept in the Hub's cache, and a file that is there needs no
/// request. Must not be called in async code.
pub fn download(model: &str, file: &str, bytes_max: u64) -> anyhow::Result<Option<Vec<u8>>> {
    let hub = Hub {
        endpoint: endpoint("HF_ENDPOINT", HUB),
        cache: own_path("HF_HUB_CACHE", "hub"),
        token: token().unwrap_or_default().trim().into(),
        is_offline: is_on("HF_HUB_OFFLINE"),
    };
    hub.download(model, file, bytes_max)
}

struct Hub {
    endpoint: String,
    cache: Option<PathBuf>,
    /// Empty if the user has not set one.
    token: String,
    is_offline: bool,
}

struct Download {
    /// `None` if there is no such file.
    bytes: Option<Vec<u8>>,
    /// `None` if the server does not name a commit.
    version: Option<Version>,
}

impl Hub {
    fn download(&self, model: &str, file: &str, bytes_max: u64) -> anyhow::Result<Option<Vec<u8>>> {
        let (model, revision) = with_revision(model);
        let cache = self.cache.as_deref();
        let entry = cache.and_then(|cache| Entry::new(cache, model, revision, file));
        if let Some(path) = entry.as_ref().map(Entry::path)
            && let Ok(found) = path.metadata()
        {
            ensure!(
                found.len() <= bytes_max,
                "{file} is longer than the {bytes_max} bytes allowed for such a file"
            );
            return Ok(Some(
                std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?,
            ));
        }
        let was_absent = entry.as_ref().is_some_and(Entry::is_absent);
        if self.is_offline {
            ensure!(
                was_absent || entry.as_ref().is_some_and(Entry::has_snapshot),
                "HF_HUB_OFFLINE is set, and {model} is not in the Hub's cache; run `hf download {model}` where the Hub can be reached"
            );
            return Ok(None);
        }
        let url = format!(
            "{}/{model}/resolve/{}/{file}",
            self.endpoint,
            revision.replace('/', "%2F")
        );
        // A later commit may have added the file, so the Hub is asked again; but nobody has to wait for it.
        let retries = if was_absent { 0 } else { RETRIES };
        let download = match get(&url, Some(&self.token), bytes_max, retries) {
            Err(error)
                if was_absent && (is_transient(&error) || error.is::<tokio::time::error::Elapsed>()) =>
            {
                return Ok(None);
            }
            download => download?,
        };
        if let Some((entry, version)) = entry.zip(download.version)
            && let Err(why) = entry.store(&version, download.bytes.as_deref())
        {
            note!(
                "warning: {file} of {model} cannot be kept in the Hub's cache ({why}); set HF_HUB_CACHE to another folder"
            );
        }
        Ok(download.bytes)
    }
}

fn set(variable: &str) -> Option<String> {
    std::env::var(variable).ok().filter(|value| !value.is_empty())
}

fn is_on(variable: &str) -> bool {
    set(variable).is_some_and(|value| ["1", "true", "on", "yes"].contains(&&*value.to_lowercase()))
}

/// The path in this variable, or else the one with this name in the folder of the Hub's own library.
fn own_path(variable: &str, name: &str) -> Option<PathBuf> {
    let path = |variable: &str| imgcalc_program::arguments::local(set(variable)?).ok();
    let cache = || path("XDG_CACHE_HOME").or_else(|| Some(std::env::home_dir()?.join(".cache")));
    path(variable).or_else(|| {
        Some(
            path("HF_HOME")
                .or_else(|| Some(cache()?.join("huggingface")))?
                .join(name),
        )
    })
}

/// `HF_TOKEN`, or else the token that `hf auth login` has stored.
fn token() -> Option<String> {
    let stored = || std::fs::read_to_string(own_path("HF_TOKEN_PATH", "token")?).ok();
    set("HF_TOKEN").or_else(|| stored().filter(|_| !is_on("HF_HUB_DISABLE_IMPLICIT_TOKEN")))
}

/// The pause that a response asks for: `RateLimit: "resolvers";r=0;t=55`, or `Retry-After: 55`.
fn pause(headers: &http::HeaderMap) -> Option<Duration> {
    let header = |name: &str| headers.get(name)?.to_str().ok();
    let window = header("ratelimit").and_then(|fields| {
        fields
            .split([';', ','])
            .find_map(|field| field.trim().strip_prefix("t="))
    });
    let seconds: u64 = window.or(header("retry-after"))?.trim().parse().ok()?;
    Some(Duration::from_secs(
        seconds.saturating_add(1).min(WAIT_SECONDS_MAX),
    ))
}

/// Like [`download`], for a file of torchvision's weights.
pub fn download_from_pytorch(file: &str, bytes_max: u64) -> anyhow::Result<Option<Vec<u8>>> {
    let url = format!("{}/models/{file}", endpoint("IMGCALC_PYTORCH_ENDPOINT", PYTORCH));
    Ok(get(&url, None, bytes_max, RETRIES)?.bytes)
}

fn endpoint(variable: &str, default: &str) -> String {
    match std::env::var(variable).unwrap_or_default().trim_end_matches('/') {
        "" => default.into(),
        endpoint => endpoint.into(),
    }
}

/// `token` is `None` for a server without accounts, and empty if the user has not set one.
fn get(url: &str, token: Option<&str>, bytes_max: u64, retries: usize) -> anyhow::Result<Download> {
    super::remote::install_crypto();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let fetch = || fetch(url, token, bytes_max);
    let fetched = fetch
        .retry(ExponentialBuilder::default().with_max_times(retries))
        .when(is_transient)
        .adjust(|error, usual| {
            let Some((limited, _)) = error.downcast_ref::<RateLimited>().zip(usual) else {
                return usual;
            };
            note!("{limited}");
            Some(limited.0)
        });
    runtime
        .block_on(fetched)
        .with_context(|| format!("cannot download {url}"))
}

/// Follows redirects itself, because the Hub states a large file's version only in the one that leads to its storage.
async fn request(
    method: Method,
    url: &str,
    token: Option<&str>,
) -> anyhow::Result<(reqwest::Response, Option<Version>)> {
    let client = reqwest::Client::builder()
        .read_timeout(Duration::from_secs(SILENT_SECONDS_MAX))
        .redirect(reqwest::redirect::Policy::none())
        .build()?;
    let mut url = url::Url::parse(url)?;
    let origin = url.origin();
    let mut version = None;
    for _ in 0..=REDIRECTS_MAX {
        let mut request = client.request(method.clone(), url.clone());
        if let Some(token) = token.filter(|token| !token.is_empty() && url.origin() == origin) {
            request = request.bearer_auth(token);
        }
        let answer = tokio::time::timeout(Duration::from_secs(ANSWER_SECONDS_MAX), request.send());
        let response = answer.await.context(SILENT)??;
        version = Version::of(response.headers()).or(version);
        match response.headers().get(http::header::LOCATION) {
            Some(location) if response.status().is_redirection() => url = url.join(location.to_str()?)?,
            _ => return Ok((response, version)),
        }
    }
    bail!("it is redirected more than {REDIRECTS_MAX} times")
}

async fn fetch(url: &str, mut token: Option<&str>, bytes_max: u64) -> anyhow::Result<Download> {
    static WARNING: Once = Once::new();
    let (mut response, mut version) = request(Method::GET, url, token).await?;
    // The Hub refuses an invalid token even for a model that needs none.
    if response.status() == StatusCode::UNAUTHORIZED && token.is_some_and(|token| !token.is_empty()) {
        token = Some("");
        (response, version) = request(Method::GET, url, token).await?;
        ensure!(
            ![StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status()),
            "{REFUSED_TOKEN}. Without it, the Hub shows no such model, so check the name too"
        );
        WARNING.call_once(|| note!("warning: {REFUSED_TOKEN}. Public models are downloaded without it"));
    }
    let is_answer = response.status().is_success() || response.status() == StatusCode::NOT_FOUND;
    // The Hub's own library asks with HEAD, so some mirrors state the version only there.
    if is_answer && version.is_none() && token.is_some() {
        let stated = request(Method::HEAD, url, token).await;
        version = stated.ok().and_then(|(_, version)| version);
    }
    match response.status() {
        StatusCode::NOT_FOUND => return Ok(Download { bytes: None, version }),
        status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) if token.is_some() => {
            bail!(
                "{status}: check the name; if the model needs an account, run `hf auth login` or set HF_TOKEN"
            )
        }
        StatusCode::TOO_MANY_REQUESTS if let Some(pause) = pause(response.headers()) => {
            bail!(RateLimited(pause))
        }
        _ => response = response.error_for_status()?,
    }
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        ensure!(
            bytes.len() as u64 + chunk.len() as u64 <= bytes_max,
            "it is longer than the {bytes_max} bytes allowed for such a file"
        );
        bytes.extend_from_slice(&chunk);
    }
    Ok(Download {
        bytes: Some(bytes),
        version,
    })
}

/// Whether a retry can help: the connection failed, or the server reported an internal error or too many requests.
fn is_transient(error: &anyhow::Error) -> bool {
    if error.is::<RateLimited>() {
        return true;
    }
    let error = error.downcast_ref::<reqwest::Error>();
    error.is_some_and(|error| {
        let is_temporary =
            |status: StatusCode| status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
        !error.is_builder() && error.status().is_none_or(is_temporary)
    })
}
