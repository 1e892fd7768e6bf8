//! A confirmation in words.

use super::{Lead, SIZE, SPEED, compared, points};
use crate::classes::ADVICE;
use crate::units::{self, grouped, percent};
use imgcalc_planning::confirm::result::{Bottleneck, Comparison, Confirmation, Contender, Decision, Winner};
use imgcalc_program::printable;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{Codec, Files, Storage};

pub(super) fn lead(found: &Confirmation) -> Lead {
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
    let mut rows = Vec::from_iter(shown(found).map(row));
    let mut guessing = vec!["guessing".into(), percent(Some(found.guessing))];
    guessing.resize(heads.len(), String::new());
    rows.push(guessing);
    Lead {
        confirmed: true,
        headline: headline(found),
        warnings: warnings(found),
        heads: heads.map(String::from).into(),
        rows,
        notes: notes(found),
    }
}

fn shown(found: &Confirmation) -> impl Iterator<Item = &Contender> {
    [&found.reference]
        .into_iter()
        .chain(&found.rival)
        .chain([&found.format])
}

fn headline(found: &Confirmation) -> String {
    let (format, own) = (found.format.name, &found.comparison);
    let reference = described(found.reference.name, found.size);
    let images = if found.unseen {
        "unseen images"
    } else {
        "images that were also used to choose"
    };
    let basis = format!(
        "(95 %, {} {images}, equal training)",
        grouped(found.images.into())
    );
    let loss = |comparison: &Comparison| loss(comparison, &reference, found.lose);
    match (found.winner, own.decision, &found.rival) {
        (Winner::Format, ..) => format!("Use {format}. It {} {basis}.", loss(own)),
        (Winner::Rival, decision, Some(rival)) => {
            let theirs = rival.comparison.as_ref().map_or(String::new(), loss);
            let verdict = match decision {
                Decision::Holds if found.format.beats_guessing => "holds too, but costs no less".into(),
                Decision::Holds => "is no better than guessing".into(),
                Decision::Fails => "loses too much".into(),
                Decision::Undecided => format!("is undecided; {}", needed(own, found)),
            };
            let files = described(rival.name, found.size);
            format!(
                "Use ordinary files: {files}. That {theirs} {basis}. The best format, {format}, {verdict}."
            )
        }
        (_, Decision::Holds, _) => {
            let why = if found.format.beats_guessing {
                "costs no less"
            } else {
                "is no better than guessing"
            };
            format!(
                "Keep {reference}. The best format, {format}, {} {basis}, but it {why}.",
                loss(own)
            )
        }
        (_, Decision::Fails, _) => format!(
            "Keep {reference}. Even the safest format, {format}, {} {basis}.",
            loss(own)
        ),
        (_, Decision::Undecided, _) => format!(
            "Undecided: the best candidate is {format}. It {} {basis}; {}.",
            loss(own),
            needed(own, found)
        ),
    }
}

/// The difference and its bound, to follow a subject.
fn loss(comparison: &Comparison, reference: &str, lose: f64) -> String {
    let (low, allowed) = (comparison.difference_low, points(lose));
    let (verb, again) = if comparison.difference > 0.0 {
        ("gains", "loses ")
    } else {
        ("loses", "")
    };
    let bound = match comparison.decision {
        Decision::Holds if low > 0.0 => format!("and at least {}", points(low)),
        Decision::Holds => format!("and {again}at most {}", points(low)),
        Decision::Fails => format!(
            "and at least {} where {allowed} is allowed",
            points(comparison.difference_high)
        ),
        Decision::Undecided => format!("but may lose up to {} where {allowed} is allowed", points(low)),
    };
    format!(
        "{verb} {} points against {reference}, {bound}",
        points(comparison.difference)
    )
}

fn needed(comparison: &Comparison, found: &Confirmation) -> String {
    match (comparison.images_needed, found.seeds) {
        (Some(images), _) => format!("about {} images would decide it", grouped(images)),
        (None, 1) => "its loss is too close to the limit for any number of images to decide it".into(),
        (None, _) => "more images alone would not decide it, but more seeds may".into(),
    }
}

/// Ordinary files with the settings that make them.
fn described(storage: Storage, size: Size) -> String {
    let encoding = match storage {
        Storage::Format(format) => return format.to_string(),
        Storage::Files(Files::Source | Files::SourceScaled) => return "your JPEG files".into(),
        Storage::Files(Files::Encoded(encoding)) => encoding,
    };
    let files = match encoding.codec {
        Codec::Jpeg(quality) => format!("JPEG of quality {quality}"),
        Codec::Webp(quality) => format!("WebP of quality {quality}"),
        _ => return encoding.to_string(),
    };
    let Size { height, width } = encoding.scaled(size).unwrap_or(size);
    format!("{files} at {height}×{width} pixels")
}

fn row(one: &Contender) -> Vec<String> {
    let speed = one.speed;
    let signed = |share: f64| format!("{:+.2}", 100.0 * share);
    let [difference, worst, decision, faster] = one.comparison.as_ref().map_or_else(
        || ["", "", "reference", ""].map(String::from),
        |own| {
            let decision = match own.decision {
                Decision::Holds => "holds",
                Decision::Fails => "fails",
                Decision::Undecided => "undecided",
            };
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
    vec![
        one.name.to_string(),
        percent(Some(one.accuracy)),
        difference,
        worst,
        decision,
        units::time(speed.time_us),
        faster,
        grouped(speed.images_per_second.round() as u64),
        grouped(one.bytes.round() as u64),
        grouped(one.file_bytes.round() as u64),
        one.name
            .format()
            .map_or(String::new(), |_| grouped(one.small_file_bytes.round() as u64)),
    ]
}

fn warnings(found: &Confirmation) -> Vec<String> {
    let seen = "The build has no unseen images, so this is only an estimate, and probably too good. Build again with \
                [confirm] in the spec, or import the dataset with test images.";
    let guessing = percent(Some(found.guessing));
    let guessers = shown(found).filter(|one| !one.beats_guessing);
    let guessers = guessers.map(|one| {
        format!(
            "The net on {} is no better than guessing, which scores {guessing}.",
            one.name
        )
    });
    let unequal = found
        .unequal_classes
        .then(|| format!("{ADVICE}, or confirm with `--measure balanced`."));
    (!found.unseen)
        .then(|| seen.into())
        .into_iter()
        .chain(guessers)
        .chain(unequal)
        .collect()
}

fn notes(found: &Confirmation) -> Vec<String> {
    let format = &found.format;
    let rival = found.rival.as_ref().map(|rival| {
        let which = if rival.is_usable() {
            "the best ordinary files that hold"
        } else {
            "the safest ordinary files found"
        };
        format!(
            "{} is {}: {which}. Against them, the format is {}, {} in a dataset, {} as a file, and {} as a small file that shares a codebook with its reader.",
            rival.name,
            described(rival.name, found.size),
            compared(rival.speed.speedup, format.speed.speedup, SPEED),
            compared(format.bytes, rival.bytes, SIZE),
            compared(format.file_bytes, rival.file_bytes, SIZE),
 compared(format.small_file_bytes, rival.file_bytes, SIZE)
        )
    });
    let winner = found
        .rival
        .as_ref()
        .filter(|_| found.winner == Winner::Rival)
        .unwrap_or(format);
    let worst = winner
        .comparison
        .as_ref()
        .and_then(|own| own.worst_class.as_ref());
    let worst = worst.map_or(format!("On {}, no class loses anything.", winner.name), |class| {
        let [own, theirs] = [class.accuracy, class.reference_accuracy].map(Some).map(percent);
        format!(
            "On {}, the class “{}” loses most: {own} instead of {theirs}.",
            winner.name,
            printable(&class.name)
        )
    });
    let used = if found.winner == Winner::Reference {
        &found.reference
    } else {
        winner
    };
    let is_tempting = |one: &&Contender| {
        one.is_cheaper_than(used, found.goal) && shown(found).all(|other| other.name != one.name)
    };
    let open = found.finalists.iter().filter(is_tempting).filter_map(|one| {
        let own = one
            .comparison
            .as_ref()
            .filter(|own| own.decision == Decision::Undecided)?;
        Some(format!(
            "{} ({:+.2} at worst)",
            one.name,
            100.0 * own.difference_low
        ))
    });
    let open = Vec::from_iter(open).join(", ");
    let open = (!open.is_empty())
        .then(|| format!("Cheaper, but undecided: {open}. None can hold unless all safer ones do."));
    let covered = match found.seeds {
        1 => "With one seed, the bounds cover these nets, not the luck of another training; `--seeds 3` includes that".into(),
        seeds => format!("The bounds include the spread between {seeds} seeds"),
    };
    let start = found.shared_epochs.map_or(String::new(), |epochs| {
        format!(
            " The weights came from {epochs} epochs on a mix of formats, files and the images themselves."
        )
    });
    let training = format!(
        "Every net had the same initial weights, {} images, {} {} and seeds.{start} {covered}.",
        grouped(found.train_images.into()),
        found.epochs,
        if found.epochs == 1 { "epoch" } else { "epochs" }
    );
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
    let times = format!(
        "Times are per image in batches of {} on {}, measured in alternation. Images/s is for one device with {} cores and \
         a link of {} Gbit/s; the limit is {}.",
        found.batch,
        printable(&found.hardware),
        found.cores,
        found.link_gbit,
        limits
    );
    [rival.unwrap_or("No other JPEG or WebP files were compared; some may do as well.".into())]
        .into_iter()
        .chain(open)
        .chain([worst, training, times])
        .collect()
}
