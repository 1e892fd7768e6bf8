//! Divides a run of the model into tasks, and joins their outcomes.

use crate::confirm::paired::Score;
use crate::confirm::recall::{ClassRule, Loss};
use crate::confirm::{Confirm, mean};
use crate::detours::PlanStep;
use crate::methods::model::{Effect, ImageAnswers, ModelSetup, PROBED_IMAGES};
use crate::plan::confirm::Confirming;
use crate::plan::pending::{Pending, all};
use crate::plan::{Stage, Work};
use imgcalc_shared::dataset::{ObjectRef, class_sizes};
use imgcalc_shared::detection::Ranked;
use imgcalc_shared::format::{Positions, Table};
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{
    Answers, Bits, CascadeStep, Changes, Compared, Evaluated, FasterStep, Files, ImageBytes, ModelStep,
    ModelTask, Outcome, Probed, Storage, Task, TaskId,
};
use imgcalc_shared::training::Measure;
use std::collections::BTreeMap;
use std::ops::Range;

/// Students are calibrated on about so many of the tested images. Their scores are kept in the ledger.
const CALIBRATING_IMAGES: u32 = 1024;

pub(crate) struct Runner<'c, 'd, 'a> {
    pub(crate) confirming: &'c mut Confirming<'d, 'a>,
    pub(crate) setup: &'a ModelSetup,
}

/// The model on some images in one storage.
#[derive(Clone)]
pub(crate) struct Run<'a> {
    pub(crate) storage: Storage,
    pub(crate) images: Range<u32>,
    /// The first of its tasks, and the outcomes of all.
    pub(crate) task: TaskId,
    pub(crate) parts: Vec<&'a Compared>,
    /// Its row in each of them; none for the originals.
    pub(crate) rows: Vec<&'a Changes>,
}

impl<'a> Runner<'_, '_, 'a> {
    pub(super) fn has_details(&self) -> bool {
        self.confirming.request.detours.keeps(PlanStep::Details)
    }

    fn is_by_class(&self) -> bool {
        self.confirming.request.protects_classes() && self.setup.model.answer().has_places()
    }

    /// At most this many of the images for choosing.
    pub(crate) fn first(&self, most: u32) -> Range<u32> {
        0..self.confirming.request.search_images.total().min(most)
    }

    pub(crate) fn outcome(
        &mut self,
        model: &Model,
        step: ModelStep,
        images: Range<u32>,
    ) -> Result<(TaskId, &'a Outcome), Pending> {
        let recorded = self.recorded(&step, &images)?;
        self.want(self.task(model, step, images, recorded))
    }

    pub(crate) fn task(
        &self,
        model: &Model,
        step: ModelStep,
        images: Range<u32>,
        recorded: Vec<ObjectRef>,
    ) -> Task {
        let build = self.confirming.draft.build;
        Task::Model(ModelTask {
            recorded,
            dataset: build.dataset,
            model: model.clone().into(),
            gallery: build.gallery_images(),
            images,
            step,
        })
    }

    /// See [`ModelTask::recorded`]. Only the images for choosing are recorded, because the others are needed once.
    fn recorded(&mut self, step: &ModelStep, images: &Range<u32>) -> Result<Vec<ObjectRef>, Pending> {
        let end = self.setup.first_tested;
        let start = end.saturating_sub(self.confirming.request.search_images.total());
        let has_rounds = self
            .setup
            .faster
            .as_ref()
            .is_some_and(|own| !own.students.is_empty())
            && self
                .confirming
                .draft
                .build
                .detours
                .keeps(PlanStep::MeasuredStudents);
        let runs_model = matches!(
            step,
            ModelStep::Faster(FasterStep::TeachScaled(_) | FasterStep::Compare { .. })
        );
        if !has_rounds || !runs_model || !(start..end).contains(&images.start) {
            return Ok(Vec::new());
        }
        let each = self.setup.images_per_task(1);
        let firsts = (images.start - (images.start - start) % each..images.end).step_by(each as usize);
        all(firsts.map(|first| {
            match self.for_speed(FasterStep::Record, first..end.min(first.saturating_add(each)))? {
                Outcome::Exported { file } => Ok(file.clone()),
                _ => Err(Pending::Waits),
            }
        }))
    }

    /// Plans a task that reads no columns, and takes its work off what is expected.
    pub(crate) fn want(&mut self, task: Task) -> Result<(TaskId, &'a Outcome), Pending> {
        let build = self.confirming.draft.build;
        let wanted = self
            .confirming
            .draft
            .want_after(None, task.clone(), Stage::Confirm);
        if wanted.is_new {
            let ahead = &mut self.confirming.ahead.formats;
            ahead.add(-1.0, Work::of(build, &task));
            *ahead = Work {
                epochs: ahead.epochs.max(0.0),
                avif_pixels: ahead.avif_pixels.max(0.0),
            };
        }
        if wanted.is_cut {
            return Err(Pending::cut());
        }
        if wanted.is_abandoned() {
            return Err(Pending::Missing(format!("the task “{task}”")));
        }
        Ok((wanted.id, wanted.outcome.ok_or(Pending::Waits)?))
    }

    pub(crate) fn for_speed(&mut self, step: FasterStep, images: Range<u32>) -> Result<&'a Outcome, Pending> {
        Ok(self
            .outcome(&self.setup.model.like_formats(), ModelStep::Faster(step), images)?
            .1)
    }

    /// `passes` is the number for each image.
    fn in_parts(
        &mut self,
        model: &Model,
        step: &ModelStep,
        passes: usize,
        images: Range<u32>,
    ) -> Result<Vec<(TaskId, &'a Outcome)>, Pending> {
        let each = self.setup.images_per_task(passes);
        all(images.clone().step_by(each as usize).map(|first| {
            self.outcome(
                model,
                self.with_scores(step.clone(), first),
                first..images.end.min(first.saturating_add(each)),
            )
        }))
    }

    /// Lets the test of students record their scores, if the task that starts at image `first` is among its first ones.
    fn with_scores(&self, mut step: ModelStep, first: u32) -> ModelStep {
        if let ModelStep::Faster(FasterStep::Compare { steps, scores, .. }) = &mut step {
            *scores = self.confirming.request.proves_repairs()
                && self.setup.model.has_probabilities()
                && matches!(steps.first(), Some(CascadeStep::ScaledStudent(_)))
                && first
                    .checked_sub(self.setup.first_tested)
                    .is_some_and(|nth| nth < CALIBRATING_IMAGES);
        }
        step
    }

    pub(super) fn probe(&mut self) -> Result<Vec<&'a Probed>, Pending> {
        let parts = self.in_parts(
            &self.setup.model.like_formats(),
            &ModelStep::Probe(self.setup.family()),
            Table::BYTES + Positions::REGIONS,
            self.first(PROBED_IMAGES),
        )?;
        all(parts.into_iter().map(|(_, outcome)| {
            if let Outcome::Probed(probed) = outcome {
                Ok(probed)
            } else {
                Err(Pending::Waits)
            }
        }))
    }

    /// One run for each storage.
    pub(super) fn compare(
        &mut self,
        model: &Model,
        storages: &[Storage],
        images: Range<u32>,
    ) -> Result<Vec<Run<'a>>, Pending> {
        let step = ModelStep::Compare {
            storages: storages.into(),
            groups: self.groups(&images),
            details: self.has_details(),
            annotated: self.annotated(),
            by_class: self.is_by_class(),
        };
        self.runs(model, &step, storages, 1 + storages.len(), images)
    }

    /// One run for each step. Students take next to no time.
    pub(crate) fn try_steps(
        &mut self,
        steps: Vec<CascadeStep>,
        images: Range<u32>,
    ) -> Result<Vec<Run<'a>>, Pending> {
        self.try_part(steps, &images, images.clone())
    }

    /// The same on a part of the `whole` range. The runs on adjacent parts can be joined.
    pub(crate) fn try_part(
        &mut self,
        steps: Vec<CascadeStep>,
        whole: &Range<u32>,
        images: Range<u32>,
    ) -> Result<Vec<Run<'a>>, Pending> {
        let storages = vec![Storage::Files(Files::Source); steps.len()];
        let passes = steps
            .iter()
            .filter(|step| matches!(step, CascadeStep::Last(..)))
            .count();
        let step = ModelStep::Faster(FasterStep::Compare {
            steps,
            groups: self.groups(whole),
            annotated: self.annotated(),
            by_class: self.is_by_class(),
            scores: false,
        });
        self.runs(&self.setup.model.like_formats(), &step, &storages, passes, images)
    }

    fn groups(&self, images: &Range<u32>) -> Option<ObjectRef> {
        self.confirming
            .request
            .groups
            .clone()
            .filter(|_| images.start > 0)
    }

    fn annotated(&self) -> Vec<u16> {
        if self.setup.model.needs_boxes() {
            self.setup.outputs.clone()
        } else {
            Vec::new()
        }
    }

    fn runs(
        &mut self,
        model: &Model,
        step: &ModelStep,
        storages: &[Storage],
        passes: usize,
        images: Range<u32>,
    ) -> Result<Vec<Run<'a>>, Pending> {
        let outcomes = self.in_parts(model, step, passes, images.clone())?;
        let task = outcomes
            .first()
            .ok_or_else(|| Pending::Missing("images".into()))?
            .0;
        let parts = all(outcomes.into_iter().map(|(_, outcome)| {
            if let Outcome::Compared(part) = outcome {
                Ok(part)
            } else {
                Err(Pending::Waits)
            }
        }))?;
        let run = |(at, &storage): (usize, &Storage)| Run {
            storage,
            images: images.clone(),
            task,
            rows: parts.iter().map(|part| &part.rows[at]).collect(),
            parts: parts.clone(),
        };
        Ok(storages.iter().enumerate().map(run).collect())
    }
}

impl<'a> Run<'a> {
    pub(crate) fn on_originals(&self) -> Run<'a> {
        Run {
            storage: Storage::Files(Files::Source),
            rows: Vec::new(),
            ..self.clone()
        }
    }

    pub(crate) fn answers(&self, model: &Model) -> Vec<ImageAnswers> {
        let mut changed = BTreeMap::from_iter(self.rows.iter().flat_map(|row| row.changed.clone()));
        let before = self.parts.iter().flat_map(|part| part.answers.clone());
        self.images
            .clone()
            .zip(before)
            .zip(self.losses(model))
            .map(|((image, before), loss)| ImageAnswers {
                loss,
                sketches: None,
                image,
                before,
                after: changed.remove(&image),
            })
            .collect()
    }

    /// That of each image, against the answer to its original.
    fn losses(&self, model: &Model) -> Vec<f64> {
        let mut losses = vec![0.0; self.images.len()];
        for row in &self.rows {
            for (at, (image, _)) in row.changed.iter().enumerate() {
                let share = model.partial_loss().and(row.losses.get(at));
                losses[(image - self.images.start) as usize] = share.map_or(1.0, |&share| share.into());
            }
        }
        losses
    }

    /// The classes that the model gives to each original.
    pub(crate) fn classes(&self, setup: &ModelSetup) -> Vec<&'a [u16]> {
        let listed = |&part: &&'a Compared| {
            if part.classes.is_empty() {
                &part.answers
            } else {
                &part.classes
            }
        };
        self.parts
            .iter()
            .flat_map(listed)
            .map(|answer| setup.model.classes_in(answer, setup.width as usize))
            .collect()
    }

    /// What it loses of them.
    pub(crate) fn class_losses(&self, setup: &ModelSetup) -> Vec<Loss> {
        let had = self.classes(setup);
        let mut losses = Vec::new();
        for row in &self.rows {
            for (at, (image, after)) in row.changed.iter().enumerate() {
                let image = (image - self.images.start) as usize;
                if let Some(percents) = row.class_losses.get(at) {
                    let lost = had[image]
                        .iter()
                        .zip(percents)
                        .filter(|(_, percent)| **percent > 0);
                    losses.extend(lost.map(|(&class, &percent)| Loss {
                        image,
                        class,
                        share: f64::from(percent) / 100.0,
                    }));
                } else {
                    losses.extend(Loss::between(
                        image,
                        had[image],
                        setup.model.classes_in(after, setup.width as usize),
                    ));
                }
            }
        }
        losses
    }

    pub(crate) fn class_rule(&self, setup: &ModelSetup, request: &Confirm) -> Option<ClassRule> {
        ClassRule::new(setup, request, &self.classes(setup), &self.groups())
    }

    fn groups(&self) -> Vec<u32> {
        self.parts.iter().flat_map(|part| part.groups.clone()).collect()
    }

    fn ranked(&self) -> Ranked {
        let images = self.parts.iter().enumerate().flat_map(|(at, part)| {
            let hits = self.rows.get(at).map_or(&part.hits, |row| &row.hits);
            part.instances.iter().zip(hits)
        });
        Ranked::of(images)
    }

    pub(crate) fn evaluated(&self, setup: &ModelSetup) -> Evaluated {
        let groups = self.groups();
        let answers = if setup.model.needs_boxes() {
            mean::of_hits(&self.ranked(), self.images.len(), &groups)
        } else if setup.model.partial_loss().is_some() {
            mean::of_losses(&self.losses(&setup.model), &groups)
        } else {
            return self.right_or_wrong(setup, &groups);
        };
        Evaluated {
            answers,
            names: Vec::new(),
            groups,
            taken_for: Vec::new(),
        }
    }

    /// Which images get their label; or without labels, which keep their answer.
    fn right_or_wrong(&self, setup: &ModelSetup, groups: &[u32]) -> Evaluated {
        let is_labelled = !setup.outputs.is_empty();
        let labels = Vec::from_iter(
            self.parts
                .iter()
                .flat_map(|part| &part.labels)
                .map(|&label| if is_labelled { label } else { 0 }),
        );
        let answers = self.answers(&setup.model);
        let is_right = |&at: &usize| {
            let ImageAnswers { before, after, .. } = &answers[at];
            if is_labelled {
                after.as_ref().unwrap_or(before).first() == setup.outputs.get(usize::from(labels[at]))
            } else {
                after.is_none()
            }
        };
        let mut order = Vec::from_iter(0..labels.len());
        order.sort_by_key(|&at| labels[at]);
        Evaluated {
            answers: Answers::Classes {
                sizes: class_sizes(&labels),
                right: Bits::of(&Vec::from_iter(order.iter().map(is_right))),
            },
            names: setup.outputs.iter().map(|&output| setup.class(output)).collect(),
            groups: order.iter().filter_map(|&at| groups.get(at).copied()).collect(),
            taken_for: Vec::new(),
        }
    }

    pub(crate) fn accuracy(&self, setup: &ModelSetup, measure: Measure) -> f64 {
        if setup.model.needs_boxes() {
            return self.ranked().mean(&vec![1; self.images.len()]);
        }
        Score::of(&[&self.evaluated(setup).answers], measure).accuracy
    }

    fn mean(&self, of: impl Fn(&Changes) -> f64) -> f64 {
        self.rows.iter().map(|row| of(row)).sum::<f64>() / self.images.len() as f64
    }

    /// A model's images are stored one by one, so a format counts with its small files.
    pub(crate) fn bytes(&self) -> ImageBytes {
        let source = self.parts.iter().map(|part| part.bytes as f64).sum::<f64>() / self.images.len() as f64;
        let [small, as_file] = if self.rows.is_empty() {
            [source; 2]
        } else {
            [
                self.mean(|row| row.bytes as f64),
                self.mean(|row| row.file_bytes as f64),
            ]
        };
        ImageBytes {
            in_dataset: small,
            as_file,
            as_small_file: small,
        }
    }

    pub(crate) fn effect(&self, setup: &ModelSetup, measure: Measure) -> Effect {
        let changed = self
            .rows
            .iter()
            .zip(&self.parts)
            .flat_map(|(row, part)| row.changed.iter().map(|(image, _)| part.unsure.contains(image)));
        let unsure = changed.clone().filter(|is_unsure| *is_unsure).count();
        let has_shares = self.rows.iter().any(|row| !row.losses.is_empty());
        Effect {
            unsure: (unsure > 0).then(|| unsure as f64 / changed.count() as f64),
            object_loss: (has_shares && setup.model.kind.detects())
                .then(|| self.mean(|row| row.losses.iter().copied().map(f64::from).sum())),
            name: self.storage,
            bytes: self.bytes().in_dataset,
            distance: self.mean(|row| row.distance),
            changed: self.mean(|row| row.changed.len() as f64),
            loss: self.on_originals().accuracy(setup, measure) - self.accuracy(setup, measure),
            objects_lost: self.rows.iter().map(|row| u64::from(row.lost)).sum(),
            objects_gained: self.rows.iter().map(|row| u64::from(row.gained)).sum(),
        }
    }
}
