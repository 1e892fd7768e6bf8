//! The progress of a build in words.

use crate::show::net_search;
use imgcalc_client::names::unnamed;
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::view::RunningAttempt;
use imgcalc_planning::explore::BytesRead;
use imgcalc_planning::plan::{Plan, Stage};
use imgcalc_program::printable;
use imgcalc_shared::attempt::Reads;

/// Progress of the stages in one line.
pub(crate) fn stage_words(plan: &Plan) -> String {
    let tasks = plan.tasks.len();
    let (profiled, profiles) = plan.progress(Stage::Profile);
    if profiled < profiles {
        return format!("profiling {profiled}/{profiles}");
    }
    let embedding = plan.progress(Stage::Embedding);
    let (links_ended, links) = plan.progress(Stage::Chain);
    if embedding.0 < embedding.1 && links_ended == links {
        return "embedding formats".into();
    }
    let (trained, _) = plan.progress(Stage::Chain);
    let (baseline, baselines) = plan.progress(Stage::Baseline);
    // The build of a model has no other stage.
    if let (done, known @ 1..) = plan.progress(Stage::Confirm)
        && known == tasks
    {
        return match plan.findings.best_so_far() {
            Some(best) if best.speedup > 1.0 => format!(
                "confirmation {done}/{known}; best so far about {:.1}× as fast, with {}",
                best.speedup,
                best.students.join(" and then ")
            ),
            Some(_) | None => format!("confirmation {done}/{known}"),
        };
    }
    let compared = match plan.findings.chain().compared.len() {
        0 => String::new(),
        // Counts only the trainings known so far. A training that two strategies share is done once.
        _ => {
            let (trained, known) = plan.progress(Stage::Compared);
            format!("compared {trained}/{known}, ")
        }
    };
    let trials = match (plan.findings.hyper(), plan.unplanned(Stage::Trials)) {
        (None, 0) => String::new(),
        (None, trials) => format!("trials 0/{trials}, "),
        (Some(found), more) => {
            let started = found.facts.trials.len();
            format!("trials {started}/{}, ", started + more)
        }
    };
    let nets = net_search::stage_words(plan).map_or(String::new(), |words| format!("{words}, "));
    let confirmation = match (plan.progress(Stage::Confirm), plan.confirm.trainings_unknown) {
        ((_, 0), 0) => String::new(),
        ((done, known), more) => format!(", confirmation {done}/{}", known + more),
    };
    // A joint search has no baselines, and may have no chain.
    if plan.findings.division().is_some() {
        let chain = match plan.progress(Stage::Chain) {
            (_, 0) => String::new(),
            (done, known) => format!("chain {done}/{known}, "),
        };
        let words = format!("{chain}{nets}{trials}{}", confirmation.trim_start_matches(", "));
        return words.trim_end_matches(", ").into();
    }
    let first = match plan.progress(Stage::Design) {
        (_, 0) => format!("chain {trained}/{}", plan.chain_expected()),
        (done, known) => format!("design {done}/{known}"),
    };
    format!("{first}, {compared}{nets}{trials}baseline {baseline}/{baselines}{confirmation}")
}

pub(crate) fn running_words(running: &RunningAttempt) -> String {
    let mut words = format!("{}: {}", printable(&running.worker), unnamed(&running.what));
    if let Some(progress) = &running.progress {
        if progress.epochs > 0 {
            words += &format!(", epoch {}/{}", progress.epoch, progress.epochs);
            words += &format!(", loss {:.3}", progress.loss);
        }
        if progress.accuracy.is_some() {
            words += &format!(", accuracy {}", percent(progress.accuracy));
        }
        words += &format!(", {:.0} images/s", progress.images_per_second);
    }
    if let Some(reads) = reads_words(&running.reads) {
        words += &format!(", read {reads}");
    }
    words
}

/// Bytes read and number of requests; `None` if nothing has been read.
pub(crate) fn reads_words(reads: &Reads) -> Option<String> {
    let bytes = |bytes| units::bytes(bytes as f64);
    let requests = match reads.requests {
        1 => "1 request".to_string(),
        many => format!("{many} requests"),
    };
    let mut words = format!("{} in {requests}", bytes(reads.bytes_read));
    if reads.bytes_cached > 0 {
        words += &format!(", {} from the cache", bytes(reads.bytes_cached));
    }
    (reads.requests > 0 || reads.bytes_cached > 0).then_some(words)
}

/// Describes how the bytes read compare with the alternatives; `None` if there is nothing to compare with yet.
pub(crate) fn bytes_words(bytes: &BytesRead) -> Option<String> {
    let beside = |other: Option<f64>, times: Option<f64>, what: &str| {
        Some(format!("{} {what} ({:.1}×)", units::bytes(other?), times?))
    };
    let own = beside(
        bytes.own_files,
        bytes.own_files_ratio(),
        "as separate files in each format",
    );
    let reference = bytes.reference.map_or(String::new(), |jpeg| format!("as {jpeg}"));
    let jpeg = beside(bytes.jpeg, bytes.jpeg_ratio(), &reference);
    let others: Vec<String> = own.into_iter().chain(jpeg).collect();
    let read = units::bytes(bytes.read as f64);
    (!others.is_empty()).then(|| {
        format!(
            "{read} by {} trainings on formats, instead of {}",
            bytes.trainings.len(),
            others.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_are_described_once_there_are_any() {
        let none = Reads::default();
        assert_eq!(reads_words(&none), None);
        let one = Reads {
            bytes_read: 100,
            requests: 1,
            ..none
        };
        assert_eq!(reads_words(&one).unwrap(), "100 B in 1 request");
        let many = Reads {
            bytes_read: 1_288_490_189,
            requests: 340,
            bytes_cached: 966_367_642,
            ..none
        };
        let expected = "1.2 GiB in 340 requests, 921.6 MiB from the cache";
        assert_eq!(reads_words(&many).unwrap(), expected);
        let running = RunningAttempt {
            worker: "w".into(),
            what: "train".into(),
            progress: None,
            curve: Vec::new(),
            reads: one,
        };
        assert_eq!(running_words(&running), "w: train, read 100 B in 1 request");
    }
}
