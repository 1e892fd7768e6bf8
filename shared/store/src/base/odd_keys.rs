//! Takes keys such as `cat//1.png` out of a listing. object_store cannot name them, and would fail the whole listing for one.

use object_store::path::Path;

/// The XML of a listing without such objects, and their keys.
pub(super) fn without_them(listing: &str) -> (String, Vec<&str>) {
    let is_azure = listing.contains("<EnumerationResults");
    let [open, close, name] = if is_azure {
        ["<Blob>", "</Blob>", "<Name>"]
    } else {
        ["<Contents>", "</Contents>", "<Key>"]
    };
    let mut kept = String::with_capacity(listing.len());
    let mut odd = Vec::new();
    for piece in listing.split_inclusive(close) {
        let found = piece
            .split_once(open)
            .and_then(|(before, object)| Some((before, object.split_once(name)?.1.split_once('<')?.0)));
        let found = found.filter(|(_, key)| is_odd(key));
        kept.push_str(found.map_or(piece, |(before, _)| before));
        odd.extend(found.map(|(_, key)| key));
    }
    (kept, odd)
}

fn is_odd(key: &str) -> bool {
    let character = |rest: &str| {
        let number = rest.split_once(';')?.0;
        number
            .strip_prefix('x')
            .map_or(number.parse(), |digits| u8::from_str_radix(digits, 16))
            .ok()
    };
    Path::parse(key).is_err()
        || key
            .split("&#")
            .skip(1)
            .filter_map(character)
            .any(|character| character.is_ascii_control())
}
