//! Specs as the page sends them: what they would do, or which line is wrong.

use super::gateway::Gateway;
use super::reply::{Answer, Problem, json};
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use imgcalc_client::dry_run;
use imgcalc_client::spec_file::{self, SpecFile};
use imgcalc_planning::spec::SpecError;
use imgcalc_shared::field::{FieldError, ensure};
use serde::Serialize;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

pub(super) fn router(read_only: bool) -> Router<Arc<Gateway>> {
    Router::new().route(
        "/plan",
        post(move |gateway, text| dry_run(gateway, text, read_only)),
    )
}

#[derive(Serialize)]
struct Planned {
    plan: dry_run::Summary,
    /// Lines of text, each with its label.
    facts: Vec<(&'static str, String)>,
}

/// Shows what a spec would do and cost. The text of the spec is the body of the request.
async fn dry_run(State(gateway): State<Arc<Gateway>>, text: String, read_only: bool) -> Answer {
    let found = async {
        let file = parse(&text, None)?;
        if read_only {
            refuse_other_base(&gateway, &file).await?;
        }
        let earlier = gateway.build(&file.spec.name, true).await.ok();
        let ledger = gateway.overview().await.ok();
        let pools = ledger.map_or(Vec::new(), |ledger| ledger.overview.pools.clone());
        // Planning takes a while, and so does access to a base.
        while_awaited(move |is_abandoned| {
            let earlier = earlier.as_ref().map(|seen| (&seen.plan, &seen.view));
            // A spec is planned while it is typed, which leaves no time for a timing.
            let rates = dry_run::Rates {
                price: dry_run::highest_price(&pools),
                workers_per_machine: dry_run::largest_machine(&pools),
                timing: &|_| Ok(None),
            };
            dry_run::dry_run(&file, None, None, earlier, rates, is_abandoned)
        })
        .await?
    };
    let found = match found.await {
        Ok(found) => found,
        // A spec that is being typed is invalid most of the time, so the request itself does not fail.
        Err(error) => return json(problem(error, &text)),
    };
    json(Planned {
        plan: found.value,
        facts: found.facts,
    })
}

/// Those who may only look at builds must not look into other places with this program's rights.
async fn refuse_other_base(gateway: &Gateway, file: &SpecFile) -> Result<(), FieldError> {
    let needs = async { gateway.source().await?.needs().await }.await;
    ensure(
        needs.is_ok_and(|needs| needs.builds.iter().any(|build| build.base == file.base)),
        "base",
        format!("{:?}", file.spec.base),
        "this page is read-only, so it plans only in the bases of the builds that it shows",
    )
}

/// Runs `work` on a thread of its own. Its argument returns true once nothing waits for the result: the server drops a
/// request when its client has gone.
async fn while_awaited<T: Send + 'static>(
    work: impl FnOnce(&dyn Fn() -> bool) -> T + Send + 'static,
) -> anyhow::Result<T> {
    let (awaited, _waiting) = oneshot::channel::<()>();
    Ok(spawn_blocking(move || work(&|| awaited.is_closed())).await?)
}

/// Parses a spec that was sent, as TOML or JSON. Paths in it are relative to `folder`, or else to this program's working
/// directory.
pub(super) fn parse(text: &str, folder: Option<PathBuf>) -> anyhow::Result<SpecFile> {
    let folder = folder.map_or_else(std::env::current_dir, Ok)?;
    let text = if text.trim_start().starts_with('{') {
        &serde_json::from_str::<toml::Table>(text)?.to_string()
    } else {
        text
    };
    let file = spec_file::parse(text.as_bytes(), &folder)?;
    // Errors about these files would show a visitor the lines of any file here.
    if let Some(faster) = &file.spec.faster {
        for (field, path) in [
            ("faster.labels", &faster.labels),
            ("faster.earlier", &faster.earlier),
        ] {
            if let Some(path) = path {
                let allowed =
                    "the server reads no table or other file; leave it out, or use `imgcalc submit`";
                return Err(FieldError::new(field, format!("{path:?}"), allowed).into());
            }
        }
    }
    Ok(file)
}

/// What is wrong with a spec, and where.
pub(super) fn problem(error: anyhow::Error, text: &str) -> Problem {
    let (why, line) = match (
        error.downcast_ref::<SpecError>(),
        error.downcast_ref::<FieldError>(),
    ) {
        (Some(SpecError::Syntax(why)), _) => (why.clone(), named_line(why)),
        (Some(SpecError::Field(error)), _) | (_, Some(error)) => {
            (error.to_string(), line_of(text, &error.field))
        }
        _ => return error.into(),
    };
    Problem::new(StatusCode::UNPROCESSABLE_ENTITY, why).at_line(line)
}

/// The line number reported by the TOML parser.
fn named_line(why: &str) -> Option<usize> {
    let (_, rest) = why.split_once("at line ")?;
    rest.split(|letter: char| !letter.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// The line that sets a field, starting at 1; if there is no such line, the line of the nearest enclosing table.
fn line_of(text: &str, field: &str) -> Option<usize> {
    let mut table = String::new();
    let mut nearest: Option<(usize, usize)> = None;
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        let path = match (line.strip_prefix('['), line.split_once('=')) {
            (Some(rest), _) => {
                let name = rest.trim_start_matches('[').split(']').next().unwrap_or_default();
                table = format!("{}.", name.trim());
                name.trim().to_string()
            }
            (None, Some((key, _))) => format!("{table}{}", key.trim()),
            _ => continue,
        };
        let rest = field.strip_prefix(path.as_str());
        let contains = rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
        if contains && nearest.is_none_or(|(length, _)| path.len() > length) {
            nearest = Some((path.len(), number));
        }
    }
    nearest.map(|(_, number)| number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_learns_when_its_request_is_dropped() {
        let (started, has_started) = oneshot::channel();
        let (dropped, is_dropped) = std::sync::mpsc::channel();
        let (ended, has_ended) = oneshot::channel();
        let request = tokio::spawn(while_awaited(move |is_abandoned| {
            started.send(is_abandoned()).unwrap();
            is_dropped.recv().unwrap();
            ended.send(is_abandoned()).unwrap();
        }));
        assert!(!has_started.await.unwrap());
        request.abort();
        assert!(request.await.unwrap_err().is_cancelled());
        dropped.send(()).unwrap();
        assert!(has_ended.await.unwrap());
    }

    #[test]
    fn errors_in_a_spec_are_found_at_their_line() {
        let text = "name = \"n\"\n[training]\nepochs = 0\n[training.augment] # more\ncrop = 7\n[[search.x]]\na = 1\n";
        let lines = [
            "name",
            "training.epochs",
            "training.augment.crop",
            "training.augment.flip",
            "search.x[0].a",
            "chain",
        ];
        let found = lines.map(|field| line_of(text, field));
        assert_eq!(found, [Some(1), Some(3), Some(5), Some(4), Some(6), None]);
        let error = parse("name = \"n\"\nbase = 3\n", None).unwrap_err();
        assert!(matches!(error.downcast_ref(), Some(SpecError::Syntax(why)) if named_line(why) == Some(2)));
    }
}
