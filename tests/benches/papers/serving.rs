//! Inference time within one point, from files on a disk to answers: a format against the source files and against shrunk JPEG files.

use crate::served::{Served, early};
use imgcalc_bench::{Bench, Figures, Table, fresh, short, wall};
use imgcalc_planning::confirm::paired::Paired;

use imgcalc_shared::task::{Answers, Bits};
use imgcalc_shared::training::Measure;
use imgcalc_tests::answers::{number, text};
use imgcalc_tests::builds::Builds;
use imgcalc_tests::sandbox::files;
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Each round sends another part of the test images.
const ROUNDS: usize = 5;
/// The safer finalist, which leaves more of the allowed loss to early steps, and the next smaller JPEG files.
const FORMAT: &str = "1x1-b14-square-k12-q8";
const SHRUNK: &str = "jpeg444-95x13/16";
const SOURCE: &str = "the source files";

/// One row.
struct Way<'a> {
    name: &'a str,
    served: &'a Served,
    /// The files of all images, once for each step that the client's caller takes.
    files: Vec<Vec<PathBuf>>,
}

/// The builds, and the id of the confirmed one.
pub fn build(bench: &Bench) -> anyhow::Result<(Builds, String)> {
    let builds = Builds::prepare(&bench.folder, &crate::folder("PHOTOS")?, 224)?;
    if !bench.folder.join("base/nets/names/mobile").exists() {
        let base = format!("--base={}/base", bench.folder.display());
        builds.json::<Value>(&[
            "nets",
            "add",
            "timm/mobilenetv4_conv_small.e2400_r224_in1k",
            &base,
            "--name=mobile",
            "--json",
        ])?;
    }
    let build = builds.run("serving", include_str!("serving.toml"))?;
    Ok((builds, build))
}

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let (builds, build) = build(bench)?;
    let source = Served::new(bench, &builds, "source", &[&build, "--files=jpeg-source"])?;
    let alone = Served::new(bench, &builds, "alone", &[&build, "--format", FORMAT])?;
    let steps = Served::new(
        bench,
        &builds,
        "steps",
        &[&build, "--format", FORMAT, "--incremental"],
    )?;

    let jpeg = Served::new(
        bench,
        &builds,
        "jpeg",
        &[&build, "--files", SHRUNK, "--incremental"],
    )?;

    let test = crate::folder("PHOTOS")?.join("test");
    let made = fresh(bench.folder.join("stored"))?;
    let store = |name: &str, verb: &[&str]| {
        let out = made.join(name.replace('/', "-"));
        builds.json::<Value>(
            &[
                verb,
                &[&test.to_string_lossy(), "--json", "--out", &out.to_string_lossy()],
            ]
            .concat(),
        )?;
        anyhow::Ok(images(&out))
    };
    let encoded = store("encoded", &["encode", "--size=224", "--format", FORMAT])?;
    let sizes = early(&jpeg.deployed)
        .iter()
        .chain([&jpeg.deployed])
        .map(|step| text(step, "input"));
    let sizes: Vec<_> = sizes
        .map(|kind| store(kind, &["convert", "--like", &build, "--as", kind]))
        .collect::<Result<_, _>>()?;
    let way = |name, served, files| Way { name, served, files };
    let ways = [
        way(SOURCE, &source, vec![images(&test)]),
        way("shrunk JPEG files", &jpeg, sizes[sizes.len() - 1..].into()),
        way("shrunk JPEG files, one for each step", &jpeg, sizes),
        way("the format", &alone, vec![encoded.clone()]),
        way("the format, in steps", &steps, vec![encoded]),
        way(
            "the same, encoded by the client from the source files",
            &steps,
            vec![images(&test)],
        ),
    ];
    Ok(vec![compare(&ways)?, chosen(&[&steps.deployed, &jpeg.deployed])])
}

fn images(folder: &Path) -> Vec<PathBuf> {
    let mut all = files(folder);
    all.retain(|file| {
        file.extension()
            .is_some_and(|end| ["jpg", "jpeg", "ic"].iter().any(|known| end == *known))
    });
    all.sort_by_key(|file| file.with_extension(""));
    all
}

fn compare(ways: &[Way]) -> anyhow::Result<Table> {
    let count = ways[0].files[0].len();
    let mut right = vec![vec![false; count]; ways.len()];
    let mut times = Figures::default();
    let mut cpu = Figures::default();
    for round in 0..ROUNDS {
        let part: Vec<usize> = (round..count).step_by(ROUNDS).collect();
        for (way, right) in ways.iter().zip(&mut right) {
            let before = way.served.cpu_seconds()?;
            let (result, seconds) = wall(|| way.ask(part.clone(), right));
            result?;
            times.push(way.name, 1e6 * seconds / part.len() as f64);
            cpu.push(way.name, way.served.cpu_seconds()? - before);
        }
    }
    let title = format!("MobileNetV4 on {count} test images; medians of {ROUNDS} rounds");
    let mut table = Table::new(
        title,
        [
            "µs an image",
            "× faster",
            "× less CPU time",
            "bytes stored",
            "accuracy, %",
            "difference",
            "at worst",
        ],
    );
    for (way, own) in ways.iter().zip(&right) {
        let bytes: u64 = way
            .files
            .iter()
            .flatten()
            .map(|file| Ok(file.metadata()?.len()))
            .sum::<std::io::Result<_>>()?;
        let costs = [
            times.median(way.name),
            times.ratio(SOURCE, way.name),
            cpu.ratio(SOURCE, way.name),
            bytes as f64 / count as f64,
        ];
        table.row(
            way.name,
            costs
                .map(short)
                .into_iter()
                .chain(accuracy(own, (way.name != SOURCE).then(|| &right[0][..]))),
        );
    }
    Ok(table)
}

/// The accuracy, and its difference from a reference's with the one-sided 95 % bound, in points.
pub fn accuracy(right: &[bool], reference: Option<&[bool]>) -> Vec<String> {
    let images = right.len() as u32;
    let answers = |right| Answers::Classes {
        sizes: vec![images],
        right: Bits::of(right),
    };
    let paired = reference.map(|reference| {
        Paired::of(
            &[&answers(right)],
            &[&answers(reference)],
            Measure::default(),
            images,
            &[],
        )
    });
    let own = right.iter().filter(|&&is_right| is_right).count() as f64 / f64::from(images);
    let shares = [own].into_iter().chain(
        paired
            .iter()
            .flat_map(|paired| [paired.difference, paired.bounds()[0]]),
    );
    shares.map(|share| format!("{:.2}", 100.0 * share)).collect()
}

fn chosen(deployments: &[&Value]) -> Table {
    let mut table = Table::new(
        "The steps that `imgcalc deploy` chose",
        ["step", "nets", "images that end there, %"],
    );
    for deployed in deployments {
        let mut left = 1.0;
        for (nth, step) in (1..).zip(early(deployed).iter().chain([*deployed])) {
            let share = step["answers"].as_f64().unwrap_or(left);
            left -= share;
            table.row(
                format!("`{}`", text(step, "input")),
                [
                    nth.to_string(),
                    step["nets"].as_u64().unwrap_or(1).to_string(),
                    short(100.0 * share),
                ],
            );
        }
    }
    table
}

impl Way<'_> {
    fn ask(&self, mut left: Vec<usize>, right: &mut [bool]) -> anyhow::Result<()> {
        let deployed = &self.served.deployed;
        let steps = &early(deployed)[..self.files.len() - 1];
        for (nth, all) in self.files.iter().enumerate() {
            let files: Vec<PathBuf> = left.iter().map(|&image| all[image].clone()).collect();
            for (image, answer) in std::mem::take(&mut left)
                .into_iter()
                .zip(self.served.classify(steps.get(nth), &files)?)
            {
                right[image] = all[image]
                    .parent()
                    .is_some_and(|folder| folder.ends_with(text(&answer, "class")));
                if nth < steps.len()
                    && number(&answer, "confidence") < number(&deployed["incremental"], "threshold")
                {
                    left.push(image);
                }
            }
        }
        Ok(())
    }
}
