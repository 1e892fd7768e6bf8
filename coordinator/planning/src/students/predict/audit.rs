//! Checks the students of a package against the images of a table that the model has answered too.

use imgcalc_shared::package::Students;
use imgcalc_shared::predict::Round;

use crate::confirm::binomial;

/// An audit raises its alarm at this many standard deviations, which chance reaches once in 30,000 times.
const Z_ALARM: f64 = 4.0;

/// What the audit holds against a package's students, if they clearly pass one of their limits in one round, or in all up to one.
pub fn alarm(students: &Students, names: &[String], rounds: &[Round]) -> Option<String> {
    // For each limit, the class that it is about, and what it is called. `None` stands for any object.
    let mut recalls: Vec<(Option<u16>, f64)> = students
        .protected
        .iter()
        .map(|&(class, recall)| (Some(class), recall))
        .collect();
    recalls.extend(students.recall.map(|recall| (None, recall)));
    let mut totals = vec![[0, 0]; recalls.len() + 1];
    for Round { findings, .. } in rounds {
        let images = || {
            findings
                .classes
                .iter()
                .zip(findings.guesses.iter().map(|guess| &guess.classes))
        };
        for (at, total) in totals.iter_mut().enumerate() {
            let (own, limit, what) = match recalls.get(at) {
                Some(&(class, recall)) => {
                    let has = |classes: &Vec<u16>| {
                        class.map_or(!classes.is_empty(), |class| classes.contains(&class))
                    };
                    let had = || images().filter(|(before, _)| has(before));
                    let name = |class: u16| {
                        names
                            .get(usize::from(class))
                            .cloned()
                            .unwrap_or(class.to_string())
                    };
                    let what = class.map_or("images with objects".into(), |class| {
                        format!("images of “{}”", name(class))
                    });
                    (
                        [had().filter(|(_, after)| !has(after)).count(), had().count()],
                        1.0 - recall,
                        what,
                    )
                }
                None => {
                    let changed = images().filter(|(before, after)| before != after).count();
                    ([changed, images().count()], students.changes_max, "images".into())
                }
            };
            *total = [total[0] + own[0], total[1] + own[1]];
            for [changed, all] in [own, *total] {
                if 1.0 - binomial::upper((all - changed) as f64, all as f64, Z_ALARM) > limit {
                    return Some(format!(
                        "the package's students changed the answers to {changed} of {all} audited {what}, and their limit is {:.1} %. \
                         These images differ from those of its search; --faster with the model itself learns from them",
                        100.0 * limit
                    ));
                }
            }
        }
    }
    None
}
