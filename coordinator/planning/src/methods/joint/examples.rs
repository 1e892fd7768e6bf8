//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::nets::settings::NetSearch;
use crate::methods::tests::Example;
use crate::methods::trials::settings::HyperSearch;
use crate::plan::tests::joint::resolved;

pub(crate) fn examples() -> Vec<Example> {
    let example = |name, fields: &str, budget| {
        let mut build = resolved(&format!("preset = 'find'\n{fields}")).unwrap();
        let has_trials = build.search_hyper().is_some();
        if let Some(nets) = build.settings.get_mut::<NetSearch>().filter(|_| has_trials) {
            nets.space.depths = vec![1];
            nets.budget.trainings = Some(6);
        }
        if let Some(trials) = build.settings.get_mut::<HyperSearch>() {
            trials.search.budget.epochs = Some(40);
        }
        Example {
            budget,
            ..Example::new(name, build)
        }
    };
    let time = "net.name = 'resnet18'\nsearch.joint.time = '0.25x jpeg'";
    let detector = "net = { name = 'faster_rcnn', backbone = { name = 'resnet18' } }\nsearch.joint = {}";
    vec![
        example("small budget", time, Some(600.0)),
        example("large budget", time, Some(20_000.0)),
        example(
            "with the embedding",
            &format!("method = 'embedding_and_chain'\n{time}"),
            Some(20_000.0),
        ),
        example("detector without a time", detector, None),
    ]
}
