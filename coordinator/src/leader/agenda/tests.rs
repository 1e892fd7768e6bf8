use super::Agenda;
use crate::simulation::dice::Dice;
use imgcalc_planning::build::{Amendment, Build};
use imgcalc_planning::methods::chain::Strategy;
use imgcalc_planning::methods::nets::settings::{NetAlgorithm, NetScore};
use imgcalc_planning::plan::{Ended, Readiness, plan};
use imgcalc_planning::research::sensitivity::Design;
use imgcalc_planning::search::{Algorithm, Budget};
use imgcalc_planning::testing::{
    after_a_minute, build, embedding, outcome, over_nets, searching, sensitivity,
};
use imgcalc_shared::task::{Outcome, TaskId};
use std::collections::BTreeMap;
use std::ops::Range;

#[test]
fn an_updated_agenda_equals_a_new_plan() {
    patch(&build(), 0..40);
}

#[test]
fn an_updated_agenda_equals_a_new_plan_with_compared_strategies_and_chosen_batch_sizes() {
    let mut build = build();
    build.compared = Strategy::ALL[1..].to_vec();
    patch(&build, 0..12);
    (build.scratch.batch_auto, build.transfer.batch_auto) = (true, true);
    for strategy in Strategy::ALL {
        build.compared.clear();
        build.strategy = strategy;
        patch(&build, 0..4);
        build.compared = vec![Strategy::ALL[(strategy as usize + 1) % 5]];
        patch(&build, 4..8);
    }
}

#[test]
fn an_updated_agenda_equals_a_new_plan_for_every_kind_of_build() {
    let mut refined = build();
    assert!(refined.amend(&Amendment::Refine {
        bucket: 3,
        formats: None
    }));
    let mut extended = searching(Algorithm::Random {}, None);
    assert!(extended.amend(&Amendment::Budget(Budget {
        trainings: Some(14),
        ..Budget::default()
    })));
    let mut deployed = build();
    assert!(deployed.amend(&Amendment::Deploy {
        train: None,
        format: "1x1-b8-k4-q50".parse().unwrap(),
        test: 10,
    }));
    let over_nets = over_nets(NetAlgorithm::Proxies { by: NetScore::Naswot });
    let asha = searching(Algorithm::Asha { eta: 3 }, Some("1x1-b8-k4-q50"));
    let sensitivity = sensitivity(Design::OneAtATime, 15);
    for build in [
        refined,
        extended,
        deployed,
        over_nets,
        asha,
        embedding(true),
        sensitivity,
    ] {
        patch(&build, 0..2);
    }
}

fn patch(build: &Build, seeds: Range<u64>) {
    for seed in seeds {
        let mut dice = Dice::new(seed);
        let mut known: BTreeMap<TaskId, Ended> = BTreeMap::new();
        let mut agenda = Agenda::of(plan(build, &known), &known, |_| true);
        let (mut patched, mut replanned) = (0, 0);
        loop {
            let ready: Vec<(TaskId, Outcome)> = agenda
                .ready()
                .into_iter()
                .flatten()
                .map(|planned| (planned.id, outcome(&planned.task)))
                .collect();
            if ready.is_empty() {
                break;
            }
            let (task, result) = ready[dice.below(ready.len() as u64) as usize].clone();
            let given_up = dice.below(20) == 0;
            let outcome = (!given_up).then_some(result);
            let ended = after_a_minute(&build.id(), known.len() as u64, outcome);
            known.insert(task, ended);
            let stale = given_up || agenda.commit(&task, &known, |_| true);
            let made = plan(build, &known);
            if stale {
                replanned += 1;
                agenda = Agenda::of(made, &known, |_| true);
                continue;
            }
            patched += 1;
            let statuses = made.tasks.iter().map(|planned| (planned.id, planned.status));
            assert!(agenda.statuses().eq(statuses), "seed {seed}");
            assert_eq!(agenda.counts(), made.counts(), "seed {seed}");
        }
        assert!(
            plan(build, &known).complete,
            "seed {seed}: nothing is ready, but the build is not complete"
        );
        // Most results in a search over nets determine what comes next.
        assert!(
            build.search_nets().is_some() || patched > replanned,
            "seed {seed}: {patched} patched, {replanned} planned again"
        );
    }
}

#[test]
fn an_unleased_task_is_ready_and_the_longest_path_comes_first() {
    let mut agenda = Agenda::of(plan(&build(), &BTreeMap::new()), &BTreeMap::new(), |_| true);
    let ready = |agenda: &Agenda| -> Vec<(TaskId, f64)> {
        let [profiles, _] = agenda.ready();
        profiles.map(|planned| (planned.id, planned.path)).collect()
    };
    let before = ready(&agenda);
    assert!(before.is_sorted_by(|(_, a), (_, b)| a >= b), "{before:?}");
    let (task, _) = before[0];
    agenda.take(&task);
    assert!(ready(&agenda).iter().all(|(other, _)| *other != task));
    agenda.give_back(&task);
    assert_eq!(ready(&agenda), before);
    // A task that has ended does not become ready again.
    assert!(!agenda.commit(&task, &BTreeMap::new(), |_| true));
    agenda.give_back(&task);
    assert_eq!(ready(&agenda), before[1..]);
    assert!(
        agenda
            .statuses()
            .any(|(other, status)| other == task && status == Readiness::Done)
    );
}

#[test]
fn a_late_result_of_a_quarantined_task_makes_the_agenda_stale() {
    let build = build();
    let first = plan(&build, &BTreeMap::new()).tasks[0].id;
    let known = BTreeMap::from([(first, after_a_minute(&build.id(), 0, None))]);
    let mut agenda = Agenda::of(plan(&build, &known), &known, |_| true);
    assert!(agenda.wants(&first));
    assert!(agenda.commit(&first, &known, |_| true));
}
