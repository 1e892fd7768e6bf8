//! What a build needs for a tournament, and which specs get one.

use super::chain::effort::CHOOSING_IMAGES;
use super::gpu::has_gpu;
use crate::build::Build;
use crate::methods::joint::spec::has_usual_trials;
use crate::search::NetAlgorithm;
use crate::spec::{DatasetFacts, Spec, Surroundings};
use imgcalc_shared::dataset::UNLABELLED;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::net::{ScriptFacts, WeightsFacts};
use imgcalc_shared::serving::{Serving, ServingDevice};
use imgcalc_shared::task::{Start, Unlabelled};
use imgcalc_shared::training::{Net, Normalisation, Representation, WholeNet};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The model on the Hugging Face Hub that teaches, and its name in sentences.
pub const DINO: &str = "facebook/dinov2-small";
pub(super) const DINO_TITLE: &str = "DINOv2-Small";
/// The largest side of its pictures.
pub const DINO_SIDE: u32 = 224;

/// Only `named`, `unlabelled` and `previous` are part of the build's identity. The same command therefore continues a build, whatever the Hub offers by then.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tournament {
    /// `search.shelf`, sorted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub named: Option<Vec<WholeNet>>,
    /// The nets of the shelf whose weights were in the base when the build was submitted.
    pub shelf: Vec<ShelfWeights>,
    /// Those whose weights were not.
    pub missing: Vec<WholeNet>,
    /// Whether the spec's net starts from weights that have learned something.
    pub is_net_pretrained: bool,
    /// The validation images that the winner is trained on, or that its chain is scored on. It leaves out those that stand in for test images.
    pub validation_images: u32,
    /// The images in a row group of the dataset; 0 if it is not known.
    #[serde(default)]
    pub row_group: u32,
    #[serde(default)]
    pub node: Node,
    /// [`DINO`], if the base had it when the build was submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub teacher: Option<TeacherScript>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlabelled: Option<Unlabelled>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Previous<WeightsFacts>>,
    /// How its nets are timed if they will be served on a GPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu_serving: Option<Serving>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TeacherScript {
    pub digest: Digest,
    pub normalisation: Normalisation,
}

/// `[search.previous]`: the winner of an earlier search. A spec has the name of its weights, and a build has their facts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Previous<Weights> {
    /// The id of that search.
    pub build: String,
    pub weights: Weights,
    /// The shorter side of its pictures. It gets no larger ones.
    pub side: u16,
    /// Whether it was trained gently.
    pub keeps_statistics: bool,
    /// On the validation images of that search.
    pub accuracy: f64,
    /// The worker seconds that have gone into finding it.
    pub seconds: f64,
    /// Whether that was the same search on a smaller sample. `imgcalc find` then takes its cost off `--budget`.
    #[serde(default)]
    pub shares_budget: bool,
}

impl<Weights> Previous<Weights> {
    pub fn with_weights<Other>(&self, weights: Other) -> Previous<Other> {
        Previous {
            build: self.build.clone(),
            weights,
            side: self.side,
            keeps_statistics: self.keeps_statistics,
            accuracy: self.accuracy,
            seconds: self.seconds,
            shares_budget: self.shares_budget,
        }
    }
}

/// What the base has of the things that a tournament learns from, beside the dataset and the shelf.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SourcesToLearn {
    /// [`DINO`].
    pub teacher: Option<ScriptFacts>,
    /// The dataset of `search.unlabelled`.
    pub unlabelled: Option<DatasetFacts>,
    /// The weights of `search.previous`.
    pub previous: Option<WeightsFacts>,
}

/// How the workers of a build are grouped. For both numbers, 0 means 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// The GPUs that the workers of one machine can lend to each other.
    pub gpus: u16,
    /// The workers that are billed together.
    pub billed_workers: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShelfWeights {
    pub net: WholeNet,
    pub digest: Digest,
    pub normalisation: Normalisation,
}

impl Tournament {
    /// The part that tells builds apart.
    pub(crate) fn identity(&self) -> Option<Tournament> {
        let identity = Tournament {
            named: self.named.clone(),
            unlabelled: self.unlabelled,
            previous: self.previous.clone(),
            ..Tournament::default()
        };
        (identity != Tournament::default()).then_some(identity)
    }

    /// The digests of the weights, the script and the further dataset that it needs in the base.
    pub fn uses(&self) -> impl Iterator<Item = Digest> {
        let others = [
            self.teacher.map(|script| script.digest),
            self.unlabelled.map(|unlabelled| unlabelled.dataset),
            self.previous.as_ref().map(|previous| previous.weights.digest),
        ];
        let shelf = self.shelf.iter().map(|weights| weights.digest);
        shelf.chain(others.into_iter().flatten())
    }
}

impl Build {
    /// Its dataset, and that of its unlabelled images.
    pub fn datasets(&self) -> impl Iterator<Item = Digest> + use<> {
        let unlabelled = self
            .tournament
            .as_ref()
            .and_then(|tournament| tournament.unlabelled);
        std::iter::once(self.dataset).chain(unlabelled.map(|unlabelled| unlabelled.dataset))
    }

    /// The places in the validation split of the images that its winner may be trained on.
    pub fn learned_validation_images(&self) -> Range<u32> {
        let joinable = self
            .tournament
            .as_ref()
            .map_or(0, |tournament| tournament.validation_images);
        let first = self.images.validation_from;
        first..first + joinable.saturating_sub(CHOOSING_IMAGES[0])
    }

    /// The same build, planned for such machines.
    pub fn on_nodes(mut self, node: Node) -> Build {
        if let Some(tournament) = &mut self.tournament {
            tournament.node = node;
        }
        self
    }
}

impl Spec {
    /// The nets whose weights a tournament would use. A detector takes only a ResNet as its backbone.
    pub fn shelf(&self) -> Vec<WholeNet> {
        let has_time = self.search.joint.is_some_and(|joint| joint.time.is_some());
        let is_wanted = |net: &WholeNet| {
            let is_backbone = matches!(net, WholeNet::Resnet18 | WholeNet::Resnet50);
            has_time
                && self.search.shelf.as_ref().is_none_or(|named| named.contains(net))
                && (self.net.detector().is_none() || is_backbone)
        };
        WholeNet::SHELF.into_iter().filter(is_wanted).collect()
    }

    /// Whether [`DINO`] may teach. A spec that names its shelf wants no other pretrained net.
    pub fn allows_dino(&self) -> bool {
        !self.shelf().is_empty() && self.search.shelf.is_none() && self.net.detector().is_none()
    }
}

/// `None` for a spec that asks for searches which a tournament does not run. They then run one after the other.
pub(crate) fn resolve(
    spec: &Spec,
    build: &Build,
    surroundings: &Surroundings,
) -> Result<Option<Tournament>, FieldError> {
    let nets = build.search_nets.as_ref();
    let is_suited = build.joint.is_some_and(|joint| joint.time.is_some())
        && build.embedding.is_none()
        && nets.is_some_and(|search| search.algorithm == NetAlgorithm::Random {})
        && spec.search.hyper.as_ref().is_none_or(has_usual_trials)
        && matches!(build.scratch.representation, Representation::Picture(_));
    let needs = "That needs search.joint.time, pictures as the input, and a random search over nets; and it runs neither the \
                 embedding nor a [search.hyper] of your own";
    let joint = build.joint.unwrap_or_default();
    for (field, value) in [
        ("search.joint.lose", joint.lose),
        ("search.joint.bytes", joint.bytes),
    ] {
        if let Some(value) = value {
            ensure(
                is_suited,
                field,
                value,
                format!("only a tournament ends with a chain. {needs}"),
            )?;
        }
    }
    for (field, value) in [
        (
            "search.joint.serve_on",
            joint.serve_on.map(|device| format!("{:?}", device.name())),
        ),
        (
            "search.joint.serve_cores",
            joint.serve_cores.map(|cores| cores.to_string()),
        ),
        (
            "search.unlabelled",
            spec.search.unlabelled.as_ref().map(|name| format!("{name:?}")),
        ),
        (
            "search.previous",
            spec.search.previous.as_ref().map(|_| "{…}".into()),
        ),
        (
            "search.joint.keep_batches",
            joint.keep_batches.then(|| "true".into()),
        ),
    ] {
        if let Some(value) = value {
            ensure(
                is_suited,
                field,
                value,
                format!("only a tournament uses it. {needs}"),
            )?;
        }
    }
    ensure(
        joint.serve_on != Some(ServingDevice::Cuda) || !build.hardware.starts_with("cpu-"),
        "search.joint.serve_on",
        "\"cuda\"",
        "the workers have no GPU to time the nets on; search on a machine with one, or serve on \"cpu\"",
    )?;
    let mut named = spec.search.shelf.clone();
    if let Some(named) = &mut named {
        let allowed = format!("only a tournament has a shelf. {needs}");
        ensure(is_suited, "search.shelf", "[…]", allowed)?;
        let names = WholeNet::SHELF.map(|net| net.net().name()).join(", ");
        for net in named.iter() {
            let allowed = format!("the shelf has {names}");
            ensure(
                WholeNet::SHELF.contains(net),
                "search.shelf",
                net.net().name(),
                allowed,
            )?;
        }
        named.sort();
        named.dedup();
    }
    if !is_suited {
        return Ok(None);
    }
    let splits = surroundings.dataset.splits;
    let mut tournament = Tournament {
        named,
        is_net_pretrained: build.start != Start::Scratch
            || surroundings
                .script
                .as_ref()
                .is_some_and(|script| script.pretrained.is_some()),
        validation_images: if splits.test > 0 {
            splits.validation - build.images.validation_from
        } else {
            build.images.validation
        },
        row_group: surroundings.dataset.source.row_group,
        teacher: surroundings.sources.teacher.as_ref().and_then(|script| {
            Some(TeacherScript {
                digest: script.digest,
                normalisation: script.pretrained?,
            })
        }),
        unlabelled: unlabelled(spec, surroundings)?,
        previous: previous(spec, build, surroundings)?,
        gpu_serving: gpu_serving(build),
        ..Tournament::default()
    };
    for net in spec.shelf() {
        let facts = surroundings.shelf.iter().find(|facts| facts.net == net.net());
        match facts.map(|facts| (facts.digest, facts.representation)) {
            Some((digest, Representation::Picture(normalisation))) => tournament.shelf.push(ShelfWeights {
                net,
                digest,
                normalisation,
            }),
            _ => tournament.missing.push(net),
        }
    }
    Ok(Some(tournament))
}

/// Whoever serves on a GPU has its cores to decode with, and sends large batches.
fn gpu_serving(build: &Build) -> Option<Serving> {
    let joint = build.joint?;
    let is_on_gpu = joint
        .serve_on
        .map_or(has_gpu(build), |device| device == ServingDevice::Cuda);
    is_on_gpu.then(|| Serving {
        device: ServingDevice::Cuda,
        cores: joint
            .serve_cores
            .unwrap_or(build.threads.clamp(1, Serving::CORES_MAX)),
        batch: build.batch.min(if build.net.detector().is_some() {
            Serving::BATCH_MAX
        } else {
            Serving::GPU_BATCH_MAX
        }),
    })
}

fn unlabelled(spec: &Spec, surroundings: &Surroundings) -> Result<Option<Unlabelled>, FieldError> {
    let Some((name, images)) = spec
        .search
        .unlabelled
        .as_ref()
        .zip(surroundings.sources.unlabelled.as_ref())
    else {
        return Ok(None);
    };
    let labelled = &surroundings.dataset;
    let refuse_unless = |holds: bool, why: &str| ensure(holds, "search.unlabelled", format!("{name:?}"), why);
    refuse_unless(
        spec.net.detector().is_none(),
        "only a classifier learns from unlabelled images",
    )?;
    refuse_unless(
        images.source.class_names == [UNLABELLED],
        "that dataset has labels; `imgcalc find --unlabelled` imports one without",
    )?;
    refuse_unless(
        (images.size, images.channels) == (labelled.size, labelled.channels),
        "its images must have the size and the channels of the labelled ones",
    )?;
    Ok(Some(Unlabelled {
        dataset: images.digest,
        images: images.splits.train,
    }))
}

fn previous(
    spec: &Spec,
    build: &Build,
    surroundings: &Surroundings,
) -> Result<Option<Previous<WeightsFacts>>, FieldError> {
    let Some((previous, weights)) = spec
        .search
        .previous
        .as_ref()
        .zip(surroundings.sources.previous.as_ref())
    else {
        return Ok(None);
    };
    within("search.previous.side", previous.side, 1..=u16::MAX)?;
    within("search.previous.accuracy", previous.accuracy, 0.0..=1.0)?;
    within("search.previous.seconds", previous.seconds, 0.0..=1e12)?;
    let refuse_unless = |holds: bool, why: &str| {
        ensure(
            holds,
            "search.previous.build",
            format!("{:?}", previous.build),
            why,
        )
    };
    refuse_unless(
        weights.net.truth() == build.net.truth(),
        "its winner and this search's net do not find the same things: classes, boxes or masks",
    )?;
    refuse_unless(
        weights.channels == build.channels,
        "one of the two searches has grey images, and the other has colour; give both the same --net",
    )?;
    refuse_unless(
        !matches!(weights.net, Net::Torchscript { .. }) || weights.net == build.net,
        "its winner is the net that it was given; name that one with --net here too",
    )?;
    refuse_unless(
        matches!(weights.representation, Representation::Picture(_)),
        "its winner does not read pictures",
    )?;
    Ok(Some(previous.with_weights(weights.clone())))
}
