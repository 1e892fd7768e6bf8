//! Scores an untrained net on a batch of the images it would be trained on.

use super::{Context, Observer, definition, stop_if_asked};
use imgcalc_shared::task::{Failure, Outcome, ProxiesTask};

/// Runs a [`ProxiesTask`].
pub(super) fn run(
    task: &ProxiesTask,
    context: &mut Context,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    let ProxiesTask {
        dataset,
        images,
        input,
        representation,
        net,
        batch,
        seed,
        threads,
    } = task;
    // The task sets the number of threads, because floating-point sums depend on it.
    imgcalc_engine::set_threads((*threads).into());
    // Loaded as for a training, so that a training can reuse the images on the device.
    let (mut feeds, read) = context.feeds(dataset, *images, *input, None)?;
    stop_if_asked(observer)?;
    let net = definition::of(&context.base, net)?;
    let found = imgcalc_engine::research::proxies(&net, &mut feeds, representation, *batch, *seed)
        .map_err(|error| read.failure().unwrap_or_else(|| error.into()))?;
    Ok(Outcome::Proxies(found))
}
