//! Credentials are found where each cloud's own tools put them, and are renewed for as long as a handle is in use.

use crate::base_support::http::field;
use crate::base_support::scripted::{Scripted, refusal};
use crate::base_support::{impatient, offline};
use imgcalc_data::{Base, Limits};
use imgcalc_store::base::PageRequest;
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tempfile::TempDir;

const OBJECT: &str = "200 OK\nETag: \"1\"\nLast-Modified: Tue, 01 Jan 2030 00:00:00 GMT\n\nhi";

/// A store of any cloud that accepts only credentials with a certain text, and a folder for settings and programs.
struct World {
    store: Scripted,
    accepted: Arc<Mutex<String>>,
    /// The head of every request.
    heads: Arc<Mutex<Vec<String>>>,
    folder: TempDir,
}

impl World {
    fn accepting(text: &str) -> World {
        let (accepted, heads) = (
            Arc::new(Mutex::new(text.to_string())),
            Arc::new(Mutex::new(Vec::new())),
        );
        let (wanted, seen) = (accepted.clone(), heads.clone());
        let store = Scripted::start(move |head| {
            seen.lock().unwrap().push(head.to_string());
            let given = field(head, "authorization").unwrap_or_default();
            if given.contains(&*wanted.lock().unwrap()) {
                OBJECT.into()
            } else {
                refusal("400 Bad Request", "ExpiredToken", "")
            }
        });
        let folder = tempfile::tempdir().unwrap();
        World {
            store,
            accepted,
            heads,
            folder,
        }
    }

    fn accept(&self, text: &str) {
        *self.accepted.lock().unwrap() = text.into();
    }

    fn last_head(&self) -> String {
        self.heads.lock().unwrap().last().unwrap().clone()
    }

    /// Writes a file that can also be run by its name. Returns its path.
    fn write(&self, name: &str, text: &str) -> String {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o700)).unwrap();
        path.display().to_string()
    }

    /// Makes the profile's program print `key-1` the first time, `key-2` the next, and so on.
    fn count_keys(&self, expiration: &str) {
        let script = format!(
            r#"echo >> "$0.runs"
            printf '{{"Version": 1, "AccessKeyId": "key-%d", "SecretAccessKey": "hush", "Expiration": "%s"}}' \
                "$(wc -l < "$0.runs")" "{expiration}""#
        );
        let program = self.write("keys", &script);
        self.write(
            "config",
            &format!("[default]\ncredential_process = sh {program}\n"),
        );
    }

    fn open(&self, scheme: &str, more: &[(&str, &str)]) -> Base {
        let (address, folder) = (
            format!("http://{}", self.store.address),
            self.folder.path().display(),
        );
        let (config, path) = (format!("{folder}/config"), format!("{folder}:/usr/bin:/bin"));
        let settings = [
            ("AWS_ENDPOINT", &*address),
            ("GOOGLE_BASE_URL", &address),
            ("AZURE_STORAGE_ENDPOINT", &address),
            ("AZURE_STORAGE_ACCOUNT", "account"),
            ("AWS_CONFIG_FILE", &config),
            ("PATH", &path),
        ];
        let limits = Limits {
            retries_max: 3,
            ..impatient()
        };
        Base::open_with(
            &format!("{scheme}://place/x"),
            &offline(&[&settings, more].concat()),
            limits,
        )
        .unwrap()
    }
}

#[track_caller]
fn expect_failure(base: &Base, parts: &[&str]) {
    let message = base.get("a").unwrap_err().message;
    assert!(
        parts.iter().all(|part| message.contains(part)) && !message.contains("hush"),
        "{message}"
    );
}

#[test]
fn a_program_is_run_again_before_its_keys_expire() {
    let world = World::accepting("key-");
    // In a time zone in which the same digits would be a day away.
    world.count_keys("$(date -u -d '23 hours 1 second' +%FT%T+23:00)");
    let base = world.open("s3", &[]);
    let renewed = (0..600).any(|_| {
        base.get("a").unwrap();
        std::thread::sleep(Duration::from_millis(100));
        world.last_head().contains("key-3/")
    });
    assert!(renewed, "{}", world.last_head());
}

#[test]
fn a_program_is_run_once_for_all_threads_and_again_after_a_refusal() {
    let world = World::accepting("key-1/");
    world.count_keys("2999-01-01T00:00:00+00:00");
    let base = world.open("s3", &[]);
    for key in ["key-1/", "key-2/"] {
        world.accept(key);
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| base.get("a").unwrap());
            }
        });
    }
    // This begins with a HEAD request, whose refusal has no reason.
    world.accept("key-3/");
    base.put_content("a", "hi").unwrap();
    world.accept("none of them");
    expect_failure(&base, &["ExpiredToken", "the profile \"default\""]);
}

#[test]
fn a_profile_is_read_again_after_a_refusal() {
    let world = World::accepting("old/");
    let write = |key: &str| {
        let profile = format!("[default]\n  aws_access_key_id = {key}\n  aws_secret_access_key = hush\n");
        world.write("config", &profile);
    };
    write("old");
    let base = world.open("s3", &[]);
    base.get("a").unwrap();
    world.accept("new/");
    expect_failure(&base, &["get new credentials for the profile"]);
    write("new");
    base.get("a").unwrap();
}

#[test]
fn roles_and_single_sign_on_go_through_the_aws_program() {
    let world = World::accepting("");
    let profiles = "[profile role]\nrole_arn = arn\naws_access_key_id = bare\naws_secret_access_key = hush\n\
                    [profile sso]\nlogin_session = work\n[profile ended]\nsso_session = work\n";
    world.write("config", profiles);
    let program = r#"#!/bin/sh
        [ "$1 $2 $3 $5 $6" = "configure export-credentials --profile --format process" ] || exit 2
        [ "$4" = ended ] && echo hush && echo "Token has expired" >&2 && exit 255
        echo '{"AccessKeyId": "of-'"$4"'", "SecretAccessKey": "hush", "SessionToken": "session"}'"#;
    world.write("aws", program);
    for profile in ["role", "sso"] {
        world.accept(&format!("of-{profile}/"));
        world.open("s3", &[("AWS_PROFILE", profile)]).get("a").unwrap();
        assert_eq!(field(&world.last_head(), "x-amz-security-token"), Some("session"));
    }
    let ended = world.open("s3", &[("AWS_PROFILE", "ended")]);
    expect_failure(&ended, &["Token has expired", "aws sso login --profile ended"]);
}

#[test]
fn a_bad_answer_of_a_program_is_reported_without_its_secrets() {
    let world = World::accepting("");
    let keys = r#""AccessKeyId": "key", "SecretAccessKey": "hush""#;
    for (command, says) in [
        ("echo '\"hush\"'".to_string(), "not JSON with AccessKeyId"),
        (
            format!(r#"echo '{{{keys}, "Expiration": "soon"}}'"#),
            "Expiration is not a time",
        ),
        (
            format!(r#"echo '{{{keys}, "SessionToken": "hüsh hush"}}'"#),
            "only ASCII",
        ),
        ("no-such-program --secret hush".into(), "not found"),
    ] {
        world.write("config", &format!("[default]\ncredential_process = {command}\n"));
        expect_failure(
            &world.open("s3", &[]),
            &["no credentials from the profile", says, "credential_process"],
        );
    }
    assert_eq!(world.store.requests(), 0);
}

#[test]
fn a_container_may_have_its_token_in_a_variable() {
    let world = World::accepting("of-container/");
    let service = Scripted::start(|head| match field(head, "authorization") {
        Some("hush") => r#"200 OK

            {"AccessKeyId": "of-container", "SecretAccessKey": "hush", "Token": "session"}"#
            .into(),
        _ => "401 Unauthorized".into(),
    });
    let address = format!("http://{}/keys", service.address);
    let uri = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*address);
    world
        .open("s3", &[uri, ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "hush")])
        .get("a")
        .unwrap();
    assert_eq!(field(&world.last_head(), "x-amz-security-token"), Some("session"));
    expect_failure(&world.open("s3", &[uri]), &[uri.0, "401"]);
}

#[test]
fn a_metadata_service_that_has_worked_may_be_down_for_a_while() {
    for (scheme, variable) in [("s3", "AWS_METADATA_ENDPOINT"), ("az", "AZURE_MSI_ENDPOINT")] {
        let world = World::accepting("key-1");
        let (key, failures) = (Arc::new(AtomicU32::new(1)), Arc::new(AtomicU32::new(0)));
        let (current, left) = (key.clone(), failures.clone());
        let service = Scripted::start(move |head| {
            if left.load(Relaxed) > 0 {
                left.fetch_sub(1, Relaxed);
                return "500 Internal Server Error".into();
            }
            // So close to their end that object_store asks again for every request.
            let end =
                (SystemTime::now().duration_since(UNIX_EPOCH).unwrap() + Duration::from_secs(60)).as_secs();
            let key = format!("key-{}", current.load(Relaxed));
            let answer = serde_json::json!({
                "AccessKeyId": key, "SecretAccessKey": "hush", "Token": "hush", "Expiration": "2000-01-01T00:00:00Z",
                "access_token": key, "expires_on": end.to_string(),
            });
            if head.contains("/api/token") || head.contains("security-credentials/ ") {
                return "200 OK\n\nname".into();
            }
            format!("200 OK\n\n{answer}")
        });
        let base = world.open(scheme, &[(variable, &format!("http://{}", service.address))]);
        base.get("a").unwrap();
        // The old credentials are still good.
        failures.store(u32::MAX, Relaxed);
        while failures.load(Relaxed) == u32::MAX {
            base.get("a").unwrap();
        }
        world.accept("key-2");
        key.store(2, Relaxed);
        expect_failure(
            &base,
            &[
                "cannot be renewed",
                "it was retried",
                "check this machine's metadata service",
            ],
        );
        // More failures than one request for credentials tolerates.
        failures.store(6, Relaxed);
        base.get("a").unwrap();
    }
}

#[test]
fn federated_google_credentials_go_through_the_gcloud_program() {
    let world = World::accepting("Bearer token-1");
    let file = world.write("federation.json", r#"{"type": "external_account"}"#);
    let program = r#"#!/bin/sh
        [ "$*" = "auth application-default print-access-token" ] && [ -f "$GOOGLE_APPLICATION_CREDENTIALS" ] || exit 2
        echo >> "$0.runs"; echo "token-$(wc -l < "$0.runs")""#;
    world.write("gcloud", program);
    let base = world.open("gs", &[("GOOGLE_APPLICATION_CREDENTIALS", &file)]);
    base.get("a").unwrap();
    world.accept("Bearer token-2");
    base.get("a").unwrap();
}

#[test]
fn the_bucket_goes_into_the_host_name_if_the_settings_say_so() {
    let world = World::accepting("");
    let keys = "aws_access_key_id = key\naws_secret_access_key = hush\n";
    let profiles = format!(
        "[default]\n{keys}endpoint_url = http://all.invalid\n\
         [profile virtual]\n{keys}endpoint_url = http://all.invalid\nservices = own\ns3 =\n  addressing_style = virtual\n\
         [services own]\nsts =\n  endpoint_url = http://sts.invalid\ns3 =\n  endpoint_url = http://s3.invalid\n"
    );
    world.write("config", &profiles);
    // As a proxy, the store gets the requests for all hosts.
    let proxy = format!("http://{}", world.store.address);
    let through_proxy = [
        ("AWS_PROXY_URL", &*proxy),
        ("AWS_PROXY_EXCLUDES", ""),
        ("AWS_ENDPOINT", ""),
    ];
    let is_virtual = ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true");
    for (more, address) in [
        (vec![], "all.invalid/place"),
        (vec![("AWS_PROFILE", "virtual")], "place.s3.invalid"),
        (vec![is_virtual], "place.all.invalid"),
        (
            vec![is_virtual, ("AWS_ENDPOINT", "http://place.own.invalid")],
            "place.own.invalid",
        ),
        (
            vec![is_virtual, ("AWS_ENDPOINT", "http://127.0.0.1:1")],
            "127.0.0.1:1/place",
        ),
    ] {
        world
            .open("s3", &[&through_proxy[..], &more].concat())
            .get("a")
            .unwrap();
        let head = world.last_head();
        assert!(
            head.starts_with(&format!("GET http://{address}/x/a ")),
            "{more:?}: {head}"
        );
    }
}

#[test]
fn a_directory_bucket_is_known_by_its_name() {
    let keys = [
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "hush"),
        ("AWS_REGION", "us-west-2"),
    ];
    let open = |bucket: &str, more: &[(&str, &str)]| {
        let settings = offline(&[&keys[..], more].concat());
        Base::open_with(&format!("s3://{bucket}/x"), &settings, impatient()).unwrap()
    };
    // Opening sends nothing, and only the library's own settings show where requests would go.
    for (bucket, host) in [
        ("a--usw2-az1--x-s3", "a--usw2-az1--x-s3.s3express-usw2-az1"),
        ("a--usw2-az1--xa-s3", "a--usw2-az1--xa-s3.s3express-usw2-az1"),
        ("a-x-s3", "s3"),
    ] {
        let expected = format!("bucket_endpoint: \"https://{host}.us-west-2.");
        assert!(format!("{:?}", open(bucket, &[])).contains(&expected), "{bucket}");
    }

    let store = Scripted::start(|head| {
        if !head.contains("prefix=x%2Fphotos%2F ") && !head.contains("prefix=x%2Fphotos%2F&")
            || head.contains("start-after")
        {
            return refusal("400 Bad Request", "InvalidRequest", "");
        }
        let objects = ["b.jpg", "a.jpg"].map(|name| {
            format!("<Contents><Key>x/photos/{name}</Key><Size>1</Size><LastModified>2030-01-01T00:00:00Z</LastModified></Contents>")
        });
        format!(
            "200 OK\n\n<ListBucketResult>{}</ListBucketResult>",
            objects.concat()
        )
    });
    let address = format!("http://{}", store.address);
    let base = open("a--usw2-az1--x-s3", &[("AWS_ENDPOINT", &address)]);
    for (prefix, expected) in [
        ("photos/", &["photos/b.jpg", "photos/a.jpg"][..]),
        ("photos/a.jpg", &["photos/a.jpg"]),
    ] {
        let request = PageRequest {
            prefix,
            after: Some("photos/0"),
            ..PageRequest::default()
        };
        let objects = base.list_page(request).unwrap().objects;
        assert_eq!(
            Vec::from_iter(objects.iter().map(|(key, _)| key.as_str())),
            expected
        );
    }
}

#[test]
fn the_hidden_folders_of_a_directory_bucket_are_found_without_listing_its_objects() {
    let store = Scripted::start(|head| {
        if !head.contains("delimiter=%2F") || head.contains("prefix=x%2F.") {
            return refusal("400 Bad Request", "InvalidRequest", "");
        }
        let folders = [".a.csv.imgcalc", "photos"]
            .map(|name| format!("<CommonPrefixes><Prefix>x/{name}/</Prefix></CommonPrefixes>"));
        format!(
            "200 OK\n\n<ListBucketResult>{}</ListBucketResult>",
            folders.concat()
        )
    });
    let settings = offline(&[
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "hush"),
        ("AWS_REGION", "us-west-2"),
        ("AWS_ENDPOINT", &format!("http://{}", store.address)),
    ]);
    let base = Base::open_with("s3://a--usw2-az1--x-s3/x", &settings, impatient()).unwrap();
    assert_eq!(
        Vec::from_iter(base.list_hidden_folders().unwrap()),
        [".a.csv.imgcalc"]
    );
}
