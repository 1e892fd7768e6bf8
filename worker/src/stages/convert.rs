//! Does a portion of a conversion.

use super::Observer;
use imgcalc_data::Base;
use imgcalc_data::convert::{Conversion, Request};
use imgcalc_shared::task::{ConvertTask, Failure, Outcome};

struct Stopping<'a>(&'a dyn Observer);

impl imgcalc_data::Observer for Stopping<'_> {
    fn should_stop(&self) -> bool {
        self.0.should_stop()
    }
}

pub(super) fn run(task: &ConvertTask, observer: &mut dyn Observer) -> Result<Outcome, Failure> {
    let out = Base::open_existing(&task.out)?;
    let observer = &Stopping(observer);
    let done = Request::handed_out(&out, &task.request).and_then(|request| match request {
        Some(request) => Conversion::open(out, request, observer)?.work(task.step, task.portion, observer),
        None => Ok(()),
    });
    done.map(|()| Outcome::Converted).map_err(|error| {
        error
            .downcast()
            .unwrap_or_else(|error| Failure::application(format!("{error:#}")))
    })
}
