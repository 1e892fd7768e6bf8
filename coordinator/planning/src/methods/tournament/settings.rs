//! What a build needs for a tournament, and which specs get one.

use crate::build::Build;
use crate::methods::joint::spec::has_usual_trials;
use crate::search::NetAlgorithm;
use crate::spec::{Spec, Surroundings};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::serving::ServingDevice;
use imgcalc_shared::task::Start;
use imgcalc_shared::training::{Normalisation, Representation, WholeNet};
use serde::{Deserialize, Serialize};

/// Only `named` is part of the build's identity. The same command therefore continues a build, whatever the Hub offers by then.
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
        Some(Tournament {
            named: Some(self.named.clone()?),
            ..Tournament::default()
        })
    }
}

impl Build {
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
