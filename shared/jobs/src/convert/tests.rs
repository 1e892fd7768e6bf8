mod accounts;
mod faithful;
mod joined;
mod labels;
mod steps;

use super::{Account, Conversion, Recipe, Request, Run, Summary, verify};
use image::{DynamicImage, ImageFormat, RgbImage};
use imgcalc_data::Base;
use imgcalc_data::import::{Options, import};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{ConversionOutcome, ConversionStep, Portion, Storage};
use std::io::Cursor;
use std::path::{Path, PathBuf};

const FORMAT: &str = "1x1-b8-k3-q20";

/// For a build whose classes are `a` and `b`.
pub(crate) fn request(source: &Path, storage: &str, fit: &str, side: u32) -> Request {
    request_like(photo, source, storage, fit, side)
}

/// `photo` makes the images of the build.
fn request_like(
    photo: fn(u32, &str) -> Vec<u8>,
    source: &Path,
    storage: &str,
    fit: &str,
    side: u32,
) -> Request {
    let sample = tempfile::tempdir().unwrap();
    for (nth, name) in (0..).zip(["a/0.png", "a/1.png", "b/2.png", "b/3.png"]) {
        put(&sample.path().join(name), &photo(nth, name));
    }
    let base = Base::open("memory://").unwrap();
    let options = Options {
        source: sample.path().into(),
        name: "d".into(),
        size: Some(Size::square(side)),
        fit: fit.parse().ok(),
        ..Options::default()
    };
    let dataset = import(&base, &options, &()).unwrap().manifest.digest;
    let storage = storage
        .parse()
        .map_or_else(|_| Storage::Files(storage.parse().unwrap()), Storage::Format);
    Request {
        source: source.to_str().unwrap().into(),
        name: "d".into(),
        recipe: Recipe::new(&base, &dataset, None, storage).unwrap(),
        labels: Default::default(),
        classes: Vec::new(),
        prefix: None,
        copy_labels: false,
        keeps_places: false,
    }
}

/// What `imgcalc convert` does.
pub(crate) fn run(out: &Base, request: &Request) -> anyhow::Result<Summary> {
    let mut run = Run::local(out.clone(), request.clone(), "build")?;
    let summary = all_steps(&[Portion::WHOLE], |step| run.prepare(&step, &())?.execute(&()))?;
    run.summary(&summary)
}

/// Calls `execute` with the steps of a run in their order, and returns the summary.
fn all_steps(
    portions: &[Portion],
    mut execute: impl FnMut(ConversionStep) -> anyhow::Result<ConversionOutcome>,
) -> anyhow::Result<ObjectRef> {
    let mut rounds = Vec::new();
    while let ConversionOutcome::Planned(planned) = execute(ConversionStep::Plan {
        turn: rounds.len() as u32,
    })? && planned.units > 0
    {
        let round = planned.round;
        for &portion in portions {
            execute(ConversionStep::Read { round, portion })?;
        }
        if planned.is_mixed {
            execute(ConversionStep::Count { round })?;
            for &portion in portions {
                execute(ConversionStep::Mix { round, portion })?;
            }
        }
        execute(ConversionStep::End { round })?;
        rounds.push(round);
        if !planned.is_resumed {
            break;
        }
    }
    match execute(ConversionStep::Close { rounds })? {
        ConversionOutcome::Closed { summary, .. } => Ok(summary),
        other => panic!("{other:?}"),
    }
}

pub(crate) fn tar_of(files: &[(impl AsRef<Path>, Vec<u8>)]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        tar.append_data(&mut header, name, &bytes[..]).unwrap();
    }
    tar.into_inner().unwrap()
}

fn put(path: &Path, bytes: &[u8]) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, bytes).unwrap();
}

fn encoded(image: impl Into<DynamicImage>, name: &str) -> Vec<u8> {
    let mut file = Cursor::new(Vec::new());
    image
        .into()
        .write_to(&mut file, ImageFormat::from_path(name).unwrap())
        .unwrap();
    file.into_inner()
}

/// 64 pixels wide and 32 high.
fn photo(seed: u32, name: &str) -> Vec<u8> {
    encoded(
        RgbImage::from_fn(64, 32, |x, y| {
            [4 * x, 8 * y, 50 * seed + x].map(|level| level as u8).into()
        }),
        name,
    )
}

/// The folders `source` and `out`, and a conversion to 16 pixels.
struct Bench {
    folder: tempfile::TempDir,
    out: Base,
    request: Request,
}

impl Bench {
    fn new(storage: &str, fit: &str, photos: &[&str]) -> Bench {
        let folder = tempfile::tempdir().unwrap();
        let bench = Bench {
            out: Base::open(folder.path().join("out").to_str().unwrap()).unwrap(),
            request: request(&folder.path().join("source"), storage, fit, 16),
            folder,
        };
        (0..)
            .zip(photos)
            .for_each(|(seed, name)| bench.put(name, photo(seed, name)));
        bench
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn put(&self, name: &str, bytes: impl AsRef<[u8]>) {
        put(&self.path("source").join(name), bytes.as_ref());
    }

    fn delete(&self, name: &str) {
        std::fs::remove_file(self.path(name)).unwrap();
    }

    fn result(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.path("out").join(name)).expect(name)
    }

    fn text(&self, name: &str) -> String {
        String::from_utf8(self.result(name)).unwrap()
    }

    /// A verification must agree with the run.
    fn convert(&self) -> Account {
        let account = run(&self.out, &self.request).unwrap().account;
        let verified = self.verify();
        assert_eq!(
            (counts(&verified), &verified.losses),
            (counts(&account), &account.losses),
            "{verified:?}"
        );
        account
    }

    fn refusal(&self) -> String {
        format!("{:#}", run(&self.out, &self.request).err().expect("a refusal"))
    }

    fn verify(&self) -> Account {
        verify(self.out.clone(), self.request.clone(), 0, &()).unwrap().0
    }
}

/// Converted, adjusted, copied, ignored and missing.
fn counts(account: &Account) -> [u64; 5] {
    let others = account.others;
    [
        account.converted,
        others.adjusted,
        others.copied,
        others.ignored,
        account.missing.len() as u64,
    ]
}
