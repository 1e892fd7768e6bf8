//! Does a portion of a conversion.

use super::Observer;
use imgcalc_data::Base;
use imgcalc_data::convert::Conversion;
use imgcalc_shared::task::{ConvertTask, Failure, FailureClass};

struct Stopping<'a>(&'a dyn Observer);

/// The conversion of the latest task. Opening one reads its whole listing, so the next portion takes it over.
pub(super) struct Opened(ConvertTask, Box<Conversion>);

impl imgcalc_data::Observer for Stopping<'_> {
    fn should_stop(&self) -> bool {
        self.0.should_stop()
    }
}

impl std::fmt::Debug for Opened {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

pub(super) fn run(
    task: &ConvertTask,
    kept: &mut Option<Opened>,
    observer: &dyn Observer,
) -> Result<(), Failure> {
    let observer = &Stopping(observer);
    let failed = |error: anyhow::Error, class| {
        error
            .downcast()
            .unwrap_or_else(|error| Failure::new(class, format!("{error:#}")))
    };
    let open = || Conversion::handed_out(Base::open_existing(&task.out)?, &task.request, observer);
    let conversion = match kept
        .take()
        .filter(|known| task.run.is_some() && known.0.is_beside(task))
    {
        Some(known) => known.1,
        // The client has opened the same conversion, so this worker sees something else in its places.
        None => open()
            .map_err(|error| failed(error, FailureClass::Storage))?
            .into(),
    };
    conversion
        .work(task.step, task.portion, observer)
        .map_err(|error| failed(error, FailureClass::Application))?;
    *kept = Some(Opened(task.clone(), conversion));
    Ok(())
}
