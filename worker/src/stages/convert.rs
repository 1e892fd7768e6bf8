//! Does a portion of a conversion.

use super::Observer;
use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_data::convert::{Conversion, Request};
use imgcalc_shared::task::{ConvertTask, Failure, FailureClass, Outcome};

struct Stopping<'a>(&'a dyn Observer);

impl imgcalc_data::Observer for Stopping<'_> {
    fn should_stop(&self) -> bool {
        self.0.should_stop()
    }
}

pub(super) fn run(base: &Base, task: &ConvertTask, observer: &mut dyn Observer) -> Result<Outcome, Failure> {
    let observer = &Stopping(observer);
    let failed = |error: anyhow::Error, class| {
        let failure = error
            .downcast()
            .unwrap_or_else(|error| Failure::new(class, format!("{error:#}")));
        // The conversion is not to blame, and waits for the store as the build's other tasks do.
        if base.shares_outage(&failure) {
            Failure::machine(failure.message)
        } else {
            failure
        }
    };
    // The client has opened the same conversion, so this worker sees something else in its places.
    let conversion = open(task, observer).map_err(|error| failed(error, FailureClass::Storage))?;
    let done = conversion.work(task.step, task.portion, observer);
    done.map(|()| Outcome::Converted)
        .map_err(|error| failed(error, FailureClass::Application))
}

fn open(task: &ConvertTask, observer: &Stopping) -> anyhow::Result<Conversion> {
    let out = Base::open_existing(&task.out)?;
    let request = Request::handed_out(&out, &task.request)?.with_context(|| {
        format!("the request is not in {}: either that is another place on this machine, or the conversion has ended", out.url())
    })?;
    Conversion::open(out, request, observer)
}
