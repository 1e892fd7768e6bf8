//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::embedding::EmbeddingSearch;
use crate::methods::tests::Example;
use crate::migration::{Release, as_of};
use crate::plan::tests::budget::{confirmed, with_short_chain};
use crate::testing::embedding;

pub(crate) fn examples() -> Vec<Example> {
    let mut with_chain = with_short_chain(embedding(true));
    with_chain
        .settings
        .get_mut::<EmbeddingSearch>()
        .unwrap()
        .with_chain = true;
    vec![
        Example::new("verified", confirmed(embedding(true))),
        Example::new("unverified", confirmed(embedding(false))),
        Example::new("with the chain", with_chain),
        Example::new("version 0.4.0", as_of(Release::V0_4, confirmed(embedding(false)))),
    ]
}
