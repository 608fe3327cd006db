//! Writes LDIF deterministically. There is no version line, because slapadd rejects it.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// RFC 2849 does not prescribe a width. Other LDAP tools fold at 76 columns.
const LINE_COLUMNS: usize = 76;

/// A value is written in pieces of this size, so that a photo needs no copy. It is a multiple of
/// 3, so that only the last piece has padding in base64.
const PIECE_BYTES: usize = 3 << 10;

/// Writes LDIF records. The methods fail only if the underlying writer does.
pub struct Writer<W> {
    output: W,
    /// The part of the current value's lines that has not been written yet.
    line: Vec<u8>,
    /// The free columns in the last of those lines.
    room: usize,
    wraps: bool,
}

impl<W: Write> Writer<W> {
    pub fn new(output: W) -> Self {
        Self { output, line: Vec::new(), room: LINE_COLUMNS, wraps: true }
    }

    /// Sets whether long lines are folded, which is the default.
    pub fn wrapping(self, wraps: bool) -> Self {
        Self { wraps, ..self }
    }

    /// Begins a record.
    pub fn dn(&mut self, dn: &str) -> io::Result<()> {
        self.attribute("dn", dn.as_bytes())
    }

    /// Writes one value, in base64 if necessary. `description` is written verbatim.
    pub fn attribute(&mut self, description: &str, value: &[u8]) -> io::Result<()> {
        self.line.clear();
        self.room = LINE_COLUMNS;
        let is_plain = is_safe_string(value);
        self.put(description.as_bytes())?;
        self.put(match value {
            [] => b":",
            _ if is_plain => b": ",
            _ => b":: ",
        })?;
        for piece in value.chunks(PIECE_BYTES) {
            if is_plain {
                self.put(piece)?;
            } else {
                let mut encoded = [0u8; PIECE_BYTES / 3 * 4];
                // This cannot fail, because the buffer is large enough for any piece.
                let length = STANDARD.encode_slice(piece, &mut encoded).map_err(io::Error::other)?;
                self.put(&encoded[..length])?;
            }
        }
        self.line.push(b'\n');
        self.output.write_all(&self.line)
    }

    /// Ends the record with a blank line.
    pub fn end_record(&mut self) -> io::Result<()> {
        self.output.write_all(b"\n")
    }

    /// Writes a complete entry record.
    pub fn entry<'v>(&mut self, dn: &str, values: impl IntoIterator<Item = (&'v str, &'v [u8])>) -> io::Result<()> {
        self.dn(dn)?;
        for (description, value) in values {
            self.attribute(description, value)?;
        }
        self.end_record()
    }

    /// Returns the underlying writer without flushing it.
    pub fn into_inner(self) -> W {
        self.output
    }

    pub fn get_mut(&mut self) -> &mut W {
        &mut self.output
    }

    /// Continues the current line, and folds it where it is full.
    fn put(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while self.wraps && bytes.len() > self.room {
            let (fitting, rest) = bytes.split_at(self.room);
            self.line.extend_from_slice(fitting);
            self.line.extend_from_slice(b"\n ");
            (bytes, self.room) = (rest, LINE_COLUMNS - 1);
        }
        self.line.extend_from_slice(bytes);
        self.room = self.room.saturating_sub(bytes.len());
        if self.line.len() >= PIECE_BYTES {
            self.output.write_all(&self.line)?;
            self.line.clear();
        }
        Ok(())
    }
}

/// Returns whether the value is a `SAFE-STRING` (RFC 2849) without white space at its ends,
/// and without characters that would control a terminal.
fn is_safe_string(value: &[u8]) -> bool {
    let safe_start = value.first().is_none_or(|byte| !matches!(byte, b' ' | b'\t' | b':' | b'<'));
    let safe_end = !matches!(value.last(), Some(b' ' | b'\t'));
    safe_start && safe_end && value.iter().all(|byte| matches!(byte, b'\t' | b' '..=b'~'))
}
