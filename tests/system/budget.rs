//! Budgets of whole builds, and of searches that use all workers.

use imgcalc_tests::answers::{list, number};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use serde_json::json;

#[test]
fn a_search_uses_every_worker_until_its_hours_are_used_up() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let search = "algorithm = { name = \"asha\", eta = 3 }\nepochs = { min = 3, max = 27 }\n\
                  budget = { gpu_hours = 0.005 }\n[parameters]\nlearning_rate = { log = [1e-2, 0.3] }";
    let spec = Spec::smallest()
        .with("net.width", 8)
        // A long baseline would keep one worker until the budget is used up.
        .with("training.epochs", 3)
        .with("training.train_images", 128)
        .with("training.validation_images", 32)
        .with("workers.count", 5)
        .with("search.hyper", search.parse::<toml::Table>().expect("a table"));
    let spec = sandbox.spec("spec.toml", &spec);
    let plan = sandbox.imgcalc(&["plan", &spec]).ok().stdout;
    assert!(
        plan.contains("until the budget of 0.005 GPU-hours is used up"),
        "{plan}"
    );
    sandbox.built("data", &spec, &["--json"]).json();
    let status = || sandbox.ask("data", &["status", "--json"]).json();
    let first = status();
    let before = &first["search"];
    assert_eq!(before["is_over"], json!(true));
    assert!(number(before, "device_seconds") >= 18.0, "{before}");
    // Five trials run at the same time, one per worker.
    assert_eq!(before["parallel"], json!(5));
    assert!(before["best"]["accuracy"].is_number(), "{before}");
    let shown = sandbox.ask("data", &["status"]).ok().stdout;
    assert!(shown.contains("of 18 s device time"), "{shown}");

    let refusal = sandbox
        .ask("data", &["extend", "tiny", "--wall-hours", "1"])
        .refused();
    assert!(refusal.contains("no limit on wall-clock hours"), "{refusal}");
    let refusal = sandbox
        .ask("data", &["extend", "tiny", "--parallel", "4"])
        .refused();
    assert!(
        refusal.contains("must be from 5, the current number, to 1024"),
        "{refusal}"
    );
    // Trials that are running when the hours are used up still end, so a slow machine spends more.
    let hours = format!("{:.4}", (number(before, "device_seconds") + 10.0) / 3600.0);
    sandbox
        .ask("data", &["extend", "tiny", "--gpu-hours", &hours])
        .ok();
    let more = status();
    assert_eq!(more["build"], first["build"]);
    let (before, after) = (list(&before["trials"]), list(&more["search"]["trials"]));
    assert!(after.len() > before.len(), "{} and {}", before.len(), after.len());
}

#[test]
fn a_build_is_refused_until_its_budget_is_raised() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let spec = sandbox.spec("spec.toml", &Spec::smallest().with("budget", "0.001s"));
    for (more, why) in [
        (&["--budget", "5USD"][..], "no pool has a price"),
        (&[], "a budget of 0.001s is too small"),
    ] {
        let refusal = sandbox.ask("data", &[&["build", &spec], more].concat()).refused();
        assert!(refusal.contains(why), "{refusal}");
    }
    let said = sandbox
        .ask("data", &["extend", "tiny", "--budget", "9h"])
        .ok()
        .stderr;
    assert!(said.contains(" of 9h"), "{said}");
    let said = sandbox.ask("data", &["build", &spec]).ok().stderr;
    assert!(said.contains("keeps its budget of 9h"), "{said}");
}
