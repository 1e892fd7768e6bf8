//! The whole choice with protected classes, on samples of a made-up population whose true losses are known.

use crate::methods::model::ModelSetup;
use imgcalc_shared::dataset::DIVIDED_GROUP;
use imgcalc_shared::random::Random;
use imgcalc_shared::task::{Answers, BatchTimes, Bits, StepCost};

use super::model::resolved;
use crate::build::Build;
use crate::confirm::recall::{ClassRule, Loss, Scope};
use crate::methods::students::price::Usage;
use crate::methods::students::proof::{Proof, sequence};
use crate::methods::students::sample::{Path, Sample, StepAnswers};

const POPULATION: usize = 40_000;
const TESTED: u32 = 2000;
const LOSE: f64 = 0.02;
/// Class 1 has this share of the images.
const RARE: f64 = 0.016;

/// What the student makes of the rare class.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Sight {
    Sees,
    /// It is sure that this share of the class belongs to class 0.
    Misses(f64),
    /// It takes the class for any other.
    Scatters,
    /// It sees the class so dimly that it gives a third of it to the look-alike.
    Dimly,
}

#[derive(Clone, Copy, Debug)]
struct World {
    classes: u16,
    sight: Sight,
    /// The most copies of one image.
    burst: u64,
    is_labelled: bool,
    is_named: bool,
}

#[derive(Clone, Copy)]
struct Image {
    truth: u16,
    model: u16,
    int8: u16,
    student: u16,
    confidence: f32,
}

impl World {
    /// Each class has a look-alike. An image lies at some distance from their border, which every net sees with noise.
    fn image(self, random: &mut Random) -> Image {
        let mut unit = || random.symmetric(0.5) + 0.5;
        let is_rare = unit() < RARE;
        let other = (unit().powf(1.5) * f64::from(self.classes - 1)) as u16;
        let other = other + u16::from(other > 0);
        let model = if is_rare { 1 } else { other };
        let apparent = match self.sight {
            Sight::Misses(share) if is_rare && unit() < share => 0,
            Sight::Scatters => other,
            Sight::Sees | Sight::Dimly | Sight::Misses(_) => model,
        };
        let distance = (2.0 + random.normal()).abs();
        let [truth, int8, student] = [0.4, 0.1, 0.8].map(|noise| distance + noise * random.normal());
        let student = student - 1.5 * f64::from(is_rare && self.sight == Sight::Dimly);
        let side = |class: u16, seen: f64| (class + u16::from(seen < 0.0)) % self.classes;
        Image {
            truth: if self.is_labelled {
                side(model, truth)
            } else {
                model
            },
            model,
            int8: side(model, int8),
            student: side(apparent, student),
            confidence: student.abs() as f32,
        }
    }

    fn build(self) -> Build {
        let protect = if self.is_named { "protect = 'b'" } else { "" };
        let mut build = resolved(&format!("[confirm]\nlose = {LOSE}\n{protect}"), TESTED, &["x"]).unwrap();
        let setup = build.settings.get_mut::<ModelSetup>().unwrap();
        setup.names.clear();
        setup.width = self.classes.into();
        let terms = build.confirm.as_mut().unwrap().terms.as_mut().unwrap();
        terms.counts_changes = !self.is_labelled;
        terms.groups_count_once = self.burst > 1;
        build
    }

    fn draw(self, build: &Build, population: &[Image], count: u32, random: &mut Random) -> Sample {
        let bursts = (0..count).flat_map(|group| {
            let image = population[random.below(POPULATION as u64) as usize];
            let copies = if random.below(4) == 0 {
                1 + random.below(self.burst)
            } else {
                1
            };
            std::iter::repeat_n((image, group), copies as usize)
        });
        let (images, groups): (Vec<Image>, Vec<u32>) = bursts.take(count as usize).unzip();
        sample(build, &images, if self.burst > 1 { groups } else { Vec::new() })
    }

    /// The shares of the runs that break a stated limit, and that keep under 80 % of the rare class; and the median speed-up.
    fn simulate(self, runs: usize) -> [f64; 3] {
        let random = &mut Random::new(1, &format!("{self:?}"));
        let build = self.build();
        let request = build.confirm.as_ref().unwrap();
        let population: Vec<Image> = (0..POPULATION).map(|_| self.image(random)).collect();
        let all = sample(&build, &population, Vec::new());
        let mut broken = 0.0;
        let mut lost = 0.0;
        let mut speedups = vec![1.0; runs];
        for speedup in &mut speedups {
            let choice = self.draw(&build, &population, TESTED / 4, random);
            let tested = self.draw(&build, &population, TESTED, random);
            let proof = Proof::of(
                &tested,
                &choice,
                &sequence(&choice, request.search_loss(), Path::Source).candidates,
                request,
            );
            let Some((cascade, path)) = proof.fastest(false, |_| true) else {
                continue;
            };
            let said: Vec<u16> = all.said(cascade, path).map(|answer| answer[0]).collect();
            let pairs = || population.iter().zip(&said);
            let recall = |scope: &Scope| {
                let (Scope::Class(name) | Scope::AllBut(name)) = scope else {
                    unreachable!()
                };
                let class: u16 = name.parse().unwrap();
                let own =
                    pairs().filter(|(image, _)| (image.model == class) == matches!(scope, Scope::Class(_)));
                own.clone().filter(|(image, said)| image.model == **said).count() as f64 / own.count() as f64
            };
            let loss: f64 = pairs()
                .map(|(image, &said)| f64::from(image.model == image.truth) - f64::from(said == image.truth))
                .sum();
            let stated = proof.classes(cascade, path).unwrap();
            let protected = stated.protection.unwrap().protected;
            let is_lost = |&(class, least): &(u16, f64)| recall(&Scope::Class(class.to_string())) < least;
            broken += f64::from(
                loss / POPULATION as f64 > LOSE
                    || stated.proofs.iter().any(|own| recall(&own.of) < own.recall)
                    || protected.iter().any(is_lost),
            );
            lost += f64::from(recall(&Scope::Class("1".into())) < 0.8);
            *speedup = tested.speedup(cascade, path);
        }
        speedups.sort_by(f64::total_cmp);
        [broken / runs as f64, lost / runs as f64, speedups[runs / 2]]
    }
}

fn sample(build: &Build, images: &[Image], groups: Vec<u32>) -> Sample {
    let step = |of: fn(&Image) -> u16, net_us: f64| StepAnswers {
        said: images.iter().map(|image| vec![of(image)]).collect(),
        judged: Answers::Classes {
            sizes: vec![images.len() as u32],
            right: Bits::of(
                &images
                    .iter()
                    .map(|image| of(image) == image.truth)
                    .collect::<Vec<_>>(),
            ),
        },
        lost: images
            .iter()
            .enumerate()
            .filter(|(_, image)| of(image) != image.model)
            .flat_map(|(at, image)| Loss::between(at, &[image.model], &[of(image)]))
            .collect(),
        confidences: images.iter().map(|image| image.confidence).collect(),
        second_guesses: Vec::new(),
        keep: 1,
        cost: StepCost {
            net: BatchTimes::each(net_us),
            ..StepCost::default()
        },
    };
    let had: Vec<&[u16]> = images
        .iter()
        .map(|image| std::slice::from_ref(&image.model))
        .collect();
    Sample {
        images: (0..images.len() as u32).collect(),
        truth: images.iter().map(|image| vec![image.truth]).collect(),
        rule: ClassRule::new(
            build.model().unwrap(),
            build.confirm.as_ref().unwrap(),
            &had,
            &groups,
        ),
        groups,
        has_class_labels: !build.confirm.as_ref().unwrap().counts_changes(),
        students: vec![step(|image| image.student, 1.0)],
        lasts: vec![step(|image| image.model, 30.0), step(|image| image.int8, 24.0)],
        students_on_pixels: Vec::new(),
        lasts_on_pixels: Vec::new(),
        converted: Vec::new(),
        usage: Usage::SINGLE,
        has_fine_thresholds: true,
        other_proof: None,
        changes_per_risk: (!build.confirm.as_ref().unwrap().counts_changes()).then_some(3.0),
    }
}

#[test]
fn all_stated_limits_together_are_broken_in_at_most_one_run_of_twenty() {
    let runs: usize = std::env::var("IMGCALC_SIMULATE_SEEDS").map_or(12, |runs| runs.parse().unwrap());
    let allowed = |runs: usize| 0.05 + 3.0 * (0.05 * 0.95 / runs as f64).sqrt();
    let mut all = Vec::new();
    for classes in [2, 43, 1000] {
        let plain = World {
            classes,
            sight: Sight::Sees,
            burst: 1,
            is_labelled: false,
            is_named: false,
        };
        let blind = World {
            sight: Sight::Misses(1.0),
            ..plain
        };
        for world in [
            plain,
            blind,
            World {
                is_labelled: true,
                ..blind
            },
            World {
                sight: Sight::Scatters,
                ..plain
            },
            World {
                sight: Sight::Misses(0.22),
                is_named: true,
                ..plain
            },
            World {
                sight: Sight::Dimly,
                ..plain
            },
            World { burst: 24, ..plain },
            World { burst: 6, ..blind },
        ] {
            let [broken, lost, speedup] = world.simulate(runs);
            println!("{world:?}: {broken:.3} broken, {lost:.3} lose the class, {speedup:.1}×");
            all.push((world, broken, lost, speedup));
        }
    }
    for &(world, broken, lost, speedup) in &all {
        assert!(broken <= allowed(runs), "{world:?}");
        assert!(lost <= allowed(runs) || world.burst > 1, "{world:?}");
        // In bursts, the rare class has too few independent images to prove a repair.
        let lacks_images = world.burst > 1 && world.sight != Sight::Sees;
        assert!(
            speedup > 2.0 || lacks_images || world.classes == 2 || world.sight == Sight::Scatters,
            "{world:?}"
        );
    }
    let mean = all.iter().map(|(_, broken, ..)| broken).sum::<f64>() / all.len() as f64;
    assert!(mean <= allowed(runs * all.len()), "{mean}");
}

#[test]
fn the_changes_in_a_divided_group_count_but_its_images_prove_nothing_about_other_groups() {
    let groups: Vec<u32> = (0..TESTED)
        .map(|image| if image < 500 { image } else { DIVIDED_GROUP })
        .collect();
    let answers = |changed: u32| Answers::Classes {
        sizes: vec![TESTED],
        right: Bits::of(&Vec::from_iter((0..TESTED).map(|image| image < TESTED - changed))),
    };
    for count_once in [false, true] {
        let mut request = resolved("", TESTED, &["x"]).unwrap().confirm.unwrap();
        request.terms.as_mut().unwrap().groups_count_once = count_once;
        let bound = |changed: u32| {
            request
                .paired(&[&answers(changed)], &[&answers(0)], &groups)
                .loss_proved(1)
        };
        assert!((0.0059..0.0061).contains(&bound(0)), "{}", bound(0));
        assert!((0.025..0.028).contains(&bound(40)), "{}", bound(40));
    }
}

#[test]
fn copies_of_an_image_prove_no_more_than_it_does() {
    let same = Answers::Classes {
        sizes: vec![TESTED],
        right: Bits::of(&[true; TESTED as usize]),
    };
    let groups: Vec<u32> = (0..TESTED).map(|image| image % 100).collect();
    for is_labelled in [false, true] {
        let world = World {
            classes: 2,
            sight: Sight::Sees,
            burst: 20,
            is_labelled,
            is_named: false,
        };
        let mut request = world.build().confirm.unwrap();
        let of_groups = request.paired(&[&same], &[&same], &groups);
        request.terms.as_mut().unwrap().group_size = Some(20.0);
        for paired in [of_groups, request.paired(&[&same], &[&same], &[])] {
            // The rule of three.
            let bound = paired.loss_proved(1);
            assert!((0.029..0.037).contains(&bound), "{bound}");
        }
    }
}
