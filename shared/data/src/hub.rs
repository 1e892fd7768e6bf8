//! Downloads model files from the Hugging Face Hub and from PyTorch's server, or from the mirrors set in `HF_ENDPOINT`
//! and `IMGCALC_PYTORCH_ENDPOINT`.

use anyhow::{Context, bail, ensure};
use backon::{ExponentialBuilder, Retryable};
use http::StatusCode;
use imgcalc_shared::dataset::is_name;
use std::time::Duration;

const HUB: &str = "https://huggingface.co";
const PYTORCH: &str = "https://download.pytorch.org";
const CONNECT_SECONDS_MAX: u64 = 15;
const SILENT_SECONDS_MAX: u64 = 60;

/// Whether a string is a valid model name: `owner/name`.
pub fn is_model(text: &str) -> bool {
    matches!(text.split_once('/'), Some((owner, name)) if is_name(owner) && is_name(name))
}

/// The latest version of a model file, or `None` if there is no such file. Must not be called in async code.
pub fn download(model: &str, file: &str, bytes_max: u64) -> anyhow::Result<Option<Vec<u8>>> {
    let url = format!("{}/{model}/resolve/main/{file}", endpoint("HF_ENDPOINT", HUB));
    let token = std::env::var("HF_TOKEN").unwrap_or_default();
    get(&url, Some(token.trim()), bytes_max)
}

/// Like [`download`], for a file of torchvision's weights.
pub fn download_from_pytorch(file: &str, bytes_max: u64) -> anyhow::Result<Option<Vec<u8>>> {
    let url = format!("{}/models/{file}", endpoint("IMGCALC_PYTORCH_ENDPOINT", PYTORCH));
    get(&url, None, bytes_max)
}

fn endpoint(variable: &str, default: &str) -> String {
    match std::env::var(variable).unwrap_or_default().trim_end_matches('/') {
        "" => default.into(),
        endpoint => endpoint.into(),
    }
}

/// `token` is `None` for a server without accounts, and empty if the user has not set one.
fn get(url: &str, token: Option<&str>, bytes_max: u64) -> anyhow::Result<Option<Vec<u8>>> {
    // An error only means that the process already has a provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let fetch = || fetch(url, token, bytes_max);
    let fetched = fetch.retry(ExponentialBuilder::default()).when(is_transient);
    runtime
        .block_on(fetched)
        .with_context(|| format!("cannot download {url}"))
}

async fn fetch(url: &str, token: Option<&str>, bytes_max: u64) -> anyhow::Result<Option<Vec<u8>>> {
    let client = reqwest::Client::builder()
        .connect_timeout(Duration::from_secs(CONNECT_SECONDS_MAX))
        .read_timeout(Duration::from_secs(SILENT_SECONDS_MAX))
        .build()?;
    let mut request = client.get(url);
    if let Some(token) = token.filter(|token| !token.is_empty()) {
        request = request.bearer_auth(token);
    }
    let mut response = request.send().await?;
    match response.status() {
        StatusCode::NOT_FOUND => return Ok(None),
        status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) if token.is_some() => {
            bail!(
                "{status}: check the name; if the model needs an account, set HF_TOKEN to your access token"
            )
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
    Ok(Some(bytes))
}

/// Whether a retry can help: the connection failed, or the server reported an internal error or too many requests.
fn is_transient(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<reqwest::Error>();
    error.is_some_and(|error| {
        let is_temporary =
            |status: StatusCode| status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
        !error.is_builder() && error.status().is_none_or(is_temporary)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_models_have_an_owner() {
        for name in ["timm/resnet18.a1_in1k", "microsoft/resnet-50"] {
            assert!(is_model(name), "{name}");
        }
        for path in ["resnet18", "/a/b", "./b", "../b", "a/b/c", "a/", "a/b c", "~/b"] {
            assert!(!is_model(path), "{path}");
        }
    }
}
