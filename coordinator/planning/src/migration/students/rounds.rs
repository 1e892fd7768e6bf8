//! The rounds of version 0.4.0. All small nets begin at once, and a tuned net takes the place of its head.

use crate::methods::model::runs::Runner;
use crate::methods::students::search::rounds::judge::Judged;
use crate::methods::students::search::rounds::{Search, search_with};
use crate::methods::students::search::tasks::Trials;
use crate::methods::students::{Faster, LEGS};
use crate::plan::pending::Pending;

/// See the constant of this name in [`crate::methods::students::search::rounds`].
const TRAINING_FACTOR: f64 = 4.0;

pub(crate) fn search<'a>(runner: &mut Runner<'_, '_, 'a>, faster: &'a Faster) -> Result<Trials, Pending> {
    search_with(runner, faster, learn)
}

fn learn(search: &mut Search, mut students: Vec<Judged>) -> Result<Vec<Judged>, Pending> {
    search.training_factor = TRAINING_FACTOR;
    let small = Vec::from_iter(search.faster.students.iter().filter(|one| one.is_small()));
    let (features, lessons) = search.prepare(&small)?;
    if search.faster.earlier.is_none() {
        students = search.begin(&lessons, features, &small)?;
    }
    for (leg, &(_, most)) in LEGS.iter().enumerate().skip(1) {
        let places = search.hopeful(&students, most);
        if !search.learn_on(&lessons, &mut students, &places, leg)? {
            break;
        }
    }
    Ok(students)
}
