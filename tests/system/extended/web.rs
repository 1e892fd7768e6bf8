//! Tests the web page in a real browser, against real coordinators and workers.

use super::web_support::formats::Oracle;
use super::web_support::{keyboard, mouse, proxy};
use anyhow::{Context, ensure};
use imgcalc_tests::browser::Browser;
use imgcalc_tests::group::{Group, coordinator};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, Running};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::{Sandbox, files};
use std::path::Path;

const POOLS: &str = "[[pool]]\nname = \"here\"\nmax = 1\nthreads = 1\nidle_seconds = 3600\n";

#[tokio::test(flavor = "multi_thread")]
async fn every_view_works_in_a_browser() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 1000);
    let mut group = Group::running(&sandbox, &["w1"]);
    std::fs::write(sandbox.path("pools.toml"), POOLS)?;
    let scaler = programs::start(&mut sandbox.command(&["scale", "pools.toml", "--to", &group.addresses()]));
    let (page, link) = gateway(&sandbox, &["--to", &group.addresses()])?;
    let parts = link.trim_start_matches("http://").split_once("/#token=");
    let (address, token) = parts.context("a link")?;
    let browser = Browser::start(&sandbox).await?;

    browser.goto(&link).await?;
    browser.shows("There are no builds yet").await?;
    ensure!(
        !browser.current_url().await?.as_str().contains("token"),
        "the token is still in the address"
    );
    let id = keyboard::build(&browser, &mut group).await?;
    let oracle = Oracle::new(&group, &id);
    keyboard::views(&browser, &oracle).await?;
    // The link also works in a tab that is already showing the page.
    browser.goto(&link).await?;
    browser.until("location.hash === '#/'").await?;

    let proxy = proxy::start(address)?;
    let link = format!("http://{proxy}{}#token={token}", proxy::BELOW);
    browser.goto(&link).await?;
    mouse::views(&browser, &oracle).await?;
    mouse::failing_build(&browser, &group).await?;
    every_look(&browser, &id).await?;
    answer_of_a_model(&browser).await?;
    keyboard::shut_down(&browser).await?;
    conversion(&browser, &group, &id).await?;

    let console = browser.get_log("browser").await?;
    ensure!(console.is_empty(), "the console is not empty: {console:?}");
    let mut logs = group.logs();
    logs.push(("imgcalc web".into(), page.stderr()));
    logs.push(("imgcalc scale".into(), scaler.stdout() + scaler.stderr().as_str()));
    let folders = (1..=3).map(coordinator).chain(["default".into()]);
    for file in folders.flat_map(|folder| files(&sandbox.path(&folder))) {
        let bytes = std::fs::read(&file).unwrap_or_default();
        logs.push((
            file.display().to_string(),
            String::from_utf8_lossy(&bytes).into_owned(),
        ));
    }
    for (name, log) in logs {
        ensure!(!log.contains(token), "the token is in the log of {name}");
    }
    Ok(())
}

/// Every view is accessible and fits the window, in both themes and at both widths.
async fn every_look(browser: &Browser, id: &str) -> anyhow::Result<()> {
    let mut looks = [(1280, "light"), (1280, "dark"), (390, "dark"), (390, "light")];
    for (view, text) in [
        (String::new(), "latest first"),
        ("new".into(), "What it would do"),
        ("workers".into(), "Pools"),
        (format!("build/{id}"), "formats within the budgets"),
        (format!("build/{id}/progress"), "Tasks of each worker over time"),
        (format!("build/{id}/search"), "All, best first"),
        (format!("build/{id}/tasks"), "Attempted tasks"),
        (format!("build/{id}/log"), "All lines"),
    ] {
        browser.run(&format!("location.hash = '#/{view}'")).await?;
        browser.shows(text).await?;
        browser.settled().await?;
        for (width, theme) in looks {
            browser.set_look(width, theme).await?;
            let usable = browser.is_usable().await;
            usable.with_context(|| format!("{view}, {theme}, {width} pixels wide"))?;
        }
        // The next view starts with the current look.
        looks.reverse();
    }
    Ok(())
}

/// Shows a made-up answer, because a real one would need a build of its own.
async fn answer_of_a_model(browser: &Browser) -> anyhow::Result<()> {
    const SHOW: &str = r"
        Object.defineProperty(navigator, 'clipboard', { value: undefined });
        addEventListener('copy', () => { window.copied = String(getSelection()).trim(); });
        window.python = 'def read():\n    return ' + '1'.repeat(200);
        const summary = { gain: 'Much smaller', headline: 'Use it', warnings: ['A warning'], rows: [], notes: ['A footnote'], code: python };
        const build = { summary, names: [], lose: 0.07, goal: 'time' };
        window.box = document.querySelector('main').appendChild(document.createElement('div'));
        Promise.all(['vendor.js', 'lead.js'].map(file => import(new URL(file, location.href))))
            .then(([{ html, render }, { Summary }]) => render(html`<${Summary} build=${build} />`, box));";
    browser.set_look(390, "light").await?;
    browser.run(SHOW).await?;
    browser.shows("A warning").await?;
    browser.is_usable().await?;
    browser.choose("Copy").await?;
    for claim in [
        "window.copied === python",
        "box.innerText.startsWith('Much smaller') && !box.innerText.includes('A footnote')",
        "[...box.querySelectorAll('select')].map(one => one.value).join() === '7,time'",
    ] {
        browser.until(claim).await?;
    }
    browser.run("box.remove()").await?;
    browser.set_look(1280, "light").await
}

/// A conversion from a spec stops at its budget, and ends after a raise.
async fn conversion(browser: &Browser, group: &Group<'_>, like: &str) -> anyhow::Result<()> {
    let folder = group.sandbox.path("job");
    std::fs::create_dir_all(folder.join("<b>photos"))?;
    for level in 0..3 {
        image::GrayImage::from_pixel(28, 28, image::Luma([level]))
            .save(folder.join(format!("<b>photos/{level}.png")))?;
    }
    let spec = format!(
        "budget = '0.001s'\n[convert]\nsource = '<b>photos'\nlike = '{like}'\nas = 'jpeg-75'\nno_labels = true\nout = 'small'"
    );
    std::fs::write(folder.join("spec.toml"), spec)?;
    let submitted = group.ask(&["submit", "job/spec.toml", "--json"]).json();
    let id = submitted["build"].as_str().context("an id")?;
    browser.run(&format!("location.hash = '#/build/{id}'")).await?;
    browser.shows("This build has stopped").await?;
    browser.shows("job/<b>photos").await?;
    browser.is_usable().await?;

    let status = group
        .ask(&["extend", id, "--budget", "1h", "--wait", "--json"])
        .json();
    ensure!(
        status["state"] == "done" && folder.join("small").is_dir(),
        "{status}"
    );
    browser.shows("3 of 3").await?;
    browser.choose("Log").await?;
    browser.until("document.querySelector('.log')").await?;
    browser.choose("Builds").await?;
    browser.shows("latest first").await?;
    browser.shows("job/small").await
}

/// Starts `imgcalc web` and returns its link.
fn gateway(sandbox: &Sandbox, more: &[&str]) -> anyhow::Result<(Running, String)> {
    let arguments = [&["web", "--listen", "127.0.0.1:0"], more].concat();
    let page = programs::start(&mut sandbox.command(&arguments));
    within(PATIENCE, || page.stdout().ends_with('\n'));
    let link = page.stdout().trim().to_string();
    ensure!(link.starts_with("http://127.0.0.1:"), "{link}\n{}", page.stderr());
    Ok((page, link))
}

#[test]
fn every_file_of_the_page_is_listed() {
    let folder = root().join("coordinator/web/page");
    let listed =
        std::fs::read_to_string(root().join("coordinator/web/src/server/page.rs")).expect("the list");
    let files = std::fs::read_dir(&folder)
        .expect("the page")
        .filter_map(|file| Some(file.ok()?.path()));
    // Declarations of types are not served.
    for file in files.filter(|file| Path::is_file(file) && file.extension() != Some("ts".as_ref())) {
        let name = file
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        assert!(
            listed.contains(&format!("\"{name}\"")),
            "{name} is not in the list"
        );
    }
}
