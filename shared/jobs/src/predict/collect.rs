//! Finds the files of answers that the catalog does not know yet, and ends the round that has made them.

use super::catalog::{CATALOG, Catalog, RunFacts, Snapshot};
use super::draw::Drawn;
use super::history::EndedRound;
use super::listing::{Opened, RangeListing};
use super::round::RoundPlan;
use super::row_file::{self, Header, RowFile};
use super::run::Run;
use super::selection::NONE_CHOSEN;
use super::source::Listed;
use super::{released, stored};
use crate::pass;
use anyhow::{bail, ensure};
use imgcalc_program::now_ms;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{Findings, Stage, for_planner};
use imgcalc_shared::task::PredictionOutcome;
use rayon::prelude::*;
use std::collections::{BTreeMap, HashMap, HashSet};

impl Run {
    pub(super) fn collect(&self, turn: u32) -> anyhow::Result<PredictionOutcome> {
        let snapshot = self.agree_on(&format!("collected-{turn}"), || {
            let mut snapshot = match turn.checked_sub(1) {
                None => self.first_snapshot()?,
                Some(before) => self.snapshot_after(before)?,
            };
            let mut headers = self.find_files(&mut snapshot, usize::MAX)?;
            // The files that the first turn finds are of earlier runs.
            for note in headers
                .values()
                .filter_map(|header| header.note.as_ref())
                .filter(|_| turn > 0)
            {
                snapshot.facts.usage.add(note.findings.usage.clone());
            }
            if let Some(plan) = snapshot.history.pending.take() {
                if turn == 0 && self.can_continue(&plan, &snapshot)? {
                    snapshot.history.pending = Some(plan);
                } else {
                    self.end_round(plan, &mut headers, turn > 0, &mut snapshot)?;
                }
            }
            if turn == 0 {
                self.rename_released_listing(&mut snapshot)?;
                self.sample_white(&mut snapshot)?;
            }
            Ok(snapshot)
        })?;
        let rounds = snapshot.history.rounds_for(self.request.decision);
        let rounds = rounds
            .skip(snapshot.facts.reported_rounds)
            .map(|ended| ended.round.clone())
            .collect();
        let rules = self.rules(&snapshot.history, &Default::default());
        Ok(PredictionOutcome::Collected {
            sections: self.unchecked(&snapshot.catalog, &rules).len().max(1) as u32,
            rounds: if turn == 0 {
                for_planner(rounds, self.request.package.students.as_ref())
            } else {
                rounds
            },
            listing: self.with_white(snapshot.catalog.listing, &snapshot.history),
        })
    }

    fn first_snapshot(&self) -> anyhow::Result<Snapshot> {
        let opened = self.record::<Opened>("opened")?;
        let RangeListing {
            mut sections,
            passed_over,
            left_out,
            found_paths,
            used_patterns,
            ..
        } = self.whole_listing(&opened)?;
        if sections.iter().all(|section| section.witness.is_none()) {
            if let [section] = &sections[..]
                && let [Listed::Unusable(only)] = &section.entries.read(&self.base)?[..]
            {
                bail!("{} cannot be used: {}", only.name, only.reason);
            }
            ensure!(left_out.not_chosen.0 == 0, NONE_CHOSEN);
            bail!("the source holds no image files");
        }
        let paths = self.selection.paths();
        let missing = (0..paths.len()).find(|position| !found_paths.contains(position));
        let warning = missing.map(|position| {
            let count = paths.len() - found_paths.len();
            format!(
                "paths of --files that are hidden, in a recycle bin, or not in the source: {count}, such as {}",
                paths[position]
            )
        });
        let unused = (self.selection.patterns().iter().enumerate())
            .filter(|(position, _)| !used_patterns.contains(position))
            .map(|(_, pattern)| {
                format!(
                    "--exclude {} matches no file",
                    pattern.as_str().trim_start_matches('/')
                )
            });
        let warnings = Vec::from_iter(warning.into_iter().chain(unused));
        let warning = (!warnings.is_empty()).then(|| warnings.join("; "));
        let earlier = stored::load::<Catalog>(&self.base, CATALOG)?;
        let previous = earlier.as_ref().map(|catalog| (catalog.run, catalog.listing));
        let (known, files) = earlier
            .map(|catalog| (catalog.sections, catalog.files))
            .unwrap_or_default();
        let mut statuses: HashMap<_, _> = known
            .into_iter()
            .map(|section| (section.digest, section.status))
            .collect();
        for section in &mut sections {
            section.status = statuses
                .remove(&section.digest)
                .flatten()
                .filter(|status| !status.counts.has_retries);
        }
        Ok(Snapshot {
            catalog: Catalog {
                run: self.number(),
                listing: Digest::of_value(&Vec::from_iter(sections.iter().map(|section| section.digest))),
                sections,
                files,
            },
            history: opened.history.clone(),
            facts: RunFacts {
                started_ms: now_ms(),
                previous,
                is_file: opened.is_file,
                is_adopted: opened.adopted_bytes > 0,
                bytes_read: opened.adopted_bytes,
                passed_over,
                left_out,
                warnings: warning.into_iter().collect(),
                ..RunFacts::default()
            },
        })
    }

    fn snapshot_after(&self, turn: u32) -> anyhow::Result<Snapshot> {
        let mut snapshot = self.counted(turn)?.snapshot.clone();
        snapshot.facts.reported_rounds = snapshot.history.rounds_for(self.request.decision).count();
        snapshot.facts.has_damage |= snapshot.catalog.changes().has_damage;
        // Without a round, a writer has met damaged answers.
        if let Some(drawn) = pass::load::<Drawn>(&self.base, &self.key(&format!("drawn-{turn}")))? {
            snapshot.facts.warnings.extend(drawn.warning);
            snapshot.history.pending = Some(drawn.plan);
        }
        Ok(snapshot)
    }

    /// Brings the catalog's files up to date, with at most `new_max` new ones. Returns the headers of those.
    pub(super) fn find_files(
        &self,
        snapshot: &mut Snapshot,
        new_max: usize,
    ) -> anyhow::Result<HashMap<String, Header>> {
        let Snapshot {
            catalog,
            history,
            facts,
        } = snapshot;
        let mut listed = BTreeMap::from_iter(row_file::list(&self.base)?);
        let is_intact = |file: &RowFile| listed.get(&file.key) == Some(&file.bytes);
        facts.has_damage |= catalog.files.extract_if(.., |file| !is_intact(file)).count() > 0;
        for section in &mut catalog.sections {
            section
                .status
                .take_if(|status| !status.compacted.iter().flatten().all(is_intact));
        }
        // What this run has compacted takes effect only at its end.
        let compacted = format!("{}/{}", row_file::ANSWERS, self.compact_word());
        let known = HashSet::<&String>::from_iter(catalog.files.iter().map(|file| &file.key));
        listed.retain(|key, _| !known.contains(key) && !key.starts_with(&compacted));
        let unknown = Vec::from_iter(listed.into_iter().take(new_max));
        let read = |(key, bytes): &(String, u64)| Header::read(&self.base, key, *bytes);
        let found = self
            .threads
            .install(|| unknown.par_iter().map(read).collect::<anyhow::Result<Vec<_>>>())?;
        let mut headers = HashMap::new();
        for ((key, bytes), header) in unknown.into_iter().zip(found) {
            match header {
                None => facts.has_damage = true,
                Some(header) if header.identity != self.request.identity => {
                    facts.foreign_files.insert(key);
                }
                Some(header) => {
                    catalog.files.push(RowFile {
                        key: key.clone(),
                        bytes,
                        contents: header.contents.clone(),
                    });
                    headers.insert(key, header);
                }
            }
        }
        history.admit_level(
            catalog
                .files
                .iter()
                .filter_map(|file| file.contents.brightest)
                .max(),
        );
        catalog.assign_files();
        Ok(headers)
    }

    /// Only the rounds of students must go on, because a sample with gaps is not random, and a proof covers a whole round.
    fn can_continue(&self, plan: &RoundPlan, snapshot: &Snapshot) -> anyhow::Result<bool> {
        let request = &self.request;
        let is_same = plan
            .round
            .as_ref()
            .is_some_and(|round| round.limits == request.limits && !is_plain(&round.stage))
            && (plan.decision, &plan.source) == (request.decision, &request.source)
            && plan.selection == request.selection_digest()
            && (plan.white == snapshot.history.white || !snapshot.history.is_white_fixed);
        if !is_same {
            return Ok(false);
        }
        let lists = HashMap::<_, _>::from_iter(plan.units.iter().map(|unit| (unit.list.key(), &unit.list)));
        let are_intact = lists
            .par_iter()
            .map(|(_, list)| Ok(stored::unless_damaged(list.read(&self.base))?.is_some()));
        self.threads
            .install(|| are_intact.try_reduce(|| true, |first, second| Ok(first && second)))
    }

    /// Lets a proof that version 0.4 has begun go on, if the source has not changed since.
    fn rename_released_listing(&self, snapshot: &mut Snapshot) -> anyhow::Result<()> {
        let Snapshot { catalog, history, .. } = snapshot;
        if !std::mem::take(&mut history.has_released_listings) || self.request.limits.is_none() {
            return Ok(());
        }
        let mut failure = None;
        let lists = catalog
            .sections
            .iter()
            .map(|section| section.entries.read(&self.base));
        let entries = lists
            .map_while(|list| list.map_err(|error| failure = Some(error)).ok())
            .flatten();
        let released =
            released::listing_digest(entries.filter_map(|entry| super::catalog::item_of(&entry).cloned()));
        failure.map_or(Ok(()), Err)?;
        let released = self.with_white(released, history);
        let present = self.with_white(catalog.listing, history);
        let pending = history.pending.iter_mut().flat_map(|plan| &mut plan.round);
        for round in history
            .rounds
            .iter_mut()
            .map(|ended| &mut ended.round)
            .chain(pending)
        {
            if round.listing == released {
                round.listing = present;
            }
        }
        Ok(())
    }

    fn end_round(
        &self,
        plan: RoundPlan,
        headers: &mut HashMap<String, Header>,
        is_of_this_run: bool,
        snapshot: &mut Snapshot,
    ) -> anyhow::Result<()> {
        let mut findings = Findings::default();
        let mut is_whole = true;
        let Snapshot {
            catalog,
            history,
            facts,
        } = snapshot;
        for unit in 0..plan.unit_count() {
            let progress = plan.follow(unit, |key| {
                match (
                    headers.remove(key),
                    catalog.files.binary_search_by(|file| (*file.key).cmp(key)),
                ) {
                    (None, Ok(position)) => Header::read(&self.base, key, catalog.files[position].bytes),
                    (header, _) => Ok(header),
                }
            })?;
            is_whole &= progress.is_done;
            findings.add(progress.findings);
        }
        findings.usage = Default::default();
        if is_of_this_run {
            facts.bytes_read += findings.bytes_read;
            facts.from_columns += findings.from_columns;
        }
        let Some(mut round) = plan.round else {
            facts.has_had_census |= is_of_this_run;
            facts.census_seconds += findings.seconds;
            return Ok(());
        };
        let bears_gaps = is_plain(&round.stage)
            || is_of_this_run
                && (matches!(round.stage, Stage::Learn(_) | Stage::Cascade(_))
                    || round.stage.fits_head().is_some());
        if is_whole || bears_gaps {
            round.findings.seconds += std::mem::take(&mut facts.census_seconds);
            // An earlier run has left no clock, so its part counts as if no device had been idle.
            let busy = findings.seconds / f64::from(findings.crew.width.max(1));
            let now = now_ms();
            let start = facts.round_ended_ms.replace(now).unwrap_or(facts.started_ms);
            findings.elapsed = busy.max(now.saturating_sub(start) as f64 / 1e3);
            round.findings.add(findings);
            history.rounds.push(EndedRound {
                id: plan.id,
                decision: plan.decision,
                round,
            });
        }
        Ok(())
    }
}

/// Whether no student of the table takes part.
fn is_plain(stage: &Stage) -> bool {
    matches!(stage, Stage::Package | Stage::Model { .. })
}
