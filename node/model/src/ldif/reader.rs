//! Splits LDIF input into records and unfolds their lines, using bounded memory.

use std::io::{BufRead, Read};

use super::error::{LdifError, LdifErrorKind};
use super::raw::{LogicalLine, RawRecord};
use super::record::Record;

/// Default limit on the size of a record. It matches the largest command that the log accepts.
pub const DEFAULT_MAX_RECORD_BYTES: usize = 20 << 20;

/// Streams records from `input`. Memory is bounded by the largest record.
pub struct Reader<R> {
    input: R,
    max_record_bytes: usize,
    /// Physical lines read so far.
    line: u64,
    record: RawRecord,
    /// The first line of the next record, if it had to be read to find the end of the last one.
    carried: Vec<u8>,
}

impl<R: BufRead> Reader<R> {
    /// Creates a reader that limits records to [`DEFAULT_MAX_RECORD_BYTES`].
    pub fn new(input: R) -> Self {
        Self::with_max_record_bytes(input, DEFAULT_MAX_RECORD_BYTES)
    }

    /// Creates a reader with a custom limit per record. Comments and line endings count too.
    pub fn with_max_record_bytes(input: R, max_record_bytes: usize) -> Self {
        Self { input, max_record_bytes, line: 0, record: RawRecord::default(), carried: Vec::new() }
    }

    /// Returns the next record, or `None` at the end of the input. After a non-fatal error, the
    /// next call continues with the following record.
    ///
    /// # Errors
    /// See [`LdifErrorKind`].
    pub fn next_record(&mut self) -> Result<Option<Record<'_>>, LdifError> {
        let mut record = std::mem::take(&mut self.record);
        let read = self.read_raw(&mut record);
        self.record = record;
        if read? { self.record.parse().map(Some) } else { Ok(None) }
    }

    /// Reads the next record into `record`, or returns false at the end of the input. Skips
    /// records that contain only comments, a version line or the result of a search.
    ///
    /// # Errors
    /// `Io`, `RecordTooLarge`, `UnknownVersion`, `FailedSearch`.
    pub fn read_raw(&mut self, record: &mut RawRecord) -> Result<bool, LdifError> {
        loop {
            record.clear();
            let more = self.read_lines(record)?;
            self.take_version(record)?;
            drop_search_result(record)?;
            if !record.lines.is_empty() || record.stray_continuation.is_some() {
                return Ok(true);
            }
            if !more {
                return Ok(false);
            }
        }
    }

    /// Copies a record in one piece if it is fully buffered, including the blank line after it,
    /// and has no folded lines, comments or CR LF endings. Nearly all records qualify. For any
    /// other, returns false and consumes nothing.
    fn read_buffered_record(&mut self, record: &mut RawRecord) -> bool {
        // The slow path retries the read and reports I/O errors.
        let Ok(buffer) = self.input.fill_buf() else { return false };
        let buffer = &buffer[..buffer.len().min(self.max_record_bytes)];
        let mut start = 0;
        for (line, end) in (self.line + 1..).zip(memchr::memchr_iter(b'\n', buffer)) {
            match &buffer[start..end] {
                [] => {
                    record.text.extend_from_slice(&buffer[..start]);
                    self.input.consume(end + 1);
                    self.line = line;
                    return true;
                }
                [b' ' | b'\t' | b'#', ..] | [.., b'\r'] => break,
                _ => record.lines.push(LogicalLine { start, line }),
            }
            start = end + 1;
        }
        record.lines.clear();
        false
    }

    /// Reads up to and including a blank line. Returns false at the end of the input.
    fn read_lines(&mut self, record: &mut RawRecord) -> Result<bool, LdifError> {
        if self.carried.is_empty() {
            self.skip_byte_order_mark()?;
            if self.read_buffered_record(record) {
                return Ok(true);
            }
        }
        // The kind of line that a continuation line would extend.
        enum Previous {
            Nothing,
            Comment,
            Line,
        }
        let mut previous = Previous::Nothing;
        let mut budget = self.max_record_bytes;
        if !self.carried.is_empty() {
            budget = budget.saturating_sub(self.carried.len());
            record.lines.push(LogicalLine { start: 0, line: self.line });
            record.text.append(&mut self.carried);
            record.text.push(b'\n');
            previous = Previous::Line;
        }
        // A line of white space looks blank, but formally continues a value. What follows decides.
        // This is the length of the text before such lines.
        let mut gap = None;
        loop {
            let Some(first) = self.peek()? else {
                end_at(record, gap);
                return Ok(false);
            };
            let length = record.text.len();
            let continues = first == b' ';
            if continues {
                if matches!(previous, Previous::Line) {
                    record.text.pop();
                }
                // RFC 2849 note 2: remove the line ending and exactly one space.
                self.input.consume(1);
                budget = budget.saturating_sub(1);
            }
            let start = record.text.len();
            self.read_line(&mut record.text, &mut budget)?;
            let is_white = record.text[start..].iter().all(u8::is_ascii_whitespace);
            if is_white && (continues || first == b'\t') {
                gap.get_or_insert(length);
            } else if continues && matches!(previous, Previous::Line) {
                gap = None;
            }
            if continues {
                match previous {
                    Previous::Line => record.text.push(b'\n'),
                    Previous::Comment => record.text.truncate(start),
                    Previous::Nothing => {
                        // Tolerate a line of only spaces between records.
                        if !is_white {
                            record.stray_continuation.get_or_insert(self.line);
                        }
                        record.text.truncate(start);
                    }
                }
            } else if is_white && first == b'\t' {
                record.text.truncate(start);
            } else if record.text.len() == start {
                end_at(record, gap);
                return Ok(true);
            } else if first == b'#' {
                record.text.truncate(start);
                previous = Previous::Comment;
            } else if gap.is_some() && !record.is_empty() && after(&record.text[start..], b"dn:").is_some() {
                self.carried = record.text.split_off(start);
                end_at(record, gap);
                return Ok(true);
            } else {
                gap = None;
                record.lines.push(LogicalLine { start, line: self.line });
                record.text.push(b'\n');
                previous = Previous::Line;
            }
        }
    }

    /// Appends one physical line without its LF or CR LF, and charges it to `budget`.
    fn read_line(&mut self, text: &mut Vec<u8>, budget: &mut usize) -> Result<(), LdifError> {
        // Fast path: the whole line is usually buffered. The slow path below reports I/O errors.
        if let Ok(buffer) = self.input.fill_buf()
            && let Some(end) = memchr::memchr(b'\n', &buffer[..buffer.len().min(*budget)])
        {
            let line = &buffer[..end];
            text.extend_from_slice(line.trim_suffix(b"\r"));
            self.input.consume(end + 1);
            self.line += 1;
            *budget -= end + 1;
            return Ok(());
        }
        let limit = u64::try_from(*budget).unwrap_or(u64::MAX).saturating_add(1);
        let start = text.len();
        let read = self.input.by_ref().take(limit).read_until(b'\n', text).map_err(|error| self.io(error))?;
        self.line += 1;
        if read > *budget {
            let ended = text.last() == Some(&b'\n');
            let line = self.line;
            text.truncate(start);
            self.skip_record(ended)?;
            return Err(LdifError::new(line, LdifErrorKind::RecordTooLarge { limit: self.max_record_bytes }));
        }
        *budget -= read;
        if text[start..].last() == Some(&b'\n') {
            text.pop();
        }
        // This also drops a CR at the very end of the input, which is a truncated CR LF.
        if text[start..].last() == Some(&b'\r') {
            text.pop();
        }
        Ok(())
    }

    /// Drops the rest of the record after an error, up to and including a blank line.
    fn skip_record(&mut self, mut at_line_start: bool) -> Result<(), LdifError> {
        // Skip long lines in chunks, which is fast and bounds memory.
        const PIECE_BYTES: u64 = 64 << 10;
        let mut piece = Vec::new();
        loop {
            piece.clear();
            let read = self.input.by_ref().take(PIECE_BYTES).read_until(b'\n', &mut piece);
            if read.map_err(|error| self.io(error))? == 0 {
                return Ok(());
            }
            let ends = piece.last() == Some(&b'\n');
            if at_line_start {
                self.line += 1;
                if piece == b"\n" || piece == b"\r\n" {
                    return Ok(());
                }
            }
            at_line_start = ends;
        }
    }

    fn peek(&mut self) -> Result<Option<u8>, LdifError> {
        loop {
            match self.input.fill_buf() {
                Ok(buffer) => return Ok(buffer.first().copied()),
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(LdifError::new(self.line + 1, error.into())),
            }
        }
    }

    /// Skips the U+FEFF that Windows editors put at the start of a file. Files may be joined.
    fn skip_byte_order_mark(&mut self) -> Result<(), LdifError> {
        const MARK: &[u8] = "\u{FEFF}".as_bytes();
        if self.peek()? != Some(MARK[0]) {
            return Ok(());
        }
        // No valid line starts with this byte, so consuming a partial match loses nothing.
        for expected in MARK {
            if self.peek()? == Some(*expected) {
                self.input.consume(1);
            }
        }
        Ok(())
    }

    /// Checks and removes a `version-spec` (RFC 2849). Any record may start with one, so that
    /// files can be concatenated.
    fn take_version(&self, record: &mut RawRecord) -> Result<(), LdifError> {
        let Some(LogicalLine { line, .. }) = record.lines.first().copied() else { return Ok(()) };
        let Some(version) = after(&record.text[record.range(0)], b"version:") else { return Ok(()) };
        if version.trim_ascii() != b"1" {
            let version = String::from_utf8_lossy(&version[..version.len().min(40)]).trim().to_owned();
            return Err(LdifError::new(line, LdifErrorKind::UnknownVersion(version)));
        }
        record.lines.remove(0);
        Ok(())
    }

    fn io(&self, error: std::io::Error) -> LdifError {
        LdifError::new(self.line, error.into())
    }
}

/// Returns the rest of `line` if it starts with `keyword`, ignoring case.
fn after<'a>(line: &'a [u8], keyword: &[u8]) -> Option<&'a [u8]> {
    line.split_at_checked(keyword.len()).filter(|(start, _)| start.eq_ignore_ascii_case(keyword)).map(|(_, rest)| rest)
}

/// Removes the white space that was appended to the last line since the text had `length` bytes.
fn end_at(record: &mut RawRecord, length: Option<usize>) {
    if let Some(length @ 1..) = length {
        record.text.truncate(length - 1);
        record.text.push(b'\n');
    }
}

/// Empties a record that ldapsearch prints for a reference or a result, unless the search failed.
fn drop_search_result(record: &mut RawRecord) -> Result<(), LdifError> {
    if record.is_empty() {
        return Ok(());
    }
    let first = &record.text[record.range(0)];
    if !(first.starts_with(b"search:") || first.starts_with(b"ref:")) {
        return Ok(());
    }
    for (line, text) in record.lines() {
        let mut parts = text.bytes.splitn(2, |byte| *byte == b':');
        match (parts.next().unwrap_or_default(), parts.next().unwrap_or_default().trim_ascii()) {
            (b"result", result) if !result.starts_with(b"0") => {
                let result = String::from_utf8_lossy(&result[..result.len().min(80)]).into_owned();
                return Err(LdifError::new(line, LdifErrorKind::FailedSearch(result)));
            }
            (b"search" | b"ref" | b"result" | b"text" | b"control" | b"pagedresults" | b"sortResult", _) => {}
            // This is part of an entry. The parser reports the missing DN.
            _ => return Ok(()),
        }
    }
    record.lines.clear();
    Ok(())
}
