//! Reads Python's pickles, protocols 2 to 5, as plain data. A pickle is a program that calls any function it names. Here a
//! call is only recorded, so a file cannot run code. The opcodes are described in Python's `pickletools`.

use std::collections::{BTreeMap, HashMap};

/// Longer text is not a name. A small file can repeat a long name millions of times, and comparing them would take hours.
const NAME_BYTES_MAX: usize = 1024;

/// Maximum number of opcodes, which bounds the memory. A tensor takes about 40.
const OPCODES_MAX: usize = 1 << 23;

/// Objects refer to each other by their positions in the pickle.
pub(super) enum Object<'a> {
    /// An integer that is not negative.
    Count(usize),
    Text(&'a str),
    /// A function or class, without its module.
    Global(&'a str),
    /// A tuple or a list.
    Items(Vec<usize>),
    /// Keys and values in turn.
    Dict(Vec<usize>),
    /// A function and the tuple of its arguments.
    Call(usize, usize),
    /// A reference to something outside the pickle.
    Persistent(usize),
    /// Something that weights never depend on.
    Other,
}

#[derive(Default)]
pub(super) struct Pickle<'a> {
    objects: Vec<Object<'a>>,
    /// The object that was pickled.
    pub(super) root: usize,
}

impl<'a> Pickle<'a> {
    /// Reads one pickle from the start of `bytes`, and advances past it. `None` if it is damaged.
    pub(super) fn read(bytes: &mut &'a [u8]) -> Option<Self> {
        let mut reader = Reader {
            bytes,
            ..Reader::default()
        };
        for _ in 0..OPCODES_MAX {
            match reader.number(1)? as u8 {
                b'.' => {
                    *bytes = reader.bytes;
                    reader.pickle.root = reader.stack.pop()?;
                    return Some(reader.pickle);
                }
                opcode => reader.step(opcode)?,
            }
        }
        None
    }

    pub(super) fn objects(&self) -> std::ops::Range<usize> {
        0..self.objects.len()
    }

    pub(super) fn get(&self, object: usize) -> &Object<'a> {
        &self.objects[object]
    }

    pub(super) fn count(&self, object: usize) -> Option<usize> {
        match self.get(object) {
            Object::Count(count) => Some(*count),
            _ => None,
        }
    }

    pub(super) fn text(&self, object: usize) -> Option<&'a str> {
        match self.get(object) {
            Object::Text(text) => Some(*text).filter(|text| text.len() <= NAME_BYTES_MAX),
            _ => None,
        }
    }

    pub(super) fn global(&self, object: usize) -> Option<&'a str> {
        match self.get(object) {
            Object::Global(name) => Some(*name),
            _ => None,
        }
    }

    pub(super) fn items(&self, object: usize) -> Option<&[usize]> {
        match self.get(object) {
            Object::Items(items) => Some(items),
            _ => None,
        }
    }

    /// The name of the function and its arguments.
    pub(super) fn call(&self, object: usize) -> Option<(&'a str, &[usize])> {
        match self.get(object) {
            Object::Call(function, arguments) => Some((self.global(*function)?, self.items(*arguments)?)),
            _ => None,
        }
    }

    /// The entries of a dict whose keys are text. Empty for any other object.
    pub(super) fn entries(&self, object: usize) -> BTreeMap<&'a str, usize> {
        let Object::Dict(items) = self.get(object) else {
            return BTreeMap::new();
        };
        let pairs = items.as_chunks::<2>().0.iter();
        pairs
            .filter_map(|&[key, value]| Some((self.text(key)?, value)))
            .collect()
    }
}

#[derive(Default)]
struct Reader<'a> {
    bytes: &'a [u8],
    pickle: Pickle<'a>,
    stack: Vec<usize>,
    /// Heights of the stack at which sequences of unknown length start.
    marks: Vec<usize>,
    memo: HashMap<usize, usize>,
}

impl<'a> Reader<'a> {
    /// Interprets one opcode.
    fn step(&mut self, opcode: u8) -> Option<()> {
        let object = match opcode {
            b'(' => {
                self.marks.push(self.stack.len());
                return Some(());
            }
            // Protocol, frame, and the state of an object.
            0x80 => return self.take(1).map(drop),
            0x95 => return self.take(8).map(drop),
            b'b' => return self.stack.pop().map(drop),
            // The memo, in which objects are kept for later references.
            b'q' | b'r' | 0x94 => {
                let key = match opcode {
                    b'q' => self.number(1)?,
                    b'r' => self.number(4)?,
                    _ => self.memo.len(),
                };
                self.memo.insert(key, *self.stack.last()?);
                return Some(());
            }
            b'h' | b'j' => {
                let key = self.number(if opcode == b'h' { 1 } else { 4 })?;
                self.stack.push(*self.memo.get(&key)?);
                return Some(());
            }
            // Additions to a list, a dict or a set.
            b'a' | b's' | b'e' | b'u' | 0x90 => {
                let added = match opcode {
                    b'a' => self.pop(1)?,
                    b's' => self.pop(2)?,
                    _ => self.pop_to_mark()?,
                };
                let target = &mut self.pickle.objects[*self.stack.last()?];
                if let Object::Items(items) | Object::Dict(items) = target {
                    items.extend(added);
                }
                return Some(());
            }
            b'K' => Object::Count(self.number(1)?),
            b'M' => Object::Count(self.number(2)?),
            b'J' => match self.number(4)? {
                count if count >> 31 == 0 => Object::Count(count),
                _ => Object::Other,
            },
            b'X' => Object::Text(str::from_utf8(self.counted(4)?).ok()?),
            0x8c => Object::Text(str::from_utf8(self.counted(1)?).ok()?),
            // Strings of Python 2, which hold either text or bytes.
            b'T' => str::from_utf8(self.counted(4)?).map_or(Object::Other, Object::Text),
            b'U' => str::from_utf8(self.counted(1)?).map_or(Object::Other, Object::Text),
            b'c' => {
                let (_module, name) = (self.line()?, self.line()?);
                Object::Global(name)
            }
            0x93 => {
                let name = self.pop(2)?[1];
                Object::Global(self.pickle.text(name)?)
            }
            b')' | b']' => Object::Items(Vec::new()),
            0x85..=0x87 => Object::Items(self.pop(usize::from(opcode - 0x84))?),
            b't' => Object::Items(self.pop_to_mark()?),
            b'}' => Object::Dict(Vec::new()),
            b'R' | 0x81 => {
                let call = self.pop(2)?;
                match self.pickle.global(call[0]) {
                    Some("OrderedDict") => Object::Dict(self.pairs(call[1])),
                    _ => Object::Call(call[0], call[1]),
                }
            }
            b'Q' => Object::Persistent(self.stack.pop()?),
            // None, booleans, sets, floats, long integers, bytes, and objects with keyword arguments.
            b'N' | 0x88 | 0x89 | 0x8f => Object::Other,
            0x91 => self.pop_to_mark().map(|_| Object::Other)?,
            b'G' => self.take(8).map(|_| Object::Other)?,
            0x8a | b'C' => self.counted(1).map(|_| Object::Other)?,
            0x8b | b'B' => self.counted(4).map(|_| Object::Other)?,
            0x8e | 0x96 => self.counted(8).map(|_| Object::Other)?,
            0x92 => self.pop(3).map(|_| Object::Other)?,
            _ => return None,
        };
        self.stack.push(self.pickle.objects.len());
        self.pickle.objects.push(object);
        Some(())
    }

    /// The keys and values with which Python 2 creates an `OrderedDict`: its argument is a list of pairs. The list is
    /// emptied, so that a pickle cannot have it copied many times.
    fn pairs(&mut self, arguments: usize) -> Vec<usize> {
        let Some(&[list]) = self.pickle.items(arguments) else {
            return Vec::new();
        };
        let Object::Items(pairs) = std::mem::replace(&mut self.pickle.objects[list], Object::Other) else {
            return Vec::new();
        };
        let pairs = pairs.into_iter().filter_map(|pair| self.pickle.items(pair));
        pairs.filter(|pair| pair.len() == 2).flatten().copied().collect()
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.bytes.split_off(..len)
    }

    /// An unsigned little-endian number of this many bytes.
    fn number(&mut self, len: usize) -> Option<usize> {
        let digits = self.take(len)?.iter().rev();
        Some(digits.fold(0, |number, &byte| (number << 8) | usize::from(byte)))
    }

    /// Bytes that follow their length, which takes `len` bytes.
    fn counted(&mut self, len: usize) -> Option<&'a [u8]> {
        let count = self.number(len)?;
        self.take(count)
    }

    fn line(&mut self) -> Option<&'a str> {
        let len = self.bytes.iter().position(|&byte| byte == b'\n')?;
        str::from_utf8(&self.take(len + 1)?[..len]).ok()
    }

    fn pop(&mut self, count: usize) -> Option<Vec<usize>> {
        let height = self.stack.len().checked_sub(count)?;
        Some(self.stack.split_off(height))
    }

    fn pop_to_mark(&mut self) -> Option<Vec<usize>> {
        let count = self.stack.len().checked_sub(self.marks.pop()?)?;
        self.pop(count)
    }
}
