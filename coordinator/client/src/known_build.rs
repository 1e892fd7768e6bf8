//! Finds a spec's build in the ledger, on whatever machine it began.

use crate::source::Source;
use crate::status::refusal;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::{Amendment, Build, TimedOn, plain_class};
use imgcalc_planning::plan::{Planned, Stage};
use imgcalc_program::{note, printable};
use imgcalc_shared::task::Task;
use std::time::UNIX_EPOCH;

/// Gives a resolved spec its id, and returns the stored build that it continues. `source` is `None` if there is no ledger yet.
pub async fn identify(
    build: &mut Build,
    timed_on: TimedOn<'_>,
    source: Option<&mut Source>,
) -> anyhow::Result<Option<BuildView>> {
    let mut views = Vec::new();
    if let Some(source) = source {
        for summary in source.overview().await?.builds {
            if summary.job.is_none() && summary.id.name() == build.name {
                views.push(source.view(&summary.id).await?);
            }
        }
    }
    let threads = build.threads;
    let stored = Vec::from_iter(views.iter().map(|view| &view.build));
    let continued = build.identify_among(&stored, timed_on);
    let trains = build.model().is_none() || build.faster().is_some();
    if trains && build.threads != threads {
        note!(
            "the build began with `threads = {}`, which its trainings keep; a build with another name would use {threads}",
            build.threads
        );
    }
    Ok(continued.map(|at| views.swap_remove(at)))
}

/// The request for the times of these machines, if the build has ended on others.
pub fn times_here(stored: &BuildView, timed_on: TimedOn) -> Option<Amendment> {
    let (TimedOn::AnyOf(offered), BuildPhase::Ended { .. }) = (timed_on, &stored.phase) else {
        return None;
    };
    if refusal(&stored.phase).is_some() && !is_refused_early(stored) {
        return None;
    }
    let before = stored.build.class();
    let class = stored
        .build
        .class_among(offered)
        .filter(|class| *class != before)?;
    if !stored.can_be_retimed() {
        note!("{}", keeps_times(stored));
        return None;
    }
    note!(
        "the build was timed on {}, so its times are measured again; its trainings are kept",
        printable(plain_class(before))
    );
    Some(retiming(stored, class))
}

/// Why a build that [cannot be retimed](BuildView::can_be_retimed) is not.
pub fn keeps_times(view: &BuildView) -> String {
    format!(
        "build {} keeps its times from {}, because an earlier release has searched it; a build with another name is timed here",
        view.id,
        printable(plain_class(view.build.class()))
    )
}

/// The request to measure a build's times again on this class.
pub fn retiming(view: &BuildView, class: &str) -> Amendment {
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    Amendment::retiming(class, now_ms, is_refused_early(view))
}

/// Whether the build was refused before its times chose any training.
fn is_refused_early(view: &BuildView) -> bool {
    let is_chosen =
        |planned: &Planned| matches!(planned.task, Task::Train(_)) && planned.stage != Stage::Baseline;
    refusal(&view.phase).is_some() && !view.plan().tasks.iter().any(is_chosen)
}
