//! What a worker keeps between the tasks of one model. A search returns to the same images many times.

use crate::onnx_runtime;
use crate::stages::ahead::ahead;
use anyhow::{Context, ensure};
use imgcalc_codec::Picture;
use imgcalc_data::files::for_model::{Coder, Original, codebook_images};
use imgcalc_data::{Base, dataset, nets};
use imgcalc_infer::batches::BATCH_MAX;
use imgcalc_infer::model::ModelSession;
use imgcalc_infer::net::Net;
use imgcalc_infer::prediction::Prediction;
use imgcalc_infer::runtime::Runtime;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::task::{Failure, FailureClass, ModelTask, Storage};
use rayon::prelude::*;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// No further pictures, or predictions, are kept beyond this many bytes.
const KEPT_BYTES_MAX: usize = 1 << 30;

#[derive(Debug)]
pub(crate) struct Loaded {
    pub(super) base: Base,
    pub(super) manifest: Manifest,
    pub(super) labels: Vec<u16>,
    /// The annotated objects of all images, if the model is judged by them.
    instances: Option<Vec<Vec<Instance>>>,
    model: Model,
    gallery: u32,
    pub(super) session: ModelSession,
    pub(super) runtime: Runtime,
    /// The nets of steps, by the digests of their files.
    pub(super) students: BTreeMap<Digest, Net>,
    pub(super) variants: BTreeMap<Digest, ModelSession>,
    /// By image. Tested images are needed only once, and are not kept.
    originals: BTreeMap<u32, Arc<Original>>,
    pub(super) references: BTreeMap<u32, Prediction>,
    coders: BTreeMap<Storage, Arc<Coder>>,
}

impl Loaded {
    pub(super) fn open(
        base: &Base,
        dataset: &Digest,
        model: &Model,
        gallery: u32,
        threads: u16,
    ) -> anyhow::Result<Loaded> {
        model.check().map_err(Failure::application)?;
        let runtime = onnx_runtime::load(crate::hardware::uses_gpu(), threads.into());
        let runtime = runtime.map_err(|why| Failure::new(FailureClass::Machine, why.to_string()))?;
        let manifest = dataset::load_manifest(base, dataset)?;
        Ok(Loaded {
            base: base.clone(),
            labels: dataset::load_labels(base, &manifest)?,
            instances: if model.needs_boxes() {
                dataset::load_instances(base, &manifest)?
            } else {
                None
            },
            manifest,
            model: model.clone(),
            gallery,
            session: runtime.open_model_for(&nets::load_model(base, &model.digest)?, model)?,
            runtime,
            students: BTreeMap::new(),
            variants: BTreeMap::new(),
            originals: BTreeMap::new(),
            references: BTreeMap::new(),
            coders: BTreeMap::new(),
        })
    }

    pub(super) fn serves(&self, task: &ModelTask) -> bool {
        (self.manifest.digest, self.gallery) == (task.dataset, task.gallery)
            && (self.model == *task.model || self.model.like_formats() == *task.model)
    }

    pub(super) fn predict<'a>(
        &mut self,
        pictures: impl IntoIterator<Item = &'a Picture>,
    ) -> anyhow::Result<Vec<Prediction>> {
        Ok(self.session.predict(&self.model, &Vec::from_iter(pictures))?)
    }

    pub(super) fn originals(&mut self, images: Range<u32>) -> anyhow::Result<Vec<Arc<Original>>> {
        if let Some(known) = all_of(&self.originals, images.clone()) {
            return Ok(known);
        }
        let decoded = self.decode(images.clone())?;
        self.keep(images, &decoded);
        Ok(decoded)
    }

    fn keep(&mut self, images: Range<u32>, decoded: &[Arc<Original>]) {
        let kept: usize = self.originals.values().map(|original| original.memory()).sum();
        if images.end <= self.manifest.splits.train && kept < KEPT_BYTES_MAX {
            self.originals.extend(images.zip(decoded.iter().cloned()));
        }
    }

    /// Like [`Loaded::originals`], for images that are not needed again.
    pub(super) fn decode(&self, images: Range<u32>) -> anyhow::Result<Vec<Arc<Original>>> {
        decode(&self.base, &self.manifest, &self.model, images)
    }

    /// Like [`Loaded::decode`], in parts. The next one is fetched and decoded while `take` runs the model on a GPU.
    pub(super) fn each_part(
        &mut self,
        images: Range<u32>,
        at_once: usize,
        mut take: impl FnMut(&mut Loaded, Range<u32>, Vec<Arc<Original>>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let base = self.base.clone();
        let manifest = self.manifest.clone();
        let model = self.model.clone();
        let end = images.end;
        let parts = images.step_by(at_once).map(|first| {
            let part = first..end.min(first.saturating_add(at_once as u32));
            (part.clone(), decode(&base, &manifest, &model, part))
        });
        ahead(parts, |parts| {
            for (part, originals) in parts {
                take(self, part, originals?)?;
            }
            Ok(())
        })
    }

    /// How many of a task's images are prepared together: whole batches, and enough for all threads.
    pub(super) fn at_once(&self, images: usize) -> usize {
        // Pictures of many shapes are sorted, which needs them all.
        if !self.model.resize.frame.is_fixed() {
            return images.max(1);
        }
        rayon::current_num_threads()
            .next_multiple_of(BATCH_MAX)
            .next_multiple_of(self.session.fixed_batch().unwrap_or(1))
    }

    /// Originals, and the predictions for them.
    pub(super) fn answered(
        &mut self,
        images: Range<u32>,
    ) -> anyhow::Result<(Vec<Arc<Original>>, Vec<Prediction>)> {
        if let Some(originals) = all_of(&self.originals, images.clone()) {
            let references = self.references(images, &originals)?;
            return Ok((originals, references));
        }
        let mut originals = Vec::new();
        let mut references = Vec::new();
        let at_once = self.at_once(images.len());
        self.each_part(images.clone(), at_once, |loaded, part, decoded| {
            references.extend(loaded.references(part, &decoded)?);
            originals.extend(decoded);
            Ok(())
        })?;
        self.keep(images, &originals);
        Ok((originals, references))
    }

    /// The predictions for these originals.
    pub(super) fn references(
        &mut self,
        images: Range<u32>,
        originals: &[Arc<Original>],
    ) -> anyhow::Result<Vec<Prediction>> {
        if let Some(known) = all_of(&self.references, images.clone()) {
            return Ok(known);
        }
        let predictions = self.predict(originals.iter().map(|original| &original.input))?;
        let kept: usize = self.references.values().map(Prediction::memory).sum();
        if images.end <= self.manifest.splits.train && kept < KEPT_BYTES_MAX {
            self.references.extend(images.zip(predictions.clone()));
        }
        Ok(predictions)
    }

    /// The annotated objects in some images. `classes` has the model's class for each of the dataset's; without any, the result is empty.
    pub(super) fn instances(
        &self,
        images: Range<u32>,
        classes: &[u16],
    ) -> anyhow::Result<Vec<Vec<Instance>>> {
        if classes.is_empty() {
            return Ok(Vec::new());
        }
        ensure!(
            self.manifest.fit.with_white(None) == Fit::Stretch,
            "mAP needs a dataset that was imported with --fit stretch"
        );
        let all = self
            .instances
            .as_ref()
            .and_then(|all| all.get(images.start as usize..images.end as usize));
        let mut own = all.context("the dataset has no boxes")?.to_vec();
        for one in own.iter_mut().flatten() {
            one.class = *classes
                .get(usize::from(one.class))
                .context("a class has no output")?;
        }
        Ok(own)
    }

    /// Empty unless the model is an embedder.
    pub(super) fn gallery(&mut self) -> anyhow::Result<Vec<Prediction>> {
        let images = 0..if self.model.answer() == Answer::Neighbour {
            self.gallery
        } else {
            0
        };
        if let Some(known) = all_of(&self.references, images.clone()) {
            return Ok(known);
        }
        Ok(self.answered(images)?.1)
    }

    pub(super) fn coder(&mut self, storage: Storage) -> anyhow::Result<Arc<Coder>> {
        if !self.coders.contains_key(&storage) {
            let sample = self.originals(
                0..storage
                    .format()
                    .map_or(0, |_| codebook_images(&self.model, self.gallery)),
            )?;
            self.coders.insert(
                storage,
                Coder::new(storage, &self.model, sample.iter().map(Arc::as_ref))?.into(),
            );
        }
        Ok(self.coders[&storage].clone())
    }
}

fn decode(
    base: &Base,
    manifest: &Manifest,
    model: &Model,
    images: Range<u32>,
) -> anyhow::Result<Vec<Arc<Original>>> {
    let files = dataset::load_originals(base, manifest, images)?;
    files
        .par_iter()
        .map(|file| Original::decode(file, model).map(Arc::new))
        .collect()
}

fn all_of<T: Clone>(known: &BTreeMap<u32, T>, images: Range<u32>) -> Option<Vec<T>> {
    images.map(|image| known.get(&image).cloned()).collect()
}
