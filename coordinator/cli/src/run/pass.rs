//! Has a group's workers do the steps of a conversion or of a table, or stops them.

use crate::show::image_progress::Display;
use crate::show::output::{Exit, Output};
use anyhow::{Context, bail, ensure};
use imgcalc_client::missing_worker::waits_for;
use imgcalc_client::progress::warnings;
use imgcalc_client::target::Target;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::{BuildView, TaskAttempts, TaskStatus};
use imgcalc_data::pass::Pass;
use imgcalc_data::{Observer, Progress};
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_planning::plan::{Plan, Planned, Readiness};
use imgcalc_program::{arguments, note, now_ms, printable};
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::AmendRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_shared::task::{ConvertStep, ConvertTask, FailureClass};
use serde_json::json;
use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

const POLL: Duration = Duration::from_millis(500);
/// Counting lists the notes, which may take a store many requests.
const COUNT_EVERY: Duration = Duration::from_secs(3);

/// Has the workers do what is missing of a step, and waits for that. `out` is the URL of the result.
pub(crate) async fn work(
    pass: &dyn Pass,
    step: ConvertStep,
    out: &str,
    id: &BuildId,
    target: &Target,
) -> anyhow::Result<()> {
    let [all, missing] = block_in_place(|| pass.left(step))?;
    if missing == 0 {
        return Ok(());
    }
    let request = block_in_place(|| pass.hand_out())?;
    let mut source = target.source().await?;
    let mut view = source.view(id).await?;
    ensure!(
        !matches!(view.phase, BuildPhase::Paused | BuildPhase::Cancelled),
        "build {id} is {}; run `imgcalc resume {id}` first",
        view.phase
    );
    let is_same = |first: &ConvertTask| first.out == out && first.request == request && first.step == step;
    let under_way = view.build.conversions().find(|(_, first)| {
        is_same(first) && first.run.is_some() && !plan_of(&view, first).tasks.iter().all(Planned::has_ended)
    });
    let (position, first) = match under_way {
        Some(found) => found,
        None => {
            let run = NonZeroU64::new(now_ms());
            let tasks = step.tasks(all);
            let amendment = Amendment::Convert {
                out: out.into(),
                request: request.clone(),
                step,
                tasks,
                run,
            };
            amend(id, &amendment, target).await?;
            view = source.view(id).await?;
            let position = view.build.amendments.iter().position(|other| *other == amendment);
            position
                .zip(amendment.first_task())
                .context("the build has lost the conversion; run the same command again")?
        }
    };
    // The workers of `--pools` end with this command, which must live to stop them.
    if !target.is_local() && !step.is_of_table() {
        note!(
            "the workers of build {id} do the step “{step}”, also after Ctrl-C; the same command with --withdraw stops them"
        );
        tokio::spawn(async {
            if tokio::signal::ctrl_c().await.is_ok() {
                std::process::exit(Exit::INTERRUPTED.0.into());
            }
        });
    }
    let mut watch = Watch::new(pass, step, all)?;
    let why = loop {
        if let Some(why) = view.build.withdrawal(position) {
            break why.to_string();
        }
        ensure!(
            view.phase != BuildPhase::Cancelled,
            "build {id} was cancelled; run `imgcalc resume {id}`, and then the same command"
        );
        for warning in warnings(&view) {
            watch.say_once(format!("warning: {warning}"));
        }
        let plan = plan_of(&view, &first);
        view.attempts
            .retain(|tried| plan.tasks.iter().any(|planned| planned.id == tried.task));
        view.attempts
            .iter()
            .flat_map(failures)
            .for_each(|line| watch.say_once(line));
        if plan.tasks.iter().all(Planned::has_ended) {
            break "its tasks have ended without doing all of it".into();
        }
        if view
            .attempts
            .iter()
            .all(|tried| tried.status != TaskStatus::Leased)
        {
            // The build's other tasks may run on workers that cannot take these.
            view.running.clear();
            let overview = source.overview().await?;
            let are_busy = overview.workers.iter().all(|worker| worker.task.is_some());
            let free = are_busy.then(|| "a free worker".into());
            if let Some(worker) = waits_for(&view, &plan, &overview).or(free) {
                watch.say_once(format!("the {} is waiting for {worker}", step.pass()));
            }
        }
        watch.count();
        tokio::time::sleep(POLL).await;
        view = source.view(id).await?;
    };
    // Another process may have done the rest.
    if block_in_place(|| pass.left(step))?[1] == 0 {
        watch.end();
        return Ok(());
    }
    amend(
        id,
        &Amendment::Withdraw {
            conversion: position,
            why: why.clone(),
        },
        target,
    )
    .await?;
    let here = if step.is_of_table() {
        "without --to and --pools"
    } else {
        "with --part 0/1"
    };
    bail!(
        "the {} was withdrawn, because {}\n  What is done is kept, and the same command continues. Workers must reach the source and \
         --out under the same names; {here}, the work is done here instead",
        step.pass(),
        printable(why)
    )
}

/// Withdraws the build's unfinished conversions to `out`. Neither that place nor the source needs to exist.
pub(crate) async fn withdraw(
    view: &BuildView,
    out: &str,
    output: &Output,
    target: &Target,
) -> anyhow::Result<()> {
    let id = &view.id;
    let out = arguments::base(out, "".as_ref())
        .map_err(anyhow::Error::msg)?
        .to_string();
    let is_done = |first: &ConvertTask| {
        plan_of(view, first)
            .tasks
            .iter()
            .all(|planned| planned.status == Readiness::Done)
    };
    let unfinished = view.build.conversions().filter(|(_, first)| !is_done(first));
    let (meant, others): (Vec<_>, Vec<_>) = unfinished.partition(|(_, first)| first.out == out);
    ensure!(
        !meant.is_empty(),
        "build {id} has no unfinished conversion to {out}{}",
        String::from_iter(
            others
                .iter()
                .map(|(_, first)| format!("; it has one to {}", printable(&first.out)))
        )
    );
    for (conversion, _) in meant {
        let why = "a user asked for that".into();
        amend(id, &Amendment::Withdraw { conversion, why }, target).await?;
    }
    output.print(&json!({"complete": false, "withdrawn": true, "out": out}), |_| {
        format!("The conversion to {out} is withdrawn. What is done stays there, and the command without --withdraw continues.")
    })
}

async fn amend(id: &BuildId, amendment: &Amendment, target: &Target) -> anyhow::Result<()> {
    let request = AmendRequest {
        build: id.to_string(),
        amendment_json: to_wire(amendment),
    };
    target.group().await?.call(BuildsClient::amend, request).await?;
    Ok(())
}

/// The build's plan with only the tasks of one step.
fn plan_of(view: &BuildView, first: &ConvertTask) -> Plan {
    let mut plan = view.plan();
    plan.tasks.retain(|planned| planned.task.is_beside(first));
    plan
}

fn failures(tried: &TaskAttempts) -> impl Iterator<Item = String> {
    tried.attempts.iter().filter_map(|attempt| {
        let failure = attempt
            .failure
            .as_ref()
            .filter(|failure| failure.class != FailureClass::Preempted)?;
        Some(printable(format!(
            "worker {}: {}",
            attempt.worker, failure.message
        )))
    })
}

/// Shows the progress of a step on stderr.
pub(crate) struct Watch<'a> {
    pass: &'a dyn Pass,
    step: ConvertStep,
    units: usize,
    shown: Progress,
    counted_at: Instant,
    display: Display,
    said: BTreeSet<String>,
}

impl<'a> Watch<'a> {
    pub(crate) fn new(pass: &'a dyn Pass, step: ConvertStep, units: usize) -> anyhow::Result<Watch<'a>> {
        let shown = block_in_place(|| pass.progress(step, units))?;
        let display = Display::new();
        display.progress(shown);
        Ok(Watch {
            pass,
            step,
            units,
            shown,
            counted_at: Instant::now(),
            display,
            said: BTreeSet::new(),
        })
    }

    fn say_once(&mut self, line: String) {
        if self.said.insert(line.clone()) {
            note!("{line}");
        }
    }

    pub(crate) fn count(&mut self) {
        if self.counted_at.elapsed() < COUNT_EVERY {
            return;
        }
        match block_in_place(|| self.pass.progress(self.step, self.units)) {
            // Without progress, the display's time left would mean nothing.
            Ok(progress) if progress.done <= self.shown.done => {}
            Ok(progress) => {
                self.shown = progress;
                self.display.progress(progress);
            }
            Err(error) => self.say_once(format!("the progress is unknown: {error:#}")),
        }
        self.counted_at = Instant::now();
    }

    pub(crate) fn end(self) {
        drop(self.display);
        let Progress { step, all, .. } = self.shown;
        note!("{step}: {all} of {all}");
    }
}
