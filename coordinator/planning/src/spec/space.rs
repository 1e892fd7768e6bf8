//! Checks `[space]`, on its own and against the dataset and the net's input.

use super::Spec;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::{BLOCK_MAX, BLOCK_MIN, DEAD_ZONE_MAX, GROWTH_MAX, QUANT_MAX};
use imgcalc_shared::space::{ALIKE, FORMATS_MAX, Keeps, PRESETS, Space, percentages};
use imgcalc_shared::training::Representation;

pub(super) fn check(spec: &Spec) -> Result<(), FieldError> {
    let presets: Vec<&str> = PRESETS.iter().map(|(name, _)| *name).collect();
    let preset = spec.space_preset();
    let known = Space::preset(preset).is_some();
    let allowed = format!("must be one of {}", presets.join(", "));
    ensure(known, "space.preset", format!("{preset:?}"), allowed)?;
    let space = spec.design_space();
    not_empty("space.samplings", &space.samplings)?;
    not_empty("space.shapes", &space.shapes)?;
    for (field, values, range) in [
        ("space.blocks", &space.blocks, BLOCK_MIN..=BLOCK_MAX),
        ("space.quants", &space.quants, 1..=QUANT_MAX),
        ("space.growths", &space.growths, 0..=GROWTH_MAX),
        ("space.dead_zones", &space.dead_zones, 0..=DEAD_ZONE_MAX),
    ] {
        not_empty(field, values)?;
        values
            .iter()
            .try_for_each(|&value| within(field, value, range.clone()))?;
    }
    keeps(&space)?;
    channels(&space)?;
    let combinations = space.combinations();
    let allowed = format!("at most {FORMATS_MAX} are allowed; shorten some of the lists");
    ensure(
        combinations <= FORMATS_MAX,
        "space",
        format!("{combinations} formats"),
        allowed,
    )
}

fn not_empty<T>(field: &str, list: &[T]) -> Result<(), FieldError> {
    ensure(!list.is_empty(), field, "[]", "name at least one")
}

fn keeps(space: &Space) -> Result<(), FieldError> {
    match &space.keeps {
        Keeps::List(keeps) => {
            not_empty("space.keeps", keeps)?;
            for &keep in keeps {
                within("space.keeps", keep, 1..=2 * BLOCK_MAX - 1)?;
            }
            let allowed = "none of them fits a block; a block of side B has keeps from 1 to 2B − 1";
            ensure(
                space.combinations() > 0,
                "space.keeps",
                format!("{keeps:?}"),
                allowed,
            )?;
        }
        keeps @ Keeps::Percent([from, to]) => {
            for &block in &space.blocks {
                let value = format!("[{from}, {to}]");
                let allowed =
                    format!("blocks of {block} have no keep between {from} and {to} percent of their side");
                ensure(!keeps.of(block).is_empty(), "space.keeps.percent", value, allowed)?;
            }
        }
        Keeps::Triangle | Keeps::Whole => {}
    }
    Ok(())
}

fn channels(space: &Space) -> Result<(), FieldError> {
    not_empty("space.channel_keeps", &space.channel_keeps)?;
    not_empty("space.channel_quants", &space.channel_quants)?;
    for shares in &space.channel_keeps {
        let allowed = "these are percentages of the keep for Y, Cb and Cr; the largest must be 100";
        ensure(
            shares.iter().max() == Some(&100),
            "space.channel_keeps",
            format!("{shares:?}"),
            allowed,
        )?;
    }
    let largest = space.quants.iter().copied().max().unwrap_or(1);
    for &shares in &space.channel_quants {
        let holds = percentages(largest, shares)
            .iter()
            .all(|factor| (1..=QUANT_MAX).contains(factor));
        let allowed =
            format!("these percentages of the factor {largest} must give factors from 1 to {QUANT_MAX}");
        ensure(holds, "space.channel_quants", format!("{shares:?}"), allowed)?;
    }
    Ok(())
}

impl Spec {
    /// The design space for images with this many channels. What a preset says about colour does not apply to grey
    /// images; what the spec itself says about it is refused.
    pub(super) fn space_for(&self, channels: u16) -> Result<Space, FieldError> {
        let mut space = self.design_space();
        if channels != 1 {
            return Ok(space);
        }
        for (field, named) in [
            ("space.channel_keeps", &self.space.channel_keeps),
            ("space.channel_quants", &self.space.channel_quants),
        ] {
            if let Some(shares) = named.iter().flatten().find(|shares| **shares != ALIKE) {
                let allowed = format!(
                    "the images of {:?} are grey, so they have only one channel; leave this field out",
                    self.dataset
                );
                return Err(FieldError::new(field, format!("{shares:?}"), allowed));
            }
        }
        (space.channel_keeps, space.channel_quants) = (vec![ALIKE], vec![ALIKE]);
        Ok(space)
    }
}

/// Refuses shapes that cannot be given to the net in this form.
pub(super) fn check_input(space: &Space, representation: Representation) -> Result<(), FieldError> {
    match (
        representation,
        space.shapes.iter().find(|shape| shape.is_mirrored()),
    ) {
        (Representation::Picture(_), Some(shape)) => {
            let allowed = "this shape keeps high frequencies, which do not make a picture; leave it out, or set `training.input = \"coefficients\"`";
            Err(FieldError::new("space.shapes", format!("\"{shape}\""), allowed))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::testing::surroundings;

    #[test]
    fn a_space_that_cannot_work_is_refused_by_field() {
        for (text, expected) in [
            ("shapes = [\"round\"]", "write upper-left, square"),
            ("growths = [2001]", "space.growths = 2001: must be from 0 to 2000"),
            ("dead_zones = []", "space.dead_zones = []"),
            ("channel_keeps = [[50, 50, 50]]", "the largest must be 100"),
            ("channel_quants = [[100, 0, 0]]", "must give factors from 1"),
            ("channel_keeps = [[100, 50, 50]]", "are grey"),
            (
                "growths = [0, 1, 2, 3, 4]\ndead_zones = [0, 1, 2, 3]",
                "space = 120960 formats",
            ),
            (
                "shapes = [\"lower-left\"]\n[training]\ninput = \"picture\"",
                "do not make a picture",
            ),
            (
                "shapes = [\"wide\"]\nsamplings = [\"1x1\"]\n[training.augment]\nrotation = 0.5",
                "leave `wide` out",
            ),
            (
                "shapes = [\"upper-right\"]\n[training]\ninput = \"coefficients\"\n[training.augment]\nhorizontal_flip = 0.5",
                "leave `upper-right` out",
            ),
        ] {
            let text = format!("name = \"n\"\nbase = \"b\"\ndataset = \"d\"\n[space]\n{text}");
            let error = match Spec::parse(&text) {
                Err(error) => error.to_string(),
                Ok(spec) => spec.resolve(&surroundings(32)).unwrap_err().to_string(),
            };
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn the_example_of_the_published_study_changes_one_primitive_at_a_time() {
        let spec = Spec::parse(include_str!("../../../../docs/examples/photos-sensitivity.toml")).unwrap();
        let mut colour = surroundings(128);
        colour.dataset.channels = 3;
        let formats = spec
            .resolve(&colour)
            .unwrap()
            .sensitivity()
            .unwrap()
            .formats
            .clone();
        let distinct: std::collections::BTreeSet<String> = formats.iter().map(ToString::to_string).collect();
        assert_eq!(distinct.len(), 1 + 3 + 2 + 3 + 3 + 3);
        for format in [
            "1x1-b16-lower-right-k8-q20",
            "1x1-b16-k0.0.8-q20",
            "1x1-b16-k8-q2",
        ] {
            assert!(distinct.contains(format), "{format} is not in {distinct:?}");
        }
    }
}
