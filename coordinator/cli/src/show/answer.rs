//! The answer of a build: the recommended format for each of several budgets, compared with JPEG.

use crate::show::output::{self, Output};
use crate::show::{lead, net_search, report, sensitivity};
use anyhow::{Context, bail, ensure};
use imgcalc_client::candidate;
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::lead::{Summary, reading};
use imgcalc_client::names::Names;
use imgcalc_client::table::budgets;
use imgcalc_client::target::Target;
use imgcalc_client::units::percent;
use imgcalc_coordinator::ledger::{BuildPhase, Ending};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_planning::confirm::result::Confirmation;
use imgcalc_planning::deploy::best_within;
use imgcalc_planning::explore::{Answer, Query, Recommendation};
use imgcalc_planning::plan::Plan;
use imgcalc_program::{note, printable};
use serde::Serialize;
use serde_json::{Value, json};
use std::path::PathBuf;

pub(crate) const LEARNED_NOTHING: &str = "no trained format is better than guessing, so the accuracies say \
                                          nothing about the formats; train for longer, or check the images and labels";

#[derive(Debug, Default, clap::Args)]
pub(crate) struct AnswerArgs {
    #[command(flatten)]
    output: Output,
    /// Write the report to this file [default: a file in the data directory].
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

impl AnswerArgs {
    /// Refuses options that need the answer, because the program exits before the build ends.
    pub(crate) fn refuse_report_without_wait(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.report.is_none(),
            "--report needs --wait: the report is written when the build ends"
        );
        Ok(())
    }

    /// The output of a prediction or a conversion, which has no report.
    pub(crate) fn for_job(&self) -> anyhow::Result<Output> {
        ensure!(
            self.report.is_none(),
            "only a search has a report; leave --report out"
        );
        Ok(self.output)
    }

    /// Prints the id of a build without waiting for its answer.
    pub(crate) fn print_id(&self, id: &BuildId) -> anyhow::Result<()> {
        self.output.print(&json!({ "build": id }), |_| id)
    }

    /// Prints the answer of a build that has ended, and writes its report. `changed` is the effect of a
    /// refinement: its JSON replaces that of the answer, and its text is printed above the answer. This fails
    /// afterwards if any result is missing.
    pub(crate) fn give(
        self,
        view: &BuildView,
        changed: Option<(Value, String)>,
        target: &Target,
    ) -> anyhow::Result<()> {
        if let BuildPhase::Ended {
            ending: Ending::Refused(reason),
            ..
        } = &view.phase
        {
            bail!("the build cannot be done: {reason}");
        }
        if view.build.faster().is_some() {
            return print_confirmation(view, self.output, self.report, &["SOURCE".into()], target);
        }
        let plan = view.plan();
        let answer = plan.answer(&view.build);
        let report = report::save(view, &plan, &answer, self.report, target)?;
        let may_lack_results = changed.is_some() || !plan.cut_stages.is_empty();
        let (value, above) = changed.unwrap_or_else(|| (value(view, &plan, &answer), String::new()));
        let short = short(view, &plan, &answer, &["SOURCE".into()], target);
        if view.build.model().is_some() {
            self.output.print(&value, |_| short)?;
            note!("report: {}", report.display());
            ensure!(
                answer.missing.is_empty(),
                "the answer lacks {}; `imgcalc status {1} --tasks` shows why, and `imgcalc retry {1}` tries again",
                answer.missing.join(", "),
                view.id
            );
            return Ok(());
        }
        self.output.print(&value, |_| output::sections([above, short]))?;
        hint(view, &plan, &answer, target);
        if answer.confirmation.is_none()
            && !answer.is_joint()
            && let Some(best) = best_within(&answer, Query::default())
        {
            let flag = target.flag();
            let store = command_to_store(&view.build);
            note!(
                "to train on a format in your own code: {store} {}{flag}",
                best.format
            );
            // Images without labels have a single class.
            if best.accuracy.is_some() || view.build.classes > 1 {
                note!("next, confirm the answer: imgcalc confirm {}{flag}", view.id);
            }
        }
        note!("report: {}", report.display());
        if let Some(search) = fruitless(&view.build, &answer).filter(|_| !may_lack_results) {
            bail!("the search over {search} has no result; `missing` above says why");
        }
        ensure!(
            may_lack_results || plan.chain_expected() == 0 || !answer.chain.is_empty(),
            "every training of the chain failed; `missing` above says why"
        );
        ensure!(
            answer.missing.is_empty(),
            "the answer is incomplete; `missing` above says what it lacks, and `imgcalc retry {}` tries abandoned tasks again",
            view.id
        );
        Ok(())
    }
}

/// Says what a build with a budget has spent, and what it could not pay for.
fn note_spending(view: &BuildView, plan: &Plan) {
    if let Some(limit) = view.build.limit() {
        note!(
            "spent {} of {limit}",
            limit.with_amount(view.spending.spent()).rounded_up()
        );
    }
    if let Some(left_out) = plan.left_out(&view.build) {
        note!("{left_out}");
    }
}

/// The search, if any, that produced no result in a finished build.
fn fruitless(build: &Build, answer: &Answer) -> Option<&'static str> {
    let nets = answer.nets.as_ref().and_then(|nets| nets.best);
    let trial = answer.hyper.as_ref().and_then(|search| search.best.as_ref());
    match (build.search_nets(), build.search_hyper()) {
        _ if build.joint().is_some() => None,
        (Some(_), _) if nets.is_none() => Some("nets"),
        (_, Some(_)) if trial.is_none() => Some("hyper-parameters"),
        _ => None,
    }
}

/// The answer as JSON. The field names are part of the public interface.
fn value(view: &BuildView, plan: &Plan, answer: &Answer) -> Value {
    let recommendation = |one: &Recommendation| {
        json!({
            "time_max": one.time,
            "time_us_max": one.query.time_us,
            "bytes_max": one.query.bytes,
            "recommended": one.best.map(candidate::value),
        })
    };
    let recommendations = answer.recommendations(&view.build.times, &view.build.spaces);
    let recommendations: Vec<Value> = recommendations.iter().map(recommendation).collect();
    json!({
        "build": answer.build,
        "lead": Summary::of(answer),
        "confirmation": answer.confirmation,
        "best_so_far": answer.best_so_far,
        "guessing": answer.guessing,
        "recommendations": recommendations,
        "baselines": answer.baselines,
        "strategies": answer.strategies,
        "recommended": answer.embedding.as_ref().map(|embedding| &embedding.steps),
        "sensitivity": answer.sensitivity,
        "best_net": answer.nets.as_ref().and_then(net_search::best_value),
        "best_trial": answer.hyper.as_ref().and_then(|search| search.best.as_ref()),
        "recipes": answer.recipes,
        "missing": answer.missing,
        "left_out": plan.left_out(&view.build),
    })
}

fn text(view: &BuildView, answer: &Answer) -> String {
    // The short trainings of a joint search would only distract from its winner's.
    if answer.is_joint() {
        return String::new();
    }
    let recommendations = answer.recommendations(&view.build.times, &view.build.spaces);
    let mut table = budgets::estimates(answer, &recommendations).without(&[
        "95 % interval",
        "as a file",
        "smaller as a file",
    ]);
    let names = Names::of(answer);
    let above = Summary::short(answer).unwrap_or_default().names;
    let mut others = names.within(&table.rows.concat().join(" "));
    others.retain(|name| !above.contains(name));
    for cell in table.rows.iter_mut().flatten() {
        *cell = names.shorten(cell);
    }
    let table = output::sections([output::render(&table).to_string(), lead::full_names(&others)]);
    let caption =
        "Estimates for other budgets. Bytes are per image in a dataset, and ratios are against JPEG.";
    let has_budgets = !(view.build.times.is_empty() && view.build.spaces.is_empty());
    let analysis = answer.sensitivity.as_ref().map(sensitivity::text);
    let nets = answer.nets.as_ref();
    let best_net = nets.and_then(|nets| Some((net_search::best_words(nets)?, nets.format)));
    let best_net = best_net.map(|(words, format)| names.shorten(&format!("best net: {words}, on {format}")));
    let best_trial = answer.hyper.as_ref().and_then(|search| search.best.as_ref());
    let best_trial = best_trial.map(|best| {
        format!(
            "best trial: {} in {} after {} epochs, with {}",
            percent(Some(best.accuracy)),
            best.trial,
            best.epochs,
            best.point
        )
    });
    output::sections(
        [
            (has_budgets || answer.confirmation.is_none()).then(|| format!("{caption}\n{table}")),
            analysis,
            best_net,
            best_trial,
        ]
        .into_iter()
        .flatten(),
    )
}

fn hint(view: &BuildView, plan: &Plan, answer: &Answer, target: &Target) {
    let build = &answer.build;
    if plan.has_learned_nothing(&view.build) {
        note!("{LEARNED_NOTHING}");
    }
    // A joint search answers one budget, and trains its winner again after the search over nets.
    let is_joint = view.build.joint().is_some();
    if !is_joint && let Some(best) = answer.nets.as_ref().and_then(|nets| nets.best) {
        note!(
            "the best net as a [net] section for a spec, and its weights: imgcalc explain {build} --net {best}{}",
            target.flag()
        );
    }
    for missing in &answer.missing {
        note!("missing: {missing}");
    }
    // A joint search takes its times from its own timings, not from the profile.
    if let Some(doubt) = doubt(answer).filter(|_| !is_joint) {
        note!("{doubt}");
    }
    if view.quarantined().next().is_some() {
        note!("tasks were abandoned; `imgcalc logs {build}` shows why");
    }
    if !is_joint {
        note!(
            "the whole answer, and other budgets: imgcalc explore {build}{}",
            target.flag()
        );
    }
}

/// The command that stores the dataset of a build in the format that is appended to it.
pub(crate) fn command_to_store(build: &imgcalc_planning::build::Build) -> String {
    format!(
        "imgcalc data columns {} --base {} --format",
        build.dataset_name,
        imgcalc_cluster::quoted(&build.base)
    )
}

/// Says how many inference times were probably affected by other work; `None` if there are none.
pub(crate) fn doubt(answer: &Answer) -> Option<String> {
    let (doubtful, all) = answer.doubtful();
    (doubtful > 0).then(|| {
        format!(
            "{doubtful} of {all} inference times are doubtful, and have a `?` in tables of formats: other work was running when they were measured, so they may \
             be too long; on a quiet machine, `imgcalc profile measure {}` measures them again",
            answer.build
        )
    })
}

#[derive(Serialize)]
struct Shown<'a> {
    build: &'a BuildId,
    #[serde(flatten)]
    confirmation: &'a Confirmation,
    lead: Summary,
    #[serde(skip_serializing_if = "Option::is_none")]
    left_out: Option<String>,
}

/// Prints the confirmation of a build that has ended, and writes its report. `source` is for the commands below it.
pub(crate) fn print_confirmation(
    after: &BuildView,
    output: Output,
    report: Option<PathBuf>,
    source: &[String],
    target: &Target,
) -> anyhow::Result<()> {
    let id = &after.id;
    let plan = after.plan();
    if let Some(reason) = &plan.refused {
        bail!("the build cannot be done: {reason}");
    }
    let answer = plan.answer(&after.build);
    if let Some(found) = &answer.faster {
        super::faster::print(
            after,
            &plan,
            &answer,
            found,
            output,
            source.first().map(String::as_str),
            target,
        )?;
        note!(
            "report: {}",
            report::save(after, &plan, &answer, report, target)?.display()
        );
        return Ok(());
    }
    let used = answer.confirmation.as_ref().map(|found| found.used().task);
    let net = used
        .or(answer.best_so_far.as_ref().map(|best| best.task))
        .filter(|_| after.build.tournament().is_some());
    // A base that this machine cannot open says nothing about its objects.
    if let Some(trained) =
        net.and_then(|task| imgcalc_planning::plan::Results::trained(&after.results, &task))
        && let Ok(base) = tokio::task::block_in_place(|| imgcalc_data::Base::open_existing(&after.build.base))
        && let Err(why) = tokio::task::block_in_place(|| base.get_verified(&trained.weights))
        && imgcalc_data::dataset::is_damage(&why)
    {
        bail!(
            "the best net of build {id} cannot be loaded: {why}\n  `imgcalc repair {id}{}` trains it again",
            target.flag()
        );
    }
    if let Some((best, lead)) = answer.best_so_far.as_ref().zip(Summary::of(&answer)) {
        // Scripts read the row that `use` names.
        let value = json!({
            "build": id, "use": "format", "format": best, "best_so_far": best, "unseen": false, "recipes": answer.recipes,
            "lead": lead, "left_out": plan.left_out(&after.build), "missing": answer.missing,
        });
        output.print(&value, |_| short(after, &plan, &answer, source, target))?;
        answer
            .missing
            .iter()
            .for_each(|missing| note!("missing: {missing}"));
        note!(
            "report: {}",
            report::save(after, &plan, &answer, report, target)?.display()
        );
        return Ok(());
    }
    let (confirmation, lead) = answer.confirmation.as_ref().zip(Summary::of(&answer)).with_context(|| {
        let flag = target.flag();
        let cause = cause(after).unwrap_or_default();
        format!(
            "build {id} lacks {}{cause}; `imgcalc status {id} --tasks{flag}` shows more, and `imgcalc retry {id}{flag}` tries again",
            answer.missing.last().map_or("its confirmation", String::as_str)
        )
    })?;
    let short = short(after, &plan, &answer, source, target);
    let shown = Shown {
        build: id,
        confirmation,
        lead,
        left_out: plan.left_out(&after.build),
    };
    output.print(&shown, |_| short)?;
    let report = report::save(after, &plan, &answer, report, target)?;
    note!("report: {}", report.display());
    Ok(())
}

/// What a user reads when the build ends: the answer, and the commands that act on it.
fn short(view: &BuildView, plan: &Plan, answer: &Answer, source: &[String], target: &Target) -> String {
    let command = |verb: &str| format!("imgcalc {verb} {}{}", view.id, target.flag());
    let found = answer.confirmation.as_ref();
    let mut next = found.map_or(Vec::new(), |found| {
        reading::next_steps(view, found, source, target)
    });
    if answer
        .best_so_far
        .as_ref()
        .is_some_and(|best| best.beats_guessing)
    {
        next.push(("package it", command("deploy")));
    }
    if let Some(key) = tokio::task::block_in_place(|| KeyFacts::with_source(view, plan, answer)) {
        next.push(("details", command("explain")));
        return lead::key_facts(&key, &next);
    }
    note_spending(view, plan);
    next.extend(found.map(|_| ("details", command("explore"))));
    output::sections([
        lead::brief(answer),
        text(view, answer),
        code_changes(view, answer, target),
        lead::labelled([], &next),
    ])
}

/// What must change in the user's code before it can read converted images. It may be empty.
pub(crate) fn code_changes(view: &BuildView, answer: &Answer, target: &Target) -> String {
    let out = reading::suggested_out(&view.build, target);
    let found = answer.confirmation.as_ref();
    found.map_or(String::new(), |found| {
        reading::for_answer(&view.build, found, &out)
    })
}

/// Why a task was abandoned, after a colon.
fn cause(view: &BuildView) -> Option<String> {
    let abandoned = view.quarantined().next()?;
    let task = view.attempts.iter().find(|own| own.task == *abandoned)?;
    let failure = task.attempts.last()?.failure.as_ref()?;
    Some(format!(": {}", printable(&failure.message)))
}
