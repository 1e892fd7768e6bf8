//! What real stores answer, and emulators do not.

use crate::base_support::scripted::{Scripted, refusal};
use crate::base_support::{impatient, offline};
use imgcalc_data::Base;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

const OBJECT: &str = "ETag: \"1\"\nLast-Modified: Mon, 01 Jan 2024 00:00:00 GMT";

/// The server is also Azure's metadata service.
fn base(scheme: &str, answer: impl Fn(&str) -> String + Send + 'static) -> Base {
    let tokens = AtomicU32::new(0);
    let token = move || {
        format!(
            "200 OK\n\n{{\"access_token\": \"t{}\", \"expires_on\": \"4000000000\"}}",
            tokens.fetch_add(1, Relaxed)
        )
    };
    let store = Scripted::start(move |head| {
        if head.contains("/token") {
            token()
        } else {
            answer(head)
        }
    });
    let address = &*format!("http://{}", store.address);
    let settings = offline(&[
        ("GOOGLE_BEARER_TOKEN", "t"),
        ("GOOGLE_BASE_URL", address),
        ("AZURE_STORAGE_ACCOUNT_NAME", "a"),
        ("AZURE_STORAGE_ENDPOINT", address),
        ("AZURE_MSI_ENDPOINT", &format!("{address}/token")),
    ]);
    Base::open_with(&format!("{scheme}://place"), &settings, impatient()).unwrap()
}

#[test]
fn odd_objects_stop_nothing_or_are_explained() {
    let base = base("gs", |head| {
        if head.contains("list-type") {
            let objects = ["cat//x.png", "a&#39;s", "Icon&#xD;", "b", "c/../d"].map(|key| format!("<Contents><Key>{key}</Key><Size>1</Size><LastModified>2024-01-01T00:00:00Z</LastModified></Contents>"));
            format!(
                "200 OK\n\n<ListBucketResult>{}</ListBucketResult>",
                objects.concat()
            )
        } else if head.contains("page") {
            format!(
                "206 Partial Content\n{OBJECT}\nContent-Type: text/html\nContent-Range: bytes 0-5/6\n\n<html>"
            )
        } else {
            format!("200 OK\n{OBJECT}\n\nfile,label")
        }
    });
    assert_eq!(base.list("").unwrap(), [("a's".into(), 1), ("b".into(), 1)]);
    assert_eq!(base.get_range("page", 0..6).unwrap(), "<html>");
    let why = base.get_range("labels", 0..6).unwrap_err().message;
    assert!(why.contains("Content-Encoding: gzip"), "{why}");
}

#[test]
fn a_refused_token_is_replaced_before_it_expires() {
    let base = base("az", |head| {
        if head.contains("Bearer t0") {
            refusal("401 Unauthorized", "InvalidAuthenticationInfo", "")
        } else {
            format!("200 OK\n{OBJECT}\n\nabc")
        }
    });
    assert_eq!(base.size("a").unwrap(), 3);
}

#[test]
fn a_throttled_part_of_a_batch_is_tried_again() {
    static TRIES: AtomicU32 = AtomicU32::new(0);
    let base = base("az", |_| {
        let part = match TRIES.fetch_add(1, Relaxed) {
            0 => "503 Server Busy\r\n\r\n<Error><Code>ServerBusy</Code></Error>",
            _ => "202 Accepted\r\nx-ms-version: 1\r\n",
        };
        format!(
            "202 Accepted\nContent-Type: multipart/mixed; boundary=b\n\n--b\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\nHTTP/1.1 {part}\r\n--b--\r\n"
        )
    });
    base.delete("a").unwrap();
    assert_eq!(TRIES.load(Relaxed), 2);
}
