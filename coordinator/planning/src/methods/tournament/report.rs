//! What the tournament tells the rest of the plan: its best net so far, its standings, and the finalists for the test.

use super::TournamentPlanner;
use super::entrant::{Entrant, Role, Training};
use super::gpu::has_gpu;
use super::recipe::Style;
use super::variant::Origin;
use crate::build::Build;
use crate::confirm::joint::JointFindings;
use crate::confirm::recipe::{Recipe, Recipes};
use crate::confirm::standings::{
    BranchSettings, DeployableNet, EarlyEnd, PreviousUse, Standing, Standings, Unspent,
};
use crate::findings::BestSoFar;
use crate::methods::joint::findings::Division;
use crate::methods::joint::{self, FinalTest};
use crate::performance::is_better_than_guessing;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::{Files, Input, Start, Storage, Trained};

fn size(build: &Build, format: Format) -> Size {
    format.plane(build.size)
}

impl TournamentPlanner<'_, '_> {
    /// `is_running` says whether it will train more.
    pub(super) fn report(&mut self, is_running: bool) {
        if self.test.is_none() {
            return;
        }
        let mut standings = self.standings();
        standings.unspent = self.unspent().filter(|_| !is_running);
        let best = self.best_so_far();
        let final_test = best
            .as_ref()
            .filter(|_| !is_running)
            .and_then(|_| self.final_test(standings.clone()));
        let test_seconds = self.seconds_for_last_test();
        let division = Division {
            search_seconds_ahead: if is_running {
                (self.expected_seconds() - test_seconds).max(0.0)
            } else {
                0.0
            },
            confirm_seconds_ahead: test_seconds,
        };
        let findings = &mut self.draft.findings;
        findings.recipes = best.as_ref().and_then(|best| {
            Some(Recipes {
                format: best.name.format()?,
                time_us_max: Some(best.time_us_max),
                used: Recipe {
                    net: best.net.clone(),
                    found_net: Some(best.net.title()),
                    found_hyper: None,
                    task: best.task,
                    accuracy: best.accuracy,
                    too_slow: false,
                },
                rejected: Vec::new(),
            })
        });
        findings.best_so_far = best;
        findings.test_seconds = test_seconds;
        findings.own.set(standings);
        findings.own.set(division);
        if let Some(test) = final_test {
            findings.own.set(test);
        }
    }

    /// `None` also if a failure has left the budget unspent.
    fn unspent(&self) -> Option<Unspent> {
        let (winner, _) = self.winner()?;
        let has_had_epochs = self.entrants[winner.entrant].images_seen as f64 >= 0.9 * self.images_max();
        let reason = match self.early_end {
            Some(reason @ (EarlyEnd::NoGain | EarlyEnd::NoErrors)) => reason,
            _ if !has_had_epochs => return None,
            Some(reason) if self.joint.beyond_epochs => reason,
            _ => EarlyEnd::Epochs,
        };
        Some(Unspent {
            amount: self.purse.unspent_after(self.seconds_for_last_test())?,
            reason,
        })
    }

    /// An ample budget is not spent, because the winner's training ends with its epochs, or when it no longer improves.
    fn expected_seconds(&self) -> f64 {
        // The rungs then add about this share of that training.
        let rungs_share = if has_gpu(self.draft.build) { 5.0 } else { 0.8 };
        // The same for the generations, if the second or third gains nothing.
        const GENERATIONS_SHARE: f64 = 8.0;
        let Some((best, accuracy)) = self.best() else {
            return self.seconds_ahead;
        };
        let has_generations =
            self.joint.beyond_epochs && self.early_end.is_none() && self.has_enough_errors(accuracy);
        let rungs_share = rungs_share + GENERATIONS_SHARE * f64::from(has_generations);
        let of_winner = self.images_max().max(self.generation_images) * self.entrants[best.entrant].pace.step;
        self.seconds_ahead.min(
            (1.0 + rungs_share) * of_winner + self.seconds_for_chain(best.entrant) + self.seconds_for_tests(),
        )
    }

    fn best_so_far(&self) -> Option<BestSoFar> {
        let build = self.draft.build;
        let (best, accuracy) = self.best()?;
        let format = best.task.input.stored_format()?;
        let (winner, _) = self.winner()?;
        let trained = self.draft.results.trained(&winner.id)?;
        let images = winner.task.images.validation;
        Some(BestSoFar {
            name: Storage::Format(format),
            size: size(build, format),
            net: best.task.net.clone(),
            task: best.id,
            accuracy,
            was_trained_further: best.role == Role::Link
                || best.has_seen_validation()
                || best.accuracy != accuracy,
            measure: build.measure_words(build.scratch.measure).into(),
            images,
            guessing: trained.guessing,
            beats_guessing: is_better_than_guessing(
                &Trained {
                    accuracy,
                    ..trained.clone()
                },
                images,
            ),
            time_us: self.entrants[best.entrant].time_us,
            time: self.joint.time,
            time_us_max: self.timings.limit_us,
            serving: build.serving()?,
        })
    }

    fn deployable(&self, entrant: usize) -> Option<DeployableNet> {
        if let Some((best, accuracy)) = self.best().filter(|(best, _)| best.entrant == entrant) {
            return Some(DeployableNet {
                task: best.id,
                accuracy,
            });
        }
        let own = &self.entrants[entrant];
        let Start::Weights(task) = own.clean.start else {
            return None;
        };
        let training = self.training(task)?;
        let is_own = training.entrant == entrant && training.task.input == Input::Format(own.format);
        is_own.then_some(DeployableNet {
            task,
            accuracy: training.accuracy,
        })
    }

    fn standings(&self) -> Standings {
        let build = self.draft.build;
        let leader = self.best().map(|(best, _)| best.entrant);
        let mut trained = Vec::from_iter(
            self.entrants
                .iter()
                .enumerate()
                .filter(|(_, own)| own.clean.accuracy.is_some()),
        );
        let progress = |&(at, own): &(usize, &Entrant)| {
            (leader == Some(at), own.rung_accuracies.len(), own.clean.accuracy)
        };
        trained.sort_by(|a, b| {
            progress(b)
                .partial_cmp(&progress(a))
                .unwrap_or(std::cmp::Ordering::Equal)
        });
        let standing = |(at, own): (usize, &Entrant)| Standing {
            net: own.variant.net.clone(),
            is_pretrained: own.variant.is_pretrained(),
            keeps_statistics: own.style == Style::Gentle,
            format: own.format,
            size: size(build, own.format),
            time_us: own.time_us,
            head_accuracy: own.head_accuracy,
            rung_accuracies: own.rung_accuracies.clone(),
            seconds: own.seconds,
            images_seen: own.images_seen,
            images_per_second: own.has_steps.then(|| 1.0 / own.pace.step),
            branch: own.is_branch.then_some(BranchSettings {
                rate_share: own.rate_share,
                augmentation: own.augmentation,
            }),
            deployable: self.deployable(at),
        };
        Standings {
            entrants: trained.into_iter().map(standing).collect(),
            missing_nets: self
                .tournament
                .missing
                .iter()
                .map(|net| net.title().into())
                .collect(),
            harmful: self.harmful.clone(),
            chain: self.chain().map_or(Vec::new(), |chain| chain.links.clone()),
            choosing_images: self.choosing_images.unwrap_or(0),
            lose: self.limits().lose,
            bytes_max: self.limits().bytes,
            teacher: self.teacher.as_ref().map(|teacher| teacher.result.clone()),
            unlabelled: self.unlabelled_use(),
            previous: self.tournament.previous.as_ref().map(|previous| PreviousUse {
                build: previous.build.clone(),
                has_entered: self.previous().is_some(),
                has_won: leader.is_some_and(|at| self.entrants[at].variant.origin == Origin::Previous),
            }),
            unspent: None,
        }
    }

    fn final_test(&mut self, standings: Standings) -> Option<FinalTest> {
        let build = self.draft.build;
        let reference = self.want_reference()?;
        let test = self.test.as_ref()?;
        let (best, _) = self.best()?;
        let finalist = |training: &Training| {
            let storage = match training.task.input {
                Input::Format(format) => Storage::Format(format),
                Input::Encoded(encoding) => Storage::Files(Files::Encoded(encoding)),
                Input::Pixels => Storage::Files(build.reference()),
            };
            joint::Entrant {
                storage,
                net: training.task.net.clone(),
                training: training.id,
            }
        };
        let wanted = u64::from(build.scratch.epochs) * u64::from(build.images.train);
        Some(FinalTest {
            request: test.request.clone(),
            reference: joint::Entrant {
                storage: Storage::Files(build.reference()),
                net: build.net.clone(),
                training: reference,
            },
            finalists: std::iter::once(best)
                .chain(
                    self.rivals()
                        .into_iter()
                        .filter(|rival| self.tested_rivals.contains(&rival.id)),
                )
                .map(finalist)
                .collect(),
            reference_us: self.timings.reference_us,
            findings: JointFindings {
                time: self.joint.time,
                time_us_max: Some(self.timings.limit_us),
                formats: 0,
                nets: standings.entrants.len(),
                trials: 0,
                left_out: Vec::new(),
                images_seen: self.entrants[best.entrant]
                    .images_seen
                    .max(best.task.images_seen()),
                reference_images_seen: test
                    .reference
                    .images_seen()
                    .min(wanted - u64::from(test.reference.hyper.tuning.is_some())),
                reference_images_wanted: wanted,
                tournament: Some(standings),
            },
        })
    }
}
