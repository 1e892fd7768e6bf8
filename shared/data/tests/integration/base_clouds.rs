//! Wrong settings for Google Cloud Storage and Azure Blob Storage, and the refusals of these stores.

use crate::base_support::scripted::{Scripted, refusal};
use crate::base_support::{impatient, offline};
use imgcalc_data::Base;

const ACCOUNT: (&str, &str) = ("AZURE_STORAGE_ACCOUNT_NAME", "account");
const CONNECTION: &str = "AZURE_STORAGE_CONNECTION_STRING";
const FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const TOKEN: (&str, &str) = ("GOOGLE_BEARER_TOKEN", "hush");

type Settings<'a> = &'a [(&'a str, &'a str)];

#[test]
fn invalid_settings_are_refused_with_the_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        std::fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name).display().to_string()
    };
    let key =
        r#"{"type": "service_account", "private_key": "hush", "private_key_id": "1", "client_email": "a"}"#;
    let (not_json, bad_key) = (file("text", "hush"), file("key.json", key));
    let cases: [(&str, Settings, &str); 17] = [
        ("gs", &[(FILE, key)], "must name a file"),
        ("gs", &[(FILE, &not_json)], "not JSON"),
        ("gs", &[(FILE, &bad_key)], "key.json holds no usable credentials"),
        (
            "gs",
            &[("GOOGLE_SERVICE_ACCOUNT_KEY", "\"hush\"")],
            "no usable credentials",
        ),
        ("gs", &[(TOKEN.0, "hush\n")], "line break"),
        ("gs", &[TOKEN, ("GOOGLE_BASE_URL", "store")], "in front of it"),
        (
            "gs",
            &[TOKEN, ("GOOGLE_TIMEOUT", "soon")],
            "GOOGLE_TIMEOUT is invalid",
        ),
        ("az", &[], "AZURE_STORAGE_ACCOUNT_NAME is not set"),
        ("az", &[(ACCOUNT.0, "a.blob.core.windows.net")], "only the name"),
        (
            "az",
            &[(ACCOUNT.0, "AccountName=a;AccountKey=hush")],
            "only the name",
        ),
        (
            "az",
            &[ACCOUNT, ("AZURE_STORAGE_KEY", "hush ")],
            "AZURE_STORAGE_KEY is invalid",
        ),
        (
            "az",
            &[ACCOUNT, ("AZURE_STORAGE_ACCOUNT_KEY", "hush!")],
            "AZURE_STORAGE_ACCOUNT_KEY is invalid",
        ),
        (
            "az",
            &[ACCOUNT, ("AZURE_CLIENT_SECRET", "hush")],
            "also set AZURE_CLIENT_ID",
        ),
        (
            "az",
            &[ACCOUNT, ("AZURE_STORAGE_ENDPOINT", "https://a/?sig=hush")],
            "before the `?`",
        ),
        (
            "az",
            &[ACCOUNT, ("AZURE_STORAGE_USE_EMULATOR", "true")],
            CONNECTION,
        ),
        (
            "az",
            &[(CONNECTION, "hush")],
            "neither AccountName nor BlobEndpoint",
        ),
        (
            "az",
            &[
                (CONNECTION, "AccountName=a;BlobEndpoint=http://b"),
                ("AZURE_ALLOW_HTTP", ""),
            ],
            "AZURE_ALLOW_HTTP=true",
        ),
    ];
    for (scheme, settings, says) in cases {
        let opened = Base::open_with(&format!("{scheme}://place/x"), &offline(settings), impatient());
        let message = opened.unwrap_err().message;
        assert!(
            message.contains(says) && !message.contains("hush"),
            "{settings:?}: {message}"
        );
    }
}

#[test]
fn refusals_name_the_settings_of_their_own_cloud() {
    for (scheme, status, code, says) in [
        (
            "gs",
            "404 Not Found",
            "NoSuchBucket",
            "no such bucket; check the URL and GOOGLE_BASE_URL",
        ),
        ("gs", "403 Forbidden", "AccessDenied", "roles/storage.objectUser"),
        (
            "gs",
            "401 Unauthorized",
            "AuthenticationRequired",
            "new credentials for GOOGLE_BEARER_TOKEN",
        ),
        ("gs", "503 Service Unavailable", "", "check GOOGLE_BASE_URL"),
        ("az", "404 Not Found", "ContainerNotFound", "no such container"),
        (
            "az",
            "403 Forbidden",
            "AuthorizationPermissionMismatch",
            "Storage Blob Data Contributor",
        ),
        (
            "az",
            "403 Forbidden",
            "AuthenticationFailed",
            "check AZURE_STORAGE_SAS_TOKEN",
        ),
        ("az", "409 Conflict", "BlobArchived", "409 Conflict, BlobArchived"),
        (
            "az",
            "503 Service Unavailable",
            "ServerBusy",
            "check AZURE_STORAGE_ENDPOINT",
        ),
    ] {
        let store = Scripted::start(move |_| refusal(status, code, ""));
        let address = format!("http://{}", store.address);
        let connection = format!("BlobEndpoint={address};SharedAccessSignature=sv=1&sig=hush");
        let settings = offline(&[
            TOKEN,
            ("GOOGLE_BASE_URL", &address),
            ACCOUNT,
            (CONNECTION, &connection),
        ]);
        let base = Base::open_with(&format!("{scheme}://place/x"), &settings, impatient()).unwrap();
        for failure in [base.get("a").unwrap_err(), base.put("a", "x").unwrap_err()] {
            let message = failure.message;
            assert!(
                message.contains(says) && !message.contains("hush") && !message.contains("AWS"),
                "{message}"
            );
        }
    }
}
