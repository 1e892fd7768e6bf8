//! Checks the students of a package against the images of a table that the model has answered too.

use imgcalc_shared::package::Students;
use imgcalc_shared::predict::{Round, Tally};

use crate::confirm::binomial;

/// An audit raises its alarm at this many standard deviations, which chance reaches once in 30,000 times.
const Z_ALARM: f64 = 4.0;

/// What the audit holds against a package's students, if they clearly pass one of their limits in one round, or in all up to one.
pub fn alarm(students: &Students, names: &[String], rounds: &[Round]) -> Option<String> {
    let mut totals = vec![Tally::default(); students.protected.len() + 2];
    for round in rounds {
        let audit = &round.findings.audit;
        // Each limit has its counts, the share that may change, and its images in words.
        let classes = students.protected.iter().map(|&(class, recall)| {
            let name = names
                .get(usize::from(class))
                .cloned()
                .unwrap_or(class.to_string());
            (audit.of_class(class), 1.0 - recall, format!("images of “{name}”"))
        });
        let objects = students
            .recall
            .map(|recall| (audit.with_objects, 1.0 - recall, "images with objects".into()));
        let limits = classes
            .chain(objects)
            .chain([(audit.all, students.changes_max, "images".into())]);
        for ((tally, limit, what), total) in limits.zip(&mut totals) {
            total.add(tally);
            for Tally { images, changed } in [tally, *total] {
                if changed > 0
                    && 1.0 - binomial::upper((images - changed) as f64, images as f64, Z_ALARM) > limit
                {
                    return Some(format!(
                        "the package's students changed the answers to {changed} of {images} audited {what}, and their limit is {:.1} %. \
                         These images differ from those of its search; --faster with the model itself learns from them",
                        100.0 * limit
                    ));
                }
            }
        }
    }
    None
}
