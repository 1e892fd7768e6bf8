//! The answer of a build that has not been confirmed.

use super::{SIZE, SPEED, Summary, compared};
use crate::units::{self, percent};
use imgcalc_planning::explore::{Answer, Baseline, Candidate, Query};
use imgcalc_shared::task::Files;

/// The loss against JPEG that the estimate allows. Rounding must not exclude a format that loses exactly this much.
const LOSE: f64 = 0.01 + 1e-9;

pub(super) fn lead(answer: &Answer) -> Option<Summary> {
    let best = answer.best(Query::default())?;
    if best.accuracy.is_none() {
        return Some(unverified(answer, best));
    }
    let reference = answer.reference().and_then(|jpeg| Some((jpeg, jpeg.accuracy?)));
    let most_accurate = format!(
        "the most accurate format is {} ({})",
        best.format,
        accuracy_words(best)
    );
    let headline = match reference {
        None => format!("Estimate: {most_accurate}."),
        Some((jpeg, accuracy)) => {
            let near = format!("within 1 point of {} ({})", jpeg.files, percent(Some(accuracy)));
            match cheapest(answer, accuracy - LOSE, Some(jpeg)) {
                None => format!("Estimate: no format is {near}; {most_accurate}."),
                Some(words) => format!(
                    "Estimate: {near}, {words}.{}",
                    baselines(answer, accuracy - LOSE, jpeg)
                ),
            }
        }
    };
    let guessing = percent(answer.guessing);
    let trained = || answer.candidates.iter().filter(|one| one.measured);
    let guessers = trained().filter(|one| one.beats_guessing == Some(false)).count();
    let warning = format!(
        "{guessers} of the {} trained formats are no better than guessing, which scores {guessing}.",
        trained().count()
    );
    let note = format!(
        "Guessing scores {guessing}. Estimates come from unequal training, on the images that were used to choose. \
         `imgcalc confirm {}` decides.",
        answer.build
    );
    let scaled = "The net saw your files at the dataset's size. If the import shrank them, the ratios include that saving, but its \
                  loss was not measured.";
    let control = answer.control.map(|control| {
        format!("Starting from another format's weights changed the accuracy of {} by {:+.1} points. Formats are ranked without that effect, \
             so a lower accuracy may come first, and a gain does not count against JPEG.", control.format, 100.0 * control.gain)
    });
    let is_source = reference.is_some_and(|(jpeg, _)| !matches!(jpeg.files, Files::Encoded(_)));
    Some(Summary {
        gain: gain(answer).unwrap_or_default(),
        headline,
        warnings: Vec::from_iter((guessers > 0).then_some(warning)),
        notes: [note]
            .into_iter()
            .chain(control)
            .chain(is_source.then(|| scaled.into()))
            .collect(),
        ..Summary::default()
    })
}

/// What the smallest format in the headline saves, unless its net may only be guessing.
fn gain(answer: &Answer) -> Option<String> {
    let jpeg = answer.reference()?;
    let query = Query {
        min_accuracy: Some(jpeg.accuracy? - LOSE),
        needs_equal_training: true,
        ..Query::default()
    };
    let smallest = answer.cheapest(query, |one| one.bytes)?;
    let size = compared(smallest.bytes, jpeg.bytes, SIZE);
    (smallest.bytes < jpeg.bytes && smallest.beats_guessing != Some(false))
        .then(|| format!("Your images may be {size} than as {}.", jpeg.files))
}

/// The answer of an embedding whose formats have not been trained.
fn unverified(answer: &Answer, best: &Candidate) -> Summary {
    let by_budget = answer.recommendations(&[], &[]);
    let by_time = by_budget.iter().rev().filter(|one| one.query.time_us.is_some());
    let faster = by_time
        .filter_map(|one| one.best)
        .filter(|one| one.format != best.format);
    let mut faster = Vec::from_iter(faster.map(|one| described(one, None)));
    faster.dedup();
    let mut headline = format!("The embedding recommends {}.", described(best, None));
    if !faster.is_empty() {
        headline += &format!(" For less time: {}.", faster.join(", "));
    }
    let note = format!(
        "No accuracy was measured. That needs labels and `imgcalc confirm {}`, or a model and `imgcalc find --model`.",
        answer.build
    );
    Summary {
        headline,
        notes: vec![note],
        ..Summary::default()
    }
}

/// The answer to a query in one sentence: the cheapest formats if it has a minimum accuracy, or else the most accurate.
pub fn within(answer: &Answer, query: Query) -> Option<String> {
    let Some(least) = query.min_accuracy else {
        let best = answer.best(query)?;
        let words = described(best, answer.reference());
        if best.accuracy.is_none() {
            return Some(format!("Within these limits, the embedding recommends {words}."));
        }
        return Some(format!(
            "Estimate: the most accurate format within these limits is {words}."
        ));
    };
    let words = both(answer, query, answer.reference())?;
    Some(format!(
        "Estimate: of the formats that reach {}, {words}.",
        percent(Some(least))
    ))
}

/// A format's accuracy, with every reason to doubt it.
pub fn accuracy_words(candidate: &Candidate) -> String {
    let mut words = percent(candidate.accuracy);
    if let (false, Some(low), Some(high)) = (
        candidate.measured,
        candidate.accuracy_low.filter(|low| low.is_finite()),
        candidate.accuracy_high.filter(|high| high.is_finite()),
    ) {
        let how = if candidate.scored {
            "scored by the shared net"
        } else {
            "only predicted"
        };
        let how = crate::candidate::ranked(candidate).unwrap_or(how.into());
        words += &format!(", {how}: {:.1}–{:.1}", 100.0 * low, 100.0 * high);
    }
    if candidate.accuracy_equal_training.is_some() && candidate.accuracy_equal_training != candidate.accuracy
    {
        words += &format!(
            ", about {} with equal training",
            percent(candidate.accuracy_equal_training)
        );
    }
    if candidate.beats_guessing == Some(false) {
        words += ", not clearly better than guessing";
    }
    words
}

fn cheapest(answer: &Answer, least: f64, jpeg: Option<&Baseline>) -> Option<String> {
    let query = Query {
        min_accuracy: Some(least),
        needs_equal_training: true,
        ..Query::default()
    };
    both(answer, query, jpeg)
}

fn both(answer: &Answer, query: Query, jpeg: Option<&Baseline>) -> Option<String> {
    let fastest = answer.cheapest(query, |one| one.time_us)?;
    let smallest = answer.cheapest(query, |one| one.bytes)?;
    Some(if fastest.format == smallest.format {
        format!("the fastest and smallest is {}", described(fastest, jpeg))
    } else {
        format!(
            "the fastest is {} and the smallest is {}",
            described(fastest, jpeg),
            described(smallest, jpeg)
        )
    })
}

fn described(one: &Candidate, jpeg: Option<&Baseline>) -> String {
    let costs = match jpeg {
        None => format!("{}, {}", units::time(one.time_us), units::bytes(one.bytes)),
        Some(jpeg) => format!(
            "{}, {} in a dataset, {} as a file",
            compared(one.time_us, jpeg.time_us, SPEED),
            compared(one.bytes, jpeg.bytes, SIZE),
            compared(one.image_bytes, jpeg.bytes, SIZE)
        ),
    };
    let accuracy = one.accuracy.map_or(String::new(), |_| accuracy_words(one) + "; ");
    format!("{} ({accuracy}{costs})", one.format)
}

/// A sentence on the smallest other baseline that is accurate enough; empty if there is none.
fn baselines(answer: &Answer, least: f64, jpeg: &Baseline) -> String {
    let is_near = |one: &&Baseline| one.accuracy.is_some_and(|accuracy| accuracy >= least);
    let smaller = answer
        .baselines
        .iter()
        .filter(is_near)
        .filter(|one| one.bytes < jpeg.bytes);
    smaller
        .min_by(|a, b| a.bytes.total_cmp(&b.bytes))
        .map_or(String::new(), |one| {
            format!(
                " So is the baseline {} ({}; {}, {}).",
                one.files,
                percent(one.accuracy),
                compared(one.time_us, jpeg.time_us, SPEED),
                compared(one.bytes, jpeg.bytes, SIZE)
            )
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::build::Build;
    use imgcalc_planning::methods::chain::Strategy;
    use imgcalc_planning::testing;
    use imgcalc_shared::task::{Outcome, Start, Task};

    #[test]
    fn no_chain_credits_longer_training_to_a_format() {
        let short = Build {
            buckets_sampled: 2,
            formats_per_bucket: 2,
            ..testing::build()
        };
        let mut in_segments = short.clone();
        in_segments.width.as_mut().unwrap().keeps_segments = true;
        let from_densest = Build {
            strategy: Strategy::FromDensest,
            ..short.clone()
        };
        for build in [
            short,
            in_segments,
            from_densest,
            testing::embedding(true),
            testing::build(),
        ] {
            let outcome = |task: &Task| {
                let mut outcome = testing::outcome(task);
                if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut outcome) {
                    trained.accuracy = match (task.input.family(), task.start) {
                        (None, _) => 0.592,
                        (Some(_), Start::Scratch) => 0.537,
                        (Some(_), _) => 0.588,
                    };
                }
                Some(outcome)
            };
            let answer = testing::run_with(&build, |_| 0, outcome).0.answer(&build);
            assert!((answer.control.unwrap().gain - 0.051).abs() < 1e-9);
            let headline = lead(&answer).unwrap().headline;
            assert!(
                headline.starts_with("Estimate: no format is within 1 point"),
                "{headline}"
            );
        }
    }
}
