//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::model::ModelSetup;
use crate::methods::tests::Example;
use crate::migration::{Release, as_of};
use crate::plan::tests::model::resolved;

pub(crate) fn examples() -> Vec<Example> {
    let spec = "[faster]\nint8 = false\nepochs = 10000\nseconds = 1000\nplain = [[4, 4], [5, 8]]";
    let mut build = resolved(spec, 1000, &["x"]).unwrap();
    build
        .settings
        .get_mut::<ModelSetup>()
        .unwrap()
        .faster
        .as_mut()
        .unwrap()
        .model_seconds = 0.01;
    let mut unmeasured = build.clone();
    crate::migration::unmeasure(&mut unmeasured);
    vec![
        Example::new("small nets", build.clone()),
        Example::new("version 0.4.0", as_of(Release::V0_4, build)),
        Example::new("version 0.3.0", as_of(Release::V0_3, unmeasured)),
    ]
}
