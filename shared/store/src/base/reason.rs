//! Why an operation on a store fails, and whether a retry can help.

use object_store::Error as StoreError;
use object_store::client::HttpError;
use std::error::Error;
use std::io;

/// Errors quote at most this many characters of a store's message.
const MESSAGE_CHARS_MAX: usize = 200;

/// A failure with its explanation. [`super::contact`] attaches one to every request that fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(super) struct Reason {
    pub kind: Kind,
    /// What happened.
    pub text: String,
    /// What to check or change. May be empty.
    pub advice: String,
    /// Whether the store gave no reason, as in any response to a HEAD request.
    pub unexplained: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    NoObject,
    NoPlace,
    /// The object is in a storage class from which it must be restored.
    Archived,
    /// The store does not recognise the caller or denies access.
    Refused,
    /// A retry may help: the network failed, the store is overloaded or restarting, or another writer
    /// interfered.
    Transient,
    /// Transient if the store has responded before; otherwise, the host name is probably misspelt.
    UnknownHost,
    /// Anything else. A retry would not help.
    Permanent,
}

impl Reason {
    pub(super) fn new(kind: Kind, text: impl Into<String>, advice: impl Into<String>) -> Reason {
        Reason {
            kind,
            text: text.into(),
            advice: advice.into(),
            unexplained: false,
        }
    }

    pub(super) fn of(error: &StoreError) -> Reason {
        if let Some(reason) = cause::<Reason>(error) {
            return reason.clone();
        }
        let kind = match error {
            StoreError::NotFound { .. } => Kind::NoObject,
            // The object was replaced while its pieces were being read, or another writer was writing it.
            StoreError::Precondition { .. } | StoreError::AlreadyExists { .. } => Kind::Transient,
            // The response was cut off partway through.
            _ if cause::<HttpError>(error).is_some() => Kind::Transient,
            _ => Kind::Permanent,
        };
        Reason::new(kind, short(&innermost(error)), "")
    }

    pub(super) fn is_transient(&self) -> bool {
        matches!(self.kind, Kind::Transient | Kind::UnknownHost)
    }
}

/// The error itself and its causes, the innermost last.
pub(super) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| {
        // An I/O error hides the error that it wraps, and reports only that error's causes.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        wrapped
            .map(|error| error as &(dyn Error + 'static))
            .or_else(|| error.source())
    })
}

/// The outermost cause of this type.
pub(super) fn cause<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

/// The innermost cause. The outer ones repeat the key and the name of the store.
pub(super) fn innermost(error: &(dyn Error + 'static)) -> String {
    causes(error).last().map(ToString::to_string).unwrap_or_default()
}

/// The text of an XML element in a store's response. The rest of the response is not shown, because it may reveal how
/// a request was signed.
pub(super) fn element(body: &str, name: &str) -> String {
    let inner = || {
        let (_, rest) = body.split_once(&format!("<{name}>"))?;
        Some(rest.split_once(&format!("</{name}>"))?.0)
    };
    inner().map(short).unwrap_or_default()
}

/// The beginning of a string, on one line.
pub(super) fn short(text: &str) -> String {
    let line: String = text
        .chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect();
    match line.char_indices().nth(MESSAGE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}
