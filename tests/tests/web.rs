//! Tests the web page in a real browser, against real coordinators and workers.

use anyhow::{Context, ensure};
use imgcalc_tests::browser::Browser;
use imgcalc_tests::dice::Dice;
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, Running};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::time::Duration;
use thirtyfour::prelude::*;

/// The path under which a proxy serves the page in the last part of the test.
const BELOW: &str = "/user/x/proxy/4780/";
const BUDGETS: usize = 12;

const POOLS: &str = "[[pool]]\nname = \"here\"\nmax = 1\nthreads = 1\nidle_seconds = 3600\n";
const SEARCH: &str = "algorithm = { name = \"asha\", eta = 3 }\nepochs = { min = 4, max = 12 }\nbudget = { trainings = 4 }\n\
    [parameters]\nlearning_rate = { log = [1e-2, 0.3] }\nmomentum = { linear = [0.5, 0.95] }";

#[tokio::test(flavor = "multi_thread")]
async fn every_view_works_in_a_browser() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 1000);
    let mut group = Group::running(&sandbox, &["w1"]);
    std::fs::write(sandbox.path("pools.toml"), POOLS)?;
    let _scaler = programs::start(&mut sandbox.command(&["scale", "pools.toml", "--to", &group.addresses()]));
    let (page, link) = gateway(&sandbox, &["--to", &group.addresses()])?;
    let browser = Browser::start(&sandbox).await?;

    browser.goto(&link).await?;
    browser.shows("There are no builds yet").await?;
    ensure!(
        !browser.current_url().await?.as_str().contains("token"),
        "the token is still in the address"
    );
    let id = by_keyboard(&browser, &sandbox, &mut group).await?;
    explore(&browser, &group).await?;
    by_mouse(&browser, &id).await?;
    // The link also works in a tab that is already showing the page.
    browser.goto(&link).await?;
    browser.until("location.hash === '#/'").await?;

    for (width, theme) in [(1280, "light"), (390, "dark")] {
        browser.set_look(width, theme).await?;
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
            let usable = browser.is_usable().await;
            usable.with_context(|| format!("{view}, {theme}, {width} pixels wide"))?;
        }
    }

    // The same page behind a proxy that serves it under another path.
    let (address, token) = link
        .trim_start_matches("http://")
        .split_once("/#")
        .context("a link")?;
    let proxy = proxy(address)?;
    browser.goto(&format!("http://{proxy}{BELOW}#{token}")).await?;
    browser.shows(&id).await?;
    let log = browser.get_log("browser").await?;
    ensure!(log.is_empty(), "the console is not empty: {log:?}");
    ensure!(!page.stderr().contains("token="), "{}", page.stderr());
    Ok(())
}

/// Writes and runs a build, and uses every view, all by keyboard. Meanwhile the leader dies, and the page keeps working
/// without a reload. Returns the build's id.
async fn by_keyboard(browser: &Browser, sandbox: &Sandbox, group: &mut Group<'_>) -> anyhow::Result<String> {
    browser.choose("New build").await?;
    browser.shows("What it would do").await?;
    let mut spec = Spec::tiny()
        .with("base", sandbox.url("base"))
        .with("search.hyper", SEARCH.parse::<toml::Table>()?)
        .with("training.epochs", 0);
    write(browser, sandbox, &spec).await?;
    browser.shows("epochs = 0").await?;
    browser.shows("must be").await?;
    spec = spec.with("training.epochs", 12);
    write(browser, sandbox, &spec).await?;
    browser.shows("16 in the space").await?;
    browser.choose("Start build").await?;
    browser.shows("Running now").await?;

    browser.choose("Pause").await?;
    browser.shows("paused").await?;
    browser.shows("No task is running").await?;
    browser.choose("Resume").await?;
    browser.shows("Train the chain").await?;
    let leader = group.leader();
    group.kill_coordinator(leader);
    browser.shows("No task is running").await?;
    browser.shows("done").await?;

    browser.choose("Search").await?;
    browser.shows("4 trials").await?;
    browser.choose("trial 2").await?;
    let chosen = browser.run("return document.querySelectorAll('.parallel .chosen').length");
    ensure!(chosen.await? == 1, "the chosen trial is not highlighted");
    browser.choose("Extend").await?;
    browser.shows("8 trials").await?;
    browser
        .until("document.querySelector('input[type=number]').value === '16'")
        .await?;

    browser.choose("Tasks").await?;
    browser.reach("Filter").await?;
    browser.press("jpeg").await?;
    browser.shows("1–1 of 1").await?;
    browser.choose("duration").await?;
    browser
        .until("document.querySelector('th[aria-sort=descending]')?.innerText.startsWith('duration')")
        .await?;
    browser.choose("Log").await?;
    browser.reach("Log").await?;

    browser.choose("Workers").await?;
    browser.shows("here").await?;
    // The pool's worker exits on its own, since there is nothing left to do.
    browser
        .until("document.querySelectorAll('td button').length === 1")
        .await?;
    browser.choose("Shut down").await?;
    browser.shows("No worker has reported recently").await?;
    browser.choose("Builds").await?;
    let id = group.status()["build"].as_str().context("a build")?.to_string();
    browser.choose(&id).await?;
    Ok(id)
}

/// True if the table of formats shows all formats with the sparsest sampling, and no others.
const SPARSEST: &str = "(all => all.length === 8 && all.every(one => one.textContent.startsWith('4x4')))([...document.querySelectorAll('tbody button')])";

/// Uses the mouse to repeat the steps that differ between mouse and keyboard.
async fn by_mouse(browser: &Browser, id: &str) -> anyhow::Result<()> {
    let click = async |place: By| {
        let element = browser.find(place).await?;
        // The budget controls are pinned to the top and would cover an element scrolled to that position.
        element.scroll_into_view().await?;
        element.click().await
    };
    click(By::LinkText("Builds")).await?;
    browser.shows("latest first").await?;
    click(By::LinkText(id)).await?;
    browser.shows("formats within the budgets").await?;
    // The URL and the answer are both updated to match the selection, but not at the same time.
    const PICKED: &str = "new URLSearchParams(location.hash.split('?')[1]).get('format')";
    let agrees = format!("{PICKED} === document.querySelector('.answer .format').textContent");
    let picked = async || browser.run(&format!("return {PICKED}")).await;
    click(By::Css("tbody tr:last-child button")).await?;
    browser.until(&agrees).await?;
    let last = picked().await?;
    let plot = browser.find(By::Css(".u-over")).await?;
    plot.scroll_into_view().await?;
    // A click picks the nearest point, so a coarse grid is enough.
    let places = (-5..=5).flat_map(|x| (-5..=5).map(move |y| (90 * x, 25 * y)));
    for (x, y) in places {
        let pointer = browser.action_chain_with_delay(None, Some(Duration::ZERO));
        let pointer = pointer.move_to_element_with_offset(&plot, x, y);
        pointer.click().perform().await?;
        if picked().await? != last {
            break;
        }
    }
    ensure!(picked().await? != last, "no click on the plot picked a format");
    browser.until(&agrees).await?;
    let axis = browser.find(By::Css("[aria-label='Range of sampling']")).await?;
    axis.scroll_into_view().await?;
    let pointer = browser.action_chain_with_delay(None, Some(Duration::ZERO));
    let pointer = pointer.drag_and_drop_element_by_offset(&axis, 0, -110).release();
    pointer.perform().await?;
    browser.until(SPARSEST).await?;
    axis.click().await?;
    browser.until(&format!("!{SPARSEST}")).await?;
    click(By::XPath("//button[text()='Next']")).await?;
    browser.shows("Image 2 of").await?;
    for (tab, text) in [
        ("Progress", "Tasks of each worker over time"),
        ("Search", "All, best first"),
        ("Tasks", "Attempted tasks"),
        ("Log", "All lines"),
        ("New build", "What it would do"),
        ("Workers", "Pools"),
    ] {
        click(By::LinkText(tab)).await?;
        browser.shows(text).await?;
    }
    Ok(())
}

/// Budgets set with the keyboard give the same formats as on the command line.
async fn explore(browser: &Browser, group: &Group<'_>) -> anyhow::Result<()> {
    browser.shows("formats within the budgets").await?;
    let mut dice = Dice::new(7);
    for _ in 0..BUDGETS {
        for (limit, end, page, towards) in [
            ("time", Key::End, Key::PageDown, Key::Left),
            ("bytes", Key::End, Key::PageDown, Key::Left),
            ("accuracy", Key::Home, Key::PageUp, Key::Right),
        ] {
            let slider = browser.find(By::Id(limit)).await?;
            slider.send_keys(end + "").await?;
            for _ in 0..dice.below(40) / 8 {
                slider.send_keys(page.clone() + "").await?;
            }
            slider.send_keys(towards + "").await?;
        }
        browser.settled().await?;
        let state = browser.run(
            "const asked = new URLSearchParams(location.hash.split('?')[1]);
             return { limits: Object.fromEntries(asked), formats: [...document.querySelectorAll('tbody button')].map(one => one.textContent) }",
        );
        let state = state.await?;
        let mut question = vec!["explore".to_string(), "--json".into()];
        for (limit, flag, unit) in [
            ("time", "--time", "us"),
            ("bytes", "--space", "B"),
            ("accuracy", "--min-accuracy", ""),
        ] {
            if let Some(value) = state["limits"][limit].as_str() {
                question.extend([flag.to_string(), format!("{value}{unit}")]);
            }
        }
        let question: Vec<&str> = question.iter().map(String::as_str).collect();
        let printed = group.ask(&question);
        let expected: Vec<Value> = match printed.code {
            Some(0) => serde_json::from_str(&printed.stdout)?,
            _ => Vec::new(),
        };
        let expected: Vec<&Value> = expected.iter().map(|found| &found["format"]).collect();
        ensure!(
            json!(expected) == state["formats"],
            "{question:?}: {expected:?}, the page has {state}"
        );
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
    browser.reach("Range of sampling").await?;
    browser.press(Key::Up + "").await?;
    browser.until(SPARSEST).await?;
    browser.press(Key::Escape + "").await?;
    browser.until(&format!("!{SPARSEST}")).await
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

/// Selects the whole spec and types a new one over it.
async fn write(browser: &Browser, sandbox: &Sandbox, spec: &Spec) -> anyhow::Result<()> {
    let path = sandbox.path("typed.toml");
    spec.write(&path);
    browser.reach("Spec").await?;
    browser.press(Key::Control + "a").await?;
    browser.press(std::fs::read_to_string(path)?).await
}

/// Forwards connections to the page and removes [`BELOW`] from the request paths. Returns its own address.
fn proxy(page: &str) -> anyhow::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let own = listener.local_addr()?.to_string();
    let page = page.to_string();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&page) else {
                return;
            };
            let (Ok(from), Ok(to)) = (server.try_clone(), client.try_clone()) else {
                return;
            };
            std::thread::spawn(move || forward(client, server, true));
            std::thread::spawn(move || forward(from, to, false));
        }
    });
    Ok(own)
}

fn forward(mut from: TcpStream, mut to: TcpStream, strips: bool) {
    let mut buffer = [0; 1 << 16];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        let bytes = &buffer[..count];
        let sent = match str::from_utf8(bytes) {
            Ok(text) if strips => to.write_all(text.replace(BELOW, "/").as_bytes()),
            _ => to.write_all(bytes),
        };
        if sent.is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Write);
}

#[test]
fn every_file_of_the_page_is_listed() {
    let folder = root().join("coordinator/web");
    let listed = std::fs::read_to_string(root().join("coordinator/src/cli/web/page.rs")).expect("the list");
    let files = std::fs::read_dir(&folder)
        .expect("the page")
        .filter_map(|file| Some(file.ok()?.path()));
    for file in files.filter(|file| Path::is_file(file)) {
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
