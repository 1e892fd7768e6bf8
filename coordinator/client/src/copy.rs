//! Keeps a copied data directory from deleting or overwriting what the original needs.
//!
//! A ledger deletes only what was written under its own tokens. So a copy forks before it is first changed: it gets
//! new tokens, and from then on it is another ledger that shares the base.

use crate::data_dir::DataDir;
use crate::notes::leave_notes;
use crate::target::COORDINATORS;
use imgcalc_coordinator::leader::Maintenance;
use imgcalc_coordinator::ledger::{Command, Logged, State};
use imgcalc_coordinator::peer::Peer;
use imgcalc_coordinator::replica::stamp::{self, Origin};
use imgcalc_coordinator::view;
use imgcalc_data::Base;
use imgcalc_data::space::{Needs, noted};
use imgcalc_program::note;
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::block_in_place;

/// Forks the ledger of a standalone peer if its directory is a copy, and stamps the directory. `is_served` says whether
/// clients may know it by an address.
pub async fn make_original(peer: &Peer, data_dir: &DataDir, is_served: bool) -> anyhow::Result<()> {
    let (needs, origin) = (peer.needs().await?, stamp::origin(&data_dir.0)?);
    if is_copy(origin, &needs, data_dir, is_served) {
        peer.maintain(Maintenance::Fork).await?;
        leave_notes(&needs.builds, &peer.needs().await?, &data_dir.place());
        note!(
            "{} was copied, restored or moved, so it will not delete the weights that were trained before; if the original \
             is gone, `imgcalc df` and `imgcalc gc --gone PLACE` free those that are no longer needed",
            data_dir.0.display()
        );
    }
    match stamp::renew(&data_dir.0) {
        // The old stamp still holds, and a full disk is reported when the ledger cannot be written.
        Err(_) if origin == Origin::Original => Ok(()),
        renewed => Ok(renewed?),
    }
}

/// Changes a state that was read from a data directory as [`make_original`] would. Nothing is written.
pub fn anticipate(state: &mut State, data_dir: &DataDir) -> anyhow::Result<()> {
    if is_copy(stamp::origin(&data_dir.0)?, &view::needs(state), data_dir, false) {
        let tokens_after = state.fork_after(0);
        state.replay(&Logged {
            command: Command::Fork { tokens_after },
            decision: None,
        });
    }
    Ok(())
}

/// A directory without a stamp is the original only if the notes that its builds have left name it.
fn is_copy(origin: Origin, needs: &Needs, data_dir: &DataDir, is_served: bool) -> bool {
    let has_tokens = *needs.tokens.end() > 0;
    let is_here = |place: &String| *place == data_dir.place() || is_served && place.starts_with(COORDINATORS);
    match origin {
        Origin::Original => false,
        Origin::Copy => has_tokens,
        Origin::Unknown => {
            let places = block_in_place(|| noted_places(needs));
            has_tokens && (places.is_empty() || !places.iter().all(is_here))
        }
    }
}

fn noted_places(needs: &Needs) -> BTreeSet<String> {
    let mut bases = BTreeMap::new();
    let notes = needs.builds.iter().filter_map(|build| {
        let base = bases
            .entry(&build.base)
            .or_insert_with(|| Base::open_existing(&build.base).ok());
        noted(base.as_ref()?, &build.build, *needs.tokens.start())
    });
    notes.map(|note| note.place).collect()
}
