//! What the searches over nets and hyper-parameters add to an answer.

use super::Summary;
use crate::units::{self, percent};
use imgcalc_planning::confirm::recipe::{Recipe, Recipes};
use imgcalc_planning::confirm::result::Confirmation;
use imgcalc_planning::explore::Answer;

pub(super) fn add(mut lead: Summary, answer: &Answer) -> Summary {
    let Some(recipes) = &answer.recipes else {
        return lead;
    };
    if answer
        .confirmation
        .as_ref()
        .is_some_and(|found| found.joint.is_some())
    {
        return lead;
    }
    let used = described(&recipes.used);
    let format = recipes.format;
    let reasons = reasons(recipes);
    if answer
        .confirmation
        .as_ref()
        .is_some_and(Confirmation::has_two_recipes)
    {
        lead.headline += &format!(
            " Your files were tested with the spec's own net and settings, and all candidates with {used}. {reasons}"
        );
    } else if lead.confirmed || !recipes.used.is_found() {
        lead.headline += &format!(" This is for {used}. {reasons}");
    } else {
        lead.gain.clear();
        lead.headline = format!("Estimate: use {format} and {used}. {reasons}");
    }
    if recipes.used.is_found() {
        lead.notes
            .push("The estimates for other formats are for the spec's own net and settings.".into());
    }
    let nets = answer.nets.as_ref().filter(|nets| nets.best.is_some());
    let budget = nets.map_or_else(|| answer.hyper.as_ref()?.time, |nets| nets.time);
    if let Some(found) = &answer.confirmation
        && let Some(most) = budget.and_then(|budget| answer.confirmed_budget_us(budget))
        && found.used().speed.time_us > most
        && found.used().name.format() != Some(format)
    {
        lead.warnings.push(format!(
            "That takes {}, but the search had a budget of {}. `imgcalc deploy {} --format {format}` packages the net on the \
             search's format.",
            units::time(found.used().speed.time_us),
            units::time(most),
            answer.build
        ));
    }
    lead
}

/// A net and its settings, in full.
pub fn described(recipe: &Recipe) -> String {
    match (&recipe.found_net, &recipe.found_hyper) {
        (Some(net), Some(point)) => format!("the found net, {net}, with {point}"),
        (Some(net), None) => format!("the found net, {net}, with the spec's settings"),
        (None, Some(point)) => format!("the spec's net with {point}"),
        (None, None) => "the spec's own net and settings".into(),
    }
}

/// The same after a joint search, which has settings of its own for a found net.
pub fn described_joint(recipe: &Recipe) -> String {
    match (&recipe.found_net, &recipe.found_hyper) {
        (Some(net), None) => format!("the found net, {net}"),
        _ => described(recipe),
    }
}

fn reasons(recipes: &Recipes) -> String {
    let rejected = |one: &Recipe| {
        let name = match (&one.found_net, &one.found_hyper) {
            (_, Some(_)) => "the best trial's settings",
            (Some(_), None) => "the found net with the spec's settings",
            (None, None) => "the spec's own net and settings",
        };
        let slow = if one.too_slow { ", too slow" } else { "" };
        format!("{name} ({}{slow})", percent(Some(one.accuracy)))
    };
    let mut words = format!(
        "After equal training on {}, that has a validation accuracy of {}.",
        recipes.format,
        percent(Some(recipes.used.accuracy))
    );
    if !recipes.rejected.is_empty() {
        let all = Vec::from_iter(recipes.rejected.iter().map(rejected));
        words += &format!(" Not used: {}.", all.join("; "));
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::methods::nets::settings::NetAlgorithm;
    use imgcalc_planning::testing;
    use imgcalc_shared::task::{Outcome, Task};

    #[test]
    fn the_headline_names_the_net_that_is_used_and_the_one_that_is_not() {
        let build = testing::over_nets(NetAlgorithm::Random {});
        for (own, used, rejected) in [
            (
                0.7,
                "and the found net, resnet_like w",
                "the spec's own net and settings (70.0 %)",
            ),
            (
                0.9,
                "This is for the spec's own",
                "the found net with the spec's settings (80.0 %)",
            ),
        ] {
            let outcome = |task: &Task| {
                let mut outcome = testing::outcome(task);
                if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut outcome) {
                    trained.accuracy = if task.net == build.net { own } else { 0.8 };
                }
                Some(outcome)
            };
            let answer = testing::run_with(&build, |_| 0, outcome).0.answer(&build);
            let headline = Summary::of(&answer).unwrap().headline;
            assert!(headline.contains(used), "{headline}");
            assert!(
                headline.ends_with(&format!("Not used: {rejected}.")),
                "{headline}"
            );
        }
    }
}
