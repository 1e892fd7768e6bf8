//! The last step of a confirmation: measures the costs of the finalists, and puts the result together.

use super::{Confirming, Lacking, Nets};
use crate::confirm::paired::Score;
use crate::confirm::result::{Comparison, Confirmation, Contender, Speed, Winner, beats_guessing, compare};
use crate::confirm::search::Tried;
use imgcalc_shared::dataset::{ROW_GROUP_IMAGES, are_unequal};
use imgcalc_shared::task::{AlternatingTask, Answers, Outcome, Storage, Task};

impl Nets<'_> {
    fn answers(&self) -> Vec<&Answers> {
        self.evaluated
            .iter()
            .map(|evaluated| &evaluated.answers)
            .collect()
    }
}

impl Confirming<'_, '_> {
    /// `sides` are the searches among formats and among ordinary files, with the nets of their finalists.
    pub(super) fn judge(
        &mut self,
        reference: &Nets,
        sides: &[(Vec<Tried>, Vec<Nets>)],
    ) -> Result<Confirmation, Lacking> {
        let (build, request) = (self.draft.build, self.request);
        let [(_, formats), (_, rivals)] = sides else {
            unreachable!("there are two searches");
        };
        let no_format = || Lacking::Missing("a trained format".into());
        formats.first().ok_or_else(no_format)?;
        let everyone = || std::iter::once(reference).chain(formats).chain(rivals);
        let storages: Vec<Storage> = everyone().map(|nets| nets.storage).collect();
        let bytes = self.bytes(storages.clone(), ROW_GROUP_IMAGES)?;
        let timing = Task::ProfileAlternating(AlternatingTask {
            dataset: build.dataset,
            storages,
            net: build.net.clone(),
            representation: build.scratch.representation,
            batch: build.batch,
            hardware: request.hardware.clone(),
        });
        let Outcome::ProfileAlternating { rows: times } = self.outcome(None, timing)? else {
            return Err(Lacking::Waits);
        };

        let theirs = reference.answers();
        let compared = |side: &[Nets]| {
            let answers = Vec::from_iter(side.iter().map(Nets::answers));
            compare(&answers, &theirs, &reference.evaluated[0].names, request)
                .into_iter()
                .map(Some)
        };
        let comparisons = std::iter::once(None)
            .chain(compared(formats))
            .chain(compared(rivals));
        let contender = |(at, (nets, comparison)): (usize, (&Nets, Option<Comparison>))| {
            let answers = nets.answers();
            Contender {
                name: nets.storage,
                accuracy: Score::of(&answers, request.measure).accuracy,
                beats_guessing: beats_guessing(&answers, request.measure, request.images.total()),
                comparison,
                bytes: bytes[at].in_dataset,
                file_bytes: bytes[at].as_file,
                small_file_bytes: bytes[at].as_small_file,
                speed: Speed::of(&times[at], &times[0], bytes[at], request),
                task: nets.task,
                task_accuracy: Score::of(&answers[..1], request.measure).accuracy,
            }
        };
        let mut finalists = Vec::from_iter(everyone().zip(comparisons).enumerate().map(contender));
        let reference = finalists.remove(0);
        let (formats, rivals) = finalists.split_at(formats.len());
        let format = Contender::chosen(formats, request.goal)
            .ok_or_else(no_format)?
            .clone();
        let rival = Contender::chosen(rivals, request.goal).cloned();
        let is_unequal = matches!(theirs[0], Answers::Classes { sizes, .. } if are_unequal(sizes));
        Ok(Confirmation {
            comparison: format.comparison.clone().ok_or_else(no_format)?,
            winner: Winner::among(&format, rival.as_ref(), &reference, request.goal),
            images: request.images.total(),
            unseen: request.is_unseen(build.images),
            format,
            reference,
            rival,
            finalists,
            searched: sides.iter().flat_map(|(tried, _)| tried).copied().collect(),
            lose: request.lose,
            goal: request.goal,
            measure: build.measure_words(request.measure).into(),
            guessing: Score::of(&theirs, request.measure).guessing,
            unequal_classes: is_unequal && request.measure.is_plain(),
            seeds: request.seeds,
            epochs: build.confirm_epochs(),
            shared_epochs: build.design.as_ref().map(|_| build.scratch.epochs),
            train_images: build.images.train,
            hardware: request.hardware.clone(),
            size: build.size,
            batch: build.batch,
            cores: request.cores,
            link_gbit: request.link_gbit,
        })
    }
}
