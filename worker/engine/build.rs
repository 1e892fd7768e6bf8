//! Compiles the C++ functions that tch does not offer, and finds libtorch for this package's tests and for its dependents.

use std::path::{Path, PathBuf};

fn main() {
    println!("cargo:rerun-if-env-changed=LIBTORCH");
    let sources = [
        "src/device.cpp",
        "src/net/operators.cpp",
        "src/optimizer/fused.cpp",
        "src/stream.cpp",
        "src/team.cpp",
    ];
    for source in sources.into_iter().chain(["src/native.h"]) {
        println!("cargo:rerun-if-changed={source}");
    }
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
    // The real folder, not the one with links to its files: libtorch looks for other libraries next to itself.
    println!("cargo:rustc-link-arg=-Wl,-rpath,{}", folder.display());
    println!("cargo::metadata=libtorch={}", folder.display());
    // Clippy links nothing.
    if cfg!(clippy) {
        return;
    }
    cc::Build::new()
        .cpp(true)
        .std("c++17")
        .include(".")
        // Marks these headers as system headers, so that the compiler does not warn about code that is not ours.
        .flag("-isystem")
        .flag(libtorch.join("include"))
        .flag("-isystem")
        .flag(libtorch.join("include/torch/csrc/api/include"))
        .flag("-isystem")
        .flag(empty_gloo_headers())
        .file(joined(&sources))
        .compile("imgcalc_native");
}

/// One file that includes all sources, so that libtorch's headers are parsed only once.
fn joined(sources: &[&str]) -> PathBuf {
    let path = out().join("native.cpp");
    let lines = sources.iter().map(|source| format!("#include \"{source}\"\n"));
    std::fs::write(&path, lines.collect::<String>()).expect("the output folder can be written");
    path
}

fn out() -> PathBuf {
    PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"))
}

/// Creates empty files for the headers that `team.cpp` replaces, and returns their folder.
fn empty_gloo_headers() -> PathBuf {
    let out = out();
    let headers = [
        "algorithm.h",
        "common/error.h",
        "context.h",
        "rendezvous/store.h",
        "transport/device.h",
    ];
    for header in headers {
        let path = out.join("headers/gloo").join(header);
        let folder = path.parent().expect("a header has a folder");
        std::fs::create_dir_all(folder)
            .and_then(|()| std::fs::write(&path, ""))
            .unwrap_or_else(|error| panic!("cannot write {}: {error}", path.display()));
    }
    out.join("headers")
}
