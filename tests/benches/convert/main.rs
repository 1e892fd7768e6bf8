//! `make bench-convert PHOTOS=folder`: `imgcalc convert` as a whole command. The folder has class folders of photographs.
//!
//! - `growth`: 100,000 and a million small images, from shards on a loopback S3 server to columns there.
//! - `core`: the photographs to 224 pixels on one core, against Pillow.

use anyhow::Context;
use imgcalc_bench::{Bench, Figures, Peer, Section, Table, fresh, number, number_in, root, setting};
use imgcalc_data::{Base, Limits};
use imgcalc_tests::images::{jpeg, shard};
use imgcalc_tests::programs::{self, python_with_nets};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::store::{Emulator, FaultProxy};
use serde_json::{Value, json};

const SECTIONS: [Section<Converting>; 2] = [("growth", growth), ("core", core)];
const FORMAT: &str = "1x1-b16-square-k16-q16-z20";
const MODEL: &str = "timm/mobilenetv4_conv_small.e2400_r224_in1k";
const SHARD: u32 = 10_000;

struct Converting {
    sandbox: Sandbox,
    peer: Peer,
}

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |bench| {
        let sandbox = Sandbox::new();
        std::os::unix::fs::symlink(
            root().join(setting("PHOTOS").context("give the photographs as PHOTOS=folder")?),
            sandbox.path("photos"),
        )?;
        let mut peer = Peer::start("tests/benches/convert/peer_convert.py", &["pretrained"])?;
        bench.note(&format!("Peer: {}.", peer.versions(&["pillow"])?));
        Ok(Converting { sandbox, peer })
    })
}

impl Converting {
    fn run(
        &mut self,
        line: &str,
        variables: &[(String, String)],
        cores: Option<u32>,
    ) -> anyhow::Result<Value> {
        let program = programs::program("imgcalc").display().to_string();
        let command = Vec::from_iter([&*program, "--data-dir=data"].into_iter().chain(line.split(' ')));
        self.peer.ask(&json!({"do": "run", "command": command, "folder": self.sandbox.path(""), "variables": variables, "cores": cores}))
    }

    /// A build that only gives the size.
    fn build(&mut self, name: &str, side: u32) -> anyhow::Result<()> {
        self.run(
            &format!("data import photos --base base --name {name} --size {side} --limit 100"),
            &[],
            None,
        )?;
        self.sandbox.built(
            "data",
            &self.sandbox.spec(
                "spec.toml",
                &Spec::smallest().with("name", name).with("dataset", name),
            ),
            &[],
        );
        Ok(())
    }
}

fn growth(bench: &Bench, own: &mut Converting) -> anyhow::Result<Vec<Table>> {
    own.build("small", 32)?;
    let store = Emulator::seaweedfs();
    let mut variables = store.env();
    let source = Base::open_with(&store.url("source"), &variables, Limits::default())?;
    let (_, address) = variables
        .iter_mut()
        .find(|(name, _)| name.starts_with("AWS_ENDPOINT"))
        .context("the store has no address")?;
    let proxy = FaultProxy::start(address.trim_start_matches("http://"));
    *address = format!("http://{}", proxy.address());
    let distinct = Vec::from_iter((0..1000).map(jpeg));
    let mut table = Table::new(
        "Shards of 10,000 images, sorted by class, to columns of 32 pixels; all cores",
        [
            "seconds",
            "peak MiB",
            "requests per 1,000 images",
            "bytes read ÷ the shards'",
        ],
    );
    let mut bytes = 0;
    for shards in bench.quick_or([0..2, 2..20], [0..10, 10..100]) {
        let images = shards.end * SHARD;
        for nth in shards {
            let file = own.sandbox.path("shard");
            shard(
                &file,
                (nth * SHARD..(nth + 1) * SHARD)
                    .map(|key| (key, nth, distinct[key as usize % distinct.len()].clone())),
            );
            bytes += source
                .put(&format!("train-{nth:04}.tar"), std::fs::read(file)?)?
                .bytes;
        }
        let line = format!(
            "convert {} --like small --as {FORMAT} --out {}",
            source.url(),
            store.url(&images.to_string())
        );
        let measured = own.run(&line, &variables, None)?;
        let requests = proxy.take_answered();
        let read: usize = requests.iter().map(|request| request.bytes).sum();
        table.figures(
            format!("{images} images, {} MB", bytes / 1_000_000),
            &[
                number_in(&measured, "seconds")?,
                number_in(&measured, "memory")?,
                1000.0 * requests.len() as f64 / f64::from(images),
                read as f64 / bytes as f64,
            ],
        );
    }
    Ok(vec![table])
}

fn core(bench: &Bench, own: &mut Converting) -> anyhow::Result<Vec<Table>> {
    own.build("training", 224)?;
    let find = format!(
        "find photos --model {MODEL} --name model --store input --resize stretch --filter bilinear --limit 100 --lose 50% --spec-only"
    );
    let variables = python_with_nets().map(|(name, value)| (name.into(), value));
    own.run(&find, &variables, None)?;
    let spec = own.sandbox.path("data/specs/model.toml");
    std::fs::write(
        &spec,
        std::fs::read_to_string(&spec)?.replace(
            "[confirm]",
            &format!("[confirm]\ntrainings = 0\nformats = [{FORMAT:?}]"),
        ),
    )?;
    own.run("build data/specs/model.toml", &variables, None)?;
    let photos = own.sandbox.path("photos");
    let images = files(&photos).len();
    let mut table = Table::new(
        format!("Photographs per second on one core; {images} files"),
        ["ours", "Pillow", "ours ÷ Pillow"],
    );
    for like in ["training", "model"] {
        for (label, storage, kind) in [
            ("JPEG 75", "jpeg-75", "JPEG"),
            ("WebP 75", "webp-75", "WEBP"),
            ("columns against JPEG 75", FORMAT, "JPEG"),
        ] {
            let mut rates = Figures::default();
            for _ in 0..number("ROUNDS", bench.quick_or(1, 3))? {
                let out = fresh(own.sandbox.path("out"))?;
                let ours = own.run(
                    &format!("convert photos --like {like} --as {storage} --out out"),
                    &[],
                    Some(1),
                )?;
                let theirs = own.peer.ask(&json!({"do": "pillow", "source": photos, "out": out, "settings": {"format": kind, "optimize": true}, "is_exact": like == "model"}))?;
                rates.push("ours", images as f64 / number_in(&ours, "seconds")?);
                rates.push("Pillow", images as f64 / number_in(&theirs, "seconds")?);
            }
            table.figures(
                format!("for a {like}: {label}"),
                &[
                    rates.median("ours"),
                    rates.median("Pillow"),
                    rates.ratio("ours", "Pillow"),
                ],
            );
        }
    }
    Ok(vec![table])
}
