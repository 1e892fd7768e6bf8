//! Lets the program find the ONNX Runtime and the libavif that `make setup` installs, without LD_LIBRARY_PATH.

fn main() {
    let deps = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.deps");
    println!("cargo:rustc-link-arg=-Wl,-rpath,{deps}/onnxruntime:{deps}/avif");
    println!("cargo:rerun-if-changed=build.rs");
}
