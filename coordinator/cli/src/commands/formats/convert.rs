//! `imgcalc convert`: stores a whole source in the way that a build recommends.

mod account;
mod answers;
mod local;
mod withdraw;

use crate::run::job::{JobArgs, JobSite};
use crate::run::named_format;
use crate::run::source::SourceArgs;
use crate::show::image_progress::Display;
use crate::show::output::Output;
use anyhow::{Context, ensure};
use imgcalc_client::lead::reading;
use imgcalc_client::target::{Target, with_answer};
use imgcalc_cluster::quoted;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::Base;
use imgcalc_jobs::convert::{Conversion, Recipe, Request, Run, Summary, check_apart, resolved};
use imgcalc_planning::confirm::result::Winner;
use imgcalc_planning::job::{STEP_TASKS_MAX, conversion};
use imgcalc_program::{note, now_ms, printable, printable_path};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Portion, Storage};
use serde_json::json;
use std::path::PathBuf;
use tokio::task::block_in_place;

/// The options that only a job on workers has.
const JOB_OPTIONS: [&str; 3] = ["detach", "priority", "budget"];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: SourceArgs,
    /// The build whose recommendation is applied, with its size and its fit. With students, that is the columns that they read.
    #[arg(long, value_name = "BUILD")]
    like: String,
    /// Where the result goes: a folder or an s3://, gs:// or az:// URL. For ordinary files it must be new; for a format it is a base.
    #[arg(long, value_name = "PLACE")]
    out: String,
    /// Use this instead of the recommendation: a format, or files such as webp-75.
    #[arg(long = "as", value_name = "STORAGE")]
    storage: Option<String>,
    /// Code new columns in the fewest bytes. They hold the same values, and take longer to read.
    #[arg(long)]
    smallest: bool,
    /// The name of the dataset, for a format [default: that of the build].
    #[arg(long)]
    name: Option<String>,
    /// Do only share I of N, counted from 0. For a format, run all shares, and then all again [default: with --to or --pools,
    /// workers do the work; otherwise all is done here].
    #[arg(long, value_name = "I/N", conflicts_with_all = JOB_OPTIONS)]
    part: Option<Portion>,
    /// Get workers from the pools in this file, such as a Slurm partition, and end them afterwards.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["part", "verify", "withdraw"])]
    pools: Option<PathBuf>,
    /// Change nothing, but check every result against the source, and say what deleting the source would lose. The status is 0 only
    /// if nothing is missing.
    #[arg(long, conflicts_with_all = ["part", "withdraw"], conflicts_with_all = JOB_OPTIONS)]
    verify: bool,
    /// Copy label files as they are if their positions cannot be made to fit the converted images, instead of stopping.
    #[arg(long)]
    copy_labels: bool,
    /// Record in the result where each photograph was taken.
    #[arg(long)]
    exif: bool,
    /// Cancel the group's conversion to --out. What is done is kept.
    #[arg(long, conflicts_with = "part")]
    withdraw: bool,
    #[command(flatten)]
    job: JobArgs,
    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let site = JobSite::of(&arguments.job, arguments.pools.as_deref(), target)?;
    let here = arguments.pools.as_ref().map(|_| target.for_pools()).transpose()?;
    let target = here.as_ref().unwrap_or(target);
    let mut builds = target.source().await?;
    let id = builds.find_search(&arguments.like, false).await?;
    let view = with_answer(builds.view(&id).await?)?;
    if arguments.withdraw {
        return withdraw::run(&arguments, &view, builds, target).await;
    }
    let request = block_in_place(|| arguments.request(&view))?;
    if arguments.verify {
        return block_in_place(|| arguments.verify(request, &view));
    }
    let storage = request.recipe.storage;
    let name = request.name.clone();
    let source = request.source.clone();
    let out = block_in_place(|| Base::open(&arguments.out))?;
    let request = block_in_place(|| request.with_one_white(&out))?;
    let Some(summary) = arguments
        .convert(request, out.clone(), &view.build.name, site)
        .await?
    else {
        return Ok(());
    };
    warn(&summary.warnings);
    let Summary {
        new,
        earlier,
        account,
        ..
    } = &summary;
    let [before, after] = [new.source_bytes + earlier.source_bytes, new.bytes + earlier.bytes];
    if after > before && !arguments.is_for_students(&view) {
        let [before, after] = [before, after].map(|bytes| imgcalc_client::units::bytes(bytes as f64));
        note!("warning: the result takes {after}, which is more than the {before} of the source's images");
    }
    let value = json!({
        "complete": true, "storage": storage, "out": out.url(), "name": storage.format().map(|_| &name),
        "new": new, "earlier": earlier, "changed": account.changed, "account": account,
    });
    let lines = if arguments.is_for_students(&view) {
        for_students(&source, out.url(), &view)
    } else {
        let code = reading::changes(&view.build, storage, out.url(), &name, summary.has_shards);
        format!("{code}\n\nBefore you delete the source, run the same command with --verify.")
            .trim_start()
            .into()
    };
    arguments
        .output
        .print(&value, |_| account::of_run(storage, out.url(), &summary, &lines))?;
    ensure!(summary.has_images(), "there is no usable image");
    if let Some(why) = account.lacking().why_keep()
        && !arguments.is_for_students(&view)
    {
        anyhow::bail!(
            "keep the source: {why}. {}, and run the same command again",
            remedy(account)
        );
    }
    Ok(())
}

/// How to use columns that only students read.
fn for_students(source: &str, out: &str, view: &BuildView) -> String {
    let [source, out] = [source, out].map(quoted);
    format!(
        "Keep the source: the model reads the files that students are unsure of. With the build's package:\n  \
         imgcalc predict {source} --columns {out} --model {}.onnx --out answers.csv",
        view.build.name
    )
}

fn warn(warnings: &[String]) {
    warnings
        .iter()
        .for_each(|warning| note!("warning: {}", printable(warning)));
}

fn remedy(account: &imgcalc_jobs::convert::Account) -> &'static str {
    if account.damaged.is_empty() {
        "Mend those files or move them out of it"
    } else {
        "Repair the damaged results as shown"
    }
}

impl Args {
    /// Whether the result is columns for the students of a build.
    fn is_for_students(&self, view: &BuildView) -> bool {
        view.build.faster().is_some() && self.storage.is_none()
    }

    fn out_url(&self) -> anyhow::Result<String> {
        let out = imgcalc_program::arguments::base(&self.out, "".as_ref()).map_err(anyhow::Error::msg)?;
        Ok(out.to_string())
    }

    /// Returns `None` if the job is detached, or if other parts have work left. `build` is the name of the build of `--like`.
    async fn convert(
        &self,
        request: Request,
        out: Base,
        build: &str,
        site: Option<JobSite>,
    ) -> anyhow::Result<Option<Summary>> {
        if let Some(portion) = self.part {
            let conversion = block_in_place(|| Conversion::open(out, request, &Display::new()))?;
            return block_in_place(|| local::part(conversion, portion, build, self.output));
        }
        let begin = if site.is_some() {
            Run::for_workers
        } else {
            Run::local
        };
        let mut run = block_in_place(|| begin(out.clone(), request.clone(), build))?;
        let job = conversion::Conversion {
            run: run.job().clone(),
            source: request.source,
            out: out.url().into(),
            name: request
                .recipe
                .storage
                .format()
                .map(|_| request.name)
                .unwrap_or_default(),
        };
        let Some(site) = site else {
            return block_in_place(|| local::whole(&job, &mut run)).map(Some);
        };
        let mut places = vec![job.source.clone(), job.out.clone()];
        // Other names are those of files in the source.
        let labels = request.labels.files.iter().map(|file| file.display().to_string());
        places.extend(labels.filter(|file| file.starts_with('/') || file.contains("://")));
        let Some(view) = site.run(job.clone(), &places, self.output).await? else {
            return Ok(None);
        };
        // This command may have joined the run of another.
        let job = conversion::Conversion {
            run: view.job.run().clone(),
            ..job
        };
        let summary = job
            .summary(&|task| view.ended(task), STEP_TASKS_MAX)
            .with_context(|| {
                format!(
                    "build {} has ended without a summary; run the same command again",
                    view.id
                )
            })?;
        let summary = block_in_place(|| run.summary(&summary))?;
        warn(&summary.source_warnings);
        Ok(Some(summary))
    }

    fn verify(&self, request: Request, view: &BuildView) -> anyhow::Result<()> {
        let storage = request.recipe.storage;
        let out = Base::open_existing(&self.out)?;
        let request = request.with_one_white(&out)?;
        let (account, sample) =
            imgcalc_jobs::convert::verify(out.clone(), request, now_ms(), &Display::new())?;
        let answers = (!sample.is_empty())
            .then(|| answers::compare(view, &sample))
            .transpose()?;
        let is_answered = !answers.as_ref().is_some_and(|answers| answers.contradicts);
        let value = json!({
            "verified": account.is_whole() && is_answered, "storage": storage, "out": out.url(), "account": account, "answers": answers,
        });
        let sentence = answers.map(|answers| answers.sentence());
        // A closed pipe must not hide the verdict.
        let printed = self.output.print(&value, |_| {
            account::of_verification(storage, out.url(), &account, sentence)
        });
        if let Some(why) = account.lacking().why_keep() {
            anyhow::bail!("keep the source: {why}. {}, and verify again", remedy(&account));
        }
        ensure!(
            is_answered,
            "keep the source: too many of the model's answers change"
        );
        printed
    }

    fn request(&self, view: &BuildView) -> anyhow::Result<Request> {
        let build = &view.build;
        let mut options = self.source.options(String::new());
        ensure!(
            options.fit.is_none() && options.labels.order.is_empty(),
            "the fit and the order of the classes are those of the build, so leave their options out"
        );
        let is_url = options.source.to_string_lossy().contains("://");
        let source = if is_url {
            options.source.clone()
        } else if self.verify {
            // The source may have been deleted.
            resolved(&std::path::absolute(&options.source)?)
        } else {
            options
                .source
                .canonicalize()
                .with_context(|| format!("cannot read {}", printable_path(&options.source)))?
        };
        let source = source
            .to_str()
            .context("the path of the source is not UTF-8")?
            .trim_end_matches('/');
        check_apart(source, &self.out_url()?)?;
        // Workers have other working directories.
        options
            .labels
            .files
            .iter_mut()
            .for_each(|file| *file = file.canonicalize().unwrap_or(file.clone()));
        let storage = match &self.storage {
            Some(text) => storage(text, view).with_context(|| format!("--as {text:?}"))?,
            None if self.is_for_students(view) => Storage::Format(of_students(view)?.0),
            None => recommended(view)?,
        };
        let model = build.model().map(|setup| &setup.model);
        let mut recipe = Recipe::new(&Base::open_existing(&build.base)?, &build.dataset, model, storage)?;
        ensure!(
            !self.smallest || storage.format().is_some(),
            "--smallest chooses the coder of columns, but {storage} means ordinary files"
        );
        recipe.is_smallest = self.smallest;
        if let Some(white) = options.white {
            recipe.set_white(white)?;
        }
        if self.is_for_students(view) {
            ensure!(
                !self.verify,
                "these columns are for students, and do not replace the source; there is nothing to verify"
            );
            recipe.is_scaled = of_students(view)?.1;
            options.labels.none |= self.source.as_typed().len() == 1;
        }
        Ok(Request {
            source: source.into(),
            name: self.name.clone().unwrap_or(build.name.clone()),
            recipe,
            labels: options.labels,
            classes: options.classes,
            prefix: options.prefix,
            copy_labels: self.copy_labels,
            keeps_places: self.exif,
        })
    }
}

fn storage(text: &str, view: &BuildView) -> anyhow::Result<Storage> {
    let spelled = if text.starts_with(|first: char| first.is_ascii_digit()) {
        text.parse().map(Storage::Format).map_err(anyhow::Error::from)
    } else {
        text.parse().map(Storage::Files).map_err(anyhow::Error::msg)
    };
    if spelled.is_err() && text == view.build.name {
        return named_format::confirmed(text, view).map(Storage::Format);
    }
    spelled
}

/// The frequencies that a build's students read, and whether they read JPEG files at a smaller scale.
fn of_students(view: &BuildView) -> anyhow::Result<(Format, bool)> {
    let id = &view.id;
    let found = view.plan().answer(&view.build).faster;
    let found = found
        .with_context(|| format!("build {id} has no answer yet; `imgcalc status {id}` shows its progress"))?;
    let students = found.best.and_then(|best| {
        Some((
            best.cascade.format.prefix(*best.cascade.keeps.last()?)?,
            best.cascade.scaled_jpeg,
        ))
    });
    students.with_context(|| {
        format!("{id} makes a model faster without students, so nothing would read columns. If you meant an earlier build of this name, `imgcalc ls` shows its id")
    })
}

fn recommended(view: &BuildView) -> anyhow::Result<Storage> {
    let id = &view.id;
    let plan = view.plan();
    let answer = plan.answer(&view.build);
    ensure!(
        plan.complete || view.build.confirm.is_none() || answer.confirmation.is_some(),
        "build {id} has no answer yet; `imgcalc status {id}` shows its progress"
    );
    if let Some(best) = answer
        .best(Default::default())
        .filter(|best| best.accuracy.is_none() && answer.confirmation.is_none())
    {
        anyhow::bail!(
            "{id} has measured no accuracy; to take its recommendation anyway, add --as {}",
            best.format
        );
    }
    let found = answer.confirmation.with_context(|| {
        format!("{id} has confirmed nothing yet; run `imgcalc confirm {id}`, or choose with --as")
    })?;
    ensure!(
        found.winner != Winner::Reference,
        "{id} has not shown that anything holds its margin, so keep your files; to convert all the same, add --as {}",
        found.featured().name
    );
    let used = found.used();
    let dataset =
        imgcalc_data::dataset::load_manifest(&Base::open_existing(&view.build.base)?, &view.build.dataset)?;
    let source_bytes = dataset.source_bytes as f64 / f64::from(dataset.splits.total());
    ensure!(
        used.bytes <= source_bytes || source_bytes == 0.0,
        "the answer of {id} takes {:.0} bytes an image, and your files only {source_bytes:.0}, so keep those; to convert all the same, add --as {}",
        used.bytes,
        used.name
    );
    Ok(used.name)
}
