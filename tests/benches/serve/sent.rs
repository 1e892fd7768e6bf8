//! How much do clients send? For most images, the host needs only the lowest frequencies.

use crate::server::{Kind, Server};
use crate::{ONE_CLIENT, QUALITY, SIDE, Sent, Shared};
use anyhow::Context;
use image::codecs::jpeg::JpegEncoder;
use image::{ExtendedColorType, ImageFormat};
use imgcalc_bench::{Bench, Table, fresh, root};
use imgcalc_tests::builds::Builds;
use serde_json::Value;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::slice;

const SPEC: &str = r#"
space = { samplings = ["1x1"], blocks = [32], keeps = { list = [4, 7, 14] }, quants = [20] }
buckets = { count = 3, sampled = 3, formats_per_bucket = 1 }
net = { name = "small_resnet", width = 16, blocks = [1, 1, 1] }
baselines = { files = [] }

[training]
preset = "small-images"
input = "picture"
epochs = 10
epochs_transfer = 4
learning_rate = 0.1
learning_rate_transfer = 0.05
batch_size = 64
"#;
const FORMAT: &str = "1x1-b32-k14-q20";
/// Accuracy that may be lost.
const LOSE: &str = "1%";

/// Trains a net and a smaller one that answers first, and counts the bytes that arrive at the host.
pub fn sent(bench: &Bench, shared: &mut Shared) -> anyhow::Result<Vec<Table>> {
    let folder = fresh(bench.folder.join("sent"))?;
    let images = root().canonicalize()?.join(".deps/fashion-mnist");
    let builds = Builds::prepare(&folder, &images, SIDE)?;
    let (training, validation) = bench.quick_or((5000, 1000), (10_000, 1000));
    let splits = format!("train_images = {training}\nvalidation_images = {validation}\n");
    builds.run("net", &format!("{SPEC}{splits}"))?;

    let package = folder.join("net.onnx");
    let out = package.display().to_string();
    let deploy = ["deploy", "net", "--format", FORMAT, "--out", &out, "--json"];
    let (files, jpeg) = files(shared, &folder)?;
    let image = Sent::Encoded.bytes(&shared.pictures, FORMAT.parse()?)?;
    // Returns the bytes per image, and the output of `imgcalc deploy`.
    let measure = |more: &[&str], packages: &[&Path]| -> anyhow::Result<(f64, Value)> {
        let deployed = builds.json(&[&deploy, more].concat())?;
        let images = slice::from_ref(&image);
        let mut server = Server::start(
            bench,
            Kind::Ours,
            "sent-host",
            packages,
            ONE_CLIENT,
            images,
            shared.processor,
        )?;
        shared.runtime.block_on(server.ready())?;
        let bytes = counted(server.requests.to, |address| {
            let host = address.to_string();
            let mut arguments = vec!["classify", "--json", "--model", "net", "--host", &host];
            arguments.extend(files.iter().map(String::as_str));
            builds.json(&arguments)
        })?;
        Ok((bytes as f64 / files.len() as f64, deployed))
    };
    let (everything, _) = measure(&[], &[&package])?;
    let first = package.with_extension("first.onnx");
    let (lowest, deployed) = measure(&["--incremental", "--lose", LOSE], &[&package, &first])?;
    let accuracy = |field: &str| {
        let accuracy = deployed["incremental"][field].as_f64();
        anyhow::Ok(100.0 * accuracy.context("a smaller format does not pay off here")?)
    };
    let mut table = Table::new(
        "Sent per image, by `imgcalc classify`",
        ["bytes", "÷ JPEG", "÷ everything", "accuracy, %"],
    );
    table.figures(format!("JPEG files, quality {QUALITY}"), &[jpeg, 1.0]);
    for (what, bytes, accuracy) in [
        ("everything", everything, accuracy("accuracy_alone")?),
        ("lowest frequencies first", lowest, accuracy("accuracy")?),
    ] {
        table.figures(what, &[bytes, bytes / jpeg, bytes / everything, accuracy]);
    }
    Ok(vec![table])
}

/// Writes the test images as files. Returns their paths, and the mean size of a JPEG file.
fn files(shared: &Shared, folder: &Path) -> anyhow::Result<(Vec<String>, f64)> {
    let folder = fresh(folder.join("images"))?;
    let (mut paths, mut bytes) = (Vec::new(), Vec::new());
    for (at, picture) in shared.pictures.iter().enumerate() {
        let (width, height) = (picture.size.width, picture.size.height);
        let path = folder.join(format!("{at}.png"));
        let grey = ExtendedColorType::L8;
        image::save_buffer_with_format(&path, &picture.samples, width, height, grey, ImageFormat::Png)?;
        JpegEncoder::new_with_quality(&mut bytes, QUALITY).encode(&picture.samples, width, height, grey)?;
        paths.push(path.display().to_string());
    }
    let mean = bytes.len() as f64 / paths.len() as f64;
    Ok((paths, mean))
}

/// Calls `ask` with an address that forwards to a server. Returns the number of bytes that the first connection sends.
fn counted(server: SocketAddr, ask: impl FnOnce(SocketAddr) -> anyhow::Result<Value>) -> anyhow::Result<u64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    std::thread::scope(|scope| {
        let sent = scope.spawn(move || -> io::Result<u64> {
            let (client, _) = listener.accept()?;
            let server = TcpStream::connect(server)?;
            let (mut answers, mut to_client) = (server.try_clone()?, client.try_clone()?);
            let back = std::thread::spawn(move || io::copy(&mut answers, &mut to_client));
            let sent = io::copy(&mut &client, &mut &server)?;
            server.shutdown(std::net::Shutdown::Both)?;
            // How the other direction ends does not matter.
            let _ = back.join();
            Ok(sent)
        });
        let answer = ask(address);
        // If `ask` has failed, there may have been no connection yet.
        let _ = TcpStream::connect(address);
        answer?;
        Ok(sent.join().expect("copying does not panic")?)
    })
}
