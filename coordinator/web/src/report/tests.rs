use super::*;
use imgcalc_planning::confirm::result::{ClassLoss, Winner};
use imgcalc_planning::explore::{BucketFacts, Query};
use imgcalc_planning::methods::nets::settings::{NetAlgorithm, NetScore};
use imgcalc_planning::research::sensitivity::Design;
use imgcalc_planning::testing;

/// Checks that tags are closed in order, that attributes are quoted, and that every `&` starts an entity.
fn check_well_formed(page: &str) {
    let mut open: Vec<&str> = Vec::new();
    let mut rest = page
        .strip_prefix("<!DOCTYPE html>")
        .expect("a doctype comes first");
    while let Some((before, after)) = rest.split_once('<') {
        let verbatim = open.last().is_some_and(|tag| *tag == "script" || *tag == "style");
        if !verbatim {
            check_entities(before);
        }
        let (tag, next) = after.split_once('>').expect("every tag ends with `>`");
        rest = next;
        if let Some(name) = tag.strip_prefix('/') {
            assert_eq!(open.pop(), Some(name), "near {}", &rest[..rest.len().min(40)]);
            continue;
        }
        assert_eq!(tag.matches('"').count() % 2, 0, "{tag}");
        let outside: String = tag.split('"').step_by(2).collect();
        assert_eq!(
            outside.matches('=').count() * 2,
            tag.matches('"').count(),
            "{tag}"
        );
        tag.split('"').skip(1).step_by(2).for_each(check_entities);
        if !tag.ends_with('/') {
            open.push(tag.split(' ').next().unwrap());
        }
    }
    assert!(open.is_empty(), "left open: {open:?}");
}

#[test]
fn a_confirmation_comes_first_and_the_names_of_classes_stay_text() {
    let mut build = testing::build();
    let request = testing::confirmation(&build);
    build.confirm = Some(request);
    let mut answer = testing::run(&build, |_| 0, |_| false).0.answer(&build);
    let found = answer.confirmation.as_mut().unwrap();
    found.winner = Winner::Format;
    found.format.comparison.as_mut().unwrap().worst_class = Some(ClassLoss {
        name: "<img src=x>`<b>".into(),
        accuracy: 0.5,
        reference_accuracy: 0.75,
    });
    let page = html(&answer, &[], &sample::facts());
    check_well_formed(&page);
    let (top, _) = page.split_once("class=\"tiles\"").unwrap();
    assert!(
        top.contains("<th>bytes in a dataset</th>") && top.contains("no unseen images"),
        "{top}"
    );
    assert!(
        top.contains("&lt;img src=x&gt;") && !top.contains("<img"),
        "{top}"
    );
}

#[test]
fn energy_and_top5_accuracy_are_shown_only_where_they_apply() {
    let build = testing::build();
    let mut answer = imgcalc_planning::plan::rehearse(&build, &|| false)
        .unwrap()
        .plan
        .answer(&build);
    let tables = |answer: &Answer, top5| {
        tables::front(answer, &answer.front(), top5) + &tables::baselines(answer, top5)
    };
    let without = tables(&answer, false);
    assert!(
        without.contains("Energy was not measured") && !without.contains("top-5"),
        "{without}"
    );
    for candidate in &mut answer.candidates {
        candidate.energy_uj = Some(321.0);
    }
    answer.baselines[0].energy_uj = Some(4560.0);
    answer.baselines[0].top5_accuracy = Some(0.987);
    let with = tables(&answer, true);
    for cell in [
        "<th>energy</th>",
        "321.0 µJ",
        "4.56 mJ",
        "<th>top-5</th>",
        &percent(0.987),
    ] {
        assert!(with.contains(cell), "{cell}");
    }
    assert!(!with.contains("not measured"));
}

fn check_entities(text: &str) {
    let entities = ["amp;", "lt;", "gt;", "quot;", "#39;"];
    for after in text.split('&').skip(1) {
        assert!(
            entities.iter().any(|entity| after.starts_with(entity)),
            "&{after}"
        );
    }
}

/// Renders an answer with its default budgets. Checks that the page is well-formed and shows no NaN, infinity
/// or `Option`.
fn page(answer: &Answer) -> String {
    let page = html(answer, &answer.recommendations(&[], &[]), &sample::facts());
    check_well_formed(&page);
    let words = page.split(|c: char| !c.is_ascii_alphanumeric());
    for word in words {
        assert!(
            !["NaN", "inf", "None", "Some"]
                .iter()
                .any(|bad| word.ends_with(bad)),
            "{word}"
        );
    }
    page
}

#[test]
fn a_report_stands_alone_and_names_every_format_on_the_front() {
    let answer = sample::answer(384, 24, 2);
    let page = page(&answer);
    for candidate in answer.front() {
        assert!(page.contains(&format!("<code>{}</code>", candidate.format)));
        assert!(page.contains(&format!("<title>{}: ", candidate.format)));
    }
    let outside = page.replace("http://www.w3.org/2000/svg", "");
    for reference in ["http:", "https:", "src=", "<link", "@import", "href="] {
        assert!(!outside.contains(reference), "{reference}");
    }
    assert!(page.contains("WebP q75, 1/4") && page.contains("prefers-color-scheme:dark"));
}

#[test]
fn an_empty_answer_says_so() {
    let page = page(&sample::empty());
    assert!(page.contains("No format has an accuracy yet."));
    assert!(page.contains("No training in the chain has finished yet."));
    let facts = ReportFacts::default();
    check_well_formed(&html(&sample::empty(), &[], &facts));
}

#[test]
fn any_single_part_may_be_missing() {
    let whole = sample::answer(60, 6, 2);
    let without = |change: fn(&mut Answer)| {
        let mut answer = whole.clone();
        change(&mut answer);
        page(&answer)
    };
    without(|answer| answer.candidates.clear());
    without(|answer| answer.baselines.clear());
    without(|answer| answer.buckets.clear());
    without(|answer| answer.chain.clear());
    without(|answer| answer.chain.iter_mut().for_each(|link| link.curve.clear()));
    without(|answer| {
        answer
            .baselines
            .iter_mut()
            .for_each(|baseline| baseline.accuracy = None)
    });
    without(|answer| {
        answer
            .candidates
            .iter_mut()
            .for_each(|candidate| candidate.accuracy_low = None)
    });
    without(|answer| answer.candidates.truncate(1));
    let untrained = without(|answer| {
        answer
            .candidates
            .iter_mut()
            .for_each(|candidate| candidate.accuracy = None);
        answer.chain.clear();
    });
    assert!(untrained.contains("No format with a known accuracy"));
    page(&sample::answer(1, 1, 1));
}

#[test]
fn values_that_are_not_finite_never_reach_the_page() {
    let mut answer = sample::answer(30, 3, 1);
    for (candidate, bad) in answer
        .candidates
        .iter_mut()
        .zip([f64::NAN, f64::INFINITY, 0.0, -1.0, 1e-320])
    {
        candidate.time_us = bad;
        candidate.bytes = bad;
        candidate.accuracy_high = Some(bad);
        candidate.parts.decode_us = bad;
    }
    answer.candidates[7].accuracy = Some(f64::NAN);
    answer.baselines[0].time_us = f64::NAN;
    answer.baselines[1].bytes = 0.0;
    answer.chain[0].accuracy = f64::NAN;
    answer.chain[0].curve[0].accuracy = f64::INFINITY;
    answer.buckets.push(BucketFacts {
        formats: 0,
        time_us_low: 0.0,
        time_us_high: f64::NAN,
        round: None,
        refined: None,
        trained: 0,
        best_measured: None,
        best_interpolated: Some(f64::NAN),
    });
    page(&answer);
    let facts = ReportFacts {
        epochs: f64::NAN,
        ..ReportFacts::default()
    };
    assert!(!html(&answer, &[], &facts).contains("NaN"));
}

#[test]
fn strategies_and_bytes_read_are_shown_only_if_there_are_any() {
    let mut answer = sample::answer(384, 24, 2);
    let plain = page(&answer);
    assert!(!plain.contains("Transfer strategies") && !plain.contains("Bytes read"));
    answer.strategies = sample::strategies(&answer);
    let facts = ReportFacts {
        bytes: sample::bytes_read(&answer),
        ..sample::facts()
    };
    let page = html(&answer, &[], &facts);
    check_well_formed(&page);
    for strategy in &answer.strategies {
        assert!(page.contains(&format!("<td class=\"l\">{}</td>", strategy.strategy.words())));
    }
    assert_eq!(page.matches("class=\"l0\"").count(), 2, "its legend and its line");
    assert!(page.contains("as JPEG q90") && page.contains("(2.00×)"));
    write("report-sample-strategies.html", &page);

    // Strategies are compared, but nothing has been trained yet.
    for strategy in &mut answer.strategies {
        strategy.trainings.clear();
    }
    let page = html(&answer, &[], &sample::facts());
    check_well_formed(&page);
    assert!(page.contains("No training has finished yet for any strategy."));
    // Values that are not finite are not drawn.
    answer.strategies = sample::strategies(&sample::answer(60, 6, 2));
    answer.strategies[1].trainings[0].accuracy = f64::NAN;
    answer.strategies[2].seconds = f64::INFINITY;
    let page = html(&answer, &[], &sample::facts());
    check_well_formed(&page);
    assert!(!page.contains("NaN") && !page.contains("inf "));
}

#[test]
fn text_from_outside_is_escaped() {
    let mut answer = sample::answer(20, 2, 1);
    let evil = "</style><script>alert('x')</script>&\"\u{0}";
    answer.dataset = evil.into();
    answer.hardware = evil.into();
    answer.build.0 = evil.into();
    answer.missing = vec![evil.into()];
    let facts = ReportFacts {
        name: evil.into(),
        generated_at: evil.into(),
        ..sample::facts()
    };
    let page = html(&answer, &[], &facts);
    check_well_formed(&page);
    assert_eq!(page.matches("<script>").count(), 1);
    assert!(!page.contains("alert('x')"));
    assert!(!page.contains('\u{0}'));
}

#[test]
fn the_whole_space_fits_into_three_megabytes() {
    let answer = sample::answer(3_744, 100, 6);
    assert_eq!(answer.candidates.len(), 3_744);
    let page = page(&answer);
    assert!(page.len() < 3_000_000, "{} bytes", page.len());
    write("report-sample-big.html", &page);
}

#[test]
fn the_line_of_a_plot_rises() {
    let answer = sample::answer(384, 24, 2);
    for axis in [CostAxis::Time, CostAxis::Bytes] {
        let line = scatter::best_within(&answer.front(), axis);
        assert!(line.is_sorted_by(|a, b| a.1 < b.1));
        assert_eq!(
            line.last().unwrap().1,
            answer.within(Query::default())[0].accuracy.unwrap()
        );
    }
}

/// Writes sample pages to `target/` for visual inspection.
#[test]
fn samples_are_written_for_inspection() {
    let mut answer = sample::answer(384, 24, 2);
    answer.missing = vec!["training of 1x1-b8-k4-q20: out of memory on 3 attempts".into()];
    write("report-sample.html", &page(&answer));
    answer.chain.clear();
    answer.missing.clear();
    for candidate in &mut answer.candidates {
        candidate.accuracy = None;
    }
    for bucket in &mut answer.buckets {
        (bucket.best_measured, bucket.best_interpolated) = (None, None);
    }
    write("report-sample-untrained.html", &page(&answer));
}

fn write(name: &str, page: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target");
    std::fs::create_dir_all(folder).unwrap();
    std::fs::write(format!("{folder}/{name}"), page).unwrap();
}

#[test]
fn a_search_is_drawn_with_every_trial() {
    let mut answer = sample::answer(96, 8, 2);
    answer.hyper = Some(sample::search(30));
    let page = page(&answer);
    for heading in [
        "Search over hyper-parameters",
        "Trials by epochs spent",
        "Trial learning curves",
        "What the good trials share",
    ] {
        assert!(page.contains(&format!("<h2>{heading}</h2>")), "{heading}");
    }
    assert!(page.contains("trial 29"));
    // A search without results says so and draws nothing.
    let mut empty = sample::search(0);
    empty.best = None;
    answer.hyper = Some(empty);
    let page = html(&answer, &[], &sample::facts());
    assert!(page.contains("No trial has a result yet.") && !page.contains("Trials by epochs spent"));
}

#[test]
fn a_map_of_formats_shows_the_walk_over_them() {
    let mut answer = sample::answer(96, 8, 2);
    answer.embedding = Some(sample::embedding(&answer));
    let page = page(&answer);
    assert!(page.contains("<h2>Map of formats</h2>"));
    for step in &answer.embedding.unwrap().steps {
        assert!(page.contains(&format!("{}: ", step.format)), "{}", step.format);
    }
}

#[test]
fn a_sensitivity_analysis_is_drawn_with_the_space_that_it_recommends() {
    let build = testing::sensitivity(Design::Factorial, 20);
    let (plan, _) = testing::run(&build, |_| 0, |_| false);
    let mut answer = plan.answer(&build);
    let drawn = page(&answer);
    for part in [
        "What matters in a format",
        "kept share and quantisation",
        "Effects of each primitive",
        "Levels of each primitive",
        "<pre>[space]\n",
    ] {
        assert!(drawn.contains(part), "no {part:?}");
    }
    write("report-sample-sensitivity.html", &drawn);
    if let Some(facts) = &mut answer.sensitivity {
        facts.primitives.clear();
    }
    assert!(page(&answer).contains("too few trainings have finished"));
}

#[test]
fn a_search_over_nets_is_drawn_with_every_candidate_and_lists_the_trained_ones() {
    let mut answer = sample::answer(96, 8, 2);
    let by = |by| NetAlgorithm::Proxies { by };
    for (algorithm, axis) in [
        (by(NetScore::Naswot), Some("naswot of the untrained net")),
        (by(NetScore::Ranks), Some("minus the mean rank")),
        (by(NetScore::Parameters), Some("parameters of the untrained net")),
        (NetAlgorithm::Predictor {}, Some("expected accuracy")),
        (NetAlgorithm::Random {}, None),
    ] {
        let facts = sample::nets(36, algorithm);
        answer.nets = Some(facts.clone());
        let page = page(&answer);
        for heading in [
            "Search over nets",
            "Accuracy of nets versus inference time",
            "Nets in order of training",
            "Net learning curves",
            "Trained nets",
        ] {
            assert!(page.contains(&format!("<h2>{heading}</h2>")), "{heading}");
        }
        let heading = page.contains("<h2>Expected and actual results</h2>");
        assert_eq!(heading, axis.is_some(), "{algorithm:?}");
        assert!(axis.is_none_or(|title| page.contains(title)), "{algorithm:?}");
        for at in 0..facts.candidates.len() {
            assert!(page.contains(&format!("<title>net {at}")), "net {at}");
        }
        let rows = page.matches("<td class=\"l\">net ").count();
        assert_eq!(rows, facts.budget.trainings.unwrap() as usize);
        assert!(page.contains("<pre>[net]\n") && page.contains("width = 16"));
        assert!(page.contains("(too slow)") && page.contains("(not chosen)"));
        let name = algorithm.to_string().replace(' ', "-");
        write(&format!("report-sample-nets-{name}.html"), &page);
    }
}

#[test]
fn a_search_over_nets_that_has_trained_none_says_so() {
    let mut answer = sample::answer(96, 8, 2);
    let mut facts = sample::nets(2, NetAlgorithm::Random {});
    facts.is_over = false;
    answer.nets = Some(facts.clone());
    let untrained = page(&answer);
    assert!(untrained.contains("No net has been trained yet.") && !untrained.contains("Trained nets"));
    // The same holds while nets are still being measured, and without a time budget.
    facts.time_us = None;
    for candidate in &mut facts.candidates {
        candidate.time_us = None;
    }
    answer.nets = Some(facts);
    assert!(page(&answer).contains("2 to measure"));
    // Values that are not finite are not drawn.
    let mut odd = sample::nets(12, NetAlgorithm::Random {});
    odd.candidates[0].accuracy = Some(f64::NAN);
    odd.candidates[1].time_us = Some(f64::INFINITY);
    answer.nets = Some(odd);
    page(&answer);
}
