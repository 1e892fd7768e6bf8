//! The rows of a table of predictions: what is kept of an answer, the cells that it gives, and both as bytes. Also the features of
//! their images.
//!
//! This code runs for every row, so releases optimise it fully. `imgcalc-jobs` decides which rows a table has.
//!
//! ```text
//! answer ─▶ view::KeptAnswer ─▶ row ─▶ row_file ─▶ view ─▶ cells ─▶ parquet, or text_formats
//! ```

pub mod cells;
pub mod corrections;
pub mod features;
pub mod parquet;
pub mod row;
pub mod row_file;
pub mod text_formats;
pub mod view;
