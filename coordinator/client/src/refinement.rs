//! Chooses the bucket and the number of formats for a refinement.

use crate::limits;
use crate::units::{self, percent};
use anyhow::{Context, bail};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::Amendment;
use imgcalc_planning::explore::Promising;
use imgcalc_planning::plan::{Plan, Stage};
use imgcalc_planning::time_budget::TimeBudget;
use imgcalc_program::note;

/// The formats to train.
#[derive(Debug, Default, clap::Args)]
pub struct ChoiceArgs {
    /// Number of the bucket, as shown by `imgcalc explore --buckets` [default: the bucket where measurements can
    /// improve the answer most].
    #[arg(long, value_name = "N")]
    pub bucket: Option<u16>,
    /// Choose among the formats within this inference time, for example 200us or "0.5x jpeg".
    #[arg(long, conflicts_with = "bucket")]
    pub time: Option<TimeBudget>,
    /// Number of formats in the bucket to train in total, including those already trained, or `all` [default:
    /// those already trained plus the spec's `formats_per_bucket`, or the previous total if --bucket names a refined
    /// bucket].
    #[arg(long, value_name = "N|all")]
    pub formats: Option<Formats>,
}

#[derive(Clone, Copy, Debug)]
pub enum Formats {
    All,
    Some(u16),
    /// Those already trained plus the spec's `formats_per_bucket`.
    More,
}

impl std::str::FromStr for Formats {
    type Err = String;

    fn from_str(text: &str) -> Result<Formats, String> {
        match (text, text.parse()) {
            ("all", _) => Ok(Formats::All),
            (_, Ok(count @ 1..)) => Ok(Formats::Some(count)),
            _ => Err("write a number from 1 to 65535, or all".into()),
        }
    }
}

/// The bucket to refine, and the total number of formats to train in it; `None` stands for all. Fails if that is
/// impossible or if the formats have already been trained.
pub fn refinement(view: &BuildView, arguments: &ChoiceArgs) -> anyhow::Result<(u16, Option<u16>)> {
    let id = &view.id;
    let plan = view.plan();
    if let Some(reason) = &plan.refused {
        bail!("build {id} cannot be done: {reason}");
    }
    let any = Amendment::Refine {
        bucket: 0,
        formats: None,
    };
    if let Some(why) = view.build.unfit(&any) {
        bail!("{why}");
    }
    let Some(buckets) = &plan.findings.chain().buckets else {
        let (done, all) = plan.progress(Stage::Profile);
        bail!(
            "build {id} has no buckets until its profile is complete: {done} of {all} results are in; let it continue, \
             and try again"
        );
    };
    let earlier = |of: Option<u16>| {
        let refinements = view.build.amendments.iter().rev();
        refinements
            .filter_map(|amendment| match amendment {
                Amendment::Refine { bucket, formats } => Some((*bucket, *formats)),
                _ => None,
            })
            .find(|(bucket, _)| of.is_none_or(|of| of == *bucket))
    };
    // The same command continues an interrupted refinement instead of choosing another bucket.
    let unfinished = earlier(None).filter(|_| !plan.chain_complete() && arguments.bucket.is_none());
    let bucket = match (arguments.bucket, unfinished) {
        (Some(bucket), _) => bucket,
        (None, Some((bucket, _))) => {
            note!("continuing the refinement of bucket {bucket}");
            if arguments.time.is_some() {
                note!("--time has no effect until that is complete; name another bucket with --bucket");
            }
            bucket
        }
        (None, None) => most_useful(view, &plan, arguments.time)?,
    };
    anyhow::ensure!(
        usize::from(bucket) < buckets.len(),
        "there is no bucket {bucket}: build {id} has {}, counted from 0; `imgcalc explore {id} --buckets` shows them",
        buckets.len()
    );
    let formats = buckets.formats(usize::from(bucket));
    let (trained, inside) = (trained(&plan, bucket), formats.len());
    let wanted = match (arguments.formats, earlier(Some(bucket))) {
        (Some(Formats::All), _) => None,
        (Some(Formats::Some(count)), _) => Some(count),
        (None, Some((_, formats))) if arguments.bucket.is_some() || unfinished.is_some() => formats,
        (None | Some(Formats::More), _) => {
            let chosen = plan.chosen_formats();
            let chosen = formats.iter().filter(|format| chosen.contains(format)).count();
            let more = usize::from(view.build.formats_per_bucket);
            Some(u16::try_from(inside.min(chosen + more)).unwrap_or(u16::MAX))
        }
    };
    // Repeating a known refinement continues it or, if it is complete, prints the same result again.
    let known = view.build.amendments.contains(&Amendment::Refine {
        bucket,
        formats: wanted,
    });
    if !known && trained >= inside {
        bail!("all {inside} formats in bucket {bucket} have been trained; nothing in it is predicted");
    }
    if !known && wanted.is_some_and(|wanted| trained >= usize::from(wanted)) {
        bail!(
            "{trained} of the {inside} formats in bucket {bucket} have already been trained; specify a larger total with \
             --formats, for example --formats all"
        );
    }
    Ok((bucket, wanted))
}

/// The bucket where measurements can improve the answer most. Prints the reason.
fn most_useful(view: &BuildView, plan: &Plan, time: Option<TimeBudget>) -> anyhow::Result<u16> {
    let answer = plan.answer(&view.build);
    let time_us = time.map(|time| limits::time_us(&answer, time)).transpose()?;
    let found = answer.most_promising(&plan.chosen_formats(), time_us);
    let Promising {
        candidate,
        high,
        measured,
    } = found.with_context(|| match time_us {
        Some(time) => format!(
            "there is nothing to refine: no untrained format within {} has a predicted accuracy",
            units::time(time)
        ),
        None => "there is nothing to refine: no untrained format has a predicted accuracy".to_string(),
    })?;
    let beside = measured.map_or(String::new(), |measured| {
        let measured = percent(Some(measured));
        format!("; the best measured format that is at least as fast reaches {measured}")
    });
    note!(
        "chose bucket {}: {} has a predicted accuracy of {} and may reach {}{beside}",
        candidate.bucket,
        candidate.format,
        percent(candidate.accuracy),
        percent(Some(high))
    );
    Ok(u16::try_from(candidate.bucket).unwrap_or(u16::MAX))
}

pub fn trained(plan: &Plan, bucket: u16) -> usize {
    let inside = plan.findings.chain().buckets.as_ref();
    let inside = inside.map_or(&[][..], |buckets| buckets.formats(usize::from(bucket)));
    let links = plan.findings.chain().links.iter();
    links.filter(|link| inside.contains(&link.link.format)).count()
}
