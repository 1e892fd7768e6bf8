//! The images of a tournament: as many as its budget can use, divided so that the winner gets most of them.
//!
//! A sample has one of a few sizes, so that most raises of the budget keep it. A larger one is another dataset, whose search starts from
//! the winner so far.

use super::earlier::{budget_after, check_ancestors, images_of, stored_previous, winner, written_previous};
use super::{Args, CLASS_IMAGES, LIMIT, sampled, say_sampled};
use crate::run::import;
use anyhow::{Context, ensure};
use imgcalc_client::units::grouped;
use imgcalc_cluster::hardware_class;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::import::{Options, Survey, already_imported, survey};
use imgcalc_data::{Base, dataset};
use imgcalc_planning::budget::Limit;
use imgcalc_planning::methods::tournament::settings::Previous;
use imgcalc_program::note;
use imgcalc_shared::dataset::{Manifest, Splits};
use imgcalc_shared::format::Size;
use imgcalc_shared::profile::class_has_gpu;

/// The numbers of images that suffice to choose a net and to test it, and the same for an average class.
const CHOOSING_IMAGES: u32 = 1_000;
const TEST_IMAGES: u32 = 2_000;
const HELD_OUT_CLASS_IMAGES: u32 = 10;
/// The largest percentage that is held out for either.
const HELD_OUT_MAX: u32 = 15;
/// Smaller pictures raise the least limit on the images until they have as many pixels together, at most by this factor.
const USUAL_PIXELS: u32 = 224 * 224;
const SMALL_PICTURES_FACTOR: u32 = 5;
/// The factors of the least limit that a budget can call for, and the highest limit that they give.
const FACTORS: [u32; 5] = [1, 4, 16, 64, 256];
const LIMIT_MAX: u32 = 2_560_000;
/// A larger sample is worth a new search if it has this many times the images.
const GROWTH_MIN: f64 = 1.25;
/// The pictures of 224×224 pixels that a CPU thread and a GPU train on in a second, roughly. One unit of money counts as an hour.
const IMAGES_PER_SECOND: [f64; 2] = [40.0, 2_000.0];
/// The budget must pay for this many passes over the sample. The winner gets about half of them.
const PASSES: f64 = 20.0;

/// What a tournament's import has been given, beside its options.
pub(super) struct Sample {
    pub(super) previous: Option<Previous<String>>,
    /// What is left for this build.
    pub(super) budget: Option<Limit>,
    /// On the images from each split of the sources.
    limit: u32,
}

/// The sizes of the sources.
struct Available {
    labelled: Splits,
    classes: u32,
    unlabelled: u32,
}

impl Available {
    fn within(&self, limit: u32) -> u64 {
        u64::from(sampled(self.labelled, limit).total()) + u64::from(self.unlabelled.min(limit))
    }

    /// The lowest of these limits that gives a sample nearest to so many images.
    fn limit_of(&self, images: u64, limits: [u32; 5]) -> u32 {
        let nearest = limits
            .into_iter()
            .min_by_key(|&limit| self.within(limit).abs_diff(images));
        nearest.unwrap_or(limits[0])
    }

    /// Makes these the options for a sample with this limit, whose splits respect the earlier searches.
    fn options(&self, options: &Options, limit: u32, earlier: &[BuildView]) -> anyhow::Result<Options> {
        let images = sampled(self.labelled, limit);
        let [validation, test] = held_out(images, self.classes);
        let split = format!("{}/{validation}/{test}", 100 - validation - test);
        Ok(Options {
            sample: options.sample.max(Some(limit)),
            limit: (images != self.labelled).then_some(limit),
            keeps_rare_classes: images != self.labelled,
            split: split.parse().map_err(anyhow::Error::msg)?,
            earlier: images_of(earlier)?,
            ..options.clone()
        })
    }
}

impl Args {
    /// Completes the options of the import, which has the images' size already.
    pub(super) fn choose_sample(
        &self,
        base: &Base,
        options: &mut Options,
        found: &Survey,
        size: Size,
    ) -> anyhow::Result<Sample> {
        if let Some(BuildView { id, build, .. }) = self.earlier.named.first() {
            let [before, now] = [build.net.detector().is_some(), found.boxes.is_some()]
                .map(|has_boxes| if has_boxes { "boxes" } else { "classes" });
            ensure!(
                before == now,
                "--weights {id}: that search is for {before}, but these images have {now}; leave out --weights"
            );
        }
        let limits = self
            .limit
            .map_or(limits(size, found.classes, found.images.test > 0), |limit| {
                [limit; 5]
            });
        let usable = self.usable_images(size)?;
        let wanted = limits
            .into_iter()
            .rfind(|&limit| f64::from(limit) <= usable)
            .unwrap_or(limits[0]);
        let own = &self.earlier.own[..];
        let own_images = own.first().map_or(0, sample_size);
        let most = limits
            .into_iter()
            .find(|&limit| u64::from(limit) >= own_images)
            .unwrap_or(limits[4]);
        let available = self.available(base, options, found, wanted.max(most))?;
        let own_limit = available.limit_of(own_images, limits);

        let is_unchanged = || {
            let options = available.options(options, own_limit, &own[1..])?;
            anyhow::Ok(already_imported(base, &options)? == Some(own[0].build.dataset))
        };
        let named = &self.earlier.named[..];
        let is_continued = match (own.first(), named.first()) {
            (None, _) => false,
            // The name stands for the search that this very command has started, unless there are new images.
            (Some(latest), Some(start)) if latest.id == start.id => {
                stored_previous(latest).is_some() && is_unchanged()?
            }
            (Some(_), start) => first_start(own) == start.map(|view| view.id.0.as_str()),
        };
        let grows = available.within(wanted) as f64 >= GROWTH_MIN * available.within(own_limit) as f64;
        let (previous, earlier, limit) = match own.first().filter(|_| is_continued) {
            Some(latest) if grows && winner(latest).is_some() => {
                note!("this budget can use more images, so a new search goes on with a larger sample");
                (Some(self.previous_of(latest, base, true)?), own, wanted)
            }
            Some(latest) => (
                written_previous(latest),
                &own[1..],
                if grows { wanted } else { own_limit },
            ),
            None => {
                check_ancestors(named)?;
                let previous = named.first().map(|view| self.previous_of(view, base, false));
                (previous.transpose()?, named, wanted)
            }
        };
        *options = available.options(options, limit, earlier)?;
        say_sampled(available.labelled, limit);
        if available.unlabelled >= limit {
            note!(
                "using at most {} of the unlabelled images; --limit changes that",
                grouped(limit.into())
            );
        }
        if let Some(previous) = &previous {
            note!(
                "starting from the winner of {}",
                imgcalc_program::printable(&previous.build)
            );
        }
        let shares_budget = previous.as_ref().is_some_and(|previous| previous.shares_budget);
        let left = |budget| {
            if shares_budget {
                budget_after(earlier, budget)
            } else {
                Ok(budget)
            }
        };
        Ok(Sample {
            budget: self.budget.map(left).transpose()?,
            previous,
            limit,
        })
    }

    /// The images that the budget can pass over often enough.
    fn usable_images(&self, size: Size) -> anyhow::Result<f64> {
        let seconds = self.budget.map_or(0.0, |budget| {
            budget.amount * if budget.is_money() { 3_600.0 } else { 1.0 }
        });
        let has_gpu = match self.hardware.clone().or(self.site.class()) {
            Some(class) => class_has_gpu(&class),
            None => self
                .site
                .has_gpus()
                .map_or_else(|| hardware_class(1, 1).map(|class| class_has_gpu(&class)), Ok)?,
        };
        let (_, threads) = self.workers()?;
        let rate = if has_gpu {
            IMAGES_PER_SECOND[1]
        } else {
            IMAGES_PER_SECOND[0] * f64::from(threads)
        };
        Ok(seconds * rate * small_pictures_factor(size) / PASSES)
    }

    /// Of large shards, a survey counts only as many images as its sample needs.
    fn available(
        &self,
        base: &Base,
        options: &Options,
        found: &Survey,
        limit: u32,
    ) -> anyhow::Result<Available> {
        let labelled = if options.sample < Some(limit) {
            let options = Options {
                sample: Some(limit),
                ..options.clone()
            };
            survey(base, &options)?.images
        } else {
            found.images
        };
        let unlabelled = self
            .unlabelled_options(&options.name, limit)
            .map(|options| survey(base, &options));
        Ok(Available {
            labelled,
            classes: found.classes,
            unlabelled: unlabelled
                .transpose()
                .context("--unlabelled")?
                .map_or(0, |found| found.images.total()),
        })
    }

    fn unlabelled_options(&self, name: &str, limit: u32) -> Option<Options> {
        let mut options = Options {
            source: self.tournament.unlabelled.clone()?,
            name: format!("{name:.53}-unlabelled"),
            sample: Some(limit),
            limit: Some(limit),
            ..Options::default()
        };
        options.labels.none = true;
        Some(options)
    }

    /// Imports the images of `--unlabelled` beside these. Returns the name of their dataset.
    pub(super) fn import_unlabelled(
        &self,
        base: &Base,
        labelled: &Manifest,
        sample: &Sample,
    ) -> anyhow::Result<Option<String>> {
        let Some(options) = self.unlabelled_options(&labelled.name, sample.limit) else {
            return Ok(None);
        };
        let options = options.unlabelled_beside(base, labelled.clone());
        let imported = import::with_progress(base, &options)
            .context("--unlabelled")?
            .imported;
        note!("{}", import::text(&imported, base.url()));
        Ok(Some(options.name))
    }
}

/// The id of the search that the first of these was told to start from. Those that only had a smaller sample do not count.
fn first_start(searches: &[BuildView]) -> Option<&str> {
    let start = searches
        .iter()
        .map_while(stored_previous)
        .find(|previous| !previous.shares_budget)?;
    Some(&start.build)
}

/// Its labelled and its unlabelled images; 0 if those have been deleted.
fn sample_size(view: &BuildView) -> u64 {
    let Ok(base) = Base::open_existing(&view.build.base) else {
        return 0;
    };
    let manifests = view
        .build
        .datasets()
        .filter_map(|digest| dataset::load_manifest(&base, &digest).ok());
    manifests.map(|manifest| u64::from(manifest.splits.total())).sum()
}

fn small_pictures_factor(size: Size) -> f64 {
    let factor = f64::from(USUAL_PIXELS) / (f64::from(size.height) * f64::from(size.width));
    factor.clamp(1.0, SMALL_PICTURES_FACTOR.into())
}

/// The limits on the images from each of the source's splits, the lowest first. A source without test images has to give twice as many.
fn limits(size: Size, classes: u32, has_tests: bool) -> [u32; 5] {
    let by_pixels = (f64::from(LIMIT) * small_pictures_factor(size)) as u32;
    let least = by_pixels.max(CLASS_IMAGES * classes) * if has_tests { 1 } else { 2 };
    FACTORS.map(|factor| least.saturating_mul(factor).min(LIMIT_MAX.max(least)))
}

/// The percentages of the training images that become validation and test images, where the source has none.
fn held_out(images: Splits, classes: u32) -> [u32; 2] {
    let percent = |enough: u32| {
        let wanted = u64::from(enough.max(HELD_OUT_CLASS_IMAGES * classes));
        ((100 * wanted).div_ceil(images.train.max(1).into()) as u32).clamp(1, HELD_OUT_MAX)
    };
    [
        percent(CHOOSING_IMAGES),
        if images.test > 0 { 0 } else { percent(TEST_IMAGES) },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn splits(train: u32, test: u32) -> Splits {
        Splits {
            train,
            validation: 0,
            test,
        }
    }

    #[test]
    fn no_more_images_are_held_out_than_choosing_and_testing_need() {
        for (train, test, classes, expected) in [
            (20_000, 0, 10, [5, 10]),
            (20_000, 7_000, 10, [5, 0]),
            (3_000, 0, 43, [15, 15]),
            (100_000, 0, 1_000, [10, 10]),
        ] {
            assert_eq!(held_out(splits(train, test), classes), expected);
        }
    }

    #[test]
    fn the_limit_of_an_earlier_sample_is_recognised_although_some_images_were_left_out() {
        let limits = limits(Size::square(224), 10, false);
        assert_eq!(limits, [20_000, 80_000, 320_000, 1_280_000, 2_560_000]);
        for (labelled, unlabelled, images, expected) in [
            (1_000_000, 0, 19_500, 20_000),
            (1_000_000, 0, 79_000, 80_000),
            (22_000, 0, 21_900, 80_000),
            (100, 15_000, 15_050, 20_000),
            (100, 500_000, 319_000, 320_000),
        ] {
            let available = Available {
                labelled: splits(labelled, 0),
                classes: 10,
                unlabelled,
            };
            assert_eq!(available.limit_of(images, limits), expected, "{images}");
        }
    }
}
