//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::tests::Example;
use crate::migration::{Release, as_of};
use crate::plan::tests::model::resolved;

pub(crate) fn examples() -> Vec<Example> {
    let build = resolved("", 200, &["x"]).unwrap();
    vec![
        Example::new("classifier", build.clone()),
        Example::new("version 0.4.0", as_of(Release::V0_4, build)),
    ]
}
