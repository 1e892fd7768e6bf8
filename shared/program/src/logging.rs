//! Logs of all programs. They go to stderr: as text, or as one JSON object per line for log collectors.

use crate::{printable, printable_lines};
use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::sync::LazyLock;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::debug_fn;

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
        false => logs
            .fmt_fields(printable_fields())
            .with_ansi(std::io::stderr().is_terminal())
            .init(),
    }
    if !["", "text", "json"].contains(&FORMAT.as_str()) {
        tracing::warn!(
            "{FORMAT_VARIABLE} = {:?}: must be text or json; using text",
            *FORMAT
        );
    }
}

/// Writes the message and the `name=value` pairs of an event on one line, with control characters escaped.
fn printable_fields() -> impl for<'a> FormatFields<'a> + Send + Sync + 'static {
    let fields = debug_fn(|writer, field, value| {
        let value = printable(format!("{value:?}"));
        match field.name() {
            "message" => write!(writer, "{value}"),
            // Events from the `log` crate repeat their origin in these fields.
            name if name.starts_with("log.") => Ok(()),
            name => write!(writer, "{name}={value}"),
        }
    });
    fields.delimited(" ")
}

/// Prints a hint or progress. Unlike `eprintln!`, this does not panic if stderr is closed or full.
pub fn note(text: impl Display) {
    match is_json() {
        true => tracing::info!("{text}"),
        false => drop(writeln!(
            std::io::stderr(),
            "{}",
            printable_lines(&text.to_string())
        )),
    }
}

/// Prints the error that ends the program, with its causes.
pub fn fatal(error: impl Display) {
    match is_json() {
        true => tracing::error!("{error:#}"),
        false => note(format_args!("error: {error:#}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_line_without_control_characters() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logs = tracing_subscriber::fmt().fmt_fields(printable_fields());
        let logs = logs.with_ansi(false).with_writer(file.reopen().unwrap());
        let name = "a\x1b\nb";
        tracing::subscriber::with_default(
            logs.finish(),
            || tracing::warn!(shown = %name, quoted = name, "{name}"),
        );
        let line = std::fs::read_to_string(file.path()).unwrap();
        let expected = r#": a\u{1b}\nb shown=a\u{1b}\nb quoted="a\u{1b}\nb""#;
        assert!(line.trim_end().ends_with(expected), "{line}");
    }
}
