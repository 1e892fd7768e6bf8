//! The rounds of version 0.4.0. All small nets begin at once, and a tuned net takes the place of its head.

use super::super::tasks::Trials;
use super::judge::Judged;
use super::{Search, search_with};
use crate::plan::confirm::Pending;
use crate::plan::confirm::model::runs::Runner;
use crate::students::{Faster, LEGS};

/// See [`super::TRAINING_FACTOR`].
const TRAINING_FACTOR: f64 = 4.0;

pub(in crate::students::search) fn search<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    faster: &'a Faster,
) -> Result<Trials, Pending> {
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
