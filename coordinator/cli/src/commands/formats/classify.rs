//! `imgcalc classify`: asks a host to classify images. Sends them in the net's format, and sends high frequencies only if
//! the host needs them.

mod net;

use crate::show::output::{self, Growing, Output};
use anyhow::{Context, anyhow, bail, ensure};
use futures::StreamExt;
use imgcalc_client::units::percent;
use imgcalc_data::{image_file, local_files};
use imgcalc_infer::Image;
use imgcalc_jobs::predict::image_paths;
use imgcalc_program::{note, printable, printable_path};
use imgcalc_proto::inference::RepositoryIndexRequest;
use imgcalc_proto::inference::grpc_inference_service_client::GrpcInferenceServiceClient;
use imgcalc_proto::security::{Bearer, Line, Token};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::model;
use net::Net;
use std::sync::Arc;

use serde::Serialize;

use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

use tonic::Code;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

/// Maximum number of images in one request. Encoding them together takes fewer bytes.
const BATCH: usize = 64;
/// A column of names is padded to at most so many characters.
const WIDTH_MAX: usize = 200;
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// Number of batches that are under way at a time, so that the host has work while the next frequencies travel.
const IN_FLIGHT: usize = 3;
/// Maximum size of the certificate file, in bytes.
const CA_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Image files, .ic files in the net's format, or folders with either.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Address of `imgcalc host`: HOST:PORT, or https://HOST:PORT.
    #[arg(long, default_value = "127.0.0.1:8000", value_name = "ADDRESS")]
    host: String,
    /// Name of the net [default: the only one that the host serves].
    #[arg(long, value_name = "NAME")]
    model: Option<String>,
    /// Latency budget for every 64 images, for example 50ms. If an incremental net cannot finish its steps in
    /// time, the latest answers are used.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,
    /// Send the next frequencies of all images while a step runs. That saves a round trip, and costs bytes.
    #[arg(long)]
    prefetch: bool,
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
    /// The labels that reach a model's threshold.
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<Vec<Label>>,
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

pub(crate) async fn run(arguments: Args) -> anyhow::Result<()> {
    let mut client = arguments.connect().await?;
    let model = match &arguments.model {
        Some(model) => model.clone(),
        None => only_model(&mut client, &arguments.host).await?,
    };
    let net = Arc::new(Net::of(client, model, arguments.prefetch).await?);
    ensure!(
        matches!(
            net.package.answer(),
            model::Answer::Class | model::Answer::Labels | model::Answer::Objects
        ),
        "{0} gives neither classes nor objects; post a file to /v2/models/{0}/classify to get its answer",
        printable(&net.package.name)
    );
    let (files, unusable) = block_in_place(|| arguments.files())?;
    // With a latency budget, batches must not wait for each other.
    let at_once = if arguments.timeout.is_some() { 1 } else { IN_FLIGHT };
    let batches = files
        .chunks(BATCH)
        .map(|files| tokio::spawn(classify(Arc::clone(&net), files.to_vec(), arguments.timeout)));
    let mut batches = futures::stream::iter(batches).buffered(at_once);
    let boxes = if net.package.variant.finds == Truth::Classes {
        ""
    } else {
        " | >left | >top | >right | >bottom"
    };
    // The columns of all batches must line up.
    let names = files
        .iter()
        .map(|file| printable_path(file).chars().count())
        .max();
    let classes = net
        .package
        .classes
        .iter()
        .map(|class| class.chars().count())
        .max();
    let widths = [names, classes].map(|width| width.filter(|_| files.len() > BATCH).unwrap_or(0));
    let table = |some: &[Classified]| {
        let headings = format!(
            "{:2$} | {:3$} | >confidence{boxes}",
            "file",
            "class",
            widths[0].min(WIDTH_MAX),
            widths[1].min(WIDTH_MAX)
        );
        output::table(&headings, some.iter().flat_map(Classified::rows))
    };
    let mut list = Growing::new(arguments.output);
    let mut answered = 0;
    let mut unsure = 0;
    while let Some(batch) = batches.next().await {
        let some = batch??;
        list.add(&some, table)?;
        answered += some.len();
        unsure += some.iter().filter(|one| !one.found.is_final).count();
    }
    list.end()?;
    if unsure > 0 {
        note!(
            "{unsure} of {answered} answers are from an early step although it was unsure: the next one did not fit into --timeout"
        );
    }
    let given = files.len() + unusable;
    let failed = given - answered;
    ensure!(failed == 0, "{failed} of {given} files could not be used");
    Ok(())
}

async fn classify(
    net: Arc<Net>,
    files: Vec<PathBuf>,
    timeout: Option<Duration>,
) -> anyhow::Result<Vec<Classified>> {
    let read = |path: PathBuf| {
        let image = image_file::read(&path).and_then(|file| net.image(file).map_err(|why| why.to_string()));
        let image = image
            .map_err(|why| note!("error: {} cannot be used: {why}", printable_path(&path)))
            .ok()?;
        Some((path, image))
    };
    let (files, images): (Vec<PathBuf>, Vec<Image>) =
        block_in_place(|| files.into_iter().filter_map(read).unzip());
    let found = net
        .classify(
            &images,
            timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
        )
        .await?;
    Ok(files
        .into_iter()
        .zip(found)
        .map(|(file, found)| Classified { file, found })
        .collect())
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
        let several = found.objects.iter().chain(&found.labels).flatten();
        let rows = Vec::from_iter(found.best.iter().chain(several).map(row));
        if rows.is_empty() {
            vec![vec![file, "(nothing found)".into()]]
        } else {
            rows
        }
    }
}

impl Args {
    /// With the images of each folder in its place, and the number of those that cannot be used.
    fn files(&self) -> anyhow::Result<(Vec<PathBuf>, usize)> {
        let mut files = Vec::new();
        let mut unusable = 0;
        for path in &self.files {
            if !path.is_dir() {
                files.push(path.clone());
                continue;
            }
            let (images, skipped) = image_paths(path).with_context(|| printable_path(path))?;
            ensure!(
                !images.is_empty() || !skipped.is_empty(),
                "{} holds no image files",
                printable_path(path)
            );
            for one in &skipped {
                note!(
                    "error: {} cannot be used: {}",
                    printable_path(&path.join(&one.name)),
                    printable(&one.reason)
                );
            }
            unusable += skipped.len();
            files.extend(images);
        }
        Ok((files, unusable))
    }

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
