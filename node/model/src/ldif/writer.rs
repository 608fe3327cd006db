//! Writes LDIF deterministically. There is no version line, because slapadd rejects it.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// RFC 2849 does not prescribe a width. Other LDAP tools fold at 76 columns.
const LINE_COLUMNS: usize = 76;

/// Input bytes per base64 chunk. A multiple of 3, so that only the last chunk has padding.
const ENCODE_PIECE_BYTES: usize = 3 << 10;

/// Writes LDIF records. The methods fail only if the underlying writer does.
pub struct Writer<W> {
    output: W,
    /// Buffer for the current line, before folding.
    line: Vec<u8>,
    wraps: bool,
}

impl<W: Write> Writer<W> {
    pub fn new(output: W) -> Self {
        Self { output, line: Vec::new(), wraps: true }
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
        self.line.extend_from_slice(description.as_bytes());
        if value.is_empty() {
            self.line.push(b':');
            return self.fold();
        }
        if is_safe_string(value) {
            self.line.extend_from_slice(b": ");
            self.line.extend_from_slice(value);
        } else {
            self.line.extend_from_slice(b":: ");
            let mut encoded = [0u8; ENCODE_PIECE_BYTES / 3 * 4];
            for piece in value.chunks(ENCODE_PIECE_BYTES) {
                // This cannot fail, because the buffer is large enough for any chunk.
                let length = STANDARD.encode_slice(piece, &mut encoded).map_err(io::Error::other)?;
                self.line.extend_from_slice(&encoded[..length]);
            }
        }
        self.fold()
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

    fn fold(&mut self) -> io::Result<()> {
        if self.line.len() <= LINE_COLUMNS || !self.wraps {
            self.line.push(b'\n');
            return self.output.write_all(&self.line);
        }
        let (first, rest) = self.line.split_at(LINE_COLUMNS);
        self.output.write_all(first)?;
        for piece in rest.chunks(LINE_COLUMNS - 1) {
            self.output.write_all(b"\n ")?;
            self.output.write_all(piece)?;
        }
        self.output.write_all(b"\n")
    }
}

/// Returns whether the value is a `SAFE-STRING` (RFC 2849) without white space at its ends,
/// and without characters that would control a terminal.
fn is_safe_string(value: &[u8]) -> bool {
    let safe_start = value.first().is_none_or(|byte| !matches!(byte, b' ' | b'\t' | b':' | b'<'));
    let safe_end = !matches!(value.last(), Some(b' ' | b'\t'));
    safe_start && safe_end && value.iter().all(|byte| matches!(byte, b'\t' | b' '..=b'~'))
}
