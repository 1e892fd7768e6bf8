//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::sensitivity::Design;
use crate::methods::tests::Example;
use crate::plan::testing::sensitivity;

pub(crate) fn examples() -> Vec<Example> {
    vec![Example::new("default", sensitivity(Design::default(), 24))]
}
