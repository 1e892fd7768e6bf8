//! The last trainings of a joint search: the leader on its format and, equally, on JPEG files of that size. They get all that the
//! searches have left, and each small raise of the budget trains them further.

use super::division::{Allowance, last_order, spent};
use super::findings::Division;
use super::length::{FORWARD_PASSES, Length, epoch_passes};
use super::searches::Contestant;
use super::timing::shrunk_jpeg;
use super::{Entrant, FinalTest, JointPlanner};
use crate::confirm::Confirm;
use crate::confirm::joint::JointFindings;
use crate::confirm::recipe::{Recipe, Recipes};
use crate::plan::pending::{Pending, wait_until};
use crate::plan::recipe::on_input;
use crate::plan::{Planned, Stage};
use imgcalc_shared::task::{Start, Storage, Task};

/// A further training has this share of the first one's learning rate, so that a short one does not undo it.
const FURTHER_RATE_SHARE: f64 = 0.3;

impl JointPlanner<'_, '_> {
    /// The finalists, once they are trained.
    pub(super) fn train_finalists(&mut self, mut leader: Contestant) -> Result<Vec<Entrant>, Pending> {
        let build = self.draft.build;
        let storages = [
            Storage::Format(leader.format),
            Storage::Files(shrunk_jpeg(build, leader.format)),
        ];
        let starts = storages.map(|storage| (storage, leader.whole.start));
        let passes = self.passes_left(self.shares.allowance, &leader);
        let length = match leader.tried {
            // That training is done already, and a shorter one would be worse.
            Some((searched, _)) if self.joint.time.is_none() || passes < searched.passes() => searched,
            _ => Length::within(passes, build.images, leader.whole.hyper.epochs),
        };
        let mut finalists = self.train_equally(&leader, length, &starts)?;
        let Some(first) = finalists.first() else {
            return Err(self.draft.refuse(format!(
                "the last training, on {}, failed; `imgcalc logs` shows why, and `imgcalc retry` tries again",
                leader.format
            )));
        };
        leader.pass_seconds = length
            .measured_pass_seconds(self.draft.results, first.training)
            .unwrap_or(leader.pass_seconds);
        leader.whole.hyper.learning_rate *= FURTHER_RATE_SHARE;
        for raise in self.shares.raises.clone() {
            let passes = self.passes_left(raise, &leader);
            if passes < epoch_passes(length.images) {
                continue;
            }
            // Another order of the images.
            leader.whole.hyper.seed = leader.whole.hyper.seed.wrapping_add(1);
            let starts: Vec<_> = finalists
                .iter()
                .map(|entrant| (entrant.storage, Start::Weights(entrant.training)))
                .collect();
            let further = self.train_equally(
                &leader,
                Length::within(passes, build.images, leader.whole.hyper.epochs),
                &starts,
            )?;
            if !further.is_empty() {
                finalists = further;
            }
        }
        let task = finalists[0].training;
        self.draft.findings.recipes = Some(Recipes {
            format: leader.format,
            time_us_max: self.joint.time.map(|_| self.timings.limit_us),
            used: Recipe {
                net: leader.whole.net,
                found_net: leader.found_net,
                found_hyper: leader.found_hyper,
                task,
                accuracy: self.draft.results.trained(&task).ok_or(Pending::Waits)?.accuracy,
                too_slow: false,
            },
            rejected: Vec::new(),
        });
        Ok(finalists)
    }

    /// Trains the leader on each storage, of which the format is the first. Returns those that succeeded once all have ended, or none
    /// if the format failed. If the budget runs out after all, all but the format's first training are given up.
    fn train_equally(
        &mut self,
        leader: &Contestant,
        length: Length,
        starts: &[(Storage, Start)],
    ) -> Result<Vec<Entrant>, Pending> {
        let mut entrants = Vec::new();
        let mut have_ended = true;
        for &(storage, start) in starts {
            let mut task = on_input(self.draft.build, &length.given_to(&leader.whole), storage.input());
            task.start = start;
            let wanted = if storage.format().is_some() && self.images_seen == 0 {
                self.draft.want(Task::Train(task), Stage::Confirm)
            } else {
                self.draft
                    .optionally(|draft| draft.want(Task::Train(task), Stage::Confirm))
            };
            if wanted.is_abandoned() {
                let has_failed = !wanted.is_cut;
                self.draft
                    .findings
                    .missing
                    .extend(has_failed.then(|| format!("the training on {storage}")));
                break;
            }
            if !wanted.has_ended() {
                have_ended = false;
                self.expect(length.passes() * leader.pass_seconds);
            }
            entrants.push(Entrant {
                storage,
                net: leader.whole.net.clone(),
                training: wanted.id,
            });
        }
        if !entrants.is_empty() {
            self.images_seen += length.images_seen();
        }
        wait_until(have_ended).map(|()| entrants)
    }

    /// The passes that an allowance leaves for each of the two trainings. The searches and earlier trainings must have ended.
    fn passes_left(&self, allowance: Allowance, leader: &Contestant) -> f64 {
        self.seconds_left(allowance) / 2.0 / leader.pass_seconds
            - FORWARD_PASSES * f64::from(self.shares.test_images.total())
    }

    /// What the tasks so far, the reference and the test leave of an allowance.
    pub(super) fn seconds_left(&self, allowance: Allowance) -> f64 {
        let draft = &*self.draft;
        let build = draft.build;
        let now = last_order(draft).max(allowance.after);
        let mut left = allowance.seconds - spent(draft, allowance.after);
        // The reference trains beside the searches. Its real time counts only if it was known when they ended.
        let reference = draft
            .results
            .id_of(&Task::Train(self.shares.reference.clone()), &build.versions);
        let mut reserved = self.shares.test_seconds;
        match draft.results.ended(&reference).filter(|ended| ended.order <= now) {
            Some(ended) if ended.order > allowance.after => {
                left -= ended
                    .took_for(&build.id())
                    .map_or(0.0, |took| took.device_ms() as f64 / 1e3);
            }
            Some(_) => {}
            None => reserved += self.shares.reference_seconds,
        }
        let were_searches_cut = draft.cuts.stages.iter().any(|&stage| stage < Stage::Confirm);
        if let Some(cutoff) = build
            .cutoff()
            .filter(|_| were_searches_cut && allowance.after == self.shares.allowance.after)
        {
            left = left.min(cutoff.seconds_left);
        }
        left - reserved
    }

    fn expect(&mut self, seconds: f64) {
        self.draft.findings.own.entry::<Division>().confirm_seconds_ahead += seconds;
    }

    /// Plans the reference, and hands over to the confirmation.
    pub(super) fn final_test(&mut self, finalists: Vec<Entrant>) -> FinalTest {
        let build = self.draft.build;
        let reference = self
            .draft
            .want(Task::Train(self.shares.reference.clone()), Stage::Confirm);
        if !reference.has_ended() {
            self.expect(self.shares.reference_seconds);
        }
        self.expect(self.shares.test_seconds);
        // Trainings would wait for these for ever.
        let lacks_columns = |planned: &&Planned| {
            planned.stage == Stage::Columns
                && planned.has_ended()
                && self.draft.results.outcome(&planned.id).is_none()
        };
        if let Some(planned) = self.draft.tasks().iter().find(lacks_columns) {
            self.draft.refused = Some(format!(
                "the task “{}” failed; `imgcalc logs` shows why, and `imgcalc retry` tries again",
                planned.task
            ));
        }
        let findings = &self.draft.findings;
        FinalTest {
            request: Confirm {
                images: self.shares.test_images,
                ..self.request.clone()
            },
            reference: Entrant {
                storage: Storage::Files(build.reference()),
                net: build.net.clone(),
                training: reference.id,
            },
            finalists,
            reference_us: self.timings.reference.time_us,
            findings: JointFindings {
                time: self.joint.time,
                time_us_max: self.joint.time.map(|_| self.timings.limit_us),
                formats: findings.chain().links.len(),
                nets: findings.nets().map_or(0, |nets| nets.ranked().len()),
                trials: findings.hyper().map_or(0, |found| found.facts.trials.len()),
                left_out: self.shares.left_out.clone(),
                images_seen: self.images_seen,
                reference_images_seen: Length::of(&self.shares.reference).images_seen(),
                reference_images_wanted: u64::from(build.scratch.epochs) * u64::from(build.images.train),
                tournament: None,
            },
        }
    }
}
