//! Says what has become of every file of the source.

use super::Conversion;
use super::inventory::Role;
use super::plan::Standing;
use super::receipt::{Loss, Others, Receipt};
use imgcalc_data::Lacking;
use imgcalc_data::sources::note::note;
use imgcalc_data::sources::scan::{CAPTURES, REPLACED};
use imgcalc_shared::dataset::{Note, Skipped};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of files that are named for each kind of loss.
const EXAMPLES_MAX: usize = 20;
pub(super) const KEEPS_THE_OLD: &str = "the dataset has another image under its name, or other labels for it, and keeps those; rename a new image, or convert to another --name";

/// The field names are part of the public interface.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Account {
    /// All files of the source, with those in its archives: the sum of the converted, the others and the missing.
    pub files: u64,
    pub converted: u64,
    #[serde(flatten)]
    pub others: Others,
    /// The files without a right result.
    pub missing: Vec<Skipped>,
    /// What the results of the others lack.
    pub losses: Vec<Note>,
    /// Results whose files have left the source, and which are damaged or gone.
    pub damaged: Vec<Skipped>,
    /// The number of files that have left the source, and whose results stay.
    pub departed: u64,
    /// Earlier results that are kept under new names.
    pub replaced: Vec<String>,
    /// The tables of times and places.
    pub captures: Vec<String>,
    /// The folder of the copied files, if that is not the result itself.
    pub copies: Option<String>,
    /// Files of the source that have changed since their images went into columns.
    #[serde(skip)]
    pub changed: Vec<String>,
    #[serde(skip)]
    by_loss: BTreeMap<Loss, Note>,
}

impl Account {
    /// Whether every file has a right result.
    pub fn is_whole(&self) -> bool {
        self.lacking().why_keep().is_none()
    }

    pub fn lacking(&self) -> Lacking {
        Lacking {
            is_damaged: !self.damaged.is_empty(),
            files: self.missing.len() as u64,
            ..Lacking::default()
        }
    }

    pub(super) fn miss(&mut self, name: &str, reason: impl Into<String>) {
        self.missing.push(Skipped {
            name: name.into(),
            reason: reason.into(),
        });
    }

    pub(super) fn add(&mut self, receipt: &Receipt) {
        let name = &receipt.source.name;
        self.converted += receipt.tally.images;
        self.others.add(receipt.others);
        self.missing.extend(receipt.tally.skipped.iter().cloned());
        for (&loss, &count) in &receipt.losses {
            if loss == Loss::Pictures {
                // Whole pictures are too much to lose with the source.
                self.converted = self.converted.saturating_sub(count);
                (0..count).for_each(|_| self.miss(name, loss.what()));
                continue;
            }
            let note = self.by_loss.entry(loss).or_insert_with(|| Note {
                what: loss.what().into(),
                count: 0,
                examples: Vec::new(),
            });
            note.count += count;
            if note.examples.len() < EXAMPLES_MAX {
                note.examples.push(name.clone());
            }
        }
    }
}

impl Conversion {
    /// Goes by lengths and times, as a plan does.
    pub(super) fn account(&self) -> anyhow::Result<Account> {
        let mut account = Account::default();
        let has_columns = self.converter.codebook().is_some();
        for (member, standing) in self.standings()? {
            let name = &member.name;
            let is_outdated = matches!(member.role, Role::Sample(..)) && standing == Standing::Changed;
            if is_outdated
                || has_columns && member.role == Role::Shard && self.history.rewritten.contains(name)
            {
                account.changed.push(name.clone());
            }
            if standing == Standing::Done {
                account.add(&self.history.receipts[name]);
            } else if is_outdated {
                account.miss(name, KEEPS_THE_OLD);
            } else {
                account.miss(
                    name,
                    self.history
                        .failures
                        .get(name)
                        .map_or("it is not converted yet; run the conversion again", |why| why),
                );
            }
        }
        for result in self
            .departed()
            .flat_map(|old| &old.results)
            .filter(|result| !self.target.has(result))
        {
            account.damaged.push(Skipped {
                name: self.target.key(&result.name),
                reason: "it is not as it was written, and its source is gone".into(),
            });
        }
        Ok(self.completed(account))
    }

    /// Adds what the listings of the source and the result show.
    pub(super) fn completed(&self, mut account: Account) -> Account {
        let inventory = &self.input.inventory;
        account.missing.extend(inventory.skipped.iter().cloned());
        let stale = self
            .departed()
            .filter(|old| self.moves().from.contains(&old.source.name));
        account.damaged.extend(stale.map(|old| Skipped {
            name: self.target.key(&old.results[0].name),
            reason: "its image has moved to another folder; run the conversion again".into(),
        }));
        account.missing.sort_by(|one, other| one.name.cmp(&other.name));
        account.others.ignored += inventory.residue.len() as u64;
        let Others {
            adjusted,
            copied,
            ignored,
        } = account.others;
        account.files = account.converted + adjusted + copied + ignored + account.missing.len() as u64;
        account
            .losses
            .extend(std::mem::take(&mut account.by_loss).into_values());
        account.losses.extend(note(
            "thumbnails, caches and version histories, which are ignored",
            &inventory.residue,
        ));
        let gone = self
            .history
            .receipts
            .values()
            .filter(|old| old.is_void() && self.input.member(&old.source.name).is_none());
        account.losses.extend(note(
            "files that have left the source, and whose results were deleted or set aside",
            gone.map(|old| &old.source.name),
        ));
        let listed = |mark: &str| {
            let mut keys = Vec::from_iter(
                self.target
                    .listed
                    .keys()
                    .filter(|name| name.contains(mark))
                    .map(|name| self.target.key(name)),
            );
            keys.sort_unstable();
            keys
        };
        let kept = self.history.receipts.values().filter(|old| !old.is_void());
        account.departed = kept
            .filter(|old| self.input.member(&old.source.name).is_none())
            .count() as u64;
        account.replaced = listed(REPLACED);
        account.captures = listed(CAPTURES);
        account.copies = Some(self.target.key("")).filter(|folder| !folder.is_empty() && copied > 0);
        account
    }

    /// The table of times and places for all images outside shards, unless the result has it already.
    pub(super) fn missing_captures(&self) -> Option<Vec<u8>> {
        let needs_sizes = self.history.receipts.values().any(Receipt::needs_sizes);
        let current = self
            .history
            .receipts
            .values()
            .map(|one| (&one.results.first().unwrap_or(&one.source).name, one));
        let replaced = self
            .history
            .replaced
            .iter()
            .filter(|(name, _)| self.target.listed.contains_key(*name));
        let table = String::from_iter(
            current
                .chain(replaced)
                .filter(|(_, one)| one.capture.is_some() || needs_sizes && one.size.is_some())
                .filter_map(|(file, receipt)| receipt.capture_line(file)),
        )
        .into_bytes();
        let stored = self
            .target
            .blob(CAPTURES)
            .and_then(|blob| blob.read(table.len() as u64).ok());
        (!table.is_empty() && stored.as_ref() != Some(&table)).then_some(table)
    }
}
