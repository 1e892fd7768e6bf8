//! Arguments that the program refuses, and its error messages.

use std::process::Command;

/// Runs the program, which must fail, and returns its error message.
fn refused(arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_imgcalc-host"));
    let output = command.args(arguments).output().unwrap();
    assert!(!output.status.success(), "{arguments:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn only_packages_are_served_and_only_to_this_machine() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let printed = refused(&[file]);
    assert!(
        printed.contains("Cargo.toml") && printed.contains("not an ONNX file"),
        "{printed}"
    );
    let printed = refused(&["--listen", "0.0.0.0:0", file]);
    assert!(
        printed.contains("0.0.0.0:0") && printed.contains("127.0.0.1"),
        "{printed}"
    );
    let printed = refused(&["--allow-origin", "https://example.org/", file]);
    assert!(printed.contains("https://example.org/"), "{printed}");
    let printed = refused(&["--device", "gpu", file]);
    assert!(printed.contains("cuda:N"), "{printed}");
    // The library that `make setup` installs cannot use GPUs.
    let printed = refused(&["--device", "cuda:1", file]);
    assert!(
        printed.contains("cuda:1") && printed.contains("onnxruntime-gpu"),
        "{printed}"
    );
    let printed = refused(&["--onnxruntime", "/nowhere/library.so", file]);
    assert!(
        printed.contains("/nowhere/library.so") && printed.contains("pip install"),
        "{printed}"
    );
}

#[test]
fn errors_can_be_logged_as_json() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_imgcalc-host"));
    let output = command
        .env("IMGCALC_LOG_FORMAT", "json")
        .arg("none.onnx")
        .output();
    let line: serde_json::Value = serde_json::from_slice(&output.unwrap().stderr).unwrap();
    assert_eq!(line["level"], "ERROR");
    assert!(line["message"].to_string().contains("none.onnx"), "{line}");
}
