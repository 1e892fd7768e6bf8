use super::*;
use imgcalc_shared::random::Random;

/// Smooth random hills, 256 pixels wide and 40 high.
fn scene(seed: usize) -> impl Fn(f64, f64) -> f64 {
    let mut random = Random::new(seed as u64, "scene");
    let heights: Vec<f64> = (0..64 * 11).map(|_| 120.0 + random.symmetric(70.0)).collect();
    move |x, y| {
        let [x, y] = [x / 4.0, y / 4.0];
        let at = y as usize * 64 + x as usize;
        let row = |at: usize| heights[at] + x.fract() * (heights[at + 1] - heights[at]);
        row(at) + y.fract() * (row(at + 64) - row(at))
    }
}

fn shot(number: usize, noise: f64, level: impl Fn(f64, f64) -> f64) -> Thumbnail {
    let mut random = Random::new(number as u64, "noise");
    let sample = |at: usize| level((at / 3 % SIDE) as f64, (at / 3 / SIDE) as f64);
    Thumbnail {
        samples: std::array::from_fn(|at| (sample(at) + random.symmetric(noise)) as u8),
        source_pixels: 64 * 64,
    }
}

/// Also checks that the work for an image is bounded.
fn grouped(count: usize, image: impl FnMut(usize) -> Thumbnail) -> Groups {
    let images: Vec<Thumbnail> = (0..count).map(image).collect();
    let sketches: Vec<Sketch> = images.iter().map(Sketch::of).collect();
    let mut loads = 0;
    let groups = find(&sketches, &mut |image| {
        loads += 1;
        Ok(images[image].clone())
    });
    assert!(loads <= 56 * count, "{loads} for {count} images");
    groups.unwrap()
}

fn count(groups: &Groups) -> usize {
    (0..groups.firsts.len())
        .filter(|&image| groups.firsts[image] == image)
        .count()
}

#[test]
fn any_mix_of_noise_exposure_and_shift_stays_with_its_scene() {
    let mut random = Random::new(0, "changes");
    for scenes in [100, 20, 3] {
        let groups = grouped(200, |number| {
            let scene = scene(number % scenes);
            let [right, down, gain, offset, noise] =
                [0.5, 0.5, 0.08, 5.0, 4.0].map(|most| random.symmetric(most));
            shot(number, 4.0 + noise, |x, y| {
                scene(x + 1.0 + right, y + 1.0 + down) * (1.0 + gain) + offset
            })
        });
        let expected: Vec<usize> = (0..200).map(|number| number % scenes).collect();
        assert_eq!(groups.firsts, expected);
    }
}

#[test]
fn mirrored_turned_and_recoloured_copies_stay_with_their_scene() {
    let recolourings: [fn([f64; 3]) -> [f64; 3]; 5] = [
        |colours| colours,
        |[red, green, blue]| [0.299 * red + 0.587 * green + 0.114 * blue; 3],
        |colours| colours.map(|level| 1.4 * level),
        |colours| colours.map(|level| 255.0 * (level / 255.0).powf(0.6)),
        |[red, green, blue]| {
            [
                0.7 * red + 0.3 * green,
                0.7 * green + 0.3 * blue,
                0.7 * blue + 0.3 * red,
            ]
        },
    ];
    let groups = grouped(250, |number| {
        let (scene, version) = (scene(number % 50), number / 50);
        let pixel =
            |at: usize| [0.0, 1.0, 40.0].map(|right| scene((at % SIDE) as f64 + right, (at / SIDE) as f64));
        let pixels =
            altered::turned(&std::array::from_fn(pixel), number * version % 8).map(recolourings[version]);
        let mut random = Random::new(number as u64, "noise");
        Thumbnail {
            samples: std::array::from_fn(|at| (pixels[at / 3][at % 3] + random.symmetric(2.0)) as u8),
            source_pixels: 64 * 64,
        }
    });
    assert_eq!(groups.firsts, Vec::from_iter((0..250).map(|number| number % 50)));
}

#[test]
fn a_small_object_tells_images_with_one_background_apart() {
    let backgrounds: [&dyn Fn(f64, f64) -> f64; 2] = [&scene(0), &|x, y| (x + 2.0 * y).min(60.0)];
    for background in backgrounds {
        let groups = grouped(2 * 196, |number| {
            let place = [1 + number / 2 % 14, 1 + number / 2 / 14];
            let is_object = |x: f64, y: f64| [x as usize / 2, y as usize / 2] == place;
            shot(number, 1.0, |x, y| {
                background(x, y) + 60.0 * f64::from(is_object(x, y))
            })
        });
        let expected: Vec<usize> = (0..2 * 196).map(|number| number / 2 * 2).collect();
        assert_eq!(groups.firsts, expected);
    }
}

#[test]
fn a_clock_in_a_bar_does_not_tell_frames_apart() {
    for (rows, ground) in [(30.0..32.0, 0.0), (0.0..3.0, 255.0)] {
        let groups = grouped(40, |number| {
            let scene = scene(number % 4);
            shot(number, 2.0, |x, y| {
                let is_ink = (number >> (x as usize / 2)) & 1 == 1;
                if rows.contains(&y) {
                    (ground - 120.0 * f64::from(is_ink)).abs()
                } else {
                    scene(x, y)
                }
            })
        });
        assert_eq!(
            groups.firsts,
            (0..40).map(|number| number % 4).collect::<Vec<_>>()
        );
    }
}

#[test]
fn plain_surfaces_with_their_own_grain_stay_apart() {
    for slope in [0.0, 2.0] {
        assert_eq!(
            count(&grouped(50, |number| shot(number, 6.0, |x, _| 90.0 + slope * x))),
            50
        );
    }
}

#[test]
fn one_scene_is_one_group_even_if_the_camera_pans() {
    let scene = scene(0);
    for (noise, speed) in [(0.0, 0.0), (3.0, 0.0), (1.0, 0.5)] {
        let frame = |number: usize| shot(number, noise, |x, y| scene(x + speed * number as f64, y));
        assert_eq!(count(&grouped(400, frame)), 1, "{noise} {speed}");
    }
    assert_eq!(count(&grouped(0, |number| shot(number, 0.0, &scene))), 0);
}

#[test]
fn small_steps_do_not_make_one_group_of_different_images() {
    let groups = grouped(7 * 7 * 7, |number| {
        let [right, down, light] = [number % 7, number / 7 % 7, number / 49].map(|step| step as f64);
        let hill = |x: f64, y: f64| (-(x * x + y * y) / 100.0).exp();
        shot(number, 1.0, |x, y| {
            15.0 * light + 20.0 + 120.0 * hill(x - 12.0 - right, y - 12.0 - down)
        })
    });
    assert!(
        groups.chained.len() > CHAIN_IMAGES_MAX && count(&groups) > 280,
        "{groups:?}"
    );
}
