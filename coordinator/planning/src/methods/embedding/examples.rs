//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::tests::{Example, as_of};
use crate::plan::testing::embedding;
use crate::plan::tests::budget::{confirmed, with_short_chain};
use imgcalc_shared::release::Release;

pub(crate) fn examples() -> Vec<Example> {
    let mut with_chain = with_short_chain(embedding(true));
    with_chain.embedding.as_mut().unwrap().with_chain = true;
    vec![
        Example::new("verified", confirmed(embedding(true))),
        Example::new("unverified", confirmed(embedding(false))),
        Example::new("with the chain", with_chain),
        Example::new("version 0.4.0", as_of(Release::V0_4, confirmed(embedding(false)))),
    ]
}
