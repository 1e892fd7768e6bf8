use super::*;
use crate::stages::predict::students::tests::package;
use imgcalc_infer::prediction::{ClassMap, Shortlist};
use imgcalc_infer::steps::Step;
use imgcalc_jobs::predict::{Cells, View};
use imgcalc_shared::detection::{Edges, Mask};
use imgcalc_shared::model::{Kind, Model, Scores};
use imgcalc_shared::random::Random;

fn changed(package: &Package, change: impl FnOnce(&mut Model)) -> Package {
    let mut package = package.clone();
    change(package.model.as_mut().unwrap());
    package
}

fn keep(prediction: Prediction, floor: Option<f64>, package: &Package) -> Result<KeptAnswer, String> {
    let details = Details {
        size: Some(Size { height: 2, width: 3 }),
        shortlist: floor.map(|floor| Shortlist {
            objects: prediction.clone(),
            floor,
            log_sum: None,
        }),
        ..Details::default()
    };
    of(
        Answered {
            prediction,
            step: Step::Last,
            is_audited: false,
            is_deep: false,
        },
        details,
        package,
        false,
    )
}

/// `None` unless the answer reaches the view.
fn shown(answer: &KeptAnswer, package: &Package) -> Option<Cells> {
    let view = View::new(package, false);
    view.reaches(answer).then(|| view.cells(answer).unwrap())
}

fn detections(scores: &[(u16, f32)], mask: Option<Mask>) -> Prediction {
    let objects = scores.iter().map(|&(class, score)| Detection {
        class,
        score,
        edges: Edges([0.0, 0.1, 0.5, 1.0]),
        mask,
    });
    Prediction::Objects(objects.collect(), Vec::new())
}

fn map() -> Prediction {
    Prediction::Regions(ClassMap {
        size: Size { height: 1, width: 3 },
        classes: vec![1, 0, 1],
        edges: Edges::WHOLE,
    })
}

#[test]
fn a_classifiers_row_stays_typed_with_the_sum_of_its_logits() {
    let classifier = package(Kind::Classifier, "ABC");
    let view = View::new(&classifier, false);
    let mut kept = keep(Prediction::Probabilities(vec![0.1, 0.7, 0.2]), None, &classifier).unwrap();
    kept.note_log_sum(-1.5e-7);
    assert!(view.reaches(&kept));
    let mut expected = view.cells(&kept).unwrap();
    expected.insert("file".into(), "a.jpg".into());
    let row = view.row("a.jpg".into(), kept).unwrap();
    assert!(format!("{row:?}").starts_with("Class("), "{row:?}");
    assert_eq!(row.into_cells(), expected);
}

#[test]
fn each_kind_has_its_released_cells_which_serve_other_names_too() {
    for (kind, prediction, expected) in [
        (
            Kind::Classifier,
            Prediction::Probabilities(vec![0.4, 0.4, 0.2]),
            r#""class":"B","confidence":0.4"#,
        ),
        (
            Kind::Labels,
            Prediction::Probabilities(vec![0.5, 0.1, 0.9]),
            r#""labels":[{"class":"A","confidence":0.5},{"class":"C","confidence":0.9}]"#,
        ),
        (
            Kind::Yolo,
            detections(&[(1, 0.7)], None),
            r#""objects":[{"class":"B","confidence":0.7,"left":0.0,"top":0.1,"right":0.5,"bottom":1.0,"class_id":1}],"width":3,"height":2"#,
        ),
        (
            Kind::Embedder,
            Prediction::Vector(vec![0.1, -1e-9]),
            r#""embedding":[0.1,-1e-9]"#,
        ),
        (
            Kind::Numbers,
            Prediction::Numbers(vec![31.0], vec![1]),
            r#""values":[31.0]"#,
        ),
        (
            Kind::Segmenter,
            map(),
            r#""regions":[{"class":"A","share":0.33333334,"runs":[1,1]},{"class":"B","share":0.6666667,"runs":[0,1,2,1]}],"width":3,"height":1,"extent":[0.0,0.0,1.0,1.0]"#,
        ),
        (
            Kind::Text,
            Prediction::Text(vec![2, 0, 1], Vec::new()),
            r#""text":"CAB""#,
        ),
    ] {
        let first = package(kind, "ABC");
        let kept = keep(prediction, None, &first).unwrap();
        let released = KeptAnswer::of_released(&shown(&kept, &first).unwrap(), &first);
        let expected = format!(r#"{{{expected},"step":"model"}}"#);
        for answer in [kept, released] {
            let text = |names: &str| serde_json::to_string(&shown(&answer, &package(kind, names))).unwrap();
            assert_eq!(text("ABC"), expected);
            assert_eq!(text("abc"), expected.to_lowercase());
        }
    }
}

#[test]
fn a_view_of_kept_scores_is_what_a_fresh_run_gives() {
    let mut random = Random::new(1, "views");
    let mut unreached = 0;
    for case in 0..200 {
        let kind = [Kind::Classifier, Kind::Labels][case % 2];
        let width = [1, 3, 20, 21, 200][case % 5];
        // Few levels give ties, and scores that equal a threshold.
        let scores: Vec<f32> = (0..width).map(|_| random.below(41) as f32 / 40.0).collect();
        let [first, later] = [(); 2].map(|()| {
            changed(&package(kind, ""), |model| {
                model.threshold = (1 + random.below(39)) as f64 / 40.0;
                model.rules.abstains = kind == Kind::Classifier && random.below(4) > 0;
            })
        });
        let run = |package: &Package| keep(Prediction::Probabilities(scores.clone()), None, package).unwrap();
        let fresh = shown(&run(&later), &later).unwrap();
        let model = later.model.as_ref().unwrap();
        let labels = fresh
            .get("labels")
            .into_iter()
            .flat_map(|labels| labels.as_array().unwrap());
        let names = labels.map(|label| &label["class"]).chain(fresh.get("class"));
        let classes: Vec<u16> = names
            .map(|name| name.as_str().unwrap().parse().unwrap())
            .collect();
        assert_eq!(classes, model.decision(&scores));

        let kept = run(&first);
        let released = KeptAnswer::of_released(&shown(&kept, &first).unwrap(), &first);
        assert_eq!(shown(&released, &first), shown(&kept, &first));
        let is_higher = (kind == Kind::Labels || model.rules.abstains)
            && model.threshold >= first.model.unwrap().threshold;
        for (answer, is_complete) in [
            (kept, kind == Kind::Classifier || width <= BEST_KEPT),
            (released, false),
        ] {
            match shown(&answer, &later) {
                Some(cells) => assert_eq!(cells, fresh, "case {case}"),
                None => {
                    assert!(!is_complete && !is_higher, "case {case}");
                    unreached += 1;
                }
            }
        }
    }
    assert!(unreached > 0);
}

#[test]
fn objects_reach_down_to_their_floor_or_else_within_the_detected_classes() {
    let detector = |threshold: f64, detected: &[u16]| {
        changed(&package(Kind::Yolo, "ABC"), |model| {
            model.threshold = threshold;
            model.detected = detected.into();
        })
    };
    let views = [
        detector(0.5, &[1]),
        detector(0.8, &[]),
        detector(0.5, &[]),
        detector(0.1, &[1]),
        detector(0.01, &[1]),
    ];
    for (floor, expected) in [
        (Some(0.05), [Some(1), Some(1), Some(2), Some(2), None]),
        (Some(0.7), [Some(1), Some(1), None, None, None]),
        (None, [Some(1), None, None, None, None]),
    ] {
        let kept = keep(
            detections(&[(0, 0.9), (1, 0.6), (1, 0.2)], None),
            floor,
            &detector(0.5, &[1, 2]),
        )
        .unwrap();
        let counts = views
            .each_ref()
            .map(|view| shown(&kept, view).map(|cells| cells["objects"].as_array().unwrap().len()));
        assert_eq!(counts, expected);
    }
}

#[test]
fn what_has_not_been_kept_is_never_guessed() {
    let segmenter = changed(&package(Kind::Segmenter, "AB"), |model| {
        model.rules.scores = Some(Scores::Logits)
    });
    let kept = keep(map(), None, &segmenter).unwrap();
    assert!(shown(&kept, &segmenter).is_some());
    assert_eq!(
        shown(&kept, &changed(&segmenter, |model| model.threshold = 0.6)),
        None
    );

    let detector = package(Kind::Yolo, "A");
    for mask in [None, Some(Mask::FULL)] {
        let kept = keep(detections(&[(0, 0.9)], mask), None, &detector).unwrap();
        assert_eq!(View::new(&detector, true).reaches(&kept), mask.is_none());
    }

    let twins = package(Kind::Classifier, "AA");
    let cells = shown(
        &KeptAnswer::new(&Finding::Classes(vec![(1, 0.9)]), None, "keep-2", &twins, false),
        &twins,
    )
    .unwrap();
    let released = KeptAnswer::of_released(&cells, &twins);
    assert_eq!(shown(&released, &twins), Some(cells));
    assert_eq!(shown(&released, &package(Kind::Classifier, "AB")), None);
    assert!(keep(Prediction::Probabilities(vec![f32::NAN; 2]), None, &twins).is_err());
}
