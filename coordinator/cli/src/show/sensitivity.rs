//! A sensitivity analysis, as shown by `explain` and in a build's answer.

use crate::show::output;
use imgcalc_client::table::sensitivity;
use imgcalc_planning::research::sensitivity::SensitivityFacts;

/// Effects, means and interactions as tables, then the recommended space for the next spec.
pub(crate) fn text(facts: &SensitivityFacts) -> String {
    let summary = output::facts([("design", facts.progress()), ("certainty", facts.certainty())]);
    if facts.primitives.is_empty() {
        return summary;
    }
    let interactions = if facts.interactions.is_empty() {
        "interactions: too few trainings, or a one-at-a-time design".to_string()
    } else {
        output::render(&sensitivity::interactions(facts)).to_string()
    };
    let space = facts.recommended.as_ref().map(|recommended| recommended.toml());
    output::sections([
        summary,
        output::render(&sensitivity::effects(facts)).to_string(),
        output::render(&sensitivity::levels(facts)).to_string(),
        interactions,
        space.unwrap_or_default(),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::research::sensitivity::Design;
    use imgcalc_planning::testing;

    #[test]
    fn an_analysis_is_shown_in_tables_and_ends_with_a_space() {
        let shown = |design, trainings| {
            let build = testing::sensitivity(design, trainings);
            let (plan, _) = testing::run(&build, |_| 0, |_| false);
            text(&plan.findings.sensitivity(&build).expect("an analysis"))
        };
        let factorial = shown(Design::Factorial, 20);
        for part in [
            "factorial, 20 of 20 trainings",
            "kept share 1/8",
            "sampling and quantisation",
        ] {
            assert!(factorial.contains(part), "no {part:?} in\n{factorial}");
        }
        // Made-up results depend on the ids of tasks, and so do the levels that are recommended.
        let (_, space) = factorial.split_once("[space]\n").expect("a space");
        let fields: toml::Table = space.parse().unwrap();
        assert_eq!(fields["preset"].as_str(), Some("sigmod24"));
        assert_eq!(fields["blocks"], toml::Value::from(vec![8]));
        let once = shown(Design::OneAtATime, 9);
        assert!(
            once.contains("no training was repeated") && !once.contains("[space]"),
            "{once}"
        );
    }
}
