//! `imgcalc-host`: serves packages written by `imgcalc deploy`.

use anyhow::{Context, ensure};
use axum::Router;
use axum::http::HeaderValue;
use axum_server::Handle;
use axum_server::tls_rustls::RustlsConfig;
use clap::Parser;
use imgcalc_host::arrival::Stamping;
use imgcalc_host::nets::{File, Nets};
use imgcalc_host::{limits, server};
use imgcalc_infer::audit;
use imgcalc_infer::batches::BATCH_MAX;
use imgcalc_infer::runtime::{Device, Runtime};
use imgcalc_program::logging;
use imgcalc_proto::security::AcceptedTokens;
use imgcalc_shared::model::AUDIT_SHARE;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

/// Time allowed for in-flight requests to finish after a shutdown signal.
const LAST_REQUESTS: Duration = Duration::from_secs(30);

/// Serves trained nets over the Open Inference Protocol, which Triton and KServe also use.
///
/// For a quick test: curl --data-binary @photo.jpg http://127.0.0.1:8000/v2/models/NAME/classify
#[derive(Debug, Parser)]
#[command(name = "imgcalc-host", version = imgcalc_version::VERSION)]
struct Cli {
    /// Packages written by `imgcalc deploy`. Each is served under the name of its build. A package that is replaced is
    /// reloaded without interruption.
    #[arg(required_unless_present = "check", value_name = "PACKAGE")]
    packages: Vec<PathBuf>,
    /// Only check that ONNX Runtime runs on --device.
    #[arg(long)]
    check: bool,
    /// Address to listen on. An address that other machines can reach requires --certificate, --key and --token-file.
    #[arg(long, default_value = "127.0.0.1:8000", value_name = "IP:PORT")]
    listen: SocketAddr,
    /// Certificate chain for TLS, in PEM format.
    #[arg(long, value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// Private key of the certificate, in PEM format.
    #[arg(long, value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,
    /// File with the accepted tokens, one per line, each at least 32 characters long.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Website whose pages may send requests to this host, such as https://example.org. Can be given several times.
    #[arg(long, value_name = "ORIGIN", value_parser = server::parse_origin)]
    allow_origin: Vec<HeaderValue>,
    /// Where the nets run: cpu, cuda, or cuda:N for the GPU with number N. A GPU needs the library from onnxruntime-gpu.
    #[arg(long, default_value = "cpu")]
    device: Device,
    /// Number of threads for each net.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    threads: u16,
    /// For packages with students: the share of their answers that the model checks, from 0 to 1. It grows for a while if many differ.
    #[arg(long, default_value_t = AUDIT_SHARE, value_name = "SHARE", value_parser = audit::parse_share)]
    audit: f64,
    /// The ONNX Runtime library [default: libonnxruntime.so on the library search path].
    #[arg(long, value_name = "FILE", env = "ORT_DYLIB_PATH")]
    onnxruntime: Option<PathBuf>,
}

fn main() -> ExitCode {
    let cli: Cli = imgcalc_program::arguments::parse();
    logging::init("warn,imgcalc_host=info,imgcalc_infer=info");
    let Err(error) = run(cli) else {
        return ExitCode::SUCCESS;
    };
    logging::fatal(error);
    ExitCode::FAILURE
}

fn run(cli: Cli) -> anyhow::Result<()> {
    ensure!(
        cli.listen.ip().is_loopback() || (cli.certificate.is_some() && cli.token_file.is_some()),
        "--listen {}: other machines can reach this address, so it needs --certificate, --key and --token-file; without them, \
         use a loopback address such as 127.0.0.1:8000",
        cli.listen
    );
    let tokens = cli.token_file.as_deref().map(AcceptedTokens::read).transpose()?;
    let runtime = Runtime::load(cli.onnxruntime.as_deref(), cli.device, cli.threads.into())?;
    if cli.check {
        return Ok(runtime.check()?);
    }
    // This scheduler runs tasks strictly in order, so requests are accepted or refused before a net takes the only core.
    let mut scheduler = match std::thread::available_parallelism().map(usize::from) {
        Ok(1) => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    // A round reads about one batch of requests, and the rest wait in the kernel. Otherwise, the nets would wait until every
    // connection has been read. A request takes a few steps, and the next round must not start among them.
    scheduler
        .max_io_events_per_tick(BATCH_MAX)
        .event_interval(8 * BATCH_MAX as u32);
    let scheduler = scheduler.enable_all().build()?;
    let _entered = scheduler.enter();
    let (nets, files) = Nets::open(runtime, cli.packages, cli.audit)?;
    let tls = cli.certificate.zip(cli.key);
    let nets = Arc::new(nets);
    let router = server::router(Arc::clone(&nets), tokens, cli.allow_origin);
    scheduler.block_on(serve(cli.listen, tls, router, nets, files))
}

async fn serve(
    address: SocketAddr,
    tls: Option<(PathBuf, PathBuf)>,
    router: Router,
    nets: Arc<Nets>,
    files: Vec<File>,
) -> anyhow::Result<()> {
    let listener = TcpListener::bind(address).with_context(|| format!("cannot listen on {address}"))?;
    listener.set_nonblocking(true)?;
    limits::prepare(&listener)?;
    let stamping = Stamping::of(&listener);
    let address = listener.local_addr()?;
    let names: Vec<String> = nets
        .all()
        .iter()
        .map(|served| served.package.name.clone())
        .collect();
    let scheme = if tls.is_some() { "https" } else { "http" };
    let serving = format!("serving {} on {scheme}://{address}", names.join(", "));
    let router = router.into_make_service();
    tokio::spawn(nets.follow(files));
    let handle = Handle::new();
    tokio::spawn(end(handle.clone()));
    match tls {
        Some((certificate, key)) => {
            let config = RustlsConfig::from_pem_file(&certificate, &key).await;
            let config = config.with_context(|| {
                format!(
                    "{} and {} cannot be used for TLS",
                    certificate.display(),
                    key.display()
                )
            })?;
            logging::note(serving);
            let server = axum_server::from_tcp_rustls(listener, config)?.map(|tls| tls.acceptor(stamping));
            limits::apply(server).handle(handle).serve(router).await?;
        }
        None => {
            logging::note(serving);
            let server = axum_server::from_tcp(listener)?.acceptor(stamping);
            limits::apply(server).handle(handle).serve(router).await?;
        }
    }
    Ok(())
}

/// Waits for a shutdown signal. After that, only in-flight requests are answered.
async fn end(handle: Handle<SocketAddr>) -> std::io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    handle.graceful_shutdown(Some(LAST_REQUESTS));
    Ok(())
}
