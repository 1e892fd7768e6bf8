//! Checks what the user has asked for, and puts all that workers need into the table's hidden folder.

use super::choice::ONE_SOURCE;
use super::local::{StepObserver, cpu_seconds};
use super::nets::{Answerer, FROZEN_IMAGES_MIN};
use super::signals::Signals;
use super::{Args, identity};
use crate::show::image_progress::Display;
use anyhow::{Context, bail, ensure};
use imgcalc_data::Base;
use imgcalc_jobs::convert::Converted;
use imgcalc_jobs::predict::{
    CocoLabels, KnownNets, Listed, NONE_CHOSEN, Place, Request, Run, Selection, Source, TableLock,
    adopt_features, choose_sibling,
};
use imgcalc_planning::job::JobKind;
use imgcalc_planning::job::prediction::Prediction;
use imgcalc_program::{arguments, note, printable, printable_path};
use imgcalc_shared::location::Location;
use imgcalc_shared::model::Answer;
use imgcalc_shared::task::{Failure, JobRun};
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU64;
use std::path::Path;
use std::time::{Duration, Instant};

const POLL_EVERY: Duration = Duration::from_secs(1);
/// Maximum number of files that the command itself lists.
const LISTED_MAX: usize = 100_000;
/// This bit is set in the number of a run on a group. Any other run ends with its command, which holds the table's lock.
const ON_GROUP: u64 = 1;
/// The highest bit in the number of a run, which every reader of JSON can hold.
const HIGHEST_BIT: NonZeroU64 = NonZeroU64::new(1 << 52).unwrap();

pub(super) struct Prepared {
    pub(super) prediction: Prediction,
    pub(super) answerer: Answerer,
    /// The table's hidden folder.
    pub(super) base: Base,
    /// All that workers must reach.
    pub(super) places: Vec<String>,
}

impl Prepared {
    /// Waits for other work on the table. A run on a group needs no lock afterwards, because the group joins equal commands itself.
    pub(super) fn of(
        arguments: &Args,
        place: &Place,
        is_on_group: bool,
        signals: &Signals,
    ) -> anyhow::Result<(Prepared, Option<TableLock>)> {
        let (source_text, columns) = arguments.source()?;
        ensure!(
            columns.is_some() || !arguments.no_listing,
            "--no-listing needs the result of `imgcalc convert`, as the source or as --columns"
        );
        let is_gone =
            source_text.starts_with('/') && Path::new(&source_text).try_exists().is_ok_and(|exists| !exists);
        let is_unlisted = columns.is_some() && (arguments.no_listing || is_gone);
        let mut source = match columns.as_ref().filter(|_| is_unlisted) {
            Some(columns) => Source::converted(&source_text, columns.url(), arguments.name.as_deref(), place),
            None => Source::open(&source_text, place)?,
        };
        let observer = StepObserver {
            display: Display::new(),
            signals,
        };
        let selection = arguments
            .choice
            .selection(&mut source, &arguments.source, &observer)?;
        drop(observer);
        let images = count_images(
            &source,
            &selection,
            if arguments.faster { FROZEN_IMAGES_MIN } else { 1 },
        )?;
        let mut is_new = place.is_new();
        // Another command may have replaced the table between the reading of its record and of its file.
        let base = place.open().or_else(|error| {
            if error.is::<Failure>() {
                Err(error)
            } else {
                place.open()
            }
        })?;
        let lock = TableLock::acquire(&base, || {
            note!("another command is working on {place}; waiting for it to end");
            is_new = false;
        })?;
        if !is_on_group {
            wait_for_group(&base, place)?;
        }
        let started = Instant::now();
        let known_nets = KnownNets::of(&base)?;
        let tidy = |_: &anyhow::Error| {
            if let Err(why) = known_nets.restore(&base) {
                note!("warning: a copy of the refused model may stay in the table's hidden folder: {why:#}");
            }
            if is_new {
                Place::tidy(&base);
            }
        };
        let checked =
            Answerer::open(arguments, &base, images, columns.as_ref(), is_new).and_then(|answerer| {
                arguments.check_model(&answerer, place)?;
                if let Some(columns) = columns.as_ref().filter(|_| is_unlisted) {
                    let has_own_white = arguments.white.is_some() && answerer.package.fit.white().is_none();
                    let why = answerer
                        .why_files_are_needed(columns)
                        .or(arguments
                            .extras
                            .get()
                            .exif
                            .then(|| "they have no EXIF data".into()))
                        .or(has_own_white.then(|| "--white cannot change their pixels".into()));
                    if let Some(why) = why {
                        bail!(
                            "the columns alone cannot be answered, because {why}; the files in {} are needed",
                            printable(&source_text)
                        );
                    }
                }
                Ok((
                    arguments.coco_labels(&source, &answerer.package.classes, &base)?,
                    answerer,
                ))
            });
        let (labels, mut answerer) = checked.inspect_err(tidy)?;
        let extras = arguments.extras.get();
        if extras.exif && columns.is_some() {
            note!("warning: the files are read, and not the columns, because those have no EXIF data");
        }
        let columns = columns.filter(|columns| !extras.exif && answerer.takes(columns));
        let limits = answerer.faster.as_ref().map(|faster| &faster.limits);
        let mut request = Request {
            source: source_text,
            out: place.to_text(),
            nets: answerer.nets.clone(),
            package: answerer.package.clone(),
            identity: answerer.identity.identity,
            decision: answerer.identity.decision,
            limits: limits.map(|limits| limits.digest()),
            white: arguments.white,
            columns: columns.map(|columns| (columns.url().into(), arguments.name.clone())),
            is_unlisted,
            labels,
            selection: selection.store(&base)?,
            extras,
            earlier: answerer.identity.earlier.clone(),
        };
        request.earlier.limits = limits.map(identity::released_limits).unwrap_or_default();
        request.check(&base).inspect_err(tidy)?;

        let mut places = vec![request.source.clone()];
        places.extend(place.worker_places());
        places.extend(request.columns.iter().map(|(url, _)| url.clone()));
        places.extend(choose_sibling(&base, &request)?);
        if answerer
            .faster
            .as_ref()
            .is_some_and(|faster| faster.frozen.is_some())
        {
            adopt_features(&base, &request)?;
        }
        let prediction = Prediction {
            run: JobRun {
                base: base.url().into(),
                request: request.store(&base)?,
                number: run_number(is_on_group),
            },
            source: request.source,
            out: request.out,
            method: answerer.method(),
            values: answerer.values,
            image_seconds: answerer.seconds,
            setup_seconds: (cpu_seconds() + children_seconds()).max(started.elapsed().as_secs_f64()),
        };
        Ok((
            Prepared {
                prediction,
                answerer,
                base,
                places,
            },
            (!is_on_group).then_some(lock),
        ))
    }
}

/// Counts until there are `enough` images, and refuses a source without any. A shard is not opened, and counts as enough.
fn count_images(source: &Source, selection: &Selection, enough: usize) -> anyhow::Result<usize> {
    let mut images = 0;
    let mut files = 0;
    let mut unusable = Vec::new();
    let mut has_others = false;
    source.peek(&mut |listed| {
        files += 1;
        match listed {
            Listed::Image(_) | Listed::Shard(_) | Listed::Unusable(_)
                if !selection.takes(&listed, source) =>
            {
                has_others = true
            }
            Listed::Image(_) => images += 1,
            Listed::Shard(_) => images = enough,
            Listed::Unusable(file) => unusable.push(file),
            Listed::Other(_) | Listed::Bin(_) => {}
        }
        Ok(images < enough && files < LISTED_MAX)
    })?;
    if files >= LISTED_MAX {
        return Ok(enough);
    }
    match (images, &unusable[..]) {
        (0, [only]) if only.reason.starts_with(&only.name) => bail!("{}", printable(&only.reason)),
        (0, [only]) => bail!(
            "{} cannot be used: {}",
            printable(&only.name),
            printable(&only.reason)
        ),
        (0, _) if has_others => bail!(NONE_CHOSEN),
        (0, _) => bail!("the source holds no image files"),
        _ => Ok(images),
    }
}

fn run_number(is_on_group: bool) -> NonZeroU64 {
    // The number seeds the random samples, so a test may choose it.
    let chosen = imgcalc_program::arguments::test_run_number();
    let random = chosen.unwrap_or_else(|| RandomState::new().hash_one(std::process::id())) % HIGHEST_BIT;
    HIGHEST_BIT
        | if is_on_group {
            random | ON_GROUP
        } else {
            random & !ON_GROUP
        }
}

fn wait_for_group(base: &Base, place: &Place) -> anyhow::Result<()> {
    let is_busy = || anyhow::Ok(Run::is_busy(base)?.is_some_and(|number| number.get() & ON_GROUP != 0));
    if is_busy()? {
        let id = JobKind::Prediction.id(&place.to_text());
        note!(
            "a group is working on {place}, as build {id}; waiting until it is done, or has been idle for a minute"
        );
        while is_busy()? {
            std::thread::sleep(POLL_EVERY);
        }
    }
    Ok(())
}

/// The CPU time of this process's children that have ended.
fn children_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Fields 16 and 17 in proc_pid_stat(5). The name before them may hold spaces.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks: f64 = fields
        .skip(13)
        .take(2)
        .filter_map(|field| field.parse::<f64>().ok())
        .sum();
    ticks / rustix::param::clock_ticks_per_second() as f64
}

impl Args {
    fn check_model(&self, answerer: &Answerer, place: &Place) -> anyhow::Result<()> {
        ensure!(
            !place.is_coco() || answerer.package.answer() == Answer::Objects,
            "a .json file is for a detector's COCO results; for this model, let --out end in .jsonl, .csv or .parquet"
        );
        self.extras.get().check(&answerer.package)?;
        if let Some((given, packaged)) = self.white.zip(answerer.package.fit.white()) {
            ensure!(
                given == packaged,
                "the package was made for the white {packaged}, not {given}; leave --white out"
            );
        }
        Ok(())
    }

    fn coco_labels(
        &self,
        source: &Source,
        classes: &[String],
        base: &Base,
    ) -> anyhow::Result<Option<CocoLabels>> {
        let Some(file) = &self.labels else {
            return Ok(None);
        };
        let path = arguments::local(file)
            .map_err(anyhow::Error::msg)
            .context("--labels")?;
        CocoLabels::store(&path, source, classes, base)
            .map(Some)
            .with_context(|| format!("--labels {}", printable_path(&path)))
    }

    /// The place of the original files, and any columns that were made of them.
    fn source(&self) -> anyhow::Result<(String, Option<Converted>)> {
        let source = match arguments::base(&self.source, "".as_ref())
            .map_err(anyhow::Error::msg)
            .context("the source")?
        {
            Location::Local(path) => {
                ensure!(
                    path.exists() || !self.source.contains(['*', '?']),
                    "there is no {}; {ONE_SOURCE}",
                    printable_path(&path)
                );
                ensure!(
                    !(path.is_file()
                        && imgcalc_data::local_files::has_extension(
                            &path,
                            &["txt", "lst", "list", "csv", "tsv"]
                        )),
                    "{0} is text, and the source holds no image files; for a list of paths, give the folder above them as the source, and --files {0}",
                    printable_path(&path)
                );
                let whole = path
                    .canonicalize()
                    .with_context(|| format!("cannot read {}", printable_path(&path)))?;
                whole
                    .to_str()
                    .context("the path of the source is not UTF-8")?
                    .to_string()
            }
            other => other.to_string(),
        };
        let open = |place: &str| Converted::open(&Base::open_existing(place)?, self.name.as_deref());
        if let Some(place) = &self.columns {
            return Ok((source, Some(open(place).context("--columns")?)));
        }
        if Base::open_existing(&source)
            .is_ok_and(|base| imgcalc_data::dataset::names(&base).is_ok_and(|names| !names.is_empty()))
        {
            let columns = open(&source).context("the source is a base")?;
            note!(
                "the columns were made of {}, whose files get the rows",
                printable(&columns.source)
            );
            return Ok((columns.source.clone(), Some(columns)));
        }
        ensure!(self.name.is_none(), "--name needs --columns");
        Ok((source, None))
    }
}
