//! A confirmation in words.

use super::headline::{best_guess, described, headline};
use super::{SIZE, SPEED, Summary, compared, gain};
use crate::classes::ADVICE;
use crate::units::{self, grouped, percent};
use imgcalc_planning::confirm::GROUPS_MIN;
use imgcalc_planning::confirm::result::{Avif, Bottleneck, Confirmation, Contender, Decision, Winner};
use imgcalc_program::printable;
use imgcalc_shared::task::{Codec, Files, NetRuntime, Storage};

pub(super) fn lead(found: &Confirmation) -> Summary {
    let measure = format!(">{}", found.measure);
    let heads = [
        "stored as",
        &measure,
        ">difference",
        ">at worst",
        "decision",
        ">time",
        ">faster",
        ">images/s",
        ">bytes in a dataset",
        ">as a file",
        ">small file",
    ];
    let mut rows = Vec::from_iter(shown(found).map(|one| row(one, found)));
    let mut guessing = vec!["guessing".into(), percent(Some(found.guessing))];
    guessing.resize(heads.len(), String::new());
    rows.push(guessing);
    Summary {
        confirmed: true,
        gain: gain(found),
        headline: headline(found),
        warnings: warnings(found),
        heads: heads.map(String::from).into(),
        rows,
        notes: notes(found),
        ..Summary::default()
    }
}

pub(super) fn shown(found: &Confirmation) -> impl Iterator<Item = &Contender> {
    let usual = [&found.reference]
        .into_iter()
        .chain(&found.rival)
        .chain([&found.format]);
    let guess = found
        .most_promising()
        .map(|(one, _)| one)
        .filter(|one| usual.clone().all(|other| other.name != one.name));
    usual.chain(guess)
}

pub(super) fn decision_word(decision: Decision) -> &'static str {
    match decision {
        Decision::Holds => "holds",
        Decision::Fails => "fails",
        Decision::Undecided => "undecided",
    }
}

fn row(one: &Contender, found: &Confirmation) -> Vec<String> {
    let speed = one.speed;
    let signed = |share: f64| format!("{:+.2}", 100.0 * share);
    let [difference, worst, decision, faster] = one.comparison.as_ref().map_or_else(
        || ["", "", "reference", ""].map(String::from),
        |own| {
            let decision = decision_word(own.decision);
            let faster = format!(
                "{:.1}× ({:.1}–{:.1})",
                speed.speedup, speed.speedup_low, speed.speedup_high
            );
            [
                signed(own.difference),
                signed(own.difference_low),
                decision.into(),
                faster,
            ]
        },
    );
    let is_source = found.reference.name == Storage::Files(Files::Source)
        || found.reference.name == Storage::Files(Files::SourceScaled);
    let is_reference = one.comparison.is_none();
    // The costs of the source's files do not belong to the accuracy of scaled images.
    let hides_source = is_source && found.scaled;
    let mut cells = vec![
        if is_reference && !is_source && !found.scaled {
            "your files, timed as png".into()
        } else {
            one.name.to_string()
        },
        percent(Some(one.accuracy)),
        difference,
        worst,
        decision,
        units::time(speed.time_us),
        if hides_source { String::new() } else { faster },
        grouped(speed.images_per_second.round() as u64),
        grouped(one.bytes.round() as u64),
        grouped(one.file_bytes.round() as u64),
        one.name
            .format()
            .map_or(String::new(), |_| grouped(one.small_file_bytes.round() as u64)),
    ];
    if hides_source && is_reference {
        cells[5..].fill(String::new());
    }
    cells
}

pub(super) fn warnings(found: &Confirmation) -> Vec<String> {
    let seen = "The build has no unseen images, so this is only an estimate, and probably too good. Build again with \
                [confirm] in the spec, or import the dataset with test images.";
    let guessers = shown(found).filter(|one| !one.beats_guessing);
    let guessers = guessers.map(|one| only_guesses(one, found));
    let unequal = match &found.model {
        None => Some(format!("{ADVICE}, or confirm with `--measure balanced`.")),
        Some(model) => model.protection.is_none().then(|| {
            "The classes are very unequal, and the small ones are unprotected; confirm with `--recall 80%`.".into()
        }),
    };
    (!found.unseen)
        .then(|| seen.into())
        .into_iter()
        .chain(guessers)
        .chain(unequal.filter(|_| found.unequal_classes))
        .chain(about_images(
            found.groups.filter(|_| found.comparison.difference_low <= -1.0),
            found.looks,
        ))
        .collect()
}

pub(super) fn only_guesses(one: &Contender, found: &Confirmation) -> String {
    format!(
        "The net on {} is no better than guessing, which scores {}.",
        one.name,
        percent(Some(found.guessing))
    )
}

/// How the format compares with ordinary files.
fn against_files(found: &Confirmation) -> String {
    let Some(rival) = &found.rival else {
        return "No other files were compared; some may do as well.".into();
    };
    let which = if found.joint.is_some() {
        "the same net on shrunk files"
    } else if rival.is_usable() {
        "the best ordinary files that hold"
    } else {
        "the safest ordinary files found"
    };
    let own = found.format.speed;
    let theirs = rival.speed;
    let speed = if own.differs_from(&theirs) {
        compared(own.time_us, theirs.time_us, SPEED)
    } else {
        "as fast, as far as the times can tell".into()
    };
    let bytes = found.equal_accuracy.map_or(String::new(), |equal| format!(" At an equal validation accuracy of {}, formats are about {} than files: {} against {} bytes, by interpolation.", percent(Some(equal.accuracy)), compared(equal.format_bytes, equal.rival_bytes, SIZE), grouped(equal.format_bytes.round() as u64), grouped(equal.rival_bytes.round() as u64)));
    let avif = about_avif(found, rival);
    format!(
        "{} is {}: {which}. Against them, the format is {speed}.{bytes}{avif}",
        rival.name,
        described(rival)
    )
}

/// A sentence with a space before it, or nothing.
pub(super) fn about_avif(found: &Confirmation, rival: &Contender) -> &'static str {
    match found.avif {
        Avif::Compared if rival.name.input().codec().is_some_and(Codec::is_avif) => {
            " AVIF was written by libaom with speed 6 and tune=ssim."
        }
        Avif::Compared => "",
        Avif::NotCompared if found.order.is_empty() => " AVIF was not compared.",
        Avif::NotCompared => {
            " AVIF was not compared: it is turned off in the spec, or libavif is missing, which `pip install pillow` brings."
        }
        Avif::TooSlow => match found.joint.as_ref().and_then(|joint| joint.tournament.as_ref()) {
            None => " AVIF was not compared, nor was WebP, because JPEG decodes faster.",
            Some(standings)
                if standings
                    .chain
                    .iter()
                    .any(|link| link.name.input().codec().is_some_and(Codec::is_avif)) =>
            {
                ""
            }
            Some(_) => {
                " AVIF was not compared, because it misses the limit or the budget did not pay for it."
            }
        },
    }
}

fn notes(found: &Confirmation) -> Vec<String> {
    let format = &found.format;
    let winner = found
        .rival
        .as_ref()
        .filter(|_| found.winner == Winner::Rival)
        .unwrap_or(format);
    let worst = worst_class(winner);
    let open = found
        .tempting()
        .filter(|(one, _)| shown(found).all(|other| other.name != one.name));
    let open = open.map(|(one, own)| format!("{} ({:+.2} at worst)", one.name, 100.0 * own.difference_low));
    let open = Vec::from_iter(open).join(", ");
    let open = (!open.is_empty())
        .then(|| format!("Cheaper, but undecided: {open}. None can hold unless all safer ones do."));
    let covered = match found.seeds {
        _ if found.joint.is_some() => "The bounds cover these nets, not the luck of another training".into(),
        1 => "With one seed, the bounds cover these nets, not the luck of another training; `--seeds 3` includes that".into(),
        seeds => format!("The bounds include the spread between {seeds} seeds"),
    };
    let training = format!("{} {covered}.", training(found));
    let guess = best_guess(found)
        .filter(|_| found.winner != Winner::Reference)
        .map(|(name, rest)| format!("A cheaper best guess is {name}. {rest}"));
    let size = found.source_size.filter(|source| !found.scaled && *source != found.size).map(|source| format!("Your images have about {}×{} pixels, and the reference's net runs at {}×{}. If yours runs at another size, use that.", source.height, source.width, found.size.height, found.size.width));
    let stage = |one: &Contender| match one.speed.limited_by {
        Bottleneck::Link => "the link",
        Bottleneck::Cores => "the cores",
        Bottleneck::Device => "the device",
    };
    let limits = if shown(found).all(|one| stage(one) == stage(format)) {
        stage(format).into()
    } else {
        Vec::from_iter(shown(found).map(|one| format!("{} for {}", stage(one), one.name))).join(", ")
    };
    let runtime = found.runtime.map(|runtime| {
        let how = match runtime {
            NetRuntime::OnnxRuntime if let Some(serving) = found.serving => {
                &format!("as packages in ONNX Runtime, on {serving}")
            }
            NetRuntime::OnnxRuntime => "as packages in ONNX Runtime, with one thread as the device",
            NetRuntime::Libtorch => {
                "in libtorch, so a package may gain more or less; `imgcalc deploy` times that"
            }
        };
        format!("Every batch was read in one request, and the nets ran {how}.")
    });
    let times = format!(
        "Times are per image in batches of {} on {}, measured in alternation. Images/s is for one device with {} cores and \
         a link of {} Gbit/s; the limit is {}.",
        found.batch,
        printable(&found.hardware),
        found.serving.map_or(1, |serving| serving.cores) * found.cores,
        found.link_gbit,
        limits
    );
    [against_files(found)]
        .into_iter()
        .chain(guess)
        .chain(open)
        .chain(size)
        .chain([worst, training, times])
        .chain(runtime)
        .collect()
}

pub(super) fn worst_class(winner: &Contender) -> String {
    let worst = winner
        .comparison
        .as_ref()
        .and_then(|own| own.worst_class.as_ref());
    worst.map_or(format!("On {}, no class loses anything.", winner.name), |class| {
        let [own, theirs] = [class.accuracy, class.reference_accuracy].map(Some).map(percent);
        format!(
            "On {}, the class “{}” loses most: {own} instead of {theirs}.",
            winner.name,
            printable(&class.name)
        )
    })
}

fn training(found: &Confirmation) -> String {
    if let Some(joint) = found.joint.as_ref().filter(|joint| joint.tournament.is_some()) {
        let adapted = if found.rival.is_some() {
            ", and was then briefly adapted to the format and to the files"
        } else {
            ", and no JPEG files have reached the final test"
        };
        return format!(
            "The winner has seen {} images in all its trainings{adapted}; the reference has seen {}.",
            grouped(joint.images_seen),
            grouped(joint.reference_images_seen)
        );
    }
    if let Some(joint) = &found.joint {
        return format!(
            "The finalists were trained equally, on {} images in all epochs together; the reference on {}.",
            grouped(joint.images_seen),
            grouped(joint.reference_images_seen)
        );
    }
    let epochs = |count: u32, images: u32| {
        format!(
            "{count} {} on {} images",
            if count == 1 { "epoch" } else { "epochs" },
            grouped(images.into())
        )
    };
    let own = epochs(found.epochs, found.tuning_images);
    if found.has_two_recipes() {
        return format!("Every net had the same seeds and {own}.");
    }
    let Some(first) = found.shared_epochs.map(|count| epochs(count, found.train_images)) else {
        return format!("Every net had the same initial weights, seeds and {own}.");
    };
    let input = if found.order.is_empty() {
        "in a mix of formats, files and pixels"
    } else {
        "as pixels or, for smaller pictures, in a mix of those"
    };
    format!(
        "Every net had the same initial weights and seeds: first {first}, {input}; then {own} of its own kind."
    )
}

/// `groups` is given only if they are too few.
pub(super) fn about_images(groups: Option<usize>, looks: usize) -> Vec<String> {
    let looks = (looks > 1).then(|| format!("These images have been used in {} tests with different settings. The 95 % is for one test: if you pick among their \
             results, the chance that a limit is wrongly called proved is up to {} %.", looks, (5 * looks).min(100)));
    let groups = groups.map(|groups| format!("The images come from only {groups} groups. A bound needs at least {GROUPS_MIN}, and none that outweighs the rest."));
    groups.into_iter().chain(looks).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::testing;

    #[test]
    fn a_scaled_reference_is_named_in_the_first_sentence_and_the_source_gets_no_costs() {
        let mut build = testing::build();
        let mut stored = testing::confirmation(&build);
        stored.terms = None;
        build.confirm = Some(stored);
        build.baselines = vec![Files::Source];
        let mut found = testing::run(&build, |_| 0, |_| false)
            .0
            .findings
            .confirmation
            .unwrap();
        found.winner = Winner::Format;
        for is_scaled in [true, false] {
            assert_eq!(gain(&found).is_empty(), is_scaled);
            let Summary { headline, rows, .. } = lead(&found);
            let first = headline.split(". ").next().unwrap();
            assert_eq!(
                first.ends_with("was scaled to 32×32 pixels, and this loss was not measured"),
                is_scaled,
                "{headline}"
            );
            assert_eq!(
                [rows[0][5..].concat().is_empty(), rows[1][6].is_empty()],
                [is_scaled; 2],
                "{rows:?}"
            );
            found.scaled = false;
        }
    }
}
