//! A proxy that serves the page under another path, as Jupyter's does.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};

pub const BELOW: &str = "/user/x/proxy/4780/";

/// Forwards connections to the page and removes [`BELOW`] from the request paths. Returns its own address.
pub fn start(page: &str) -> anyhow::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let own = listener.local_addr()?.to_string();
    let page = page.to_string();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&page) else {
                return;
            };
            let (Ok(from), Ok(to)) = (server.try_clone(), client.try_clone()) else {
                return;
            };
            std::thread::spawn(move || forward(client, server, true));
            std::thread::spawn(move || forward(from, to, false));
        }
    });
    Ok(own)
}

fn forward(mut from: TcpStream, mut to: TcpStream, strips: bool) {
    let mut buffer = [0; 1 << 16];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        let bytes = &buffer[..count];
        let sent = match str::from_utf8(bytes) {
            Ok(text) if strips => to.write_all(text.replace(BELOW, "/").as_bytes()),
            _ => to.write_all(bytes),
        };
        if sent.is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Write);
}
