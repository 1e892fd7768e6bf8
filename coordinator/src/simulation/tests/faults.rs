//! Faults injected into the code, and the oracle check that catches each one.

use crate::peer::node::Bugs;
use crate::simulation::oracle::{APART, DAMAGED, LOST, STALE, STOPPED, TAKEN};
use crate::simulation::{Options, simulate};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A fault must be found within this many seeds.
const SEEDS_MAX: u64 = 200;

/// Runs seeds until one fails with the expected finding from the oracle.
fn find(finding: &str, options: Options) {
    find_from(1, finding, options);
}

/// Tries the same seeds, but begins with one that is known to show a rare fault.
fn find_from(first: u64, finding: &str, options: Options) {
    let mut others = Vec::new();
    for seed in (first..=SEEDS_MAX).chain(1..first) {
        let run = AssertUnwindSafe(|| simulate(seed, options));
        let Err(panic) = catch_unwind(run) else {
            continue;
        };
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| text.to_string()));
        let text = text.unwrap_or_default();
        if text.starts_with(finding) {
            println!("seed {seed}: {text}; earlier failures: {others:?}");
            return;
        }
        others.push((seed, text));
    }
    panic!("none of {SEEDS_MAX} seeds failed with {finding:?}; other failures: {others:?}");
}

fn with(bugs: Bugs) -> Options {
    Options {
        bugs,
        ..Options::default()
    }
}

#[test]
fn an_answer_before_its_commit_is_found() {
    let bugs = Bugs {
        answers_early: true,
        ..Bugs::default()
    };
    find(LOST, with(bugs));
}

#[test]
fn a_disk_that_ignores_syncs_is_found() {
    let options = Options {
        disks_ignore_syncs: true,
        ..Options::default()
    };
    find(DAMAGED, options);
}

#[test]
fn an_unconfirmed_read_is_found() {
    let bugs = Bugs {
        reads_unconfirmed: true,
        ..Bugs::default()
    };
    let options = Options {
        peers_apart: true,
        ..with(bugs)
    };
    find_from(98, STALE, options);
}

#[test]
fn a_lease_that_is_taken_without_its_grace_is_found() {
    let options = Options {
        grace_forgotten: true,
        ..Options::default()
    };
    find(TAKEN, options);
}

#[test]
fn a_leader_that_wrongly_treats_workers_as_gone_is_found() {
    let options = Options {
        workers_forgotten: true,
        ..Options::default()
    };
    find(TAKEN, options);
}

#[test]
fn a_peer_that_skips_an_entry_is_found() {
    let bugs = Bugs {
        skips_entries: true,
        ..Bugs::default()
    };
    find(APART, with(bugs));
}

#[test]
fn a_wiped_peer_that_votes_as_its_former_self_is_found() {
    let options = Options {
        wipes_ignored: true,
        ..Options::default()
    };
    find_from(14, STOPPED, options);
}
