//! The standings of a tournament.

use super::output;
use imgcalc_client::units::{self, grouped, percent};
use imgcalc_planning::methods::tournament::findings::{Link, Standing, Standings};

/// The entrants, and the winner's chain.
pub(crate) fn text(standings: &Standings) -> String {
    output::sections([entrants(standings), chain(standings)])
}

/// A row for each link: formats and then files, the largest first. Empty until some have been scored.
fn chain(standings: &Standings) -> String {
    if standings.chain.is_empty() {
        return String::new();
    }
    let mut links = Vec::from_iter(&standings.chain);
    let kind = |link: &Link| link.name.input().codec().map(|codec| codec.with_quality(0));
    links.sort_by(|a, b| kind(a).cmp(&kind(b)).then(b.bytes.total_cmp(&a.bytes)));
    let row = |link: &Link| {
        let choice = match link.rank {
            Some(1) => "the best",
            Some(_) => "the best of its kind",
            None => "",
        };
        vec![
            grouped(link.bytes.round() as u64),
            percent(Some(link.accuracy)),
            format!("{:.2}", 100.0 * link.loss),
            choice.into(),
            link.name.to_string(),
        ]
    };
    format!(
        "The winner on smaller formats and files, each after a short training, on {} validation images. A link may lose {:.2} points.\n{}",
        grouped(standings.choosing_images.into()),
        100.0 * standings.lose,
        output::table(
            ">bytes | >accuracy | >estimated loss | choice | stored as",
            links.into_iter().map(row)
        )
    )
}

/// A row for each entrant, with its validation accuracies. Empty until one has been trained.
fn entrants(standings: &Standings) -> String {
    if standings.entrants.is_empty() {
        return String::new();
    }
    let row = |one: &Standing| {
        let training = match (one.is_pretrained, one.keeps_statistics) {
            (false, _) => "from scratch",
            (true, true) => "gentle",
            (true, false) => "thorough",
        };
        let training = match one.branch {
            Some(branch) => format!(
                "{training} branch: rate × {:.2}, augmentation {:.2}",
                branch.rate_share, branch.augmentation
            ),
            None if one.images_seen > 0 => training.into(),
            None => String::new(),
        };
        let rungs = one
            .rung_accuracies
            .iter()
            .map(|&accuracy| percent(Some(accuracy)));
        vec![
            one.net.title(),
            format!("{}×{}", one.size.height, one.size.width),
            units::time(one.time_us),
            training,
            one.head_accuracy
                .map_or(String::new(), |accuracy| percent(Some(accuracy))),
            Vec::from_iter(rungs).join(", "),
            grouped(one.images_seen),
            grouped(one.seconds.round() as u64),
        ]
    };
    let heads =
        "entrant | >pictures | >time | training | >frozen | after each rung | >images seen | >seconds";
    output::table(heads, standings.entrants.iter().map(row)).to_string()
}
