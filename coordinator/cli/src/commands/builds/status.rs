//! `imgcalc status`: shows the progress of a build.

mod job;

use crate::show::answer::{LEARNED_NOTHING, doubt};
use crate::show::output::{self, Output};
use crate::show::{budgets, embedding, lead, net_search, progress, trials};
use imgcalc_client::control::NOT_RUNNING;
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::missing_worker::waits_for;
use imgcalc_client::progress::{bytes_beside, bytes_read, start_words, warnings};
use imgcalc_client::source::Source;
use imgcalc_client::status::{Status, refusal};
use imgcalc_client::target::Target;
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::{BuildView, TaskAttempts};
use imgcalc_planning::explore::{Answer, StrategyFacts};
use imgcalc_planning::plan::{Plan, Stage};
use imgcalc_program::printable;
use imgcalc_shared::detection::MeanPrecision;
use imgcalc_shared::task::Failure;
use serde_json::json;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name [default: the latest build].
    build: Option<String>,
    /// Also show every task that was attempted, with its attempts and how they ended.
    #[arg(long)]
    tasks: bool,
    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let build = source.find_any(arguments.build.as_deref()).await?;
    if build.job.is_some() {
        return job::show(&arguments, &build.id, source).await;
    }
    let view = source.view(&build.id).await?;
    let plan = view.plan();
    let (waits, budgets) = match &source {
        Source::Running(_) => {
            let overview = source.overview().await?;
            let waits = waits_for(&view, &plan, &overview).filter(|_| view.phase == BuildPhase::Running);
            (waits, budgets::budgets(&overview.pools))
        }
        Source::Offline(_) => (None, Vec::new()),
    };
    let answer = plan.answer(&view.build);
    let is_running = matches!(source, Source::Running(_));
    let group_warning = source.group_warning().await;
    let mut status = Status::new(&view, &plan, &answer, waits.as_deref(), is_running);
    status.group_warning = group_warning.as_deref();
    let cost = status.headline.cost;
    let mut value = serde_json::to_value(status)?;
    value["budgets"] = json!(budgets);
    arguments.output.print(&value, |_| {
        let (done, expected) = plan.counts();
        let bytes = bytes_beside(&view, &plan);
        let mut facts = vec![("build", format!("{} ({})", view.id, view.state()))];
        facts.extend(
            view.build
                .table_failure()
                .map(|reason| ("reason", printable(reason))),
        );
        if let Some(reason) = refusal(&view.phase) {
            facts.push(("refused", reason.to_string()));
        }
        if matches!(view.phase, BuildPhase::Ended { .. }) && !plan.complete {
            let words = format!(
                "late results have made more tasks possible; run them with `imgcalc retry {}`",
                view.id
            );
            facts.push(("", words));
        }
        if view.phase == BuildPhase::Running && matches!(source, Source::Offline(_)) {
            facts.push(("", NOT_RUNNING.into()));
        }
        let dataset = format!("{} ({})", view.build.dataset_name, view.build.dataset.short());
        facts.push(("dataset", dataset));
        let stages = progress::stage_words(&plan);
        facts.push(("tasks", format!("{done}/{expected} ({stages})")));
        facts.extend(cost.facts());
        facts.extend(plan.left_out(&view.build).map(|words| ("left out", words)));
        facts.extend(budgets::budget_facts(&budgets, None));
        if view.build.model().is_none() {
            facts.push(("read", units::bytes(bytes_read(&view) as f64)));
        }
        facts.extend(progress::bytes_words(&bytes).map(|words| ("", words)));
        if let (Some(batch), true) = (plan.findings.batch, view.build.scratch.batch_auto) {
            facts.push(("batch", format!("{batch} images per step, as measured")));
        }
        if let (Some(left), true) = (cost.seconds_left, view.phase == BuildPhase::Running) {
            facts.push(("time left", format!("about {}", units::time_left(left))));
        }
        if plan.has_learned_nothing(&view.build) {
            facts.push(("accuracy", LEARNED_NOTHING.into()));
        }
        facts.extend(doubt(&answer).map(|doubt| ("doubtful", doubt)));
        let raises = view.build.versions.raises.iter();
        facts.extend(raises.map(|raise| ("upgraded", raise.to_string())));
        facts.extend(
            group_warning
                .into_iter()
                .chain(warnings(&view))
                .map(|words| ("warning", words)),
        );
        facts.extend(waits.map(|waits| ("waits for", waits)));
        let running = view.running.iter().map(progress::running_words);
        facts.extend(running.map(|words| ("running", words)));
        let missing = answer
            .missing
            .iter()
            .map(|missing| ("missing", missing.to_string()));
        let key = KeyFacts::of(&view, &plan, &answer).filter(|_| answer.is_joint());
        let top = key.map_or_else(|| lead::of(&answer), |key| lead::key_facts(&key, &[]));
        output::sections([
            top,
            output::facts(facts),
            chain(&view, &plan, answer.measure()),
            precisions(&answer),
            compared(&answer.strategies),
            embedding::text(&plan, &answer),
            net_search::text(&view.build, &plan),
            trials::text(&plan),
            output::facts(missing),
            if arguments.tasks {
                attempts(&view.attempts)
            } else {
                String::new()
            },
        ])
    })
}

/// The finished trainings of the chain.
fn chain(view: &BuildView, plan: &Plan, measure: &str) -> String {
    if plan.progress(Stage::Chain).0 == 0 {
        return String::new();
    }
    let has_top5 = imgcalc_client::candidate::shows_top5(&view.build);
    let trained = plan.findings.chain().links.iter().map(|link| {
        let parent = link.link.parent;
        let parent = parent.map_or(start_words(view.build.start), |parent| parent.to_string());
        let cells = [
            link.link.format.to_string(),
            parent,
            link.round.to_string(),
            percent(Some(link.trained.accuracy)),
            units::duration(link.trained.seconds),
            units::bytes(link.trained.bytes_read as f64),
        ];
        cells
            .into_iter()
            .chain(has_top5.then(|| percent(link.trained.top5_accuracy)))
    });
    let headings = format!("trained | from | >round | >{measure} | >time | >read");
    let top5 = if has_top5 { " | >top-5" } else { "" };
    output::table(&format!("{headings}{top5}"), trained).to_string()
}

/// The mean average precisions of a detector's trainings.
fn precisions(answer: &Answer) -> String {
    if !answer.detects() {
        return String::new();
    }
    let baselines = answer
        .baselines
        .iter()
        .map(|one| (one.files.to_string(), one.map));
    let formats = answer.chain.iter().map(|one| (one.format.to_string(), one.map));
    let rows = baselines.chain(formats);
    let rows = rows.filter_map(|(name, map)| Some(std::iter::once(name).chain(map?.all().map(percent))));
    let headings = format!("stored as | >{}", MeanPrecision::NAMES.join(" | >"));
    output::table(&headings, rows).to_string()
}

/// A table that compares the strategies, the build's own first.
fn compared(strategies: &[StrategyFacts]) -> String {
    if strategies.is_empty() {
        return String::new();
    }
    let row = |facts: &StrategyFacts| {
        let own = &strategies[0];
        let difference = facts.difference(own).filter(|_| facts.strategy != own.strategy);
        [
            facts.strategy.words().to_string(),
            facts.trainings.len().to_string(),
            percent(facts.mean()),
            percent(facts.best().map(|(_, accuracy)| accuracy)),
            difference.map_or("-".into(), |(more, _)| format!("{:+.1}", 100.0 * more)),
            format!("{:.0}", facts.cost_epochs),
            units::duration(facts.seconds),
            facts.in_sequence.to_string(),
        ]
    };
    let headings = "strategy | >trained | >mean | >best | >difference, % | >epochs | >time | >in sequence";
    output::table(headings, strategies.iter().map(row)).to_string()
}

fn attempts(tasks: &[TaskAttempts]) -> String {
    let rows = tasks.iter().flat_map(|task| {
        task.attempts.iter().map(|attempt| {
            let failure = attempt.failure.as_ref();
            [
                task.what.clone(),
                task.status.to_string(),
                attempt.token.to_string(),
                attempt.worker.clone(),
                attempt.machine.clone(),
                units::date(attempt.started_at_ms),
                failure.map_or("-".into(), Failure::to_string),
            ]
        })
    });
    let headings = "task | state | >token | worker | machine | started | failure";
    output::table(headings, rows).to_string()
}
