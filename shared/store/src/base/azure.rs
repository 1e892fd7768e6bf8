//! Opens Azure Blob Storage.

use super::credentials::{Credentials, Origin, library};
use super::remote::{Connection, Target, rejected};
use super::settings::{Settings, shown, trimmed};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};

const ACCOUNT: &str = "AZURE_STORAGE_ACCOUNT_NAME";
const KEY: &str = "AZURE_STORAGE_ACCOUNT_KEY";
const SAS: &str = "AZURE_STORAGE_SAS_TOKEN";
/// Not `AZURE_ENDPOINT`, which often holds the address of another service.
const ENDPOINT: &str = "AZURE_STORAGE_ENDPOINT";
const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";
const SKIP_SIGNATURE: &str = "AZURE_SKIP_SIGNATURE";
const USE_CLI: &str = "AZURE_USE_AZURE_CLI";
const METADATA: &str = "AZURE_MSI_ENDPOINT";
/// Where App Service and Container Apps serve the tokens of a managed identity.
pub(super) const IDENTITY_ENDPOINT: &str = "IDENTITY_ENDPOINT";

/// The names that Azure's own tools use, and those of object_store.
const ALIASES: [(&str, &str); 3] = [
    ("AZURE_STORAGE_ACCOUNT", ACCOUNT),
    ("AZURE_STORAGE_KEY", KEY),
    (IDENTITY_ENDPOINT, METADATA),
];

pub(super) fn open(target: &Target, mut settings: Settings) -> Result<Connection, String> {
    for (alias, name) in ALIASES {
        if let (Some(value), None) = (settings.get(alias).map(String::from), settings.get(name)) {
            settings
                .add(name, &value)
                .map_err(|error| error.replace(name, alias))?;
        }
    }
    add_connection_string(&mut settings).map_err(|error| format!("in {CONNECTION_STRING}, {error}"))?;
    settings.check::<AzureConfigKey>(&[METADATA, "AZURE_AUTHORITY_HOST"])?;
    if settings.flag("AZURE_STORAGE_USE_EMULATOR")? {
        return Err(format!(
            "AZURE_STORAGE_USE_EMULATOR is not supported: set {CONNECTION_STRING} to that of the emulator"
        ));
    }
    let account = account(&settings)?;
    let address = settings.endpoint(&[ENDPOINT])?;
    let address = address
        .as_ref()
        .map_or(format!("https://{account}.blob.core.windows.net"), trimmed);
    let plain = MicrosoftAzureBuilder::new()
        .with_account(account)
        .with_container_name(target.place)
        .with_endpoint(address.clone());
    let known = || {
        let known = settings.known::<AzureConfigKey>();
        known.filter(|(key, _, _)| !matches!(key, AzureConfigKey::Endpoint | AzureConfigKey::ContainerName))
    };
    let wrong = |error| {
        let fails = |key, value| plain.clone().with_config(key, value).build().is_err();
        rejected(
            known().find_map(|(key, name, value)| fails(key, value).then_some(name)),
            error,
        )
    };
    let mut builder = plain.clone().with_client_options(target.client(&settings)?);
    for (key, _, value) in known() {
        builder = builder.with_config(key, value);
    }
    let origin = origin(&settings)?;
    let impatient = builder.clone().with_retry(target.limits.retry_of_credentials());
    let source = library(move || Ok(impatient.clone().build()?.credentials().clone())).map_err(wrong)?;
    let contact = target.contact(&settings, (ENDPOINT, address), &origin)?;
    let credentials = Credentials::new(source, origin);
    let builder = builder
        .with_credentials(credentials.clone())
        .with_http_connector(contact);
    let store = builder.with_retry(target.limits.retry()).build().map_err(wrong)?;
    Ok(Connection::new(store, credentials))
}

/// Adds the fields of a connection string that no variable gives.
fn add_connection_string(settings: &mut Settings) -> Result<(), String> {
    let Some(text) = settings.get(CONNECTION_STRING).map(String::from) else {
        return Ok(());
    };
    let field = |wanted: &str| {
        let mut fields = text.split(';').filter_map(|field| field.trim().split_once('='));
        fields.find_map(|(name, value)| name.eq_ignore_ascii_case(wanted).then_some(value))
    };
    let in_other_cloud = field("AccountName").zip(field("EndpointSuffix"));
    let in_other_cloud = in_other_cloud.map(|(account, suffix)| format!("https://{account}.blob.{suffix}"));
    let endpoint = field("BlobEndpoint").or(in_other_cloud.as_deref());
    // A string with a shared access signature names the account only in its address.
    let in_address =
        endpoint.and_then(|endpoint| Some(endpoint.split_once("://")?.1.split_once(".blob.")?.0));
    let fields = [
        (ACCOUNT, field("AccountName").or(in_address)),
        (KEY, field("AccountKey")),
        (SAS, field("SharedAccessSignature")),
        (ENDPOINT, endpoint),
    ];
    if fields.iter().all(|(_, value)| value.is_none()) {
        return Err("there is neither AccountName nor BlobEndpoint".into());
    }
    for (name, value) in fields {
        if let (Some(value), None) = (value, settings.get(name)) {
            settings.add(name, value)?;
        }
    }
    Ok(())
}

fn account(settings: &Settings) -> Result<&str, String> {
    match settings.get(ACCOUNT) {
        None => Err(format!(
            "{ACCOUNT} is not set: set it to the storage account that has the container"
        )),
        // It becomes part of a host name.
        Some(account) if account.chars().all(|c| c.is_ascii_alphanumeric()) => Ok(account),
        Some(other) => Err(format!(
            "{}: write only the name of the account, which consists of letters and digits",
            shown(ACCOUNT, other.split([';', '?']).next().unwrap_or_default())
        )),
    }
}

/// Names the credentials that object_store chooses.
fn origin(settings: &Settings) -> Result<Origin, String> {
    use AzureConfigKey::{AccessKey, AuthorityId, ClientId, ClientSecret, FederatedTokenFile, SasKey, Token};
    let name = |wanted| {
        let mut known = settings.known::<AzureConfigKey>();
        known.find_map(|(key, name, _)| (key == wanted).then_some(name))
    };
    if settings.flag(SKIP_SIGNATURE)? {
        return Ok(Origin::of(SKIP_SIGNATURE));
    }
    if let Some(name) = name(Token).or(name(AccessKey)) {
        return Ok(Origin::of(name));
    }
    if let Some(proof) = name(FederatedTokenFile).or(name(ClientSecret)) {
        // Otherwise, object_store would silently use another identity.
        if name(ClientId).is_none() || name(AuthorityId).is_none() {
            return Err(format!(
                "{proof} is set: also set AZURE_CLIENT_ID and AZURE_TENANT_ID"
            ));
        }
        return Ok(Origin::of(format!(
            "AZURE_CLIENT_ID, AZURE_TENANT_ID and {proof}"
        )));
    }
    Ok(match name(SasKey) {
        Some(name) => Origin::of(name),
        None if settings.flag(USE_CLI)? => Origin {
            settings: Some("the `az` program".into()),
            advice: "run `az login`".into(),
        },
        None => Origin::machine(format!("run `az login` and set {USE_CLI}=true, or set {KEY}")),
    })
}
