//! Converts UTF-16 and lone carriage returns, and names the formats that are not LDIF.

use std::io::{Cursor, Error, ErrorKind, Read, Result};

/// The amount of input that decides on its format, and that is converted at a time.
const BLOCK_BYTES: u64 = 8 << 10;

/// The offset and the magic number of formats that people try to load, with the remedy.
const FOREIGN: [(usize, &[u8], &str); 7] = [
    (
        0,
        b"bindery bundle\n",
        "this is a backup; \"bindery dump --from\" turns it into LDIF, and \"bindery restore\" into a new cluster",
    ),
    (0, b"PK\x03\x04", "this is a zip archive; unpack it, or use \"unzip -p FILE | bindery load -\""),
    (0, b"7z\xbc\xaf\x27\x1c", "this is a 7z archive; unpack it first"),
    (257, b"ustar\0", TAR),
    (257, b"ustar  \0", TAR),
    (0, b"\xff\xfe\0\0", UTF32),
    (0, b"\0\0\xfe\xff", UTF32),
];
const TAR: &str = "this is a tar archive; unpack it, or use \"tar -xOf FILE | bindery load -\"";
const UTF32: &str = "the text is in UTF-32; save it as UTF-8";

pub type Input = Box<dyn Read + Send>;

/// Returns the text as UTF-8 with line feeds, and the approximate number of input bytes for each
/// byte of it.
pub fn decoded(input: Input) -> Result<(Input, u64)> {
    let (front, input) = peek(input)?;
    let is_at = |offset: usize, magic: &[u8]| front.get(offset..).is_some_and(|rest| rest.starts_with(magic));
    if let Some((.., remedy)) = FOREIGN.iter().find(|(offset, magic, _)| is_at(*offset, magic)) {
        return Err(Error::new(ErrorKind::InvalidData, *remedy));
    }
    // LDIF begins with an ASCII character, so UTF-16 shows even without a byte order mark.
    let (input, width) = match front[..] {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => (Utf16::open(input, u16::from_le_bytes), 2),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => (Utf16::open(input, u16::from_be_bytes), 2),
        _ => (input, 1),
    };
    let (front, input) = peek(input)?;
    let first_line = front.split(|byte| *byte == b'\n').next().unwrap_or_default();
    if first_line.trim_ascii_end().contains(&b'\r') {
        return Ok((Box::new(CarriageReturns { input, after_return: false }), width));
    }
    Ok((input, width))
}

/// Returns the first block, and a reader that still includes it.
fn peek(mut input: Input) -> Result<(Vec<u8>, Input)> {
    let mut front = Vec::new();
    input.by_ref().take(BLOCK_BYTES).read_to_end(&mut front)?;
    // A terminal reports the end of the input only once.
    let rest = if (front.len() as u64) < BLOCK_BYTES { 0 } else { u64::MAX };
    Ok((front.clone(), Box::new(Cursor::new(front).chain(input.take(rest)))))
}

/// Reads text whose lines end with a carriage return.
struct CarriageReturns {
    input: Input,
    after_return: bool,
}

impl Read for CarriageReturns {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        loop {
            let (length, mut kept) = (self.input.read(buffer)?, 0);
            for at in 0..length {
                let byte = buffer[at];
                if !(std::mem::replace(&mut self.after_return, byte == b'\r') && byte == b'\n') {
                    buffer[kept] = if byte == b'\r' { b'\n' } else { byte };
                    kept += 1;
                }
            }
            if kept > 0 || length == 0 {
                return Ok(kept);
            }
        }
    }
}

struct Utf16 {
    input: Input,
    unit: fn([u8; 2]) -> u16,
    text: Cursor<String>,
    line: u64,
}

impl Utf16 {
    fn open(input: Input, unit: fn([u8; 2]) -> u16) -> Input {
        Box::new(Utf16 { input, unit, text: Cursor::default(), line: 1 })
    }

    fn next_block(&mut self) -> Result<String> {
        let mut bytes = Vec::new();
        self.input.by_ref().take(BLOCK_BYTES).read_to_end(&mut bytes)?;
        // Keep a surrogate pair together.
        if bytes.last_chunk().is_some_and(|last| (0xd800..0xdc00).contains(&(self.unit)(*last))) {
            self.input.by_ref().take(2).read_to_end(&mut bytes)?;
        }
        let damaged =
            |line| Error::new(ErrorKind::InvalidData, format!("line {line}: the UTF-16 text is damaged or cut off"));
        let ((units, odd), mut text) = (bytes.as_chunks::<2>(), String::new());
        for character in char::decode_utf16(units.iter().copied().map(self.unit)) {
            let character = character.map_err(|_| damaged(self.line))?;
            self.line += u64::from(character == '\n');
            text.push(character);
        }
        if odd.is_empty() { Ok(text) } else { Err(damaged(self.line)) }
    }
}

impl Read for Utf16 {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        if self.text.position() == self.text.get_ref().len() as u64 {
            self.text = Cursor::new(self.next_block()?);
        }
        self.text.read(buffer)
    }
}
