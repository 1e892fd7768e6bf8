//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::tests::{Example, as_of};
use crate::plan::testing::{over_nets, searching};
use crate::plan::tests::budget::{confirmed, with_short_chain};
use crate::search::{Algorithm, NetAlgorithm};
use imgcalc_shared::release::Release;

pub(crate) fn examples() -> Vec<Example> {
    let halving = with_short_chain(searching(Algorithm::Asha { eta: 3 }, None));
    let mut after_nets = halving.clone();
    after_nets.search_nets = over_nets(NetAlgorithm::Random {}).search_nets;
    let mut named = halving.clone();
    named.search_hyper.as_mut().unwrap().format = Some(named.space.split(named.size).0[3]);
    vec![
        Example::new("halving", confirmed(halving)),
        Example::new("on a named format", named),
        Example::new("after nets", after_nets.clone()),
        Example::new("release af1066c7", as_of(Release::Af1066c7, after_nets)),
    ]
}
