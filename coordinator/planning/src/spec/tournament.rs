//! Resolves the settings of a tournament.

use crate::build::Build;
use crate::methods::nets::settings::NetAlgorithm;
use crate::methods::tournament::gpu::has_gpu;
use crate::methods::tournament::settings::{Previous, ShelfWeights, TeacherScript, Tournament};
use crate::spec::joint::has_usual_trials;
use crate::spec::{DatasetFacts, Spec, Surroundings};
use imgcalc_shared::dataset::UNLABELLED;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::net::{ScriptFacts, WeightsFacts};
use imgcalc_shared::serving::{Serving, ServingDevice};
use imgcalc_shared::task::{Start, Unlabelled};
use imgcalc_shared::training::{Net, Representation, WholeNet};

/// What the base has of the things that a tournament learns from, beside the dataset and the shelf.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SourcesToLearn {
    /// `DINO`.
    pub teacher: Option<ScriptFacts>,
    /// The dataset of `search.unlabelled`.
    pub unlabelled: Option<DatasetFacts>,
    /// The weights of `search.previous`.
    pub previous: Option<WeightsFacts>,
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

    /// Whether `DINO` may teach. A spec that names its shelf wants no other pretrained net.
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
    let nets = build.search_nets();
    let is_suited = build.joint().is_some_and(|joint| joint.time.is_some())
        && build.embedding().is_none()
        && nets.is_some_and(|search| search.algorithm == NetAlgorithm::Random {})
        && spec.search.hyper.as_ref().is_none_or(has_usual_trials)
        && matches!(build.scratch.representation, Representation::Picture(_));
    let needs = "That needs search.joint.time, pictures as the input, and a random search over nets; and it runs neither the \
                 embedding nor a [search.hyper] of your own";
    let joint = build.joint().copied().unwrap_or_default();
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
    let joint = build.joint()?;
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
