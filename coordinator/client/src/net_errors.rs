//! Where the recommended net errs, by the names of classes and images. The names come straight from the base.

use crate::table::Table;
use crate::units::{NONE, grouped, percent};
use anyhow::Context;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, dataset};
use imgcalc_planning::net_errors::{Confusion, Errors, Mistake};
use imgcalc_planning::plan::Plan;
use imgcalc_shared::task::Storage;
use serde::Serialize;

/// The field names are part of the public interface.
#[derive(Debug, Serialize)]
pub struct NetErrors {
    pub stored_as: Storage,
    /// What the accuracies measure.
    pub measure: String,
    /// The number of tested images, and whether they played no part in the search.
    pub images: u32,
    pub unseen: bool,
    /// The 95 % interval of the accuracy.
    pub interval: [f64; 2],
    /// Those with test images, the weakest first.
    pub classes: Vec<ClassAccuracy>,
    /// The commonest first. Only a search with `--time` records them.
    pub confusions: Vec<NamedConfusion>,
    /// By class. Empty for a detector.
    pub wrong_images: Vec<WrongImage>,
}

#[derive(Debug, Serialize)]
pub struct ClassAccuracy {
    pub class: String,
    /// `None` for a detector.
    pub images: Option<u32>,
    pub accuracy: f64,
}

#[derive(Debug, Serialize)]
pub struct NamedConfusion {
    pub class: String,
    pub taken_for: String,
    pub images: u32,
}

#[derive(Debug, Serialize)]
pub struct WrongImage {
    /// Its number in the dataset, and its name in the source.
    pub image: u32,
    pub name: String,
    pub class: String,
    pub taken_for: Option<String>,
}

impl NetErrors {
    /// `None` unless the build has tested a net that it has trained. It blocks.
    pub fn of(view: &BuildView, plan: &Plan) -> anyhow::Result<Option<NetErrors>> {
        let build = &view.build;
        let Some(found) = &plan.findings.confirmation else {
            return Ok(None);
        };
        let Some(errors) = Errors::of(build, plan, &view.results, found) else {
            return Ok(None);
        };
        let base = Base::open_existing(&build.base)?;
        let manifest = dataset::load_manifest(&base, &build.dataset)?;
        let names = dataset::load_image_names(&base, &manifest)?.unwrap_or_default();
        let mut of_classes = vec![Vec::new(); manifest.classes.len()];
        if !errors.mistakes.is_empty() {
            let labels = dataset::load_labels(&base, &manifest)?;
            for image in manifest.subset(errors.images).into_iter().flatten() {
                of_classes[usize::from(labels[image as usize])].push(image);
            }
        }
        let class = |class: u16| {
            manifest
                .classes
                .get(usize::from(class))
                .cloned()
                .unwrap_or_default()
        };
        let accuracy = |(number, accuracy): (u16, f64)| ClassAccuracy {
            class: class(number),
            images: errors.sizes.get(usize::from(number)).copied(),
            accuracy,
        };
        let confusion = |own: Confusion| NamedConfusion {
            class: class(own.class),
            taken_for: class(own.taken_for),
            images: own.images,
        };
        let wrong = |own: &Mistake| {
            let image = *of_classes.get(usize::from(own.class))?.get(own.nth as usize)?;
            Some(WrongImage {
                image,
                name: names
                    .get(image as usize)
                    .cloned()
                    .unwrap_or_else(|| format!("image {image}")),
                class: class(own.class),
                taken_for: own.taken_for.map(class),
            })
        };
        let wrong_images: Option<_> = errors.mistakes.iter().map(wrong).collect();
        Ok(Some(NetErrors {
            stored_as: found.used().name,
            measure: found.measure.clone(),
            images: found.images,
            unseen: found.unseen,
            interval: errors.interval,
            classes: errors.weakest_first().into_iter().map(accuracy).collect(),
            confusions: errors.confusions().into_iter().map(confusion).collect(),
            wrong_images: wrong_images.context("the test does not fit the labels of the dataset")?,
        }))
    }

    /// A sentence on what the tables count.
    pub fn overview(&self) -> String {
        let kind = if self.unseen { "unseen" } else { "validation" };
        let images = grouped(self.images.into());
        if self.is_of_detector() {
            return format!("The average precision of each class, on {images} {kind} images.");
        }
        let wrong = grouped(self.wrong_images.len() as u64);
        let weighted = match self.measure.as_str() {
            "balanced accuracy" => {
                " Its balanced accuracy is the mean over the classes, however many images each has."
            }
            _ => "",
        };
        format!("The net gets {wrong} of {images} {kind} images wrong.{weighted}")
    }

    fn is_of_detector(&self) -> bool {
        self.classes.iter().all(|own| own.images.is_none())
    }

    pub fn class_table(&self) -> Table {
        let row = |own: &ClassAccuracy| {
            let images = own.images.map_or(NONE.into(), |images| grouped(images.into()));
            [own.class.clone(), images, percent(Some(own.accuracy))]
        };
        let measure = if self.is_of_detector() { ">AP@50" } else { ">right" };
        Table::new(["class", ">images", measure], self.classes.iter().map(row)).without_empty("images")
    }

    pub fn confusion_table(&self) -> Table {
        let row = |own: &NamedConfusion| {
            [
                own.class.clone(),
                own.taken_for.clone(),
                grouped(own.images.into()),
            ]
        };
        Table::new(
            ["true class", "taken for", ">images"],
            self.confusions.iter().map(row),
        )
    }

    pub fn image_table(&self) -> Table {
        let row = |own: &WrongImage| {
            let taken_for = own.taken_for.clone().unwrap_or_else(|| NONE.into());
            [own.name.clone(), own.class.clone(), taken_for]
        };
        Table::new(
            ["wrong image", "true class", "taken for"],
            self.wrong_images.iter().map(row),
        )
        .without_empty("taken for")
    }
}
