//! The subset of HTTP that the proxy needs. Each connection carries one request, so a response ends when the
//! connection closes.

use std::io::{self, Read, Write};
use std::net::TcpStream;

const HEAD_BYTES_MAX: usize = 64 << 10;

/// Reads the head and the body of a request. `None` if the client closes the connection without sending one.
pub fn request(client: &mut TcpStream) -> io::Result<Option<(String, Vec<u8>)>> {
    let mut bytes = Vec::new();
    let mut chunk = [0; 16 << 10];
    let end = loop {
        if let Some(end) = body_start(&bytes) {
            break end;
        }
        let read = client.read(&mut chunk)?;
        if read == 0 || bytes.len() > HEAD_BYTES_MAX {
            return Ok(None);
        }
        bytes.extend_from_slice(&chunk[..read]);
    };
    let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
    let length = field(&head, "content-length").and_then(|text| text.parse().ok());
    let mut body = bytes.split_off(end);
    let received = body.len();
    body.resize(length.unwrap_or(received).max(received), 0);
    client.read_exact(&mut body[received..])?;
    Ok(Some((head, body)))
}

/// Offset of the body in a message, if the head is complete.
pub fn body_start(message: &[u8]) -> Option<usize> {
    let head = message.windows(4).position(|four| four == b"\r\n\r\n");
    head.map(|end| end + 4)
}

/// The value of a header field.
pub fn field<'a>(head: &'a str, wanted: &str) -> Option<&'a str> {
    head.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case(wanted).then(|| value.trim())
    })
}

/// The head, changed so that the store closes the connection after responding.
pub fn closing(head: &str) -> String {
    let lines = head.trim_end().split("\r\n");
    let kept = lines.filter(|line| !line.to_ascii_lowercase().starts_with("connection:"));
    let mut text: String = kept.flat_map(|line| [line, "\r\n"]).collect();
    text.push_str("Connection: close\r\n\r\n");
    text
}

/// Forwards a response as it arrives, and counts the bytes of its body.
pub fn hand_over(store: &mut TcpStream, client: &mut TcpStream, body_bytes: &mut usize) -> io::Result<()> {
    let mut head = Vec::new();
    let mut in_body = false;
    let mut chunk = vec![0; 64 << 10];
    loop {
        let read = store.read(&mut chunk)?;
        if read == 0 {
            return Ok(());
        }
        client.write_all(&chunk[..read])?;
        if in_body {
            *body_bytes += read;
            continue;
        }
        head.extend_from_slice(&chunk[..read]);
        if let Some(start) = body_start(&head) {
            *body_bytes += head.len() - start;
            in_body = true;
        }
    }
}
