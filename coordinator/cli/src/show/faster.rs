//! The answer of a search for a faster model, its table of labels, and the commands that act on it.

use imgcalc_client::lead::Summary;
use imgcalc_client::lead::faster::about_labels;
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::target::Target;
use imgcalc_client::{earlier_students, label_table};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::methods::students::{Proved, Speedup};
use imgcalc_planning::plan::Plan;
use imgcalc_program::{note, printable_path};
use serde_json::json;
use tokio::task::block_in_place;

use super::lead;
use super::output::{self, Output};

const HOW: &str = "To use labels, fill in this table. Then run `imgcalc find` again, or build a spec that names it as faster.labels:";

/// `source` is for the commands; `None` if `imgcalc encode` does not take it.
pub(super) fn print(
    view: &BuildView,
    plan: &Plan,
    answer: &Answer,
    found: &Speedup,
    output: Output,
    source: Option<&str>,
    target: &Target,
) -> anyhow::Result<()> {
    let id = &view.id;
    let flag = target.flag();
    if let Err(why) = block_in_place(|| earlier_students::keep(&target.data_dir.0, &view.build, found)) {
        note!("warning: the students were not noted for a later search: {why:#}");
    }
    let mut advice = about_labels(found);
    let table = label_table::path(&target.data_dir.0, &view.build.name);
    if advice.is_some()
        && let Err(why) = block_in_place(|| label_table::write(&table, &view.build, &found.disputed))
    {
        note!("warning: the table for labels was not written: {why:#}");
        advice = None;
    }
    let value = json!({ "build": id, "lead": Summary::of(answer), "faster": found, "labels": advice.as_ref().map(|_| table.to_string_lossy()) });
    let advice =
        advice.map(|advice| lead::wrapped(&format!("{advice} {HOW}")) + "\n  " + &printable_path(&table));
    let best = found.best.as_ref();
    let mut next = best.map_or(Vec::new(), |best| commands(view, found, best, source, target));
    next.push(("details", format!("imgcalc explain {id}{flag}")));
    let key = KeyFacts::of(view, plan, answer).unwrap_or_default();
    output.print(&value, |_| {
        output::sections([lead::key_facts(&key, &next), advice.unwrap_or_default()])
    })
}

fn commands(
    view: &BuildView,
    found: &Speedup,
    best: &Proved,
    source: Option<&str>,
    target: &Target,
) -> Vec<(&'static str, String)> {
    let id = &view.id;
    let flag = target.flag();
    let mut all = vec![("package it", format!("imgcalc deploy {id}{flag}"))];
    let model = view.build.model().map(|setup| &setup.model);
    if let Some(own) = model.and_then(|model| found.for_drop_in(model).ok()) {
        let less = if own == best { "" } else { "  # it gains less" };
        all.push((
            "as plain ONNX",
            format!("imgcalc deploy {id} --drop-in fast.onnx{flag}{less}"),
        ));
    }
    if best.pays_to_convert() {
        let name = &view.build.name;
        let command = source
            .map(|source| format!("imgcalc encode {source} --format {id} --out {name}-converted{flag}"));
        let obstacle =
            "that needs a local folder of image files, with names that differ before the extension";
        all.push(("convert images", command.unwrap_or_else(|| obstacle.into())));
    }
    all
}
