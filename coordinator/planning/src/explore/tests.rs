use super::*;
use crate::time_budget::TimeBudget;

fn candidate(format: &str, time_us: f64, bytes: f64, accuracy: f64) -> Candidate {
    let parts = InferenceTime {
        read_us: 0.0,
        decode_us: 0.0,
        transfer_us: 0.0,
        execute_us: time_us,
    };
    Candidate {
        format: format.parse().unwrap(),
        bucket: 0,
        time_us,
        time_us_p95: time_us,
        latency_us: time_us,
        latency_us_p95: time_us,
        parts,
        doubtful: false,
        energy_uj: None,
        accuracy_equal_training: None,
        bytes,
        image_bytes: bytes,
        accuracy: Some(accuracy),
        accuracy_low: None,
        accuracy_high: None,
        measured: true,
        top5_accuracy: None,
        map: None,
        accuracy_predicted: None,
        scored: false,
        score: None,
        rank: None,
        beats_guessing: None,
    }
}

fn answer() -> Answer {
    Answer {
        build: BuildId("b".into()),
        dataset: "d".into(),
        hardware: "h".into(),
        batch: 1,
        validation_images: 100,
        candidates: vec![
            candidate("1x1-b8-k8-q20", 100.0, 1000.0, 0.90),
            candidate("1x1-b8-k4-q20", 50.0, 500.0, 0.92),
            candidate("1x1-b8-k1-q20", 10.0, 600.0, 0.60),
            candidate("1x1-b8-k2-q20", 20.0, 100.0, 0.60),
        ],
        ..Answer::default()
    }
}

#[test]
fn the_front_holds_what_nothing_beats() {
    let answer = answer();
    let front: Vec<String> = answer
        .front()
        .iter()
        .map(|candidate| candidate.format.to_string())
        .collect();
    assert_eq!(front, ["1x1-b8-k1-q20", "1x1-b8-k2-q20", "1x1-b8-k4-q20"]);
}

#[test]
fn budgets_admit_and_order_by_accuracy_then_time() {
    let mut answer = answer();
    let formats = |answer: &Answer, query: Query| -> Vec<u16> {
        answer
            .within(query)
            .iter()
            .map(|candidate| candidate.format.keep())
            .collect()
    };
    assert_eq!(formats(&answer, Query::default()), [4, 8, 1, 2]);
    assert_eq!(
        formats(
            &answer,
            Query {
                time_us: Some(20.0),
                ..Query::default()
            }
        ),
        [1, 2]
    );
    assert_eq!(
        formats(
            &answer,
            Query {
                bytes: Some(500.0),
                min_accuracy: Some(0.7),
                ..Query::default()
            }
        ),
        [4]
    );
    let economical = Query {
        energy_uj: Some(300.0),
        ..Query::default()
    };
    assert!(formats(&answer, economical).is_empty());
    answer.candidates[0].energy_uj = Some(300.0);
    answer.candidates[1].energy_uj = Some(301.0);
    assert_eq!(answer.within(economical), [&answer.candidates[0]]);
    assert!(
        formats(
            &answer,
            Query {
                time_us: Some(1.0),
                ..Query::default()
            }
        )
        .is_empty()
    );
}

#[test]
fn the_most_promising_format_can_exceed_those_that_are_as_fast() {
    let mut answer = answer();
    // By time: 10 µs and 50 µs are measured at 60 and 92 %; 20 µs and 100 µs are predicted.
    for (at, high) in [(3, 0.7), (0, 0.97)] {
        let candidate = &mut answer.candidates[at];
        (candidate.measured, candidate.accuracy_high) = (false, Some(high));
    }
    for at in [1, 2] {
        answer.candidates[at].accuracy_high = Some(1.0);
    }
    let keep = |chosen: &[usize], time_us: Option<f64>| {
        let chosen = chosen.iter().map(|&at| answer.candidates[at].format).collect();
        let found = answer.most_promising(&chosen, time_us);
        found.map(|found| (found.candidate.format.keep(), found.measured))
    };
    assert_eq!(keep(&[], None), Some((2, Some(0.6))));
    assert_eq!(keep(&[3], None), Some((8, Some(0.92))));
    assert_eq!(keep(&[3], Some(99.0)), None);
}

#[test]
fn the_best_format_is_recommended_for_each_budget() {
    let answer = answer();
    let times = ["20us", "1us", "2x fastest", "0.5x jpeg"].map(|time| time.parse::<TimeBudget>().unwrap());
    let all = answer.recommendations(&times, &[]);
    assert_eq!(all[0].best.unwrap().format.keep(), 1);
    assert!(all[1].best.is_none());
    assert_eq!(all[2].query, all[0].query);
    // There is no JPEG baseline. With four formats, the first three of the five default budgets are the
    // same.
    assert_eq!(all.len(), 3 + 3);
}
