//! `imgcalc find --model`: adds the model, imports a sample with its original files, and writes the spec that tests the two.

use super::{Args, PATIENCE, import, save};
use crate::run::gpus;
use crate::run::weights::name_of;
use imgcalc_client::{spec_file, units};
use imgcalc_data::Base;
use imgcalc_data::files::avif;
use imgcalc_data::import::{Imported, Options, is_about_fit, preview};
use imgcalc_planning::plan::{Forecast, Prices};
use imgcalc_planning::spec::match_labels;
use imgcalc_planning::spec::preset::NO_AVIF;
use imgcalc_program::{note, printable};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, ModelFacts, model_name_key};
use std::path::{Path, PathBuf};

/// The default number of images. Four fifths of them prove one point, unless the answers are very unsteady.
pub(super) const LIMIT: u32 = 5_000;
/// A model reads only the originals. The dataset's own pixels are thumbnails, so that it serves every model.
const THUMBNAIL: Size = Size::square(32);
/// Maximum number of local workers by default, unless there are more GPUs. Each holds the model in memory.
const WORKERS_MAX: u16 = 4;

impl Args {
    /// Returns the spec.
    pub(super) fn prepare_for_model(&self, place: &Path, data_dir: &Path) -> anyhow::Result<PathBuf> {
        let name = self.name()?;
        let base = self.base(data_dir)?;
        let model = name_of("model", &place.to_string_lossy());
        let facts = self.running.add(place, self.size, base.url(), &model)?;
        facts.check_normalisation().map_err(anyhow::Error::msg)?;
        if self.speed.faster {
            crate::run::model::say_drop_in_limits(&facts);
            let mut table = self.faster_table(Some(&facts), data_dir)?;
            let (dataset, earlier) = self.import_for_proof(&base, &facts, data_dir)?;
            if let Some(file) = earlier {
                table += &format!(
                    "earlier = {}\n",
                    toml::Value::try_from(std::path::absolute(file)?)?
                );
            }
            return self.save_for_model(&dataset, &facts, &table, data_dir);
        }
        let dataset = self.import_originals(&base, &name, &facts)?;
        let more = if avif::is_available() { "" } else { NO_AVIF };
        self.save_for_model(&dataset, &facts, more, data_dir)
    }

    /// Returns the spec. `more` follows the fields of its `[confirm]`.
    pub(super) fn save_for_model(
        &self,
        dataset: &str,
        facts: &ModelFacts,
        more: &str,
        data_dir: &Path,
    ) -> anyhow::Result<PathBuf> {
        let name = self.name_with_model()?;
        let base = self.base(data_dir)?;
        // Another `find` may give the same file other prompts or options. It must not change what this spec means.
        let described = facts.to_bytes();
        let model = format!("model-{}", Digest::of(&described).short());
        base.put(&model_name_key(&model), described)?;
        let cores = super::cores();
        let workers = self.workers.unwrap_or_else(|| {
            // Bad GPUs count too. The threads that follow from this are part of the build, which a repair must not change.
            let gpus = if self.site.is_here() {
                gpus::trials().len()
            } else {
                0
            };
            cores.min(WORKERS_MAX).max(gpus as u16)
        });
        let store = self
            .store
            .as_ref()
            .map_or(String::new(), |store| format!("store = \"{store}\"\n"));
        let title = self
            .model
            .as_ref()
            .map_or("the trained reference".into(), |place| place.to_string_lossy());
        let title = toml::Value::from(&*title);
        let protection = self.protection.fields();
        let text = format!(
            "{}\nname = \"{name}\"\nbase = {}\ndataset = \"{dataset}\"\nmodel = \"{model}\"\nmodel_title = {title}\n{store}\n[confirm]\nlose = {:?}\nfor = \"{}\"\n{protection}{more}\n[workers]\ncount = {workers}\nthreads = {}\n",
            super::spec::HEAD,
            toml::Value::from(base.url()),
            self.lose(),
            self.goal.goal().name(),
            self.site.threads().unwrap_or(cores.div_ceil(workers))
        );
        let file = spec_file::parse(text.as_bytes(), Path::new(""))?;
        let build = file.spec.resolve(&spec_file::surroundings(
            &file,
            spec_file::dataset(&file)?,
            "any".into(),
        )?)?;
        if let Some(faster) = build.faster().filter(|faster| !faster.labels.is_empty()) {
            note!("labels from the table: {}", faster.labels.len());
        }
        if !self.site.is_here() {
            return save(data_dir, self.budget, &build.name, &text);
        }
        let threads = f64::from(build.threads);
        let forecast = Forecast::before(&build, Prices::of_model(facts.seconds / threads));
        let seconds = forecast.total_seconds() * threads / f64::from(cores);
        note!(
            "a first run takes about {} on this machine's cores. After Ctrl-C, the same command continues",
            units::time_left(seconds)
        );
        if self.speed.faster && facts.model.takes_students() {
            note!("students with few images finish sooner; --student-time shortens their training");
        }
        if seconds > PATIENCE {
            note!(
                "if time is short, use a GPU with the extra `gpu`, or a lower --limit; proving {} % takes at least {:.0} images",
                100.0 * self.lose(),
                4.0 / self.lose()
            );
        }
        save(data_dir, self.budget, &build.name, &text)
    }

    /// The options of an import, without a name.
    pub(super) fn options_for_model(&self, facts: &ModelFacts, limit: u32) -> anyhow::Result<Options> {
        let mut options = Options {
            size: Some(THUMBNAIL),
            split: "20/80".parse().map_err(anyhow::Error::msg)?,
            limit: Some(limit),
            sample: Some(limit),
            originals: true,
            ..self.images.options(String::new())
        };
        options.labels.boxes = facts.model.needs_boxes();
        anyhow::ensure!(
            !(options.labels.boxes && options.labels.none),
            "mAP needs the labels; leave --no-labels out"
        );
        options.fit = options.labels.boxes.then_some(Fit::Stretch);
        Ok(options)
    }

    /// Returns the name of the dataset.
    fn import_originals(&self, base: &Base, name: &str, facts: &ModelFacts) -> anyhow::Result<String> {
        let limit = self.limit.unwrap_or(LIMIT);
        let mut options = self.options_for_model(facts, limit)?;
        options.labels.none = options.labels.none || !has_labels(base, &options, facts)?;
        options.name = format!(
            "{name:.55}-{}",
            if options.labels.none { "files" } else { "labelled" }
        );
        let imported = import::with_progress(base, &options)?.imported;
        let manifest = &imported.manifest;
        let splits = manifest.splits;
        note!(
            "images: {} to choose on and {} to test on, {} in all{}",
            splits.train,
            splits.validation + splits.test,
            units::bytes(manifest.source_bytes as f64),
            if splits.total() >= limit {
                "; a random sample, which --limit changes"
            } else {
                ""
            }
        );
        say_remarks(&imported);
        Ok(options.name)
    }
}

pub(super) fn say_remarks(imported: &Imported) {
    let manifest = &imported.manifest;
    if let Some(first) = manifest.skipped.first() {
        note!(
            "skipped: {}, such as {}: {}",
            manifest.skipped_count,
            printable(&first.name),
            printable(&first.reason)
        );
    }
    // How the thumbnails were fitted does not matter.
    for found in manifest.notes.iter().filter(|found| !is_about_fit(found)) {
        note!(
            "{}{}",
            if imported.warnings.contains(found) {
                "warning: "
            } else {
                ""
            },
            printable(found.to_string())
        );
    }
}

/// Whether an option names labels.
pub(super) fn wants_labels(options: &Options) -> bool {
    let labels = &options.labels;
    labels.boxes
        || !labels.label_columns.is_empty()
        || labels.class_level.is_some()
        || !options.classes.is_empty()
        || !labels.files.is_empty() && labels.group_column.is_none()
}

/// Whether the source has labels that are the model's classes. That is an error only if an option has named labels.
pub(super) fn has_labels(base: &Base, options: &Options, facts: &ModelFacts) -> anyhow::Result<bool> {
    let is_wanted = wants_labels(options);
    if !is_wanted && facts.model.answer() != Answer::Class {
        note!(
            "labels are not used: only a classifier, or a detector with --loss map, is scored against them"
        );
        return Ok(false);
    }
    let why = match preview(imgcalc_program::arguments::local(base.url()).ok(), options, &())
        .map(|found| match_labels(facts, &found.classes))
    {
        Ok(Ok(_)) => return Ok(true),
        Ok(Err(why)) if is_wanted => anyhow::bail!("the labels cannot be used: {why}"),
        Err(error) if is_wanted => return Err(error),
        Ok(Err(why)) => why,
        Err(_) => "none were found; `imgcalc data import --dry-run` says why".into(),
    };
    // With --faster, a table may have others.
    let effect = if options.keeps_splits {
        ""
    } else {
        ", so changed answers are counted"
    };
    note!("the source's labels are not used{effect}: {why}");
    Ok(false)
}
