//! Real processes and real faults: coordinators, workers and runners are killed and frozen, connections are
//! cut, a disk fills up, and the object store fails. A majority of the coordinators always comes back. The build must
//! then finish with the same result as a fault-free build. Nothing that was acknowledged may be lost, no committed task
//! may run again, and no log may contain an unexpected warning.
//!
//! `make faults ROUNDS=n` runs more rounds. A round that fails prints the seed needed to replay it.

use super::faults_support::round::Round;
use super::faults_support::{deck, undisturbed};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::disk::where_mounting_works;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::store::S3Server;
use std::collections::BTreeSet;

/// Environment variable that sets the number of rounds.
const ROUNDS_VARIABLE: &str = "IMGCALC_FAULT_ROUNDS";
const ROUNDS: u64 = 2;
const FAULTS: usize = 14;

fn rounds() -> u64 {
    match std::env::var(ROUNDS_VARIABLE) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{ROUNDS_VARIABLE}={text} is not a number")),
        Err(_) => ROUNDS,
    }
}

/// An even seed, so that two rounds cover all faults, unless a single round is replayed.
fn first_seed() -> u64 {
    let seed = Dice::thrown().seed;
    if rounds() == 1 { seed } else { seed & !1 }
}

#[test]
fn faults_do_not_change_the_result_of_a_build() {
    where_mounting_works(|| {
        let sandbox = Sandbox::new();
        let server = S3Server::start();
        let expected = undisturbed(&sandbox);
        let mut met = BTreeSet::new();
        for (number, seed) in (0..rounds()).zip(first_seed()..) {
            // Two consecutive rounds divide all faults between them, and each can be replayed on its own.
            let mut strikes = deck(&mut Dice::new(seed & !1));
            let half = strikes.split_off(strikes.len() / 2);
            let strikes = if seed % 2 == 0 { strikes } else { half };
            eprintln!("round {number}, {SEED_VARIABLE}={seed}: {strikes:?}");
            Round::new(&sandbox, &server, &expected, number, Dice::new(seed)).run(&strikes);
            met.extend(strikes.concat().into_iter().map(|fault| fault as usize));
        }
        assert!(
            rounds() == 1 || met.len() == FAULTS,
            "only the faults {met:?} were met"
        );
    });
}
