//! Turns the images in a request into answers from the nets.

use super::cascade::Steps;
use super::outputs;
use super::tensor::{self, Request};
use crate::admission::{Deadline, Ticket};
use crate::doubts::Remainder;
use crate::engine::Served;
use crate::error::{HttpError, bad};
use crate::limits;
use crate::nets::Nets;
use axum::body::Bytes;
use axum::http::StatusCode;
use imgcalc_codec::batch::{Batch, is_batch};
use imgcalc_codec::encoded::is_encoded;
use imgcalc_infer::planes::{self, Prepared};
use imgcalc_infer::prediction::Prediction;
use imgcalc_infer::{Image, Input, InputError};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::is_sure;
use std::sync::Arc;
use std::time::Instant;

/// Up to this many encoded values are decoded on the current thread, because handing them over would take longer.
pub(super) const VALUES_AT_ONCE_MAX: usize = 1 << 14;

/// The length of an id that a client chooses. Other clients must not be able to guess it.
const ID_LENGTHS: std::ops::RangeInclusive<usize> = 32..=128;

/// A net's predictions for the images in a request.
pub(super) struct Answer {
    pub(super) net: Arc<Served>,
    pub(super) predictions: Vec<Prediction>,
    /// For each image, whether the answer is final. Absent if all answers are final because the last net has answered.
    pub(super) sure: Option<Vec<bool>>,
    /// The id under which the values of the unsure images are kept.
    pub(super) doubts: Option<String>,
}

/// The images in a request, ready for a net.
struct Admitted {
    planes: Vec<Prepared>,
    /// For each image in a batch, its values in storage order.
    values: Vec<Vec<i16>>,
    /// For each file, the size of its image.
    sizes: Vec<Size>,
    /// Keeps queue capacity reserved while the images are being prepared, even if the client has disconnected.
    ticket: Ticket,
}

/// Answers a request for a model. A request contains either image files or one batch.
pub(super) async fn answer(
    nets: &Nets,
    served: Arc<Served>,
    request: &Request,
    arrived: Instant,
) -> Result<Answer, HttpError> {
    outputs::check(&served.package, &request.outputs).map_err(bad)?;
    let due = request.timeout.and_then(|timeout| arrived.checked_add(timeout));
    let (deadline, files) = (due.map(|due| Deadline { arrived, due }), request.files.clone());
    if let Some(students) = &served.students {
        let steps = Steps {
            last: &served,
            students,
        };
        return steps.answer(request, deadline).await;
    }
    let (mut answer, mut sizes) = match &files[..] {
        [batch] if is_batch(batch) => (
            of_batch(nets, served, batch.clone(), request, deadline).await?,
            Vec::new(),
        ),
        _ => {
            let ticket = served.admission.admit(files.len(), deadline).await?;
            let values = files.len() * served.package.shape().values();
            let is_small = values <= VALUES_AT_ONCE_MAX && files.iter().all(|file| is_encoded(file));
            let net = Arc::clone(&served);
            let prepare = move || {
                let each = files.iter().enumerate().map(|(at, file)| {
                    let image = Image::new(Input::File(file.clone()), &net.package);
                    let planes = image.prepare(&net.package).map_err(|why| bad_image(at, &why))?;
                    Ok((planes, image.size().unwrap_or(net.package.size)))
                });
                let (planes, sizes) = each.collect::<Result<_, String>>()?;
                Ok(Admitted {
                    planes,
                    sizes,
                    values: Vec::new(),
                    ticket,
                })
            };
            let prepared = prepared(is_small, prepare).await?;
            let predictions = served.predict(prepared.planes, prepared.ticket).await?;
            (
                Answer {
                    predictions,
                    net: served,
                    sure: None,
                    doubts: None,
                },
                prepared.sizes,
            )
        }
    };
    if let Some(text) = &request.sizes {
        sizes = parse_sizes(text, answer.predictions.len())?;
    }
    for (prediction, size) in answer.predictions.iter_mut().zip(sizes) {
        prediction.restore(&answer.net.package, size);
    }
    Ok(answer)
}

fn parse_sizes(text: &str, images: usize) -> Result<Vec<Size>, HttpError> {
    let side = |text: &str| {
        text.trim()
            .parse::<u16>()
            .ok()
            .filter(|&side| side > 0)
            .map(u32::from)
    };
    let size = |text: &str| {
        let (height, width) = text.split_once('x')?;
        Some(Size {
            height: side(height)?,
            width: side(width)?,
        })
    };
    let sizes: Option<Vec<Size>> = text.split(',').take(images + 1).map(size).collect();
    sizes.filter(|sizes| sizes.len() == images).ok_or_else(|| {
        bad(format!(
            "sizes must be HEIGHTxWIDTH for each of the {images} images, with commas between them"
        ))
    })
}

/// Answers a batch. If it has only the components that an early step needs, its net answers, and the host
/// remembers the images about which that net is unsure.
async fn of_batch(
    nets: &Nets,
    last: Arc<Served>,
    bytes: Bytes,
    request: &Request,
    deadline: Option<Deadline>,
) -> Result<Answer, HttpError> {
    let batch = Batch::open(&bytes).map_err(unusable)?;
    tensor::check_count(batch.images.into()).map_err(bad)?;
    check_ids(request)?;
    let first = nets.step(&last, batch.format.keep());
    let net = match &first {
        Some(first) => {
            let net = nets.get(&first.model);
            let net = net.filter(|net| planes::check(&batch, &net.package).is_ok());
            net.ok_or_else(|| send_all("the first net cannot currently use this batch"))?
        }
        None => {
            planes::check(&batch, &last.package).map_err(unusable)?;
            Arc::clone(&last)
        }
    };
    let (images, mut known) = left_by_step(&last, request, batch.images.into(), deadline).await?;
    let ticket = net.admission.admit(images.len(), deadline).await?;
    if let Some(id) = &request.doubts {
        known = last.doubts.take(id, Instant::now()).ok_or_else(forgotten)?;
    }
    let is_small = usize::from(batch.images) * net.package.shape().values() <= VALUES_AT_ONCE_MAX;
    let for_batch = Arc::clone(&net);
    let Admitted {
        planes,
        values,
        ticket,
        ..
    } = prepared(is_small, move || {
        let values = Batch::open(&bytes).and_then(|batch| batch.complete_some(&known.values, &images));
        let values = values.map_err(|error| error.to_string())?;
        let package = &for_batch.package;
        let planes = values.iter().map(|values| planes::of_values(values, package));
        Ok(Admitted {
            planes: planes.collect::<Result<_, _>>().map_err(|why| why.to_string())?,
            values,
            ticket,
            sizes: Vec::new(),
        })
    })
    .await?;
    let mut answer = Answer {
        predictions: net.predict(planes, ticket).await?,
        net,
        sure: None,
        doubts: None,
    };
    if let Some(first) = first {
        let sure: Vec<bool> = answer
            .predictions
            .iter()
            .filter_map(Prediction::best)
            .map(|(_, confidence)| is_sure(confidence, first.threshold))
            .collect();
        let unsure = values.into_iter().zip(&sure).filter(|(_, sure)| !**sure);
        let unsure: Vec<i16> = unsure.flat_map(|(values, _)| values).collect();
        if !unsure.is_empty() || request.step.is_some() {
            let remainder = Remainder {
                sure: sure.clone(),
                values: unsure,
                progress: Vec::new(),
            };
            answer.doubts = Some(last.doubts.keep(request.step.clone(), remainder, Instant::now()));
        }
        answer.sure = Some(sure);
    }
    Ok(answer)
}

pub(super) fn check_ids(request: &Request) -> Result<(), HttpError> {
    if request
        .step
        .iter()
        .chain(&request.after)
        .any(|id| !ID_LENGTHS.contains(&id.len()))
    {
        return Err(bad(format!(
            "the id of a step must have {} to {} random characters",
            ID_LENGTHS.start(),
            ID_LENGTHS.end()
        )));
    }
    Ok(())
}

/// The places of the images that need an answer, of `count`. If the request was sent ahead, waits for what the step before leaves.
pub(super) async fn left_by_step(
    last: &Served,
    request: &Request,
    count: usize,
    deadline: Option<Deadline>,
) -> Result<(Vec<usize>, Remainder), HttpError> {
    let mut images: Vec<usize> = (0..count).collect();
    let mut known = Remainder::default();
    if let Some(id) = &request.after {
        known = last
            .doubts
            .await_step(id, deadline.map(|deadline| deadline.due))
            .await
            .ok_or_else(forgotten)?;
        if known.sure.len() != images.len() {
            return Err(unusable(format!(
                "it has {} images, but the step before had {}",
                images.len(),
                known.sure.len()
            )));
        }
        images.retain(|&at| !known.sure[at]);
        if images.is_empty() {
            return Err(HttpError(
                StatusCode::GONE,
                "the step before was sure of all images".into(),
            ));
        }
    }
    Ok((images, known))
}

/// The protocol has no error for a single image, so its request fails.
pub(super) fn bad_image(at: usize, why: &InputError) -> String {
    format!("image {at} cannot be used: {why}")
}

pub(super) fn unusable(why: impl std::fmt::Display) -> HttpError {
    bad(format!("the batch cannot be used: {why}"))
}

pub(super) fn forgotten() -> HttpError {
    send_all("the components sent earlier are no longer available")
}

fn send_all(why: &str) -> HttpError {
    HttpError(StatusCode::GONE, format!("{why}; send all components"))
}

/// Prepares images. Unless they are small, this happens outside the threads that serve connections.
pub(super) async fn prepared<T: Send + 'static>(
    is_small: bool,
    prepare: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, HttpError> {
    if is_small {
        return prepare().map_err(bad);
    }
    limits::offloaded(move || prepare().map_err(bad)).await
}
