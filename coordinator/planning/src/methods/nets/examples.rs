//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::tests::{Example, as_of};
use crate::plan::testing::over_nets;
use crate::plan::tests::budget::{confirmed, with_short_chain};
use crate::search::NetAlgorithm;
use imgcalc_shared::release::Release;

pub(crate) fn examples() -> Vec<Example> {
    let build = |algorithm| with_short_chain(over_nets(algorithm));
    let random = build(NetAlgorithm::Random {});
    vec![
        Example::new("random", confirmed(random.clone())),
        Example::new("supernet", build(NetAlgorithm::Supernet { epochs: Some(2) })),
        Example::new("release af1066c7", as_of(Release::Af1066c7, random)),
    ]
}
