//! Explains why a request to a store failed, and which setting to change.

use super::proxy::Proxy;
use super::reason::{Kind, Reason, cause, element, innermost, short};
use http::StatusCode;
use http::response::Parts;
use imgcalc_shared::location::Cloud;
use object_store::client::HttpError;
use rustls::{CertificateError, Error as TlsError};
use std::time::{Duration, SystemTime};

/// Error codes that indicate a transient error, regardless of the HTTP status.
const TRANSIENT: [&str; 8] = [
    "InternalError",
    // Azure discards the parts of an upload if another one to the same key is completed.
    "InvalidBlockList",
    "NoSuchUpload",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
    "ThrottlingException",
    "503 SlowDown",
];

/// If this machine's clock is off by at least this much, it is reported as the cause of a refusal. Most stores accept up to
/// 15 minutes.
const SKEW_MIN: Duration = Duration::from_secs(5 * 60);

/// The details of the route to a store that are needed to explain errors.
#[derive(Debug)]
pub(super) struct Route {
    pub cloud: Cloud,
    pub address: String,
    /// The setting that changes the address.
    pub variable: &'static str,
    /// The host part of the address.
    pub host: String,
    pub proxy: Option<Proxy>,
    /// The settings that hold the credentials.
    pub credentials: String,
}

impl Route {
    /// Explains a request that got no response.
    pub(super) fn no_answer(&self, error: &HttpError) -> Reason {
        if let Some(error) = cause::<TlsError>(error) {
            return self.no_tls(error);
        }
        let mut reason = self.silence();
        let why = short(&innermost(error));
        if why.contains("failed to lookup address") {
            reason.kind = Kind::UnknownHost;
        }
        reason.text = format!("{}: {why}", reason.text);
        reason
    }

    /// Explains a request that is still waiting for a response.
    pub(super) fn silence(&self) -> Reason {
        let text = match &self.proxy {
            Some(proxy) => format!("no answer from {proxy}"),
            None => format!("no answer from {}", self.address),
        };
        Reason::new(Kind::Transient, text, self.check())
    }

    fn no_tls(&self, error: &TlsError) -> Reason {
        let Route {
            address, variable, ..
        } = self;
        let prefix = self.cloud.variable_prefix();
        let (text, advice) = match error {
            TlsError::InvalidCertificate(error) => {
                let advice = match error {
                    CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                        "renew it, or correct this machine's clock".into()
                    }
                    CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                        "correct this machine's clock".into()
                    }
                    CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                        format!("set {variable} to a name that the certificate contains")
                    }
                    _ => {
                        format!(
                            "if it is signed by your own CA, set {prefix}CA_BUNDLE to a file with that CA's certificate"
                        )
                    }
                };
                (
                    format!("the certificate of {address} is not accepted: {error}"),
                    advice,
                )
            }
            TlsError::InvalidMessage(_) => (
                format!("{address} does not use TLS"),
                format!("set {variable} to an address with http://, and {prefix}ALLOW_HTTP=true"),
            ),
            error => (
                format!("no TLS connection to {address}: {error}"),
                format!("check {variable}"),
            ),
        };
        Reason::new(Kind::Permanent, text + &self.through_proxy(), advice)
    }

    /// Explains a response that reports an error. `None` if it reports none, or if the store's client needs the
    /// status: for a missing or changed object, and for one that already exists.
    pub(super) fn answer(&self, answer: &Parts, body: &str) -> Option<Reason> {
        // Azure accepts a batch whatever becomes of its parts, each of which has a status of its own.
        let parts = body.lines().filter_map(|line| {
            line.strip_prefix("HTTP/1.1 ")?
                .get(..3)?
                .parse::<StatusCode>()
                .ok()
        });
        let status = parts
            .filter(|&part| answer.status == 202 && part != 404)
            .max()
            .unwrap_or(answer.status);
        let (variable, is_azure) = (self.variable, self.cloud == Cloud::Azure);
        let code = match header(answer, "x-ms-error-code") {
            "" => element(body, "Code"),
            code => short(code),
        };
        // Azure adds lines with the request's id and time.
        let message = element(&body.replace("\nRequestId:", "</Message>"), "Message");
        let is_page = is_page(body);
        let is_for_client = match status.as_u16() {
            // Azure deletes in batches, whose responses have a part for each object.
            200..=299 => !is_page && (code.is_empty() || code == "BlobNotFound"),
            // Azure has other conflicts, such as with an archived object.
            409 => !is_azure || code == "BlobAlreadyExists",
            status => matches!(status, 304 | 412),
        };
        if is_for_client {
            return None;
        }
        let details = [&code, &message].into_iter().filter(|part| !part.is_empty());
        let details: String = details.map(|part| format!(", {part}")).collect();
        let text = format!("it responded with {status}{details}{}", self.through_proxy());
        let (kind, advice) = match (status.as_u16(), code.as_str()) {
            (_, "NoSuchBucket") => {
                let kind = if self.cloud == Cloud::S3 {
                    "S3 bucket"
                } else {
                    "bucket"
                };
                let advice = format!("check the URL and {variable}, or create the bucket first");
                return Some(Reason::new(
                    Kind::NoPlace,
                    format!("there is no such {kind}"),
                    advice,
                ));
            }
            (_, "ContainerNotFound") => {
                let text = format!("there is no such container at {}", self.address);
                let advice = "check the URL and the storage account, or create the container first";
                return Some(Reason::new(Kind::NoPlace, text, advice));
            }
            (_, "InvalidObjectState" | "BlobArchived" | "BlobBeingRehydrated") => {
                (Kind::Archived, "restore it from the archive".into())
            }
            (_, code) if TRANSIENT.contains(&code) => (Kind::Transient, self.check()),
            (408 | 429 | 500 | 502..=504 | 520..=599, _) => (Kind::Transient, self.check()),
            (407, _) => (
                Kind::Permanent,
                "write the proxy's address as http://USER:PASSWORD@HOST:PORT".into(),
            ),
            _ if is_page => {
                let text = format!(
                    "{} returned {status} with a web page{}",
                    self.address,
                    self.through_proxy()
                );
                let advice = match &self.proxy {
                    Some(proxy) => format!("check {variable}, or {}", self.without(proxy)),
                    None => {
                        format!("set {variable} to the address of the store's API, not of its web interface")
                    }
                };
                return Some(Reason::new(Kind::Permanent, text, advice));
            }
            (404, _) => return None,
            (300..=399, _) | (_, "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException") => {
                (Kind::Permanent, self.elsewhere(answer, body))
            }
            (401 | 403, _)
            | (
                _,
                "ExpiredToken"
                | "InvalidToken"
                | "TokenRefreshRequired"
                | "InvalidAccessKeyId"
                | "SignatureDoesNotMatch",
            ) => (Kind::Refused, self.refused(&code, answer)),
            (_, "AuthenticationFailed" | "AuthorizationPermissionMismatch") => {
                (Kind::Refused, self.refused(&code, answer))
            }
            (507, _) => (Kind::Permanent, "free some space in the store".into()),
            _ => (Kind::Permanent, String::new()),
        };
        Some(Reason {
            unexplained: body.is_empty() && code.is_empty() && kind != Kind::Transient,
            ..Reason::new(kind, text, advice)
        })
    }

    fn refused(&self, code: &str, answer: &Parts) -> String {
        let from = &self.credentials;
        if from.ends_with("_SKIP_SIGNATURE") {
            return match self.cloud {
                Cloud::S3 => format!("remove {from}, and set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
                Cloud::Google | Cloud::Azure => format!("remove {from}, and give credentials"),
            };
        }
        let skew = skew(answer);
        if code == "RequestTimeTooSkewed" || skew.is_some() {
            let skew = skew.unwrap_or_else(|| "differs too much from the store's".into());
            return format!("this machine's clock {skew}: correct it, for example with NTP");
        }
        match code {
            "ExpiredToken"
            | "InvalidToken"
            | "TokenRefreshRequired"
            | "AuthenticationRequired"
            | "InvalidAuthenticationInfo" => format!("get new credentials for {from}"),
            "AuthorizationPermissionMismatch" => {
                format!("{from} must allow this; an identity needs the role Storage Blob Data Contributor")
            }
            "AccessDenied" if self.cloud == Cloud::Google => format!(
                "{from} needs the role roles/storage.objectUser, and a virtual machine also the scope cloud-platform"
            ),
            "InvalidAccessKeyId" => {
                format!("the store does not know this key: check {from} and AWS_ENDPOINT")
            }
            "SignatureDoesNotMatch" => format!("the secret does not belong to the key: check {from}"),
            _ => format!("check {from}, and the permissions in the store"),
        }
    }

    /// What to check if there is no response, or a transient error.
    fn check(&self) -> String {
        match &self.proxy {
            Some(proxy) => format!("check the store and the proxy, or {}", self.without(proxy)),
            None => format!(
                "check that the store and the network are up, and check {}",
                self.variable
            ),
        }
    }

    /// What to change if the bucket is in another region or at another address.
    fn elsewhere(&self, answer: &Parts, body: &str) -> String {
        let region = match header(answer, "x-amz-bucket-region") {
            "" => element(body, "Region"),
            region => region.into(),
        };
        // The query may hold a signature.
        let location = header(answer, "location").split('?').next().unwrap_or_default();
        match (region.as_str(), location) {
            ("", "") if self.cloud == Cloud::S3 => "check AWS_REGION and AWS_ENDPOINT".into(),
            ("", "") => format!("check {}", self.variable),
            ("", location) => format!("the store is at {}: check {}", short(location), self.variable),
            (region, _) => format!("set AWS_REGION={region}"),
        }
    }

    fn through_proxy(&self) -> String {
        self.proxy
            .as_ref()
            .map_or(String::new(), |proxy| format!(", through {proxy}"))
    }

    fn without(&self, proxy: &Proxy) -> String {
        format!(
            "add {} to {} if it can be reached without a proxy",
            self.host, proxy.exceptions
        )
    }
}

fn header<'a>(answer: &'a Parts, name: &str) -> &'a str {
    let value = answer.headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}

/// Whether a response is a web page. The content type is not a reliable guide: some stores send errors as `text/html`.
fn is_page(body: &str) -> bool {
    let start: String = body.trim_start().chars().take(14).collect();
    let start = start.to_ascii_lowercase();
    start.starts_with("<!doctype html") || start.starts_with("<html")
}

/// How far off this machine's clock is, if that explains a refusal.
fn skew(answer: &Parts) -> Option<String> {
    let store_time = httpdate::parse_http_date(header(answer, "date")).ok()?;
    let now = SystemTime::now();
    let (skew, how) = match now.duration_since(store_time) {
        Ok(ahead) => (ahead, "ahead of"),
        Err(behind) => (behind.duration(), "behind"),
    };
    (skew >= SKEW_MIN).then(|| format!("is {} min {how} the store's", skew.as_secs() / 60))
}
