//! The sources of S3 credentials that object_store does not have.

use super::profile::{Profile, Profiles};
use crate::base::credentials::{Issued, Source};
use crate::base::limits::CREDENTIALS_TOTAL_MAX;
use crate::base::program::Program;
use crate::base::reason::innermost;
use crate::base::settings::check_text;
use chrono::DateTime;
use futures::FutureExt;
use object_store::aws::AwsCredential;
use serde::Deserialize;
use url::{Host, Url};

/// The profile entries for a key, its secret and its token.
pub(super) const ENTRIES: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];

/// The hosts at which ECS and EKS serve credentials to containers.
const CONTAINER_HOSTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"];

/// What a `credential_process` prints, and what a container's service answers.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Answer {
    access_key_id: String,
    secret_access_key: String,
    #[serde(alias = "Token")]
    session_token: Option<String>,
    expiration: Option<String>,
}

pub(super) fn of_profile(profile: &Profile) -> Result<AwsCredential, String> {
    let [Some(key), Some(secret), token] = ENTRIES.map(|entry| profile.get(entry).cloned()) else {
        return Err("it no longer has keys".into());
    };
    credential(key, secret, token)
}

/// The keys of a profile. The files are read again after a refusal, because another tool may have renewed them.
pub(super) fn from_files(files: Vec<String>, name: String) -> Source<AwsCredential> {
    let read = move || {
        let profiles = Profiles::read(&files)?;
        let profile = profiles.get(&name).ok_or("it no longer exists")?;
        of_profile(profile).map(|keys| Issued::until(keys, None))
    };
    Box::new(move |_| std::future::ready(read()).boxed())
}

pub(super) fn from_program(program: Program) -> Source<AwsCredential> {
    Box::new(move |_| {
        let program = program.clone();
        async move { issued(&program.run().await?) }.boxed()
    })
}

/// A container's service, with its token in a variable or without one.
pub(super) fn from_container(address: &str, token: Option<&str>) -> Result<Source<AwsCredential>, String> {
    let url = Url::parse(address).map_err(|error| error.to_string())?;
    let is_local = match url.host() {
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        host => host == Some(Host::Domain("localhost")),
    };
    if url.scheme() == "http" && !is_local && !CONTAINER_HOSTS.contains(&url.host_str().unwrap_or_default()) {
        return Err("credentials from another machine need https://".into());
    }
    let client = reqwest::Client::builder()
        .no_proxy()
        .timeout(CREDENTIALS_TOTAL_MAX);
    let client = client.build().map_err(|error| innermost(&error))?;
    let token = token.map(String::from);
    Ok(Box::new(move |_| {
        let mut request = client.get(url.clone());
        if let Some(token) = &token {
            request = request.header("authorization", token);
        }
        async move {
            let answer = async { request.send().await?.error_for_status()?.bytes().await };
            issued(&answer.await.map_err(|error| innermost(&error.without_url()))?)
        }
        .boxed()
    }))
}

fn issued(json: &[u8]) -> Result<Issued<AwsCredential>, String> {
    // The parser's error may quote a secret.
    let answer: Answer = serde_json::from_slice(json)
        .map_err(|_| "its answer is not JSON with AccessKeyId and SecretAccessKey")?;
    let expiry = answer
        .expiration
        .as_deref()
        .map(DateTime::parse_from_rfc3339)
        .transpose();
    let expiry = expiry.map_err(|_| "its Expiration is not a time such as 2030-01-31T12:00:00Z")?;
    let token = answer.session_token.filter(|token| !token.is_empty());
    let keys = credential(answer.access_key_id, answer.secret_access_key, token)?;
    Ok(Issued::until(keys, expiry.map(Into::into)))
}

fn credential(key_id: String, secret_key: String, token: Option<String>) -> Result<AwsCredential, String> {
    check_text("AWS_ACCESS_KEY_ID", &key_id)?;
    check_text("AWS_SECRET_ACCESS_KEY", &secret_key)?;
    check_text("AWS_SESSION_TOKEN", token.as_deref().unwrap_or_default())?;
    Ok(AwsCredential {
        key_id,
        secret_key,
        token,
    })
}
