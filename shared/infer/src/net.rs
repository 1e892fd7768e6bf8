//! The net of one package in ONNX Runtime: from a batch of prepared images to predictions.

use crate::batches::{BATCH_MAX, Batches, CACHED_VALUES};
use crate::devices::{Batch, DeviceReport, Request, side_by_side};
use crate::model::{ModelSession, check_finite, sigmoid, softmax};
use crate::planes::{self, Planes, Prepared};
use crate::prediction::{Prediction, Shortlist};
use crate::session::{Inputs, Session, Values};
use crate::staging::Pinned;
use crate::{Error, InputError};
use imgcalc_codec::{Picture, PixelDecoder};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::detection::{Detection, Edges, MASK_SIDE, Mask};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::package::{InputType, Package};
use imgcalc_shared::task::BatchTimes;
use ort::value::{PrimitiveTensorElementType, Tensor};
use rayon::ThreadPool;
use rayon::prelude::*;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

pub(crate) type NetAnswer = (Prediction, Option<Shortlist>);

/// A clone shares the weights, and may run at the same time.
#[derive(Clone, Debug)]
pub struct Net {
    body: Body,
    pub package: Package,
    /// For a model, those of an input of its usual size.
    pub batches: Batches,
    /// See [`Net::for_tables`].
    is_for_tables: bool,
    /// The threads that fill its batches for a GPU. Without them, the caller's thread does.
    pub(crate) decoders: Option<Arc<ThreadPool>>,
}

#[derive(Clone, Debug)]
enum Body {
    /// A graph that starts from planes.
    Graph(Arc<Session>, Reading),
    Model(Box<PackagedModel>),
}

/// How a graph's outputs become predictions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    AsPackaged,
    /// A student's logits, for classes that exclude each other.
    Softmax,
    /// A student's logits, for labels or for any object.
    Sigmoid,
}

#[derive(Clone, Debug)]
struct PackagedModel {
    session: ModelSession,
    model: Model,
    /// `None` if it takes only ordinary files.
    decoder: Option<PixelDecoder>,
}

impl Reading {
    /// For the students of a model.
    pub(crate) fn like(model: &Model) -> Result<Reading, Error> {
        match model.answer() {
            Answer::Class => Ok(Reading::Softmax),
            Answer::Labels | Answer::Objects => Ok(Reading::Sigmoid),
            Answer::Neighbour | Answer::Numbers | Answer::Regions | Answer::Text => {
                Err(Error::NoProbabilities(model.kind))
            }
        }
    }
}

impl Net {
    pub(crate) fn new(session: Arc<Session>, package: Package, reading: Reading) -> Net {
        Net {
            batches: if session.staging_gpu().is_some() {
                Batches::of_gpu(package.shape().values())
            } else if session.has_gpu_batches {
                Batches::Stepped(BATCH_MAX)
            } else {
                Batches::Free(CACHED_VALUES.div_ceil(package.shape().values()).min(BATCH_MAX))
            },
            is_for_tables: false,
            decoders: None,
            body: Body::Graph(session, reading),
            package,
        }
    }

    pub(crate) fn of_model(session: ModelSession, model: Model, package: Package) -> Result<Net, Error> {
        let decoder = if package.reads_pixels() {
            None
        } else {
            Some(PixelDecoder::new(planes::layout(&package)?, package.format).map_err(InputError::from)?)
        };
        let mut session = session.with_batches();
        Ok(Net {
            batches: session.batch_sizes(&model, model.shrunk(model.size)),
            is_for_tables: false,
            decoders: None,
            body: Body::Model(
                PackagedModel {
                    session,
                    model,
                    decoder,
                }
                .into(),
            ),
            package,
        })
    }

    /// The same net for answers that are kept. On a CPU, their digits do not depend on how images are cut into batches, and a model
    /// that detects or classifies also gives a [`Shortlist`]. A GPU gets fewer sizes of batches.
    pub fn for_tables(mut self) -> Net {
        match &mut self.body {
            Body::Graph(..) => {}
            Body::Model(packaged) => packaged.session.use_for_tables(&packaged.model),
        }
        let has_one_shape = self
            .package
            .model
            .as_ref()
            .is_none_or(|model| model.resize.frame.is_fixed());
        if let Batches::Stepped(largest) = self.batches
            && has_one_shape
        {
            self.batches = Batches::Full(largest);
        }
        self.is_for_tables = true;
        self
    }

    /// The same net with another description, which may differ in how files become its input, but not in that input.
    pub(crate) fn with_package(mut self, package: Package) -> Net {
        if let (Body::Model(packaged), Some(model)) = (&mut self.body, &package.model) {
            packaged.model = model.clone();
        }
        Net { package, ..self }
    }

    /// The number of images to hand over together: a full batch, or two if one can be uploaded while the other runs. The lanes of a
    /// table overlap anyway.
    pub fn images_at_once(&self) -> usize {
        let overlaps = self.session().staging_gpu().is_some() && !self.is_for_tables;
        self.batches.largest() << usize::from(overlaps)
    }

    pub fn devices(&self) -> DeviceReport {
        self.session().devices()
    }

    /// Lets all GPUs plan each size of batch, side by side. Any errors come again with real images.
    pub fn warm_up(&self) {
        match &self.body {
            _ if !self.session().has_gpu_batches => {}
            Body::Graph(session, _) => {
                for images in self.batches.sizes() {
                    session.warm_up(self.request(images), |batch| self.inputs(&[], batch));
                }
            }
            Body::Model(packaged) => {
                let PackagedModel { session, model, .. } = &**packaged;
                session.warm_up(model, model.shrunk(model.size), self.batches);
            }
        }
    }

    fn session(&self) -> &Session {
        match &self.body {
            Body::Graph(session, _) => session,
            Body::Model(packaged) => &packaged.session.session,
        }
    }

    /// One result for each image. If the batch fails, its images run one by one, so that a bad one fails alone.
    pub fn predict_each(&mut self, images: &[Prepared]) -> Vec<Result<Prediction, Error>> {
        let answers = self.answer_each(images).into_iter();
        answers
            .map(|answer| answer.map(|(prediction, _)| prediction))
            .collect()
    }

    pub(crate) fn answer_each(&mut self, images: &[Prepared]) -> Vec<Result<NetAnswer, Error>> {
        match self.answer_all(images) {
            Ok(all) => all.into_iter().map(Ok).collect(),
            Err(why) if images.len() == 1 => vec![Err(why)],
            Err(_) => images
                .chunks(1)
                .flat_map(|image| self.answer_each(image))
                .collect(),
        }
    }

    /// One prediction for each image, or the first error.
    pub fn predict_all(&mut self, images: &[Prepared]) -> Result<Vec<Prediction>, Error> {
        let answers = self.answer_all(images)?;
        Ok(answers.into_iter().map(|(prediction, _)| prediction).collect())
    }

    fn answer_all(&mut self, images: &[Prepared]) -> Result<Vec<NetAnswer>, Error> {
        if let Body::Model(packaged) = &mut self.body {
            return packaged.answer(images, &self.package);
        }
        let values = self.package.shape().values();
        let mut planes = Vec::with_capacity(images.len());
        for image in images {
            match image {
                Prepared::Planes(own) if own.len() == values => planes.push(Planes::Decoded(own)),
                Prepared::Column(own) => planes.push(Planes::Coded(own)),
                Prepared::Planes(_) | Prepared::Values(_) | Prepared::Picture(_) => {
                    return Err(InputError::OtherNet.into());
                }
            }
        }
        let predictions = self.predict_planes(&planes)?;
        Ok(predictions
            .into_iter()
            .map(|prediction| (prediction, None))
            .collect())
    }

    /// Runs a batch of each size, made of these images. `clock` gives the time since any fixed moment.
    pub fn time(&mut self, images: &[Prepared], clock: impl Fn() -> Duration) -> Result<BatchTimes, Error> {
        let mut rows = Vec::new();
        for size in self.batches.sizes() {
            let batch: Vec<Prepared> = images.iter().cycle().take(size).cloned().collect();
            let start = clock();
            self.predict_all(&batch)?;
            rows.push((size as u32, 1e6 * (clock() - start).as_secs_f64()));
        }
        Ok(BatchTimes {
            rows,
            is_padded: self.batches.is_padded(),
        })
    }

    /// [`Net::predict_all`] for one of our own nets, from the planes of all images.
    pub fn predict(&mut self, planes: &[i16]) -> Result<Vec<Prediction>, Error> {
        self.predict_planes(&self.images_in(planes))
    }

    fn images_in<'a>(&self, planes: &'a [i16]) -> Vec<Planes<'a>> {
        planes
            .chunks(self.package.shape().values())
            .map(Planes::Decoded)
            .collect()
    }

    fn predict_planes(&self, images: &[Planes]) -> Result<Vec<Prediction>, Error> {
        let batch = self.batches.largest();
        if images.len() <= batch || self.images_at_once() == batch {
            return self.predict_in_turn(images);
        }
        let (first, second) = images.split_at((images.len() / 2).next_multiple_of(batch));
        let halves = side_by_side(&[first, second], |half| self.predict_in_turn(half));
        Ok(halves.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
    }

    fn predict_in_turn(&self, images: &[Planes]) -> Result<Vec<Prediction>, Error> {
        let Body::Graph(session, reading) = &self.body else {
            return Err(InputError::OtherNet.into());
        };
        let mut all = Vec::with_capacity(images.len());
        while all.len() < images.len() {
            let rest = &images[all.len()..];
            let (outputs, batch) = session.run(self.request(rest.len()), |batch| self.inputs(rest, batch))?;
            let predictions = self.read(&outputs, batch.computed, *reading)?;
            all.extend(predictions.into_iter().take(batch.taken));
        }
        Ok(all)
    }

    fn request(&self, images: usize) -> Request {
        Request {
            images,
            values: self.package.shape().values(),
            batches: self.batches,
            is_steady: self.is_for_tables,
        }
    }

    /// A graph's input for the first of these images. Blank ones fill the batch.
    fn inputs(&self, images: &[Planes], batch: Batch) -> Result<Inputs, Error> {
        let shape = self.package.shape();
        let sides = [
            batch.computed,
            shape.channels.into(),
            shape.height.into(),
            shape.width.into(),
        ];
        if let Some(gpu) = self
            .session()
            .staging_gpu()
            .filter(|_| self.package.variant.input != InputType::Float32)
        {
            let mut pinned = Pinned::take(gpu, sides).map_err(Error::Runtime)?;
            let images = &images[..images.len().min(batch.taken)];
            let (planes, blanks) = pinned.values().split_at_mut(images.len() * shape.values());
            blanks.fill(0);
            let write = |(out, image): (&mut [i16], &Planes)| image.write_to(out);
            match self.decoders.as_ref().filter(|_| images.len() > 1) {
                Some(pool) => pool.install(|| {
                    planes
                        .par_chunks_mut(shape.values())
                        .zip(images)
                        .try_for_each(write)
                }),
                None => planes.chunks_mut(shape.values()).zip(images).try_for_each(write),
            }?;
            return Ok(Inputs::Pinned(pinned));
        }
        let mut planes = Vec::with_capacity(batch.computed * shape.values());
        for image in images.iter().take(batch.taken) {
            image.append_to(&mut planes, shape.values())?;
        }
        planes.resize(batch.computed * shape.values(), 0);
        let tensor = match self.package.variant.input {
            InputType::Int16 | InputType::Pixels => Tensor::from_array((sides, planes))?.into_dyn(),
            InputType::Float32 => {
                Tensor::from_array((sides, Vec::from_iter(planes.into_iter().map(f32::from))))?.into_dyn()
            }
        };
        Ok(Inputs::Plain(vec![("planes".into(), tensor)]))
    }

    fn read(&self, outputs: &Values, images: usize, reading: Reading) -> Result<Vec<Prediction>, Error> {
        let (finds, classes) = (self.package.variant.finds, self.package.classes.len());
        if finds != Truth::Classes {
            return objects(outputs, images, classes, finds == Truth::Masks);
        }
        let name = if reading == Reading::AsPackaged {
            "probabilities"
        } else {
            "logits"
        };
        let all = output::<f32>(outputs, name)?;
        if classes == 0 || all.len() != images * classes {
            return Err(Error::Classes);
        }
        // A student without a confidence leaves the image to its model.
        if reading == Reading::AsPackaged {
            check_finite(name, all)?;
        }
        let probabilities = |own: &[f32]| match reading {
            Reading::AsPackaged => own.into(),
            Reading::Softmax => softmax(own),
            Reading::Sigmoid => own.iter().copied().map(sigmoid).collect(),
        };
        Ok(all
            .chunks(classes)
            .map(probabilities)
            .map(Prediction::Probabilities)
            .collect())
    }

    /// A classifier's logits: images × classes.
    pub fn logits(&mut self, planes: &[i16]) -> Result<Vec<f32>, Error> {
        let Body::Graph(session, _) = &self.body else {
            return Err(InputError::OtherNet.into());
        };
        let images = self.images_in(planes);
        let request = Request::whole(images.len(), self.package.shape().values());
        let (outputs, _) = session.run(request, |batch| self.inputs(&images, batch))?;
        Ok(output(&outputs, "logits")?.to_vec())
    }
}

impl PackagedModel {
    fn picture<'a>(&self, image: &'a Prepared) -> Result<Cow<'a, Picture>, InputError> {
        match (image, &self.decoder) {
            (Prepared::Picture(picture), _) => Ok(Cow::Borrowed(picture)),
            (Prepared::Values(values), Some(decoder)) => {
                planes::picture(values, decoder, &self.model).map(Cow::Owned)
            }
            (Prepared::Values(_), None) | (Prepared::Planes(_) | Prepared::Column(_), _) => {
                Err(InputError::OtherNet)
            }
        }
    }

    fn answer(&mut self, images: &[Prepared], package: &Package) -> Result<Vec<NetAnswer>, Error> {
        let encoded = images.iter().filter(|image| matches!(image, Prepared::Values(_)));
        let pixels = encoded.count() * package.size.height as usize * package.size.width as usize;
        let picture = |image| self.picture(image);
        let pictures: Vec<_> = if self
            .session
            .uses_all_cores(pixels * usize::from(package.channels))
        {
            images.par_iter().map(picture).collect::<Result<_, _>>()?
        } else {
            images.iter().map(picture).collect::<Result<_, _>>()?
        };
        let pictures: Vec<&Picture> = pictures.iter().map(Cow::as_ref).collect();
        let model = &self.model;
        let mut answers = self.session.answer(model, &pictures)?;
        for ((prediction, shortlist), image) in answers.iter_mut().zip(images) {
            if let Prediction::Objects(objects, _) = prediction {
                objects.retain(|object| f64::from(object.score) >= model.threshold);
            }
            let shortlisted = shortlist.as_mut().map(|shortlist| &mut shortlist.objects);
            for prediction in std::iter::once(prediction).chain(shortlisted) {
                if let Prediction::Objects(objects, _) = prediction {
                    objects
                        .iter_mut()
                        .for_each(|object| object.edges = object.edges.clipped());
                }
                if matches!(image, Prepared::Values(_)) {
                    prediction.undo(Fit::Model(model.reading()), package.size, model.size);
                }
            }
        }
        Ok(answers)
    }
}

fn output<'a, T: PrimitiveTensorElementType>(outputs: &'a Values, name: &str) -> Result<&'a [T], Error> {
    let (_, output) = outputs
        .iter()
        .find(|(own, _)| own == name)
        .ok_or_else(|| Error::MissingOutput(name.into()))?;
    Ok(output.try_extract_tensor()?.1)
}

/// A detector returns equally many boxes for every image. Those with a score of 0 only fill that number.
fn objects(
    outputs: &Values,
    images: usize,
    classes: usize,
    has_masks: bool,
) -> Result<Vec<Prediction>, Error> {
    let (scores, labels) = (
        output::<f32>(outputs, "scores")?,
        output::<i64>(outputs, "labels")?,
    );
    let (boxes, _) = output::<f32>(outputs, "boxes")?.as_chunks::<4>();
    check_finite("scores", scores)?;
    check_finite("boxes", boxes.as_flattened())?;
    let masks = if has_masks {
        output::<f32>(outputs, "masks")?
    } else {
        &[]
    };
    let (masks, _) = masks.as_chunks::<{ MASK_SIDE * MASK_SIDE }>();
    if [boxes.len(), labels.len()] != [scores.len(); 2]
        || !labels.iter().all(|label| (0..classes as i64).contains(label))
    {
        return Err(Error::Objects);
    }
    let detection = |at: usize| Detection {
        class: labels[at] as u16,
        score: scores[at],
        edges: Edges(boxes[at]),
        mask: masks
            .get(at)
            .map(|cells| Mask::of(|row, column| cells[row * MASK_SIDE + column] > 0.0)),
    };
    let each = scores.len() / images;
    let of_image = |image: usize| {
        (image * each..(image + 1) * each)
            .filter(|&at| scores[at] > 0.0)
            .map(detection)
    };
    Ok((0..images)
        .map(|image| Prediction::Objects(of_image(image).collect(), Vec::new()))
        .collect())
}
