//! Lets this package's programs and tests find libtorch, ONNX Runtime and libavif without LD_LIBRARY_PATH.

use std::path::{Path, PathBuf};

fn main() {
    println!("cargo:rerun-if-env-changed=LIBTORCH");
    let libtorch = PathBuf::from(std::env::var_os("LIBTORCH").unwrap_or_default());
    let lib = libtorch.join("lib/libtorch_cpu.so");
    println!("cargo:rerun-if-changed={}", lib.display());
    let Some(folder) = lib
        .canonicalize()
        .ok()
        .and_then(|file| file.parent().map(Path::to_path_buf))
    else {
        println!(
            "cargo::error=there is no libtorch at {}; run `make setup` first",
            libtorch.display()
        );
        std::process::exit(1);
    };
    // Use the real folder, not one that contains symlinks: libtorch looks for its other libraries next to its own file.
    println!("cargo:rustc-link-arg=-Wl,-rpath,{}", folder.display());
    let deps = concat!(env!("CARGO_MANIFEST_DIR"), "/../.deps");
    println!("cargo:rustc-link-arg=-Wl,-rpath,{deps}/onnxruntime:{deps}/avif");
}
