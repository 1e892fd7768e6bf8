//! Pretrained weights, under names that follow from their sources.

use crate::run::worker_program;
use imgcalc_data::{Base, nets};
use imgcalc_program::{note, printable};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::WeightsFacts;
use imgcalc_shared::training::Net;
use std::path::Path;
use std::process::Stdio;

/// An accurate net that is fast on a CPU.
pub(crate) const CHEAP: &str = "timm/mobilenetv4_conv_small.e2400_r224_in1k";

pub(crate) fn name_of(kind: &str, source: &str) -> String {
    format!("{kind}-{}", Digest::of(source.as_bytes()).short())
}

/// Under the name that [`name_of`] gives. `advice` follows the note of a download.
pub(crate) fn add_weights(
    base: &Base,
    net: &Net,
    source: &str,
    advice: &str,
    stderr: Stdio,
) -> anyhow::Result<WeightsFacts> {
    let name = name_of(net.name(), source);
    if let Ok(facts) = nets::weights_by_name(base, &name)
        && !Path::new(source).exists()
    {
        return Ok(facts);
    }
    note!("getting the weights {}; {advice}", printable(source));
    let options = [
        ("base", base.url().into()),
        ("name", name),
        ("net", serde_json::to_string(net)?),
    ];
    worker_program::ask_with(stderr, "add-weights", options, Path::new(source))
}
