//! The nets being served. A package that is replaced on disk is loaded and tested before it takes over.

use crate::engine::Served;
use anyhow::ensure;
use imgcalc_infer::runtime::Runtime;
use imgcalc_shared::package::First;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;

/// Interval between checks of the files.
const PAUSE: Duration = Duration::from_secs(1);

type ByName = BTreeMap<String, Arc<Served>>;

#[derive(Debug)]
pub struct Nets {
    runtime: Runtime,
    audit_share: f64,
    served: RwLock<ByName>,
}

/// A package on disk.
#[derive(Debug)]
pub struct File {
    path: PathBuf,
    /// The version that was last opened, with or without success.
    version: Option<Version>,
    /// The net of the last usable version.
    net: Arc<Served>,
}

/// What changes when a file is replaced.
type Version = (SystemTime, u64);

fn version(path: &Path) -> Option<Version> {
    let metadata = std::fs::metadata(path).ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

/// The nets of these files, if they can be served together.
fn by_name(files: &[File]) -> anyhow::Result<ByName> {
    let mut nets = ByName::new();
    for File { path, net, .. } in files {
        let name = &net.package.name;
        ensure!(
            nets.insert(name.clone(), Arc::clone(net)).is_none(),
            "{}: another package is also named {name}; deploy one of them from a build with a different name",
            path.display()
        );
    }
    for (name, net) in &nets {
        if let Some(first) = &net.package.first {
            // The loss has been tested without the earliest steps too.
            if is_early(name, nets.values()) {
                if !nets.contains_key(&first.model) {
                    tracing::warn!(
                        "{name} answers without the step before it; add the package of {} to save more time",
                        first.model
                    );
                }
                continue;
            }
            ensure!(
                nets.contains_key(&first.model),
                "{name} needs {}, whose net answers first; start the host with both packages (`imgcalc deploy` wrote \
                 them to the same folder)",
                first.model
            );
        }
    }
    Ok(nets)
}

/// Whether this net answers before one of the others, or did so in an earlier deployment with more steps.
fn is_early<'a>(name: &str, all: impl Iterator<Item = &'a Arc<Served>>) -> bool {
    let mut ends = all.filter_map(|served| name.strip_prefix(&served.package.first.as_ref()?.model));
    ends.any(|end| {
        end.is_empty()
            || end
                .strip_prefix('-')
                .is_some_and(|number| number.parse::<u16>().is_ok())
    })
}

impl Nets {
    /// Opens packages. Must be called within a Tokio runtime.
    pub fn open(
        runtime: Runtime,
        paths: Vec<PathBuf>,
        audit_share: f64,
    ) -> anyhow::Result<(Nets, Vec<File>)> {
        let open = |path: PathBuf| {
            Ok(File {
                version: version(&path),
                net: Arc::new(Served::open(&runtime, &path, audit_share)?),
                path,
            })
        };
        let files: Vec<File> = paths.into_iter().map(open).collect::<anyhow::Result<_>>()?;
        let served = RwLock::new(by_name(&files)?);
        Ok((
            Nets {
                runtime,
                audit_share,
                served,
            },
            files,
        ))
    }

    pub fn get(&self, name: &str) -> Option<Arc<Served>> {
        let served = self.served.read().unwrap_or_else(PoisonError::into_inner);
        served.get(name).cloned()
    }

    /// The link to the early step of a net that reads this keep.
    pub fn step(&self, last: &Served, keep: u16) -> Option<First> {
        let mut link = last.package.first.clone()?;
        while link.keep > keep {
            link = self
                .get(&link.model)?
                .package
                .first
                .clone()
                .filter(|earlier| earlier.keep < link.keep)?;
        }
        (link.keep == keep).then_some(link)
    }

    /// All nets, sorted by name.
    pub fn all(&self) -> Vec<Arc<Served>> {
        let served = self.served.read().unwrap_or_else(PoisonError::into_inner);
        served.values().cloned().collect()
    }

    /// The names of the nets that clients choose from. The others are first nets, which answer before one of these.
    pub fn names(&self) -> Vec<String> {
        let all = self.all();

        let names = all.iter().map(|served| served.package.name.clone());
        names.filter(|name| !is_early(name, all.iter())).collect()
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

    /// Loads the files that have changed. The old nets stay in service until the new ones can be served together, for
    /// example until all packages of an incremental deployment have been replaced.
    fn reload(&self, mut files: Vec<File>) -> Vec<File> {
        let mut replaced = Vec::new();
        for file in &mut files {
            let now = version(&file.path);
            if now.is_none() || now == file.version {
                continue;
            }
            file.version = now;
            match Served::open(&self.runtime, &file.path, self.audit_share) {
                Ok(net) => {
                    file.net = Arc::new(net);
                    replaced.push(file.path.display().to_string());
                }
                // If the file was still being written, it will change again.
                Err(why) => tracing::warn!("still serving the previous package: {why:#}"),
            }
        }
        if !replaced.is_empty() {
            match by_name(&files) {
                Ok(nets) => {
                    *self.served.write().unwrap_or_else(PoisonError::into_inner) = nets;
                    tracing::info!("now serving the new nets in {}", replaced.join(", "));
                }
                Err(why) => tracing::warn!("still serving the previous packages: {why:#}"),
            }
        }
        files
    }
}
