//! Finds out how a model is run, tries that, and adds the model to a base under a name.

mod boxes;
mod detector;
pub mod file;
mod kind;
mod pattern;
mod rules;
mod saved;
mod scale;

use crate::onnx_runtime;
use crate::stages::clocks::cpu_time;
use crate::stages::recorded::Times;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use imgcalc_data::{Base, nets};
use imgcalc_infer::model::{Element, ImageInput};
use imgcalc_program::{note, printable, printable_path};
use imgcalc_shared::dataset::CLASSES_MAX;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::{Filter, Frame, Padding, Resize};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Kind, Model, ModelFacts, Settings, Source, outputs_of};
use imgcalc_shared::training::Normalisation;
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The [`Source`], as JSON.
    file: PathBuf,
}

pub fn add(args: &Args) -> anyhow::Result<ModelFacts> {
    let source: Source = serde_json::from_slice(&std::fs::read(&args.file)?)?;
    let base = Base::open(&source.base)?;
    base.check_conditions()?;
    let (facts, bytes) = examine(&base, &source).map_err(|why| {
        anyhow!(
            "cannot use the model {}: {}",
            printable_path(&source.place),
            printable(format!("{why:#}").trim())
        )
    })?;
    nets::publish_model(&base, &source.name, &facts, bytes)?;
    Ok(facts)
}

fn examine(base: &Base, source: &Source) -> anyhow::Result<(ModelFacts, Bytes)> {
    let runtime = onnx_runtime::load(false, 1)?;
    let (bytes, origin) = file::load(base, source)?;
    let mut session = runtime.open_model(&bytes)?;
    let given = &source.settings;
    let stated = file::stated(&session, given.size)?;
    stated.check(given)?;
    let settings = given.clone().or(stated.settings.clone());
    if let Some((own, wanted)) = session.input.size.zip(settings.padded.or(settings.size)) {
        ensure!(
            own == wanted,
            "it takes {}×{} pixels, not {}×{}; set --size to that",
            own.height,
            own.width,
            wanted.height,
            wanted.width
        );
    }
    let digest = Digest::of(&bytes);
    // Its outputs show its kind, on which the usual preprocessing depends.
    let (trial, _) = completed(&settings, &session.input, digest, Kind::Classifier)?;
    let picture = pattern::picture(&trial)?;
    let advice = given
        .size
        .map_or("; if it needs another size, set --size HEIGHTxWIDTH", |_| "");
    let arrays = pattern::outputs(&mut session, &trial, &picture).map_err(|why| {
        let Size { height, width } = picture.size;
        let why = why.to_string().replace('\n', " ");
        anyhow!(
            "it takes {}, and fails on a test picture of {height}×{width}{advice}: {why}",
            session.input.described
        )
    })?;
    let evidence = rules::Evidence {
        size: picture.size,
        batch: session.fixed_batch().unwrap_or(1),
        file: &bytes,
        is_rtdetr: stated.is_rtdetr,
        others: session.other_outputs(&arrays),
    };
    let reading = kind::of(&arrays, &settings, &evidence)?;
    let (mut model, mut assumed) = completed(&settings, &session.input, digest, reading.kind)?;
    assumed.extend(reading.is_guess.then(|| format!("--kind {}", model.kind.name())));
    let named = |name: &String| arrays.iter().find(|array| array.name == *name);
    let read: Vec<_> = reading.outputs.iter().filter_map(named).collect();
    let (rules, width) = rules::of(model.kind, &read, &settings, &evidence, &mut assumed)?;
    model.rules = rules;
    model.outputs = reading.outputs;
    model.check().map_err(anyhow::Error::msg)?;
    let mut unread = session.output_names();
    unread.retain(|name| !model.outputs.contains(name));
    if model.answer() == Answer::Neighbour && matches!(read[0].shape[..], [_, 2..=usize::MAX, _]) {
        unread.push(format!("{} after its first row", read[0].name));
    }
    if let Some(expected) = &stated.expected {
        if given.resize.is_none()
            && given.size.is_none()
            && given.pad.is_none()
            && given.pads_at_end.is_none()
        {
            let (own, _) = completed(&stated.settings, &session.input, digest, model.kind)?;
            if let Some(difference) = pattern::difference(&own, expected)? {
                bail!(
                    "its library prepares images in a way that is not known here; the nearest, {own}, {difference}. Choose one with --resize"
                );
            }
        } else if let Some(difference) = pattern::difference(&model, expected)? {
            note!("warning: against the model's own library, the preprocessing that you chose {difference}");
        }
    }
    let classes = detector::class_count(model.kind, &rules, &read);
    let mut names = match model.answer() {
        Answer::Objects => detector::names(
            model.kind,
            classes,
            &boxes::naming_background(&settings, &rules, classes),
        )?,
        Answer::Neighbour | Answer::Numbers => Vec::new(),
        Answer::Class | Answer::Labels | Answer::Regions | Answer::Text => names_in_order(&settings)?,
    };
    let is_corrected = stated.has_rewritten_prompts
        || stated.is_read_here
        || model.kind.detects() && settings.names_by_id.is_some();
    // An alphabet usually leaves the blank out, and a yes-or-no model may name both answers.
    match rules.blank {
        Some(blank) if names.len() + 1 == width => names.insert(blank.into(), String::new()),
        _ if width == 1 && names.len() == 2 => drop(names.remove(0)),
        _ => {}
    }
    let picture = pattern::picture(&model)?;
    let start = cpu_time();
    match session.predict(&model, &[&picture]) {
        // The test picture has black pixels, whose logarithm is infinite. Other images may still get answers.
        Ok(_) | Err(imgcalc_infer::Error::Infinite(_)) => {}
        Err(why) => return Err(why.into()),
    }
    let measured = (cpu_time() - start).as_secs_f64();
    let measured = Times::recorded()?.map_or(measured, Times::model_seconds);
    // The time decides which students compete, so the same command must find the same one.
    let known = nets::model_by_name(base, &source.name).ok();
    let known = known.filter(|known| (known.model.digest, known.model.size) == (digest, model.size));
    let seconds = known.map_or(measured, |known| known.seconds);
    model.detected = detected(&given.detect, &model, &names, classes.unwrap_or(0))?;
    if given.names.is_some() && model.answer() == Answer::Neighbour {
        note!("warning: an embedder has no classes; --prompts makes a classifier of a CLIP or SigLIP model");
    }
    ensure!(
        names.len() <= CLASSES_MAX && (names.is_empty() || [0, names.len()].contains(&width)),
        "it has {width} outputs, but {} names for them, from {:?} to {:?}{}",
        names.len(),
        format!("{:.60}", names[0]),
        format!("{:.60}", names[names.len() - 1]),
        rules.blank.map_or(
            "; give one name for each output, and nothing else",
            |_| "; only the blank may be left out, and a space needs a JSON list"
        )
    );
    Ok((
        ModelFacts {
            model,
            names,
            width: width as u32,
            assumed,
            origin,
            seconds,
            unread,
            is_corrected,
        },
        bytes,
    ))
}

/// Only a detector's classes may be numbered with gaps.
fn names_in_order(settings: &Settings) -> anyhow::Result<Vec<String>> {
    let gap = settings.names_by_id.iter().flatten().position(String::is_empty);
    if let Some(gap) = gap.filter(|_| settings.names.is_none()) {
        bail!(
            "--model-classes: output {gap} has no name; number the names from 0 without gaps, in the order of the model's outputs"
        );
    }
    Ok(settings.names.clone().unwrap_or_default())
}

/// The outputs that `--detect` names.
fn detected(wanted: &[String], model: &Model, names: &[String], width: usize) -> anyhow::Result<Vec<u16>> {
    ensure!(
        wanted.is_empty() || model.kind.detects() && !model.needs_boxes(),
        "--detect is only for detectors, and not for --loss map"
    );
    let output = |class: &String| {
        let named = outputs_of(names, std::slice::from_ref(class))
            .ok()
            .map(|own| own[0]);
        let number = class.trim_start_matches('#').parse().ok();
        let count = width.max(names.len());
        named
            .or(number.filter(|&own: &u16| count == 0 || usize::from(own) < count))
            .with_context(|| match names.first() {
                Some(first) => format!("--detect: {class:?} is not one of its classes, such as {first:?}"),
                None => format!(
                    "--detect: {class:?} is not the number of a class, and --model-classes has not named them"
                ),
            })
    };
    let outputs: anyhow::Result<BTreeSet<u16>> = wanted.iter().map(output).collect();
    Ok(outputs?.into_iter().collect())
}

/// The model with what is usual for its kind in place of the missing settings, and those as options.
fn completed(
    settings: &Settings,
    input: &ImageInput,
    digest: Digest,
    kind: Kind,
) -> anyhow::Result<(Model, Vec<String>)> {
    let facts = kind.facts();
    let is_yolo = matches!(facts.frame, Frame::Letterbox | Frame::Padded(_));
    let size = input.size.or(settings.size);
    let side = if kind.detects() { 640 } else { 224 };
    let suits = facts.frame.is_fixed() || size.is_none();
    let usual = if suits { facts.frame } else { Frame::Stretch };
    let mut frame = settings.resize.unwrap_or(usual);
    let has_padding = settings.pad.is_some() || settings.pads_at_end.is_some();
    if has_padding {
        let padding = Padding {
            colour: settings.pad.unwrap_or(frame.padding().colour),
            is_at_end: settings.pads_at_end.unwrap_or(frame.padding().is_at_end),
        };
        frame = padding.frame();
    }
    ensure!(
        frame.is_fixed() || input.size.is_none() || settings.padded.is_some(),
        "it takes pictures of only one size, which --resize {frame} does not give; use stretch, crop-N or letterbox"
    );
    let filter = settings
        .filter
        .unwrap_or(if is_yolo { Filter::OpenCv } else { Filter::Bilinear });
    let range = settings.range.unwrap_or(
        if input.takes_bytes || facts.takes_bgr_levels && settings.mean.is_none() {
            255.0
        } else {
            1.0
        },
    );
    let is_plain = !facts.is_normalised || range > 1.0 || input.channels == 1;
    let black = if input.element == Element::Int8 {
        128.0
    } else {
        0.0
    };
    let usual = if is_plain {
        Normalisation {
            mean: [black; 3],
            std: [1.0; 3],
        }
    } else {
        Normalisation::default()
    };
    let mean = settings.mean.unwrap_or(usual.mean);
    let std = settings.std.unwrap_or(usual.std);
    ensure!(
        !mean.iter().any(|mean| *mean > range),
        "--mean is above the range of 0 to {range}; for levels up to 255, add --range 255"
    );
    let bgr = settings.bgr.unwrap_or(facts.takes_bgr_levels);
    let list = |numbers: [f64; 3]| numbers.map(|number| number.to_string()).join(",");
    let assumed = [
        (size.is_none() && frame.is_fixed(), format!("--size {side}")),
        (
            settings.resize.is_none() && !has_padding,
            if let Frame::Padded(padding) = frame {
                format!("--pad {} --pad-side end", padding.colour_text())
            } else {
                format!("--resize {frame}")
            },
        ),
        (
            settings.filter.is_none() && frame != Frame::Unchanged,
            format!("--filter {filter}"),
        ),
        (
            settings.bgr.is_none() && settings.mean.is_none() && input.channels == 3,
            format!("--channel-order {}", if bgr { "bgr" } else { "rgb" }),
        ),
        (
            settings.range.is_none() && settings.mean.is_none(),
            format!("--range {range}"),
        ),
        (settings.mean.is_none(), format!("--mean {}", list(mean))),
        (settings.std.is_none(), format!("--std {}", list(std))),
    ];
    let model = Model {
        digest,
        kind,
        outputs: Vec::new(),
        size: size.unwrap_or(Size::square(side)),
        channels: input.channels,
        resize: Resize {
            frame,
            filter,
            via: None,
        },
        bgr,
        mean: mean.map(|mean| mean * 255.0 / range),
        std: std.map(|std| std * 255.0 / range),
        threshold: settings.threshold.unwrap_or(facts.threshold),
        white: None,
        whole: None,
        via_input: false,
        detected: Vec::new(),
        whole_files: false,
        padded: settings.padded,
        rules: Default::default(),
    };
    model.check().map_err(anyhow::Error::msg)?;
    ensure!(
        !input.takes_bytes || (model.mean, model.std) == ([black; 3], [1.0; 3]),
        "it takes levels as bytes, so it needs --range 255, --mean {black} and --std 1"
    );
    Ok((
        model,
        assumed
            .into_iter()
            .filter_map(|(is_assumed, option)| is_assumed.then_some(option))
            .collect(),
    ))
}
