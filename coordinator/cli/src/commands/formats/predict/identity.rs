//! Tells a table's model from others, also if an earlier release has begun the table.

use imgcalc_data::{Base, nets};
use imgcalc_jobs::predict::{Earlier, identity_of_package, released_identity};
use imgcalc_planning::methods::students::predict::Limits;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::{ModelFacts, graph_digest};

pub(super) use imgcalc_jobs::predict::keep_released_facts as before_adding;

/// The fields of a request with these names.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) identity: Digest,
    pub(super) decision: Digest,
    pub(super) earlier: Earlier,
}

/// For a model that has been added to the base.
pub(super) fn of_model(base: &Base, facts: &ModelFacts, scaled_jpeg: bool) -> anyhow::Result<Identity> {
    let mut model = facts.model.clone();
    model.rules.scaled_jpeg = scaled_jpeg;
    Ok(Identity {
        identity: model.identity(graph_digest(&nets::load_model(base, &model.digest)?)),
        decision: model.decision_digest(),
        earlier: Earlier {
            identity: Some(released_identity(facts, scaled_jpeg)),
            is_corrected: facts.is_corrected,
            bare_file: Some(facts.origin),
            limits: Vec::new(),
        },
    })
}

/// The identity of a package covers all that its students depend on.
pub(super) fn of_package(base: &Base, files: &[ObjectRef]) -> anyhow::Result<Identity> {
    let identity = identity_of_package(base, files)?;
    Ok(Identity {
        identity,
        decision: identity,
        earlier: Earlier::default(),
    })
}

/// Version 0.4 hashed limits as they were typed. These are its digests of all spellings that mean the same.
pub(super) fn released_limits(limits: &Limits) -> Vec<Digest> {
    // `0.7%` and `0.007` differ in their last bit.
    let spellings = |share: f64| {
        let digits = (share * 1e12).round();
        [share, digits / 1e12, digits / 1e10 / 100.0]
    };
    // The defaults of 0.4, and the recall that protects nothing.
    let recalls = [0.8, 0.5, 1.0 - 2.0 * limits.lose, 0.0]
        .into_iter()
        .chain(limits.recall);
    let mut digests = Vec::new();
    for recall in recalls.flat_map(spellings).map(Some).chain([None]) {
        for lose in spellings(limits.lose) {
            let typed = Limits {
                lose,
                recall,
                ..limits.clone()
            };
            if typed.digest() == limits.digest() {
                digests.push(Digest::of_value(&typed));
            }
        }
    }
    digests.sort_unstable();
    digests.dedup();
    digests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_a_released_table_are_recognised_in_any_spelling() {
        for recall in [None, Some(0.8)] {
            let digests = released_limits(&Limits {
                lose: 0.7 / 100.0,
                protect: Some(vec![2]),
                recall,
            });
            for (typed, is_same) in [("null", true), ("0.8", true), ("0.5", false)] {
                let stored = format!(r#"{{"lose":0.007,"protect":[2],"recall":{typed}}}"#);
                assert_eq!(
                    digests.contains(&Digest::of(stored.as_bytes())),
                    is_same,
                    "{stored}"
                );
            }
        }
    }
}
