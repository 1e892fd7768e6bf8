//! Machines whose trainer is missing or does not fit.

use image::ImageFormat;
use imgcalc_tests::answers::attempts;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::{images, programs};

#[test]
fn find_deploy_and_convert_for_a_model_need_no_trainer() {
    let sandbox = Sandbox::without_avif();
    images::class_folders(&sandbox.path("photos"), 60, ImageFormat::Png);
    std::fs::write(sandbox.path("m.onnx"), imgcalc_shared::package::one_convolution()).unwrap();
    let run = |line: &str| {
        let mut command = sandbox.command(&line.split(' ').collect::<Vec<_>>());
        programs::run(command.env("IMGCALC_TRAINER", sandbox.path("absent")))
            .ok()
            .stdout
    };
    let printed = run(
        "find photos --model=m.onnx --kind=numbers --tolerance=1 --lose=50% --mean=0 --std=1 --spec-only",
    );
    let spec = sandbox.path(printed.trim());
    let short = "[confirm]\ntrainings = 0\nformats = ['1x1-b16-square-k16-q40-z20']";
    let text = std::fs::read_to_string(&spec).unwrap();
    std::fs::write(&spec, text.replace("[confirm]", short)).unwrap();
    run(&format!("build {}", printed.trim()));
    run("deploy photos-model --out=package.onnx");
    run("convert photos --no-labels --like=photos-model --as=1x1-b16-square-k16-q40-z20 --out=converted");
    assert!(sandbox.path("package.onnx").is_file() && sandbox.path("converted").is_dir());
}

#[test]
fn a_missing_or_unloadable_trainer_is_named_and_counts_against_the_machine() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 64);
    let spec = sandbox.spec("spec.toml", &Spec::smallest().keeping(&[2]));
    std::fs::write(sandbox.path("libtorch_cpu.so"), "").unwrap();
    for (variable, path, reason) in [
        ("IMGCALC_TRAINER", "absent", "set IMGCALC_TRAINER"),
        ("LD_LIBRARY_PATH", "", "libtorch_cpu.so"),
    ] {
        let mut build = sandbox.command(&["--data-dir", variable, "build", &spec]);
        let refusal = programs::run(build.env(variable, sandbox.path(path))).refused();
        assert!(
            refusal.contains("imgcalc-trainer") && refusal.contains(reason),
            "{refusal}"
        );
        let mut classes: Vec<String> = attempts(&sandbox, variable)
            .into_values()
            .flat_map(|task| task.attempts)
            .filter_map(|attempt| Some(attempt["failure"]["class"].as_str()?.to_string()))
            .filter(|class| class != "preempted")
            .collect();
        classes.dedup();
        assert_eq!(classes, ["machine"]);
    }
}

#[test]
fn a_trainer_refuses_a_worker_of_another_version() {
    let sandbox = Sandbox::new();
    // As the trainer, the shell runs the script that has the subcommand's name.
    let script = r#"IMGCALC_WORKER_VERSION="9$IMGCALC_WORKER_VERSION" exec "$1" unknown"#;
    std::fs::write(sandbox.path("pace"), script).unwrap();
    let mut worker = sandbox.worker(&["pace"]);
    worker
        .arg(programs::program("imgcalc-trainer"))
        .env("IMGCALC_TRAINER", "sh");
    let refusal = programs::run(&mut worker).refused();
    assert!(
        refusal.contains(concat!("but imgcalc-worker has 9", env!("CARGO_PKG_VERSION"))),
        "{refusal}"
    );
}
