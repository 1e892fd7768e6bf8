//! `imgcalc data columns` stores a whole dataset, here or on a group's workers, with the same result.

use imgcalc_tests::answers::{list, number};
use imgcalc_tests::group::Group;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;

/// No build has this format.
const FORMAT: &str = "1x1-b16-square-k5-q30";

#[test]
fn workers_store_the_same_columns_as_this_machine() {
    let sandbox = Sandbox::new();
    let [summary, _] = ["base", "here"].map(|base| sandbox.import_fashion(base, 2200));
    let name = summary["name"].as_str().expect("a name");
    let store = ["data", "columns", name, "--format", FORMAT, "--json"];
    let here = sandbox
        .imgcalc(&[&store[..], &["--base=here", "--copy-to=copy"]].concat())
        .json();
    assert_eq!(number(&here["columns"][0], "images"), 4400.0);

    let mut group = Group::running(&sandbox, &["w1", "w2"]);
    assert!(group.ask(&store).refused().contains("there is no build on"));
    let built = group
        .ask(&["submit", &sandbox.spec("spec.toml", &Spec::smallest()), "--wait"])
        .ok();
    assert!(
        built
            .stderr
            .contains(&format!("imgcalc data columns {name} --base")),
        "{built:?}"
    );
    let done = group.ask(&store).ok();
    assert!(!done.stderr.contains("done here"), "{done:?}");
    assert_eq!(done.json()["columns"], here["columns"]);
    let tasks = list(&group.status()["attempts"]);
    assert_eq!(
        tasks
            .iter()
            .filter(|task| task.to_string().contains(", row groups "))
            .count(),
        3,
        "{tasks:?}"
    );
    assert_eq!(group.ask(&store).json()["columns"], here["columns"]);
    group.end();

    let bytes = |base: &str| {
        let mut files = sandbox.objects(base, "columns/", "");
        files.retain(|file| file.to_string_lossy().contains(FORMAT));
        Vec::from_iter(
            files
                .iter()
                .map(|file| std::fs::read(file).expect("a column object")),
        )
    };
    assert!(bytes("base").len() == 5 && bytes("base") == bytes("here") && bytes("copy") == bytes("here"));
}
