//! A sensitivity analysis, as shown by `explain` and in a build's answer.

use super::output;
use imgcalc_client::units::{self, percent};
use imgcalc_planning::sensitivity::{Effect, Estimate, InteractionFacts, PrimitiveFacts, SensitivityFacts};

/// Effects, means and interactions as tables, then the recommended space for the next spec.
pub(super) fn text(facts: &SensitivityFacts) -> String {
    let summary = output::facts([("design", facts.progress()), ("certainty", facts.certainty())]);
    if facts.primitives.is_empty() {
        return summary;
    }
    let effect = |facts: &PrimitiveFacts| {
        let Effect { size, best, worst } = &facts.accuracy;
        [
            facts.primitive.words().to_string(),
            percent(Some(size.value)),
            interval(size),
            best.clone(),
            worst.clone(),
            factor(&facts.time.size),
            factor(&facts.bytes.size),
        ]
    };
    let headings = "effect of | >on accuracy | >95 % | >best | >worst | >on time | >on bytes";
    let effects = output::table(headings, facts.primitives.iter().map(effect));
    let levels = facts.primitives.iter().flat_map(|facts| {
        facts.levels.iter().map(|level| {
            [
                format!("{} {}", facts.primitive.words(), level.level),
                percent(Some(level.accuracy.value)),
                interval(&level.accuracy),
                units::time(level.time_us),
                units::bytes(level.bytes),
            ]
        })
    });
    let levels = output::table("mean of | >accuracy | >95 % | >time | >bytes", levels);
    let interaction = |facts: &InteractionFacts| {
        let [a, b] = facts.between;
        [
            format!("{} and {}", a.words(), b.words()),
            format!("{:+.1} %", 100.0 * facts.accuracy.value),
            interval(&facts.accuracy),
            factor(&facts.time),
            factor(&facts.bytes),
        ]
    };
    let interactions = match facts.interactions.is_empty() {
        true => "interactions: too few trainings, or a one-at-a-time design".to_string(),
        false => {
            let headings = "interaction of | >on accuracy | >95 % | >on time | >on bytes";
            output::table(headings, facts.interactions.iter().map(interaction)).to_string()
        }
    };
    let space = facts.recommended.as_ref().map(|recommended| recommended.toml());
    output::sections([
        summary,
        effects.to_string(),
        levels.to_string(),
        interactions,
        space.unwrap_or_default(),
    ])
}

fn interval(estimate: &Estimate) -> String {
    match (estimate.low, estimate.high) {
        (Some(low), Some(high)) => format!("{:.1} to {:.1}", 100.0 * low, 100.0 * high),
        _ => "-".into(),
    }
}

fn factor(estimate: &Estimate) -> String {
    format!("{:.2}×", estimate.value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::plan::testing;
    use imgcalc_planning::sensitivity::Design;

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
