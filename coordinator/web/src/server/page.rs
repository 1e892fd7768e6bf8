//! The page's files. They are plain text and served as they are, so nothing has to be built before the program.

use super::reply::Problem;
use crate::report::page_css;
use axum::http::{HeaderName, StatusCode, Uri, header};
use std::borrow::Cow;

macro_rules! files {
    ($($name:literal)*) => {
        [$(($name, include_bytes!(concat!("../../page/", $name)))),*]
    };
}

const FILES: [(&str, &[u8]); 19] = files! {
    "index.html" "style.css" "icon.svg" "main.js" "api.js" "parts.js" "builds.js" "explore.js" "limit.js" "parallel.js"
    "plot.js" "progress.js" "search.js" "tasks.js" "vendor.js" "marks.js" "lead.js" "job.js" "winner.js"
};

/// The names of all files.
#[cfg(test)]
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    FILES.iter().map(|(name, _)| *name).chain(["colours.css"])
}

/// One of the page's files, with its content type.
type Found = ([(HeaderName, &'static str); 1], Cow<'static, [u8]>);

pub(super) async fn file(address: Uri) -> Result<Found, Problem> {
    let name = address.path().trim_start_matches('/');
    let name = if name.is_empty() { "index.html" } else { name };
    let bytes = match name {
        // The page uses the same colours and charts as the report.
        "colours.css" => Cow::Owned(page_css().into_bytes()),
        _ => match FILES.iter().find(|(known, _)| *known == name) {
            Some((_, bytes)) => Cow::Borrowed(*bytes),
            None => return Err(Problem::new(StatusCode::NOT_FOUND, format!("there is no {name}"))),
        },
    };
    let kind = match name.rsplit_once('.') {
        Some((_, "html")) => "text/html; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Ok(([(header::CONTENT_TYPE, kind)], bytes))
}
