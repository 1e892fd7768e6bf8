//! Measures how fast this machine trains a net. `imgcalc find` starts this program to do so.

use anyhow::Context;
use imgcalc_shared::training::{InputShape, Net, Precision};
use std::time::Duration;

const BATCH: u32 = 32;

/// Arguments that `imgcalc find` passes on.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The net, as JSON.
    net: String,
    #[arg(long)]
    height: u16,
    #[arg(long)]
    width: u16,
    #[arg(long)]
    threads: u16,
}

/// The seconds that a training takes per image.
pub fn measure(args: &Args) -> anyhow::Result<f64> {
    let net: Net = serde_json::from_str(&args.net).context("the net")?;
    imgcalc_engine::set_threads(args.threads.into());
    let shape = InputShape {
        channels: 3,
        height: args.height,
        width: args.width,
    };
    let times = imgcalc_engine::step_times(
        &net,
        shape,
        10,
        Precision::F32,
        BATCH,
        (1, 5),
        Duration::from_secs(2),
    )?;
    Ok(times.iter().min().context("no step was timed")?.as_secs_f64() / f64::from(BATCH))
}
