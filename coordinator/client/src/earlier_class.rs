//! Builds that an earlier release began on a GPU. Their ids contain the hardware class that it gave to the machine.

use crate::source::Source;
use crate::spec_file::SpecFile;
use imgcalc_planning::spec::Surroundings;
use imgcalc_shared::profile::earlier_classes;

/// The hardware class under which the ledger has this spec's build, if that is an earlier name of `surroundings.hardware`.
pub async fn of_known_build(
    file: &SpecFile,
    surroundings: &Surroundings,
    source: &mut Source,
) -> anyhow::Result<Option<String>> {
    let Some(classes) = earlier_classes(&surroundings.hardware) else {
        return Ok(None);
    };
    let known = source.overview().await?.builds;
    Ok(classes.into_iter().find(|class| {
        let then = Surroundings {
            hardware: class.clone(),
            ..surroundings.clone()
        };
        let id = file.spec.resolve(&then).map(|build| build.id());
        id.is_ok_and(|id| known.iter().any(|build| build.id == id))
    }))
}
