//! Section `cold`: the requests that a build sends to an object store when nothing is cached.
//!
//! The store is a local S3 server behind a proxy that counts requests. The build has one format, so it reads
//! only one prefix of each row group. That needs at least one request for the footer and one for the prefix.

use crate::{Storage, import};
use imgcalc_bench::{Bench, Figures, Table, fresh, repeated};
use imgcalc_tests::programs;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::store::{self, FaultProxy, S3Server};
use std::collections::BTreeSet;

const FORMAT: &str = "1x1-b32-k8-q50";
/// Number of copies of each of the 1,024 crops, and therefore also the number of row groups.
const TIMES: u32 = 2;
const HEAD: &str = "HEAD of a column object";
const FOOTER: &str = "range with the footer";
const PREFIX: &str = "range of the prefix";
const TOGETHER: &str = "together";

/// One row for each kind of request.
pub fn run(bench: &Bench, _: &mut Storage) -> anyhow::Result<Vec<Table>> {
    let server = S3Server::start();
    let proxy = FaultProxy::start(&server.address());
    let (base, env) = (server.url("base"), store::env(&proxy.address()));
    let folder = fresh(bench.folder.join("cold"))?;
    let files = repeated(&bench.folder.join("jpeg96"), folder.join("files"), TIMES)?;
    import::import(&files, &base, &env)?;
    let spec = folder.join("spec.toml");
    one_training(&base).write(&spec);
    proxy.take_answered();
    let mut build = import::imgcalc();
    build
        .arg("--data-dir")
        .arg(folder.join("data"))
        .arg("build")
        .arg(&spec);
    programs::run(build.envs(env)).ok();

    let mut objects = BTreeSet::new();
    let mut bytes = Figures::default();
    for request in proxy.take_answered() {
        if !request.path.contains("/columns/") || request.path.contains('?') {
            continue;
        }
        let kind = match &request.range {
            _ if request.method == "HEAD" => HEAD,
            Some(range) if !range.starts_with("0-") => FOOTER,
            _ => PREFIX,
        };
        bytes.push(kind, request.bytes as f64);
        bytes.push(TOGETHER, request.bytes as f64);
        objects.insert(request.path);
    }
    let objects = objects.len();
    anyhow::ensure!(
        objects > 0,
        "the build read no columns; has the path to the columns changed?"
    );
    let title = format!("Reading {FORMAT} from S3 for the only training of a build, {objects} row groups");
    let mut table = Table::new(title, ["requests", "fewest possible", "bytes"]);
    for (kind, least) in [
        (HEAD, 0),
        (FOOTER, objects),
        (PREFIX, objects),
        (TOGETHER, 2 * objects),
    ] {
        let bytes = bytes.get(kind);
        table.row(
            kind,
            [
                bytes.len() as f64,
                least as f64,
                bytes.iter().fold(0.0, |sum, one| sum + one),
            ],
        );
    }
    Ok(vec![table])
}

/// One format, and one training that reads every image once.
fn one_training(base: &str) -> Spec {
    Spec::tiny()
        .with("base", base)
        .with("dataset", "crops")
        .with("space.samplings", vec!["1x1"])
        .with("space.blocks", vec![32])
        .keeping(&[8])
        .with("training.epochs", 1)
        .without("training.train_images")
        .without("training.validation_images")
        .without("training.test_images")
        .with("buckets.count", 1)
        .with("buckets.sampled", 1)
        .with("workers.count", 1)
        .with("workers.threads", 2)
}
