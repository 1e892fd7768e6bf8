//! `model = "NAME"`: a build that only confirms.

use crate::build::Build;
use crate::methods::model::{CHOICE_IMAGES_MAX, DEAD_ZONE, FACTORS, ModelSetup, Store};
use crate::spec::resolve::{DatasetFacts, Surroundings};
use crate::spec::students::FasterSpec;
use crate::spec::{SpaceSpec, Spec, default_net};
use imgcalc_shared::dataset::{SIDE_MAX, Subset, Truth, UNLABELLED};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Model, ModelFacts, outputs_of, served_names};
use imgcalc_shared::space::Keeps;

/// With fewer images to choose on, an embedder has no neighbours to choose from.
const CHOICE_IMAGES_MIN: u32 = 4;
/// Maximum number of images on which to choose among variants of a model alone.
const VARIANT_IMAGES_MAX: u32 = 500;
const BLOCK: u16 = 16;

impl Spec {
    pub(crate) fn resolve_model(&self, name: &str, surroundings: &Surroundings) -> Result<Build, FieldError> {
        let refused = |allowed: String| FieldError::new("model", format!("{name:?}"), allowed);
        if let Some(field) = self.field_for_training() {
            return Err(refused(format!("a model is only tested, so leave `{field}` out")));
        }
        let facts = surroundings.model.as_ref().ok_or_else(|| {
            refused(format!(
                "the base {} has no model of that name",
                surroundings.base
            ))
        })?;
        let dataset = &surroundings.dataset;
        let named = format!("{:?}", self.dataset);
        ensure(
            dataset.source.has_originals,
            "dataset",
            &named,
            "a model needs the original files; import it with --originals --split 20/80",
        )?;
        let allowed = format!(
            "a model needs at least {} images, a fifth of them to choose on; to prove 1 % takes 400",
            5 * CHOICE_IMAGES_MIN
        );
        ensure(
            dataset.splits.train >= CHOICE_IMAGES_MIN,
            "dataset",
            &named,
            allowed,
        )?;
        let mut setup = setup(facts, dataset, self.store, self.faster.as_ref());
        let mut choice_images = dataset.splits.train.min(CHOICE_IMAGES_MAX);
        if let Some(spec) = &self.faster {
            ensure(
                self.store.is_none(),
                "faster",
                "{…}",
                "it stores no ordinary files, so leave `store` out",
            )?;
            if dataset.splits.test > 0 {
                setup.first_tested += dataset.splits.validation;
            }
            let faster = spec
                .resolve(&surroundings.faster, &setup, facts.seconds)
                .map_err(|error| error.of("faster"))?;
            choice_images = if faster.students.is_empty() {
                setup.first_tested.min(VARIANT_IMAGES_MAX)
            } else {
                (setup.first_tested / 4).min(CHOICE_IMAGES_MAX)
            };
            setup.faster = Some(faster);
        }
        if facts.model.needs_boxes() {
            let allowed = "mAP needs annotated boxes; import them with --originals --boxes";
            ensure(dataset.truth != Truth::Classes, "dataset", &named, allowed)?;
            match_labels(facts, &dataset.source.class_names).map_err(refused)?;
        }

        // The rest of a build is that of the default spec on pictures of the stored size.
        let mut spec = Spec {
            confirm: None,
            space: space(&setup),
            ..self.clone()
        };
        spec.baselines.files = Some(Vec::new());
        let dataset = DatasetFacts {
            size: setup.model.stored_size(),
            channels: setup.model.channels,
            truth: Truth::Classes,
            ..dataset.clone()
        };
        let mut build = spec.build(
            &Surroundings {
                dataset: dataset.clone(),
                ..surroundings.clone()
            },
            None,
        )?;
        build.images = Subset::first(choice_images, 0, 0);
        build.batch = 1;
        setup.title = Some(self.model_title.as_deref().unwrap_or(name).into());
        build.settings.put(Some(setup));
        build.confirm = Some(
            self.confirm
                .clone()
                .unwrap_or_default()
                .resolve(&build, &dataset)
                .map_err(|error| error.of("confirm"))?,
        );
        Ok(build)
    }

    fn field_for_training(&self) -> Option<&'static str> {
        let fields = [
            ("method", self.method != Default::default()),
            ("net", self.net != default_net()),
            ("space", self.space != Default::default()),
            ("training", self.training != Default::default()),
            ("buckets", self.buckets != Default::default()),
            ("chain", self.chain.segments.is_some_and(|segments| segments > 1)),
            ("search", self.search != Default::default()),
            ("baselines", self.baselines != Default::default()),
            ("answer", self.answer != Default::default()),
            ("profile.batch", self.profile.batch.is_some()),
        ];
        fields
            .into_iter()
            .find_map(|(field, is_set)| is_set.then_some(field))
    }
}

/// The flat formats, of the whole and of half the size.
fn space(setup: &ModelSetup) -> SpaceSpec {
    let family = setup.family();
    SpaceSpec {
        samplings: Some(vec![family.sampling]),
        blocks: Some(vec![family.block]),
        shapes: Some(vec![family.shape]),
        keeps: Some(Keeps::List(vec![family.block, family.block / 2])),
        quants: Some(FACTORS.into()),
        dead_zones: Some(vec![DEAD_ZONE]),
        ..SpaceSpec::default()
    }
}

/// The output for each class, or why these labels say nothing about the model.
pub fn match_labels(facts: &ModelFacts, classes: &[String]) -> Result<Vec<u16>, String> {
    match facts.names.first() {
        _ if facts.model.answer() != Answer::Class && !facts.model.needs_boxes() => {
            Err("only a classifier, or a detector with --loss map, is scored against labels".into())
        }
        None => Err("the model does not name its classes; --model-classes does".into()),
        Some(first) => outputs_of(&facts.names, classes).map_err(|class| {
            format!(
                "{class:?} is not one of the model's classes, such as {first:?}; --model-classes renames those"
            )
        }),
    }
}

pub(crate) fn setup(
    facts: &ModelFacts,
    dataset: &DatasetFacts,
    store: Option<Store>,
    faster: Option<&FasterSpec>,
) -> ModelSetup {
    let is_for_speed = faster.is_some();
    let classes = &dataset.source.class_names;
    let outputs = if *classes == [UNLABELLED] || dataset.truth != Truth::Classes && !facts.model.needs_boxes()
    {
        Ok(Vec::new())
    } else {
        match_labels(facts, classes)
    };
    let (mut model, block) = on_images(
        Model {
            white: dataset.source.white,
            ..facts.model.clone()
        },
        // Students read the model's input even if the images are smaller, because a drop-in file gets nothing else.
        dataset
            .source
            .size
            .filter(|_| !(is_for_speed && facts.model.resize.frame.is_fixed())),
    );
    model.via_input = faster.is_some_and(|spec| spec.has_students(&model)) && model.whole.is_some();
    let are_whole_anyway = model.whole.is_some() && !model.resize.frame.stretches();
    model.whole_files = store != Some(Store::Input) && !are_whole_anyway;
    ModelSetup {
        must_answer: model.answer() == Answer::Labels || model.rules.abstains,
        model,
        store,
        faster: None,
        title: None,
        unread: facts.unread.clone(),
        names: served_names(&facts.names),
        width: facts.width,
        assumed: facts.assumed.clone(),
        unused_labels: outputs.clone().err(),
        outputs: outputs.unwrap_or_default(),
        block,
        first_tested: dataset.splits.train,
    }
}

/// Decides what a format stores of images of about this size, and in which blocks. That is the model's input, unless it has no fixed
/// size, no block tiles it, or it is larger than the images.
fn on_images(mut model: Model, source: Option<Size>) -> (Model, u16) {
    let source = source.unwrap_or(model.size);
    let frame = model.resize.frame;
    let tiling = |size: Size| {
        (8..=BLOCK).rev().find(|&block| {
            [size.height, size.width]
                .iter()
                .all(|side| side.is_multiple_of(block.into()))
        })
    };
    let is_small = source.height < model.size.height && source.width < model.size.width;
    if let Some(block) = tiling(model.size).filter(|_| frame.is_fixed() && !is_small) {
        return (model, block);
    }
    let each = |size: Size, side: fn(u32) -> u32| Size {
        height: side(size.height).min(SIDE_MAX),
        width: side(size.width).min(SIDE_MAX),
    };
    let steps = frame.steps(source, model.size);
    let whole = each(
        if steps.scaled.height < source.height {
            steps.scaled
        } else {
            source
        },
        |side| side,
    );
    let block = tiling(whole);
    model.size = each(steps.result, |side| side);
    model.whole = Some(block.map_or(
        each(whole, |side| {
            (side - side.min(8) + 1).next_multiple_of(BLOCK.into())
        }),
        |_| whole,
    ));
    (model, block.unwrap_or(BLOCK))
}
