//! Finds the image that ends a worker, over the attempts at one task.
//!
//! An attempt notes that it has begun. After one sudden end, every batch is saved at once. After two, the next images go one by one.
//! An image gets an error row only when an attempt has begun with it, alone, and has ended without its answer. The record is in the
//! table's base, so it also works if the whole machine goes down.

use crate::pass;
use crate::predict::{Run, stored};
use anyhow::ensure;
use imgcalc_shared::task::Portion;
use serde::{Deserialize, Serialize};

/// The number of attempts in a row that may end while the nets are opened.
const OPENINGS_MAX: u32 = 6;
pub(super) const REASON: &str = "it ends the worker, perhaps for lack of memory";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Caution {
    #[default]
    None,
    SaveEachBatch,
    OneByOne,
    SkipFirstImage,
    /// Skipping the image has not helped, so reading its shard must be the cause.
    SkipFirstShard,
}

/// What the next attempt knows if this one ends suddenly.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    /// `None` after an orderly end.
    caution: Option<Caution>,
    /// The unit and the position of the first image.
    start: Option<(usize, u64)>,
    openings: u32,
}

pub(super) struct Attempt<'a> {
    run: &'a Run,
    key: String,
    earlier: Option<Record>,
}

impl<'a> Attempt<'a> {
    pub(super) fn begin(run: &'a Run, turn: u32, portion: Portion) -> anyhow::Result<Attempt<'a>> {
        let key = run.key(&format!("attempt-{turn}-{}", portion.index));
        let attempt = Attempt {
            run,
            earlier: stored::load(&run.base, &key)?,
            key,
        };
        let mut record = attempt.earlier.unwrap_or(Record {
            caution: Some(Caution::None),
            ..Record::default()
        });
        ensure!(
            record.openings < OPENINGS_MAX,
            "the worker has ended {OPENINGS_MAX} times while it opened the model, perhaps for lack of memory"
        );
        record.openings += 1;
        attempt.save(record)?;
        Ok(attempt)
    }

    pub(super) fn is_repeated(&self) -> bool {
        self.earlier.is_some()
    }

    /// Once the nets are open.
    pub(super) fn starts_at(&self, start: Option<(usize, u64)>) -> anyhow::Result<Caution> {
        let Some(earlier) = self.earlier else {
            return Ok(Caution::None);
        };
        let caution = match earlier.caution {
            None => Caution::None,
            Some(Caution::None) => Caution::SaveEachBatch,
            Some(Caution::OneByOne) if earlier.start == start => Caution::SkipFirstImage,
            Some(Caution::SkipFirstImage | Caution::SkipFirstShard) if earlier.start == start => {
                Caution::SkipFirstShard
            }
            Some(_) => Caution::OneByOne,
        };
        self.save(Record {
            caution: Some(caution),
            start,
            openings: 0,
        })?;
        Ok(caution)
    }

    pub(super) fn end_in_order(&self) {
        // If this fails, the next attempt is only more cautious.
        let _ = self.save(Record::default());
    }

    fn save(&self, record: Record) -> anyhow::Result<()> {
        Ok(self.run.base.put_temporary(&self.key, pass::seal(&record))?)
    }
}
