//! Shows builds in a browser: the page with its server, and the report, which is one file that works offline.

mod report;
mod server;

pub use report::{REPORT_START, report, table_report};
pub use server::serve;
