//! The commands of the model test: the calls that `imgcalc` makes, and what their success promises.

use super::{FORMATS, Promise, World};
use crate::Base;
use crate::dataset::catalogue::{Catalogue, former_name};
use crate::dataset::{self, Snapshot, columns};
use crate::import::{self, Options};
use crate::loader::dice::Dice;
use crate::space::{self, BuildNeeds, Case, Contents, Needs, Shrink};
use anyhow::Context;
use imgcalc_shared::dataset::name_key;
use imgcalc_shared::format::{Format, Size};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verb {
    Import,
    Append,
    /// Makes columns as a build does, without keeping them.
    Search,
    Columns,
    Copy,
    DropPixels,
    RemoveColumns,
    RemoveDataset,
    RemovePart,
    RemoveBuild,
    Gc,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Command {
    pub(super) verb: Verb,
    pub(super) base: usize,
    pub(super) name: &'static str,
    format: usize,
    /// Chooses a source, or one of the things that can be removed.
    choice: usize,
}

impl Command {
    pub(super) fn draw(dice: &mut Dice) -> Command {
        use Verb::*;
        let verbs = [
            Import,
            Import,
            Append,
            Append,
            Append,
            Append,
            Search,
            Columns,
            Columns,
            Copy,
            Copy,
            DropPixels,
            DropPixels,
            RemoveColumns,
            RemoveDataset,
            RemovePart,
            RemoveBuild,
            Gc,
            Gc,
            Gc,
        ];
        Command {
            verb: verbs[dice.below(verbs.len() as u32) as usize],
            base: usize::from(dice.below(4) == 0),
            name: if dice.below(8) == 0 { "e" } else { "d" },
            format: dice.below(2) as usize,
            choice: dice.below(12) as usize,
        }
    }

    pub(super) fn run(self, bases: &[Base; 2], world: &World<'_>) -> anyhow::Result<()> {
        let base = &bases[self.base];
        let formats: [Format; 1] = [FORMATS[self.format].parse()?];
        let first = || dataset::load_by_name(base, self.name);
        // Even what is being written right now counts as old.
        let aged = Case {
            recent_ms: u64::MAX,
            ..Case::default()
        };
        match self.verb {
            Verb::Import | Verb::Append => self.add_images(base, world)?,
            Verb::Search => drop(columns::make_whole(base, &first()?, &formats, &())?),
            Verb::Columns | Verb::Copy => {
                let kept = dataset::keep_formats(base, &first()?, &formats, BTreeSet::new(), &())?;
                if self.verb == Verb::Copy {
                    let other = 1 - self.base;
                    let images = world.images_of(base, &kept)?;
                    world.release(other, |promise| {
                        kept.record
                            .removed
                            .iter()
                            .any(|part| world.has(&part.digest, promise))
                    });
                    dataset::copy(base, &bases[other], &kept, &formats, &())?;
                    world.promise(other, self.name, kept.digest(), images);
                }
            }
            Verb::DropPixels | Verb::RemoveColumns => {
                let shrink = if self.verb == Verb::DropPixels {
                    Shrink::without_pixels(base, self.name, &formats[..self.choice % 2])?
                } else {
                    Shrink::without_formats(base, self.name, &formats)?
                };
                let contents = Contents::read(base)?;
                shrink.verify(base, &())?;
                shrink.apply(base, &shrink.freed(&contents)?)?;
            }
            Verb::RemoveDataset | Verb::RemovePart => {
                let after = Case {
                    without: [name_key(&self.give_up(base, world)?)].into(),
                    ..aged.clone()
                };
                space::remove(base, &aged, &after)?;
            }
            Verb::RemoveBuild => {
                let digest = first()?.digest;
                let build = BuildNeeds {
                    build: "b".into(),
                    base: base.url().into(),
                    uses: [digest].into(),
                };
                let needs = Needs {
                    tokens: 0..=0,
                    builds: vec![build],
                    trainings: Default::default(),
                    columns: [(digest, formats.into())].into(),
                    busy: Default::default(),
                };
                let before = Case {
                    needs: Some(&needs),
                    ..aged.clone()
                };
                space::delete(base, &Contents::read(base)?.freed(&before, &aged), |now| {
                    now.freed(&before, &aged)
                })?;
            }
            Verb::Gc => {
                let case = if self.choice == 0 { Case::default() } else { aged };
                space::delete(base, &Contents::read(base)?.garbage(&case, true), |now| {
                    now.garbage(&case, true)
                })?;
            }
        }
        Ok(())
    }

    fn add_images(self, base: &Base, world: &World<'_>) -> anyhow::Result<()> {
        let is_append = self.verb == Verb::Append;
        let (folder, images) = &world.sources[if is_append {
            2 + self.choice % 4
        } else {
            self.choice % 2
        }];
        let mut options = Options {
            source: folder.clone(),
            name: self.name.into(),
            size: Some(Size { height: 8, width: 8 }),
            grey: Some(true),
            ..Options::default()
        };
        if is_append {
            options = options.appending_to(dataset::load_by_name(base, self.name)?);
        }
        let imported = import::import(base, &options, &())?;
        let first = options.continues.unwrap_or(imported.manifest);
        world.promise(self.base, self.name, first.digest, images.clone());
        Ok(())
    }

    /// Chooses a name to remove, and releases the promises about it.
    fn give_up(self, base: &Base, world: &World<'_>) -> anyhow::Result<String> {
        if self.verb == Verb::RemovePart {
            let dataset = Snapshot::open(base, self.name)?;
            let part = dataset.record.parts[1..]
                .iter()
                .cycle()
                .nth(self.choice)
                .context("there is no part")?;
            world.images_of(base, &dataset)?;
            world.release(self.base, |promise| {
                promise.name == self.name
                    && promise.first == dataset.digest()
                    && world.has(&part.digest, promise)
            });
            return Ok(part.name.clone());
        }
        let all = Catalogue::read(base)?.datasets;
        let chosen = all
            .iter()
            .cycle()
            .nth(self.choice)
            .context("there is no dataset")?;
        let is_named = |promise: &Promise| {
            // The other actor may give the name to another dataset before it is removed.
            let has_name = promise.name == chosen.name
                && (promise.first == chosen.digest() || world.may_be_renamed(self.base, promise.name));
            has_name || former_name(promise.name, &promise.first) == chosen.name
        };
        world.release(self.base, is_named);
        Ok(chosen.name.clone())
    }
}
