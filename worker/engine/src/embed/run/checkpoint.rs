//! The state of an embedding's training between two steps, as bytes. Random draws are determined by (seed, step),
//! so the weights, running statistics, moments, the curve and the sums for the current round make up the complete
//! state.

use super::{OPTIMIZER, Run};
use crate::container::Refusal;
use crate::net::Values;
use crate::{EngineError, container, optimizer};
use imgcalc_codec::Picture;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::AgreementPoint;
use imgcalc_shared::training::Embedding;
use serde::{Deserialize, Serialize};

const MAGIC: &str = "imgcalc-embedding";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EmbeddingInputs {
    embedding: Embedding,
    formats: Digest,
    pictures: String,
}

/// Progress within the current round; all zero between two rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PartialRound {
    pub(super) step: u32,
    pub(super) loss_sum: f64,
    /// Sum over the steps of the share of matched images.
    pub(super) found_sum: f64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    identity: EmbeddingInputs,
    curve: Vec<AgreementPoint>,
    present: PartialRound,
}

impl EmbeddingInputs {
    pub(super) fn new(formats: &[Format], embedding: &Embedding, pictures: &[Picture]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for picture in pictures {
            hasher.update(&picture.samples);
        }
        EmbeddingInputs {
            embedding: embedding.clone(),
            formats: Digest::of_value(&formats),
            pictures: hasher.finalize().to_hex().to_string(),
        }
    }
}

pub(super) fn write(run: &Run) -> Result<Vec<u8>, EngineError> {
    let body = Body {
        identity: run.identity.clone(),
        curve: run.curve.clone(),
        present: run.present,
    };
    let values = run.optimizer.values(&run.network)?;
    container::write(MAGIC, &body, &values).map_err(EngineError::BadCheckpoint)
}

pub(in crate::embed) fn restore(bytes: &[u8], run: &mut Run) -> Result<(), EngineError> {
    let (body, values) = read(bytes, run).map_err(Refusal::of_checkpoint)?;
    run.network.fill(&values)?;
    run.optimizer.fill(&run.network, &values)?;
    run.curve = body.curve;
    run.present = body.present;
    Ok(())
}

fn read(bytes: &[u8], run: &Run) -> Result<(Body, Values), Refusal> {
    let (body, values) = container::read::<Body>(MAGIC, bytes)?;
    if body.identity != run.identity {
        return Err("it belongs to another embedding: its settings, formats or images differ".into());
    }
    check_position(&body, run)?;
    optimizer::check_values(OPTIMIZER, &run.network, &values)?;
    Ok((body, values))
}

/// Checks that the position and the sums are valid for this embedding.
fn check_position(body: &Body, run: &Run) -> Result<(), String> {
    let (rounds, present) = (body.curve.len() as u32, body.present);
    let wrong = format!(
        "this embedding has no such position: round {rounds} of {} and {present:?}",
        run.rounds()
    );
    if body.curve.len() > run.rounds() as usize {
        return Err(wrong);
    }
    let in_round = match rounds < run.rounds() {
        true => run.end_of(rounds + 1) - run.end_of(rounds),
        false => 1,
    };
    let ends = body
        .curve
        .iter()
        .zip(1..)
        .all(|(point, round)| point.step == run.end_of(round));
    let finite = [present.loss_sum, present.found_sum]
        .iter()
        .all(|sum| sum.is_finite());
    match ends && finite && present.step < in_round {
        true => Ok(()),
        false => Err(wrong),
    }
}
