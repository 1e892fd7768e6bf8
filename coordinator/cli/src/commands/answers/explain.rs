//! `imgcalc explain`: gives the reasons and the methods behind an answer, and the decisions of a search.

use crate::show::output::{self, Output};
use crate::show::{answer, embedding, lead, net_search, sensitivity, tournament, trials};
use anyhow::{Context, bail};
use imgcalc_client::lead::{Summary, about_rows};
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::explore::SearchFound;
use imgcalc_planning::plan::Plan;
use imgcalc_planning::search::{Chapter, TrialId};
use serde_json::{Value, json};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// Number of the trial [default: the whole search].
    trial: Option<u32>,
    /// Number of a candidate in a search over nets: shows why it was trained or left out, and its `[net]`
    /// section for a spec.
    #[arg(long, value_name = "N", conflicts_with = "trial")]
    net: Option<usize>,
    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let view = target.view(Some(&arguments.build)).await?;
    let plan = view.plan();
    let (value, text) = match (arguments.net, arguments.trial) {
        (Some(net), _) => of_net(&view, &plan, net)?,
        (None, Some(trial)) => of_trial(hyper_search(&view, &plan)?, TrialId(trial))?,
        (None, None) => of_all(&view, &plan, target)?,
    };
    arguments.output.print(&value, |_| text)
}

fn of_net(view: &BuildView, plan: &Plan, net: usize) -> anyhow::Result<(Value, String)> {
    let nets = plan.findings.nets();
    let nets = nets.with_context(|| match view.build.search_nets() {
        Some(_) => not_started(view, "nets"),
        None => format!(
            "{} has no search over nets: its spec has no [search.nets]",
            view.id
        ),
    })?;
    let story = net_search::story(&view.build, nets, net)?;
    Ok((json!(nets.candidates[net]), story.join("\n")))
}

fn of_trial(found: &SearchFound, trial: TrialId) -> anyhow::Result<(Value, String)> {
    let trials = &found.facts.trials;
    let facts = trials.get(trial.0 as usize).with_context(|| match trials.len() {
        0 => "no trial has been started yet".to_string(),
        count => format!("there is no {trial}; trials are numbered from 0 to {}", count - 1),
    })?;
    let chapters: Vec<_> = found.story_of(trial).collect();
    let rankings = found.search.search.rankings(&found.unfolded.history, trial);
    let now = rankings.iter().map(|ranking| ("", format!("now {ranking}")));
    let tasks = facts.tasks.iter().map(|task| ("task", task.to_string()));
    let text = output::sections([
        format!(
            "{}: {}\n{}",
            facts.trial,
            facts.point,
            trials::standing_words(facts)
        ),
        story(&chapters),
        output::facts(now.chain(tasks)),
    ]);
    let value = json!({
        "trial": facts,
        "story": chapters_value(&chapters),
        "rankings": rankings,
        "search": found.facts_without_trials(),
    });
    Ok((value, text))
}

/// Explains the answer, and all searches of the build.
fn of_all(view: &BuildView, plan: &Plan, target: &Target) -> anyhow::Result<(Value, String)> {
    let answer = plan.answer(&view.build);
    let has_answer = answer.confirmation.is_some() || answer.best_so_far.is_some() || answer.faster.is_some();
    let findings = &plan.findings;
    let (embedding, nets) = (findings.embedding(), findings.nets());
    let analysis = findings.sensitivity(&view.build);
    let chapters: Vec<_> = match findings.hyper() {
        Some(found) => (1..).zip(&found.unfolded.story).collect(),
        None if !has_answer && embedding.is_none() && nets.is_none() && analysis.is_none() => {
            hyper_search(view, plan).map(|_| Vec::new())?
        }
        None => Vec::new(),
    };
    let value = json!({
        "embedding": embedding,
        "sensitivity": analysis,
        "nets": nets,
        "search": findings.hyper().map(SearchFound::facts_without_trials),
        "story": chapters_value(&chapters),
        "lead": Summary::of(&answer),
        "tournament": findings.standings(),
    });
    let held_back = answer.confirmation.as_ref().and_then(about_rows);
    let text = output::sections([
        if has_answer {
            lead::of(&answer)
        } else {
            String::new()
        },
        held_back.unwrap_or_default().into(),
        plan.left_out(&view.build).unwrap_or_default(),
        findings.standings().map_or(String::new(), tournament::text),
        answer::code_changes(view, &answer, target),
        embedding.map_or(String::new(), |facts| embedding::story(facts).join("\n")),
        analysis.as_ref().map_or(String::new(), sensitivity::text),
        nets.map_or(String::new(), |facts| net_search::stories(facts).join("\n")),
        findings
            .hyper()
            .map_or(String::new(), |found| trials::search_words(&found.facts)),
        story(&chapters),
    ]);
    Ok((value, text))
}

/// The search over hyper-parameters, or an error that says why there is none.
fn hyper_search<'a>(view: &BuildView, plan: &'a Plan) -> anyhow::Result<&'a SearchFound> {
    let id = &view.id;
    if let Some(found) = plan.findings.hyper() {
        return Ok(found);
    }
    match (view.build.search_hyper(), view.build.search_nets()) {
        (Some(_), _) => bail!(not_started(view, "hyper-parameters")),
        (None, Some(_)) if plan.findings.nets().is_some() => {
            bail!("{id} has no trials, only nets; use `imgcalc explain {id} --net N`")
        }
        (None, Some(_)) => bail!(not_started(view, "nets")),
        (None, None) if view.build.tournament().is_some() || view.build.model().is_some() => {
            bail!("{id} has no trials; `imgcalc explain {id}` explains its answer, once it has one")
        }
        (None, None) if plan.findings.embedding().is_some() || view.build.sensitivity().is_some() => {
            bail!("{id} has no trials; use `imgcalc explain {id}` without a number")
        }
        (None, None) => bail!(
            "{id} has no search to explain: its spec has no [search.hyper] and no [search.nets], and no embedding has finished"
        ),
    }
}

/// Says that a search has no findings: it is waiting for other results, or it cannot start.
fn not_started(view: &BuildView, what: &str) -> String {
    let id = &view.id;
    format!(
        "the search over {what} in {id} has not started; `imgcalc status {id}` shows the progress of the build and what is \
         missing"
    )
}

/// One line per chapter, with its number.
fn story(chapters: &[(usize, &Chapter)]) -> String {
    output::facts(chapters.iter().map(|(at, chapter)| (at, chapter.to_string())))
}

fn chapters_value(chapters: &[(usize, &Chapter)]) -> Vec<Value> {
    let value = |(at, chapter): &(usize, &Chapter)| json!({"at": at, "trial": chapter.trial(), "chapter": chapter, "words": chapter.to_string()});
    chapters.iter().map(value).collect()
}
