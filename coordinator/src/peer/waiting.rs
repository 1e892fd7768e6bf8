//! Answers that a leader holds back until the state they reflect is committed, or until a majority has confirmed that
//! this peer was still the leader when the request arrived.

use crate::leader::{Answer, LeaderError};
use std::collections::VecDeque;

/// An unanswered leadership check is repeated after this many ms, because its messages may have been lost.
const ASK_AGAIN_MS: u64 = 500;
/// Minimum interval, in ms, between leadership checks made only for reports: there may be
/// hundreds of reports per second.
const REPORTS_MS: u64 = 100;

#[derive(Default)]
pub(super) struct Waiting {
    /// Answers to writes, each with the index of the entry that must be applied first.
    writes: VecDeque<(u64, Vec<Answer>)>,
    /// Answers to reads, waiting for the next leadership check.
    reads: Vec<Answer>,
    /// Answers to reports, also waiting for the next leadership check, but not urgent.
    reports: Vec<Answer>,
    /// The leadership check under way, with its answers.
    asked: Option<Question>,
    /// Answers whose check succeeded, each with the index of the entry that must be applied first.
    confirmed: Vec<(u64, Vec<Answer>)>,
    last_question: u64,
    last_asked_ms: u64,
    /// Index of the last entry proposed in this term.
    last_write: u64,
}

/// A leadership check: asks the other peers whether this one is still the leader.
struct Question {
    number: u64,
    asked_at_ms: u64,
    /// Last entry proposed before the check. A read may have seen it uncommitted, so the answers wait until it is applied.
    seen: u64,
    answers: Vec<Answer>,
}

impl Waiting {
    /// Holds back answers until the entry with this index is applied.
    pub(super) fn for_entry(&mut self, index: u64, answers: Vec<Answer>) {
        self.last_write = self.last_write.max(index);
        self.writes.push_back((index, answers));
    }

    /// Holds back answers until a majority has confirmed that this peer is the leader.
    pub(super) fn for_majority(&mut self, reads: Vec<Answer>) {
        self.reads.extend(reads);
    }

    /// Like `for_majority`, but for answers that are not urgent.
    pub(super) fn for_majority_soon(&mut self, reports: Vec<Answer>) {
        self.reports.extend(reports);
    }

    /// Starts a leadership check if one is due, and returns its number. Only one is under way at a time.
    pub(super) fn ask(&mut self, now_ms: u64) -> Option<u64> {
        // The clock may have been set back.
        let overdue = |asked: &mut Question| asked.asked_at_ms.abs_diff(now_ms) >= ASK_AGAIN_MS;
        if let Some(lost) = self.asked.take_if(overdue) {
            let newer = std::mem::replace(&mut self.reads, lost.answers);
            self.reads.extend(newer);
        }
        let reports_due = !self.reports.is_empty() && self.last_asked_ms.abs_diff(now_ms) >= REPORTS_MS;
        if self.asked.is_some() || self.reads.is_empty() && !reports_due {
            return None;
        }
        let mut answers = std::mem::take(&mut self.reads);
        answers.append(&mut self.reports);
        self.last_question += 1;
        self.last_asked_ms = now_ms;
        self.asked = Some(Question {
            number: self.last_question,
            asked_at_ms: now_ms,
            seen: self.last_write,
            answers,
        });
        Some(self.last_question)
    }

    /// Handles a majority's confirmation that this peer was the leader when the check began. The answers then wait
    /// until all entries up to `index`, and all entries that the reads may have seen, are applied.
    pub(super) fn confirm(&mut self, number: u64, index: u64) {
        if let Some(question) = self.asked.take_if(|asked| asked.number == number) {
            let Question { seen, answers, .. } = question;
            self.confirmed.push((index.max(seen), answers));
        }
    }

    /// Sends the answers that are ready.
    pub(super) fn release(&mut self, applied: u64) {
        while let Some((_, answers)) = self.writes.pop_front_if(|(index, _)| *index <= applied) {
            answers.into_iter().for_each(|answer| answer(Ok(())));
        }
        let (now, later) = std::mem::take(&mut self.confirmed)
            .into_iter()
            .partition(|(index, _)| *index <= applied);
        self.confirmed = later;
        for (_, answers) in now {
            answers.into_iter().for_each(|answer| answer(Ok(())));
        }
    }

    /// Answers everything with an error: this peer is no longer the leader.
    pub(super) fn refuse(&mut self, error: &LeaderError) {
        let Waiting {
            writes,
            reads,
            reports,
            asked,
            confirmed,
            last_question,
            ..
        } = std::mem::take(self);
        // The number must keep increasing, so that a late reply from this term cannot confirm a check in the next one.
        self.last_question = last_question;
        let writes = writes.into_iter().flat_map(|(_, answers)| answers);
        let asked = asked.into_iter().flat_map(|question| question.answers);
        let confirmed = confirmed.into_iter().flat_map(|(_, answers)| answers);
        let reads = reads.into_iter().chain(reports).chain(asked).chain(confirmed);
        for answer in writes.chain(reads) {
            answer(Err(error.clone()));
        }
    }
}
