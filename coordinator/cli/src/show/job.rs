//! A prediction or a conversion on a group: its status, and its live progress on stderr.

use crate::show::output;
use crate::show::progress::running_words;
use imgcalc_client::job_status::JobStatus;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::{FailedAttempt, JobView};
use imgcalc_program::{note, printable};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Time between two progress lines if stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// Shorter waits are usual between two steps and after a change of leader, and are not reported.
const USUAL_WAIT: Duration = Duration::from_secs(2);

pub(crate) fn status_text(status: &JobStatus) -> String {
    let mut facts = vec![("build", format!("{} ({})", status.build, status.state))];
    facts.extend(status.reason.iter().map(|reason| ("reason", printable(reason))));
    facts.extend(status.facts());
    let warnings = status.group_warning.iter().chain(&status.worker_warnings);
    facts.extend(warnings.map(|warning| ("warning", warning.clone())));
    facts.extend(status.waits_for.iter().map(|wait| ("now", printable(wait))));
    facts.extend(
        status
            .running
            .iter()
            .map(|running| ("running", printable(running_words(running)))),
    );
    facts.extend(
        status
            .failures
            .iter()
            .map(|attempt| ("failure", failure_words(attempt))),
    );
    output::facts(facts)
}

fn failure_words(attempt: &FailedAttempt) -> String {
    printable(format!("worker {}: {}", attempt.worker, attempt.failure.message))
}

/// Displays successive views of a job.
pub(crate) struct JobWatch {
    /// Hidden if stderr is not a terminal.
    bar: ProgressBar,
    /// When the last line of progress was printed; `None` before the first.
    last_line: Option<Instant>,
    /// When the job was last seen not to wait.
    last_work: Instant,
    /// The failures, warnings and waits of the last view.
    notices: BTreeSet<String>,
}

impl JobWatch {
    pub(crate) fn new() -> JobWatch {
        let style = ProgressStyle::with_template("{spinner} {bar:20} {wide_msg}");
        let bar = ProgressBar::new(1).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        JobWatch {
            bar: bar.with_finish(ProgressFinish::AndClear),
            last_line: None,
            last_work: Instant::now(),
            notices: BTreeSet::new(),
        }
    }

    pub(crate) fn show(&mut self, view: &JobView) {
        let status = JobStatus::new(view, true);
        let mut notices = BTreeSet::from_iter(status.failures.iter().map(failure_words));
        notices.extend(
            status
                .worker_warnings
                .iter()
                .map(|warning| format!("warning: {warning}")),
        );
        if view.phase == BuildPhase::Paused {
            notices.insert(format!(
                "the {} is paused until `imgcalc resume {}`",
                status.kind, view.id
            ));
        }
        match &status.waits_for {
            Some(wait) if self.last_work.elapsed() >= USUAL_WAIT => {
                notices.insert(format!("the {} is {}", status.kind, printable(wait)));
            }
            Some(_) => {}
            None => self.last_work = Instant::now(),
        }
        for notice in notices.difference(&self.notices) {
            self.bar.suspend(|| note!("{notice}"));
        }
        self.notices = notices;
        self.bar.set_length(status.images_total.unwrap_or(u64::MAX));
        self.bar.set_position(status.images);
        self.bar.set_message(status.line());
        let is_due = self
            .last_line
            .is_none_or(|printed| printed.elapsed() >= LINE_EVERY);
        if self.bar.is_hidden() && is_due && view.workers > 0 {
            self.last_line = Some(Instant::now());
            note!("{}", status.line());
        }
    }
}
