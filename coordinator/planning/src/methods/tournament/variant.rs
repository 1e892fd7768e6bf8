//! The nets that may compete: the spec's and those of the shelf, whole, truncated and zoomed.

use super::settings::Tournament;
use crate::build::Build;
use imgcalc_shared::task::Start;
use imgcalc_shared::training::WholeNet::{
    EfficientnetB0, MobilenetV4ConvSmall, Mobilenetv3Large100, Mobilenetv3Small100, Resnet18, Resnet50,
};
use imgcalc_shared::training::{Backbone, Detector, Net, Representation, WholeNet};
use std::ops::RangeInclusive;

/// The nets of the shelf and where they are cut, in the order in which a budget pays for them.
const ORDER: [(WholeNet, Option<u16>); 16] = [
    (Mobilenetv3Small100, None),
    (MobilenetV4ConvSmall, None),
    (Mobilenetv3Large100, None),
    (Mobilenetv3Large100, Some(16)),
    (Mobilenetv3Small100, Some(16)),
    (MobilenetV4ConvSmall, Some(16)),
    (EfficientnetB0, None),
    (Mobilenetv3Large100, Some(8)),
    (EfficientnetB0, Some(16)),
    (Resnet18, None),
    (Resnet18, Some(8)),
    (Resnet50, None),
    (Resnet18, Some(16)),
    (Resnet50, Some(16)),
    (Mobilenetv3Small100, Some(8)),
    (Resnet18, Some(4)),
];
/// Where the user's own pretrained net is cut.
const OWN_STRIDES: [Option<u16>; 4] = [None, Some(16), Some(8), Some(4)];
/// Where a branch of the winner is cut.
const BRANCH_STRIDES: [Option<u16>; 3] = [None, Some(16), Some(8)];
const WHOLE_STRIDE: u16 = 32;
/// Zooming ends at this side, which is near to what the nets of the shelf were trained on.
const ZOOMED_SIDE_MAX: u16 = 192;
/// A zoomed net must get this share of the largest side. Otherwise, larger pictures would serve it better.
const ZOOMED_SIDE_SHARE: f64 = 0.7;

/// A net with its first weights.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Variant {
    pub(super) net: Net,
    pub(super) start: Start,
    pub(super) representation: Representation,
    /// The shorter sides of the pictures that it may get.
    pub(super) sides: RangeInclusive<u16>,
    pub(super) origin: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Origin {
    Shelf,
    /// The spec's net or a part of it, with pretrained weights.
    Spec,
    /// The winner of an earlier search.
    Previous,
    Random,
}

impl Variant {
    pub(super) fn is_pretrained(&self) -> bool {
        self.origin != Origin::Random
    }

    pub(super) fn has_head(&self) -> bool {
        self.is_pretrained() && self.net.detector().is_none()
    }

    pub(super) fn is_truncated(&self) -> bool {
        matches!(
            self.net,
            Net::Truncated { .. } | Net::Zoomed { stride: Some(_), .. }
        )
    }
}

/// A whole net on pictures of up to this side; `None` if the shelf lacks it.
fn of_shelf(tournament: &Tournament, net: WholeNet, side: u16) -> Option<Variant> {
    let weights = tournament.shelf.iter().find(|weights| weights.net == net)?;
    Some(Variant {
        net: net.net(),
        start: Start::File(weights.digest),
        representation: Representation::Picture(weights.normalisation),
        sides: 1..=side,
        origin: Origin::Shelf,
    })
}

/// The spec's net and those of the shelf, the most promising first. `side` is the shorter one of the largest pictures.
pub(super) fn variants(build: &Build, tournament: &Tournament, side: u16) -> Vec<Variant> {
    let own = Variant {
        net: build.net.clone(),
        start: build.start,
        representation: build.scratch.representation,
        sides: 1..=side,
        origin: if tournament.is_net_pretrained {
            Origin::Spec
        } else {
            Origin::Random
        },
    };
    let from_shelf = |net: WholeNet| of_shelf(tournament, net, side);
    let mut all = Vec::new();
    if let Some(detector) = build.net.detector() {
        let backbones = [
            (Resnet18, Backbone::Resnet18 {}),
            (Resnet50, Backbone::Resnet50 {}),
        ];
        for (net, backbone) in backbones {
            let detector = Detector {
                backbone,
                ..detector.clone()
            };
            let net_of_spec = if matches!(build.net, Net::MaskRcnn(_)) {
                Net::MaskRcnn
            } else {
                Net::FasterRcnn
            };
            all.extend(from_shelf(net).map(|variant| Variant {
                net: net_of_spec(detector),
                ..variant
            }));
        }
        all.retain(|variant| variant.start != own.start);
        all.insert(if own.is_pretrained() { 0 } else { all.len() }, own);
        return all;
    }
    for (net, stride) in ORDER {
        all.extend(
            from_shelf(net)
                .iter()
                .flat_map(|variant| adapted(variant, net, stride, side, ZOOMED_SIDE_SHARE)),
        );
    }
    if all.iter().any(|variant| variant.start == own.start) {
        return all;
    }
    let whole = WholeNet::of(&build.net).filter(|_| matches!(build.start, Start::File(_)));
    let parts = whole
        .iter()
        .flat_map(|&net| OWN_STRIDES.map(|stride| adapted(&own, net, stride, side, ZOOMED_SIDE_SHARE)));
    let mut parts = Vec::from_iter(parts.flatten());
    if parts.iter().all(|part| part.net != own.net) {
        parts.insert(0, own.clone());
    }
    // The user's net takes turns with the others.
    for (nth, part) in parts.into_iter().enumerate() {
        let place = if own.is_pretrained() { 1 + 3 * nth } else { 4 };
        all.insert(place.min(all.len()), part);
    }
    all
}

/// A net that is cut at a stride: as it is, and zoomed as far as suits the pictures. Its last layers must see more than one position.
/// A zoomed one needs this share of the largest side.
fn adapted(
    variant: &Variant,
    net: WholeNet,
    stride: Option<u16>,
    side: u16,
    zoomed_share: f64,
) -> Vec<Variant> {
    let seen_min = 3 * stride.unwrap_or(WHOLE_STRIDE) / 2;
    let factors = [1, 2, 4]
        .into_iter()
        .filter(|&factor| factor == 1 || side <= ZOOMED_SIDE_MAX / factor);
    let each = factors.map(|factor| {
        let zoomed_min = if factor > 1 {
            (zoomed_share * f64::from(side)) as u16
        } else {
            0
        };
        Variant {
            net: net.adapted(stride, factor),
            sides: seen_min.div_ceil(factor).max(zoomed_min)..=side,
            ..variant.clone()
        }
    });
    each.filter(|variant| !variant.sides.is_empty()).collect()
}

/// All depths and zooms of the shelf's net that this one is made from. The deepest come first, because a long training makes up for
/// their smaller pictures.
pub(super) fn shapes_of(net: &Net, tournament: &Tournament, side: u16) -> Vec<Variant> {
    let whole = WholeNet::of(&net.backbone().unwrap_or(net.clone()));
    let Some((whole, variant)) = whole.and_then(|whole| Some((whole, of_shelf(tournament, whole, side)?)))
    else {
        return Vec::new();
    };
    let shapes = BRANCH_STRIDES.map(|stride| adapted(&variant, whole, stride, side, 0.0));
    shapes.concat()
}
