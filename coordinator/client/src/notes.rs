//! Notes in a base that tell its other users what the builds of a ledger need.

use crate::target::Target;
use imgcalc_coordinator::view::build_needs;
use imgcalc_data::Base;
use imgcalc_data::space::{BuildNeeds, Needs, Note};
use imgcalc_planning::build::Build;
use imgcalc_program::note;
use tokio::task::block_in_place;

/// Leaves a note about a build in its base, so that other users of the base keep the objects that the build needs.
pub fn leave_note(build: &Build, needs: &Needs, target: &Target) {
    leave_notes(&[build_needs(&build.id(), build)], needs, &target.place());
}

/// Like [`leave_note`], for several builds of the ledger at `place`.
pub fn leave_notes(builds: &[BuildNeeds], needs: &Needs, place: &str) {
    for build in builds {
        let note = Note {
            ledger: *needs.tokens.start(),
            place: place.into(),
            needs: build.clone(),
        };
        let left = block_in_place(|| imgcalc_data::space::note(&Base::open_existing(&build.base)?, &note));
        if let Err(failure) = left {
            note!(
                "warning: {}; `imgcalc rm` and `imgcalc gc` with other data directories will not know that the build uses \
                 its dataset",
                failure.message
            );
        }
    }
}
