//! Opens Amazon S3, or another store that speaks its protocol.

mod access;
mod keys;
mod profile;

use super::credentials::{Credentials, library};
use super::remote::{Connection, Target, rejected};
use super::settings::{Settings, shown, trimmed};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use url::{Host, Url};

pub(super) use access::EXPORTER;
pub(super) use profile::FILES;

/// The variables for the store's address. The first one that is set is used, as in Amazon's own tools.
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
/// Puts the bucket into the host name instead of the path.
const VIRTUAL: &str = "AWS_VIRTUAL_HOSTED_STYLE_REQUEST";
/// The endings that Amazon reserves for directory buckets (S3 Express One Zone) and their access points.
const DIRECTORY_ENDINGS: [&str; 2] = ["--x-s3", "--xa-s3"];

/// Other settings that are addresses.
const ADDRESSES: [&str; 3] = [
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_ENDPOINT_URL_STS",
    "AWS_METADATA_ENDPOINT",
];

pub(super) fn open(target: &Target, mut settings: Settings) -> Result<Connection, String> {
    settings.check::<AmazonS3ConfigKey>(&ADDRESSES)?;
    let (origin, source) = access::find(&mut settings)?;
    let endpoint = settings.endpoint(&ENDPOINTS)?;
    let region = region(&settings, endpoint.is_some())?;
    let known = || {
        let known = settings.known::<AmazonS3ConfigKey>();
        known.filter(|(_, name, _)| !ENDPOINTS.contains(name))
    };
    let wrong = |error| {
        let fails = |key, value| {
            let alone = AmazonS3Builder::new()
                .with_access_key_id("any")
                .with_secret_access_key("any");
            alone
                .with_bucket_name(target.place)
                .with_config(key, value)
                .build()
                .is_err()
        };
        rejected(
            known().find_map(|(key, name, value)| fails(key, value).then_some(name)),
            error,
        )
    };
    let mut builder = AmazonS3Builder::new().with_client_options(target.client(&settings)?);
    for (key, _, value) in known() {
        builder = builder.with_config(key, value);
    }
    // Objects are deleted one by one, because not all stores support bulk deletion.
    builder = builder
        .with_bucket_name(target.place)
        .with_disable_bulk_delete(true);
    let mut address = format!("https://s3.{region}.amazonaws.com");
    if let Some(endpoint) = endpoint {
        let with_place = settings
            .flag(VIRTUAL)?
            .then(|| with_place(&endpoint, target.place))
            .flatten();
        address = trimmed(with_place.as_ref().unwrap_or(&endpoint));
        builder = builder
            .with_endpoint(&address)
            .with_virtual_hosted_style_request(with_place.is_some());
    } else if let Some(zone) = zone_of(target.place) {
        address = format!("https://{}.s3express-{zone}.{region}.amazonaws.com", target.place);
        builder = builder.with_s3_express(true);
    }
    let source = match source {
        Some(source) => source,
        None => {
            let impatient = builder.clone().with_retry(target.limits.retry_of_credentials());
            library(move || Ok(impatient.clone().build()?.credentials().clone())).map_err(wrong)?
        }
    };
    let contact = target.contact(&settings, ("AWS_ENDPOINT", address), &origin)?;
    let credentials = Credentials::new(source, origin);
    let builder = builder
        .with_credentials(credentials.clone())
        .with_http_connector(contact);
    let store = builder.with_retry(target.limits.retry()).build().map_err(wrong)?;
    Ok(Connection::new(store, credentials))
}

/// The zone in the name of a directory bucket, such as `usw2-az1` in `photos--usw2-az1--x-s3`; `None` for any other bucket.
pub(super) fn zone_of(place: &str) -> Option<&str> {
    let name = DIRECTORY_ENDINGS
        .iter()
        .find_map(|ending| place.strip_suffix(ending))?;
    Some(name.rsplit_once("--")?.1)
}

/// The address of the bucket itself, which `endpoint` may already be. `None` for an IP address, which has no names
/// below it.
fn with_place(endpoint: &Url, place: &str) -> Option<Url> {
    let host = endpoint.host_str()?;
    if host == place
        || host.starts_with(&format!("{place}."))
        || trimmed(endpoint).ends_with(&format!("/{place}"))
    {
        return Some(endpoint.clone());
    }
    let Host::Domain(_) = endpoint.host()? else {
        return None;
    };
    let mut address = endpoint.clone();
    address.set_host(Some(&format!("{place}.{host}"))).ok()?;
    Some(address)
}

fn region(settings: &Settings, has_endpoint: bool) -> Result<&str, String> {
    match settings.first(&REGIONS) {
        // Most other stores ignore the region, but Amazon redirects to the right one, which fails later.
        None if has_endpoint => Ok(""),
        None => Err(format!(
            "{} is not set: set it to the region of the S3 bucket, such as eu-central-1; for a store other than \
             Amazon's, set AWS_ENDPOINT",
            REGIONS[0]
        )),
        // The region becomes part of a host name.
        Some((_, region))
            if region
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) =>
        {
            Ok(region)
        }
        Some((name, value)) => Err(format!(
            "{}: write a region such as eu-central-1",
            shown(name, value)
        )),
    }
}
