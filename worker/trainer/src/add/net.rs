//! Tries out a TorchScript file, or a model from the Hub, and adds it to a base under a name.

use super::sides::{self, Found};
use anyhow::Context;
use imgcalc_data::{Base, hub, local_files, nets};
use imgcalc_engine::{Definition, ScriptCheck};
use imgcalc_program::{note, printable_path};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::{SCRIPT_BYTES_MAX, ScriptFacts};
use imgcalc_worker::python;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments that `imgcalc nets add` passes on; its help explains them.
#[derive(Debug, clap::Args)]
pub struct Args {
    file: PathBuf,
    #[arg(long)]
    base: String,
    #[arg(long)]
    name: String,
    #[arg(long)]
    channels: Option<u16>,
    #[arg(long)]
    side_max: u16,
    #[arg(long)]
    seconds_max: u64,
    /// Replaces the script's own, as JSON.
    #[arg(long)]
    normalisation: Option<String>,
}

pub fn add(args: &Args) -> anyhow::Result<ScriptFacts> {
    let base = Base::open(&args.base)?;
    base.check_conditions()?;
    nets::check_name(&args.name)?;
    let file = &args.file;
    let context = || format!("cannot add {}", printable_path(file));
    let is_file = file.exists() || file.extension().is_some_and(|end| end == "pt" || end == "pth");
    let is_model = file.is_dir() || !is_file && file.to_str().is_some_and(hub::is_model);
    let bytes = if is_model {
        note!("loading and converting {}", printable_path(file));
        python::convert(file, args.side_max).with_context(context)?
    } else {
        local_files::read(file, SCRIPT_BYTES_MAX)?
    };
    let facts = check(args, &bytes).with_context(context)?;
    if is_model
        && let Err(why) = python::export(&bytes, None, sides::square(facts.channels, facts.smallest()))
    {
        note!("warning: this net can be trained, but `imgcalc deploy` would fail here: {why:#}");
    }
    nets::publish_script(&base, &args.name, &facts, bytes)?;
    Ok(facts)
}

fn check(args: &Args, bytes: &[u8]) -> anyhow::Result<ScriptFacts> {
    let mut script = ScriptCheck::open(&Definition::of_script(bytes))?;
    let Found {
        channels,
        classes,
        sides,
        tried,
    } = sides::find(
        &script,
        args.channels,
        args.side_max,
        Duration::from_secs(args.seconds_max),
    )?;
    if tried < args.side_max {
        let _ = writeln!(
            std::io::stderr(),
            "warning: time ran out after trying sides of up to {tried} pixels; larger images will be refused unless \
             you add the net again with a larger --seconds-max"
        );
    }
    let facts = ScriptFacts {
        digest: Digest::of(bytes),
        bytes: bytes.len() as u64,
        parameters: script.parameters(),
        channels,
        classes,
        sides,
        pretrained: args
            .normalisation
            .as_deref()
            .map(serde_json::from_str)
            .transpose()?
            .or(script.pretrained()?),
        class_names: script.class_names(),
        adapts: script.adapts(),
        learning_rate: script.learning_rate(),
    };
    // A net that can be evaluated may still be impossible to train.
    script.trains(sides::square(channels, facts.smallest()))?;
    Ok(facts)
}
