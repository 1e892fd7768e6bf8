//! What the clients of the Open Inference Protocol may ask for.

use crate::support::{Host, image, package, post};
use flate2::Compression;
use flate2::read::GzEncoder;
use std::io::Read;
use std::process::Command;

#[test]
fn the_clients_of_triton_work_unchanged_or_are_told_what_is_not_supported() {
    let tiny = package("tiny", "1x1-b8-k9-q2", None);
    let format = tiny.format;
    let host = Host::start(&[tiny], &[]);
    let files = [0, 1].map(|seed| {
        let path = host.path(&format!("{seed}.ic"));
        std::fs::write(&path, image(format, seed).1).unwrap();
        path
    });
    let output = Command::new("python3")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["tests/triton_clients.py", &host.address.to_string()])
        .args(files)
        .env("PYTHONPATH", "../../.deps/python")
        .env("NO_PROXY", "127.0.0.1")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn bodies_that_cannot_be_unpacked_are_refused_with_the_cause() {
    let host = Host::start(&[package("tiny", "1x1-b8-k9-q2", None)], &[]);
    let mut mebibyte = Vec::new();
    GzEncoder::new(&vec![0; 1 << 20][..], Compression::fast())
        .read_to_end(&mut mebibyte)
        .unwrap();
    for (header, body, status, cause) in [
        (
            "Content-Encoding: gzip",
            &mebibyte.repeat(257)[..],
            413,
            "at most",
        ),
        ("Content-Encoding: gzip", &mebibyte[..100], 400, "not valid gzip"),
        ("Content-Encoding: br", b"x", 415, "\"br\""),
        (
            "Content-Type: multipart/form-data; boundary=a",
            b"--a\r\n",
            400,
            "--data-binary",
        ),
    ] {
        let (found, answer) = host.ask(&post("/v2/models/tiny/classify", &format!("{header}\r\n"), body));
        assert!(
            found == status && answer["error"].as_str().unwrap().contains(cause),
            "{header}: {found} {answer}"
        );
    }
}
