//! What the command line and the page both ask of coordinators, or of a data directory on which none is running.
//!
//! - Where the ledger is: [`target`], [`source`], [`listed`], [`data_dir`], [`offline`], [`copy`], [`old_ledger`].
//! - Starting and changing builds: [`spec_file`], [`dry_run`], [`submit`], [`recorded`], [`first_weights`], [`notes`],
//!   [`control`], [`refinement`], [`confirm`], [`classes`], [`known_build`], [`label_table`].
//! - Reading them: [`status`], [`progress`], [`missing_worker`], [`logs`], [`candidate`], [`limits`], [`min_accuracy`],
//!   [`lead`], [`names`], [`net_errors`], [`table`], [`units`].
//! - A trained net for PyTorch: [`torch_module`].
//! - Predictions and conversions: [`job_spec`], [`job`], [`job_status`].
//!
//! Nothing here writes to stdout.

pub mod candidate;
pub mod classes;
pub mod confirm;
pub mod control;
pub mod copy;
pub mod data_dir;
pub mod dry_run;
pub mod earlier_students;
pub mod first_weights;
pub mod job;
pub mod job_spec;
pub mod job_status;
pub mod known_build;
pub mod label_table;
pub mod lead;
pub mod limits;
pub mod listed;
pub mod logs;
pub mod min_accuracy;
pub mod missing_worker;
pub mod model_answers;
pub mod names;
pub mod net_errors;
pub mod notes;
pub mod offline;
pub mod old_ledger;
pub mod progress;
pub mod recorded;
pub mod refinement;
pub mod source;
pub mod spec_file;
pub mod status;
pub mod submit;
pub mod table;
pub mod target;
pub mod torch_module;
pub mod units;
