//! Models on the two mocks of a GPU for ONNX Runtime. The Python files in `mock_gpus` assert counts, and never times.

use imgcalc_tests::programs::{self, PATIENCE, python_with_nets};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use std::process::Command;

fn pytest(file: &str) {
    let sandbox = Sandbox::new();
    let file = root().join("tests/system/extended/mock_gpus").join(file);
    let arguments = [
        "-m",
        "pytest",
        "-q",
        "--tb=short",
        "-p",
        "no:cacheprovider",
        "--basetemp=tmp",
    ];
    let mut command = sandbox.marked(Command::new(&python_with_nets()[0].1), &arguments);
    let folders = [
        ".deps/pretrained",
        ".deps/onnxruntime",
        ".deps/python-package",
        "tests/gpu",
    ];
    let folders = std::env::join_paths(folders.map(|folder| root().join(folder))).unwrap();
    let imgcalc = sandbox.command(&[]);
    let variables = imgcalc
        .get_envs()
        .filter_map(|(name, value)| Some((name, value?)));
    command
        .arg(file)
        .envs(variables)
        .envs(python_with_nets())
        .env("PYTHONPATH", folders)
        .env("HF_HUB_OFFLINE", "1")
        .env("HF_HUB_CACHE", sandbox.path("no-hub"))
        .env("IMGCALC", imgcalc.get_program());
    programs::start(&mut command).finish(2 * PATIENCE).ok();
}

#[test]
fn predict_gives_full_batches_to_every_usable_gpu() {
    pytest("test_predict.py");
}

#[test]
fn the_predictor_and_the_host_keep_one_session_for_each_net() {
    pytest("test_serving.py");
}

#[test]
fn find_and_the_doctor_use_every_gpu_and_name_a_bad_one() {
    pytest("test_machine.py");
}

#[test]
fn trainings_share_a_gpu_and_its_images_without_changing_each_other() {
    pytest("test_training.py");
}

#[test]
fn a_joint_search_uses_every_gpu_and_is_timed_where_it_will_be_served() {
    pytest("test_search.py");
}
