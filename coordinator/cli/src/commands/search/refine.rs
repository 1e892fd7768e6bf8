//! `imgcalc refine`: trains formats in a bucket, to measure their accuracy instead of predicting it.

use crate::run::amendment::{HowArgs, amend};
use crate::show::output;
use imgcalc_client::candidate;
use imgcalc_client::refinement::{ChoiceArgs, refinement, trained};
use imgcalc_client::target::Target;
use imgcalc_client::units::{self};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::Amendment;
use imgcalc_planning::explore::{Answer, Candidate};
use serde_json::{Value, json};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    #[command(flatten)]
    choice: ChoiceArgs,
    #[command(flatten)]
    how: HowArgs,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let id = source.find(Some(&arguments.build)).await?;
    let before = source.view(&id).await?;
    let (bucket, formats) = refinement(&before, &arguments.choice)?;
    let amendment = Amendment::Refine { bucket, formats };
    let Some(after) = amend(source, &before, &amendment, "refine", &arguments.how, target).await? else {
        return Ok(());
    };
    let changed = changed(&before, &after, bucket);
    arguments.how.answer.give(&after, Some(changed), target)
}

/// Compares the best format of a bucket before and after the amendment.
fn changed(before: &BuildView, after: &BuildView, bucket: u16) -> (Value, String) {
    let plans = (before.plan(), after.plan());
    let answers = (plans.0.answer(&before.build), plans.1.answer(&after.build));
    let best = (best(&answers.0, bucket), best(&answers.1, bucket));
    let formats = answers.1.buckets[usize::from(bucket)].formats;
    let trained = (trained(&plans.0, bucket), trained(&plans.1, bucket));
    let value = json!({
        "build": after.id,
        "bucket": bucket,
        "formats": formats,
        "trained_before": trained.0,
        "trained": trained.1,
        "best_before": best.0.map(candidate::value),
        "best": best.1.map(candidate::value),
    });
    let row = |when: &str, trained: usize, best: Option<&Candidate>| {
        let mut row = vec![when.to_string(), format!("{trained}/{formats}")];
        row.extend(best.into_iter().flat_map(|best| {
            let [accuracy, _, known_by] = candidate::accuracy(best);
            let (time, bytes) = (units::time(best.time_us), units::bytes(best.bytes));
            [best.format.to_string(), accuracy, known_by, time, bytes]
        }));
        row
    };
    let headings = format!("bucket {bucket} | >trained | best format | >accuracy | basis | >time | >bytes");
    let rows = [row("before", trained.0, best.0), row("now", trained.1, best.1)];
    (value, output::table(&headings, rows).to_string())
}

/// The format with the highest accuracy in a bucket, measured or predicted.
fn best(answer: &Answer, bucket: u16) -> Option<&Candidate> {
    let inside = answer.candidates.iter();
    let inside = inside.filter(|candidate| candidate.bucket == usize::from(bucket));
    inside.max_by(|a, b| {
        let accuracy = |candidate: &Candidate| candidate.accuracy.unwrap_or(-1.0);
        accuracy(a).total_cmp(&accuracy(b))
    })
}
