//! Searches over nets as users run them: to completion, with processes killed, and when no net is suitable.

use imgcalc_tests::answers::{list, number, text};
use imgcalc_tests::programs::PATIENCE;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::twice;
use serde_json::{Value, json};
use toml::Table;

const FORMAT: &str = "1x1-b8-k2-q50";

/// `[search.nets]` over 26 tiny nets, on one format.
fn search(algorithm: &str, more: &str) -> String {
    format!(
        "algorithm = {{ {algorithm} }}\nformat = \"{FORMAT}\"\nbudget = {{ trainings = 4 }}\ncandidates = 8\nparallel = 2\n{more}\n\
         [space]\nnames = [\"resnet_like\", \"mobile_like\"]\nstem = 4\nstages = [1, 2]\nwidths = [4, 8]\ndepths = [1]\n\
         kernels = [3]\nexpansions = [1, 2]"
    )
}

/// A build with this search and one worker. Its nets are trained for long enough to be better than guessing.
fn searching(search: &str) -> Spec {
    Spec::smallest()
        .with("training.epochs", 20)
        .with("training.train_images", 128)
        .with("training.validation_images", 32)
        .with("workers.count", 1)
        .with("search.nets", search.parse::<Table>().expect("a spec table"))
}

/// The state of a search, excluding the parts that may differ between runs: the nets' timings, and the keys of their
/// weights, which contain the attempt number.
fn nets(status: &Value) -> Value {
    let mut nets = status["nets"].clone();
    // If two nets are equally accurate, the faster one is the best.
    nets["best"].take();
    for field in ["wall_seconds", "device_seconds"] {
        assert!(nets[field].take().is_number(), "{status}");
    }
    for candidate in nets["candidates"].as_array_mut().expect("a list of candidates") {
        assert!(candidate["time_us"].take().is_number(), "{status}");
        candidate["weights"].take();
        // Whether other work interfered with the timing.
        candidate["doubtful"].take();
    }
    nets
}

#[test]
fn a_search_over_nets_is_planned_shown_explained_and_drawn() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let spec = searching(&search("name = \"proxies\", by = \"naswot\"", "time = \"1000s\""));
    let spec = sandbox.spec("spec.toml", &spec);
    let plan = sandbox.imgcalc(&["plan", &spec, "--json"]).json();
    let planned = ["nets_candidates", "nets_trainings", "nets_epochs"].map(|field| number(&plan, field));
    assert_eq!(planned, [8.0, 4.0, 80.0], "{plan}");
    let printed = sandbox.imgcalc(&["plan", &spec]).ok().stdout;
    assert!(
        printed.contains("8 candidates out of 26 nets measured and scored untrained, 4"),
        "{printed}"
    );

    let built = sandbox.built("data", &spec, &["--json", "--report", "report.html"]);
    assert!(built.stderr.contains("train net "), "{}", built.stderr);
    assert!(built.stderr.contains("imgcalc confirm tiny-"), "{}", built.stderr);
    let answer = built.json();
    assert_eq!(answer["missing"], json!([]));
    let done = twice::done(&sandbox, "data");
    let candidates = list(&done["nets"]["candidates"]);
    let trained = candidates
        .iter()
        .filter(|candidate| candidate["accuracy"].is_number());
    assert_eq!((candidates.len(), trained.count()), (8, 4));
    assert_eq!(done["tasks_done"], done["tasks_expected"]);
    let best = answer["best_net"]["net"].clone();
    assert_eq!(best, done["nets"]["best"]);
    assert_eq!(text(&answer["best_net"], "format"), FORMAT);
    let headline = text(&answer["lead"], "headline");
    assert!(
        headline.contains("the found net") && headline.contains("Not used: "),
        "{headline}"
    );

    let shown = sandbox.ask("data", &["status"]).ok().stdout;
    for part in [
        "most promising by naswot on 1x1-b8-k2-q50, at most 17 min per image, finished",
        "8 of 8 candidates measured, 8 fast enough, 8 of 8 scored untrained, 4 of 4 trained for 20 epochs",
        &format!(" with net {best} in "),
        "not chosen",
    ] {
        assert!(shown.contains(part), "no {part:?} in\n{shown}");
    }
    let whole = sandbox.ask("data", &["explain", "tiny"]).ok().stdout;
    assert!(
        whole.contains("rank 1 of 8 by naswot") && whole.contains("not chosen: 4 ("),
        "{whole}"
    );

    // The explanation of the best net contains a spec fragment that continues from its weights.
    let printed = sandbox
        .ask("data", &["explain", "tiny", "--net", &best.to_string()])
        .ok()
        .stdout;
    for part in [
        "chosen for training: rank ",
        "rank 1 of 4 trained",
        "weights  ",
        "untrained: synflow ",
    ] {
        assert!(printed.contains(part), "no {part:?} in\n{printed}");
    }
    let recommended_spec: Table = printed[printed.find("[net]").expect("a table")..]
        .parse()
        .expect("TOML");
    assert_eq!(json!(recommended_spec["net"]), answer["best_net"]["is"]);
    assert_eq!(
        json!(recommended_spec["training"]["start"]["task"]),
        answer["best_net"]["task"]
    );
    assert_eq!(
        recommended_spec["training"]["input"].as_str(),
        Some("coefficients")
    );
    let left = candidates
        .iter()
        .position(|candidate| candidate["accuracy"].is_null());
    let left = left.expect("four are left out").to_string();
    let printed = sandbox
        .ask("data", &["explain", "tiny", "--net", &left])
        .ok()
        .stdout;
    assert!(printed.contains("the budget went to 4 others"), "{printed}");
    for (arguments, refused) in [
        (&["--net", "8"][..], "numbered from 0 to 7"),
        (&["3"], "has no trials, only nets; use `imgcalc explain tiny-"),
    ] {
        let refusal = sandbox
            .ask("data", &[&["explain", "tiny"], arguments].concat())
            .refused();
        assert!(refusal.contains(refused), "{refusal}");
    }
    let html = std::fs::read_to_string(sandbox.path("report.html")).expect("a report");
    for part in [
        "Accuracy of nets versus inference time",
        "Trained nets",
        "the spec&#39;s own net",
    ] {
        assert!(html.contains(part), "no {part:?} in the report");
    }

    // Whichever net has won, the reference is the spec's, and the gain is split if they differ.
    let ask = |arguments: &[&str]| sandbox.ask("data", arguments).ok().json();
    let confirmed = ask(&["confirm", "tiny", "--formats", FORMAT, "--trainings=0", "--json"]);
    let deployed = ask(&["deploy", "tiny", "--json"]);
    let is_found = confirmed["recipes"]["used"]["found_net"].is_string();
    for gain in [&confirmed["format"], &deployed] {
        let parts = &gain["speedup_parts"];
        assert!(
            parts["packing"].is_number() && parts["net"].is_number() == is_found,
            "{gain}"
        );
    }
}

#[test]
fn if_no_net_is_fast_enough_the_build_ends_and_names_the_fastest() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let search = search("name = \"random\"", "time = \"0.01x fastest\"")
        .replace("trainings = 4", "trainings = 2")
        .replace("candidates = 8", "candidates = 3");
    let spec = sandbox.spec("spec.toml", &searching(&search));
    let built = sandbox.build("data", &spec, &["--json", "--report", "report.html"]);
    let built = built.finish(PATIENCE);
    let answer: Value = serde_json::from_str(&built.stdout).expect("an answer about formats");
    let refusal = built.refused();
    assert!(
        refusal.contains("error: the search over nets has no result"),
        "{refusal}"
    );
    let missing = answer["missing"][0]
        .as_str()
        .expect("something is missing")
        .to_string();
    assert!(
        missing.contains(&format!("µs): no net is fast enough on {FORMAT}; the fastest, ")),
        "{missing}"
    );
    assert_eq!(answer["best_net"], Value::Null);
    // Once the build has run in a data directory, `plan` there also shows the budget in µs.
    for (data_dir, printed) in [
        ("data", "search.nets.time = 0.01x fastest ("),
        ("other", "0.01x fastest, which is known once"),
    ] {
        let plan = sandbox.ask(data_dir, &["plan", &spec]).ok().stdout;
        assert!(plan.contains(printed), "no {printed:?} in\n{plan}");
    }
    let done = twice::done(&sandbox, "data");
    assert_eq!(
        (&done["nets"]["fit"], &done["nets"]["measured"]),
        (&json!(0), &json!(3))
    );
    let shown = sandbox.ask("data", &["status"]).ok().stdout;
    for part in [
        &format!("missing  {missing}")[..],
        "no net is fast enough",
        "too slow",
    ] {
        assert!(shown.contains(part), "no {part:?} in\n{shown}");
    }
    let printed = sandbox
        .ask("data", &["explain", "tiny", "--net", "0"])
        .ok()
        .stdout;
    assert!(
        printed.contains("(0.01x fastest) of search.nets.time"),
        "{printed}"
    );
    let html = std::fs::read_to_string(sandbox.path("report.html")).expect("a report");
    assert!(html.contains("No net has been trained yet.") && html.contains("no net is fast enough"));
}

#[test]
fn kills_do_not_change_the_result_of_a_search_over_nets() {
    let search = search("name = \"predictor\"", "")
        .replace("trainings = 4", "trainings = 12")
        .replace("candidates = 8", "candidates = 14")
        .replace("parallel = 2", "parallel = 5");
    let spec = searching(&search)
        .with("training.batch_size", 32)
        .with("training.epochs", 12);
    twice::assert_kills_change_nothing(&spec, |status| {
        let predicted = list(&status["nets"]["candidates"])
            .iter()
            .filter(|candidate| candidate["reason"]["predicted"]["accuracy"].is_number())
            .count();
        assert_eq!(
            predicted, 2,
            "two rounds are random, then accuracies are predicted: {status}"
        );
        nets(status)
    });
}

#[test]
fn an_impossible_search_over_nets_is_refused_before_any_work() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 160);
    let random = "name = \"random\"";
    let with = |from: &str, to: &str| {
        let search = search(random, "");
        assert!(search.contains(from), "{from}");
        searching(&search.replace(from, to))
    };
    for (spec, printed) in [
        (
            with("trainings = 4", "trainings = 0"),
            "search.nets.budget.trainings = 0: must be from 1 to",
        ),
        (
            with("candidates = 8", "candidates = 3"),
            "search.nets.candidates = 3: must be at least 4",
        ),
        (
            with("widths = [4, 8]", "widths = []"),
            "search.nets.space.widths = 0 values",
        ),
        (
            with("kernels = [3]", "kernels = [4]"),
            "search.nets.space.kernels = 4: a kernel must be odd",
        ),
        (
            with("stages = [1, 2]", "stages = [1, 9]"),
            "search.nets.space.stages = 9: must be from 1 to 6",
        ),
        (
            with("\"resnet_like\", \"mobile_like\"", "\"resnet_like\""),
            "add mobile_like to names",
        ),
        (
            with("\"resnet_like\", \"mobile_like\"", ""),
            "search.nets.space.names = []: list one or more of resnet_like, mobile_like",
        ),
        (with(FORMAT, "1x1-b8-k8-q50"), "search.nets.format = "),
        (searching(&search("name = \"evolution\"", "")), "`random`"),
        (
            searching(&search("name = \"proxies\", by = \"luck\"", "")),
            "`naswot`",
        ),
        (searching(&search("name = \"proxies\"", "")), "missing field `by`"),
        (
            searching(&search(random, "time = \"0us\"")),
            "a time budget must be above 0",
        ),
        (
            searching(&search(random, "epochs = 0")),
            "search.nets.epochs = 0: must be from 1 to",
        ),
    ] {
        sandbox.spec("bad.toml", &spec);
        let refusal = sandbox.ask("none", &["build", "bad.toml"]).refused();
        assert!(refusal.contains(printed), "no {printed:?} in\n{refusal}");
    }
    assert!(!sandbox.path("none").exists(), "no build should have started");
}
