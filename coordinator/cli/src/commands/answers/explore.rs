//! `imgcalc explore`: lists the formats that meet the given budgets.

use crate::show::answer::doubt;
use crate::show::output::{self, ListOutput};
use crate::show::{lead, net_errors, net_search, tournament};
use anyhow::{Context, bail};
use comfy_table::Table;
use imgcalc_client::candidate;
use imgcalc_client::lead::Summary;
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::limits::{LimitArgs, why_none_fits};
use imgcalc_client::net_errors::NetErrors;
use imgcalc_client::table::costs;
use imgcalc_client::target::Target;
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::explore::{Answer, BucketFacts, Candidate, Query};
use imgcalc_planning::methods::model::{Effect, ModelFindings, SCREENED_IMAGES};
use imgcalc_planning::plan::Plan;
use imgcalc_program::{note, printable};
use tokio::task::block_in_place;

/// Number of formats in a table, unless the user asks for another.
const ROWS: usize = 8;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name [default: the latest build].
    build: Option<String>,
    #[command(flatten)]
    limits: LimitArgs,
    /// List every feasible format instead of the Pareto front.
    #[arg(long, conflicts_with_all = ["time", "space", "energy", "min_accuracy"])]
    all: bool,
    /// List buckets instead of formats: which ones were sampled or refined, and the best accuracy of each.
    #[arg(long, conflicts_with_all = ["time", "space", "energy", "min_accuracy", "all", "limit"])]
    buckets: bool,
    /// List the baselines instead of formats, with the parts of their inference time.
    #[arg(long, conflicts_with_all = ["time", "space", "energy", "min_accuracy", "all", "limit", "buckets"])]
    baselines: bool,
    /// Show where the recommended net errs: the accuracy of each class, the confusions, and the names of the wrong images.
    #[arg(long, conflicts_with_all = ["time", "space", "energy", "min_accuracy", "all", "buckets", "baselines"])]
    errors: bool,
    /// Print at most this many formats, or rows of --errors as text [default: 8 formats in a table, otherwise all].
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let view = target.view(arguments.build.as_deref()).await?;
    let id = &view.id;
    let plan = view.plan();
    let answer = plan.answer(&view.build);
    if arguments.errors {
        return errors(&arguments, &view, &plan);
    }
    if let Some(found) = &answer.faster {
        let has_limits =
            arguments.limits.query(&answer).ok() != Some(Query::default()) || arguments.limit.is_some();
        anyhow::ensure!(
            !(has_limits || arguments.buckets || arguments.baselines),
            "build {id} makes a model faster, so it has no formats to choose from; leave the options out"
        );
        if arguments.output.is_text() {
            output::line(lead::of(&answer) + "\n")?;
        }
        return arguments.output.print(&found.students, |_| {
            output::render(&imgcalc_client::lead::faster::tried(found))
        });
    }
    if let Some(model) = answer
        .confirmation
        .as_ref()
        .and_then(|found| found.model.as_ref())
    {
        return of_model(&arguments, &answer, model);
    }
    anyhow::ensure!(
        !answer.candidates.is_empty(),
        "build {id} has no profile yet; `imgcalc status {id}` shows its progress"
    );

    if arguments.buckets {
        anyhow::ensure!(
            !answer.buckets.is_empty(),
            "build {id} has no buckets until its profile is complete; `imgcalc status {id}` shows its progress"
        );
        return arguments.output.print(&answer.buckets, |facts| buckets(facts));
    }

    let has_top5 = candidate::shows_top5(&view.build);
    if arguments.baselines {
        return arguments.output.print(&answer.baselines, |_| {
            output::render(&costs::baselines(&answer, has_top5))
        });
    }

    let query = arguments.limits.query(&answer)?;
    if let Some(best) = answer
        .best_so_far
        .as_ref()
        .filter(|_| !arguments.all && query == Query::default())
    {
        if arguments.output.is_text() {
            return of_joint_search(&view, &plan, &answer, target);
        }
        return arguments
            .output
            .print(&[best], |_| output::table("stored as", [[best.name.to_string()]]));
    }
    if let Some(found) = answer
        .confirmation
        .as_ref()
        .filter(|_| view.build.joint().is_some() && !arguments.all)
    {
        anyhow::ensure!(
            query == Query::default(),
            "build {id} has searched a net for one time budget; for another, run `imgcalc find` with that --time"
        );
        if arguments.output.is_text() {
            return of_joint_search(&view, &plan, &answer, target);
        }
        let summary = Summary::of(&answer).unwrap_or_default();
        return arguments.output.print(&found.finalists, |_| {
            output::table(&summary.heads.join(" | "), &summary.rows)
        });
    }
    let unverified = answer.unverified(query);
    let mut found = match (arguments.all, query == Query::default()) {
        (true, _) => answer.within(query),
        (false, _) if !unverified.is_empty() => unverified,
        (false, true) => answer.front(),
        (false, false) => answer.within(query),
    };
    if found.is_empty() {
        bail!("{}", why_none_fits(&answer, query));
    }
    let is_open = query == Query::default();
    if let Some(warning) =
        imgcalc_client::lead::speedup::about_unpacked_baseline(&answer).filter(|_| !is_open)
    {
        note!("warning: {warning}");
    }
    let sentence = if is_open {
        Some(lead::of(&answer))
    } else {
        imgcalc_client::lead::within(&answer, query)
    };
    let sentence = sentence.filter(|sentence| !sentence.is_empty() && !arguments.all);
    let all = found.len();
    if arguments.output.is_text() && !arguments.all {
        shorten(&mut found, query, arguments.limit);
        sentence
            .iter()
            .try_for_each(|sentence| output::line(format!("{sentence}\n")))?;
    } else if !is_open {
        sentence.iter().for_each(|sentence| note!("{sentence}"));
    }
    found.truncate(arguments.limit.unwrap_or(usize::MAX));
    let values: Vec<_> = found.iter().map(|found| candidate::value(found)).collect();
    arguments.output.print(&values, |_| {
        output::render(&costs::formats(&answer, &found, has_top5))
    })?;
    if found.len() < all && arguments.limit.is_none() {
        note!("`--limit {all}` also lists the other {}", all - found.len());
    }
    note!(
        "{} of {} formats of build {id}; time per image in batches of {} on {}",
        found.len(),
        answer.candidates.len(),
        answer.batch,
        printable(&answer.hardware)
    );
    if let (Some(time), Some(us)) = (
        arguments.limits.time.filter(|time| time.is_relative()),
        query.time_us,
    ) {
        note!("{time} is {} here", units::time(us));
    }
    if let Some(doubt) = doubt(&answer) {
        note!("{doubt}");
    }
    if let Some(predicted) = found
        .iter()
        .find(|candidate| candidate.accuracy.is_some() && !candidate.measured && answer.design.is_none())
    {
        let bucket = predicted.bucket;
        // A refinement without `--formats` would only repeat the previous one.
        let is_refined = answer
            .buckets
            .get(bucket)
            .is_some_and(|facts| facts.refined.is_some());
        let more = if is_refined { " --formats all" } else { "" };
        note!(
            "the accuracy of {} is predicted: `imgcalc refine {id} --bucket {bucket}{more}` trains formats in its bucket",
            predicted.format
        );
    }
    Ok(())
}

/// What has won, the other nets, and the first rows of the errors.
fn of_joint_search(view: &BuildView, plan: &Plan, answer: &Answer, target: &Target) -> anyhow::Result<()> {
    let id = &view.id;
    let won = block_in_place(|| KeyFacts::with_source(view, plan, answer))
        .map_or_else(|| lead::of(answer), |key| lead::key_facts(&key, &[]));
    let nets = match plan.findings.standings() {
        Some(standings) => tournament::other_nets(standings, id),
        None => net_search::text(&view.build, plan),
    };
    output::line(output::sections([won, nets]))?;
    match block_in_place(|| NetErrors::of(view, plan)) {
        Ok(Some(errors)) => {
            output::line(format!("\n{}", net_errors::text(&errors, ROWS)))?;
            note!("all errors: imgcalc explore {id} --errors{}", target.flag());
        }
        Ok(None) => {}
        Err(why) => note!("warning: the errors of the net cannot be shown: {why:#}"),
    }
    Ok(())
}

fn errors(arguments: &Args, view: &BuildView, plan: &Plan) -> anyhow::Result<()> {
    let id = &view.id;
    anyhow::ensure!(
        view.build.model().is_none(),
        "build {id} tests a model; `imgcalc report {id}` shows the answers that have changed"
    );
    let errors = block_in_place(|| NetErrors::of(view, plan))?.with_context(|| {
        format!("build {id} has not tested a net on unseen images; `imgcalc status {id}` shows its progress")
    })?;
    if arguments.output.is_text() {
        return output::line(net_errors::text(&errors, arguments.limit.unwrap_or(usize::MAX)));
    }
    arguments
        .output
        .print(&errors, |errors| output::render(&errors.image_table()))
}

/// Lists what a model's searches have run, or with `--all` what was screened, the smallest first.
fn of_model(arguments: &Args, answer: &Answer, model: &ModelFindings) -> anyhow::Result<()> {
    let query = arguments.limits.query(answer).ok().filter(|query| {
        *query
            == Query {
                bytes: query.bytes,
                ..Query::default()
            }
            && !arguments.buckets
            && !arguments.baselines
    });
    let Some(query) = query else {
        bail!(
            "build {} tests a model, so only --space, --all and --limit apply",
            answer.build
        )
    };
    let mut found = if arguments.all {
        &model.screened
    } else {
        &model.searched
    }
    .clone();
    found.retain(|one| query.bytes.is_none_or(|most| one.bytes <= most));
    found.sort_by(|a, b| a.bytes.total_cmp(&b.bytes));
    found.truncate(arguments.limit.unwrap_or(usize::MAX));
    if arguments.output.is_text() && !arguments.all && query.bytes.is_none() {
        output::line(lead::of(answer) + "\n")?;
    }
    let row = |one: &Effect| {
        [
            one.name.to_string(),
            format!("{:.0}", one.bytes),
            format!("{:.4}", one.distance),
            percent(Some(one.changed)),
            percent(Some(one.loss)),
        ]
    };
    arguments.output.print(&found, |found| {
        output::table(
            "stored as | >bytes | >distance | >changed | >loss",
            found.iter().map(row),
        )
    })?;
    let alike = if model.model.whole_files {
        ", of which files store only what a format does"
    } else {
        ""
    };
    note!(
        "estimates from {} images{alike}; `imgcalc status {}` shows what was confirmed",
        model
            .choice_images
            .min(if arguments.all { SCREENED_IMAGES } else { u32::MAX }),
        answer.build
    );
    Ok(())
}

/// Leaves the rows that a person needs. With a minimum accuracy those are the fastest, and without any limit they are spread
/// over the whole front.
fn shorten(found: &mut Vec<&Candidate>, query: Query, limit: Option<usize>) {
    if query.min_accuracy.is_some() {
        found.sort_by(|a, b| a.time_us.total_cmp(&b.time_us));
    }
    if limit.is_some() || found.len() <= ROWS {
        return;
    }
    if query == Query::default() {
        *found = (0..ROWS)
            .map(|nth| found[nth * (found.len() - 1) / (ROWS - 1)])
            .collect();
    }
    found.truncate(ROWS);
}

/// The buckets as a table, fastest first.
fn buckets(facts: &[BucketFacts]) -> Table {
    let row = |(index, bucket): (usize, &BucketFacts)| {
        let round = |round: Option<usize>| round.map_or("-".into(), |round| round.to_string());
        [
            index.to_string(),
            units::time(bucket.time_us_low),
            units::time(bucket.time_us_high),
            bucket.formats.to_string(),
            bucket.trained.to_string(),
            round(bucket.round),
            round(bucket.refined),
            percent(bucket.best_measured),
            percent(bucket.best_interpolated),
        ]
    };
    let headings = ">bucket | >from | >to | >formats | >trained | >in round | >refined in | >best measured | >interpolated";
    output::table(headings, facts.iter().enumerate().map(row))
}
