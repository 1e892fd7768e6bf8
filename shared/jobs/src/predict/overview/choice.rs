//! Keeps the few rows that a report shows while all pass by.

use super::{Example, Group, Overview};
use crate::predict::history::History;
use crate::predict::row::{Row, RowKind};
use crate::predict::view::TableRow;
use crate::predict::{Cells, Counts, Dissent, Run};
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::model::Answer;
use imgcalc_shared::predict::{Gate, Guess, Stage};
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// The most images at either end of a class. They are fewer if all classes together would have more than [`GROUP_IMAGES`].
const ENDS_MAX: usize = 4;
const GROUP_IMAGES: usize = 400;
/// Only the commonest classes have images.
const GROUPS_MAX: usize = 1000;
const SAMPLE_IMAGES: usize = 12;
const INPUT_IMAGES: usize = 4;
const DISAGREEMENTS_MAX: usize = 24;
/// Errors hold numbers, so there may be as many as files.
const ERRORS_MAX: usize = 100;

/// The rows with the highest keys, the highest first. Among equal keys, a hash of the name decides.
#[derive(Default)]
struct Best(Vec<((f64, u64), Rc<Row>)>);

#[derive(Default)]
struct Ends {
    images: u64,
    highest: Best,
    /// By negated scores.
    lowest: Best,
}

pub(super) struct Choice<'a> {
    run: &'a Run,
    /// For each round of a proof, the gate under which its student has answered afterwards.
    gates: HashMap<u64, &'a Gate>,
    counts: Counts,
    groups: HashMap<Option<String>, Ends>,
    sample: Best,
    disagreements: Best,
    disagreement_counts: [u64; 2],
    errors: BTreeMap<String, (u64, String)>,
}

impl Best {
    fn offer(&mut self, key: (f64, u64), row: &Rc<Row>, count: usize) {
        let position = self.0.partition_point(|(known, _)| *known >= key);
        if position < count {
            self.0.insert(position, (key, row.clone()));
            self.0.truncate(count);
        }
    }
}

/// The highest and the lowest score of each class in a row. `None` stands for no class.
fn scores_in(cells: &Cells) -> BTreeMap<Option<&str>, [f64; 2]> {
    let list = ["objects", "labels", "regions"]
        .iter()
        .find_map(|name| cells.get(*name)?.as_array());
    let records = list.map_or(vec![cells], |list| {
        list.iter().filter_map(Value::as_object).collect()
    });
    let mut scores = BTreeMap::new();
    for record in records {
        if let Some(score) = record
            .get("confidence")
            .or(record.get("share"))
            .and_then(Value::as_f64)
        {
            let ends = scores
                .entry(record.get("class").and_then(Value::as_str))
                .or_insert([score; 2]);
            *ends = [score.max(ends[0]), score.min(ends[1])];
        }
    }
    if list.is_some_and(Vec::is_empty) {
        scores.insert(
            None,
            [cells.get("score").and_then(Value::as_f64).unwrap_or(0.0); 2],
        );
    }
    scores
}

impl<'a> Choice<'a> {
    pub(super) fn new(run: &'a Run, history: Option<&'a History>) -> Choice<'a> {
        let rounds = Vec::from_iter(
            history
                .iter()
                .flat_map(|history| history.rounds_for(run.request.decision)),
        );
        let gates = rounds.iter().enumerate().filter_map(|(position, ended)| {
            let student = &ended.round.stage.gate()?.student;
            let gate = rounds[position..]
                .iter()
                .find_map(|later| match &later.round.stage {
                    Stage::Cascade(gate) if gate.student == *student => Some(gate),
                    _ => None,
                });
            Some((ended.id, gate?))
        });
        Choice {
            run,
            gates: gates.collect(),
            counts: Counts::default(),
            groups: HashMap::new(),
            sample: Best::default(),
            disagreements: Best::default(),
            disagreement_counts: [0; 2],
            errors: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, row: Row) -> anyhow::Result<()> {
        let shown = self.run.table_row(row.clone())?;
        self.counts.add(&shown);
        let cells = shown.into_cells();
        if row.kind != RowKind::Answer {
            let is_named = self.errors.len() < ERRORS_MAX || self.errors.contains_key(&row.payload.json);
            let reason = if is_named {
                row.payload.json
            } else {
                "other errors".into()
            };
            self.errors.entry(reason).or_insert((0, row.name)).0 += 1;
            return Ok(());
        }
        let hash = checksum(row.name.as_bytes());
        let row = Rc::new(row);
        self.sample.offer((0.0, hash), &row, SAMPLE_IMAGES);
        for (class, [highest, lowest]) in scores_in(&cells) {
            let ends = self.groups.entry(class.map(String::from)).or_default();
            ends.images += 1;
            ends.highest.offer((highest, hash), &row, ENDS_MAX);
            // Some of these may also be among the highest.
            ends.lowest.offer((-lowest, !hash), &row, 2 * ENDS_MAX);
        }
        if let Some(dissent) = row.payload.dissent() {
            let is_sure = self.is_sure(&dissent, &row);
            self.disagreement_counts[0] += 1;
            self.disagreement_counts[1] += u64::from(is_sure);
            let key = f64::from(is_sure) + f64::from(dissent.confidence.unwrap_or(1.0));
            self.disagreements.offer((key, hash), &row, DISAGREEMENTS_MAX);
        }
        Ok(())
    }

    /// Whether the student would have answered this image, had it not been in a sample.
    fn is_sure(&self, dissent: &Dissent, row: &Row) -> bool {
        dissent.confidence.is_none_or(|confidence| {
            let classes = dissent.classes.clone();
            self.gates
                .get(&row.round)
                .is_some_and(|gate| gate.passes(&Guess { confidence, classes }))
        })
    }

    fn in_words(&self, dissent: &Dissent, row: &Row) -> String {
        let package = &self.run.request.package;
        let said = if matches!(package.answer(), Answer::Class | Answer::Labels) {
            let names = dissent
                .classes
                .iter()
                .filter_map(|&class| package.classes.get(usize::from(class)));
            Vec::from_iter(names.map(String::as_str)).join(", ")
        } else if package.answer() == Answer::Objects && dissent.classes.is_empty() {
            String::new()
        } else {
            "another answer".into()
        };
        let verdict = if self.is_sure(dissent, row) {
            "sure enough to answer"
        } else {
            "would have asked the model"
        };
        format!("{} ({verdict})", if said.is_empty() { "nothing" } else { &said })
    }

    fn example(&self, row: &Row, score: Option<f64>) -> Example {
        Example {
            // They have been read once before.
            cells: self
                .run
                .table_row(row.clone())
                .map(TableRow::into_cells)
                .unwrap_or_default(),
            score,
            picture: Err(String::new()),
            row: row.clone(),
        }
    }

    /// Without pictures.
    pub(super) fn finish(mut self) -> Overview {
        let mut groups = Vec::from_iter(std::mem::take(&mut self.groups));
        groups.sort_by_cached_key(|(class, ends)| (Reverse(ends.images), class.clone()));
        groups.truncate(GROUPS_MAX);
        let each = (GROUP_IMAGES / 2 / groups.len().max(1)).clamp(1, ENDS_MAX);
        let group = |(class, ends): (Option<String>, Ends)| {
            let highest = &ends.highest.0[..each.min(ends.images.div_ceil(2) as usize)];
            let lowest = ends
                .lowest
                .0
                .iter()
                .filter(|(_, row)| highest.iter().all(|(_, other)| !Rc::ptr_eq(row, other)));
            let example = |((score, _), row): &((f64, u64), Rc<Row>)| self.example(row, Some(score.abs()));
            Group {
                class,
                images: ends.images,
                highest: highest.iter().map(example).collect(),
                lowest: lowest.take(each).map(example).collect(),
            }
        };
        let groups = groups.into_iter().map(group).collect();
        let sample = Vec::from_iter(self.sample.0.iter().map(|(_, row)| self.example(row, None)));
        let disagreements = self.disagreements.0.iter().filter_map(|(_, row)| {
            Some((
                self.example(row, None),
                self.in_words(&row.payload.dissent()?, row),
            ))
        });
        let disagreements = disagreements.collect();
        let mut errors = Vec::from_iter(
            self.errors
                .into_iter()
                .map(|(reason, (files, name))| (reason, files, name)),
        );
        errors.sort_by_key(|(_, files, _)| Reverse(*files));
        let request = &self.run.request;
        Overview {
            source: request.source.clone(),
            package: request.package.clone(),
            assumed: Vec::new(),
            is_finished: false,
            has_selection: request.selection.is_some(),
            counts: self.counts,
            groups,
            inputs: sample.iter().take(INPUT_IMAGES).cloned().collect(),
            sample,
            disagreements,
            disagreement_counts: self.disagreement_counts,
            errors,
        }
    }
}
