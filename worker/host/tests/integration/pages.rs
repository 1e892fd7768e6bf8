//! Browsers may show answers only to pages from sites that the host allows.

use crate::support::{Host, package};
#[allow(dead_code, reason = "other tests use the rest")]
use std::io::{Read, Write};

#[test]
fn only_pages_of_allowed_sites_can_read_answers() {
    let allowed = "https://example.org";
    let host = Host::start(
        &[package("tiny", "1x1-b8-k2-q2", None)],
        &["--allow-origin", allowed],
    );
    let ask = |method: &str, origin: &str| {
        let mut stream = host.connect();
        let head = format!(
            "{method} /v2/models/tiny HTTP/1.1\r\nHost: a\r\nOrigin: {origin}\r\nConnection: close\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    };
    for method in ["GET", "OPTIONS"] {
        let answer = ask(method, allowed);
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        assert!(
            answer.contains("access-control-allow-origin: https://example.org\r\n"),
            "{answer}"
        );
        let answer = ask(method, "https://example.com");
        assert!(!answer.contains("access-control"), "{answer}");
    }
    assert!(ask("OPTIONS", allowed).contains("access-control-allow-headers: authorization, content-type,"));
}
