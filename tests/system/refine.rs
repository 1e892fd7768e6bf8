//! Refinements measure the formats of a predicted bucket, in builds that are finished, running or killed.

use imgcalc_tests::answers::{Outcome, assert_never_repeated, attempts, list, number, text};
use imgcalc_tests::processes::{Frozen, within};
use imgcalc_tests::profile;
use imgcalc_tests::programs::{self, PATIENCE, Running};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::{LONG_EPOCHS_TRANSFER, Spec};
use imgcalc_tests::trainings::Epochs;
use serde_json::{Value, json};

const IMAGES: u32 = 1000;
/// Number of links in the tiny spec's chain.
const LINKS: usize = 6;
/// Number of formats in each of that spec's buckets.
const INSIDE: usize = 4;

fn buckets(sandbox: &Sandbox, data_dir: &str) -> Vec<Value> {
    list(&sandbox.ask(data_dir, &["explore", "--buckets", "--json"]).json())
}

/// The bucket that the tiny build does not sample.
fn unsampled(buckets: &[Value]) -> usize {
    let mut unsampled = (0..buckets.len()).filter(|&at| buckets[at]["round"].is_null());
    let found = unsampled.next().expect("three of four buckets are sampled");
    assert_eq!(unsampled.next(), None, "{buckets:?}");
    found
}

fn id(sandbox: &Sandbox, data_dir: &str) -> String {
    let builds = list(&sandbox.ask(data_dir, &["ls", "--json"]).json());
    assert_eq!(builds.len(), 1);
    text(&builds[0], "id").into()
}

#[test]
fn a_refinement_measures_a_bucket_that_was_only_predicted() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::tiny().with("chain.segments", 1));
    sandbox.built("data", &spec, &[]);
    let before = buckets(&sandbox, "data");
    let at = unsampled(&before);
    let (bucket, id) = (at.to_string(), id(&sandbox, "data"));
    let inside = || -> Vec<Value> {
        let mut all = list(&sandbox.ask("data", &["explore", "--all", "--json"]).json());
        all.retain(|candidate| candidate["bucket"] == at);
        assert_eq!(all.len(), INSIDE);
        all
    };
    assert!(inside().iter().all(|candidate| candidate["measured"] == false));
    let chain = || list(&sandbox.ask("data", &["status", "--json"]).json()["chain"]);
    let chain_before = chain();
    assert_eq!(chain_before.len(), LINKS);
    refuses(&sandbox, &before);

    let refine = |more: &[&str]| {
        let asked = [&["refine", "tiny", "--bucket", &bucket], more].concat();
        sandbox.ask("data", &asked)
    };
    let printed = refine(&["--formats", "all", "--json", "--report", "own.html"]);
    assert!(
        printed.stderr.contains("of the chain"),
        "progress:\n{}",
        printed.stderr
    );
    let change = printed.json();
    assert!(sandbox.path("own.html").is_file());
    assert_eq!(
        (
            &change["build"],
            &change["bucket"],
            &change["trained_before"],
            &change["trained"]
        ),
        (&json!(id), &json!(at), &json!(0), &json!(INSIDE))
    );
    assert_eq!(
        (&change["best_before"]["measured"], &change["best"]["measured"]),
        (&json!(false), &json!(true))
    );
    sandbox.assert_nothing_runs("a finished refinement");

    // All formats in the bucket are now measured, and the refinement reported the best of them.
    let now = inside();
    assert!(
        now.iter().all(|candidate| candidate["measured"] == true),
        "{now:?}"
    );
    let best = now
        .iter()
        .map(|candidate| number(candidate, "accuracy"))
        .fold(0.0, f64::max);
    assert_eq!(number(&change["best"], "accuracy"), best);
    let after = buckets(&sandbox, "data");
    assert_eq!(
        (
            &after[at]["trained"],
            &after[at]["best_measured"],
            &after[at]["round"],
            &after[at]["refined"]
        ),
        (&json!(INSIDE), &json!(best), &json!(3), &json!(3))
    );
    // Everything else is unchanged, including the build's id.
    let chain_now = chain();
    assert_eq!(chain_now[..LINKS], chain_before[..]);
    assert_eq!(chain_now.len(), LINKS + INSIDE);
    assert_eq!(self::id(&sandbox, "data"), id);

    // The same refinement and the original build command have nothing left to do.
    let tried = attempts(&sandbox, "data");
    let table = refine(&["--formats", "all"]).ok().stdout;
    assert!(
        table.contains(&format!("bucket {at}")) && table.contains("baseline"),
        "{table}"
    );
    let refusal = refine(&["--formats", "5"]).refused();
    assert!(
        refusal.contains("all 4 formats") && refusal.contains("nothing in it is predicted"),
        "{refusal}"
    );
    let again = sandbox.built("data", &spec, &[]);
    assert!(
        again.stderr.contains(&format!("continuing build {id}")),
        "{}",
        again.stderr
    );
    assert_eq!(attempts(&sandbox, "data"), tried);
    assert_eq!(buckets(&sandbox, "data"), after);

    // Without `--bucket`, the most useful of the other buckets is chosen, even though all of them have been sampled.
    let printed = sandbox.ask("data", &["refine", "tiny", "--time", "1000x fastest", "--json"]);
    assert!(
        printed.stderr.contains("chose bucket ") && printed.stderr.contains(" may reach "),
        "{}",
        printed.stderr
    );
    let change = printed.json();
    assert_ne!(change["bucket"], json!(at));
    assert_eq!(
        (&change["trained_before"], &change["trained"]),
        (&json!(2), &json!(4))
    );
}

/// Checks that impossible refinements are refused and change nothing.
fn refuses(sandbox: &Sandbox, before: &[Value]) {
    let sampled = (0..before.len()).find(|&at| !before[at]["round"].is_null());
    let sampled = sampled.expect("some bucket is sampled").to_string();
    let cases: [(&[&str], &str); 4] = [
        (&["tiny", "--bucket", "4"], "there is no bucket 4: build tiny-"),
        (&["tiny", "--bucket", "4"], "explore tiny-"),
        (
            &["tiny", "--bucket", &sampled, "--formats", "1"],
            "2 of the 4 formats in bucket",
        ),
        (&["other", "--bucket", "0"], "there is no build \"other\""),
    ];
    for (asked, why) in cases {
        let refusal = sandbox.ask("data", &[&["refine"], asked].concat()).refused();
        assert!(refusal.contains(why), "{asked:?}: {refusal}");
    }
    for formats in ["0", "some", "-1", "65536"] {
        let formats = format!("--formats={formats}");
        let printed = sandbox.ask("data", &["refine", "tiny", "--bucket", &sampled, &formats]);
        assert_eq!(printed.code, Some(2), "{}", printed.stderr);
        assert!(printed.stderr.contains("or all"), "{}", printed.stderr);
    }
    let table = sandbox.ask("data", &["explore", "--buckets"]).ok().stdout;
    assert!(
        table.contains("best measured") && table.lines().count() == 1 + before.len(),
        "{table}"
    );
    assert_eq!(buckets(sandbox, "data"), before);
}

#[test]
fn a_killed_refinement_gives_the_result_of_one_during_the_build() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    // No training from scratch is interrupted.
    let long = Spec::long().with("training.epochs", 2).with("chain.segments", 1);
    profile::made_up(&sandbox, &long, "profile");
    let spec = sandbox.spec("calm.toml", &long);
    let recorded = ["--profile", "profile"];
    let most = u64::from(LONG_EPOCHS_TRANSFER);

    // First, the refinement is requested from the running coordinator while the build is training its chain.
    let mut running = sandbox.build("calm", &spec, &recorded);
    let mut epochs = Epochs::of(&sandbox.path("base"), most);
    assert!(within(PATIENCE, || epochs.done() > 0), "{}", running.stderr());
    let frozen = freeze_in_the_second_round(&sandbox, &mut running);
    // With synthetic times, this is always the same bucket.
    let at = unsampled(&buckets(&sandbox, "calm"));
    let bucket = at.to_string();
    let asked = ["refine", "tiny", "--bucket", &bucket, "--formats", "3"];
    let printed = sandbox.ask("calm", &asked).ok();
    drop(frozen);
    let id = id(&sandbox, "calm");
    assert_eq!(printed.stdout.trim(), id);
    running.finish(PATIENCE).ok();
    let expected = Outcome::of(&sandbox, "calm");
    assert_eq!(expected.chain.len(), LINKS + 3);

    // Then, a finished build is refined in the same way, and the refinement is killed partway through.
    sandbox.import_fashion("base-again", IMAGES);
    sandbox.spec("spec.toml", &long.with("base", "base-again"));
    sandbox.built("data", "spec.toml", &recorded);
    assert_eq!(
        self::id(&sandbox, "data"),
        id,
        "the id does not depend on the base or on refinements"
    );
    assert_eq!(unsampled(&buckets(&sandbox, "data")), at);
    let mut epochs = Epochs::of(&sandbox.path("base-again"), most);
    let refine = || programs::start(&mut sandbox.command(&[&["--data-dir", "data"], &asked[..]].concat()));
    let before = epochs.done();
    let mut killed = refine();
    // One of the three trainings is done, and the next one is running.
    let there = within(PATIENCE, || epochs.done() > before + most + 3 || killed.is_over());
    assert!(
        there && !killed.is_over(),
        "the refinement ended before the kill\n{}",
        killed.stderr()
    );
    killed.kill();
    sandbox.assert_nothing_runs("killing a refinement");
    let snapshot = attempts(&sandbox, "data");
    let status = sandbox.ask("data", &["status", "--json"]).json();
    assert_eq!(
        (&status["build"], &status["state"]),
        (&json!(id), &json!("running")),
        "the refinement was not recorded"
    );
    assert!(
        (LINKS..LINKS + 3).contains(&list(&status["chain"]).len()),
        "{status}"
    );

    let printed = refine().finish(PATIENCE).ok();
    assert!(printed.stdout.contains("3/4"), "{}", printed.stdout);
    assert_never_repeated(&snapshot, &attempts(&sandbox, "data"));
    assert_eq!(Outcome::of(&sandbox, "data"), expected);
    assert_eq!(self::id(&sandbox, "data"), id);
}

/// Holds a running build once it has chosen all the buckets that it samples.
fn freeze_in_the_second_round(sandbox: &Sandbox, running: &mut Running) -> Frozen {
    // The first round samples both ends, and the second one the middle.
    let known = within(PATIENCE, || {
        let sampled = buckets(sandbox, "calm");
        sampled
            .iter()
            .filter(|bucket| bucket["round"].is_number())
            .count()
            == 3
            || running.is_over()
    });
    assert!(known && !running.is_over(), "{}", running.stderr());
    sandbox.freeze_runners()
}
