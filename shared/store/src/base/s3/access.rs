//! Completes the settings of an S3 store from the profile, and chooses the source of credentials.

use super::profile::{self, Profile, Profiles};
use super::{ENDPOINTS, REGIONS, VIRTUAL, keys};
use crate::base::credentials::{Origin, Source};
use crate::base::program::Program;
use crate::base::settings::{Settings, shown};
use object_store::aws::AwsCredential;
use std::sync::Once;

/// The variables for an access key and its secret.
const KEYS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
const TOKEN: &str = "AWS_SESSION_TOKEN";
const WEB_IDENTITY: [&str; 2] = ["AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"];
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
/// Sends requests without credentials.
const SKIP_SIGNATURE: &str = "AWS_SKIP_SIGNATURE";

/// Pairs of settings that object_store turns into credentials, if both are set.
const PAIRS: [[&str; 2]; 3] = [
    KEYS,
    WEB_IDENTITY,
    [FULL_URI, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
];

/// A setting that replaces [`EXPORT`]. It is never taken from the environment.
pub(in crate::base) const EXPORTER: &str = "exporter";
/// Prints the credentials of a profile that assumes a role or uses single sign-on.
const EXPORT: &str = "exec aws configure export-credentials --profile \"$AWS_PROFILE\" --format process";

/// Profile entries, and the variables that take precedence over each. The entry becomes the first of them.
const ENTRIES: [(&str, &[&str]); 3] = [
    ("region", &REGIONS),
    ("endpoint_url", &ENDPOINTS),
    ("ca_bundle", &["AWS_CA_BUNDLE"]),
];

/// Where credentials come from, and their source unless object_store finds it in the settings.
type Access = (Origin, Option<Source<AwsCredential>>);

pub(super) fn find(settings: &mut Settings) -> Result<Access, String> {
    let unsigned = settings.flag(SKIP_SIGNATURE)?;
    let given = unsigned
        || settings.first(&[KEYS[0], KEYS[1], TOKEN, RELATIVE_URI]).is_some()
        || PAIRS.iter().any(|pair| settings.has_all(pair));
    let name = settings
        .get("AWS_PROFILE")
        .unwrap_or(profile::DEFAULT)
        .to_string();
    let files = profile::FILES.iter().filter_map(|(file, _)| settings.get(file));
    let files: Vec<String> = files.map(String::from).collect();
    let profiles = Profiles::read(&files)?;
    // A program reads the profile itself. In a variable, the store's address would also apply to other services.
    let mut variables = settings.all();
    variables.push(("AWS_PROFILE".into(), name.clone()));
    let Some(profile) = profiles.get(&name) else {
        if given || settings.get("AWS_PROFILE").is_none() {
            return of_variables(settings);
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
    let in_profile = |error| format!("in the profile {name:?}, {error}");
    complete(settings, &profiles, profile).map_err(in_profile)?;
    if given {
        return of_variables(settings);
    }
    let mut origin = Origin::of(format!("the profile {name:?}"));
    let has = |entry: &str| profile.contains_key(entry);
    if let (Some(role), Some(file)) = (profile.get("role_arn"), profile.get("web_identity_token_file")) {
        settings.add(WEB_IDENTITY[0], role).map_err(in_profile)?;
        settings.add(WEB_IDENTITY[1], file).map_err(in_profile)?;
        return Ok((origin, None));
    }
    // Next to a role, keys serve only to assume it.
    if !has("role_arn") && keys::ENTRIES[..2].iter().all(|entry| has(entry)) {
        keys::of_profile(profile).map_err(in_profile)?;
        return Ok((origin, Some(keys::from_files(files, name))));
    }
    let command = if ["role_arn", "sso_session", "sso_start_url", "login_session"]
        .into_iter()
        .any(has)
    {
        let login = if has("login_session") {
            " `aws login"
        } else {
            ", for single sign-on, `aws sso login"
        };
        origin.advice = format!("this needs version 2 of the `aws` program and{login} --profile {name}`");
        settings.get(EXPORTER).unwrap_or(EXPORT).to_string()
    } else if let Some(command) = profile.get("credential_process") {
        origin.advice = "check its credential_process".into();
        command.clone()
    } else {
        // Half a pair of keys is reported like half a pair of variables.
        for (entry, variable) in keys::ENTRIES.into_iter().zip([KEYS[0], KEYS[1], TOKEN]) {
            if let Some(value) = profile.get(entry) {
                settings.add(variable, value).map_err(in_profile)?;
            }
        }
        return of_variables(settings);
    };
    Ok((origin, Some(keys::from_program(Program { command, variables }))))
}

/// Adds the settings other than credentials that only the profile has.
fn complete(settings: &mut Settings, profiles: &Profiles, profile: &Profile) -> Result<(), String> {
    if let (Some(name), None) = (profile.get("services"), settings.first(&ENDPOINTS)) {
        let services = profiles.services(name);
        let services = services.ok_or(format!(
            "services is {name:?}, but there is no section [services {name}]"
        ))?;
        if let Some(endpoint) = services.get("s3.endpoint_url") {
            settings.add(ENDPOINTS[0], endpoint)?;
        }
    }
    for (entry, variables) in ENTRIES {
        if let (Some(value), None) = (profile.get(entry), settings.first(variables)) {
            settings.add(variables[0], value)?;
        }
    }
    if profile
        .get("s3.addressing_style")
        .is_some_and(|style| style == "virtual")
        && settings.get(VIRTUAL).is_none()
    {
        settings.add(VIRTUAL, "true")?;
    }
    Ok(())
}

fn of_variables(settings: &Settings) -> Result<Access, String> {
    if settings.flag(SKIP_SIGNATURE)? {
        return Ok((Origin::of(SKIP_SIGNATURE), None));
    }
    // Keys take precedence over everything else, so there is no fallback if one of the two is missing.
    settings.check_pair(KEYS)?;
    if let (true, Some(end)) = (settings.has_all(&KEYS), settings.get("AWS_CREDENTIAL_EXPIRATION")) {
        static WARNED: Once = Once::new();
        WARNED.call_once(|| {
            tracing::warn!(
                "the credentials in {} expire at {end} and cannot be renewed; for longer work, unset them and set \
                 AWS_PROFILE",
                KEYS[0]
            );
        });
    }
    if let Some(pair) = PAIRS.iter().find(|pair| settings.has_all(*pair)) {
        return Ok((Origin::of(pair.join(" and ")), None));
    }
    if let Some(path) = settings.get(RELATIVE_URI) {
        if !path.starts_with('/') || format!("http://localhost{path}").parse::<http::Uri>().is_err() {
            return Err(format!(
                "{}: write a path such as /v2/credentials",
                shown(RELATIVE_URI, path)
            ));
        }
        return Ok((Origin::of(RELATIVE_URI), None));
    }
    if let Some(address) = settings.get(FULL_URI) {
        let token = settings.get("AWS_CONTAINER_AUTHORIZATION_TOKEN");
        let source = keys::from_container(address, token)
            .map_err(|why| format!("{}: {why}", shown(FULL_URI, address)))?;
        return Ok((Origin::of(FULL_URI), Some(source)));
    }
    PAIRS.into_iter().try_for_each(|pair| settings.check_pair(pair))?;
    if settings.get(TOKEN).is_some() {
        return Err(format!(
            "{TOKEN} is set, but AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not: set all three or none"
        ));
    }
    let set = format!("set {} and {}, or AWS_PROFILE", KEYS[0], KEYS[1]);
    if settings.flag("AWS_EC2_METADATA_DISABLED")? {
        return Err(format!("there are no credentials: {set}"));
    }
    Ok((Origin::machine(set), None))
}
