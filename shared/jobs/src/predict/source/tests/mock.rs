//! A store with S3's protocol that counts what it serves, and fails on demand.

use super::super::{Contents, Source, store};
use crate::pass::listing::Root;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::sources::blob::Store;
use imgcalc_data::{Base, Limits};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

const PAGE_OBJECTS: usize = 10;
const PREFIX: &str = "in/";

#[derive(Default)]
pub(super) struct State {
    /// The tag and the bytes of each key.
    pub(super) objects: BTreeMap<String, (u64, Vec<u8>)>,
    /// For the keys with a prefix: the status, the error code, and how many more reads get them.
    pub(super) faults: Vec<(&'static str, u16, &'static str, usize)>,
    pub(super) sorts_by_folder: bool,
    pub(super) ignores_start: bool,
    pub(super) connections: usize,
    pub(super) listed: usize,
    pub(super) reads: usize,
    pub(super) bytes_read: usize,
}

pub(super) struct MockStore {
    state: Arc<Mutex<State>>,
    base: Base,
}

impl MockStore {
    pub(super) fn start() -> MockStore {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let state = shared.clone();
                std::thread::spawn(move || serve(&client, &state));
            }
        });
        let settings = [
            ("AWS_ENDPOINT", address.as_str()),
            ("AWS_METADATA_ENDPOINT", &address),
            ("AWS_PROXY_URL", &address),
            ("AWS_PROXY_EXCLUDES", "127.0.0.1"),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_ACCESS_KEY_ID", "any"),
            ("AWS_SECRET_ACCESS_KEY", "any"),
        ];
        let settings = settings.map(|(name, value)| (name.to_string(), value.to_string()));
        let limits = Limits {
            backoff_first: Duration::from_millis(2),
            retries_total_max: Duration::from_secs(3),
            ..Limits::default()
        };
        let base = Base::open_with(&format!("s3://bucket/{PREFIX}"), &settings, limits).unwrap();
        MockStore { state, base }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn put(&self, key: &str, bytes: &[u8]) {
        self.state()
            .objects
            .insert(key.into(), (checksum(bytes), bytes.into()));
    }

    /// The requests for objects and their bytes since the last call.
    pub(super) fn take_reads(&self) -> (usize, usize) {
        let mut state = self.state();
        (
            std::mem::take(&mut state.reads),
            std::mem::take(&mut state.bytes_read),
        )
    }

    pub(super) fn source(&self) -> Source {
        let store = Store::new(self.base.clone());
        Source {
            root: Root::Store(store.clone()),
            is_file: false,
            contents: Contents::Prefix(store::Prefix::open(store, None).unwrap().unwrap()),
            table: Default::default(),
        }
    }
}

fn serve(mut client: &TcpStream, state: &Mutex<State>) -> Option<()> {
    state.lock().unwrap().connections += 1;
    client.set_nodelay(true).ok()?;
    let mut lines = BufReader::new(client).lines().map_while(Result::ok);
    while let Some(request) = lines.next() {
        let headers = Vec::from_iter(lines.by_ref().take_while(|line| !line.is_empty()));
        let range = headers
            .iter()
            .find_map(|line| line.strip_prefix("range: bytes=")?.split_once('-'));
        let target = request.split(' ').nth(1)?;
        let (status, headers, body) = match target.split_once('?') {
            Some((_, query)) => (200, String::new(), state.lock().unwrap().list(query).into_bytes()),
            None => state
                .lock()
                .unwrap()
                .read(&decoded(target.split_once(PREFIX)?.1), range),
        };
        let head = format!(
            "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n{headers}\r\n",
            body.len()
        );
        client.write_all(head.as_bytes()).ok()?;
        if request.starts_with("GET") {
            client.write_all(&body).ok()?;
        }
    }
    Some(())
}

fn decoded(text: &str) -> String {
    percent_decode_str(&text.replace('+', " "))
        .decode_utf8_lossy()
        .into()
}

impl State {
    fn list(&mut self, query: &str) -> String {
        let value = |name: &str| {
            query
                .split('&')
                .find_map(|pair| pair.strip_prefix(name))
                .map(decoded)
        };
        let key = |name: &str| value(name).map(|key| key[PREFIX.len()..].to_string());
        let rank = |key: &str| {
            if self.sorts_by_folder {
                key.replace('/', "\0")
            } else {
                key.into()
            }
        };
        let prefix = key("prefix=").unwrap();
        let start = key("start-after=").filter(|_| !self.ignores_start);
        let after = rank(&value("continuation-token=").or(start).unwrap_or_default());
        let count = value("max-keys=").map_or(PAGE_OBJECTS, |count| count.parse().unwrap());
        let mut keys = Vec::from_iter(
            self.objects
                .keys()
                .filter(|key| key.starts_with(&prefix) && rank(key) > after),
        );
        keys.sort_by_cached_key(|key| rank(key));
        let mut listing = String::new();
        for &key in keys.iter().take(count) {
            let (tag, bytes) = &self.objects[key];
            self.listed += 1;
            listing += &format!(
                "<Contents><Key>{PREFIX}{key}</Key><Size>{}</Size><ETag>\"{tag}\"</ETag>\
                 <LastModified>2020-01-01T00:00:00Z</LastModified></Contents>",
                bytes.len()
            );
        }
        if keys.len() > count {
            listing += &format!(
                "<NextContinuationToken>{}</NextContinuationToken>",
                keys[count - 1]
            );
        }
        format!("<ListBucketResult>{listing}</ListBucketResult>")
    }

    fn read(&mut self, key: &str, range: Option<(&str, &str)>) -> (u16, String, Vec<u8>) {
        self.reads += 1;
        let error = |status, code| {
            (
                status,
                String::new(),
                format!("<Error><Code>{code}</Code></Error>").into_bytes(),
            )
        };
        let fault = self
            .faults
            .iter_mut()
            .find(|(prefix, .., left)| key.starts_with(prefix) && *left > 0);
        if let Some((_, status, code, left)) = fault {
            *left -= 1;
            return error(*status, *code);
        }
        let Some((tag, bytes)) = self.objects.get(key) else {
            return error(404, "NoSuchKey");
        };
        let mut headers = format!("ETag: \"{tag}\"\r\nLast-Modified: Wed, 01 Jan 2020 00:00:00 GMT\r\n");
        let mut body = &bytes[..];
        if let Some((first, last)) = range {
            let last = last.parse::<usize>().unwrap().min(bytes.len() - 1);
            headers += &format!("Content-Range: bytes {first}-{last}/{}\r\n", bytes.len());
            body = &bytes[first.parse().unwrap()..=last];
        }
        self.bytes_read += body.len();
        (if range.is_some() { 206 } else { 200 }, headers, body.into())
    }
}
