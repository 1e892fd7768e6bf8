//! Says what a table holds.

use super::Args;
use super::faster::Faster;
use super::nets::Answerer;
use super::usage::UsageSummary;
use crate::show::{lead, output};
use anyhow::bail;
use imgcalc_client::units::{self, grouped, percent};
use imgcalc_jobs::predict::{Correction, Counts, LeftOut, PassedOver, Place, TableSummary};
use imgcalc_planning::methods::students::predict::alarm;
use imgcalc_program::printable;
use serde::Serialize;
use std::num::NonZeroU16;

/// The most classes and errors in the text. The JSON has all classes, and the table all errors.
const CLASSES_MAX: usize = 12;
const ERRORS_MAX: usize = 3;
/// The number of images from which a model that has found nothing in any gets a hint.
const SUSPICIOUSLY_EMPTY: u64 = 10;

/// The field names are part of the public interface.
#[derive(Serialize)]
pub(super) struct Summary {
    out: String,
    /// The name of the table beside COCO results.
    table: Option<String>,
    #[serde(flatten)]
    counts: Counts,
    /// The files that had no valid row before this run.
    new: u64,
    /// The new rows that come from kept answers, without any net.
    reused: u64,
    /// The new rows that an earlier run had answered.
    answered_again: Vec<AnsweredAgain>,
    /// The level of 16-bit images that becomes white.
    white: Option<NonZeroU16>,
    /// Files that are no images, and have no row.
    passed_over: usize,
    #[serde(skip)]
    passed_example: Option<String>,
    /// Folders of deleted files, snapshots and thumbnails, which are not opened.
    bins: usize,
    /// The images, and whole archives, that `--files`, `--exclude` and `--limit` leave out.
    not_chosen: usize,
    #[serde(skip)]
    left_out: LeftOut,
    #[serde(skip)]
    has_limit: bool,
    /// The command that shows the answers.
    report: String,
    /// By the rounds that this run has ended.
    bytes_read: u64,
    from_columns: u64,
    #[serde(flatten)]
    usage: UsageSummary,
    /// `None` unless it is a package with students.
    audit: Option<Audit>,
    /// `None` without `--faster`.
    faster: Option<Faster>,
}

#[derive(Serialize)]
struct AnsweredAgain {
    correction: Correction,
    rows: u64,
    reason: &'static str,
}

#[derive(Serialize)]
struct Audit {
    images: u64,
    changed: u64,
    limit: f64,
    alarm: Option<String>,
}

impl Summary {
    /// `uncounted_seconds` is the CPU time of the run that no round has counted.
    pub(super) fn of(
        arguments: &Args,
        place: &Place,
        table: TableSummary,
        answerer: &Answerer,
        uncounted_seconds: f64,
    ) -> Summary {
        let rounds = &table.rounds;
        let audited = || rounds.iter().map(|round| round.findings.audit.all);
        let faster = Faster::of(&table, answerer, uncounted_seconds);
        let (passed_over, passed_example) = table.passed_over;
        Summary {
            out: place.to_string(),
            table: place.is_coco().then(|| printable(place.beside_coco())),
            counts: table.counts,
            new: table.new,
            reused: table.reused,
            answered_again: table
                .corrections
                .into_iter()
                .map(|(correction, rows)| AnsweredAgain {
                    correction,
                    rows,
                    reason: correction.reason(),
                })
                .collect(),
            white: table.white,
            passed_over,
            passed_example,
            bins: table.left_out.bins.0,
            not_chosen: table.left_out.not_chosen.0,
            left_out: table.left_out,
            has_limit: arguments.choice.limit.is_some(),
            report: report_command(&arguments.out, place),
            bytes_read: table.bytes_read,
            from_columns: table.from_columns,
            usage: UsageSummary::of(&table.usage),
            audit: answerer.package.students.as_ref().map(|students| Audit {
                images: audited().map(|tally| tally.images).sum(),
                changed: audited().map(|tally| tally.changed).sum(),
                limit: students.changes_max,
                alarm: alarm(students, &answerer.package.classes, rounds),
            }),
            faster,
        }
    }

    /// Fails unless some row has an answer.
    pub(super) fn check_answers(&self) -> anyhow::Result<()> {
        if self.counts.errors < self.counts.rows {
            return Ok(());
        }
        match self.counts.first_errors.first() {
            Some(file) => bail!(
                "no image could be used; {}: {}",
                printable(&file.name),
                printable(&file.reason)
            ),
            None => bail!("the source holds no image files"),
        }
    }

    pub(super) fn text(&self) -> String {
        let counts = &self.counts;
        let steps: Vec<String> = counts
            .steps
            .iter()
            .map(|(step, &images)| format!("{} by {step}", grouped(images)))
            .collect();
        let mut facts = vec![("table", self.out.clone())];
        facts.extend(
            self.table
                .iter()
                .map(|name| ("with a row for each image", format!("{name}, beside it"))),
        );
        facts.push((
            "rows",
            format!(
                "{}, with {} from this run",
                grouped(counts.rows),
                grouped(self.new)
            ),
        ));
        if self.reused > 0 {
            facts.push((
                "reused",
                format!("{} kept answers, for which no net has run", grouped(self.reused)),
            ));
        }
        for again in &self.answered_again {
            facts.push((
                "answered again",
                format!("{}, because {}", grouped(again.rows), again.reason),
            ));
        }
        if let Some(name) = counts.first_dropped.first() {
            facts.push((
                "rows dropped",
                format!(
                    "{}, whose files {}, such as {}",
                    grouped(counts.dropped),
                    if self.not_chosen > 0 {
                        "are not chosen, or have left the source"
                    } else {
                        "have left the source"
                    },
                    printable(name)
                ),
            ));
        }
        if let Some(white) = self.white {
            facts.push(("white", format!("level {white} of 16-bit images")));
        }
        facts.extend((!steps.is_empty()).then(|| ("answers", steps.join(", "))));
        facts.extend((counts.nothing_found > 0).then(|| ("nothing found", grouped(counts.nothing_found))));
        if counts.nothing_found >= SUSPICIOUSLY_EMPTY && counts.classes.is_empty() {
            facts.push((
                "",
                "If you expect more, check --range, --channel-order, --mean and --threshold.".into(),
            ));
        }
        facts.push(("errors", grouped(counts.errors)));
        let errors = counts.first_errors.iter().take(ERRORS_MAX);
        facts.extend(errors.map(|one| {
            (
                "",
                format!("{}: {}", printable(&one.name), printable(&one.reason)),
            )
        }));
        let others = |name: &String| {
            (
                "other files",
                format!(
                    "{}, such as {}",
                    grouped(self.passed_over as u64),
                    printable(name)
                ),
            )
        };
        facts.extend(self.passed_example.iter().map(others));
        let LeftOut { bins, not_chosen } = &self.left_out;
        let without_limit = if self.has_limit {
            "; without --limit, the same command goes on"
        } else {
            ""
        };
        for (what, PassedOver(count, example), advice) in [
            ("bins and snapshots", bins, ""),
            ("not chosen", not_chosen, without_limit),
        ] {
            facts.extend(example.iter().map(|name| {
                (
                    what,
                    format!("{}, such as {}{advice}", grouped(*count as u64), printable(name)),
                )
            }));
        }
        let columns = if self.from_columns > 0 {
            format!(", with {} images from columns", grouped(self.from_columns))
        } else {
            String::new()
        };
        facts.extend((self.bytes_read > 0).then(|| {
            (
                "read",
                format!("{}{columns}", units::bytes(self.bytes_read as f64)),
            )
        }));
        facts.extend(self.usage.facts());
        facts.push(("see the answers", self.report.clone()));
        let faster = self.faster.iter().flat_map(Faster::facts);
        let audit = self.audit.iter().map(|audit| ("audit", audit.text()));
        let students = lead::labelled(faster.chain(audit), &[]);
        output::sections([students, output::facts(facts)].into_iter().chain(self.classes()))
    }

    fn classes(&self) -> Option<String> {
        let mut all: Vec<(&String, &u64)> = self.counts.classes.iter().collect();
        all.sort_by(|one, other| other.1.cmp(one.1));
        let row = |(name, images): &(&String, &u64)| {
            vec![
                name.to_string(),
                grouped(**images),
                percent(Some(**images as f64 / self.counts.rows as f64)),
            ]
        };
        let more = all.len().saturating_sub(CLASSES_MAX);
        let rest = (more > 0).then(|| vec![format!("{more} more, which --json lists")]);
        (!all.is_empty()).then(|| {
            output::table(
                "class | >images | >share",
                all.iter().take(CLASSES_MAX).map(row).chain(rest),
            )
            .to_string()
        })
    }
}

/// With a local table as the user has typed it.
fn report_command(typed: &str, place: &Place) -> String {
    let is_plain = !typed.contains("://") && !typed.starts_with(['-', '~']);
    let table = if is_plain { typed.into() } else { place.to_string() };
    format!("imgcalc report {}", printable(imgcalc_cluster::quoted(&table)))
}

impl Audit {
    fn text(&self) -> String {
        match &self.alarm {
            Some(why) => format!("The model has answered every image, because {}.", printable(why)),
            None => format!(
                "The package's limit was proved on the images of its search, not on these. Its students would have changed {} of {} audited answers here; the audit allows {}.",
                grouped(self.changed),
                grouped(self.images),
                percent(Some(self.limit))
            ),
        }
    }
}
