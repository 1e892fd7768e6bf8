//! Checks that the net accepts the input shapes of all formats in the space.

use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::net::{ScriptFacts, side_min};
use imgcalc_shared::space::{Keeps, Space};
use imgcalc_shared::training::{Augment, InputShape, Net};
use std::collections::BTreeMap;

/// The input shapes that a build's net receives.
pub(super) struct Shapes<'a> {
    pub(super) space: &'a Space,
    pub(super) feasible: &'a [Format],
    pub(super) size: Size,
    pub(super) channels: u16,
}

/// Makes the formats whose planes a script does not take infeasible. If that would leave none, [`Shapes::check`] says which keeps
/// work. If it would leave all, the space stays as it is, because it is part of a build's id.
pub(super) fn restrict(space: &mut Space, script: &ScriptFacts, size: Size) {
    let (fitting, _) = space.split(size);
    space.sides.clone_from(&script.sides);
    let taken = fitting
        .iter()
        .filter(|format| space.takes(format.plane(size)))
        .count();
    if taken == 0 || taken == fitting.len() {
        space.sides.clear();
    }
}

impl Shapes<'_> {
    /// Refuses a net that does not accept the planes of every feasible format. Whole images are not checked, since
    /// they are at least as large as any plane. If a script accepts planes but not whole images, the baseline fails and the
    /// build reports it.
    pub(super) fn check(&self, net: &Net, script: Option<&ScriptFacts>) -> Result<(), FieldError> {
        if let (Net::Torchscript { script: name }, Some(script)) = (net, script) {
            let takes = |shape: InputShape| script.takes(shape).is_ok();
            let sides = format!("the script takes images with sides of {}", script.sides_text());
            return self.refuse("net.script", name, &sides, takes);
        }
        let side = side_min(net).map_err(|error| FieldError::new("net", net.name(), error.to_string()))?;
        let takes = |shape: InputShape| shape.height >= side && shape.width >= side;
        let sides = format!(
            "{} needs images of at least {}x{side}x{side}",
            net.name(),
            self.channels
        );
        self.refuse("net.name", net.name(), &sides, takes)
    }

    fn refuse(
        &self,
        field: &str,
        value: &str,
        sides: &str,
        takes: impl Fn(InputShape) -> bool,
    ) -> Result<(), FieldError> {
        let refused = |format: &&Format| !takes(self.shape(**format));
        // Report the sparsest of the refused formats: users expect its plane to be small.
        let Some(format) = self.feasible.iter().rev().find(refused) else {
            return Ok(());
        };
        let shape = self.shape(*format);
        let keeps = self.smallest_keeps(takes);
        let works: Vec<String> = keeps
            .iter()
            .filter_map(|(block, keep)| Some(format!("{} with blocks of {block}", (*keep)?)))
            .collect();
        let never: Vec<String> = keeps
            .iter()
            .filter(|(_, keep)| keep.is_none())
            .map(|(block, _)| block.to_string())
            .collect();
        let why = format!("the plane of {format} is {shape} and {sides}");
        if works.is_empty() {
            let allowed = format!("{why}: no keep in the space gives a plane it accepts; use another net");
            return ensure(false, field, format!("{value:?}"), allowed);
        }
        let leave = match never.is_empty() {
            true => String::new(),
            false => format!("; leave blocks of {} out of `space.blocks`", never.join(", ")),
        };
        let allowed = format!(
            "{why}; the smallest keeps that work are {}{leave}; name only these or larger keeps, for example \
             `keeps = {{ list = [{}] }}`, or use another net",
            works.join(", "),
            keeps.values().flatten().max().unwrap_or(&1)
        );
        ensure(false, "space.keeps", format.keep(), allowed)
    }

    /// For each block size, the smallest keep whose planes the net accepts in all samplings; `None` if there
    /// is none.
    fn smallest_keeps(&self, takes: impl Fn(InputShape) -> bool) -> BTreeMap<u16, Option<u16>> {
        let mut blocks: BTreeMap<u16, Option<u16>> = BTreeMap::new();
        for format in self.feasible {
            blocks.entry(format.block()).or_default();
        }
        for (&block, smallest) in &mut blocks {
            let of_block = || self.feasible.iter().filter(|format| format.block() == block);
            let most = match &self.space.keeps {
                Keeps::List(_) | Keeps::Triangle => block,
                Keeps::Percent([_, to]) if *to <= 100 => block,
                Keeps::Whole | Keeps::Percent(_) => 2 * block - 1,
            };
            let works = |keep: &u16| {
                of_block().all(|format| {
                    // A keep above the block size gives the same plane, and not every shape has one.
                    let other = format
                        .family()
                        .format(block.min(*keep), format.quant().division());
                    other.is_ok_and(|other| takes(self.shape(other)))
                })
            };
            *smallest = (1..=most).find(works);
        }
        blocks
    }

    /// Refuses an augmentation that does not work for some format, or for the pixels of the baseline.
    pub(super) fn check_augment(&self, augment: &Augment) -> Result<(), FieldError> {
        let formats = self.feasible.iter();
        let mut checks = formats.map(|&format| augment.check(format, self.size, self.channels));
        checks
            .try_for_each(|check| check)
            .and_then(|()| augment.check_pixels(self.size, self.channels))
            .map_err(|error| error.of("training.augment"))
    }

    fn shape(&self, format: Format) -> InputShape {
        let plane = format.plane(self.size);
        InputShape {
            channels: self.channels,
            height: plane.height as u16,
            width: plane.width as u16,
        }
    }
}
