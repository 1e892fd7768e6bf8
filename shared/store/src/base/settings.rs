//! The settings of an object store, checked before the first request. The store's client panics on some invalid
//! values, ignores others, and takes minutes to give up on the rest.

use super::{azure, google, s3};
use imgcalc_shared::location::Cloud;
use std::collections::BTreeMap;
use std::str::FromStr;
use url::Url;

/// Name and value of an environment variable.
pub(super) type Setting = (String, String);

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

pub(super) fn from_env() -> Vec<Setting> {
    let variables = std::env::vars_os().map(|(name, value)| {
        // Values that are not valid UTF-8 are rejected later, by the check.
        (
            name.to_string_lossy().into_owned(),
            value.to_string_lossy().into_owned(),
        )
    });
    let prefixes = [Cloud::S3, Cloud::Google, Cloud::Azure].map(Cloud::variable_prefix);
    let is_setting = |name: &str| {
        prefixes.iter().any(|prefix| name.starts_with(prefix))
            || PROXIES.contains(&name)
            || name == azure::IDENTITY_ENDPOINT
    };
    let mut settings: Vec<Setting> = variables.filter(|(name, _)| is_setting(name)).collect();
    let in_home = |(name, path)| (name, std::env::home_dir().map(|home| home.join::<&str>(path)));
    for (name, file) in s3::FILES
        .map(in_home)
        .into_iter()
        .chain([(google::FILE, google::default_file())])
    {
        let set = settings
            .iter()
            .any(|(other, value)| other == name && !value.is_empty());
        if let (false, Some(file)) = (set, file) {
            settings.push((name.into(), file.to_string_lossy().into_owned()));
        }
    }
    settings
}

/// The settings for one store. Errors never contain a secret.
pub(super) struct Settings {
    cloud: Cloud,
    /// Keyed by variable name. No value is empty.
    values: BTreeMap<String, String>,
}

impl Settings {
    pub(super) fn new(cloud: Cloud, given: &[Setting]) -> Settings {
        let mut values: BTreeMap<String, String> = given.iter().cloned().collect();
        // In env files, a variable with an empty value counts as unset.
        values.retain(|_, value| !value.trim().is_empty());
        Settings { cloud, values }
    }

    /// Checks the settings that the store's client knows as a `Key`, and those that are addresses. Variables that belong
    /// to other programs are not checked.
    pub(super) fn check<Key: FromStr>(&mut self, addresses: &[&str]) -> Result<(), String> {
        self.known::<Key>()
            .try_for_each(|(_, name, value)| check_text(name, value))?;
        let proxy = self.own("PROXY_URL");
        for name in addresses.iter().copied().chain([proxy.as_str()]) {
            if let Some(value) = self.get(name) {
                let address = address(name, value)?;
                self.values.insert(name.into(), trimmed(&address));
            }
        }
        Ok(())
    }

    pub(super) fn check_pair(&self, [one, other]: [&str; 2]) -> Result<(), String> {
        let (set, missing) = match (self.get(one), self.get(other)) {
            (Some(_), None) => (one, other),
            (None, Some(_)) => (other, one),
            _ => return Ok(()),
        };
        Err(format!("{set} is set, but {missing} is not: set both or neither"))
    }

    /// Adds a setting that does not come from its variable.
    pub(super) fn add(&mut self, name: &str, value: &str) -> Result<(), String> {
        check_text(name, value)?;
        self.values.insert(name.into(), value.into());
        Ok(())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn all(&self) -> Vec<Setting> {
        self.values.clone().into_iter().collect()
    }

    /// This cloud's name for a setting that all of them have.
    pub(super) fn own(&self, setting: &str) -> String {
        format!("{}{setting}", self.cloud.variable_prefix())
    }

    /// The settings that the store's client recognises, with their names and values.
    pub(super) fn known<Key: FromStr>(&self) -> impl Iterator<Item = (Key, &str, &str)> {
        let own = self
            .values
            .iter()
            .filter(|(name, _)| name.starts_with(self.cloud.variable_prefix()));
        own.filter_map(|(name, value)| {
            Some((
                name.to_ascii_lowercase().parse().ok()?,
                name.as_str(),
                value.as_str(),
            ))
        })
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
    pub(super) fn first<'n>(&self, names: &[&'n str]) -> Option<(&'n str, &str)> {
        names.iter().find_map(|name| Some((*name, self.get(name)?)))
    }

    pub(super) fn has_all(&self, names: &[&str]) -> bool {
        names.iter().all(|name| self.get(name).is_some())
    }

    /// The store's address, from the first of these variables that is set.
    pub(super) fn endpoint(&self, names: &[&str]) -> Result<Option<Url>, String> {
        let allow_http = self.own("ALLOW_HTTP");
        let http_allowed = self.flag(&allow_http)?;
        let Some((name, value)) = self.first(names) else {
            return Ok(None);
        };
        let url = address(name, value)?;
        let remedy = if url.scheme() == "http" && !http_allowed {
            format!(", which is not encrypted: use https://, or allow it with {allow_http}=true")
        } else if url.query().is_some() || url.fragment().is_some() {
            ": keep only the part before the `?` or `#`".into()
        } else if !url.username().is_empty() || url.password().is_some() {
            ": credentials do not belong there; they have their own variables".into()
        } else {
            return Ok(Some(url));
        };
        Err(shown(name, value) + &remedy)
    }
}

/// Fails if a value cannot be what the user meant.
pub(super) fn check_text(name: &str, value: &str) -> Result<(), String> {
    // A path may contain anything, and a certificate or a key file has several lines.
    if name.ends_with("_FILE")
        || name.ends_with("_CERTIFICATE")
        || name.ends_with("_CA_BUNDLE")
        || is_google_key(name)
    {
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
fn address(name: &str, value: &str) -> Result<Url, String> {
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

/// Whether a variable holds a file with Google's credentials, or its path.
fn is_google_key(name: &str) -> bool {
    name == google::FILE || name.starts_with("GOOGLE_SERVICE_ACCOUNT")
}

/// Shows a setting with its value, unless the value is secret.
pub(super) fn shown(name: &str, value: &str) -> String {
    if ["KEY", "SECRET", "TOKEN"].iter().any(|word| name.contains(word)) && !name.ends_with("_FILE") {
        return format!("the value of {name} is invalid");
    }
    // An address may have a password in front of its host, and a signature in its query.
    let value = value
        .rsplit_once('@')
        .map_or(value.into(), |(_, host)| format!("…@{host}"));
    let value = value
        .split_once('?')
        .map_or(value.clone(), |(address, _)| format!("{address}?…"));
    format!("{name} is {value:?}")
}
