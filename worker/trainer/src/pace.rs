//! Measures how fast this machine trains a net. `imgcalc find` starts this program to do so.

use crate::stages::definition;
use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_shared::training::{InputShape, Net, Precision};
use std::time::Duration;

const BATCH: u32 = 32;

/// Arguments that `imgcalc find` passes on.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The net, as JSON.
    net: String,
    /// The base that has the net, if that is a script.
    #[arg(long)]
    base: Option<String>,
    #[arg(long)]
    height: u16,
    #[arg(long)]
    width: u16,
    #[arg(long)]
    threads: u16,
    #[arg(long, default_value_t = 3)]
    channels: u16,
    #[arg(long, default_value_t = 10)]
    classes: u16,
}

/// The seconds that a training takes per image.
pub fn measure(args: &Args) -> anyhow::Result<f64> {
    let net: Net = serde_json::from_str(&args.net).context("the net")?;
    // Images for detection may be large.
    let batch = if net.detector().is_some() { 4 } else { BATCH };
    let net = match &args.base {
        Some(base) => definition::of(&Base::open(base)?, &net)?,
        None => (&net).into(),
    };
    imgcalc_engine::set_threads(args.threads.into());
    let shape = InputShape {
        channels: args.channels,
        height: args.height,
        width: args.width,
    };
    let times = imgcalc_engine::step_times(
        &net,
        shape,
        args.classes,
        Precision::F32,
        batch,
        (1, 5),
        (Duration::from_secs(2), None),
    )?;
    Ok(times.iter().min().context("no step was timed")?.as_secs_f64() / f64::from(batch))
}
