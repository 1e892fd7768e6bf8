//! Turns a spec file into a build: reads the file, opens its base, and finds the dataset, the net's script
//! and the initial weights there.

use crate::job_spec::JobSpec;
use anyhow::{Context, anyhow, bail};
use imgcalc_data::{Base, dataset, local_files, nets};
use imgcalc_planning::budget::Limit;
use imgcalc_planning::methods::tournament::settings::DINO;
use imgcalc_planning::spec::tournament::SourcesToLearn;
use imgcalc_planning::spec::{DatasetFacts, FasterFacts, Spec, StartSpec, Surroundings};
use imgcalc_program::{arguments, note};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::field::FieldError;
use imgcalc_shared::model::outputs_of;
use imgcalc_shared::net::{WeightsFacts, fetched_name, script_name_key, weights_name_key};
use imgcalc_shared::task::Failure;
use imgcalc_shared::training::Net;
use std::path::Path;

/// Maximum size of a spec, in bytes.
const BYTES_MAX: u64 = 1 << 20;

/// A spec with the URL of its base.
#[derive(Debug)]
pub struct SpecFile {
    pub spec: Spec,
    pub base: String,
}

#[derive(Debug)]
pub enum AnySpec {
    Search(Box<SpecFile>),
    Job(JobSpec),
}

/// Reads and checks the spec of a search.
pub fn read(path: &Path) -> anyhow::Result<SpecFile> {
    read_with(path, parse)
}

/// Reads a spec of any kind. `budget` replaces the one that it has.
pub fn read_any(path: &Path, budget: Option<Limit>) -> anyhow::Result<AnySpec> {
    read_with(path, |bytes, folder| {
        if let Some(mut job) = JobSpec::parse(text(bytes)?, folder)? {
            job.budget = budget.or(job.budget);
            return Ok(AnySpec::Job(job));
        }
        let mut file = parse(bytes, folder)?;
        file.spec.budget = budget.or(file.spec.budget);
        Ok(AnySpec::Search(Box::new(file)))
    })
}

fn read_with<T>(path: &Path, parse: impl FnOnce(&[u8], &Path) -> anyhow::Result<T>) -> anyhow::Result<T> {
    anyhow::ensure!(
        !path.is_dir(),
        "{} is a folder; give the path of the spec, a TOML file",
        path.display()
    );
    let bytes = local_files::read(path, BYTES_MAX)?;
    // A pipe is not in a folder, so paths in its spec are relative to the current folder.
    let folder = path.parent().filter(|_| path.is_file()).unwrap_or(Path::new(""));
    parse(&bytes, folder).with_context(|| format!("the spec {} cannot be built", path.display()))
}

/// Parses and checks the spec of a search. Paths in it are relative to `folder`.
pub fn parse(bytes: &[u8], folder: &Path) -> anyhow::Result<SpecFile> {
    if let Some(job) = JobSpec::parse(text(bytes)?, folder)? {
        bail!(
            "this is the spec of a {}, which only `imgcalc submit` and `imgcalc build` take",
            job.kind
        );
    }
    let mut spec = Spec::parse(text(bytes)?)?;
    for file in spec
        .faster
        .iter_mut()
        .flat_map(|faster| faster.labels.iter_mut().chain(&mut faster.earlier))
    {
        *file = folder.join(&file);
    }
    let base = arguments::base(&spec.base, folder);
    let base = base.map_err(|why| FieldError::new("base", format!("{:?}", spec.base), why.to_string()))?;
    Ok(SpecFile {
        spec,
        base: base.to_string(),
    })
}

/// The text of a file, without the byte order mark that some editors put at the start.
fn text(bytes: &[u8]) -> anyhow::Result<&str> {
    let start = &bytes[..bytes.len().min(2)];
    if [&b"\xff\xfe"[..], b"\xfe\xff"].contains(&start) || start.contains(&0) {
        bail!("it is encoded in UTF-16; save it as UTF-8");
    }
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    str::from_utf8(bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        anyhow!("line {line} has a character that is not UTF-8; save it as UTF-8")
    })
}

pub fn dataset(file: &SpecFile) -> anyhow::Result<DatasetFacts> {
    let load = |base: &Base, name: &str| facts(base, &dataset::load_by_name(base, name)?);
    find(file, "dataset", &file.spec.dataset, load)
}

/// The facts about a dataset, with its labels.
pub(crate) fn facts(base: &Base, manifest: &Manifest) -> Result<DatasetFacts, Failure> {
    let mut facts = DatasetFacts::from(manifest);
    facts.source.are_frames = facts.source.has_originals
        && !manifest.has_named_groups()
        // If most images are near-duplicates, their groups are the videos.
        && manifest.near_duplicates() < manifest.splits.total() / 2
        && imgcalc_data::looks_like_frames(base, manifest)?;
    Ok(DatasetFacts {
        labels: dataset::load_labels(base, manifest)?,
        has_avif: imgcalc_data::files::avif::is_available(),
        ..facts
    })
}

/// Everything outside the spec that a build depends on: the dataset, the hardware class, and the script and
/// weights that the spec names.
pub fn surroundings(
    file: &SpecFile,
    dataset: DatasetFacts,
    hardware: String,
) -> anyhow::Result<Surroundings> {
    let script = match &file.spec.net {
        Net::Torchscript { script } => Some(find(file, "net.script", script, nets::script_by_name)?),
        _ => None,
    };
    let weights = match &file.spec.training.start {
        StartSpec::Weights(name) => Some(find(file, "training.start.weights", name, nets::weights_by_name)?),
        _ => None,
    };
    let model = file
        .spec
        .model
        .as_ref()
        .map(|name| find(file, "model", name, nets::model_by_name))
        .transpose()?;
    if let Some(names) = script
        .as_ref()
        .map(|facts| &facts.class_names)
        .filter(|names| !names.is_empty())
        && let Err(class) = outputs_of(names, &dataset.source.class_names)
    {
        note!(
            "the class {class:?} is not one of the net's, such as {:?}, so the net gets a new head",
            names[0]
        );
    }
    let mut faster = FasterFacts::default();
    if let Some((spec, model)) = file.spec.faster.as_ref().zip(model.as_ref()) {
        for name in &spec.pretrained {
            faster
                .scripts
                .push(find(file, "faster.pretrained", name, nets::script_by_name)?);
        }
        for name in &spec.weights {
            faster
                .weights
                .push(find(file, "faster.weights", name, nets::weights_by_name)?);
        }
        if let Some(path) = &spec.earlier {
            faster.earlier = crate::earlier_students::read(path)?.map(|record| record.earlier);
        }
        if let Some(table) = &spec.labels {
            faster.labels = tokio::task::block_in_place(|| {
                crate::label_table::read(table, &Base::open_existing(&file.base)?, &dataset.digest, model)
            })?;
        }
    }
    Ok(Surroundings {
        faster,
        model,
        base: file.base.clone(),
        dataset,
        hardware,
        script,
        weights,
        shelf: shelf(file)?,
        sources: sources_to_learn(file)?,
    })
}

fn sources_to_learn(file: &SpecFile) -> anyhow::Result<SourcesToLearn> {
    let search = &file.spec.search;
    let stored = |base: &Base, name: &str| {
        let exists = base.exists(&script_name_key(name))?;
        exists.then(|| nets::script_by_name(base, name)).transpose()
    };
    let images = |base: &Base, name: &str| Ok(DatasetFacts::from(&dataset::load_by_name(base, name)?));
    let mut sources = SourcesToLearn::default();
    if file.spec.allows_dino() {
        sources.teacher = find(file, "search.shelf", &fetched_name("teacher", DINO), stored)?;
    }
    if let Some(name) = &search.unlabelled {
        sources.unlabelled = Some(find(file, "search.unlabelled", name, images)?);
    }
    if let Some(previous) = &search.previous {
        sources.previous = Some(find(
            file,
            "search.previous.weights",
            &previous.weights,
            nets::weights_by_name,
        )?);
    }
    Ok(sources)
}

/// The weights of the shelf that the base has. A store that cannot be reached is no reason to search without them.
fn shelf(file: &SpecFile) -> anyhow::Result<Vec<WeightsFacts>> {
    let stored = |base: &Base, name: &str| {
        let exists = base.exists(&weights_name_key(name))?;
        exists.then(|| nets::weights_by_name(base, name)).transpose()
    };
    let mut all = Vec::new();
    for net in file.spec.shelf() {
        let name = fetched_name(net.net().name(), net.hub_model().unwrap_or_default());
        all.extend(find(file, "search.shelf", &name, stored)?);
    }
    Ok(all)
}

/// Looks up an object in the base by the name given in a field of the spec.
fn find<T>(
    file: &SpecFile,
    field: &str,
    name: &str,
    load: fn(&Base, &str) -> Result<T, Failure>,
) -> anyhow::Result<T> {
    // Access to a base blocks while it waits for the object store.
    let refused =
        |field, value: &str, failure: Failure| FieldError::new(field, format!("{value:?}"), failure.message);
    tokio::task::block_in_place(|| {
        let base =
            Base::open_existing(&file.base).map_err(|failure| refused("base", &file.spec.base, failure))?;
        Ok(load(&base, name).map_err(|failure| refused(field, name, failure))?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_keeps_its_hyper_parameters() {
        let spec = Spec::parse(include_str!("../../../docs/examples/fashion-mnist-chain.toml")).unwrap();
        let (scratch, transfer) = spec.training.hypers();
        let rates = (scratch.learning_rate, scratch.momentum, scratch.weight_decay);
        assert_eq!(rates, (0.1, 0.9, 5e-4));
        assert_eq!((scratch.batch_size, scratch.epochs), (64, 10));
        assert_eq!((transfer.learning_rate, transfer.epochs), (0.05, 4));
    }
}
