//! `method = "design"` and `[design]`.

use crate::methods::design::{DEAD_ZONE, Design};
use crate::spec::{InputSpec, Method, Spec, Surroundings};
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::{BLOCK_MAX, BLOCK_MIN, Format, QUANT_MAX, Size};
use imgcalc_shared::net::side_min;
use imgcalc_shared::space::{ALIKE, Keeps, feasibility};
use imgcalc_shared::training::InputShape;
use serde::{Deserialize, Serialize};

/// Maximum number of formats in the space, all of which are scored.
const FORMATS_MAX: usize = 256;
/// Maximum length of the lists of sizes and of factors.
const LIST_MAX: usize = 8;
/// The default picture sizes in percent, each with the shortest side in pixels that it must leave.
const SIZES: [(u16, u32); 5] = [(100, 0), (75, 0), (50, 0), (38, 32), (25, 32)];
const FACTORS: [u16; 3] = [16, 40, 100];
/// The factors of the default space. They span the bytes of the tables.
const FLAT_FACTORS: [u16; 6] = [12, 20, 32, 50, 80, 128];

/// `[design]`. The fields are those of [`Design`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DesignSpec {
    pub block: Option<u16>,
    /// Sides of the pictures, in percent of the images'.
    pub sizes: Option<Vec<u16>>,
    pub factors: Option<Vec<u16>>,
    pub steps: Option<u32>,
    pub calibration: Option<u32>,
    pub rivals: Option<bool>,
    pub tuning_images: Option<u32>,
}

pub(crate) fn check(spec: &Spec) -> Result<(), FieldError> {
    let design = &spec.design;
    if spec.method != Method::Design {
        let allowed = "the spec has a [design] table: set `method = \"design\"`, or leave the table out";
        return ensure(
            *design == DesignSpec::default(),
            "method",
            format!("{:?}", spec.method.name()),
            allowed,
        );
    }
    design.block.map_or(Ok(()), |block| {
        within("design.block", block, BLOCK_MIN..=BLOCK_MAX)
    })?;
    design
        .steps
        .map_or(Ok(()), |steps| within("design.steps", steps, 0..=10_000))?;
    design.tuning_images.map_or(Ok(()), |images| {
        within("design.tuning_images", images, 2..=u32::MAX)
    })?;
    design
        .calibration
        .map_or(Ok(()), |images| within("design.calibration", images, 0..=1024))?;
    for (field, list, least, most) in [
        ("design.sizes", &design.sizes, 1, 100),
        ("design.factors", &design.factors, 0, QUANT_MAX),
    ] {
        let Some(list) = list else { continue };
        let allowed = format!("name {least} to {LIST_MAX}");
        ensure(
            (least..=LIST_MAX).contains(&list.len()),
            field,
            format!("{list:?}"),
            allowed,
        )?;
        list.iter()
            .try_for_each(|&value| within(field, value, 1..=most))?;
    }
    let steps = design.steps.unwrap_or(0);
    ensure(
        spec.net.detector().is_none() || steps == 0,
        "design.steps",
        steps,
        "must be 0 for a detector, whose tables follow its sensitivity",
    )?;
    let allowed = "the net of a design must read pictures, because formats and files all give those";
    ensure(
        spec.training.input != Some(InputSpec::Coefficients),
        "training.input",
        "\"coefficients\"",
        allowed,
    )?;
    let allowed = "a design has no chain whose strategies could be compared; leave this field out";
    ensure(
        spec.training.compare.is_empty(),
        "training.compare",
        "[…]",
        allowed,
    )
}

/// Refuses a space that is too large to be scored.
pub(crate) fn check_space(feasible: &[Format]) -> Result<(), FieldError> {
    let allowed = format!(
        "a design scores every format, so at most {FORMATS_MAX} are allowed; shorten the lists, or leave [space] out"
    );
    ensure(
        feasible.len() <= FORMATS_MAX,
        "space",
        format!("{} formats", feasible.len()),
        allowed,
    )
}

impl Spec {
    /// Fills in what a design changes about the defaults of `[training]`. Its short trainings start from a net that is nearly
    /// right already.
    pub(crate) fn set_design_training(&mut self) {
        let (scratch, _) = self.training.hypers();
        let training = &mut self.training;
        training.input.get_or_insert(InputSpec::Picture);
        training
            .epochs_transfer
            .get_or_insert((scratch.epochs / 6).max(1));
        training
            .learning_rate_transfer
            .get_or_insert(scratch.learning_rate / 4.0);
    }

    /// The design, if that is the method. Unless `[space]` names a preset, the fields that it leaves out are set to the same
    /// formats without tables.
    pub(crate) fn resolve_design(
        &mut self,
        surroundings: &Surroundings,
    ) -> Result<Option<Design>, FieldError> {
        if self.method != Method::Design {
            return Ok(None);
        }
        let (spec, size) = (&self.design, surroundings.dataset.size);
        let mut design = Design {
            block: spec.block.unwrap_or_else(|| block_for(size)),
            keeps: Vec::new(),
            factors: spec.factors.clone().unwrap_or(FACTORS.into()),
            steps: spec
                .steps
                .unwrap_or(if self.net.detector().is_some() { 0 } else { 96 }),
            calibration: spec.calibration.unwrap_or(256),
            rivals: spec.rivals.unwrap_or(true),
            tuning_images: spec.tuning_images,
            has_strong_rivals: true,
            has_avif: self
                .confirm
                .as_ref()
                .and_then(|confirm| confirm.avif)
                .unwrap_or(surroundings.dataset.has_avif),
        };
        let block = design.block;
        feasibility(design.family(), size)
            .map_err(|why| FieldError::new("design.block", block, why.to_string()))?;
        let keep = |percent: u16| ((block * percent + 50) / 100).max(1);
        let shape = |percent: u16| {
            let side = |pixels: u32| (pixels / u32::from(block)) as u16 * keep(percent);
            let (height, width, channels) =
                (side(size.height), side(size.width), surroundings.dataset.channels);
            InputShape {
                channels,
                height,
                width,
            }
        };
        let side = |percent: u16| shape(percent).height.min(shape(percent).width);
        let is_taken = |percent: u16| match &surroundings.script {
            Some(script) => script.takes(shape(percent)).is_ok(),
            None => side_min(&self.net).is_ok_and(|least| side(percent) >= least),
        };
        let suits = |&(percent, least): &(u16, u32)| {
            percent == 100 || is_taken(percent) && u32::from(side(percent)) >= least
        };
        let usual = || {
            SIZES
                .into_iter()
                .filter(suits)
                .map(|(percent, _)| percent)
                .collect()
        };
        for percent in spec.sizes.clone().unwrap_or_else(usual) {
            let allowed = format!("the net does not take pictures of {}", shape(percent));
            ensure(is_taken(percent), "design.sizes", percent, allowed)?;
            design.keeps.push(keep(percent));
        }
        design.keeps.sort_by(|a, b| b.cmp(a));
        design.keeps.dedup();
        let space = &mut self.space;
        if space.preset.is_none() {
            space
                .samplings
                .get_or_insert_with(|| vec![design.family().sampling]);
            space.blocks.get_or_insert_with(|| vec![block]);
            space.shapes.get_or_insert_with(|| vec![design.family().shape]);
            space
                .keeps
                .get_or_insert_with(|| Keeps::List(design.keeps.clone()));
            space.quants.get_or_insert_with(|| FLAT_FACTORS.into());
            space.channel_keeps.get_or_insert_with(|| vec![ALIKE]);
            space.dead_zones.get_or_insert_with(|| vec![DEAD_ZONE]);
        }
        Ok(Some(design))
    }
}

/// 16, or 8 for small images; otherwise the largest side below 16 that tiles them. If none does, the error names 16.
pub(crate) fn block_for(size: Size) -> u16 {
    let preferred = if size.height.min(size.width) >= 64 {
        [16, 8]
    } else {
        [8, 16]
    };
    let tiles = |block: &u16| {
        [size.height, size.width]
            .iter()
            .all(|side| side.is_multiple_of((*block).into()))
    };
    preferred
        .into_iter()
        .chain((BLOCK_MIN..16).rev())
        .find(tiles)
        .unwrap_or(16)
}
