//! Runs `imgcalc` as a process.

use serde_json::Value;
use std::path::Path;
use std::process::{Command, Output};

/// The program without the caller's environment settings, which may point to a real group.
pub fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_imgcalc"));
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"IMGCALC_") {
            command.env_remove(name);
        }
    }
    command
}

/// Arguments for an import under the name `pets`. `options` are separated by spaces.
pub fn import_words<'w>(source: &'w Path, url: &'w str, options: &'w str) -> Vec<&'w str> {
    let mut words = vec!["data", "import", text(source), "--base", url, "--name", "pets"];
    words.extend(options.split_whitespace());
    words
}

/// Runs the program and waits for it.
pub fn tool(words: &[&str]) -> Output {
    program().args(words).output().unwrap()
}

/// Runs the program, which must succeed, and returns its stdout.
pub fn stdout(words: &[&str]) -> String {
    let output = tool(words);
    assert!(
        output.status.success(),
        "{words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Like [`stdout`], but with `--json`.
pub fn json(words: &[&str]) -> Value {
    serde_json::from_str(&stdout(&[words, &["--json"]].concat())).unwrap()
}

/// Runs the program, which must fail with status 1, and returns its stderr.
pub fn refused(words: &[&str]) -> String {
    let output = tool(words);
    assert_eq!(output.status.code(), Some(1), "{words:?}");
    String::from_utf8(output.stderr).unwrap()
}

pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
