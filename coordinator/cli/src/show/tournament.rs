//! The standings of a tournament.

use super::{lead, output};
use imgcalc_client::table::tournament::{self, ABOUT_ENTRANTS};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::confirm::standings::Standings;

/// The entrants, and the winner's chain.
pub(crate) fn text(standings: &Standings) -> String {
    let entrants = (!standings.entrants.is_empty())
        .then(|| output::render(&tournament::entrants(standings)).to_string());
    let chain = (!standings.chain.is_empty()).then(|| {
        format!(
            "{}\n{}",
            lead::wrapped(&tournament::about_chain(standings)),
            output::render(&tournament::chain(standings))
        )
    });
    output::sections(entrants.into_iter().chain(chain))
}

/// The nets that can be deployed, and how. Empty if the winner is the only one.
pub(crate) fn other_nets(standings: &Standings, id: &BuildId) -> String {
    let table = tournament::deployable(standings);
    if table.rows.len() < 2 {
        return String::new();
    }
    let about = format!("{ABOUT_ENTRANTS} `imgcalc deploy {id} --net N` tests and packages any of them.");
    format!("{}\n{}", output::render(&table).trim_fmt(), lead::wrapped(&about))
}
