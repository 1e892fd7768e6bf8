//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::tests::Example;
use crate::research::sensitivity::Design;
use crate::testing::sensitivity;

pub(crate) fn examples() -> Vec<Example> {
    vec![Example::new("default", sensitivity(Design::default(), 24))]
}
