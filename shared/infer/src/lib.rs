//! From images to answers, without a server, a store or libtorch. A [`Predictor`] runs a package that `imgcalc deploy` wrote:
//!
//! ```no_run
//! use imgcalc_infer::{Device, Input, Predictor};
//!
//! let predictor = Predictor::open("frames-model.onnx", Device::Cpu)?;
//! let inputs = [Input::Path("a.jpg".into()), Input::Path("b.ic".into())];
//! for result in predictor.predict(inputs) {
//!     match result {
//!         Ok(answer) => println!("{:?} from {}", answer.prediction.best(), answer.step),
//!         // The other images still get their answers.
//!         Err(why) => eprintln!("{why}"),
//!     }
//! }
//! # Ok::<(), imgcalc_infer::Error>(())
//! ```
//!
//! The predictor drives these parts in a loop, also for `imgcalc predict`. The host drives them through its queues, and a proof
//! runs each net on all images.
//!
//! ```text
//! Input ─▶ Image ─▶ Prepared ─▶ Net ─▶ Prediction ─▶ Cascade ─┬▶ answer
//!            ▲                                          │     └▶ Audit
//!            └──────────────── next step ───────────────┘
//! ```
//!
//! - [`Image`] decodes an input only as far as a step needs, and [`planes`] lays it out for a net.
//! - [`net`] runs one step, and [`model`] a user's own ONNX file, both in the [`runtime`] and in [`batches`].
//! - [`cascade`] decides which step answers. It is a pure state machine.
//! - [`head`] learns a model's answers from the features of a frozen net.
//! - [`loss`] says what an image loses if its answer changes, both for a proof and for the [`audit`].

pub mod audit;
pub mod batches;
pub mod cascade;
mod devices;
mod error;
pub mod head;
mod image;
pub mod loss;
pub mod model;
pub mod net;
pub mod planes;
pub mod prediction;
mod predictor;
pub mod probe;
pub mod runtime;
mod session;
mod staging;
pub mod steps;

pub use devices::DeviceReport;
pub use error::{Error, InputError, OutputError};
pub use image::{Contents, Image, Input};
pub use prediction::Prediction;
pub use predictor::{Answered, Answers, Caller, Details, Job, Predictor, Route, Work};
pub use runtime::{Device, Runtime};
pub use session::{as_net_time, take_net_time};
