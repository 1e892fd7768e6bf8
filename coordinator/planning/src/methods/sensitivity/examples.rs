//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::tests::Example;
use crate::plan::testing::sensitivity;
use crate::sensitivity::Design;

pub(crate) fn examples() -> Vec<Example> {
    vec![Example::new("default", sensitivity(Design::default(), 24))]
}
