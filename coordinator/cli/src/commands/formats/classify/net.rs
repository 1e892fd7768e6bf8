//! Takes a batch of images through the steps of a served net.

use super::{Client, Found, Label, refused};
use anyhow::{Context, bail, ensure};
use imgcalc_codec::prepare;
use imgcalc_infer::{Contents, Image, Input, InputError};
use imgcalc_proto::inference::infer_parameter::ParameterChoice;
use imgcalc_proto::inference::{
    InferParameter, InputTensor, ModelInferRequest, ModelInferResponse, ModelMetadataRequest,
    RequestedOutput, TensorContents,
};
use imgcalc_proto::security::Token;
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::envelope;
use imgcalc_shared::format::Size;
use imgcalc_shared::package::Package;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::timeout;
use tonic::Code;

const OTHER_VERSION: &str = "cannot read the host's response; do the versions differ?";
const LATE: &str =
    "the host did not answer within --timeout; allow more time, or try again when it is less busy";

pub(super) struct Net {
    client: Client,
    pub(super) package: Arc<Package>,
    /// 0, and then the keep of each step.
    keeps: Vec<u16>,
    prefetches: bool,
}

/// A request that is under way. Dropping it cancels it.
struct Call {
    /// By which the next step can refer to it before it is answered.
    id: Option<String>,
    has_deadline: bool,
    answer: JoinHandle<tonic::Result<ModelInferResponse>>,
}

/// The host's response to one batch.
enum Reply {
    Answer {
        images: Vec<Found>,
        /// The id under which the host keeps the values of images whose class is not final.
        doubts: Option<String>,
    },
    /// The host needs all anti-diagonals.
    SendAll,
    /// There was no answer in time.
    Late,
}

impl Net {
    pub(super) async fn of(mut client: Client, name: String, prefetches: bool) -> anyhow::Result<Net> {
        let package = package_of(&mut client, name).await?;
        let mut keeps = vec![0, package.format.keep()];
        // A detector's students run in the host, on whole files.
        if let Some(students) = package
            .students
            .as_ref()
            .filter(|_| !package.answer().has_places())
        {
            keeps.splice(1..1, students.keeps.iter().copied());
            keeps.dedup();
        }
        let mut link = package.first.clone();
        // A host may serve only the later steps.
        while let Some(first) = link.filter(|first| first.keep < keeps[1])
            && let Ok(early) = package_of(&mut client, first.model).await
        {
            keeps.insert(1, first.keep);
            link = early.first;
        }
        Ok(Net {
            client,
            package: Arc::new(package),
            keeps,
            prefetches,
        })
    }

    /// Decodes what the first step needs of a file.
    pub(super) fn image(&self, file: Vec<u8>) -> Result<Image, InputError> {
        let mut image = Image::new(Input::File(file.into()), &self.package);
        if !self.package.reads_pixels() {
            image.decode_ahead(self.keeps[1])?;
        }
        Ok(image)
    }

    /// The answers are needed by `due`.
    pub(super) async fn classify(
        &self,
        images: &[Image],
        due: Option<Instant>,
    ) -> anyhow::Result<Vec<Found>> {
        let mut found = vec![Found::default(); images.len()];
        let mut doubts = None;
        let mut ahead = None;
        for step in 1..self.keeps.len() {
            let (left, unsure): (Vec<&Image>, Vec<&mut Found>) = images
                .iter()
                .zip(&mut found)
                .filter(|(_, found)| !found.is_final)
                .unzip();
            if left.is_empty() {
                break;
            }
            let call = match ahead.take() {
                Some(call) => call,
                None => self.send(
                    &left,
                    self.keeps[step - 1]..self.keeps[step],
                    doubts.map(|id| ("doubts", id)),
                    due,
                )?,
            };
            if let Some(id) = call.id.clone() {
                ahead = Some(self.send(
                    &left,
                    self.keeps[step]..self.keeps[step + 1],
                    Some(("imgcalc_after", id)),
                    due,
                )?);
            }
            let mut reply = call.reply(left.len(), &self.package.classes).await?;
            // The same step again gives the same answers. If that is missing too, the last net answers.
            for keep in [self.keeps[step], self.package.format.keep()] {
                if let Reply::SendAll = reply {
                    ahead = None;
                    reply = self
                        .send(&left, 0..keep, None, due)?
                        .reply(left.len(), &self.package.classes)
                        .await?;
                }
            }
            match reply {
                Reply::Answer { images, doubts: id } => {
                    unsure
                        .into_iter()
                        .zip(images)
                        .for_each(|(found, better)| *found = better);
                    doubts = id;
                }
                Reply::SendAll => bail!(OTHER_VERSION),
                Reply::Late => {
                    ensure!(step > 1, LATE);
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Sends these anti-diagonals. `earlier` is the parameter that names the step before.
    fn send(
        &self,
        images: &[&Image],
        diagonals: Range<u16>,
        earlier: Option<(&str, String)>,
        due: Option<Instant>,
    ) -> anyhow::Result<Call> {
        let id = (self.prefetches && diagonals.end < self.package.format.keep())
            .then(|| Token::random().expose().to_string());
        let mut request = block_in_place(|| self.request(images, diagonals))?;
        for (name, text) in earlier
            .into_iter()
            .chain(id.clone().map(|id| ("imgcalc_step", id)))
        {
            set(&mut request, name, ParameterChoice::StringParam(text));
        }
        let time_left = due.map_or(Duration::MAX, |due| due.saturating_duration_since(Instant::now()));
        // Without a budget, the time is too long to be sent.
        if let Ok(us) = time_left.as_micros().try_into() {
            set(&mut request, "timeout", ParameterChoice::Int64Param(us));
        }
        let mut client = self.client.clone();
        let answer = tokio::spawn(async move {
            let answer = timeout(time_left, client.model_infer(request)).await;
            Ok(answer
                .map_err(|_| tonic::Status::deadline_exceeded(LATE))??
                .into_inner())
        });
        Ok(Call {
            id,
            has_deadline: due.is_some(),
            answer,
        })
    }

    fn request(&self, images: &[&Image], diagonals: Range<u16>) -> anyhow::Result<ModelInferRequest> {
        let mut files = Vec::new();
        let mut values = Vec::new();
        let mut sizes = Vec::new();
        let needs_files = self.package.reads_pixels()
            || self.package.students.is_some() && diagonals.end == self.package.format.keep();
        for image in images {
            if needs_files && let Contents::Original(file) | Contents::Converted(file) = image.contents()? {
                files.push(file.to_vec());
            } else {
                values.push(image.prefix(diagonals.end)?);
                sizes.extend(
                    image
                        .size()
                        .map(|Size { height, width }| format!("{height}x{width}")),
                );
            }
        }
        if !values.is_empty() {
            let values = Vec::from_iter(values.iter().map(|own| &own[..]));
            files.push(prepare::batch(&values, &self.package, diagonals)?);
        }
        let mut request = ModelInferRequest {
            model_name: self.package.name.clone(),
            inputs: vec![InputTensor {
                name: "image".into(),
                datatype: "BYTES".into(),
                shape: vec![files.len() as i64],
                contents: Some(TensorContents {
                    bytes_contents: files,
                }),
                ..InputTensor::default()
            }],
            ..ModelInferRequest::default()
        };
        if self.package.variant.finds != Truth::Classes {
            // Masks are large, and are not shown.
            let output = |name: &str| RequestedOutput {
                name: name.into(),
                ..RequestedOutput::default()
            };
            request.outputs = ["class", "confidence", "boxes"].map(output).into();
            if !sizes.is_empty() {
                set(
                    &mut request,
                    "imgcalc_sizes",
                    ParameterChoice::StringParam(sizes.join(",")),
                );
            }
        }
        Ok(request)
    }
}

impl Call {
    async fn reply(mut self, images: usize, classes: &[String]) -> anyhow::Result<Reply> {
        match (&mut self.answer).await? {
            Ok(answer) => read_answer(answer, images, classes).context(OTHER_VERSION),
            Err(status) if status.code() == Code::FailedPrecondition => Ok(Reply::SendAll),
            Err(status) if status.code() == Code::DeadlineExceeded && self.has_deadline => Ok(Reply::Late),
            Err(status) => Err(refused(status)),
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.answer.abort();
    }
}

fn set(request: &mut ModelInferRequest, name: &str, value: ParameterChoice) {
    request.parameters.insert(
        name.into(),
        InferParameter {
            parameter_choice: Some(value),
        },
    );
}

async fn package_of(client: &mut Client, name: String) -> anyhow::Result<Package> {
    let metadata = client
        .model_metadata(ModelMetadataRequest {
            name,
            ..ModelMetadataRequest::default()
        })
        .await
        .map_err(refused)?;
    match envelope::parse_intact(metadata.into_inner().package.as_bytes()) {
        Err(error) if error.is_newer() => bail!("the host's package cannot be read: {error}"),
        package => package.context(OTHER_VERSION),
    }
}

/// Reads an answer for this number of images.
fn read_answer(mut answer: ModelInferResponse, count: usize, classes: &[String]) -> Option<Reply> {
    let images = read_images(&answer, count, classes)?;
    let doubts = match answer
        .parameters
        .remove("doubts")
        .and_then(|id| id.parameter_choice)
    {
        Some(ParameterChoice::StringParam(id)) => Some(id),
        _ => None,
    };
    (images.len() == count).then_some(Reply::Answer { images, doubts })
}

fn read_images(answer: &ModelInferResponse, count: usize, classes: &[String]) -> Option<Vec<Found>> {
    let output = |name: &str| {
        let at = answer.outputs.iter().position(|output| output.name == name)?;
        answer.raw_output_contents.get(at).map(Vec::as_slice)
    };
    let floats = |name| {
        Some(Vec::from_iter(
            output(name)?
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(f32::from_le_bytes),
        ))
    };
    // Only a first net says whether it is sure.
    let sure = output("sure").unwrap_or_default();
    if let Some(flags) = output("labels") {
        let shares = floats("probabilities")?;
        let width = classes.len().max(1);
        let image = |(at, (flags, shares)): (usize, (&[u8], &[f32]))| {
            let reached = classes
                .iter()
                .zip(shares)
                .zip(flags)
                .filter(|(_, flag)| **flag != 0);
            let labels = reached.map(|((class, &confidence), _)| Label {
                class: class.clone(),
                confidence,
                edges: None,
            });
            Found {
                labels: Some(labels.collect()),
                is_final: sure.get(at) != Some(&0),
                ..Found::default()
            }
        };
        let each = flags.chunks(width).zip(shares.chunks(width));
        return Some(each.enumerate().map(image).collect());
    }
    let mut texts = output("class")?;
    let boxes = floats("boxes");
    let mut labels = Vec::new();
    for (at, confidence) in floats("confidence")?.into_iter().enumerate() {
        // Each string starts with a four-byte length.
        let (length, rest) = texts.split_first_chunk()?;
        let (class, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        texts = rest;
        labels.push(Label {
            class: String::from_utf8(class.to_vec()).ok()?,
            confidence,
            edges: boxes
                .as_ref()
                .and_then(|boxes| boxes.as_chunks().0.get(at).copied()),
        });
    }
    let image = |(at, labels): (usize, &[Label])| Found {
        best: boxes.is_none().then(|| labels[0].clone()),
        objects: boxes.is_some().then(|| {
            labels
                .iter()
                .filter(|label| label.confidence > 0.0)
                .cloned()
                .collect()
        }),
        labels: None,
        is_final: sure.get(at) != Some(&0),
    };
    Some(
        labels
            .chunks((labels.len() / count).max(1))
            .enumerate()
            .map(image)
            .collect(),
    )
}
