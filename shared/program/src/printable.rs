//! Escapes text from outside, such as the names of files and workers, so that it can neither control a terminal nor forge
//! a line in a log.

/// A name that can be printed on a terminal. Control characters, and bytes that are not UTF-8, are
/// escaped. Escaping the result again changes nothing.
pub fn printable(name: impl AsRef<[u8]>) -> String {
    let mut shown = String::new();
    for chunk in name.as_ref().utf8_chunks() {
        for c in chunk.valid().chars() {
            if is_unprintable(c) {
                shown.extend(c.escape_default());
            } else {
                shown.push(c);
            }
        }
        shown.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    shown
}

/// Like [`printable`], for text whose line breaks are meant.
pub fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// The same JSON value, with escapes for the control characters that JSON allows in strings.
pub fn printable_json(json: &str) -> String {
    let mut shown = String::with_capacity(json.len());
    for c in json.chars() {
        if c >= ' ' && is_unprintable(c) {
            shown += &format!("\\u{:04x}", u32::from(c));
        } else {
            shown.push(c);
        }
    }
    shown
}

/// A path as [`printable`] shows it.
pub fn printable_path(path: &std::path::Path) -> String {
    printable(path.as_os_str().as_encoded_bytes())
}

fn is_unprintable(c: char) -> bool {
    // These ranges change the text direction.
    c.is_control() || matches!(c, '\u{202A}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_once() {
        let text = "é\\\x1b[31m\r\n\u{9b}\u{202e}";
        let shown = r"é\\u{1b}[31m\r\n\u{9b}\u{202e}";
        assert_eq!([printable(text), printable(shown)], [shown; 2]);
        assert_eq!(printable_lines(text), shown.replace(r"\n", "\n"));
        let json = printable_json(&serde_json::to_string(text).unwrap());
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        assert!(!json.contains(is_unprintable), "{json}");
    }
}
