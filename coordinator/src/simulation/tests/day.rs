//! Days of network stalls.

use super::number;
use crate::leader::LeaseTerms;
use crate::simulation::day::{DayReport, simulate_day};
use std::time::Duration;

/// Number of days in an ordinary test run.
const DAYS: u64 = 1;

#[test]
fn a_day_of_network_stalls_takes_no_attempt_from_a_working_worker() {
    let from = number("IMGCALC_SIMULATE_FROM", 1);
    let days = number("IMGCALC_SIMULATE_DAYS", DAYS);
    println!("{}", DayReport::HEADER);
    let mut taken = 0;
    for seed in from..from + days {
        let day = simulate_day(seed, 24, LeaseTerms::default());
        println!("{day}");
        assert!(
            day.stalls > 50 && day.attempts > 100 && day.leader_changes > 10,
            "too little happened on this day to test anything"
        );
        taken += day.false_recoveries;
    }
    assert_eq!(
        taken, 0,
        "attempts were taken from workers that were still running them"
    );
}

#[test]
fn a_grace_period_shorter_than_the_stalls_takes_attempts_from_working_workers() {
    let hasty = LeaseTerms {
        lease: Duration::from_secs(10),
        grace: Duration::from_secs(10),
        ..LeaseTerms::default()
    };
    let day = simulate_day(1, 3, hasty);
    println!("{}\n{day}", DayReport::HEADER);
    assert!(day.false_recoveries > 0);
}

#[test]
fn the_same_seed_gives_the_same_day() {
    let hour = || simulate_day(7, 1, LeaseTerms::default());
    assert_eq!(hour(), hour());
}
