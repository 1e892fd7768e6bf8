//! `make bench-web`: how fast the page of `imgcalc web` is in a real browser, compared with Optuna Dashboard and
//! MLflow. Results come from simulated workers, and the coordinator is real.
//!
//! There are two builds: one that trains every format of the published design space, and a search of more than 100,000 tasks.
//!
//! - `leader`: CPU time that an open page costs the leader while the search is running.
//! - `first`: from opening a link with an empty cache until the first plot or table shows 6,048 formats or trials. MLflow
//!   shows only the newest 100. Optuna's trials have no learning curves, because plotting them would take another minute.

#[path = "../ledger/fleet.rs"]
#[expect(dead_code, reason = "only `make bench-ledger` uses all of it")]
mod fleet;
#[path = "../ledger/simulated.rs"]
mod simulated;

use anyhow::Context;
use fleet::Fleet;
use imgcalc_bench::{Bench, Peer, Section, Table, median, short};
use imgcalc_planning::spec::Spec;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::SubmitRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_shared::dataset::Splits;
use imgcalc_tests::browser::Browser;
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, Running};
use imgcalc_tests::sandbox::Sandbox;
use serde_json::json;
use std::time::{Duration, Instant};
use thirtyfour::Cookie;
use tokio::runtime::Runtime;

/// Number of formats in the published design space.
const FORMATS: u32 = 6048;
/// Side length of the images in pixels. Every format can store images of this size.
const SIDE: u32 = 1024;
const WORKERS: usize = 32;
/// Number of search tasks that are completed before anything is measured.
const TASKS: usize = 100_000;
const TASKS_QUICK: usize = 5_000;
/// Duration of an epoch while the leader's cost is being measured, so that the search keeps running.
const SLOW: Duration = Duration::from_secs(2);
/// The gateway reads a running build again after this many milliseconds for each of its tasks.
const PAUSE_PER_TASK_MS: u64 = 3;

const FORMATS_SPEC: &str = "name = \"formats\"\nbase = \"b\"\ndataset = \"d\"\n\
    [training]\nstrategy = \"scratch\"\nepochs = 10\n\
    [buckets]\ncount = 40\nsampled = 40\nformats_per_bucket = 152\nchoice = \"uniform\"\n";

fn main() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    let sections: [Section<Page<'_>>; 2] = [
        ("leader", |bench, page| page.runtime.block_on(leader(bench, page))),
        ("first", |bench, page| page.runtime.block_on(first(bench, page))),
    ];
    imgcalc_bench::run(file!(), &sections, |bench| Page::new(&sandbox, bench))
}

/// A coordinator with the builds, and the page that shows them.
struct Page<'a> {
    runtime: Runtime,
    fleet: Fleet,
    link: String,
    coordinator: i32,
    group: Group<'a>,
    _gateway: Running,
}

impl<'a> Page<'a> {
    fn new(sandbox: &'a Sandbox, bench: &mut Bench) -> anyhow::Result<Page<'a>> {
        let runtime = Runtime::new()?;
        let mut group = Group::new(sandbox, 1, &[]);
        group.start();
        let coordinator = sandbox.processes().first().context("no coordinator")?.pid;
        let address = group.address(1);
        let base = sandbox.path("base");
        let entered = runtime.enter();
        let fleet = Fleet::start(
            std::slice::from_ref(&address),
            WORKERS,
            simulated::weights(&base)?,
        )?;
        drop(entered);
        let splits = Splits {
            train: 10_000,
            validation: 1_000,
            test: 0,
        };
        let submit = |spec: &str| {
            let spec = Spec::parse(spec).context("the spec of the benchmark")?;
            let build = spec.resolve(&simulated::surroundings(&base, SIDE, 10, splits))?;
            let request = SubmitRequest {
                build_json: to_wire(&build),
                priority: 0,
            };
            runtime.block_on(async {
                let client = LeaderClient::new(std::slice::from_ref(&address), None)?;
                anyhow::Ok(client.call(BuildsClient::submit, request).await?)
            })
        };
        bench.progress("simulated workers are training every format");
        submit(FORMATS_SPEC)?;
        while runs(&group) {
            fleet.done()?;
            std::thread::sleep(Duration::from_secs(1));
        }
        let tasks = fleet.done()? + bench.quick_or(TASKS_QUICK, TASKS);
        bench.progress("simulated workers are running the search");
        // Half of the trials continue at each rung, so a trial has almost two tasks on average.
        submit(&simulated::search("search", 8, 2, 60_000))?;
        while fleet.done()? < tasks {
            std::thread::sleep(Duration::from_millis(100));
        }
        fleet.epoch_takes(SLOW);
        let gateway =
            programs::start(&mut sandbox.command(&["web", "--listen", "127.0.0.1:0", "--to", &address]));
        within(PATIENCE, || gateway.stdout().ends_with('\n'));
        Ok(Page {
            runtime,
            fleet,
            link: gateway.stdout().trim().to_string(),
            coordinator,
            group,
            _gateway: gateway,
        })
    }

    /// Lets the search finish, so that nothing else changes on the page.
    async fn end_search(&self, bench: &Bench) -> anyhow::Result<()> {
        self.fleet.epoch_takes(Duration::ZERO);
        while !bench.quick && runs(&self.group) {
            self.fleet.done()?;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Ok(())
    }

    /// The address of a view of a build, for example `formats/tasks`.
    fn url(&self, view: &str) -> String {
        let (page, _) = self.link.split_once('#').unwrap_or_default();
        format!("{page}#/build/{view}")
    }

    /// Gives a browser the cookie that it would get from the link, without loading the page.
    async fn sign_in(&self, browser: &Browser) -> anyhow::Result<()> {
        let (page, token) = self.link.split_once("#token=").context("no valid link")?;
        let port = page.trim_end_matches('/').rsplit(':').next().unwrap_or_default();
        browser.goto(&format!("{page}icon.svg")).await?;
        let cookie = Cookie::new(format!("imgcalc-{port}"), token);
        Ok(browser.add_cookie(cookie).await?)
    }
}

/// Whether a build is running.
fn runs(group: &Group) -> bool {
    let builds = group.ask(&["ls", "--json"]).json();
    let mut builds = builds.as_array().into_iter().flatten();
    builds.any(|build| build["phase"] == "running")
}

/// A page to open: its address, and a JavaScript expression that is true once the page shows its content.
struct Opened {
    name: &'static str,
    url: String,
    shown: String,
}

async fn first(bench: &Bench, page: &Page<'_>) -> anyhow::Result<Vec<Table>> {
    page.end_search(bench).await?;
    let mut peers = Peer::start("tests/benches/web/dashboards.py", &["dashboards"])?;
    let mut pages = vec![Opened {
        name: "imgcalc web",
        url: page.url("formats"),
        shown: "document.querySelector('.plot .drawing svg')".into(),
    }];
    for (name, peer) in [("Optuna Dashboard", "optuna"), ("MLflow", "mlflow")] {
        bench.progress(&format!("giving {name} {FORMATS} trials"));
        let folder = bench.folder.join(peer);
        std::fs::create_dir_all(&folder)?;
        let mut request = json!({"do": peer, "folder": folder, "trials": FORMATS});
        if peer == "optuna" {
            request["curves"] = json!(false);
        }
        let opened = peers.ask(&request)?;
        let text = |field: &str| opened[field].as_str().unwrap_or_default().to_string();
        pages.push(Opened {
            name,
            url: text("url"),
            shown: text("shown"),
        });
    }
    let title = format!("Time to the first plot or table of {FORMATS} formats or trials, medians");
    let mut table = Table::new(title, ["s", "KB of the page's files", "KB of data", "requests"]);
    let mut drawn = Table::new(
        "First visit in a new browser: from the arrival of the data until the whole view is painted, ms",
        ["median", "budget"],
    );
    for (at, opened) in pages.iter().enumerate() {
        let mut figures = [const { Vec::new() }; 5];
        for _ in 0..bench.quick_or(1, 5) {
            let browser = Browser::start(page.group.sandbox).await?;
            page.sign_in(&browser).await?;
            // A browser is busy for a while after it has started.
            tokio::time::sleep(Duration::from_secs(3)).await;
            let found = open(&browser, opened).await?;
            for (all, figure) in figures.iter_mut().zip(found) {
                all.push(figure);
            }
        }
        let [visit @ .., drawn_ms] = figures.map(|all| median(&all));
        table.row(opened.name, visit.map(short));
        if at == 0 {
            drawn.row("6,048 formats", [drawn_ms, 100.0].map(short));
        }
    }
    Ok(vec![table, drawn])
}

/// Opens a page, and returns the seconds until it shows its content, the kilobytes of its files and of its data, the number
/// of requests, and, for our page, the milliseconds from the arrival of the formats until they are drawn.
async fn open(browser: &Browser, opened: &Opened) -> anyhow::Result<[f64; 5]> {
    // Checks every frame, starting with the first. A timeout set in a frame fires after it is painted.
    let watch = format!(
        "const look = () => {{
           let isShown = false;
           try {{ isShown = !!({}); }} catch {{}}
           if (!isShown) requestAnimationFrame(look);
           else setTimeout(() => {{ window.shownAt = performance.now(); }});
         }};
         requestAnimationFrame(look);",
        opened.shown
    );
    let cdp = browser.cdp();
    cdp.send_raw(
        "Page.addScriptToEvaluateOnNewDocument",
        json!({ "source": watch }),
    )
    .await?;
    browser.goto(&opened.url).await?;
    browser.until("window.shownAt").await?;
    let found = browser
        .run(
            "const files = [...performance.getEntriesByType('navigation'), ...performance.getEntriesByType('resource')];
             const isData = file => ['fetch', 'xmlhttprequest'].includes(file.initiatorType);
             const kilobytes = some => some.reduce((sum, file) => sum + file.transferSize, 0) / 1000;
             const arrived = files.find(file => file.name.includes('/ranked'))?.responseEnd ?? shownAt;
             return [shownAt / 1000, kilobytes(files.filter(file => !isData(file))), kilobytes(files.filter(isData)), files.length, shownAt - arrived]",
        )
        .await?;
    Ok([0, 1, 2, 3, 4].map(|at| found[at].as_f64().unwrap_or(f64::NAN)))
}

/// Measures the leader while the search continues slowly, first without an open page and then with one.
async fn leader(bench: &Bench, page: &Page<'_>) -> anyhow::Result<Vec<Table>> {
    // Waits until the workers no longer finish at the same moments.
    tokio::time::sleep(10 * SLOW).await;
    let browser = Browser::start(page.group.sandbox).await?;
    page.sign_in(&browser).await?;
    let share = async |span: Duration, url: &str| -> anyhow::Result<f64> {
        let (start, before) = (Instant::now(), cpu(page.coordinator)?);
        browser.goto(url).await?;
        tokio::time::sleep(span).await;
        Ok(100.0 * (cpu(page.coordinator)? - before) / start.elapsed().as_secs_f64())
    };
    let without = share(Duration::from_secs(bench.quick_or(10, 60)), "about:blank").await?;
    // From the first read of the whole build until just before the second. A shorter span could miss the reads.
    let tasks = bench.quick_or(TASKS_QUICK, TASKS) as u64;
    let period = Duration::from_millis(PAUSE_PER_TASK_MS * tasks);
    let with = share(period, &page.url("search/progress")).await?;
    browser.until("document.querySelector('tbody')").await?;
    anyhow::ensure!(runs(&page.group), "the search ended before the measurement did");
    let mut table = Table::new("CPU time of the leader, as a share of one core", ["%"]);
    table.row("no page is open", [short(without)]);
    table.row(
        "a page shows the progress of a search with 100,000 tasks",
        [short(with)],
    );
    Ok(vec![table])
}

/// CPU seconds that a process has used so far.
fn cpu(process: i32) -> anyhow::Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The name in parentheses may contain spaces; user and system time are fields 14 and 15.
    let fields = stat.rsplit_once(')').context("no name in /proc/…/stat")?.1;
    let ticks = fields.split_whitespace().skip(11).take(2);
    let ticks: Vec<f64> = ticks.map(str::parse).collect::<Result<_, _>>()?;
    Ok(ticks.iter().sum::<f64>() / rustix::param::clock_ticks_per_second() as f64)
}
