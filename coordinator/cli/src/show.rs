//! What several commands print: tables, progress and answers.

pub(crate) mod answer;
pub(crate) mod budgets;
pub(crate) mod embedding;
pub(crate) mod faster;
pub(crate) mod image_progress;
pub(crate) mod job;
pub(crate) mod lead;
pub(crate) mod net_errors;
pub(crate) mod net_search;
pub(crate) mod output;
pub(crate) mod progress;
pub(crate) mod report;
pub(crate) mod sensitivity;
pub(crate) mod sizes;
pub(crate) mod tournament;
pub(crate) mod trials;
pub(crate) mod watch;
