//! Checks the values of options that take names or texts. Messages and tables quote those, so a URL with a secret must not pass for one.

/// What follows the scheme, if the text is a URL other than that of a file.
fn address(text: &str) -> Option<&str> {
    let (scheme, rest) = text.trim_start().split_once("://")?;
    let is_scheme = scheme
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
    (is_scheme && !scheme.eq_ignore_ascii_case("file")).then_some(rest)
}

fn may_hold_secret(text: &str) -> bool {
    address(text).is_some_and(|rest| rest.contains(['@', '?']))
}

/// For classes. Other URLs pass, because some vocabularies name their terms so.
pub(crate) fn classes(text: &str) -> Result<String, &'static str> {
    if may_hold_secret(text) {
        return Err("it is a URL; give the names themselves");
    }
    Ok(text.into())
}

/// For a list, or the file that has it.
pub(crate) fn list_or_file(text: &str) -> Result<String, &'static str> {
    if may_hold_secret(text) || address(text).is_some() && !text.contains(',') {
        return Err("it is a URL; download the file, and give its path");
    }
    Ok(text.into())
}
