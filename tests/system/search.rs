//! Hyper-parameter searches, format searches by embedding, and sensitivity analyses, as users run them: to completion,
//! with processes killed, and with a larger budget.

use imgcalc_tests::answers::{list, number, text};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::twice;
use serde_json::{Value, json};
use toml::Table;

fn table(text: &str) -> Table {
    text.parse().expect("a spec table")
}

/// A search with many short trials on one format, long enough for the best trial to do better than guessing. With one
/// worker, the result depends only on the spec.
fn searching(algorithm: &str, trainings: u32) -> Spec {
    let search = format!(
        "algorithm = {{ {algorithm} }}\nepochs = {{ min = 3, max = 27 }}\nbudget = {{ trainings = {trainings} }}\nparallel = 3\n\
         [parameters]\nlearning_rate = {{ log = [1e-2, 0.3] }}\nmomentum = {{ linear = [0.5, 0.95] }}\n\
         \"augment.horizontal_flip\" = {{ choice = [0.0, 0.5] }}"
    );
    Spec::smallest()
        .with("net.width", 8)
        .with("training.epochs", 27)
        .with("training.train_images", 128)
        .with("training.validation_images", 32)
        .with("workers.count", 1)
        .with("search.hyper", table(&search))
}

/// The state of a search, excluding the parts that may differ between runs: its duration, and the key of the best
/// weights, which contains the attempt number.
fn search(status: &Value) -> Value {
    let mut search = status["search"].clone();
    for field in ["seconds", "wall_seconds", "device_seconds"] {
        assert!(search[field].take().is_number(), "{status}");
    }
    assert!(search["best"]["weights"].take().is_string(), "{status}");
    search
}

#[test]
fn a_search_is_shown_explained_drawn_and_extended() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let spec = sandbox.spec("spec.toml", &searching("name = \"asha\", eta = 3", 6));
    let plan = sandbox.imgcalc(&["plan", &spec, "--json"]).json();
    assert!(
        plan["trials"] == 6 && number(&plan, "trials_epochs") > 18.0,
        "{plan}"
    );
    let answer = sandbox
        .built("data", &spec, &["--json", "--report", "report.html"])
        .json();
    assert_eq!(answer["missing"], json!([]));
    let first = twice::done(&sandbox, "data");
    let trials = list(&first["search"]["trials"]);
    assert_eq!(trials.len(), 6);
    assert_eq!(answer["best_trial"]["trial"], first["search"]["best"]["trial"]);
    let promoted = |trial: &&Value| number(trial, "epochs") > 3.0;
    let best = trials
        .iter()
        .find(promoted)
        .expect("one trial in three continues");
    let number_of_best = best["trial"].to_string();
    assert_eq!(list(&best["curve"]).len() as f64, number(best, "epochs"));

    let shown = sandbox.ask("data", &["status"]).ok().stdout;
    assert!(
        shown.contains("ASHA on 1x1-b8-k") && shown.contains("rungs: 6 at epoch 3"),
        "{shown}"
    );
    let printed = sandbox
        .ask("data", &["explain", "tiny", &number_of_best])
        .ok()
        .stdout;
    for part in [
        "start trial",
        "drawn at random",
        "reached epoch 3",
        "promote trial",
        " continue",
        "now rank",
    ] {
        assert!(printed.contains(part), "no {part:?} in\n{printed}");
    }
    let whole = sandbox.ask("data", &["explain", "tiny"]).ok().stdout;
    assert!(whole.lines().count() > printed.lines().count(), "{whole}");
    let refusal = sandbox.ask("data", &["explain", "tiny", "99"]).refused();
    assert!(refusal.contains("numbered from 0 to 5"), "{refusal}");
    let html = std::fs::read_to_string(sandbox.path("report.html")).expect("a report");
    assert!(html.contains("Trials by epochs spent") && html.contains("What the good trials share"));

    let refusal = sandbox
        .ask("data", &["extend", "tiny", "--epochs", "90"])
        .refused();
    assert!(refusal.contains("no limit on epochs"), "{refusal}");
    sandbox.ask("data", &["extend", "tiny", "--trainings", "9"]).ok();
    let more = twice::done(&sandbox, "data");
    assert_eq!(more["build"], first["build"]);
    let after = list(&more["search"]["trials"]);
    assert_eq!(after.len(), 9);
    for (before, after) in trials.iter().zip(&after) {
        assert_eq!(before["point"], after["point"]);
        assert!(number(after, "epochs") >= number(before, "epochs"));
    }
}

#[test]
fn a_population_takes_over_weights_and_says_so() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let spec = searching("name = \"pbt\", population = 5, interval = 9", 5);
    let spec = sandbox.spec("spec.toml", &spec);
    assert_eq!(
        sandbox.built("data", &spec, &["--json"]).json()["missing"],
        json!([])
    );
    let done = twice::done(&sandbox, "data");
    let trials = list(&done["search"]["trials"]);
    assert!(
        trials.iter().all(|trial| number(trial, "epochs") == 27.0),
        "{done}"
    );
    let copied = trials.iter().find(|trial| !list(&trial["copied"]).is_empty());
    let copied = copied.expect("a fifth of the population inherits weights");
    let printed = sandbox
        .ask("data", &["explain", "tiny", &copied["trial"].to_string()])
        .ok()
        .stdout;
    assert!(
        printed.contains("copy trial") && printed.contains("it takes over the weights of rank"),
        "{printed}"
    );
}

#[test]
fn kills_do_not_change_the_result_of_a_search() {
    let spec = searching("name = \"bayes\", eta = 3", 14).with("training.batch_size", 32);
    twice::assert_kills_change_nothing(&spec, search);
}

fn embedding() -> Spec {
    let settings =
        "steps = 12\nbatch_size = 16\nimages = 64\nprobes = 16\nwidth = 4\ncode = 8\ndimensions = 8";
    Spec::tiny()
        .with("method", "embedding")
        .with("embedding", table(settings))
        .with("training.train_images", 64)
        .with("training.validation_images", 32)
        .with("training.test_images", 0)
        .with("workers.count", 1)
}

#[test]
fn formats_are_found_by_embedding_verified_and_explained() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let spec = sandbox.spec("spec.toml", &embedding());
    let answer = sandbox
        .built("data", &spec, &["--json", "--report", "report.html"])
        .json();
    assert_eq!(answer["missing"], json!([]));
    let done = twice::done(&sandbox, "data");
    let steps = list(&done["embedding"]["steps"]);
    assert_eq!(list(&done["embedding"]["map"]).len(), 16);
    assert_eq!(answer["recommended"], done["embedding"]["steps"]);
    let mut trained: Vec<String> = list(&done["chain"])
        .iter()
        .map(|link| text(link, "format").into())
        .collect();
    let mut recommended: Vec<String> = steps.iter().map(|step| text(step, "format").into()).collect();
    assert!(
        recommended.len() >= 4,
        "at least one for each bucket: {recommended:?}"
    );
    trained.sort();
    recommended.sort();
    assert_eq!(trained, recommended);
    let printed = sandbox.ask("data", &["explain", "tiny"]).ok().stdout;
    assert!(
        printed.contains("the densest format, the starting point") && printed.contains("agrees most"),
        "{printed}"
    );
    let refusal = sandbox.ask("data", &["explain", "tiny", "3"]).refused();
    assert!(refusal.contains("has no trials; use "), "{refusal}");
    let html = std::fs::read_to_string(sandbox.path("report.html")).expect("a report");
    assert!(html.contains("Map of formats"));
    let shown = sandbox.ask("data", &["status"]).ok().stdout;
    assert!(shown.contains("16 formats embedded"), "{shown}");
}

#[test]
fn kills_do_not_change_the_result_of_an_embedding() {
    let spec = embedding().with("embedding.steps", 60);
    twice::assert_kills_change_nothing(&spec, |status| {
        let mut embedding = status["embedding"].clone();
        embedding["seconds"].take();
        json!([
            embedding,
            list(&status["chain"])
                .iter()
                .map(|link| link["accuracy"].clone())
                .collect::<Vec<_>>()
        ])
    });
}

#[test]
fn a_sensitivity_analysis_ends_with_a_space_for_the_next_build() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let spec = Spec::tiny()
        .with("method", "sensitivity")
        .with("sensitivity", table("trainings = 8"))
        .with("training.train_images", 64)
        .with("training.validation_images", 32)
        .with("training.test_images", 0);
    let spec = sandbox.spec("spec.toml", &spec);
    let plan = sandbox.imgcalc(&["plan", &spec, "--json"]).json();
    assert_eq!(
        (&plan["trainings"], &plan["trainings_in_sequence"]),
        (&json!(8), &json!(1))
    );
    let built = sandbox.built("data", &spec, &["--report", "report.html"]).stdout;
    let printed = sandbox.ask("data", &["explain", "tiny"]).ok().stdout;
    assert!(
        built.ends_with(&printed),
        "the build ends with the analysis:\n{built}\n{printed}"
    );
    for part in [
        "factorial, 8 of 8 trainings",
        "effect of",
        "kept share 1/8",
        "sampling 4x4",
    ] {
        assert!(printed.contains(part), "no {part:?} in\n{printed}");
    }
    let (_, space) = printed.split_once("[space]").expect("a recommended space");
    let next = format!("name = \"next\"\nbase = \"base\"\ndataset = \"fashion\"\n[space]{space}");
    std::fs::write(sandbox.path("next.toml"), next).expect("a spec can be written");
    sandbox.imgcalc(&["plan", "next.toml"]).ok();
    let html = std::fs::read_to_string(sandbox.path("report.html")).expect("a report");
    assert!(html.contains("What matters in a format") && html.contains("Recommended design space"));
}

#[test]
fn an_impossible_search_is_refused_before_any_work() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let asha = || searching("name = \"asha\", eta = 3", 6);
    for (spec, printed) in [
        (asha().with("training.epochs", 9).with("search.hyper", table("algorithm = { name = \"asha\" }\nbudget = {}\n[parameters]\nmomentum = { linear = [0.1, 0.2] }")), "search.hyper.budget = {}: would never end"),
        (searching("name = \"asha\", eta = 3", 1), "search.hyper.budget.trainings = 1"),
        (searching("name = \"best\"", 6), "`random`"),
        (embedding().with("embedding", table("steps = 0")), "embedding.steps = 0"),
        (embedding().with("method", "chain"), "set `method = \"embedding\"`"),
    ] {
        sandbox.spec("bad.toml", &spec);
        let refusal = sandbox.ask("none", &["build", "bad.toml"]).refused();
        assert!(refusal.contains(printed), "no {printed:?} in\n{refusal}");
    }
    assert!(!sandbox.path("none").exists(), "no build should have started");
}
