//! An import, a build and the Python package on Google Cloud Storage and Azure Blob Storage.

use crate::object_store::{Client, on_disk};
use imgcalc_tests::answers::Outcome;
use imgcalc_tests::programs;
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::store::Emulator;
use std::process::Command;

/// Compares the columns of two bases, also in a forked process.
const COMPARE: &str = "
import multiprocessing, sys, imgcalc, numpy
disk, store = (imgcalc.Dataset(base, 'fashion', format='1x1-b8-k2-q20') for base in sys.argv[1:])
def compare():
    assert len(store) and all(map(numpy.array_equal, disk.arrays(), store.arrays()))
child = multiprocessing.get_context('fork').Process(target=compare)
child.start()
compare()
child.join()
sys.exit(child.exitcode)
";

#[test]
fn a_build_in_each_cloud_gives_the_result_of_one_on_disk() {
    let sandbox = Sandbox::new();
    let (digest, expected) = on_disk(&sandbox);
    let columns = |client: &Client, base: &str| {
        client
            .run(&[
                "data",
                "columns",
                "fashion",
                "--base",
                base,
                "--format",
                "1x1-b8-k2-q20",
            ])
            .ok();
    };
    columns(
        &Client {
            sandbox: &sandbox,
            env: Vec::new(),
        },
        "base",
    );
    for (name, start) in [
        ("google", Emulator::google as fn() -> Emulator),
        ("azure", Emulator::azurite),
    ] {
        let server = start();
        let (url, mut env) = (server.url("base"), server.env());
        // Without a file, Google's tokens come from the metadata service, and expire during the build.
        env.push(("GOOGLE_APPLICATION_CREDENTIALS".into(), String::new()));
        for home in ["HOME", "CLOUDSDK_CONFIG"] {
            env.push((home.into(), sandbox.path("home").display().to_string()));
        }
        let client = Client {
            sandbox: &sandbox,
            env,
        };
        assert_eq!(client.import(&url).json()["digest"], digest, "{name}");
        client.build(name, &url).ok();
        assert_eq!(Outcome::of(&sandbox, name), expected, "{name}");
        sandbox.assert_nothing_runs(name);
        let inspected = client
            .run(&["inspect", "fashion", "--base", &url, "--deep", "--json"])
            .json();
        assert_eq!(inspected["intact"], true, "{inspected}");

        columns(&client, &url);
        let packages = ["python-package", "python"].map(|name| root().join(".deps").join(name));
        let mut python = sandbox.marked(Command::new("python3"), &["-c", COMPARE, "base", &url]);
        python
            .envs(client.env)
            .env("PYTHONPATH", std::env::join_paths(packages).unwrap());
        programs::run(&mut python).ok();
    }
}
