//! Reads small text files, however an editor or Windows has saved them.

use std::io::Read;
use std::path::Path;

use crate::error::CtlError;

/// The largest real schema files and CA bundles have a few hundred kilobytes.
const MAX_BYTES: u64 = 4 << 20;

/// The first bytes of formats that get mistaken for text.
const SIGNATURES: [(&[u8], &str); 8] = [
    (b"\x1f\x8b", "compressed with gzip"),
    (b"\xfd7zXZ", "compressed with xz"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd"),
    (b"PK\x03\x04", "a zip archive or an office document"),
    (b"{\\rtf", "rich text (RTF)"),
    (b"%PDF-", "a PDF document"),
    (b"\xff\xfe\0\0", "UTF-32"),
    (b"\0\0\xfe\xff", "UTF-32"),
];

/// The reason why a file cannot be read as text. The caller adds the file's name.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("more than {} MiB, which is too large for this kind of file", MAX_BYTES >> 20)]
    TooLarge,
    #[error("the path is empty")]
    NoPath,
    #[error("the file is {0}; save it as plain text in UTF-8")]
    Format(&'static str),
    #[error("line {0}: the text is neither UTF-8 nor UTF-16; save the file as plain text in UTF-8")]
    Encoding(usize),
}

/// Reads and [decodes](decode) a file, or standard input for "-".
///
/// # Errors
/// The file is unreadable, too large or not text. The message names it.
pub fn read(path: &Path) -> Result<String, CtlError> {
    let content = if path.as_os_str() == "-" { bounded(std::io::stdin().lock()) } else { bytes(path) };
    content
        .and_then(|content| decode(&content))
        .map_err(|error| CtlError::Local(format!("{}: {error}", path.display())))
}

/// Reads a file of limited size without decoding it.
pub fn bytes(path: &Path) -> Result<Vec<u8>, TextError> {
    if path.as_os_str().is_empty() {
        return Err(TextError::NoPath);
    }
    bounded(std::fs::File::open(path)?)
}

fn bounded(input: impl Read) -> Result<Vec<u8>, TextError> {
    let mut content = Vec::new();
    input.take(MAX_BYTES + 1).read_to_end(&mut content)?;
    if content.len() as u64 > MAX_BYTES { Err(TextError::TooLarge) } else { Ok(content) }
}

/// Fails if `content` starts like a known format that is not plain text.
pub(crate) fn refuse_other_formats(content: &[u8]) -> Result<(), TextError> {
    let found = SIGNATURES.iter().find(|(start, _)| content.starts_with(start));
    found.map_or(Ok(()), |(_, name)| Err(TextError::Format(name)))
}

/// Converts UTF-16. Without a byte order mark, the first character must be a Latin one.
pub(crate) fn from_utf16(content: &[u8]) -> Option<String> {
    match content {
        [0xff, 0xfe, rest @ ..] | rest @ [1..=0xff, 0, ..] => String::from_utf16le(rest).ok(),
        [0xfe, 0xff, rest @ ..] | rest @ [0, 1..=0xff, ..] => String::from_utf16be(rest).ok(),
        _ => None,
    }
}

/// Converts UTF-8 or UTF-16 to text with `\n` line ends and without byte order marks.
///
/// Other encodings cannot be told apart, so only comment lines (`#`) may use them.
pub fn decode(content: &[u8]) -> Result<String, TextError> {
    refuse_other_formats(content)?;
    let converted = from_utf16(content);
    let content = converted.as_ref().map_or(content, String::as_bytes);
    // `copy a+b` on Windows appends Ctrl-Z.
    let content = content.trim_suffix(b"\x1a");
    let line_end = if content.contains(&b'\n') { b'\n' } else { b'\r' };
    let mut text = String::with_capacity(content.len());
    for (number, raw) in (1..).zip(content.split(|byte| *byte == line_end)) {
        let line = String::from_utf8_lossy(raw);
        // Joined files have byte order marks in the middle.
        let line = line.trim_start_matches('\u{feff}').trim_end_matches('\r');
        if raw.contains(&0) || std::str::from_utf8(raw).is_err() && !line.trim_start().starts_with('#') {
            return Err(TextError::Encoding(number));
        }
        text.push_str(line);
        text.push('\n');
    }
    text.pop();
    Ok(text)
}

/// Returns advice if `line` has a character that word processors and web pages put in place of a
/// plain one. Values may contain these, so ask only about a line that has been refused.
pub fn lookalike(line: &str) -> Option<&'static str> {
    line.chars().find_map(|character| match character {
        '\u{2018}'..='\u{201f}' | '«' | '»' => Some("replace the curly quotes with straight ones"),
        '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}' => {
            Some("replace the non-breaking or wide space with a plain one")
        }
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
            Some("retype the line, because it has an invisible character")
        }
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some("replace the typographic dash with a hyphen"),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn a_file_is_read_whole_or_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "index cn eq\n").unwrap();
        assert_eq!(read(file.path()).unwrap(), "index cn eq\n");
        std::fs::write(file.path(), vec![b'#'; MAX_BYTES as usize + 1]).unwrap();
        assert!(read(file.path()).unwrap_err().to_string().contains("more than 4 MiB"));
    }

    #[test]
    fn encodings_are_converted_and_never_guessed() {
        for saved in
            [&b"a\r\nb\x1a"[..], b"a\rb", b"\xef\xbb\xbfa\n\xef\xbb\xbfb", b"\xff\xfea\0\n\0b\0", b"\0a\0\n\0b"]
        {
            assert_eq!(decode(saved).unwrap(), "a\nb");
        }
        assert_matches!(decode(b"# M\xfcller\no=M\xfcller"), Err(TextError::Encoding(2)));
        assert_matches!(decode(b"ab\nc\0d\0"), Err(TextError::Encoding(2)));
    }
}
