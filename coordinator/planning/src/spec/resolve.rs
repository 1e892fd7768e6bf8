//! Resolves a spec to a build, using facts that only the dataset, the files in the base and the hardware
//! provide.

mod baselines;
mod detector;
mod images;
mod net;
mod start;

pub use crate::spec::model::match_labels;

use super::{Method, Spec, StartSpec};
use crate::build::{Build, Settings, Width, profile_batch};
use crate::methods::chain::Strategy;
use crate::methods::design::Design;
use crate::methods::nets::settings::NetSearch;
use crate::methods::trials::settings::HyperSearch;
use crate::versions::BuildVersions;
use imgcalc_shared::dataset::{Manifest, ObjectRef, Splits, Truth, UNLABELLED};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::ModelFacts;
use imgcalc_shared::net::{ScriptFacts, WeightsFacts};
use imgcalc_shared::space::Space;
use imgcalc_shared::task::Versions;
use imgcalc_shared::training::Net;

/// The facts about a dataset that a build needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatasetFacts {
    pub digest: Digest,
    /// Size of the images in pixels.
    pub size: Size,
    /// 1 or 3.
    pub channels: u16,
    pub classes: u32,
    /// Number of images in each split.
    pub splits: Splits,
    /// Whether the original JPEG source files are stored with the dataset.
    pub has_jpeg_files: bool,
    /// Whether the images have classes, boxes or masks.
    pub truth: Truth,
    /// The labels of all images; empty if they are not known.
    pub labels: Vec<u16>,
    pub source: SourceFacts,
    /// Whether this installation can store the images as AVIF.
    pub has_avif: bool,
}

/// What a dataset's manifest says about its source, if anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceFacts {
    pub size: Option<Size>,
    /// Total size of its files; 0 if it is not known.
    pub bytes: u64,
    pub groups: Option<ObjectRef>,
    pub class_names: Vec<String>,
    pub has_originals: bool,
    /// The images in a row group; 0 if it is not known.
    pub row_group: u32,
    /// See [`crate::confirm::Reference::are_frames`].
    pub are_frames: bool,
    /// The number of images beyond the first of their group of near-duplicates.
    pub near_duplicates: u32,
    /// Whether the user has named groups, such as patients.
    pub has_named_groups: bool,
    pub white: Option<std::num::NonZeroU16>,
}

/// The facts from outside the spec that a build depends on.
#[derive(Clone, Debug, PartialEq)]
pub struct Surroundings {
    /// Absolute URL of the base.
    pub base: String,
    /// The dataset that the spec names.
    pub dataset: DatasetFacts,
    /// Hardware class of the workers, used if the spec names none.
    pub hardware: String,
    /// The script that the spec uses as its net, if any.
    pub script: Option<ScriptFacts>,
    /// The weights in the base from which trainings start, if the spec names any.
    pub weights: Option<WeightsFacts>,
    /// The weights of [`Spec::shelf`] that the base has.
    pub shelf: Vec<WeightsFacts>,
    /// What else a tournament learns from.
    pub sources: super::tournament::SourcesToLearn,
    /// The model that the spec names, if any.
    pub model: Option<ModelFacts>,
    pub faster: super::FasterFacts,
}

impl From<&Manifest> for DatasetFacts {
    fn from(manifest: &Manifest) -> Self {
        DatasetFacts {
            digest: manifest.digest,
            size: manifest.size,
            channels: manifest.channels,
            classes: manifest.classes.len() as u32,
            splits: manifest.splits,
            has_jpeg_files: manifest.jpeg_files.is_some(),
            truth: manifest.truth(),
            labels: Vec::new(),
            source: SourceFacts {
                size: manifest.source_size,
                bytes: manifest.source_bytes,
                groups: manifest.groups.clone(),
                class_names: manifest.classes.clone(),
                white: manifest.fit.white(),
                near_duplicates: manifest.near_duplicates(),
                has_named_groups: manifest.has_named_groups(),
                are_frames: false,
                row_group: manifest.row_group,
                has_originals: !manifest.originals.is_empty(),
            },
            has_avif: false,
        }
    }
}

impl Spec {
    /// The preset that supplies the fields omitted from `[space]`.
    pub fn space_preset(&self) -> &str {
        self.space.preset.as_deref().unwrap_or(match self.training.start {
            StartSpec::Weights(_) => "pictures",
            StartSpec::Scratch | StartSpec::Task(_) => "sigmod24",
        })
    }

    pub fn design_space(&self) -> Space {
        let preset = Space::preset(self.space_preset()).expect("a checked spec names a preset");
        Space {
            samplings: self.space.samplings.clone().unwrap_or(preset.samplings),
            blocks: self.space.blocks.clone().unwrap_or(preset.blocks),
            keeps: self.space.keeps.clone().unwrap_or(preset.keeps),
            quants: self.space.quants.clone().unwrap_or(preset.quants),
            shapes: self.space.shapes.clone().unwrap_or(preset.shapes),
            channel_keeps: self.space.channel_keeps.clone().unwrap_or(preset.channel_keeps),
            channel_quants: self.space.channel_quants.clone().unwrap_or(preset.channel_quants),
            growths: self.space.growths.clone().unwrap_or(preset.growths),
            dead_zones: self.space.dead_zones.clone().unwrap_or(preset.dead_zones),
            sides: preset.sides,
        }
    }

    /// Resolves the spec to a build. Fails with the first field that does not fit the dataset or the files in
    /// the base.
    pub fn resolve(&self, surroundings: &Surroundings) -> Result<Build, FieldError> {
        if let Some(name) = &self.model {
            return self.resolve_model(name, surroundings);
        }
        ensure(
            self.faster.is_none(),
            "faster",
            "{…}",
            "it needs a `model`; `imgcalc find --faster` trains one first",
        )?;
        if let Some(store) = self.store {
            let value = format!("\"{store:?}\"").to_lowercase();
            return Err(FieldError::new(
                "store",
                value,
                "it applies only with `model`; leave it out",
            ));
        }
        let mut spec = self.completed(surroundings)?;
        if spec.search.joint.is_some() {
            spec.confirm.get_or_insert_default();
        }
        spec.leave_out_trainings(&surroundings.dataset)?;
        let design = spec.resolve_design(surroundings)?;
        // Other presets have other epochs and blocks, which some fields must fit.
        super::check::check(&spec)?;
        spec.build(surroundings, design)
    }

    pub(crate) fn build(
        &self,
        surroundings: &Surroundings,
        design: Option<Design>,
    ) -> Result<Build, FieldError> {
        let dataset = &surroundings.dataset;
        detector::check(self, dataset.truth)?;
        let mut space = self.space_for(dataset.channels)?;
        if let Some(script) = &surroundings.script {
            net::restrict(&mut space, script, dataset.size);
        }
        let (feasible, infeasible) = space.split(dataset.size);
        if feasible.is_empty() {
            let why = infeasible
                .first()
                .map_or("the space is empty".to_string(), |(format, why)| {
                    format!("{format}: {why}")
                });
            let Size { height, width } = dataset.size;
            let allowed = format!("none of them can hold the dataset's {height}x{width} images ({why})");
            let value = format!("{} formats", infeasible.len());
            return Err(FieldError::new("space", value, allowed));
        }
        if design.is_some() {
            crate::spec::design::check_space(&feasible)?;
        }
        let training = &self.training;
        let images = self.images(dataset)?;
        let sample = dataset.splits.validation.max(dataset.splits.train);
        let allowed = format!("a batch is taken from one split, and the largest has {sample} images");
        let hardware = self.profile.hardware.as_ref().unwrap_or(&surroundings.hardware);
        let usual = crate::spec::joint::profile_batch(self, hardware, dataset.size)
            .unwrap_or(profile_batch(hardware, dataset.size));
        let batch = self.profile.batch.unwrap_or(usual.min(sample));
        ensure(batch <= sample, "profile.batch", batch, allowed)?;

        let net = self.net_of(surroundings)?;
        let (mut scratch, mut transfer) = training.hypers();
        let representation = self.representation(surroundings);
        (scratch.representation, transfer.representation) = (representation, representation);
        super::space::check_input(&space, representation)?;
        let shapes = net::Shapes {
            space: &space,
            feasible: &[&feasible[..], &design.as_ref().map_or(Vec::new(), Design::starts)].concat(),
            size: dataset.size,
            channels: dataset.channels,
        };
        shapes.check(&self.net, surroundings.script.as_ref())?;
        shapes.check_augment(&scratch.augment)?;
        let start = self.start_of(surroundings, &net)?;
        let baselines = self.baselines(surroundings, &scratch.augment)?;
        let sensitivity = self.sensitivity_of(&space, &feasible)?;
        let strategy = sensitivity
            .as_ref()
            .map_or(training.strategy, |_| Strategy::Scratch);
        let mut settings = Settings::default();
        settings.put(design);
        settings.put(self.embedding_search());
        settings.put(sensitivity);
        settings.put(self.search_nets_of(&feasible)?);
        settings.put(self.search_hyper_of(&feasible)?);
        settings.put(self.search.joint);
        let mut build = Build {
            name: self.name.clone(),
            base: surroundings.base.clone(),
            dataset: dataset.digest,
            dataset_name: self.dataset.clone(),
            size: dataset.size,
            channels: dataset.channels,
            classes: dataset.classes,
            images,
            space,
            net,
            scratch,
            transfer,
            strategy,
            compared: training.compare.clone(),
            start,
            segments: self.chain.segments.unwrap_or(1),
            buckets: self.buckets.count,
            buckets_sampled: self.buckets.sampled,
            formats_per_bucket: self.buckets.formats_per_bucket,
            choice: self.buckets.choice,
            choice_seed: self.buckets.seed,
            settings,
            batch,
            hardware: hardware.clone(),
            baselines,
            baselines_own_training: (self.baselines.own_training)
                .unwrap_or(self.baselines.files.is_some() || !self.baselines.jpeg_qualities.is_empty()),
            threads: self.workers.threads,
            times: self.answer.times.clone(),
            spaces: self.answer.spaces.clone(),
            confirm: None,
            table: None,
            is_pinned: false,
            budget: self.budget.map(Into::into),
            amendments: Vec::new(),
            versions: BuildVersions::new(Versions::current().clone()),
            width: Some(Width {
                workers: self.workers.count,
                keeps_segments: self.chain.segments.is_some(),
                rules: Some(crate::versions::Rules::V0_5),
                has_portable_id: false,
            }),
            detours: Default::default(),
        };
        build
            .settings
            .put(super::tournament::resolve(self, &build, surroundings)?);
        let confirm = self.confirm.as_ref().map(|spec| spec.resolve(&build, dataset));
        build.confirm = confirm.transpose().map_err(|error| error.of("confirm"))?;
        super::confirm::imply(&mut build, dataset);
        let unmeasured = build.time_budgets().find(|(_, time)| {
            time.needs_jpeg() && !build.baselines.iter().any(|files| files.is_whole_jpeg())
        });
        match unmeasured {
            Some((field, time)) => {
                let allowed = "no JPEG files of full-size images are measured; add \"jpeg-75\" to baselines.files, or \
                               write the budget as a multiple of `fastest`";
                Err(FieldError::new(field, time, allowed))
            }
            None => Ok(build),
        }
    }

    /// Without labels, only the search by embedding can run, and nothing verifies it.
    fn leave_out_trainings(&mut self, dataset: &DatasetFacts) -> Result<(), FieldError> {
        if dataset.source.class_names != [UNLABELLED] {
            return Ok(());
        }
        let trains = self.method != Method::Embedding
            || *self.embedding.verify.get_or_insert(false)
            || self.confirm.is_some()
            || self.search != Default::default()
            || self.baselines != Default::default();
        self.baselines.files = Some(Vec::new());
        ensure(
            !trains,
            "dataset",
            format!("{:?}", self.dataset),
            "it has no labels, so no net can be trained on it; test a `model` on it, or use `method = \"embedding\"` without verify, baselines, searches and [confirm]",
        )
    }

    /// The net of the build. A script is identified by the digest of its bytes instead of its name.
    fn net_of(&self, surroundings: &Surroundings) -> Result<Net, FieldError> {
        let Net::Torchscript { script } = &self.net else {
            return Ok(self.net.clone());
        };
        let value = format!("{script:?}");
        let allowed = format!("the base {} has no script of that name", surroundings.base);
        let facts = surroundings.script.as_ref();
        let facts = facts.ok_or_else(|| FieldError::new("net.script", &value, allowed))?;
        let classes = surroundings.dataset.classes;
        let allowed = format!(
            "the script distinguishes {} classes, but the dataset {:?} has {classes}: export the net again with --classes {classes}",
            facts.classes, self.dataset
        );
        ensure(
            facts.adapts || u32::from(facts.classes) == classes,
            "net.script",
            &value,
            allowed,
        )?;
        let channels = surroundings.dataset.channels;
        let allowed = format!(
            "the script takes images with {} channels, but those of {:?} have {channels}: export the net again with --channels {channels}, or import the dataset with as many channels as the script takes",
            facts.channels, self.dataset
        );
        ensure(
            facts.adapts || facts.channels == channels,
            "net.script",
            &value,
            allowed,
        )?;
        Ok(facts.net())
    }

    fn search_nets_of(&self, feasible: &[Format]) -> Result<Option<NetSearch>, FieldError> {
        let Some(spec) = &self.search.nets else {
            return Ok(None);
        };
        is_of_space("search.nets.format", spec.format, feasible)?;
        let (scratch, _) = self.training.hypers();
        Ok(Some(spec.search(scratch.epochs)))
    }

    fn search_hyper_of(&self, feasible: &[Format]) -> Result<Option<HyperSearch>, FieldError> {
        let Some(spec) = &self.search.hyper else {
            return Ok(None);
        };
        is_of_space("search.hyper.format", spec.format, feasible)?;
        let (scratch, _) = self.training.hypers();
        Ok(Some(spec.search(scratch.epochs)))
    }
}

/// Checks that a format named for a search belongs to the space: other formats have no profile and no columns.
fn is_of_space(field: &str, format: Option<Format>, feasible: &[Format]) -> Result<(), FieldError> {
    let Some(format) = format else {
        return Ok(());
    };
    let allowed = "is not a format in [space] that fits the dataset's images; name another, or leave it out and set \
                   `time`";
    ensure(feasible.contains(&format), field, format, allowed)
}

#[cfg(test)]
mod tests;
