//! `imgcalc classify`: asks a host to classify images. Sends them in the net's format, and sends high frequencies only if
//! the host needs them.

use super::output::{self, Output};
use anyhow::{Context, anyhow, bail, ensure};
use imgcalc_client::units::percent;
use imgcalc_codec::prepare;
use imgcalc_data::{image_file, local_files};
use imgcalc_program::{note, printable, printable_path};
use imgcalc_proto::inference::grpc_inference_service_client::GrpcInferenceServiceClient;
use imgcalc_proto::inference::infer_parameter::ParameterChoice;
use imgcalc_proto::inference::{
    InferParameter, InputTensor, ModelInferRequest, ModelInferResponse, ModelMetadataRequest,
    RepositoryIndexRequest, RequestedOutput, TensorContents,
};
use imgcalc_proto::security::{Bearer, Line, Token};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::envelope;
use imgcalc_shared::package::Package;
use serde::Serialize;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

/// Maximum number of images in one request. Encoding them together takes fewer bytes.
const BATCH: usize = 64;
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
const OTHER_VERSION: &str = "cannot read the host's response; do the versions differ?";
/// Maximum size of the certificate file, in bytes.
const CA_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Image files, or .ic files in the net's format.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Address of `imgcalc host`: HOST:PORT, or https://HOST:PORT.
    #[arg(long, default_value = "127.0.0.1:8000", value_name = "ADDRESS")]
    host: String,
    /// Name of the net [default: the only one that the host serves].
    #[arg(long, value_name = "NAME")]
    model: Option<String>,
    /// Latency budget for every 64 images, for example 50ms. If an incremental net cannot finish its second step in
    /// time, the first net's answers are used.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,
    /// File containing a token that the host accepts.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Certificate of the authority that signed the host's certificate, in PEM format.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Classified {
    file: PathBuf,
    #[serde(flatten)]
    found: Found,
}

#[derive(Clone, Default, Serialize)]
struct Found {
    /// A classifier's answer.
    #[serde(flatten)]
    best: Option<Label>,
    /// A detector's answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    objects: Option<Vec<Label>>,
    /// False if this is the answer of a first net that was unsure.
    #[serde(rename = "final")]
    is_final: bool,
}

#[derive(Clone, Serialize)]
struct Label {
    class: String,
    /// Probability of the class, 0 to 1.
    confidence: f32,
    /// The left, top, right and bottom edge of an object, as shares of the image.
    #[serde(rename = "box", skip_serializing_if = "Option::is_none")]
    edges: Option<[f32; 4]>,
}

type Client = GrpcInferenceServiceClient<Line>;

pub(super) async fn run(arguments: Args) -> anyhow::Result<()> {
    let mut client = arguments.connect().await?;
    let model = match &arguments.model {
        Some(model) => model.clone(),
        None => only_model(&mut client, &arguments.host).await?,
    };
    let mut net = Net::of(client, model).await?;
    ensure!(
        !net.package.embeds(),
        "{0} gives vectors, not classes; post a file to /v2/models/{0}/classify to get one",
        printable(&net.package.name)
    );
    let mut all = Vec::new();
    for files in arguments.files.chunks(BATCH) {
        let read = |path: &PathBuf| {
            let values = image_file::read(path).and_then(|file| prepare::values(&file, &net.package));
            let values = values.map_err(|why| note!("error: {} cannot be used: {why}", printable_path(path)));
            Some((path.clone(), values.ok()?))
        };
        let read = block_in_place(|| files.iter().filter_map(read).unzip());
        let (files, values): (Vec<PathBuf>, Vec<Vec<i16>>) = read;
        if files.is_empty() {
            continue;
        }
        let due = arguments
            .timeout
            .and_then(|timeout| Instant::now().checked_add(timeout));
        let found = net.classify(&values, due).await?;
        all.extend(
            files
                .into_iter()
                .zip(found)
                .map(|(file, found)| Classified { file, found }),
        );
    }
    arguments.output.print(&all, |all| {
        let boxes = if net.package.variant.finds == Truth::Classes {
            ""
        } else {
            " | >left | >top | >right | >bottom"
        };
        output::table(
            &format!("file | class | >confidence{boxes}"),
            all.iter().flat_map(Classified::rows),
        )
    })?;
    let unsure = all.iter().filter(|one| !one.found.is_final).count();
    if unsure > 0 {
        note!(
            "{unsure} of {} answers are from the first net although it was unsure: the second step did not fit into --timeout",
            all.len()
        );
    }
    let (failed, given) = (arguments.files.len() - all.len(), arguments.files.len());
    ensure!(failed == 0, "{failed} of {given} files could not be used");
    Ok(())
}

impl Classified {
    fn rows(&self) -> Vec<Vec<String>> {
        let (file, found) = (printable_path(&self.file), &self.found);
        let row = |label: &Label| {
            let class = format!("{}{}", label.class, if found.is_final { "" } else { " (unsure)" });
            let mut row = vec![file.clone(), class, percent(Some(label.confidence.into()))];
            row.extend(label.edges.iter().flatten().map(|edge| format!("{edge:.3}")));
            row
        };
        let rows = Vec::from_iter(found.best.iter().chain(found.objects.iter().flatten()).map(row));
        if rows.is_empty() {
            vec![vec![file, "(nothing found)".into()]]
        } else {
            rows
        }
    }
}

impl Args {
    async fn connect(&self) -> anyhow::Result<Client> {
        let is_plain = !self.host.starts_with("https://");
        let address = match self.host.contains("://") {
            true => self.host.clone(),
            false => format!("http://{}", self.host),
        };
        ensure!(
            is_plain == self.ca.is_none(),
            "--host {}: TLS needs both https://HOST:PORT and --ca, the certificate of the authority that signed the host's certificate",
            self.host
        );
        let token = self.token_file.as_deref().map(Token::read).transpose()?;
        let mut endpoint = Endpoint::from_shared(address)
            .with_context(|| format!("--host {}: must be HOST:PORT, or https://HOST:PORT", self.host))?
            .connect_timeout(CONNECT_LIMIT);
        if let Some(ca) = &self.ca {
            let ca = block_in_place(|| local_files::read(ca, CA_BYTES_MAX))?;
            endpoint =
                endpoint.tls_config(ClientTlsConfig::new().ca_certificate(Certificate::from_pem(ca)))?;
        }
        let channel = endpoint.connect().await.with_context(|| {
            format!(
                "no host is responding at {} (start one with `imgcalc host PACKAGE`)",
                self.host
            )
        })?;
        Ok(Client::new(Line::new(channel, Bearer::new(token.as_ref()))))
    }
}

fn refused(status: tonic::Status) -> anyhow::Error {
    match status.code() {
        Code::Unauthenticated => {
            anyhow!("the host requires a valid token; pass one with --token-file FILE")
        }
        _ if status.message().is_empty() => {
            anyhow!(
                "the server is not an `imgcalc host` ({}); check --host",
                status.code()
            )
        }
        _ => anyhow!("{}", printable(status.message())),
    }
}

async fn only_model(client: &mut Client, host: &str) -> anyhow::Result<String> {
    let index = client.repository_index(RepositoryIndexRequest::default()).await;
    let models = index.map_err(refused)?.into_inner().models;
    let names: Vec<String> = models.into_iter().map(|model| model.name).collect();
    match names.as_slice() {
        [only] => Ok(only.clone()),
        _ => bail!("{host} serves {}; choose one with --model", names.join(", ")),
    }
}

/// A net that the host serves.
struct Net {
    client: Client,
    package: Package,
}

/// The host's response to one batch.
enum Reply {
    Answer {
        images: Vec<Found>,
        /// The id under which the host keeps the values of images whose class is not final.
        doubts: Option<InferParameter>,
    },
    /// The host needs all anti-diagonals.
    SendAll,
    /// There was no answer in time.
    Late,
}

impl Net {
    async fn of(mut client: Client, name: String) -> anyhow::Result<Net> {
        let request = ModelMetadataRequest {
            name,
            ..ModelMetadataRequest::default()
        };
        let metadata = client.model_metadata(request).await.map_err(refused)?;
        let package = match envelope::parse_intact(metadata.into_inner().package.as_bytes()) {
            Err(error) if error.is_newer() => bail!("the host's package cannot be read: {error}"),
            package => package.context(OTHER_VERSION)?,
        };
        Ok(Net { client, package })
    }

    /// Classifies images, given their values. The answers are needed by `due`.
    async fn classify(&mut self, images: &[Vec<i16>], due: Option<Instant>) -> anyhow::Result<Vec<Found>> {
        const LATE: &str =
            "the host did not answer within --timeout; allow more time, or try again when it is less busy";
        let keep = self.package.format.keep();
        let mut found = vec![Found::default(); images.len()];
        let mut left: Vec<usize> = (0..images.len()).collect();
        let (mut from, mut doubts) = (0, None);
        if let Some(first) = self.package.first.as_ref().map(|first| first.keep) {
            match self.ask(images, &left, 0..first, None, due).await? {
                Reply::Answer { images, doubts: id } => (found, from, doubts) = (images, first, id),
                Reply::SendAll => {}
                Reply::Late => bail!(LATE),
            }
            left.retain(|&at| !found[at].is_final);
        }
        if left.is_empty() {
            return Ok(found);
        }
        let mut reply = self.ask(images, &left, from..keep, doubts, due).await?;
        if let Reply::SendAll = reply {
            reply = self.ask(images, &left, 0..keep, None, due).await?;
        }
        match reply {
            Reply::Answer { images, .. } => left
                .into_iter()
                .zip(images)
                .for_each(|(at, last)| found[at] = last),
            Reply::SendAll => bail!(OTHER_VERSION),
            // The first net's answers stand, if there are any.
            Reply::Late => ensure!(from > 0, LATE),
        }
        Ok(found)
    }

    /// Sends these anti-diagonals of the selected images.
    async fn ask(
        &mut self,
        images: &[Vec<i16>],
        selected: &[usize],
        diagonals: Range<u16>,
        doubts: Option<InferParameter>,
        due: Option<Instant>,
    ) -> anyhow::Result<Reply> {
        let selected: Vec<&[i16]> = selected.iter().map(|&at| images[at].as_slice()).collect();
        let mut request = ModelInferRequest {
            model_name: self.package.name.clone(),
            inputs: vec![InputTensor {
                name: "image".into(),
                datatype: "BYTES".into(),
                shape: vec![1],
                contents: Some(TensorContents {
                    bytes_contents: vec![prepare::batch(&selected, &self.package, diagonals)?],
                }),
                ..InputTensor::default()
            }],
            parameters: doubts.into_iter().map(|id| ("doubts".into(), id)).collect(),
            ..ModelInferRequest::default()
        };
        if self.package.variant.finds != Truth::Classes {
            // Masks are large, and are not shown.
            let output = |name: &str| RequestedOutput {
                name: name.into(),
                ..RequestedOutput::default()
            };
            request.outputs = ["class", "confidence", "boxes"].map(output).into();
        }
        let time_left = due.map_or(Duration::MAX, |due| due.saturating_duration_since(Instant::now()));
        // Without a budget, the time is too long to be sent.
        if let Ok(us) = time_left.as_micros().try_into() {
            let parameter_choice = Some(ParameterChoice::Int64Param(us));
            request
                .parameters
                .insert("timeout".into(), InferParameter { parameter_choice });
        }
        match timeout(time_left, self.client.model_infer(request)).await {
            Ok(Ok(answer)) => read_answer(answer.into_inner(), selected.len()).context(OTHER_VERSION),
            Ok(Err(status)) if status.code() == Code::FailedPrecondition => Ok(Reply::SendAll),
            Ok(Err(status)) if due.is_none() || status.code() != Code::DeadlineExceeded => {
                Err(refused(status))
            }
            Ok(Err(_)) | Err(_) => Ok(Reply::Late),
        }
    }
}

/// Reads an answer for this number of images.
fn read_answer(mut answer: ModelInferResponse, count: usize) -> Option<Reply> {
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
    let (mut texts, sure, boxes) = (
        output("class")?,
        output("sure").unwrap_or_default(),
        floats("boxes"),
    );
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
        is_final: sure.get(at) != Some(&0),
    };
    let images = Vec::from_iter(
        labels
            .chunks((labels.len() / count).max(1))
            .enumerate()
            .map(image),
    );
    let doubts = answer.parameters.remove("doubts");
    (images.len() == count).then_some(Reply::Answer { images, doubts })
}
