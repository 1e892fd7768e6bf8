//! Says where a speed-up comes from, and warns of one that is not against what the user has.

use super::{SPEED, Summary, compared};
use imgcalc_planning::confirm::gain::{SpeedupParts, WrongReference, is_distorted};
use imgcalc_planning::explore::Answer;
use imgcalc_shared::task::Storage;

/// Reading and packing are mentioned if they change a speed-up by this factor.
const NOTICEABLE: f64 = 1.1;

pub(super) fn add(mut lead: Summary, answer: &Answer) -> Summary {
    let Some(found) = &answer.confirmation else {
        lead.breakdown = about_unpacked_baseline(answer)
            .or_else(|| estimated(answer))
            .unwrap_or_default();
        return lead;
    };
    if let Some(warning) = about_wrong_reference(answer) {
        lead.gain.clear();
        lead.warnings.insert(0, warning);
    }
    let featured = found.featured();
    if let Some(parts) = featured.speed.speedup_parts {
        lead.breakdown = if found.is_useless() {
            "The speed of a net that only guesses does not count.".into()
        } else {
            breakdown(featured.name, featured.speed.speedup, parts)
        };
    }
    lead
}

/// A speed-up, such as `2.0× faster` or `1.3× slower`.
pub fn words(speedup: f64) -> String {
    compared(1.0, speedup, SPEED)
}

/// Sentences on the parts that matter; empty if none does.
pub fn breakdown(input: Storage, speedup: f64, parts: SpeedupParts) -> String {
    let split = parts
        .format
        .zip(parts.net)
        .map(|(format, net)| split(input, format, net));
    let reading_matters = !(1.0 / NOTICEABLE..NOTICEABLE).contains(&(parts.without_reading / speedup));
    let in_memory = reading_matters.then(|| {
        format!(
            "Without the time to read the images, inference is {}.",
            words(parts.without_reading)
        )
    });
    joined([split, in_memory, parts.packing.and_then(packing)])
}

fn joined<const N: usize>(sentences: [Option<String>; N]) -> String {
    Vec::from_iter(sentences.into_iter().flatten()).join(" ")
}

fn split(input: Storage, format: f64, net: f64) -> String {
    format!(
        "Storing the images as {input} makes the spec's net {}, and on them the found net is {} than the spec's: together, {}.",
        words(format),
        words(net),
        words(format * net)
    )
}

fn packing(speedup: f64) -> Option<String> {
    (speedup >= NOTICEABLE).then(|| {
        format!(
            "Both sides read a batch in one request. If you now read your files one by one, packing them alone makes inference {}; that is not counted.",
            words(speedup)
        )
    })
}

/// The breakdown by the times of the profile.
fn estimated(answer: &Answer) -> Option<String> {
    let reference = answer.reference()?;
    let recipes = answer
        .recipes
        .as_ref()
        .filter(|recipes| recipes.used.found_net.is_some());
    let split = recipes.and_then(|recipes| {
        let found_us = answer.nets.as_ref()?.best()?.time_us?;
        let format_us = answer
            .candidates
            .iter()
            .find(|candidate| candidate.format == recipes.format)?
            .time_us;
        let split = split(
            Storage::Format(recipes.format),
            reference.time_us / format_us,
            format_us / found_us,
        );
        Some(format!(
            "{split} These times are from libtorch, and those of a package may differ."
        ))
    });
    let saved_us = reference.unpacked_read_us.map(|us| us - reference.parts.read_us);
    Some(joined([
        split,
        saved_us.and_then(|us| packing(1.0 + us / reference.time_us)),
    ]))
}

/// What is wrong, to follow a colon.
pub(crate) fn fault(wrong: WrongReference) -> &'static str {
    match wrong {
        WrongReference::FoundRecipe => {
            "it gave your files the net and settings that the search found, so its gain and its loss are not against the spec's"
        }
        WrongReference::UnpackedFiles => {
            "it read your files one by one but formats in batches, so its speed-ups include the gain from packing"
        }
    }
}

/// A warning, if the build's confirmation needs one.
pub fn about_wrong_reference(answer: &Answer) -> Option<String> {
    let wrong = answer.confirmation.as_ref()?.wrong_reference?;
    Some(format!(
        "This confirmation follows an earlier version, and has the wrong reference: {}. `imgcalc confirm {}` corrects it.",
        fault(wrong),
        answer.build
    ))
}

/// A warning, if the build's estimates need one.
pub fn about_unpacked_baseline(answer: &Answer) -> Option<String> {
    let reference = answer
        .reference()
        .filter(|reference| reference.unpacked_read_us.is_none())?;
    let densest = answer.candidates.first()?;
    is_distorted(reference.time_us, reference.parts.read_us, densest.parts.read_us).then(|| {
        "This build follows an earlier version, which read files one by one but formats in batches. So its estimated speed-ups, and budgets \
         such as \"0.5x jpeg\", include the gain from packing. A new confirmation, or a build with another name, reads both alike."
            .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::build::{Amendment, Build};
    use imgcalc_planning::confirm::joint::JointFindings;
    use imgcalc_planning::confirm::result::Winner;
    use imgcalc_planning::methods::nets::settings::NetAlgorithm;
    use imgcalc_planning::testing;
    use imgcalc_shared::profile::InferenceTime;
    use imgcalc_shared::task::{Outcome, Task};

    /// A found net is more accurate than the spec's, and takes twice as long. Any finalist saves nine tenths of a net's time. Reading takes
    /// 100 µs in batches, and 10 ms file by file.
    fn answer(build: &Build) -> Answer {
        let outcome = |task: &Task| {
            let mut outcome = testing::outcome(task);
            match (task, &mut outcome) {
                (Task::Train(task), Outcome::Train(trained)) => {
                    trained.accuracy = if task.net == build.net { 0.7 } else { 0.8 }
                }
                (Task::ProfileAlternating(task), Outcome::ProfileFinalists(times)) => {
                    times.unpacked_read_us = 10_000.0;
                    for ((storage, net), row) in task.pairs().into_iter().zip(&mut times.rows) {
                        let whole_us = if *net == build.net { 1000.0 } else { 2000.0 };
                        let share = if storage == task.storages[0] { 1.0 } else { 0.1 };
                        row.fill(InferenceTime {
                            read_us: 100.0,
                            decode_us: 0.0,
                            transfer_us: 0.0,
                            execute_us: share * whole_us,
                        });
                    }
                }
                (_, Outcome::ProfileAlternating { rows }) => {
                    rows[0].iter_mut().for_each(|time| time.read_us = 10_000.0)
                }
                (
                    _,
                    Outcome::ProfileFiles {
                        access,
                        unpacked_read_us,
                    },
                ) => {
                    *unpacked_read_us
                        .as_mut()
                        .unwrap_or(&mut access.batch.read.median_us) = 10_000.0;
                }
                _ => {}
            }
            Some(outcome)
        };
        testing::run_with(build, |_| 0, outcome).0.answer(build)
    }

    fn confirmed(mut build: Build) -> Build {
        build.confirm = Some(testing::confirmation(&build));
        build
    }

    #[test]
    fn the_gain_is_against_the_net_of_the_spec_and_is_split() {
        let mut answer = answer(&confirmed(testing::over_nets(NetAlgorithm::Random {})));
        let breakdown = Summary::of(&answer).unwrap().breakdown;
        for part in [
            "makes the spec's net 5.5× faster",
            "the found net is 1.5× slower",
            "together, 3.7× faster",
            "read the images, inference is 5.0× faster",
            "packing them alone makes inference 10.0× faster",
        ] {
            assert!(breakdown.contains(part), "{breakdown}");
        }
        answer.confirmation.as_mut().unwrap().scaled = false;
        let budgets = ["0.5x jpeg", "200us"].map(|budget| {
            answer
                .confirmed_budget_us(budget.parse().unwrap())
                .map(f64::round)
        });
        assert_eq!(budgets, [Some(550.0), Some(200.0)]);
    }

    #[test]
    fn a_net_that_only_guesses_claims_no_gain_and_keeps_the_fields_of_the_json() {
        let mut answer = answer(&confirmed(testing::over_nets(NetAlgorithm::Random {})));
        let found = answer.confirmation.as_mut().unwrap();
        found.joint = Some(JointFindings {
            time: "1ms".parse().ok(),
            time_us_max: Some(1000.0),
            formats: 1,
            nets: 1,
            trials: 0,
            left_out: Vec::new(),
            images_seen: 0,
            reference_images_seen: 0,
            reference_images_wanted: 0,
            tournament: None,
        });
        found.winner = Winner::Format;
        found.format.beats_guessing = false;
        let lead = serde_json::to_value(Summary::of(&answer)).unwrap();
        let text = |field: &str| lead[field].as_str().unwrap();
        assert_eq!(text("gain"), "Nothing is gained.");
        assert!(text("headline").starts_with("No net has proved useful"), "{lead}");
        assert!(!text("breakdown").contains("faster"), "{lead}");
    }

    #[test]
    fn a_stored_confirmation_with_the_wrong_reference_says_so_until_it_is_requested_again() {
        for (build, wrong) in [
            (
                testing::over_nets(NetAlgorithm::Random {}),
                WrongReference::FoundRecipe,
            ),
            (testing::build(), WrongReference::UnpackedFiles),
        ] {
            let mut build = confirmed(build);
            let id = build.id();
            let request = build.confirm.clone();
            build.width.as_mut().unwrap().rules = None;
            build.confirm.as_mut().unwrap().terms.as_mut().unwrap().rules = None;
            assert_eq!(build.id(), id);
            let lead = Summary::of(&answer(&build)).unwrap();
            assert!(
                lead.gain.is_empty() && lead.warnings[0].contains(fault(wrong)),
                "{lead:?}"
            );

            assert!(build.amend(&Amendment::Confirm(request.unwrap())));
            let found = answer(&build).confirmation.unwrap();
            assert_eq!(
                (found.wrong_reference, found.reference.speed.time_us, found.looks),
                (None, 1100.0, 1)
            );
        }
    }

    #[test]
    fn estimates_and_relative_budgets_leave_packing_out_or_warn() {
        for (build, is_packed) in [(testing::build(), true), (testing::stored(), false)] {
            let answer = answer(&build);
            let lead = Summary::of(&answer).unwrap();
            assert_eq!(answer.references().jpeg_us.unwrap() < 10_000.0, is_packed);
            assert_eq!(lead.breakdown.contains("packing them alone"), is_packed);
            assert_eq!(
                lead.breakdown.contains("include the gain from packing"),
                !is_packed
            );
        }
    }
}
