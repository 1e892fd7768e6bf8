//! The nets being served. A package that is replaced on disk is loaded and tested before it takes over.

use crate::engine::Served;
use crate::runtime::Runtime;
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;

/// Interval between checks of the files.
const PAUSE: Duration = Duration::from_secs(1);

/// Nets, keyed by package name.
#[derive(Debug)]
pub struct Nets {
    runtime: Runtime,
    served: RwLock<BTreeMap<String, Arc<Served>>>,
}

/// A package on disk, as it was when it was last opened.
#[derive(Debug)]
pub struct File {
    path: PathBuf,
    /// Name of its net.
    name: String,
    version: Option<Version>,
    /// Whether this version failed to load.
    is_refused: bool,
}

/// What changes when a file is replaced.
type Version = (SystemTime, u64);

fn version(path: &Path) -> Option<Version> {
    let metadata = std::fs::metadata(path).ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

/// Refuses a set of nets in which one lacks the net that answers before it.
fn check_first_nets(nets: &BTreeMap<String, Arc<Served>>) -> anyhow::Result<()> {
    for (name, served) in nets {
        if let Some(first) = &served.package.first {
            ensure!(
                nets.contains_key(&first.model),
                "{name} needs {}, whose net answers first; start the host with both packages (`imgcalc deploy` wrote them to \
                 the same folder)",
                first.model
            );
        }
    }
    Ok(())
}

impl Nets {
    /// Opens packages. Must be called within a Tokio runtime.
    pub fn open(runtime: Runtime, paths: Vec<PathBuf>) -> anyhow::Result<(Nets, Vec<File>)> {
        let nets = Nets {
            runtime,
            served: RwLock::default(),
        };
        let mut files = Vec::new();
        for path in paths {
            let mut file = File {
                path,
                name: String::new(),
                version: None,
                is_refused: false,
            };
            nets.load(&mut file)?;
            files.push(file);
        }
        check_first_nets(&nets.served.read().unwrap_or_else(PoisonError::into_inner))?;
        Ok((nets, files))
    }

    pub fn get(&self, name: &str) -> Option<Arc<Served>> {
        let served = self.served.read().unwrap_or_else(PoisonError::into_inner);
        served.get(name).cloned()
    }

    /// All nets, sorted by name.
    pub fn all(&self) -> Vec<Arc<Served>> {
        let served = self.served.read().unwrap_or_else(PoisonError::into_inner);
        served.values().cloned().collect()
    }

    /// The names of the nets that clients choose from. The others are first nets, which answer before one of these.
    pub fn names(&self) -> Vec<String> {
        let all = self.all();
        let is_first = |name: &str| {
            let mut firsts = all.iter().filter_map(|served| served.package.first.as_ref());
            firsts.any(|first| first.model == name)
        };
        let names = all.iter().map(|served| served.package.name.clone());
        names.filter(|name| !is_first(name)).collect()
    }

    /// Reloads packages when their files change, until the program ends.
    pub async fn follow(self: Arc<Nets>, mut files: Vec<File>) {
        loop {
            tokio::time::sleep(PAUSE).await;
            let nets = Arc::clone(&self);
            match spawn_blocking(move || nets.reload(files)).await {
                Ok(checked) => files = checked,
                Err(_) => return,
            }
        }
    }

    /// Loads the files that have changed. If a package cannot be used, the old net stays in service.
    fn reload(&self, mut files: Vec<File>) -> Vec<File> {
        let mut is_any_new = false;
        for file in &mut files {
            let now = version(&file.path);
            if now.is_none() || now == file.version {
                continue;
            }
            let loaded = self.load(file);
            file.is_refused = loaded.is_err();
            match loaded {
                Ok(()) => {
                    tracing::info!("{} was replaced; now serving its new net", file.path.display());
                    is_any_new = true;
                }
                // If the file was still being written, it will change again.
                Err(why) => {
                    tracing::warn!("still serving the previous package: {why:#}");
                    file.version = now;
                }
            }
        }
        if is_any_new {
            // Refused packages may need the first net that has just been loaded.
            let refused = files.iter_mut().filter(|file| file.is_refused);
            refused.for_each(|file| file.version = None);
        }
        files
    }

    /// Opens a package, whose net then replaces the one that the file contained before.
    fn load(&self, file: &mut File) -> anyhow::Result<()> {
        let version = version(&file.path);
        let new = Served::open(&self.runtime, &file.path)?;
        let name = new.package.name.clone();
        let mut served = self.served.write().unwrap_or_else(PoisonError::into_inner);
        ensure!(
            name == file.name || !served.contains_key(&name),
            "{}: another package is also named {name}; deploy one of them from a build with a different name",
            file.path.display()
        );
        let mut next = served.clone();
        next.remove(&file.name);
        next.insert(name.clone(), Arc::new(new));
        // At startup, a first net may still be missing; `open` checks at the end.
        if !file.name.is_empty() {
            check_first_nets(&next).with_context(|| file.path.display().to_string())?;
        }
        *served = next;
        (file.name, file.version) = (name, version);
        Ok(())
    }
}
