//! Finds a spec's build among those that began on another hardware class. The class is part of a build's id.

use crate::source::Source;
use crate::spec_file::SpecFile;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_planning::spec::Surroundings;
use imgcalc_shared::profile::{class_has_gpu, class_serves};

/// The class under which the ledger has the build of this spec that workers of the `offered` classes should continue; `None` if they
/// should begin one for `surroundings.hardware`.
///
/// A build that has ended on other hardware is not continued, because the user probably wants the times of these machines. That does
/// not hold if they `come_and_go`.
pub async fn class(
    file: &SpecFile,
    surroundings: &Surroundings,
    offered: &[&str],
    come_and_go: bool,
    source: &mut Source,
) -> anyhow::Result<Option<String>> {
    let id_on = |class: &str| {
        let there = Surroundings {
            hardware: class.into(),
            ..surroundings.clone()
        };
        file.spec.resolve(&there).map(|build| build.id())
    };
    let own = id_on(&surroundings.hardware)?;
    let known = source.overview().await?.builds;
    if known.iter().any(|build| build.id == own) {
        return Ok(Some(surroundings.hardware.clone()));
    }
    for summary in known.iter().rev().filter(|build| build.id.name() == own.name()) {
        let build = source.view(&summary.id).await?.build;
        let is_here = offered.iter().any(|class| class_serves(class, build.class()));
        let may_move = come_and_go || !matches!(summary.phase, BuildPhase::Ended { .. });
        let is_alike = offered
            .iter()
            .any(|class| class_has_gpu(class) == class_has_gpu(build.class()));
        if (is_here || may_move && is_alike && !build.is_pinned)
            && id_on(&build.hardware).is_ok_and(|id| id == summary.id)
        {
            return Ok(Some(build.hardware));
        }
    }
    Ok(None)
}
