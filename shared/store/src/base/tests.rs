//! Tests that need no store. `tests/integration/base_conformance.rs` tests what every store must do.

use super::*;
use imgcalc_shared::task::FailureClass;

#[test]
fn a_base_is_found_again_by_its_path_and_its_url_whatever_its_name_is() {
    let whole = tempfile::tempdir().unwrap();
    let root = whole.path().join("job #1");
    for name in [
        "plain",
        "a b?c=d#1",
        "100%",
        "50%20off",
        "~",
        "$HOME",
        "C:",
        "s3:",
        "a\\b",
        "Bücher",
        "写真",
        "\u{301}",
        "x\ny",
    ] {
        let path = root.join(name).join("base");
        let base = Base::open(path.to_str().unwrap()).unwrap();
        base.put("key", name.to_string()).unwrap();
        assert_eq!(
            std::fs::read(path.join("key")).unwrap(),
            name.as_bytes(),
            "{name:?}"
        );
        for text in [
            base.url().to_string(),
            format!("{}/", path.display()),
            format!("{}/x/..//base/.", path.parent().unwrap().display()),
        ] {
            let again = Base::open_existing(&text).unwrap();
            assert_eq!(
                (again.url(), &again.get("key").unwrap()[..]),
                (base.url(), name.as_bytes())
            );
            assert_eq!(again.list("").unwrap().len(), 1);
        }
    }
}

#[test]
fn a_parent_folder_is_that_of_a_links_target() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    std::fs::create_dir_all(path("disk/data")).unwrap();
    std::os::unix::fs::symlink("disk/data", path("link")).unwrap();
    let base = Base::open(&path("link/../base").display().to_string()).unwrap();
    assert!(path("disk/base").is_dir() && !path("base").exists());
    assert_eq!(base.url(), format!("file://{}", path("disk/base").display()));
    let linked = Base::open(&path("link").display().to_string()).unwrap();
    assert_eq!(linked.url(), format!("file://{}", path("link").display()));
}

#[test]
fn a_url_with_an_unencoded_percent_sign_is_refused_with_the_right_one() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("50%20off")).unwrap();
    let start = folder.path().display();
    let error = Base::open(&format!("file://{start}/50%20off/base")).unwrap_err();
    let right = format!("file://{start}/50%2520off/base");
    assert!(error.message.ends_with(&right), "{error}");
    assert!(!folder.path().join("50 off").exists());
    Base::open(&right).unwrap();
    assert!(folder.path().join("50%20off/base").is_dir());
    // Once both exist, the URL is taken at face value.
    Base::open(&format!("{start}/50 off/base")).unwrap();
    Base::open(&format!("file://{start}/50%20off/base")).unwrap();
}

#[test]
fn a_url_with_credentials_is_refused_without_repeating_them() {
    for url in [
        "s3://key:hush@place/prefix",
        "s3://bucket/prefix?secret=hush",
        "s3://place/a#hush",
        "http://user:hush@host/x?y=hush",
        "s3://key:hush@",
    ] {
        let failure = Base::open(url).unwrap_err();
        assert_eq!(failure.class, FailureClass::Storage);
        assert!(!failure.message.contains("hush"), "{failure}");
    }
}

#[test]
fn a_full_disk_is_reported_as_such() {
    let base = Base::open("memory://").unwrap();
    let source = std::io::Error::from_raw_os_error(28);
    let error = StoreError::Generic {
        store: "disk",
        source: Box::new(source),
    };
    let failure = base.failed("write", "columns/x", error);
    assert_eq!(failure.class, FailureClass::Storage);
    assert!(
        failure
            .message
            .starts_with("the base memory:// is full: columns/x"),
        "{failure}"
    );
}

/// Opens an S3 base with valid settings, except for these changes.
fn open(url: &str, changes: &[(&str, &str)]) -> Result<Base, String> {
    let valid = [
        ("AWS_ENDPOINT", "https://store:9000"),
        ("AWS_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "hush"),
    ];
    let settings = valid.iter().chain(changes);
    let settings: Vec<_> = settings
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect();
    Base::open_with(url, &settings, Limits::default()).map_err(|failure| failure.message)
}

#[test]
fn an_s3_base_opens_without_a_connection_and_in_async_code() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let base = open("s3://place/some/prefix/", &[]).unwrap();
        assert_eq!(base.url(), "s3://place/some/prefix");
    });
}

#[test]
fn invalid_settings_of_a_store_are_refused_with_the_remedy() {
    for (name, value, says) in [
        (
            "AWS_ENDPOINT",
            "127.0.0.1:9",
            "write https:// or http:// in front",
        ),
        (
            "AWS_ENDPOINT",
            "localhost:9000",
            "write https:// or http:// in front",
        ),
        ("AWS_ENDPOINT", "minio", "write https:// or http:// in front"),
        ("AWS_ENDPOINT", "s3://place", "starts with https:// or http://"),
        ("AWS_ENDPOINT", "http://store:9000", "AWS_ALLOW_HTTP=true"),
        ("AWS_ENDPOINT", "https://store:9000 ", "remove the space"),
        ("AWS_ENDPOINT", "https://store\n", "line break"),
        ("AWS_ENDPOINT", "\"https://store\"", "remove the quotes"),
        ("AWS_ENDPOINT", "https://", "not a valid address"),
        ("AWS_ENDPOINT", "https://store:port", "not a valid address"),
        ("AWS_ENDPOINT", "https://a{b}", "not a valid address"),
        ("AWS_ENDPOINT", "https://a b", "not a valid address"),
        ("AWS_ENDPOINT", "https://störe", "ASCII"),
        (
            "AWS_ENDPOINT",
            "https://key:hush@store",
            "credentials do not belong there",
        ),
        (
            "AWS_ENDPOINT",
            "key:hush@store",
            "write https:// or http:// in front",
        ),
        ("AWS_ENDPOINT", "https://store/?x=1", "before the `?`"),
        ("AWS_ENDPOINT_URL", "store", "write https:// or http:// in front"),
        (
            "AWS_ENDPOINT_URL_S3",
            "store",
            "write https:// or http:// in front",
        ),
        ("AWS_REGION", "us-east-1\n", "line break"),
        ("AWS_REGION", "us east", "eu-central-1"),
        ("AWS_REGION", "'us-east-1'", "remove the quotes"),
        ("AWS_ACCESS_KEY_ID", "hush\r\n", "line break"),
        ("AWS_ACCESS_KEY_ID", "", "AWS_SECRET_ACCESS_KEY is set"),
        ("AWS_SECRET_ACCESS_KEY", "", "set both"),
        ("AWS_SECRET_ACCESS_KEY", "hush ", "remove the space"),
        ("AWS_SECRET_ACCESS_KEY", "hu\u{1}sh", "ASCII"),
        ("AWS_SESSION_TOKEN", "hush\thush", "ASCII"),
        ("AWS_ALLOW_HTTP", "maybe", "true or false"),
        ("AWS_SKIP_SIGNATURE", "maybe", "true or false"),
        ("AWS_CONNECT_TIMEOUT", "soon", "invalid"),
        ("AWS_CONDITIONAL_PUT", "always", "invalid"),
        ("AWS_METADATA_ENDPOINT", "169.254.169.254", "in front"),
        ("AWS_CA_BUNDLE", "/no/such/file", "No such file"),
        ("AWS_PROXY_URL", "socks5://proxy", "https:// or http://"),
        ("AWS_PROXY_URL", "http://", "not a valid address"),
        ("HTTPS_PROXY", "socks5://proxy:1080", "http://HOST:PORT"),
        ("all_proxy", "http://proxy ", "http://HOST:PORT"),
    ] {
        let error = open("s3://place/x", &[(name, value)]).unwrap_err();
        assert!(
            error.contains(name) && error.contains(says),
            "{name}={value:?}: {error}"
        );
        assert!(!error.contains("hush"), "{error}");
    }
    for url in [
        "s3://localhost:9000/place",
        "s3://a%20b/x",
        "s3:///x",
        "s3://[::1]/x",
    ] {
        open(url, &[]).unwrap_err();
    }
}

#[test]
fn empty_settings_count_as_unset() {
    let names = [
        "AWS_ENDPOINT",
        "AWS_SESSION_TOKEN",
        "AWS_PROFILE",
        "AWS_ALLOW_HTTP",
        "HTTPS_PROXY",
    ];
    open("s3://place/x", &names.map(|name| (name, ""))).unwrap();
    open("s3://place/x", &[("AWS_REGION", "")]).unwrap();
    let error = open("s3://place/x", &[("AWS_ENDPOINT", ""), ("AWS_REGION", " ")]).unwrap_err();
    assert!(error.contains("AWS_REGION is not set"), "{error}");
    // A proxy that is not used may be invalid.
    open(
        "s3://place/x",
        &[("HTTPS_PROXY", "ftp://proxy"), ("no_proxy", "store")],
    )
    .unwrap();
}

#[test]
fn credentials_come_from_the_keys_a_profile_or_a_service() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("credentials");
    let profiles = "[default]\naws_access_key_id = a\n[prod]\naws_access_key_id = a\naws_secret_access_key = hush\n\
                    region = eu-west-1\n[sso]\nsso_session = x\nservices = own\n";
    std::fs::write(&file, profiles).unwrap();
    let file = file.to_str().unwrap();
    let without = [
        "AWS_ACCESS_KEY_ID",
        "AWS_SECRET_ACCESS_KEY",
        "AWS_ENDPOINT",
        "AWS_REGION",
    ];
    let without = without.map(|name| (name, ""));
    let open = |more: &[(&str, &str)]| open("s3://place/x", &[&without[..], more].concat());
    let region = ("AWS_REGION", "us-east-1");
    let files = ("AWS_SHARED_CREDENTIALS_FILE", file);
    let path = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
    open(&[region]).unwrap();
    open(&[files, ("AWS_PROFILE", "prod")]).unwrap();
    open(&[region, (path, "/v2/a")]).unwrap();
    open(&[
        region,
        ("AWS_ROLE_ARN", "arn"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", file),
    ])
    .unwrap();
    for (more, says) in [
        (&[files, ("AWS_PROFILE", "pord")], "default, prod, sso"),
        (&[files, ("AWS_PROFILE", "sso")], "no section [services own]"),
        (
            &[
                region,
                ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://other.invalid/keys"),
            ],
            "need https://",
        ),
        (&[files, region], "AWS_SECRET_ACCESS_KEY is not"),
        (&[region, ("AWS_PROFILE", "prod")], "AWS_PROFILE is \"prod\""),
        (
            &[region, ("AWS_ROLE_ARN", "arn")],
            "AWS_WEB_IDENTITY_TOKEN_FILE is not",
        ),
        (
            &[region, ("AWS_SESSION_TOKEN", "hush")],
            "AWS_SESSION_TOKEN is set",
        ),
        (
            &[region, ("AWS_EC2_METADATA_DISABLED", "true")],
            "there are no credentials",
        ),
        (&[region, (path, "v2")], "write a path"),
    ] {
        let error = open(more).unwrap_err();
        assert!(
            error.contains(says) && !error.contains("hush"),
            "{more:?}: {error}"
        );
    }
}
