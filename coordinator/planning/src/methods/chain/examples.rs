//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::chain::Strategy;
use crate::methods::tests::Example;
use crate::migration::{Release, as_of};
use crate::plan::tests::budget::{confirmed, with_short_chain};
use crate::testing::build;

pub(crate) fn examples() -> Vec<Example> {
    let short = with_short_chain(build());
    let mut compared = short.clone();
    compared.compared = vec![Strategy::Scratch];
    compared.scratch.batch_auto = true;
    vec![
        Example::new("confirmed", confirmed(build())),
        Example::new("compared", compared),
        Example::new("version 0.3.0", as_of(Release::V0_3, confirmed(short.clone()))),
        Example::new("release e82cca72", as_of(Release::E82cca72, confirmed(short))),
    ]
}
