//! Uses the page by keyboard alone.

use super::formats::{Oracle, SPARSEST};
use anyhow::{Context, ensure};
use imgcalc_tests::browser::Browser;
use imgcalc_tests::dice::Dice;
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::signal;
use imgcalc_tests::spec::Spec;
use rustix::process::Signal;
use serde_json::{Value, json};
use thirtyfour::prelude::*;

/// File with the spec that was typed last.
pub const TYPED: &str = "typed.toml";

const BUDGETS: usize = 8;
const SEARCH: &str = "algorithm = { name = \"asha\", eta = 3 }\nepochs = { min = 4, max = 12 }\nbudget = { trainings = 4 }\n\
    [parameters]\nlearning_rate = { log = [1e-2, 0.3] }\nmomentum = { linear = [0.5, 0.95] }";

/// Writes and runs a build. Meanwhile the leader dies, and the page keeps working without a reload. Returns the build's id.
pub async fn build(browser: &Browser, group: &mut Group<'_>) -> anyhow::Result<String> {
    browser.choose("New build").await?;
    browser.shows("What it would do").await?;
    browser.reach("Spec").await?;
    let spec = Spec::tiny()
        .with("base", group.sandbox.url("base"))
        .with("search.hyper", SEARCH.parse::<toml::Table>()?);
    write(browser, group, &spec.clone().with("training.epochs", 0)).await?;
    browser.shows("epochs = 0").await?;
    browser.shows("must be").await?;
    write(browser, group, &spec.with("training.epochs", 12)).await?;
    browser.shows("16 in the space").await?;
    browser.choose("Start build").await?;
    browser.shows("Running now").await?;

    let runners = freeze_a_training(group)?;
    // The leader has the curve, so even a new page shows all of it.
    browser.refresh().await?;
    let points = "document.querySelector('.plot')?.ariaLabel.match(/running one has (\\d+) points/g)";
    browser
        .until(&format!("{points}?.some(words => words.split(' ')[3] >= 2)"))
        .await?;
    browser
        .until("document.querySelector('.plot path.live-0')")
        .await?;
    browser.choose("Pause").await?;
    browser.shows("paused").await?;
    signal(&runners, Signal::CONT);
    browser.choose("Cancel").await?;
    browser.accept_alert().await?;
    browser.shows("cancelled").await?;
    ensure!(group.status()["state"] == "cancelled");
    browser.shows("No task is running").await?;
    browser.choose("Resume").await?;
    browser.until("document.querySelector('h1 .running')").await?;
    let leader = group.leader();
    group.kill_coordinator(leader);
    browser.until("document.querySelector('h1 .done')").await?;

    browser.choose("Search").await?;
    browser.shows("4 trials").await?;
    browser.choose("trial 2").await?;
    let chosen = browser.run("return document.querySelectorAll('.parallel .chosen').length");
    ensure!(chosen.await? == 1, "the chosen trial is not highlighted");
    browser.choose("Extend").await?;
    browser.shows("8 trials").await?;
    let extended = "document.querySelector('input[type=number]').value === '16'";
    browser.until(extended).await?;
    browser.until("document.querySelector('h1 .done')").await?;
    let status = group.status();
    rungs(browser, &status["search"]["trials"]).await?;
    Ok(status["build"].as_str().context("a build")?.to_string())
}

/// Replaces the spec in the field that has the focus.
pub async fn write(browser: &Browser, group: &Group<'_>, spec: &Spec) -> anyhow::Result<()> {
    let path = group.sandbox.path(TYPED);
    spec.write(&path);
    browser.paste(&std::fs::read_to_string(path)?).await
}

/// Freezes all runners while a training is between its second and its last epoch. Returns their process ids.
fn freeze_a_training(group: &Group<'_>) -> anyhow::Result<Vec<i32>> {
    let is_under_way = || {
        let status = group.status();
        ensure!(status["state"] == "running", "no running training had a curve");
        let mut running = status["running"].as_array().into_iter().flatten();
        Ok(running.any(|task| task["curve"][1].is_array() && task["epoch"] != task["epochs"]))
    };
    loop {
        if is_under_way()? {
            let runners: Vec<i32> = group.runners().iter().map(|runner| runner.pid).collect();
            signal(&runners, Signal::STOP);
            if is_under_way()? {
                return Ok(runners);
            }
            signal(&runners, Signal::CONT);
        }
    }
}

/// Each rung lists the trials whose curves reach it, with their accuracy there and whether their curves continue.
async fn rungs(browser: &Browser, trials: &Value) -> anyhow::Result<()> {
    for epoch in [4, 12] {
        let row = |trial: &Value| {
            let accuracy = trial["curve"][epoch - 1]["accuracy"].as_f64()?;
            Some(json!([
                trial["trial"],
                (1000.0 * accuracy).round() as u32,
                trial["curve"][epoch].is_object()
            ]))
        };
        let expected: Vec<Value> = trials
            .as_array()
            .context("trials")?
            .iter()
            .filter_map(row)
            .collect();
        let script = format!(
            "return [...document.querySelectorAll('[aria-label=\"Trials at epoch {epoch}\"] li')]
               .map(row => row.innerText.match(/trial (\\d+)\\s+([\\d.]+) %\\s+(\\w+)/))
               .map(([, trial, accuracy, fate]) => [+trial, Math.round(10 * accuracy), fate === 'continued'])
               .sort((a, b) => a[0] - b[0])"
        );
        let found = browser.run(&script).await?;
        ensure!(
            !expected.is_empty() && found == json!(expected),
            "epoch {epoch}: {found}, not {expected:?}"
        );
    }
    Ok(())
}

/// Uses the other views of a build that has ended.
pub async fn views(browser: &Browser, oracle: &Oracle<'_>) -> anyhow::Result<()> {
    browser.choose("Tasks").await?;
    browser.reach("Filter").await?;
    browser.press("JPEG").await?;
    browser.shows("1–1 of 1").await?;
    browser.choose("duration").await?;
    browser
        .until("document.querySelector('th[aria-sort=descending]')?.innerText.startsWith('duration')")
        .await?;
    browser.choose("Log").await?;
    browser.reach("Log").await?;
    browser.choose("Builds").await?;
    browser.choose(oracle.id).await?;
    browser.shows("formats within the budgets").await?;

    let mut dice = Dice::new(7);
    for _ in 0..BUDGETS {
        for (limit, end, page, towards) in [
            ("time", Key::End, Key::PageDown, Key::Left),
            ("bytes", Key::End, Key::PageDown, Key::Left),
            ("accuracy", Key::Home, Key::PageUp, Key::Right),
        ] {
            let pages = (0..dice.below(40) / 8).map(|_| page.clone());
            let keys = [end].into_iter().chain(pages).chain([towards]);
            let keys: String = keys.map(char::from).collect();
            browser.find(By::Id(limit)).await?.send_keys(keys).await?;
        }
        oracle.agrees(browser).await?;
    }
    for (limit, typed) in [("Time per image, at most", "50us"), ("Accuracy, at least", "57%")] {
        let field = browser.find(By::Css(format!("[aria-label='{limit}, as text']")));
        let field = field.await?;
        field.send_keys(Key::Control + "a").await?;
        field.send_keys(typed + Key::Tab).await?;
    }
    // The command line parses these strings to the same numbers.
    browser
        .until("location.hash.includes('time=50&') && location.hash.endsWith('accuracy=0.57')")
        .await?;
    // Opening a URL without budgets clears them.
    browser.run("location.hash = location.hash.split('?')[0]").await?;
    browser.shows("Best 16 of 16").await?;
    oracle.agrees(browser).await?;
    browser.reach("Range of sampling").await?;
    browser.press(Key::Up + "").await?;
    browser.until(SPARSEST).await?;
    browser.press(Key::Escape + "").await?;
    browser.until(&format!("!{SPARSEST}")).await
}

/// Shuts down the last worker.
pub async fn shut_down(browser: &Browser) -> anyhow::Result<()> {
    browser.choose("Workers").await?;
    browser.shows("here").await?;
    // The pool's worker exits on its own, since there is nothing left to do.
    browser
        .until("document.querySelectorAll('td button').length === 1")
        .await?;
    browser.choose("Shut down").await?;
    browser.shows("No worker has reported recently").await
}
