//! Checks that the tools for a package are installed.

use crate::{onnx_runtime, python};
use anyhow::Context;

/// What `imgcalc deploy` is about to need. It asks before it spends hours on a training.
#[derive(Debug, clap::Args)]
pub struct Needs {
    /// `export`, `run` or `quantise`.
    work: String,
}

pub fn check(needs: &Needs) -> anyhow::Result<()> {
    if needs.work == "export" {
        return python::need(&["torch", "onnx", "safetensors"]).context("this net needs PyTorch's exporter");
    }
    if needs.work == "run" {
        return onnx_runtime::on_cpu().map(drop);
    }
    let tools = python::need(&["onnx", "onnxruntime"]).and_then(|()| onnx_runtime::on_cpu());
    tools
        .map(drop)
        .context("--precision int8 needs ONNX Runtime's quantiser")
}
