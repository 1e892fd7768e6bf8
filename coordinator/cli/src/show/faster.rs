//! The answer of a search for a faster model, its table of labels, and the commands that act on it.

use imgcalc_client::lead::faster::about_labels;
use imgcalc_client::lead::{Summary, reading};
use imgcalc_client::target::Target;
use imgcalc_client::{earlier_students, label_table};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::methods::students::{Proved, Speedup};
use imgcalc_program::{note, printable_path};
use serde_json::json;
use tokio::task::block_in_place;

use super::lead;
use super::output::{self, Output};

const HOW: &str = "To use labels, fill in this table. Then run `imgcalc find` again, or build a spec that names it as faster.labels:";

/// `source` is for the commands; `None` if `imgcalc encode` does not take it.
pub(super) fn print(
    view: &BuildView,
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
    let next = found
        .best
        .as_ref()
        .map(|best| commands(view, found, best, source, target));
    output.print(&value, |_| {
        output::sections([Some(lead::brief(answer)), advice, next].into_iter().flatten())
    })?;
    note!("all that was tried: imgcalc explore {id}{flag}");
    Ok(())
}

fn commands(
    view: &BuildView,
    found: &Speedup,
    best: &Proved,
    source: Option<&str>,
    target: &Target,
) -> String {
    let id = &view.id;
    let flag = target.flag();
    let package = format!("{}.onnx", view.build.name);
    let python = reading::predictor(&package);
    let mut text = format!(
        "To use it, write the package:\n  imgcalc deploy {id}{flag}\nThen run it in Python, or serve it with `imgcalc host`:\n  {python}"
    );
    if let Some(own) = view
        .build
        .model
        .as_ref()
        .and_then(|setup| found.for_drop_in(&setup.model).ok())
    {
        let less = if own == best { "" } else { " that gains less" };
        text += &format!(
            "\nFor other runtimes, as one ONNX file{less}:\n  imgcalc deploy {id} --drop-in fast.onnx{flag}"
        );
    }
    if best.pays_to_convert() && source.is_none() {
        text +=
            "\nConverting needs a local folder of image files, with names that differ before the extension.";
    }
    if let Some(source) = source.filter(|_| best.pays_to_convert()) {
        text += &format!(
            "\nTo convert a folder of images:\n  imgcalc encode {source} --format {id} --out {}-converted{flag}",
            view.build.name
        );
    }
    lead::commands(&text)
}
