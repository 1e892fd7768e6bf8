//! The status of a prediction or a conversion.
//!
//! Before version 0.5.0, a prediction was shown like a search, and a conversion was a part of its search. So the JSON of a job has the
//! fields of a search too.

use super::{Args, attempts};
use crate::show::job::status_text;
use crate::show::output;
use imgcalc_client::job_status::JobStatus;
use imgcalc_client::source::Source;
use imgcalc_client::status::Status;
use imgcalc_coordinator::ledger::{BuildPhase, Ending};
use imgcalc_coordinator::view::JobView;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::explore::BytesRead;
use imgcalc_planning::job::JobKind;
use serde_json::{Value, json};

/// Maximum number of tasks whose attempts are fetched for the JSON without `--tasks`.
const LISTED_TASKS_MAX: usize = 4096;

pub(super) async fn show(arguments: &Args, id: &BuildId, mut source: Source) -> anyhow::Result<()> {
    let mut view = source.job_view(id, arguments.tasks).await?;
    let has_failed = matches!(
        view.phase,
        BuildPhase::Ended {
            ending: Ending::Failed(_),
            ..
        }
    );
    let adds_attempts =
        arguments.output.is_json() && !arguments.tasks && (view.tasks <= LISTED_TASKS_MAX || has_failed);
    if adds_attempts {
        view = source.job_view(id, true).await?;
    }
    let mut status = JobStatus::new(&view, matches!(source, Source::Running(_)));
    status.group_warning = source.group_warning().await;
    status.attempts = (arguments.tasks || adds_attempts).then(|| view.attempts.clone());

    let mut value = serde_json::to_value(&status)?;
    fill(&mut value, task_fields(&view));
    if arguments.output.is_json()
        && arguments.build.is_none()
        && status.kind == JobKind::Conversion
        && let Some((search, _)) = source.searches().await?.pop()
    {
        let search = source.view(&search).await?;
        let plan = search.plan();
        let answer = plan.answer(&search.build);
        let mut described = Status::new(&search, &plan, &answer, None, false);
        described.attempts = None;
        fill(&mut value, json!({ "latest_search": search.id }));
        fill(&mut value, serde_json::to_value(described)?);
    }
    fill(&mut value, empty_search());
    if matches!(source, Source::Running(_)) {
        let pools = source.overview().await?.pools;
        value["budgets"] = json!(crate::show::budgets::budgets(&pools));
    }
    arguments.output.print(&value, |_| {
        let tasks = status.attempts.as_deref().map(attempts);
        output::sections([status_text(&status), tasks.unwrap_or_default()])
    })
}

/// What a search's status says about its tasks, and a job's own status does not.
fn task_fields(view: &JobView) -> Value {
    let abandoned = view.results.iter().filter(|(_, ended)| ended.outcome.is_none());
    json!({
        "quarantined": Vec::from_iter(abandoned.map(|(task, _)| task)),
        "versions": view.job.versions,
    })
}

/// The findings of a search that has found nothing.
fn empty_search() -> Value {
    json!({
        "lead": null, "confirmation": null, "guessing": null, "control": null, "design": null, "embedding": null,
        "sensitivity": null, "nets": null, "search": null, "chain": [], "strategies": [], "budgets": [],
        "bytes_read": 0, "bytes_beside": BytesRead::default(), "batch_size": 0, "times_doubtful": 0,
        "best_so_far": null,
    })
}

/// Adds the fields that a status lacks.
fn fill(status: &mut Value, more: Value) {
    if let (Value::Object(fields), Value::Object(more)) = (status, more) {
        for (name, value) in more {
            fields.entry(name).or_insert(value);
        }
    }
}
