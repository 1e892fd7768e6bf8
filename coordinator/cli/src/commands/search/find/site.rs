//! Where the builds of `imgcalc find` run, and which base and threads follow from that.

use super::Args;
use crate::run::pools::{self, Fleet};
use anyhow::{Context, bail, ensure};
use imgcalc_client::target::Target;
use imgcalc_cluster::quoted;
use imgcalc_cluster::scale::{PoolSpec, PoolsFile};
use imgcalc_coordinator::view::Overview;
use imgcalc_data::Base;
use imgcalc_planning::build::class_threads;
use imgcalc_program::{arguments, note, printable};
use imgcalc_shared::profile::{class_has_gpu, commonest_class};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::block_in_place;

/// Seconds within which a new leader has heard from its workers and scalers.
const REPORT_SECONDS: usize = 10;
/// The most threads that a spec allows.
const THREADS_MAX: u16 = 256;

#[derive(Debug, Default)]
pub(super) enum Site {
    #[default]
    Here,
    Group {
        threads: Option<u16>,
        /// The hardware class for a new build.
        class: Option<String>,
    },
    Pools(PoolsFile),
}

impl Site {
    pub(super) fn is_here(&self) -> bool {
        matches!(self, Site::Here)
    }

    pub(super) fn pools(&self) -> Option<&PoolsFile> {
        match self {
            Site::Pools(file) => Some(file),
            Site::Here | Site::Group { .. } => None,
        }
    }

    pub(super) fn class(&self) -> Option<String> {
        match self {
            Site::Group { class, .. } => class.clone(),
            Site::Here | Site::Pools(_) => None,
        }
    }

    /// `None` if the workers run on this machine. A pool elsewhere counts as having GPUs, unless it names its class.
    pub(super) fn has_gpus(&self) -> Option<bool> {
        let pool = self.pools()?.pool.first()?;
        pool.hardware
            .as_deref()
            .map(class_has_gpu)
            .or((!pool.is_local()).then_some(true))
    }

    /// The threads of a worker elsewhere, for the trainings of a new build.
    pub(super) fn threads(&self) -> Option<u16> {
        let threads = match self {
            Site::Here => None,
            Site::Group { threads, .. } => *threads,
            Site::Pools(file) => file.pool.first().map(|pool| pool.threads),
        };
        threads.map(|threads| threads.min(THREADS_MAX))
    }
}

/// What a worker or a pool of a group has reported.
struct Offer {
    /// `None` means any.
    base: Option<String>,
    class: Option<String>,
    threads: Option<u16>,
}

impl Args {
    /// Sets the site, and the base if the workers have one.
    pub(super) async fn choose_site(&mut self, target: &Target) -> anyhow::Result<()> {
        if let Some(path) = &self.pools {
            let file = pools::read(path)?;
            self.base = self.base.take().or(file.pool.iter().find_map(PoolSpec::base));
            self.site = Site::Pools(file);
        } else if target.is_local() {
            ensure!(self.hardware.is_none(), "--hardware needs --to or --pools");
        } else {
            self.join_group(target).await?;
        }
        Ok(())
    }

    async fn join_group(&mut self, target: &Target) -> anyhow::Result<()> {
        let mut source = target.source().await?;
        let mut offers = offers_of(source.overview().await?);
        let needs_offer = self.base.is_none() || self.hardware.is_none() && !self.spec_only;
        for _ in 0..REPORT_SECONDS {
            if needs_offer && offers.is_empty() {
                tokio::time::sleep(Duration::from_secs(1)).await;
                offers = offers_of(source.overview().await?);
            }
        }
        ensure!(
            !needs_offer || !offers.is_empty(),
            "the group has no worker and no pool yet; start one, or say what its workers will have with --base and --hardware \
             (`imgcalc-worker hardware` prints that)"
        );
        let base = choose_base(self.base.as_deref(), &offers)?;
        // A folder that is missing here is on the workers' disk, and one of the same name would not help them.
        let open = if self.base.is_some() {
            Base::open
        } else {
            Base::open_existing
        };
        block_in_place(|| open(&base)?.list("probe")).with_context(|| {
            format!("the images must go to the workers' base {}, which this machine cannot reach; run this command where it can", printable(&base))
        })?;
        offers.retain(|offer| offer.base.as_ref().is_none_or(|own| *own == base));
        let classes: Vec<&str> = offers.iter().filter_map(|offer| offer.class.as_deref()).collect();
        let class = self
            .hardware
            .clone()
            .or(commonest_class(classes).map(String::from));
        let threads = class
            .as_deref()
            .and_then(class_threads)
            .or(offers.iter().find_map(|offer| offer.threads));
        note!("using {}, with the base {}", target.place(), printable(&base));
        if self.workers.is_some() {
            note!("--workers only goes into the spec; the group has its own");
        }
        self.base = Some(base);
        self.site = Site::Group { threads, class };
        Ok(())
    }

    /// The pools, if any are to be served.
    pub(super) fn fleet(&self, target: &Target) -> anyhow::Result<Option<Fleet>> {
        let Some(file) = self.site.pools().filter(|_| !self.spec_only) else {
            return Ok(None);
        };
        let base = self.base(&target.data_dir.0)?;
        Fleet::prepare(file, base.url(), &[], &self.what(), target).map(Some)
    }

    /// The source and its options, for the printed `imgcalc convert`. That uses workers only if they are sure to reach the source.
    pub(super) fn source_to_convert(&self) -> Vec<String> {
        // With --faster, the command is `imgcalc encode`.
        if self.speed.faster {
            let takes_it = imgcalc_data::encode::takes_folder(&self.images.source);
            return if takes_it {
                self.images.as_typed()
            } else {
                Vec::new()
            };
        }
        let mut words = self.images.as_typed();
        let how = match &self.site {
            Site::Here => None,
            Site::Group { .. } => Some(" --part 0/1".into()),
            Site::Pools(file) => {
                let path = self
                    .pools
                    .as_ref()
                    .filter(|_| file.pool.iter().all(PoolSpec::shares_disk));
                path.map(|path| format!(" --pools {}", quoted(&path.to_string_lossy())))
            }
        };
        // A further word would count as an option for labels.
        words[0].extend(how);
        words
    }
}

fn offers_of(overview: Overview) -> Vec<Offer> {
    let workers = overview
        .workers
        .into_iter()
        .filter(|worker| worker.hardware.is_some());
    let workers = workers.map(|worker| Offer {
        base: worker.base,
        class: worker.hardware,
        threads: None,
    });
    let pools = overview.pools.into_iter().map(|pool| Offer {
        base: pool.base,
        class: pool.hardware,
        threads: pool.threads,
    });
    workers.chain(pools).collect()
}

/// Returns a URL.
fn choose_base(named: Option<&str>, offers: &[Offer]) -> anyhow::Result<String> {
    let bases = Vec::from_iter(BTreeSet::from_iter(
        offers.iter().filter_map(|offer| offer.base.as_deref()),
    ));
    let listed = printable(bases.join(", "));
    match (named, bases.as_slice()) {
        (Some(named), _) => {
            let url = arguments::base(named, "".as_ref())
                .map_err(anyhow::Error::msg)?
                .to_string();
            let accepts = |offer: &Offer| offer.base.as_ref().is_none_or(|own| *own == url);
            ensure!(
                offers.is_empty() || offers.iter().any(accepts),
                "--base {url}: the group's workers accept only {listed}"
            );
            Ok(url)
        }
        (None, [only]) => Ok(only.to_string()),
        (None, []) => {
            bail!("the group's workers have no base of their own; name one that they can reach with --base")
        }
        (None, _) => bail!("the group's workers have several bases: {listed}; choose one with --base"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_base_is_one_that_workers_accept_and_is_never_guessed() {
        let one = Some("file:///one");
        let two = Some("file:///two");
        for (named, bases, expected) in [
            (None, vec![one, None, one], one),
            (None, vec![one, two], None),
            (None, vec![None], None),
            (Some("/two"), vec![one, two], two),
            (Some("/two"), vec![one, None], two),
            (Some("/two"), vec![], two),
            (Some("/two"), vec![one], None),
        ] {
            let offers = Vec::from_iter(bases.iter().map(|base| Offer {
                base: base.map(String::from),
                class: None,
                threads: None,
            }));
            assert_eq!(
                choose_base(named, &offers).ok().as_deref(),
                expected,
                "{named:?} {bases:?}"
            );
        }
    }
}
