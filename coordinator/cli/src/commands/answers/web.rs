//! `imgcalc web`: serves the page on this machine.

use crate::run::local::LocalCoordinator;
use crate::show::output;
use anyhow::{Context, ensure};
use imgcalc_client::target::Target;
use imgcalc_program::note;
use imgcalc_proto::security::Token;
use std::net::SocketAddr;
use std::path::PathBuf;
use tokio::io::{AsyncReadExt, stdin};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Loopback address to listen on; port 0 picks a free port.
    #[arg(long, default_value = "127.0.0.1:4780", value_name = "IP:PORT")]
    listen: SocketAddr,
    /// Refuse to start or change builds and workers.
    #[arg(long)]
    read_only: bool,
    /// File with the token that callers need, 32 characters or more [default: a new token each time].
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Also run a coordinator and this many workers on this machine, so that builds can be started from the page.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024), conflicts_with_all = ["to", "read_only"])]
    workers: Option<u16>,
    /// Number of threads for each of these workers.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=1024), requires = "workers")]
    threads: u16,
    /// Exit when stdin is closed, so that this process does not outlive the program that started it.
    #[arg(long, hide = true)]
    until_stdin_closes: bool,
}

pub(crate) async fn run(arguments: Args, target: Target) -> anyhow::Result<()> {
    let listen = arguments.listen;
    ensure!(
        listen.ip().is_loopback(),
        "--listen {listen}: the page is not encrypted, so it needs a loopback address such as 127.0.0.1:4780; to use it from \
         another machine: ssh -L 4780:127.0.0.1:4780 this-machine"
    );
    let token = match &arguments.token_file {
        Some(path) => Token::read(path)?,
        None => Token::random(),
    };
    let listener = TcpListener::bind(listen);
    let listener = listener
        .await
        .with_context(|| format!("cannot listen on {listen}; --listen 127.0.0.1:0 picks a free port"))?;
    let address = listener.local_addr()?;
    let local = match arguments.workers {
        Some(_) => Some(LocalCoordinator::open(&target.data_dir, "imgcalc web").await?),
        None => None,
    };
    tokio::spawn(imgcalc_web::serve(listener, target, &token, arguments.read_only)?);
    output::line(format!("http://{address}/#token={}", token.expose()))?;
    note!(
        "open this link in a browser; anyone who has it can do everything you can. Ctrl-C stops this command safely"
    );
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let end = async {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            () = closed(), if arguments.until_stdin_closes => {}
        }
    };
    match (local, arguments.workers) {
        (Some(local), Some(workers)) => local.work(workers, arguments.threads, end).await,
        _ => {
            end.await;
            Ok(())
        }
    }
}

/// Returns when stdin is closed.
async fn closed() {
    let mut ignored = [0; 64];
    while matches!(stdin().read(&mut ignored).await, Ok(1..)) {}
}
