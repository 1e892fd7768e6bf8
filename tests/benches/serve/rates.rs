//! The peak rate of each server, and what it delivers beyond that.

use crate::BEST;
use crate::load::Requests;
use crate::open_loop;
use crate::server::Server;
use imgcalc_bench::{Bench, Figures, Table};
use std::time::Duration;

/// Lowest and highest rates to try, in requests per second.
const RATES: [f64; 2] = [50.0, 50_000.0];
/// Number of rates to try. The result is accurate to 5 %.
const STEPS: usize = 7;
/// Share of the answers that must arrive in time.
const TIMELY_MIN: f64 = 0.99;
/// The length of each try. Overload lasts twice as long.
const SPAN: Duration = Duration::from_secs(1);
const OVERLOAD: [&str; 8] = [
    "offered",
    "timely",
    "late",
    "refused",
    "unsent",
    "timely ÷ peak",
    "generator: busy, %",
    "generator: p99 lag, ms",
];

/// 0 if the server misses the limit at every rate.
fn peak(requests: &Requests, limit: Duration) -> anyhow::Result<f64> {
    let [mut low, mut high] = RATES;
    for _ in 0..STEPS {
        let rate = (low * high).sqrt();
        let is_met = || {
            open_loop::run(requests, rate, SPAN, limit)
                .map(|tally| tally.timely >= TIMELY_MIN * tally.offered())
        };
        // Other work on the machine may spoil one attempt.
        if is_met()? || is_met()? {
            low = rate;
        } else {
            high = rate;
        }
    }
    Ok(if low > RATES[0] { low } else { 0.0 })
}

/// Finds each server's peak, and then offers it these multiples of that.
pub fn compare(
    bench: &Bench,
    servers: &[Server],
    limit: Duration,
    title: &str,
    multiples: &[f64],
) -> anyhow::Result<Vec<Table>> {
    let mut figures = Figures::default();
    let row = |server: &Server, multiple: f64| format!("{}, {multiple}×", server.name);
    for _ in 0..bench.quick_or(1, 3) {
        let mut best: f64 = 0.0;
        for server in servers {
            let peak = server.undisturbed(servers, || peak(&server.requests, limit))?;
            bench.progress(&format!("{}: {peak:.0} requests per second", server.name));
            figures.push(&server.name, peak * server.images as f64);
            if !server.is_ours {
                best = best.max(peak);
            }
            for &multiple in multiples.iter().filter(|_| peak > 0.0) {
                let tally = server.undisturbed(servers, || {
                    open_loop::run(&server.requests, multiple * peak, 2 * SPAN, limit)
                })?;
                let cells = [
                    tally.offered(),
                    tally.timely,
                    tally.late,
                    tally.refused,
                    tally.unsent,
                    tally.timely / peak,
                    100.0 * tally.busy,
                    tally.lag_ms,
                ];
                for (column, cell) in OVERLOAD.into_iter().zip(cells) {
                    figures.push(&(row(server, multiple) + column), cell);
                }
            }
        }
        figures.push(BEST, best);
    }
    let title = format!(
        "Peak: the highest rate at which 99 % of the answers arrive within {} ms, {title}",
        limit.as_millis()
    );
    let mut peaks = Table::new(title, ["images per second", "÷ best peer"]);
    for Server { name, .. } in servers {
        peaks.figures(name, &[figures.median(name), figures.ratio(name, BEST)]);
    }
    if multiples.is_empty() {
        return Ok(vec![peaks]);
    }
    let mut overload = Table::new(
        "Requests per second at multiples of each server's peak, on 256 connections",
        OVERLOAD,
    );
    for name in servers
        .iter()
        .filter(|server| figures.median(&server.name) > 0.0)
        .flat_map(|server| multiples.iter().map(|&multiple| row(server, multiple)))
    {
        overload.figures(
            &name,
            &OVERLOAD.map(|column| figures.median(&format!("{name}{column}"))),
        );
    }
    let health = Requests::page(servers[0].requests.to, "/v2/health/live");
    let rate = 4.0 * figures.median(&servers[0].name).max(RATES[0]);
    let tally = servers[0].undisturbed(servers, || open_loop::run(&health, rate, 2 * SPAN, limit))?;
    overload.figures(
        "the generator against a health check",
        &[
            tally.offered(),
            tally.timely,
            tally.late,
            tally.refused,
            tally.unsent,
        ],
    );
    Ok(vec![peaks, overload])
}
