//! Reads the numbers in budgets as people of different countries write them, and refuses those that could mean two things.
//!
//! ```text
//! 1,000   1 000   1'000   1.000.000   1,00,000     groups of thousands
//! 1.5     0,5     1,000.50   1.000,50              decimals
//! 1,50    1.000                                    refused
//! ```

/// What may stand between two digits, besides a point.
const MARKS: [char; 5] = [',', ' ', '\'', '’', '_'];

/// When a single point before three digits might separate thousands.
#[derive(Clone, Copy)]
pub(crate) enum Doubt {
    /// Money has no third decimal.
    Always,
    /// A time may have one, but hardly ends in two zeros. No time is ever stored like that.
    IfRound,
}

/// The text without outer spaces, and with one plain space for each run of any kind, such as no-break or thin ones.
pub(crate) fn with_plain_spaces(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Splits a text after the digits and marks with which it starts.
pub(crate) fn split_number(text: &str) -> (&str, &str) {
    let is_digit = |c: char| c.is_ascii_digit();
    let is_inside = |&(at, c): &(usize, char)| {
        let joins_digits = text[..at].ends_with(is_digit) && text[at + c.len_utf8()..].starts_with(is_digit);
        is_digit(c) || c == '.' || MARKS.contains(&c) && joins_digits
    };
    let end = text.char_indices().find(|place| !is_inside(place));
    let (number, rest) = text.split_at(end.map_or(text.len(), |(at, _)| at));
    (number, rest.trim_start())
}

/// The value of a number from [`split_number`], times ten to the `power`; `None` if it is malformed. The error quotes `amount`, the
/// whole text, and gives both ways to read it.
pub(crate) fn value(amount: &str, number: &str, power: u8, doubt: Doubt) -> Result<Option<f64>, String> {
    let marks = Vec::from_iter(number.chars().filter(|c| !c.is_ascii_digit()));
    let decimal_mark = match marks[..] {
        [','] if is_grouped(number, ',') => None,
        [','] if number.starts_with("0,") => Some(','),
        [','] => return Err(both_readings(amount, number)),
        ['.'] if is_grouped(number, '.') && (matches!(doubt, Doubt::Always) || number.ends_with("00")) => {
            return Err(both_readings(amount, number));
        }
        ['.'] => Some('.'),
        [first, .., last @ ('.' | ',')] if first != last => Some(last),
        _ => None,
    };
    let parts = decimal_mark.and_then(|mark| number.rsplit_once(mark));
    let (whole, fraction) = parts.unwrap_or((number, ""));
    let group_mark = whole.chars().find(|c| !c.is_ascii_digit());
    if group_mark.is_some_and(|mark| !is_grouped(whole, mark)) {
        return Ok(None);
    }
    // Unlike a product, an exponent makes exactly 1100 of 1.1k.
    Ok(format!("{}.{fraction}e{power}", digits_of(whole)).parse().ok())
}

/// The refusal of an amount that could stand for either of two others.
pub(crate) fn ambiguous(amount: &str, [one, other]: [String; 2]) -> String {
    format!("{amount:?} can be read in two ways; write {one:?} or {other:?}, whichever you mean")
}

/// For a number with one point or comma.
fn both_readings(amount: &str, number: &str) -> String {
    let with_point = number.replace(',', ".");
    let mut decimal = with_point.trim_end_matches('0').trim_end_matches('.').to_string();
    // A fourth decimal leaves no doubt.
    if is_grouped(&decimal, '.') {
        decimal.push('0');
    }
    let readings = [decimal, digits_of(number)].map(|reading| amount.replacen(number, &reading, 1));
    ambiguous(amount, readings)
}

fn digits_of(number: &str) -> String {
    number.chars().filter(char::is_ascii_digit).collect()
}

/// Whether this mark divides the digits into thousands, or as in India.
fn is_grouped(number: &str, mark: char) -> bool {
    let groups = Vec::from_iter(number.split(mark));
    let [first, middle @ .., last] = &groups[..] else {
        return false;
    };
    let all_have = |digits: usize| middle.iter().all(|group| group.len() == digits);
    number.chars().all(|c| c == mark || c.is_ascii_digit())
        && (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && (all_have(3) || mark == ',' && all_have(2))
        && last.len() == 3
}
