//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::design::Design;
use crate::methods::tests::Example;
use crate::migration::{Release, as_of};
use crate::plan::tests::design::confirmed;

pub(crate) fn examples() -> Vec<Example> {
    let mut released = as_of(Release::E82cca72, confirmed());
    let design = released.settings.get_mut::<Design>().unwrap();
    design.has_strong_rivals = false;
    design.has_avif = false;
    vec![
        Example::new("confirmed", confirmed()),
        Example::new("release e82cca72", released),
    ]
}
