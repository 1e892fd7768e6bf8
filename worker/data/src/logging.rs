//! Logs of all programs. They go to stderr: as text, or as one JSON object per line for log collectors.

use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::sync::LazyLock;
use tracing_subscriber::EnvFilter;

/// Environment variable that selects the format: `text` or `json`.
const FORMAT_VARIABLE: &str = "IMGCALC_LOG_FORMAT";

static FORMAT: LazyLock<String> = LazyLock::new(|| std::env::var(FORMAT_VARIABLE).unwrap_or_default());

fn is_json() -> bool {
    *FORMAT == "json"
}

/// Sets up logging for this process. `RUST_LOG` selects the events. Without it, text logs use `default_filter`, and JSON
/// logs contain everything from level `info` up.
pub fn init(default_filter: &str) {
    let default_filter = if is_json() { "info" } else { default_filter };
    let logs = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default_filter)))
        .with_writer(std::io::stderr)
        // A log line that cannot be written must not stop the program.
        .log_internal_errors(false);
    match is_json() {
        true => logs.json().flatten_event(true).with_span_list(false).init(),
        false => logs.with_ansi(std::io::stderr().is_terminal()).init(),
    }
    if !["", "text", "json"].contains(&FORMAT.as_str()) {
        tracing::warn!(
            "{FORMAT_VARIABLE} = {:?}: must be text or json; using text",
            *FORMAT
        );
    }
}

/// Prints a hint or progress. Unlike `eprintln!`, this does not panic if stderr is closed or full.
pub fn note(text: impl Display) {
    match is_json() {
        true => tracing::info!("{text}"),
        false => drop(writeln!(std::io::stderr(), "{text}")),
    }
}

/// Prints the error that ends the program, with its causes.
pub fn fatal(error: impl Display) {
    match is_json() {
        true => tracing::error!("{error:#}"),
        false => note(format_args!("error: {error:#}")),
    }
}
