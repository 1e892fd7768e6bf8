//! Opens an S3 store from a URL and settings.

use super::contact::Contact;
use super::credentials::MarkingProvider;
use super::explain::Route;
use super::limits::Limits;
use super::proxy::Proxy;
use super::settings::{KEYS, Settings, trimmed};
use http::Uri;
use object_store::aws::{AmazonS3Builder, AwsCredential};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{Certificate, ClientOptions, ObjectStore, StaticCredentialProvider};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::sync::Arc;
use url::Url;

pub(super) use super::settings::{Setting, from_env};

/// Errors mention neither the URL, which the caller shows, nor secrets.
pub(super) fn store(
    url: &Url,
    settings: &[Setting],
    limits: &Limits,
) -> Result<Box<dyn ObjectStore>, String> {
    // An error only means that the process already has a provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let place = place(url)?;
    let settings = Settings::check(settings)?;
    let mut client = limits.client();
    if let Some(file) = settings.get("AWS_CA_BUNDLE") {
        client = trusting(client, file).map_err(|error| format!("AWS_CA_BUNDLE is {file:?}: {error}"))?;
    }
    let mut builder = AmazonS3Builder::new().with_client_options(client);
    for (key, _, value) in settings.known() {
        builder = builder.with_config(key, value);
    }
    if let Some(endpoint) = &settings.endpoint {
        builder = builder.with_endpoint(trimmed(endpoint));
    }
    // Objects are deleted one by one, because not all stores support bulk deletion.
    builder = builder.with_bucket_name(place).with_disable_bulk_delete(true);
    let wrong = |error: object_store::Error| match culprit(&settings) {
        Some(name) => format!("the value of {name} is invalid: {error}"),
        None => error.to_string(),
    };
    if settings.get(KEYS[0]).is_none() {
        let impatient = builder.clone().with_retry(limits.retry_of_credentials());
        builder = builder.with_credentials(Arc::new(MarkingProvider {
            provider: impatient.build().map_err(wrong)?.credentials().clone(),
            from: settings.credentials.clone(),
        }));
    }
    let address = match &settings.endpoint {
        Some(endpoint) => trimmed(endpoint),
        None => format!(
            "https://s3.{}.amazonaws.com",
            settings.region().unwrap_or_default()
        ),
    };
    let uri = address.parse::<Uri>();
    let uri = uri.map_err(|error| format!("{address} is not a valid address: {error}"))?;
    let route = Route {
        host: uri.host().unwrap_or_default().into(),
        proxy: Proxy::find(&settings, &uri)?,
        address,
        credentials: match &settings.credentials {
            Some(from) => from.clone(),
            None => "this machine's role".into(),
        },
    };
    if let Some(proxy) = &route.proxy {
        builder = builder.with_proxy_url(&proxy.url).with_proxy_excludes("");
    }
    let store = builder
        .with_http_connector(Contact::new(url.to_string(), route, limits))
        .with_retry(limits.retry())
        .build()
        .map_err(wrong)?;
    let prefix = Path::from_url_path(url.path()).map_err(|error| error.to_string())?;
    Ok(if prefix.as_ref().is_empty() {
        Box::new(store)
    } else {
        Box::new(PrefixStore::new(store, prefix))
    })
}

/// The first part of the URL, which S3 calls a bucket.
fn place(url: &Url) -> Result<&str, String> {
    if url.port().is_some() {
        return Err("put the address of the store in AWS_ENDPOINT, and write s3://bucket/prefix".into());
    }
    let place = url.host_str().unwrap_or_default();
    // It becomes part of the address of every request.
    match !place.is_empty()
        && place
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    {
        true => Ok(place),
        false => Err(format!(
            "{place:?} is not a valid S3 bucket name: use letters, digits, `-`, `_` and `.`"
        )),
    }
}

/// Also accepts certificates that are signed by a CA in this file.
fn trusting(mut client: ClientOptions, file: &str) -> Result<ClientOptions, String> {
    let certificates = CertificateDer::pem_file_iter(file).map_err(|error| error.to_string())?;
    let mut trusted = 0;
    for certificate in certificates {
        let certificate = certificate.map_err(|error| error.to_string())?;
        // System CA bundles contain a few old certificates that TLS libraries cannot parse.
        if RootCertStore::empty().add(certificate.clone()).is_ok() {
            let certificate = Certificate::from_der(&certificate).map_err(|error| error.to_string())?;
            client = client.with_root_certificate(certificate);
            trusted += 1;
        }
    }
    match trusted {
        0 => Err("it contains no certificate in PEM format".into()),
        _ => Ok(client),
    }
}

/// The setting that the store's client rejects. The client's own errors do not name it.
fn culprit(settings: &Settings) -> Option<&str> {
    let credentials = AwsCredential {
        key_id: String::new(),
        secret_key: String::new(),
        token: None,
    };
    let provider = Arc::new(StaticCredentialProvider::new(credentials));
    let fails = |key, value| {
        let alone = AmazonS3Builder::new()
            .with_bucket_name("any")
            .with_credentials(provider.clone());
        alone.with_config(key, value).build().is_err()
    };
    settings
        .known()
        .find_map(|(key, name, value)| fails(key, value).then_some(name))
}
