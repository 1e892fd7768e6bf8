//! Opens the store behind a URL.

use super::credentials::Renew;
use super::folder::Folder;
use super::limits::Limits;
use super::reach::Reach;
use super::remote::{Connection, Lister, Target};
use super::settings::Setting;
use crate::files::local_files::create_folder;
use imgcalc_program::arguments;
use imgcalc_shared::location::{Cloud, Location};
use imgcalc_shared::task::Failure;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::Runtime;

/// Threads that drive the sockets of one handle. Transfers wait for the network, not for these threads.
const RUNTIME_THREADS: usize = 2;

pub(super) struct Opened {
    pub url: String,
    pub store: Box<dyn ObjectStore>,
    pub unsynced: Option<Folder>,
    pub remote: Option<Remote>,
}

/// What a store behind sockets needs.
#[derive(Debug)]
pub(super) struct Remote {
    pub cloud: Cloud,
    pub runtime: Runtime,
    pub lister: Box<dyn Lister>,
    /// What the keys of the base start with in its bucket: nothing, or a folder with its slash.
    pub prefix: String,
    /// Such a bucket of Amazon's lists only whole folders, and only from their start.
    pub is_directory_bucket: bool,
    pub credentials: Arc<dyn Renew>,
}

pub(super) fn location(text: &str) -> Result<Location, Failure> {
    arguments::base(text, Path::new("")).map_err(|why| {
        Failure::storage(format!(
            "the base {:?} cannot be opened: {why}",
            without_secret(text)
        ))
    })
}

pub(super) fn open(text: &str, settings: &[Setting], limits: &Limits, make: bool) -> Result<Opened, Failure> {
    let location = location(text)?;
    if let Some(reach) = Reach::enforced() {
        reach
            .check_location(&location)
            .map_err(|why| Failure::storage(why.to_string()))?;
    }
    let url = location.to_string();
    let cannot = |why| Failure::storage(format!("the base {url} cannot be opened: {why}"));
    match location {
        Location::Local(path) => {
            let store = folder(&path, text, make).map_err(cannot)?;
            Ok(Opened {
                unsynced: Some(store.clone()),
                // Committed objects must survive a power failure: files and their folders are synced before a
                // put returns.
                store: Box::new(store.with_fsync(true)),
                remote: None,
                url,
            })
        }
        Location::Memory => Ok(Opened {
            store: Box::new(InMemory::new()),
            unsynced: None,
            remote: None,
            url,
        }),
        Location::Store { cloud, place, prefix } => {
            let target = Target {
                url: &url,
                cloud,
                place: &place,
                prefix: &prefix,
                limits,
            };
            let Connection {
                store,
                lister,
                credentials,
            } = target.open(settings).map_err(cannot)?;
            let runtime = tokio::runtime::Builder::new_multi_thread()
                .worker_threads(RUNTIME_THREADS)
                .thread_name("base")
                .enable_all()
                .build()
                .map_err(|error| cannot(error.to_string()))?;
            Ok(Opened {
                store,
                unsynced: None,
                remote: Some(Remote {
                    cloud,
                    runtime,
                    lister,
                    prefix: prefix
                        .split_terminator('/')
                        .flat_map(|name| [name, "/"])
                        .collect(),
                    is_directory_bucket: cloud == Cloud::S3 && super::s3::zone_of(&place).is_some(),
                    credentials,
                }),
                url,
            })
        }
    }
}

fn folder(path: &Path, text: &str, make: bool) -> Result<Folder, String> {
    if let Some(meant) = taken_literally(text, path) {
        return Err(format!(
            "it refers to the folder {}; if you meant {}, use that plain path or {}",
            path.display(),
            meant.display(),
            Location::Local(meant.into())
        ));
    }
    if make {
        create_folder(path).map_err(|error| error.to_string())?;
    }
    // Also fails if there is no permission to list the folder.
    std::fs::read_dir(path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => "there is no such folder on this machine; is its disk mounted?".to_string(),
        _ => format!("{} cannot be read: {error}", path.display()),
    })?;
    Folder::open(path, Reach::enforced()).map_err(|error| error.to_string())
}

/// The folder that the user probably meant by `file://$PWD/base`, if the name of the current folder contains `%20`.
fn taken_literally<'a>(text: &'a str, path: &Path) -> Option<&'a Path> {
    let literal = Path::new(text.strip_prefix("file://")?);
    let mut folders = literal.ancestors().zip(path.ancestors());
    folders
        .any(|(literal, path)| literal != path && literal.exists() && !path.exists())
        .then_some(literal)
}

/// Like [`without_secret`], but a path stays as it is.
pub fn without_secret_in_url(text: &str) -> String {
    if text.contains("://") {
        without_secret(text)
    } else {
        text.into()
    }
}

/// The text without the user name, password, query and fragment, even if it is not a valid URL.
fn without_secret(text: &str) -> String {
    let text = text.split(['?', '#']).next().unwrap_or_default();
    let Some((scheme, rest)) = text.split_once("://") else {
        return text.to_string();
    };
    // A password may contain slashes.
    let has_password = rest
        .split(['/', '@'])
        .next()
        .is_some_and(|start| start.contains(':'));
    let rest = rest
        .split_once('@')
        .filter(|_| has_password)
        .map_or(rest, |(_, after)| after);
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = host.rsplit('@').next().unwrap_or_default();
    format!("{scheme}://{host}{path}")
}
