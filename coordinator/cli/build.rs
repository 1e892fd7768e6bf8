//! Lets the program find the libavif that `make setup` installs, without LD_LIBRARY_PATH.

fn main() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.deps/avif");
    println!("cargo:rustc-link-arg=-Wl,-rpath,{folder}");
    println!("cargo:rerun-if-changed=build.rs");
}
