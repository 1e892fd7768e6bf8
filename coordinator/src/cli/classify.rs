//! `imgcalc classify`: asks a host to classify images. Sends them in the net's format, and sends high frequencies only if
//! the host needs them.

use super::output::{self, Output, note};
use super::units::percent;
use anyhow::{Context, anyhow, bail, ensure};
use imgcalc_data::{image_file, local_files, prepare};
use imgcalc_proto::inference::grpc_inference_service_client::GrpcInferenceServiceClient;
use imgcalc_proto::inference::{
    InferParameter, InputTensor, ModelInferRequest, ModelInferResponse, ModelMetadataRequest,
    RepositoryIndexRequest, TensorContents,
};
use imgcalc_proto::security::{Bearer, Line, Token};
use imgcalc_shared::package::Package;
use serde::Serialize;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;
use tokio::task::block_in_place;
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
    /// Address of `imgcalc-host`: HOST:PORT, or https://HOST:PORT.
    #[arg(long, default_value = "127.0.0.1:8000", value_name = "ADDRESS")]
    host: String,
    /// Name of the net [default: the only one that the host serves].
    #[arg(long, value_name = "NAME")]
    model: Option<String>,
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
    class: String,
    /// Probability of the class, 0 to 1.
    confidence: f32,
}

type Client = GrpcInferenceServiceClient<Line>;

pub(super) async fn run(arguments: Args) -> anyhow::Result<()> {
    let mut client = arguments.connect().await?;
    let model = match &arguments.model {
        Some(model) => model.clone(),
        None => only_model(&mut client, &arguments.host).await?,
    };
    let mut net = Net::of(client, model).await?;
    let mut all = Vec::new();
    for files in arguments.files.chunks(BATCH) {
        let read = |path: &PathBuf| {
            let values = image_file::read(path).and_then(|file| prepare::values(&file, &net.package));
            let values = values.map_err(|why| note!("error: {} cannot be used: {why}", path.display()));
            Some((path.clone(), values.ok()?))
        };
        let read = block_in_place(|| files.iter().filter_map(read).unzip());
        let (files, values): (Vec<PathBuf>, Vec<Vec<i16>>) = read;
        if files.is_empty() {
            continue;
        }
        let found = net.classify(&values).await?;
        let found = files.into_iter().zip(found);
        all.extend(found.map(|(file, (class, confidence))| Classified {
            file,
            class,
            confidence,
        }));
    }
    arguments.output.print(&all, |all| {
        let row = |one: &Classified| {
            let confidence = percent(Some(one.confidence.into()));
            [one.file.display().to_string(), one.class.clone(), confidence]
        };
        output::table("file | class | >confidence", all.iter().map(row))
    })?;
    let (failed, given) = (arguments.files.len() - all.len(), arguments.files.len());
    ensure!(failed == 0, "{failed} of {given} files could not be used");
    Ok(())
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
                "no host is responding at {}; start one with `imgcalc-host PACKAGE`",
                self.host
            )
        })?;
        Ok(Client::new(Line::new(channel, Bearer::new(token.as_ref()))))
    }
}

fn refused(status: tonic::Status) -> anyhow::Error {
    match status.code() {
        tonic::Code::Unauthenticated => {
            anyhow!("the host requires a valid token; pass one with --token-file FILE")
        }
        _ => anyhow!("{}", status.message()),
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
struct Answer {
    /// Class and probability of each image.
    classes: Vec<(String, f32)>,
    /// For each image, 1 if its class is final, or 0 if the host needs the rest of its values. Absent if the host has all values.
    sure: Option<Vec<u8>>,
    /// The id under which the host keeps the values of images whose class is not final.
    doubts: Option<InferParameter>,
}

impl Net {
    async fn of(mut client: Client, name: String) -> anyhow::Result<Net> {
        let request = ModelMetadataRequest {
            name,
            ..ModelMetadataRequest::default()
        };
        let metadata = client.model_metadata(request).await.map_err(refused)?;
        let package = serde_json::from_str(&metadata.into_inner().package).context(OTHER_VERSION)?;
        Ok(Net { client, package })
    }

    /// The class of each image and its probability. `images` holds the values of each image.
    async fn classify(&mut self, images: &[Vec<i16>]) -> anyhow::Result<Vec<(String, f32)>> {
        let keep = self.package.format.keep();
        let mut found = vec![(String::new(), 0.0); images.len()];
        let mut left: Vec<usize> = (0..images.len()).collect();
        let (mut from, mut doubts) = (0, None);
        if let Some(first) = self.package.first.as_ref().map(|first| first.keep)
            && let Some(answer) = self.ask(images, &left, 0..first, None).await?
        {
            found = answer.classes;
            let sure = answer.sure.unwrap_or_default();
            left.retain(|&at| sure.get(at) == Some(&0));
            (from, doubts) = (first, answer.doubts);
        }
        if left.is_empty() {
            return Ok(found);
        }
        let rest = self.ask(images, &left, from..keep, doubts).await?;
        let answer = match rest {
            Some(answer) => Some(answer),
            None => self.ask(images, &left, 0..keep, None).await?,
        };
        let answer = answer.context(OTHER_VERSION)?;
        for (at, class) in left.into_iter().zip(answer.classes) {
            found[at] = class;
        }
        Ok(found)
    }

    /// Sends these anti-diagonals of the selected images. Returns `None` if the host needs all anti-diagonals.
    async fn ask(
        &mut self,
        images: &[Vec<i16>],
        selected: &[usize],
        diagonals: Range<u16>,
        doubts: Option<InferParameter>,
    ) -> anyhow::Result<Option<Answer>> {
        let selected: Vec<&[i16]> = selected.iter().map(|&at| images[at].as_slice()).collect();
        let request = ModelInferRequest {
            model_name: self.package.name.clone(),
            inputs: vec![InputTensor {
                name: "image".into(),
                datatype: "BYTES".into(),
                shape: vec![1],
                contents: Some(TensorContents {
                    bytes_contents: vec![prepare::batch(&selected, &self.package, diagonals)?],
                }),
            }],
            parameters: doubts.into_iter().map(|id| ("doubts".into(), id)).collect(),
            ..ModelInferRequest::default()
        };
        match self.client.model_infer(request).await {
            Ok(answer) => {
                let answer =
                    read_answer(answer.into_inner()).filter(|answer| answer.classes.len() == selected.len());
                Ok(Some(answer.context(OTHER_VERSION)?))
            }
            Err(status) if status.code() == tonic::Code::FailedPrecondition => Ok(None),
            Err(status) => Err(refused(status)),
        }
    }
}

fn read_answer(mut answer: ModelInferResponse) -> Option<Answer> {
    let mut outputs = answer.raw_output_contents.into_iter();
    let (texts, confidences) = (outputs.next()?, outputs.next()?);
    // Each string starts with a four-byte length.
    let mut texts = texts.as_slice();
    let mut classes = Vec::new();
    for confidence in confidences.as_chunks().0 {
        let (length, rest) = texts.split_first_chunk()?;
        let (class, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        texts = rest;
        classes.push((
            String::from_utf8(class.to_vec()).ok()?,
            f32::from_le_bytes(*confidence),
        ));
    }
    Some(Answer {
        classes,
        sure: outputs.nth(1),
        doubts: answer.parameters.remove("doubts"),
    })
}
