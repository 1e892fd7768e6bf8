//! The samples of a prediction's rounds: how they are drawn, and which of them the planner still needs.

pub use crate::task::round::{
    AuditCounts, Course, Crew, Findings, FittedHead, FrozenNet, Gate, Guess, Learned, ModelVariant, Round,
    Sampling, Spent, Stage, StudentKind, Tally, VariantTrial,
};
pub use crate::task::round::{LeftOut, Usage};

use crate::package::Students;
use crate::random::Random;

/// A proof looks for suspect classes in the samples of earlier proofs too, going back by about this number of images.
const EARLIER_IMAGES: u64 = 50_000;

/// Moves a uniform random sample of up to `count` of the files to the start, and returns it.
pub fn draw<T>(files: &mut [T], count: usize, seed: u64) -> &mut [T] {
    if count >= files.len() {
        return files;
    }
    let mut random = Random::new(seed, "sample");
    for at in 0..count {
        files.swap(at, at + random.below((files.len() - at) as u64) as usize);
    }
    &mut files[..count]
}

/// The position of the first round whose sample a proof after all these rounds still looks at.
pub fn first_recent_sample(rounds: &[Round]) -> usize {
    let mut images = 0;
    let is_enough = |round: &Round| {
        if matches!(round.stage, Stage::Prove(_)) {
            images += round.findings.answered;
        }
        images >= EARLIER_IMAGES
    };
    rounds.iter().rposition(is_enough).unwrap_or(0)
}

/// Leaves out what the planner does not need of a table's earlier rounds, because they pass through the ledger in every run. All rounds
/// keep their positions. `students` are those of the package.
pub fn for_planner(mut rounds: Vec<Round>, students: Option<&Students>) -> Vec<Round> {
    let latest = rounds
        .chunk_by(Round::shares_proof_with)
        .next_back()
        .unwrap_or_default();
    let is_proof_used = latest
        .iter()
        .any(|round| matches!(round.stage, Stage::Cascade(_)));
    let first_latest = rounds.len() - latest.len();
    let first_recent = first_recent_sample(&rounds[..first_latest]);
    let protected = students.map_or(&[][..], |students| &students.protected);
    for (position, Round { stage, findings, .. }) in rounds.iter_mut().enumerate() {
        findings
            .audit
            .keep_classes(|class| protected.iter().any(|(other, _)| *other == class));
        if position < first_latest || is_proof_used {
            findings.scores = Vec::new();
        }
        // A head is fitted anew for other files.
        if position < first_latest && matches!(stage, Stage::See(_) | Stage::Ask { head: Some(_), .. }) {
            findings.guesses = Vec::new();
            findings.classes = Vec::new();
            findings.head = None;
        }
        // The proofs of version 0.4.0 are checked again in every run.
        if position < first_recent && matches!(stage, Stage::Prove(gate) if gate.sampling.is_some()) {
            findings.classes = Vec::new();
            findings.guesses = Vec::new();
            findings.guesses_for_errors = Vec::new();
        }
    }
    rounds
}
