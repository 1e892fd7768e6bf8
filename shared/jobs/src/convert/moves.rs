//! Recognises an image that has moved to another folder of the source, as when its class is corrected. Its former result must not stay
//! in the training data.

use super::Conversion;
use super::inventory::Role;
use super::receipt::Receipt;
use super::target::checksum;
use imgcalc_data::sources::names::last;
use std::collections::{HashMap, HashSet};

#[derive(Default)]
pub(super) struct Moves {
    /// The names that such images had.
    pub(super) from: HashSet<String>,
    /// The present names of those that are in columns with other labels.
    pub(super) relabelled: HashSet<String>,
}

impl Conversion {
    pub(super) fn moves(&self) -> &Moves {
        self.moves.get_or_init(|| {
            let is_gone =
                |old: &&Receipt| old.tally.images == 1 && self.input.member(&old.source.name).is_none();
            let mut gone: HashMap<(&str, u64), Vec<&Receipt>> = HashMap::new();
            for old in self.history.receipts.values().filter(is_gone) {
                gone.entry((last(&old.source.name), old.source.bytes))
                    .or_default()
                    .push(old);
            }
            let mut moves = Moves::default();
            for member in &self.input.inventory.members {
                let Some(namesakes) = gone.get(&(last(&member.name), member.entry.blob.bytes)) else {
                    continue;
                };
                let Ok(sum) = checksum(&member.entry.blob) else {
                    continue;
                };
                for old in namesakes.iter().filter(|old| old.source.checksum == Some(sum)) {
                    moves.from.insert(old.source.name.clone());
                    if matches!(member.role, Role::Sample(..)) && old.context != self.maker().context(member)
                    {
                        moves.relabelled.insert(member.name.clone());
                    }
                }
            }
            moves
        })
    }
}
