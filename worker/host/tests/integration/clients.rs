//! Clients that stall, vanish or lie do not harm others.

use crate::support::{Host, answer, eventually, image, infer, meanwhile, output, package, post};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Number of connections of each kind.
const EACH: usize = 40;
/// Maximum memory that all these connections may use in total, in KiB.
const MEMORY_MAX: u64 = 200 << 10;

#[test]
fn clients_that_stall_vanish_or_lie_harm_nobody_else() {
    let tokens = tempfile::NamedTempFile::new().unwrap();
    let token = "0123456789abcdef0123456789abcdef";
    std::fs::write(tokens.path(), token).unwrap();
    let known = format!("Authorization: Bearer {token}\r\n");
    let tiny = package("tiny", "1x1-b8-k9-q2", None);
    let format = tiny.format;
    let host = Host::start(&[tiny], &["--token-file", tokens.path().to_str().unwrap()]);
    let files: Vec<Vec<u8>> = (0..8).map(|seed| image(format, seed).1).collect();
    let files: Vec<&[u8]> = files.iter().map(Vec::as_slice).collect();
    let good = infer("tiny", &files, "", &known);
    let (status, expected) = host.ask(&good);
    assert_eq!(status, 200, "{expected}");
    let (files_before, memory_before) = host.usage();

    let other_client = || {
        let (status, answer) = host.ask(&good);
        assert_eq!(status, 200, "{answer}");
        assert_eq!(
            output(&answer, "probabilities"),
            output(&expected, "probabilities")
        );
        std::thread::sleep(Duration::from_millis(100));
    };
    meanwhile(other_client, || {
        let open = |bytes: &[u8]| {
            let mut stream = host.connect();
            stream.write_all(bytes).unwrap();
            stream
        };
        let declared = |length: u64, begin: &str| {
            let head = format!(
                "POST /v2/models/tiny/infer HTTP/1.1\r\nHost: a\r\n{known}Content-Length: {length}\r\n\r\n"
            );
            [head.as_bytes(), begin.as_bytes()].concat()
        };
        // These clients send nothing, part of their headers, part of their body, or the HTTP/2 preface.
        let stalling: Vec<Vec<u8>> = vec![
            vec![],
            good[..40].to_vec(),
            declared(1000, "{"),
            declared(200 << 20, "{"),
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        ];
        let mut stalled: Vec<TcpStream> = Vec::new();
        // A client that had to wait for the stalled ones would be answered only after the host has given up on some.
        // On a busy machine, the host may give up first anyway, so the test tries again.
        eventually("another client is answered while all of these stall", || {
            stalled = stalling
                .iter()
                .flat_map(|bytes| (0..EACH).map(|_| open(bytes)))
                .collect();
            // These clients vanish while their request body is arriving, or while their answer is being computed.
            for _ in 0..EACH {
                drop(open(&declared(1000, "{")));
                drop(open(&good));
            }
            lies(&host, &known);
            other_client();
            stalled.iter_mut().all(is_open)
        });
        for stream in &mut stalled {
            let (status, printed) = answer(stream);
            assert!([0, 408].contains(&status), "{status} {printed}");
        }
    });
    let (_, memory) = host.usage();
    assert!(
        memory < memory_before + MEMORY_MAX,
        "{memory} KiB, up from {memory_before}"
    );
    eventually("all connections are closed", || host.usage().0 <= files_before);
}

/// Whether the host has not closed this connection. What it has sent so far is discarded.
fn is_open(stream: &mut TcpStream) -> bool {
    stream.set_nonblocking(true).unwrap();
    let read = stream.read_to_end(&mut Vec::new());
    stream.set_nonblocking(false).unwrap();
    read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

/// Invalid requests are refused with a reason.
fn lies(host: &Host, known: &str) {
    let json = |inputs: &str| {
        post(
            "/v2/models/tiny/infer",
            known,
            format!(r#"{{"inputs": [{inputs}]}}"#).as_bytes(),
        )
    };
    let tensor = |name: &str, rest: &str| {
        format!(r#"{{"name": "{name}", "datatype": "BYTES", "shape": [1], {rest}}}"#)
    };
    let huge = format!(
        "POST /v2/models/tiny/infer HTTP/1.1\r\nHost: a\r\n{known}Content-Length: 99999999999\r\n\r\n"
    );
    let png = b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR\x7f\xff\xff\xff\x7f\xff\xff\xff\x08\x02\0\0\0\0\0\0\0";
    for (status, request) in [
        (401, infer("tiny", &[b"x"], "", "")),
        (401, post("/v2/models/ServerReady", "", b"")),
        (404, infer("other", &[b"x"], "", known)),
        (413, huge.into_bytes()),
        (400, infer("tiny", &[png], "", known)),
        (400, infer("tiny", &[&[0u8; 4][..]; 300], "", known)),
        (
            400,
            json(&tensor(
                "image",
                r#""parameters": {"binary_data_size": 99999999999}"#,
            )),
        ),
        (400, json(&tensor("image", r#""data": ["????"]"#))),
        (400, json(&tensor("other", r#""data": ["YQ=="]"#))),
        (
            400,
            json(&vec![tensor("image", r#""data": []"#); 10_000].join(",")),
        ),
        (400, json("7")),
    ] {
        let (found, printed) = host.ask(&request);
        let begin = String::from_utf8_lossy(&request[..request.len().min(300)]).into_owned();
        assert_eq!(found, status, "{printed}\n{begin}");
        assert!(
            printed["error"].as_str().is_some_and(|why| why.len() < 2000),
            "{printed}\n{begin}"
        );
    }
}
