//! The entrants of a tournament, and the winner's chain.

use super::Table;
use crate::units::{self, grouped, percent};
use imgcalc_planning::confirm::standings::{Link, Standing, Standings};

/// A row for each entrant, with its validation accuracies. Those that `imgcalc deploy --net` takes have a number.
pub fn entrants(standings: &Standings) -> Table {
    let row = |(number, one): (usize, &Standing)| {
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
            None => "only a head".into(),
        };
        let rungs = one
            .rung_accuracies
            .iter()
            .map(|&accuracy| percent(Some(accuracy)));
        [
            one.deployable.map_or(String::new(), |_| number.to_string()),
            one.net.title(),
            format!("{}×{}", one.size.height, one.size.width),
            units::time(one.time_us),
            percent(one.deployable.map(|own| own.accuracy)),
            training,
            one.head_accuracy
                .map_or(String::new(), |accuracy| percent(Some(accuracy))),
            Vec::from_iter(rungs).join(", "),
            grouped(one.images_seen),
            grouped(one.seconds.round() as u64),
        ]
    };
    let heads = [
        ">net",
        "entrant",
        ">pictures",
        ">time",
        ">accuracy",
        "training",
        ">frozen",
        "after each rung",
        ">images seen",
        ">seconds",
    ];
    Table::new(heads, (1..).zip(&standings.entrants).map(row))
}

/// The same for a user who only wants to choose among the nets.
pub fn deployable(standings: &Standings) -> Table {
    let mut table = entrants(standings).without(&["frozen", "after each rung", "seconds"]);
    table.rows.retain(|row| !row[0].is_empty());
    table
}

/// What a reader of that table must know.
pub const ABOUT_ENTRANTS: &str = "These accuracies are on the validation images. Net 1 is the winner, and its figure may be from before its last \
                                  training, or from the net that led before it. The others were trained less, and their times are \
                                  estimates. A gentle training changes a pretrained net less than a thorough one.";

/// A row for each link: formats and then files, the largest first.
pub fn chain(standings: &Standings) -> Table {
    let mut links = Vec::from_iter(&standings.chain);
    let kind = |link: &Link| link.name.input().codec().map(|codec| codec.with_quality(0));
    links.sort_by(|a, b| kind(a).cmp(&kind(b)).then(b.bytes.total_cmp(&a.bytes)));
    let row = |link: &Link| {
        let choice = match link.rank {
            Some(1) => "the best",
            Some(_) => "the best of its kind",
            None => "",
        };
        [
            grouped(link.bytes.round() as u64),
            percent(Some(link.accuracy)),
            format!("{:.2}", 100.0 * link.loss),
            choice.into(),
            link.name.to_string(),
        ]
    };
    let heads = [">bytes", ">accuracy", ">estimated loss", "choice", "stored as"];
    Table::new(heads, links.into_iter().map(row))
}

pub fn about_chain(standings: &Standings) -> String {
    format!(
        "The winner on smaller formats and files, each after a short training, on {} validation images. Each may lose {:.2} points.",
        grouped(standings.choosing_images.into()),
        100.0 * standings.lose
    )
}
