//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::tests::Example;
use crate::spec::testing::{parse, surroundings};

pub(crate) fn examples() -> Vec<Example> {
    let spec = parse("method = { name = 'example', formats = 3 }\nspace.blocks = [8]\nconfirm = {}");
    vec![Example::new(
        "three formats",
        spec.unwrap().resolve(&surroundings(32)).unwrap(),
    )]
}
