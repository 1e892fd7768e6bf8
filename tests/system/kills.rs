//! Kills processes at random moments. The build must continue, give the same result as an uninterrupted build, and not
//! repeat any finished task.

use imgcalc_tests::answers::{Attempts, Outcome, assert_all_done, assert_never_repeated, attempts, list};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::processes::{self, Process, Role, within};
use imgcalc_tests::profile;
use imgcalc_tests::programs::{PATIENCE, Running};
use imgcalc_tests::sandbox::{ORPHAN_LIMIT, Sandbox};
use imgcalc_tests::spec::{LONG_EPOCHS_TRANSFER, Spec};
use imgcalc_tests::trainings::{self, Epochs};
use std::time::Duration;

const IMAGES: u32 = 1000;
/// Minimum number of epochs per training in the long spec; trainings from scratch have more.
const EPOCHS: u64 = LONG_EPOCHS_TRANSFER as u64;
/// Total epochs counted for six links, their control and a training on pixels.
const EPOCHS_ALL: u64 = 8 * EPOCHS;

/// How many times each kind of process is killed. Workers are killed only a few times, because each restart of a
/// worker takes longer than the one before.
const VICTIMS: [(Role, usize); 3] = [(Role::Runner, 4), (Role::Worker, 3), (Role::Coordinator, 3)];

fn epochs(sandbox: &Sandbox, base: &str) -> Epochs {
    Epochs::of(&sandbox.path(base), EPOCHS)
}

/// Runs an uninterrupted build in `calm` with the profile `profile`, and prepares a spec and a base for a
/// second build with the same input.
fn undisturbed(sandbox: &Sandbox) -> Outcome {
    sandbox.import_fashion("base", IMAGES);
    // The other tests that kill processes train on coefficients.
    let long = Spec::long()
        .with("training.input", "picture")
        .with("training.epochs", LONG_EPOCHS_TRANSFER);
    profile::made_up(sandbox, &long, "profile");
    let spec = sandbox.spec("calm.toml", &long);
    sandbox.built("calm", &spec, &["--profile", "profile"]);
    sandbox.import_fashion("base-again", IMAGES);
    sandbox.spec("spec.toml", &long.with("base", "base-again"));
    Outcome::of(sandbox, "calm")
}

/// Starts or continues the second build.
fn start(sandbox: &Sandbox) -> Running {
    sandbox.build("data", "spec.toml", &["--profile", "profile"])
}

/// Waits until there is a process with this role and picks one.
fn pick(sandbox: &Sandbox, build: &Running, role: Role, dice: &mut Dice) -> Option<Process> {
    if role == Role::Coordinator {
        // Do not search for it: a newly started child briefly has the same command line as its parent.
        return Some(Process {
            pid: build.pid(),
            role,
        });
    }
    sandbox.a_process(role, dice)
}

/// Checks that each task was completed by its last attempt and that all earlier attempts failed.
fn assert_ledger_in_order(all: &Attempts, adopted: &str) {
    assert_all_done(all, adopted, "");
    for task in all.values() {
        if let Some((last, before)) = task.attempts.split_last() {
            assert!(last["failure"].is_null(), "{task:?}");
            assert!(
                before.iter().all(|attempt| !attempt["failure"].is_null()),
                "{task:?}"
            );
        }
    }
}

#[test]
fn a_build_that_is_killed_ten_times_gives_the_result_of_an_undisturbed_one() {
    let sandbox = Sandbox::new();
    let expected = undisturbed(&sandbox);
    let mut dice = Dice::thrown();
    let seed = dice.seed;
    let mut victims: Vec<Role> = VICTIMS
        .iter()
        .flat_map(|&(role, times)| vec![role; times])
        .collect();
    dice.shuffle(&mut victims);
    eprintln!("{SEED_VARIABLE}={seed}: kills {victims:?}");
    let replay = format!("; replay with {SEED_VARIABLE}={seed}");

    let mut epochs = epochs(&sandbox, "base-again");
    let kills = victims.len() as u64;
    let mut snapshots: Vec<Attempts> = Vec::new();
    let mut build = start(&sandbox);
    for (number, role) in (0..kills).zip(victims) {
        // Pick a random epoch in the next stretch of work, then a random moment within that epoch.
        let share = (number as f64 + 0.05 + 0.9 * dice.share()) / (kills as f64 + 2.0);
        let moment = (share * EPOCHS_ALL as f64) as u64;
        let is_reached = within(PATIENCE, || epochs.done() >= moment || build.is_over());
        assert!(
            is_reached && !build.is_over(),
            "the build ended or hung before kill {number}{replay}\n{}",
            build.stderr()
        );
        std::thread::sleep(Duration::from_millis(dice.below(60)));
        let victim = pick(&sandbox, &build, role, &mut dice);
        let victim = victim.unwrap_or_else(|| panic!("no {role:?} to kill{replay}\n{}", build.stderr()));
        eprintln!(
            "kill {number}: {victim:?} after {} of {EPOCHS_ALL} epochs",
            epochs.done()
        );
        let others = sandbox.processes();
        processes::kill(victim);
        match role {
            Role::Coordinator => {
                let printed = build.finish(PATIENCE);
                assert_eq!(
                    printed.code, None,
                    "it should have been killed by a signal{replay}"
                );
                sandbox.assert_nothing_runs("killing the build");
                snapshots.push(attempts(&sandbox, "data"));
                build = start(&sandbox);
            }
            _ => {
                let gone = within(ORPHAN_LIMIT, || !sandbox.processes().contains(&victim));
                assert!(gone, "{victim:?} is still running{replay}");
                assert!(
                    !build.is_over(),
                    "the build exited when its {role:?} was killed{replay}\n{}",
                    build.stderr()
                );
                snapshots.push(attempts(&sandbox, "data"));
            }
        }
        if role == Role::Worker {
            // The worker's runner must exit too. There may be two runners, so this counts how many of the old
            // ones are left.
            let runners =
                |list: &[Process]| list.iter().filter(|process| process.role == Role::Runner).count();
            let before = runners(&others);
            let old = || {
                sandbox
                    .processes()
                    .into_iter()
                    .filter(|process| others.contains(process))
                    .collect::<Vec<_>>()
            };
            let gone = within(ORPHAN_LIMIT, || {
                let left = old();
                let workers = left.iter().filter(|process| process.role == Role::Worker).count();
                before == 0 || runners(&left) <= workers
            });
            assert!(gone, "a runner outlived its worker: {:?}{replay}", old());
        }
    }
    let printed = build.finish(PATIENCE).ok();
    assert!(!printed.stderr.contains("missing:"), "{}{replay}", printed.stderr);
    sandbox.assert_nothing_runs("the end");

    let outcome = Outcome::of(&sandbox, "data");
    assert_eq!(
        outcome.chain, expected.chain,
        "the trainings or their results differ{replay}"
    );
    assert_eq!(outcome.formats, expected.formats, "the answers differ{replay}");
    let last = attempts(&sandbox, "data");
    snapshots
        .iter()
        .for_each(|before| assert_never_repeated(before, &last));
    assert_ledger_in_order(&last, "profile");
    let failed = last
        .values()
        .flat_map(|task| &task.attempts)
        .filter(|attempt| !attempt["failure"].is_null());
    let failed = failed.count() as u64;
    assert!(
        (1..=2 * kills).contains(&failed),
        "{failed} attempts failed after {kills} kills, each of which causes at most two failures{replay}"
    );
}

#[test]
fn after_ctrl_c_the_same_command_continues_the_build() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::few());
    let (printed, _) = trainings::stopped(&sandbox, "data", &spec, "base", &[]);
    assert!(
        printed.stderr.contains("stopped;") && printed.stderr.contains("The same command continues"),
        "{}",
        printed.stderr
    );
    sandbox.assert_nothing_runs("Ctrl-C");

    // Interrupted attempts are pre-empted, which does not count against their tasks.
    let before = attempts(&sandbox, "data");
    let failures: Vec<String> = before
        .values()
        .flat_map(|task| &task.attempts)
        .filter(|attempt| !attempt["failure"].is_null())
        .map(|attempt| attempt["failure"]["class"].to_string())
        .collect();
    assert!(
        !failures.is_empty() && failures.iter().all(|class| class == "\"preempted\""),
        "{failures:?}"
    );
    let status = sandbox.ask("data", &["status"]).ok().stdout;
    assert!(
        status.contains("no coordinator is running; to continue the build, repeat"),
        "{status}"
    );

    let printed = sandbox.built("data", &spec, &[]);
    assert!(printed.stderr.contains("continuing build"), "{}", printed.stderr);
    let after = attempts(&sandbox, "data");
    assert_never_repeated(&before, &after);
    assert_ledger_in_order(&after, "nothing");
    assert!(
        sandbox.logs("data").contains("continuing from a checkpoint"),
        "the interrupted training did not continue from a checkpoint"
    );
}

#[test]
fn an_interrupted_build_takes_no_workers_from_the_next_one() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::few());
    trainings::stopped(&sandbox, "data", &spec, "base", &[]);
    let other = Spec::smallest().with("name", "other").with("training.seed", 7);
    sandbox.built("data", &sandbox.spec("other.toml", &other), &["--priority=-1"]);
    assert!(!sandbox.logs("data").contains("continuing from a checkpoint"));
}

#[test]
fn a_cancelled_build_ends_and_the_same_command_continues_it() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::few());
    let build = sandbox.build("data", &spec, &[]);
    let mut epochs = epochs(&sandbox, "base");
    assert!(
        within(PATIENCE, || epochs.done() > 5),
        "no training started\n{}",
        build.stderr()
    );
    // Otherwise, a fast machine could finish the build before it is cancelled.
    let frozen = sandbox.freeze_runners();
    let busy = sandbox.ask("data", &["find", "not-read-yet"]).refused();
    assert!(busy.contains("is held by process"), "{busy}");
    let before = attempts(&sandbox, "data");
    let cancelled = sandbox.ask("data", &["cancel", "tiny"]).ok();
    drop(frozen);
    assert!(
        cancelled.stderr.contains("its results are kept"),
        "{}",
        cancelled.stderr
    );
    let refusal = build.finish(PATIENCE).refused();
    assert!(
        refusal.contains("was cancelled; to continue it, run `imgcalc resume"),
        "{refusal}"
    );
    sandbox.assert_nothing_runs("a cancelled build");
    let table = sandbox.ask("data", &["ls"]).ok().stdout;
    assert!(table.contains("cancelled"), "{table}");

    sandbox.built("data", &spec, &[]);
    let after = attempts(&sandbox, "data");
    assert_never_repeated(&before, &after);
    assert_ledger_in_order(&after, "nothing");
    // A finished build cannot be cancelled.
    let refusal = sandbox.ask("data", &["cancel", "tiny"]).refused();
    assert!(refusal.contains("has already ended"), "{refusal}");
}

#[test]
fn a_second_build_in_a_data_directory_is_refused_and_names_the_process_that_holds_it() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    // It must still run at the end of the test, however fast the machine is.
    let endless = Spec::long().with("training.epochs", 10_000);
    let spec = sandbox.spec("spec.toml", &endless);
    let mut first = sandbox.build("data", &spec, &[]);
    let mut epochs = epochs(&sandbox, "base");
    assert!(
        within(PATIENCE, || epochs.done() > 0),
        "no training started\n{}",
        first.stderr()
    );
    let refusal = sandbox.build("data", &spec, &[]).finish(PATIENCE).refused();
    assert!(
        refusal.contains(&format!("held by process {}", first.pid())),
        "{refusal}"
    );
    assert!(
        refusal.contains("imgcalc build spec.toml") && refusal.contains("--data-dir"),
        "{refusal}"
    );
    assert!(!first.is_over(), "the first build exited\n{}", first.stderr());

    // Read-only commands are served by the process that holds the directory.
    let shown = within(PATIENCE, || {
        let status = sandbox.ask("data", &["status", "--json"]).json();
        assert_eq!(
            (&status["state"], &status["coordinator"]),
            (&"running".into(), &true.into())
        );
        // Between two trainings, there is a brief moment when nothing is running.
        !list(&status["running"]).is_empty()
    });
    assert!(shown, "no task is running\n{}", first.stderr());
    first.kill();
    sandbox.assert_nothing_runs("killing the first build");
}
