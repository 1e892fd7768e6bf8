//! Pretrained weights, under names that follow from their sources.

use crate::run::worker_program;
use crate::show::output::Exit;
use imgcalc_client::spec_file::SpecFile;
use imgcalc_data::{Base, nets};
use imgcalc_planning::budget::Limit;
use imgcalc_planning::methods::tournament::settings::{DINO, DINO_SIDE};
use imgcalc_program::{note, printable};
use imgcalc_shared::format::Size;
pub(crate) use imgcalc_shared::net::fetched_name as name_of;
use imgcalc_shared::net::{SCRIPT_SIDE_MAX, ScriptFacts, WeightsFacts};
use imgcalc_shared::training::Net;
use std::path::Path;
use std::process::Stdio;

/// An accurate net that is fast on a CPU.
pub(crate) const CHEAP: &str = "timm/mobilenetv4_conv_small.e2400_r224_in1k";

/// After this many failed downloads in a row, the Hub counts as unreachable.
const FAILURES_MAX: usize = 2;
/// The least budget for which the teacher is fetched without unlabelled images.
const TEACHER_BUDGET_SECONDS: f64 = 1_800.0;

/// Under the name that [`name_of`] gives. `advice` follows the note of a download.
pub(crate) fn add_weights(
    base: &Base,
    net: &Net,
    source: &str,
    advice: &str,
    stderr: Stdio,
) -> anyhow::Result<WeightsFacts> {
    // Messages quote the source, and a URL may hold a secret.
    if source.contains("://") {
        imgcalc_program::arguments::local(source).map_err(|why| anyhow::anyhow!("--weights: {why}"))?;
    }
    let name = name_of(net.name(), source);
    if let Ok(facts) = nets::weights_by_name(base, &name)
        && !Path::new(source).exists()
    {
        return Ok(facts);
    }
    note!("getting the weights {}; {advice}", printable(source));
    let options = [
        ("base", base.url().into()),
        ("name", name),
        ("net", serde_json::to_string(net)?),
    ];
    worker_program::ask_with(stderr, "add-weights", options, Path::new(source))
}

/// Converting it takes about a minute, so it is left out where the budget could hardly pay for running it.
fn add_teacher(file: &SpecFile, base: &Base) -> anyhow::Result<()> {
    let is_ample = |budget: Limit| budget.is_money() || budget.amount >= TEACHER_BUDGET_SECONDS;
    let is_of_use = file.spec.search.unlabelled.is_some() || file.spec.budget.is_some_and(is_ample);
    let name = name_of("teacher", DINO);
    if !file.spec.allows_dino() || !is_of_use || nets::script_by_name(base, &name).is_ok() {
        return Ok(());
    }
    note!("getting the teacher {DINO}; a --shelf of your own does without it");
    match add_script(base, DINO, name, Size::square(DINO_SIDE), Stdio::piped()) {
        Err(why) if why.is::<Exit>() => return Err(why),
        Err(why) => note!(
            "the teacher is a net of the shelf instead: {}",
            printable(format!("{why:#}"))
        ),
        Ok(_) => {}
    }
    Ok(())
}

/// Puts the weights for a spec's tournament into its base. The search does without those that cannot be had, and says so.
pub(crate) fn add_shelf(file: &SpecFile) -> anyhow::Result<()> {
    let shelf = file.spec.shelf();
    if shelf.is_empty() {
        return Ok(());
    }
    let base = Base::open_existing(&file.base)?;
    let mut missing = Vec::new();
    let mut failures = 0;
    let mut cause = None;
    for whole in shelf {
        let net = whole.net();
        let source = whole.hub_model().unwrap_or_default();
        if nets::weights_by_name(&base, &name_of(net.name(), source)).is_ok() {
            continue;
        }
        let added = (failures < FAILURES_MAX)
            .then(|| add_weights(&base, &net, source, "--shelf chooses the nets", Stdio::piped()));
        match added {
            Some(Ok(_)) => failures = 0,
            Some(Err(why)) if why.is::<Exit>() => return Err(why),
            Some(Err(why)) => {
                // Nobody waits again for a server that has just been silent.
                failures += if format!("{why:#}").contains(imgcalc_data::hub::SILENT) {
                    FAILURES_MAX
                } else {
                    1
                };
                cause.get_or_insert(why);
                missing.push(whole.title());
            }
            None => missing.push(whole.title()),
        }
    }
    if failures < FAILURES_MAX {
        add_teacher(file, &base)?;
    }
    if let Some(cause) = cause {
        note!(
            "warning: the search goes on without {}, whose weights cannot be had: {}",
            missing.join(", "),
            printable(format!("{cause:#}"))
        );
    }
    Ok(())
}

/// Puts a net into the base, unless a download with large enough pictures is there already.
pub(crate) fn add_script(
    base: &Base,
    source: &str,
    name: String,
    size: Size,
    stderr: Stdio,
) -> anyhow::Result<ScriptFacts> {
    let side = size.height.max(size.width).min(SCRIPT_SIDE_MAX.into());
    if let Ok(facts) = nets::script_by_name(base, &name)
        && !Path::new(source).exists()
        && facts.sides.last().is_some_and(|run| u32::from(run.last) >= side)
    {
        return Ok(facts);
    }
    let options = [
        ("base", base.url().into()),
        ("name", name),
        ("side-max", side.to_string()),
        ("seconds-max", "300".into()),
    ];
    worker_program::ask_with(stderr, "add-net", options, Path::new(source))
}
