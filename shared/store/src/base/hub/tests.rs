use super::*;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::thread::JoinHandle;

/// Gives these responses in turn, and then returns the requests. Each has a status with headers, and a body.
fn server(responses: &[(&str, &str)]) -> (String, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let responses = Vec::from_iter(responses.iter().map(|(head, body)| {
        let length = body.len();
        format!("HTTP/1.1 {head}\nconnection: close\ncontent-length: {length}\n\n{body}")
            .replace('\n', "\r\n")
    }));
    let answer = move |response: String| {
        let (stream, _) = listener.accept().unwrap();
        let mut request = String::new();
        let mut lines = BufReader::new(&stream);
        while lines.read_line(&mut request).unwrap() > 2 {}
        (&stream).write_all(response.as_bytes()).unwrap();
        request
    };
    let requests = std::thread::spawn(move || responses.into_iter().map(answer).collect());
    (address, requests)
}

fn hub(endpoint: String, cache: &Path) -> Hub {
    Hub {
        endpoint,
        cache: Some(cache.into()),
        token: "secret".into(),
        is_offline: false,
    }
}

fn text(hub: &Hub, model: &str, file: &str) -> Option<String> {
    let bytes = hub.download(model, file, 100).unwrap()?;
    Some(String::from_utf8(bytes).unwrap())
}

#[test]
fn a_download_is_stored_as_the_hubs_library_does_and_is_not_repeated() {
    let (storage, at_storage) = server(&[("200 OK\netag: \"other\"", "weights")]);
    let redirect =
        format!("302 Found\nx-repo-commit: c0ffee\nx-linked-etag: \"5a5\"\nlocation: {storage}/blob");
    let (endpoint, at_hub) = server(&[
        ("307 Moved\nlocation: /new/name/resolve/main/onnx/model.bin", ""),
        (&redirect, ""),
        ("404 Not Found\nx-repo-commit: c0ffee", ""),
    ]);
    let cache = tempfile::tempdir().unwrap();
    let hub = hub(endpoint, cache.path());
    assert_eq!(text(&hub, "a/b", "onnx/model.bin").unwrap(), "weights");
    assert_eq!(text(&hub, "a/b", "config.json"), None);
    let has_token = |request: &String| request.contains("Bearer secret");
    assert!(at_hub.join().unwrap().iter().all(has_token));
    assert!(!at_storage.join().unwrap().iter().any(has_token));

    let folder = cache.path().join("models--a--b");
    assert_eq!(std::fs::read(folder.join("refs/main")).unwrap(), b"c0ffee");
    let link = std::fs::read_link(folder.join("snapshots/c0ffee/onnx/model.bin")).unwrap();
    assert_eq!(link, Path::new("../../../blobs/5a5"));
    assert!(folder.join(".no_exist/c0ffee/config.json").is_file());

    // Both servers have ended.
    assert_eq!(text(&hub, "a/b", "onnx/model.bin").unwrap(), "weights");
    assert_eq!(text(&hub, "a/b@c0ffee", "onnx/model.bin").unwrap(), "weights");
    assert_eq!(text(&hub, "a/b", "config.json"), None);
    let offline = Hub {
        is_offline: true,
        ..hub
    };
    assert_eq!(text(&offline, "a/b", "onnx/model.bin").unwrap(), "weights");
    let refusal = offline.download("a/other", "config.json", 100).unwrap_err();
    assert!(refusal.to_string().contains("hf download a/other"), "{refusal}");
}

#[test]
fn a_mirror_may_state_the_version_only_for_a_head_request() {
    let (endpoint, requests) = server(&[
        ("200 OK", "weights"),
        ("200 OK\nx-repo-commit: c0ffee\netag: W/\"5a5\"", ""),
    ]);
    let cache = tempfile::tempdir().unwrap();
    assert_eq!(
        text(&hub(endpoint, cache.path()), "a/b", "model.bin").unwrap(),
        "weights"
    );
    assert!(requests.join().unwrap()[1].starts_with("HEAD /a/b/resolve/main/model.bin "));
    assert_eq!(
        std::fs::read(cache.path().join("models--a--b/blobs/5a5")).unwrap(),
        b"weights"
    );
}

#[test]
fn a_download_succeeds_even_if_it_cannot_be_stored() {
    let (endpoint, _) = server(&[
        ("200 OK\nx-repo-commit: ../../../out\netag: 1", "first"),
        ("200 OK\nx-repo-commit: ../../../out\netag: 1", ""),
        ("200 OK\nx-repo-commit: c0ffee\netag: 1", "second"),
    ]);
    let folder = tempfile::tempdir().unwrap();
    let cache = folder.path().join("hub");
    let hub = hub(endpoint, &cache);
    assert_eq!(text(&hub, "a/b", "config.json").unwrap(), "first");
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    std::fs::write(&cache, "no folder").unwrap();
    assert_eq!(text(&hub, "a/b", "config.json").unwrap(), "second");
}

#[test]
fn an_expired_token_blocks_only_the_models_that_need_one() {
    let refusal = ("401 Unauthorized", "");
    let weights = ("200 OK\nx-repo-commit: c0ffee\netag: 1", "weights");
    let (endpoint, requests) = server(&[refusal, weights, refusal, refusal]);
    let cache = tempfile::tempdir().unwrap();
    let hub = hub(endpoint, cache.path());
    assert_eq!(text(&hub, "a/public", "model.bin").unwrap(), "weights");
    let why = format!("{:#}", hub.download("a/private", "model.bin", 100).unwrap_err());
    assert!(
        why.contains("may have expired") && !why.contains("secret"),
        "{why}"
    );
    let requests = requests.join().unwrap();
    let with_token = Vec::from_iter(requests.iter().map(|request| request.contains("Bearer")));
    assert_eq!(with_token, [true, false, true, false]);
}

#[test]
fn the_pause_comes_from_the_hubs_own_header_first() {
    for (headers, seconds) in [
        (
            &[("ratelimit", r#""resolvers";r=0;t=55"#), ("retry-after", "9")][..],
            Some(56),
        ),
        (&[("retry-after", "9")], Some(10)),
        (&[("retry-after", "99999")], Some(WAIT_SECONDS_MAX)),
        (&[("retry-after", "soon")], None),
    ] {
        let map = headers
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        assert_eq!(pause(&map.collect()), seconds.map(Duration::from_secs));
    }
}

#[test]
fn names_of_models_have_an_owner() {
    for name in ["timm/resnet18.a1_in1k", "microsoft/resnet-50", "a/b@refs/pr/1"] {
        assert!(is_model(name), "{name}");
    }
    for path in [
        "resnet18", "/a/b", "./b", "../b", "a/b/c", "a/", "a/b c", "~/b", "a/b@", "a/b@../c",
    ] {
        assert!(!is_model(path), "{path}");
    }
}

#[test]
fn a_silent_server_is_asked_only_once() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let cache = tempfile::tempdir().unwrap();
    let hub = hub(format!("http://{}", listener.local_addr().unwrap()), cache.path());
    let error = hub.download("a/b", "c", 100).unwrap_err();
    assert!(format!("{error:#}").contains(SILENT), "{error:#}");
    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.incoming().take_while(Result::is_ok).count(), 1);
}
