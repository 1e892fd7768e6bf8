//! Runs the tests of the Python package in `shared/bindings/python`. They read columns from a real build, files
//! that `imgcalc` encoded, and a real object store, and compare them with independently computed values.

use image::{ImageFormat, Rgb, RgbImage};
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::store::{PLACE, S3Server};
use imgcalc_tests::{images, root};
use std::path::Path;
use std::process::Command;

/// Number of row groups in the dataset, each with up to 1,024 images. Split boundaries fall inside row groups.
const ROW_GROUPS: usize = 3;
const IMAGES: u32 = 2600;
/// 75, 20 and 5 % of the images.
const SPLITS: [u32; 3] = [1950, 520, 130];
const SIDE: u32 = 32;
/// The format of the individually encoded files.
const FORMAT: &str = "2x2-r-b16-k12-q20";
const ENCODED: u32 = 20;

/// An image of checks or stripes, with gradients and its own noise. It is already the right size, so it is not scaled.
fn picture(number: u32) -> RgbImage {
    let mut state = u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut noise = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 32) as u8 % 24
    };
    RgbImage::from_fn(SIDE, SIDE, |x, y| {
        let on = match number.is_multiple_of(2) {
            true => (x / 6 + y / 6) % 2 == 0,
            false => y / 5 % 2 == 0,
        };
        let bright = if on { 160 } else { 30 };
        Rgb([x * 2, 60 - y, x + y].map(|ramp| bright + ramp as u8 + noise()))
    })
}

/// Writes PNG files in class folders, and copies the first even-numbered ones to `few`.
fn write_pictures(images: &Path, few: &Path) {
    for class in ["even", "odd"] {
        std::fs::create_dir_all(images.join(class)).expect("a class folder");
    }
    std::fs::create_dir_all(few).expect("a folder");
    for number in 0..IMAGES {
        let class = ["even", "odd"][number as usize % 2];
        let name = format!("{number:04}.png");
        let path = images.join(class).join(&name);
        picture(number)
            .save_with_format(&path, ImageFormat::Png)
            .expect("an image can be written");
        if number < 2 * ENCODED && class == "even" {
            std::fs::copy(&path, few.join(&name)).expect("an image can be copied");
        }
    }
}

/// Creates columns for one family: with factor 1 during the import, and with factor 20 in
/// a build.
fn build_columns(sandbox: &Sandbox) {
    let (images, url) = (sandbox.path("images").display().to_string(), sandbox.url("base"));
    let import = ["data", "import", &images, "--base", &url, "--name", "small"];
    let side = SIDE.to_string();
    let options = ["--size", &side, "--split", "75/20/5"];
    let summary = sandbox
        .imgcalc(&[&import[..], &options, &["--json", "--columns", "1x1-b8-k9-q1"]].concat())
        .json();
    let [train, validation, test] = SPLITS;
    assert_eq!(
        summary["splits"],
        serde_json::json!({"train": train, "validation": validation, "test": test})
    );
    let spec = Spec::tiny()
        .with("dataset", "small")
        .with("space.samplings", vec!["1x1"])
        .with("space.quants", vec![20])
        .with("training.epochs", 1)
        .with("training.batch_size", 64)
        .with("training.train_images", train)
        .with("training.validation_images", validation)
        // The row group with the 30 unused test images gets columns for only some of its images.
        .with("training.test_images", test - 30);
    let spec = sandbox.spec("spec.toml", &spec);
    sandbox.built("data", &spec, &[]);
    for factor in ["-q1/", "-q20/"] {
        let all = sandbox.objects("base", "columns/", "");
        let columns = all
            .iter()
            .filter(|file| file.to_string_lossy().contains(factor))
            .count();
        assert_eq!(columns, ROW_GROUPS, "{all:?}");
    }
}

/// Imports a second dataset, which has no columns.
fn import_other(sandbox: &Sandbox) {
    let (others, url) = (sandbox.path("others").display().to_string(), sandbox.url("base"));
    sandbox
        .imgcalc(&[
            "data", "import", &others, "--base", &url, "--name", "other", "--size", "32",
        ])
        .ok();
}

/// Folders with Python packages, set up by `make setup-test-all`.
fn packages(names: &[&str]) -> String {
    let folder = |name: &&str| {
        let folder = root().join(".deps").join(name);
        assert!(
            folder.is_dir(),
            "there is no {}; run `make setup-test-all`",
            folder.display()
        );
        folder.display().to_string()
    };
    names.iter().map(folder).collect::<Vec<_>>().join(":")
}

#[test]
fn the_scripts_of_ci_pass_their_tests() {
    let mut unittest = Command::new("python3");
    unittest.args(["-B", "-m", "unittest", "test_ci"]);
    programs::run(unittest.current_dir(root().join(".ci"))).ok();
}

#[test]
fn the_export_scripts_pass_their_tests() {
    let sandbox = Sandbox::new();
    let python = Command::new(root().join(".deps/pytorch-cpu/bin/python3"));
    let mut unittest = sandbox.marked(python, &["-m", "unittest", "discover"]);
    unittest
        .current_dir(root().join("worker/export"))
        .envs(programs::python_with_nets())
        .env("HF_HUB_OFFLINE", "1");
    programs::start(&mut unittest).finish(PATIENCE).ok();
}

#[test]
fn the_python_package_reads_what_the_programs_wrote() {
    let sandbox = Sandbox::without_avif();
    write_pictures(&sandbox.path("images"), &sandbox.path("few"));
    images::class_folders(&sandbox.path("others"), 20, ImageFormat::Png);
    build_columns(&sandbox);
    import_other(&sandbox);
    sandbox
        .imgcalc(&["encode", "few", "--format", FORMAT, "--out", "files"])
        .ok();

    let server = S3Server::start();
    let path = |name: &str| sandbox.path(name).display().to_string();
    let test = |python: &Path, packages: String, which: &[&str]| {
        let pytest = ["-m", "pytest", "-p", "no:cacheprovider", "--color=no"];
        let mut pytest = sandbox.marked(Command::new(python), &pytest);
        pytest
            .args(which)
            .current_dir(root().join("shared/bindings/python"))
            .envs(server.env())
            .env("PYTHONPATH", packages)
            // This way, Python compiles PyTorch only once and writes nothing next to the sources.
            .env("PYTHONPYCACHEPREFIX", root().join("target/python-cache"))
            // By default, Matplotlib writes to the home folder.
            .env("MPLCONFIGDIR", root().join("target/python-cache"))
            .env("IMGCALC_TEST_IMAGES", path("images"))
            .env("IMGCALC_TEST_BASE", path("base"))
            .env("IMGCALC_TEST_FILES", path("files"))
            .env("IMGCALC_TEST_FORMAT", FORMAT)
            .env("IMGCALC_TEST_PROGRAM", programs::program("imgcalc"))
            .env("IMGCALC_TEST_PLACE", format!("s3://{PLACE}"));
        let printed = programs::start(&mut pytest).finish(PATIENCE).ok();
        assert!(
            printed.stdout.contains(" passed") && !printed.stdout.contains(" skipped"),
            "{}",
            printed.stdout
        );
    };
    let all = packages(&["python-package", "python", "trackers"]);
    test(Path::new("python3"), all, &["tests", "--ignore=tests/pytorch"]);
    // PyTorch is installed with its own Python and NumPy.
    let own = packages(&[
        "pytorch-cpu/lib/python3.11/site-packages",
        "python-package",
        "python",
        "pretrained",
    ]);
    test(
        &root().join(".deps/pytorch-cpu/bin/python3"),
        own,
        &["tests/pytorch"],
    );
}
