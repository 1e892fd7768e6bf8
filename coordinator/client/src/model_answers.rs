//! A model's answer to each tested image, by name. The names come straight from the base.

use imgcalc_data::{Base, dataset};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::Findings;
use imgcalc_planning::methods::model::ImageAnswers;
use imgcalc_shared::model::Answer;
use imgcalc_shared::task::{ModelAnswer, Sketch, Storage};
use serde::Serialize;

/// The field names are part of the public interface.
#[derive(Debug, Serialize)]
pub struct ModelAnswers {
    pub stored_as: Storage,
    /// The images among which an embedder's neighbours are.
    pub gallery: Vec<String>,
    pub images: Vec<NamedAnswers>,
}

#[derive(Debug, Serialize)]
pub struct NamedAnswers {
    /// Its number in the dataset, and its name in the source.
    pub image: u32,
    pub name: String,
    pub changed: bool,
    /// From 0 to 1, against the answer to the original.
    pub loss: f64,
    #[serde(skip)]
    pub sketches: Option<[Sketch; 2]>,
    /// A class, an image of the gallery, the classes of the objects or regions, the labels, or the characters.
    pub before: Vec<String>,
    pub after: Vec<String>,
}

impl ModelAnswers {
    /// `None` unless the build has confirmed something for a model. It blocks.
    pub fn of(build: &Build, findings: &Findings) -> anyhow::Result<Option<ModelAnswers>> {
        let (Some(setup), Some(found)) = (build.model(), &findings.confirmation) else {
            return Ok(None);
        };
        let base = Base::open_existing(&build.base)?;
        let names = dataset::load_image_names(&base, &dataset::load_manifest(&base, &build.dataset)?)?
            .unwrap_or_default();
        let name = |image: u32| names.get(image as usize).cloned().unwrap_or_default();
        let embeds = setup.model.answer() == Answer::Neighbour;
        let words = |answer: &ModelAnswer| {
            answer
                .iter()
                .map(|&number| {
                    if embeds {
                        name(number.into())
                    } else {
                        setup.class(number)
                    }
                })
                .collect()
        };
        let named = |one: &ImageAnswers| NamedAnswers {
            image: one.image,
            name: name(one.image),
            changed: one.after.is_some(),
            loss: one.loss,
            sketches: one.sketches.clone(),
            before: words(&one.before),
            after: words(one.after.as_ref().unwrap_or(&one.before)),
        };
        Ok(Some(ModelAnswers {
            stored_as: found.featured().name,
            gallery: (0..build.gallery_images()).filter(|_| embeds).map(name).collect(),
            images: findings.model_answers().iter().map(named).collect(),
        }))
    }
}
