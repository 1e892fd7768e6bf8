//! Checks the settings of an S3 store before the first request. The store's client panics on some invalid
//! values, ignores others, and takes minutes to give up on the rest.

use super::profile::{self, Profiles};
use object_store::aws::AmazonS3ConfigKey;
use std::collections::BTreeMap;
use url::Url;

/// Name and value of an environment variable.
pub(super) type Setting = (String, String);

/// The variables for the store's address. The first one that is set is used, as in Amazon's own tools.
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];

const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];

/// The standard proxy variables, which other programs also use.
pub(super) const PROXIES: [&str; 8] = [
    "HTTP_PROXY",
    "http_proxy",
    "HTTPS_PROXY",
    "https_proxy",
    "ALL_PROXY",
    "all_proxy",
    "NO_PROXY",
    "no_proxy",
];

/// The variables for an access key and its secret.
pub(super) const KEYS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
const TOKEN: &str = "AWS_SESSION_TOKEN";

/// Pairs of settings that provide credentials only if both are set.
const PAIRS: [[&str; 2]; 3] = [
    KEYS,
    ["AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"],
    [
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    ],
];

/// Sends requests without credentials.
pub(super) const SKIP_SIGNATURE: &str = "AWS_SKIP_SIGNATURE";

const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";

/// Other settings that are addresses.
const ADDRESSES: [&str; 4] = [
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_ENDPOINT_URL_STS",
    "AWS_METADATA_ENDPOINT",
    "AWS_PROXY_URL",
];

/// Profile entries and the corresponding variables.
const ENTRIES: [(&str, &str); 6] = [
    ("aws_access_key_id", KEYS[0]),
    ("aws_secret_access_key", KEYS[1]),
    ("aws_session_token", TOKEN),
    ("region", REGIONS[0]),
    ("endpoint_url", ENDPOINTS[1]),
    ("ca_bundle", "AWS_CA_BUNDLE"),
];

/// Profile entries for credentials that only Amazon's tools can obtain.
const INDIRECT: [&str; 4] = ["credential_process", "role_arn", "sso_session", "sso_start_url"];

pub(super) fn from_env() -> Vec<Setting> {
    let variables = std::env::vars_os().map(|(name, value)| {
        // Values that are not valid UTF-8 are rejected later, by the check.
        (
            name.to_string_lossy().into_owned(),
            value.to_string_lossy().into_owned(),
        )
    });
    let mut settings: Vec<Setting> = variables
        .filter(|(name, _)| name.starts_with("AWS_") || PROXIES.contains(&name.as_str()))
        .collect();
    for (name, path) in profile::FILES {
        let set = settings
            .iter()
            .any(|(other, value)| other == name && !value.is_empty());
        if let (false, Some(home)) = (set, std::env::home_dir()) {
            settings.push((name.into(), home.join(path).to_string_lossy().into_owned()));
        }
    }
    settings
}

/// Valid settings. Errors never contain a secret.
pub(super) struct Settings {
    /// Keyed by variable name. No value is empty.
    values: BTreeMap<String, String>,
    /// Where the credentials come from, as shown in messages. `None` if only the machine's metadata service
    /// can provide them.
    pub credentials: Option<String>,
    /// `None` for Amazon's own store.
    pub endpoint: Option<Url>,
}

impl Settings {
    pub(super) fn check(given: &[Setting]) -> Result<Settings, String> {
        let mut settings = Settings {
            values: given.iter().cloned().collect(),
            credentials: None,
            endpoint: None,
        };
        // In env files, a variable with an empty value counts as unset.
        settings.values.retain(|_, value| !value.trim().is_empty());
        for (name, value) in &settings.values {
            check_text(name, value)?;
        }
        let profile = settings.add_profile()?;
        settings.credentials = settings.find_credentials(profile)?;
        settings.endpoint = settings.find_endpoint()?;
        for name in ADDRESSES {
            if let Some(value) = settings.get(name) {
                let address = address(name, value)?;
                settings.values.insert(name.into(), trimmed(&address));
            }
        }
        settings.check_region()?;
        Ok(settings)
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// The settings that the store's client recognises.
    pub(super) fn known(&self) -> impl Iterator<Item = (AmazonS3ConfigKey, &str, &str)> {
        let known = self
            .values
            .iter()
            .filter_map(|(name, value)| Some((key(name)?, name.as_str(), value.as_str())));
        known.filter(|(key, name, _)| *key != AmazonS3ConfigKey::Bucket && !ENDPOINTS.contains(name))
    }

    pub(super) fn region(&self) -> Option<&str> {
        self.first(&REGIONS).map(|(_, region)| region)
    }

    pub(super) fn flag(&self, name: &str) -> Result<bool, String> {
        let Some(value) = self.get(name) else {
            return Ok(false);
        };
        match value.to_ascii_lowercase().as_str() {
            "1" | "true" | "on" | "yes" | "y" => Ok(true),
            "0" | "false" | "off" | "no" | "n" => Ok(false),
            _ => Err(format!("{}: write true or false", shown(name, value))),
        }
    }

    /// The first of several variables that is set, with its value.
    pub(super) fn first(&self, names: &[&'static str]) -> Option<(&'static str, &str)> {
        names.iter().find_map(|name| Some((*name, self.get(name)?)))
    }

    fn has_all(&self, names: &[&str]) -> bool {
        names.iter().all(|name| self.get(name).is_some())
    }

    /// Fills gaps from the profile. Returns its name if the credentials come from it.
    fn add_profile(&mut self) -> Result<Option<String>, String> {
        let given = self.first(&[KEYS[0], KEYS[1], TOKEN]).is_some()
            || PAIRS.iter().any(|pair| self.has_all(pair))
            || self.get(RELATIVE_URI).is_some()
            || self.flag(SKIP_SIGNATURE)?;
        let name = self.get("AWS_PROFILE").unwrap_or(profile::DEFAULT).to_string();
        let files: Vec<String> = profile::FILES
            .iter()
            .filter_map(|(file, _)| self.values.get(*file).cloned())
            .collect();
        let profiles = Profiles::read(files.iter().map(String::as_str))?;
        let Some(profile) = profiles.get(&name) else {
            if given || self.get("AWS_PROFILE").is_none() {
                return Ok(None);
            }
            let known = match profiles.names() {
                names if names.is_empty() => "there are no profiles".to_string(),
                names => format!("{} hold {}", files.join(" and "), names.join(", ")),
            };
            return Err(format!(
                "AWS_PROFILE is {name:?}, but {known}; name an existing profile, or set {} and {}",
                KEYS[0], KEYS[1]
            ));
        };
        for (entry, variable) in ENTRIES {
            let groups: [&[&'static str]; 2] = [&ENDPOINTS, &REGIONS];
            let same = groups.into_iter().find(|names| names.contains(&variable));
            let is_credential = KEYS.contains(&variable) || variable == TOKEN;
            let replaced = self.first(same.unwrap_or(&[variable])).is_some() || (given && is_credential);
            if let (false, Some(value)) = (replaced, profile.get(entry).filter(|value| !value.is_empty())) {
                check_text(variable, value).map_err(|error| format!("in the profile {name:?}, {error}"))?;
                self.values.insert(variable.into(), value.clone());
            }
        }
        if given {
            return Ok(None);
        }
        if let (false, Some(entry)) = (
            self.has_all(&KEYS),
            INDIRECT.iter().find(|entry| profile.contains_key(**entry)),
        ) {
            return Err(format!(
                "the profile {name:?} gets its credentials through {entry}, which only Amazon's tools can do; run \
                 eval \"$(aws configure export-credentials --profile {name} --format env)\" first"
            ));
        }
        Ok(self.has_all(&KEYS).then_some(name))
    }

    /// Finds out where the credentials come from. `None` if no setting names a source.
    fn find_credentials(&self, profile: Option<String>) -> Result<Option<String>, String> {
        if self.flag(SKIP_SIGNATURE)? {
            return Ok(Some(SKIP_SIGNATURE.into()));
        }
        if let Some(name) = profile {
            return Ok(Some(format!("the profile {name:?}")));
        }
        let half = |pair: &[&'static str; 2]| {
            let (set, missing) = match (self.get(pair[0]), self.get(pair[1])) {
                (Some(_), None) => (pair[0], pair[1]),
                (None, Some(_)) => (pair[1], pair[0]),
                _ => return None,
            };
            Some(format!("{set} is set, but {missing} is not: set both or neither"))
        };
        // Keys take precedence over everything else, so there is no fallback if one of the two is missing.
        if let Some(error) = half(&KEYS) {
            return Err(error);
        }
        if let Some(pair) = PAIRS.iter().find(|pair| self.has_all(*pair)) {
            return Ok(Some(pair.join(" and ")));
        }
        if let Some(path) = self.get(RELATIVE_URI) {
            let uri: Result<http::Uri, _> = format!("http://localhost{path}").parse();
            return match path.starts_with('/') && uri.is_ok() {
                true => Ok(Some(RELATIVE_URI.into())),
                false => Err(format!(
                    "{}: write a path such as /v2/credentials",
                    shown(RELATIVE_URI, path)
                )),
            };
        }
        if let Some(error) = PAIRS.iter().find_map(half) {
            return Err(error);
        }
        let set = format!("set {} and {}, or AWS_PROFILE", KEYS[0], KEYS[1]);
        if self.get(TOKEN).is_some() {
            return Err(format!(
                "{TOKEN} is set, but AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not: set all three or none"
            ));
        }
        if self.flag("AWS_EC2_METADATA_DISABLED")? {
            return Err(format!("there are no credentials: {set}"));
        }
        Ok(None)
    }

    fn find_endpoint(&self) -> Result<Option<Url>, String> {
        let http_allowed = self.flag("AWS_ALLOW_HTTP")?;
        let Some((name, value)) = self.first(&ENDPOINTS) else {
            return Ok(None);
        };
        let url = address(name, value)?;
        if url.scheme() == "http" && !http_allowed {
            return Err(format!(
                "{}, which is not encrypted: use https://, or allow it with AWS_ALLOW_HTTP=true",
                shown(name, value)
            ));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(format!(
                "{}: keep only the part before the `?` or `#`",
                shown(name, value)
            ));
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(format!(
                "{}: credentials do not belong there; set {} and {}",
                shown(name, value),
                KEYS[0],
                KEYS[1]
            ));
        }
        Ok(Some(url))
    }

    fn check_region(&self) -> Result<(), String> {
        let Some((name, value)) = self.first(&REGIONS) else {
            // Most other stores ignore the region, but Amazon redirects to the right one, which fails later.
            return match &self.endpoint {
                Some(_) => Ok(()),
                None => Err(format!(
                    "{} is not set: set it to the region of the S3 bucket, such as eu-central-1; for a store other than \
                     Amazon's, set AWS_ENDPOINT",
                    REGIONS[0]
                )),
            };
        };
        // The region becomes part of a host name.
        match value
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        {
            true => Ok(()),
            false => Err(format!(
                "{}: write a region such as eu-central-1",
                shown(name, value)
            )),
        }
    }
}

fn key(name: &str) -> Option<AmazonS3ConfigKey> {
    name.to_ascii_lowercase().parse().ok()
}

/// Fails if a value cannot be what the user meant. Variables that belong to other programs are not checked.
fn check_text(name: &str, value: &str) -> Result<(), String> {
    // A path may contain anything, and a certificate has several lines.
    if key(name).is_none() || name.ends_with("_FILE") || name.ends_with("_CERTIFICATE") {
        return Ok(());
    }
    let wrong = |how: &str| Err(format!("{}: {how}", shown(name, value)));
    if value.trim() != value {
        return wrong("remove the space or line break at its start or end");
    }
    if ['"', '\'']
        .iter()
        .any(|&quote| value.starts_with(quote) && value.ends_with(quote))
    {
        return wrong("remove the quotes, which some programs keep when they read env files");
    }
    if !value.chars().all(|c| c.is_ascii_graphic() || c == ' ') {
        return wrong("only ASCII characters can be sent to a store");
    }
    Ok(())
}

/// Parses the address of a server.
pub(super) fn address(name: &str, value: &str) -> Result<Url, String> {
    let wrong = |how: String| format!("{}: {how}", shown(name, value));
    let lower = value.to_ascii_lowercase();
    if !lower.starts_with("http://") && !lower.starts_with("https://") {
        return Err(wrong(match value.contains("://") {
            true => "write an address that starts with https:// or http://".into(),
            false => "write https:// or http:// in front of it".into(),
        }));
    }
    let invalid = |error: String| {
        wrong(format!(
            "it is not a valid address ({error}); use the form https://host:9000"
        ))
    };
    let url = Url::parse(value).map_err(|error| invalid(error.to_string()))?;
    // The HTTP client accepts fewer characters in an address.
    let uri: Result<http::Uri, _> = url.as_str().parse();
    uri.map_err(|error| invalid(error.to_string()))?;
    Ok(url)
}

/// An address to which paths can be appended.
pub(super) fn trimmed(url: &Url) -> String {
    url.as_str().trim_end_matches('/').to_string()
}

/// Shows a setting with its value, unless the value is secret.
fn shown(name: &str, value: &str) -> String {
    if name.contains("KEY") || (name.contains("TOKEN") && !name.ends_with("_FILE")) {
        return format!("the value of {name} is invalid");
    }
    match value.rsplit_once('@') {
        Some((_, host)) => format!("{name} is \"…@{host}\""),
        None => format!("{name} is {value:?}"),
    }
}
