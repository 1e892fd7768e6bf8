//! Tests designs and analyses on made-up responses with known effects.

use super::grid::{Grid, Levels, levels};
use super::*;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{BlockShape, Sampling, Size};
use imgcalc_shared::space::{ALIKE, Keeps, Space};
use std::sync::LazyLock;

const SIZE: Size = Size::square(32);
const TRAININGS: usize = 32;

fn space() -> Space {
    Space::preset("sigmod24").unwrap()
}

fn factorial(trainings: usize, seed: u64) -> Sensitivity {
    let formats = choose(Design::Factorial, &space().split(SIZE).0, trainings, None, seed);
    Sensitivity {
        design: Design::Factorial,
        formats: formats.unwrap(),
        difference: 0.01,
        loss: 0.1,
    }
}

/// Accuracy without noise. Quantisation factors 20 and 50 are equally good. Large blocks are a little worse, and small
/// kept shares much worse, especially with fewer pixels.
fn truth([sampling, block, share, quant, ..]: Levels) -> f64 {
    let dropped = Primitive::Sampling.place(sampling);
    let kept = Primitive::KeptShare.place(share) - 8.0;
    0.9 - 0.02 * dropped
        - 0.005 * (Primitive::BlockSize.place(block) - 3.0)
        - [0.0, 0.02, 0.04, 0.09][(-kept.round()) as usize % 4]
        - if quant > 50 { 0.02 } else { 0.0 }
        + 0.01 * dropped * kept
}

/// A reproducible number with a mean of 0 and a variance of 1, as a sum of twelve uniform ones.
fn noise(seed: u64, format: usize) -> f64 {
    let digits = Digest::of_value(&("noise", seed, format)).to_string();
    let uniform =
        |at: usize| f64::from(u16::from_str_radix(&digits[4 * at..4 * at + 4], 16).unwrap()) / 65_536.0;
    (0..12).map(uniform).sum::<f64>() - 6.0
}

/// Time depends on the size of the net's input; bytes depend on the number of kept values and the quantisation factor.
fn costs() -> Vec<Cost> {
    let cost = |format: Format| {
        let plane = format.plane(SIZE);
        Cost {
            format,
            time_us: 5.0 + 0.1 * f64::from(plane.height * plane.width),
            bytes: format.values(SIZE) as f64 / f64::from(format.quant().factor()).sqrt(),
        }
    };
    space().split(SIZE).0.into_iter().map(cost).collect()
}

fn analysis(sensitivity: &Sensitivity, deviation: f64, seed: u64) -> SensitivityFacts {
    static COSTS: LazyLock<Vec<Cost>> = LazyLock::new(costs);
    let measured =
        |(at, &format): (usize, &Format)| (format, truth(levels(format)) + deviation * noise(seed, at));
    let trained: Vec<_> = sensitivity.formats.iter().enumerate().map(measured).collect();
    analyse(sensitivity, (&space(), SIZE), &trained, &COSTS)
}

/// The true mean of a level, over those combinations of the other levels that exist for every level of `primitive`.
fn mean(grid: &Grid, primitive: Primitive, level: &str) -> f64 {
    let mut values = Vec::new();
    for &sampling in &grid.0[0] {
        for &block in &grid.0[1] {
            for &share in &grid.0[2] {
                for &quant in &grid.0[3] {
                    let levels = [
                        sampling,
                        block,
                        share,
                        quant,
                        BlockShape::UpperLeft as u16,
                        0,
                        0,
                        0,
                    ];
                    let is_varied = match primitive {
                        Primitive::Sampling => block < 32,
                        Primitive::BlockSize => sampling == 0,
                        _ => sampling == 0 || block < 32,
                    };
                    if is_varied && primitive.text(levels[primitive as usize]) == level {
                        values.push(truth(levels));
                    }
                }
            }
        }
    }
    values.iter().sum::<f64>() / values.len() as f64
}

#[test]
fn a_factorial_design_has_every_level_and_depends_only_on_its_seed() {
    let design = factorial(TRAININGS, 1);
    assert_eq!(design, factorial(TRAININGS, 1));
    assert_ne!(design, factorial(TRAININGS, 2));
    for primitive in Primitive::ALL {
        for &level in Grid::of(&design.formats).levels(primitive) {
            let of = design
                .formats
                .iter()
                .filter(|format| primitive.level(**format) == level);
            let count = of.count();
            assert!(count >= 4, "{primitive:?} {level}: {count}");
        }
    }
    // A design can have more trainings than there are formats, in which case some formats are repeated.
    assert_eq!(factorial(200, 0).formats.len(), 200);
}

#[test]
fn one_at_a_time_changes_one_primitive_of_the_centre() {
    let feasible = space().split(SIZE).0;
    let choose = |trainings: usize, around: Option<&str>| {
        let around = around.map(|format| format.parse().unwrap());
        choose(Design::OneAtATime, &feasible, trainings, around, 0)
    };
    let formats = choose(12, None).unwrap();
    assert_eq!(formats[0].to_string(), "1x1-b8-k8-q20");
    assert_eq!(
        formats[11], formats[0],
        "the rest of the budget is spent on repeating the design"
    );
    for format in &formats[1..11] {
        let (a, b) = (levels(formats[0]), levels(*format));
        assert_eq!(a.iter().zip(b).filter(|(a, b)| **a != *b).count(), 1, "{format}");
    }
    assert!(matches!(
        choose(10, None),
        Err(BadDesign::TooFew { least: 11, .. })
    ));
    assert!(matches!(
        choose(12, Some("1x1-b8-k7-q20")),
        Err(BadDesign::OffGrid { .. })
    ));
    let unreachable = choose(12, Some("4x4-b8-k8-q20")).unwrap_err();
    assert!(
        unreachable.to_string().contains("has block size 32"),
        "{unreachable}"
    );
}

#[test]
fn intervals_contain_the_truth_in_most_repetitions() {
    let (mut effects, mut interactions) = (0, 0);
    let repetitions = 200;
    let design = factorial(TRAININGS, 0);
    let grid = Grid::of(&design.formats);
    for seed in 0..repetitions {
        let facts = analysis(&design, 0.01, seed);
        assert!(
            facts.primitives[0].accuracy.size.low > Some(0.0),
            "the largest effect is clear"
        );
        let holds = |estimate: Estimate, truth: f64| {
            u64::from((estimate.low.unwrap()..=estimate.high.unwrap()).contains(&truth))
        };
        for PrimitiveFacts {
            primitive, accuracy, ..
        } in &facts.primitives
        {
            let truth = mean(&grid, *primitive, &accuracy.best) - mean(&grid, *primitive, &accuracy.worst);
            effects += holds(accuracy.size, truth);
        }
        for InteractionFacts {
            between, accuracy, ..
        } in &facts.interactions
        {
            // On their log₂ scales, the sampling rises by 2 and the kept share falls by 3, from 1 to 1/8.
            let is_real = *between == [Primitive::Sampling, Primitive::KeptShare];
            interactions += holds(*accuracy, if is_real { 0.01 * 2.0 * -3.0 } else { 0.0 });
        }
    }
    assert!(effects >= 4 * repetitions * 9 / 10, "{effects}");
    assert!(interactions >= 6 * repetitions * 9 / 10, "{interactions}");
}

#[test]
fn the_recommended_space_is_smaller_and_contains_the_best_format_of_every_budget() {
    let costs = costs();
    let design = factorial(64, 0);
    let mut coarser = 0;
    for seed in 0..20 {
        let recommended = analysis(&design, 0.003, seed).recommended.unwrap();
        let formats = recommended.space.split(SIZE).0;
        let missing = space()
            .split(SIZE)
            .0
            .into_iter()
            .filter(|format| !formats.contains(format));
        assert!(missing.count() > 100, "{}", recommended.toml());
        for budget in [10.0, 20.0, 40.0, 80.0, 200.0] {
            let best = |among: &dyn Fn(&Format) -> bool| {
                let within = costs
                    .iter()
                    .filter(|cost| cost.time_us <= budget && among(&cost.format));
                within
                    .map(|cost| truth(levels(cost.format)))
                    .max_by(f64::total_cmp)
                    .unwrap()
            };
            let lost = best(&|_| true) - best(&|format| formats.contains(format));
            assert!(
                lost <= design.difference,
                "{budget} µs: {lost}\n{}",
                recommended.toml()
            );
        }
        let text = recommended.toml();
        for expected in ["4x4", "with a kept share of 2: accuracy is still rising"] {
            assert!(text.contains(expected), "no {expected:?} in {text}");
        }
        coarser += u32::from(text.contains("quants = [50, 100] # without 20: other formats are as good"));
    }
    assert!(
        coarser > 10,
        "the quantisation factors 20 and 50 are equally good: {coarser}"
    );
}

#[test]
fn shapes_channels_and_growth_have_effects_interactions_and_a_recommendation() {
    let space = Space {
        samplings: vec![Sampling::Full],
        blocks: vec![8],
        keeps: Keeps::List(vec![4]),
        quants: vec![50],
        shapes: vec![BlockShape::UpperLeft, BlockShape::LowerRight],
        channel_keeps: vec![ALIKE, [100, 0, 0], [0, 100, 0]],
        growths: vec![0, 200],
        ..space()
    };
    let truth = |format: Format| {
        let (is_mirrored, has_luma) = (format.shape().is_mirrored(), format.keeps()[0] > 0);
        let grows = format.quant().growth > 0;
        0.9 - 0.4 * f64::from(is_mirrored)
            - 0.3 * f64::from(!has_luma)
            - 0.04 * f64::from(is_mirrored && grows)
    };
    let feasible = space.split(SIZE).0;
    let cost = |&format: &Format| Cost {
        format,
        time_us: 10.0,
        bytes: f64::from(format.keeps().iter().sum::<u16>()),
    };
    let costs: Vec<Cost> = feasible.iter().map(cost).collect();
    for design in [Design::Factorial, Design::OneAtATime] {
        let sensitivity = Sensitivity {
            design,
            formats: choose(design, &feasible, 24, None, 0).unwrap(),
            difference: 0.01,
            loss: 0.1,
        };
        let measured = |(at, &format): (usize, &Format)| (format, truth(format) + 0.001 * noise(0, at));
        let trained: Vec<_> = sensitivity.formats.iter().enumerate().map(measured).collect();
        let facts = analyse(&sensitivity, (&space, SIZE), &trained, &costs);
        let order: Vec<Primitive> = facts.primitives.iter().map(|facts| facts.primitive).collect();
        assert_eq!(order, [Primitive::Shape, Primitive::Channels, Primitive::Growth]);
        let channels = &facts.primitives[1].accuracy;
        assert!(
            (channels.size.value - 0.3).abs() < 0.01 && channels.worst == "Cb",
            "{channels:?}"
        );
        if design == Design::Factorial {
            let strongest = &facts.interactions[0];
            assert_eq!(strongest.between, [Primitive::Shape, Primitive::Growth]);
            assert!((strongest.accuracy.value + 0.04).abs() < 0.01, "{strongest:?}");
        }
        let text = facts.recommended.unwrap().toml();
        for expected in [
            "shapes = [\"upper-left\"] # without lower-right: too inaccurate",
            "channel_keeps = [[100, 0, 0]] # without Cb: too inaccurate; without Y + Cb + Cr: other formats",
        ] {
            assert!(text.contains(expected), "no {expected:?} in {text}");
        }
    }
}

#[test]
fn a_small_budget_says_what_it_cannot_tell() {
    let facts = analysis(&factorial(12, 0), 0.02, 0);
    assert!(facts.interactions.is_empty());
    assert!(facts.trainings_needed.unwrap() > 50, "{facts:?}");
    assert_eq!(facts.recommended.unwrap().space, space());
    // Without a repeated training there is nothing to estimate the noise from.
    let formats = choose(Design::OneAtATime, &space().split(SIZE).0, 11, None, 0).unwrap();
    let once = Sensitivity {
        design: Design::OneAtATime,
        formats,
        ..factorial(12, 0)
    };
    let facts = analysis(&once, 0.01, 0);
    assert_eq!(facts.primitives.len(), 4);
    assert!(
        facts
            .primitives
            .iter()
            .all(|facts| facts.accuracy.size.low.is_none())
    );
    assert!(facts.recommended.is_none() && facts.resolution.is_none());
    // Before the first results, there is nothing to analyse.
    let none = analyse(&once, (&space(), SIZE), &[], &costs());
    assert!(none.primitives.is_empty() && none.planned == 11);
}
