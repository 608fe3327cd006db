//! Replaces `attribute:< file:///PATH` with the content of the file (RFC 2849).
//!
//! This happens in the client, with its user's rights. A node refuses such lines, so a remote
//! caller cannot read the node's files. Line numbers do not change. A file that cannot be read
//! becomes the URL `unreadable:REASON`, which the node reports as an error of that one record.

use std::ffi::OsString;
use std::io::{Cursor, Error, Read, Result};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use memchr::{memchr_iter, memmem, memrchr};

/// The amount of input that is examined at a time. No line with a path is that long.
const BLOCK_BYTES: usize = 64 << 10;
/// A value is held in memory, and no change can be larger than this.
const FILE_BYTES_MAX: u64 = 20 << 20;

/// A reader of LDIF in which the values from files are in base64.
pub struct FileUrls<R> {
    input: R,
    has_ended: bool,
    /// Input that has not been examined, and whether it includes the start of its first line.
    pending: Vec<u8>,
    at_line_start: bool,
    ready: Cursor<Vec<u8>>,
}

impl<R: Read> FileUrls<R> {
    pub fn new(input: R) -> FileUrls<R> {
        FileUrls { input, has_ended: false, pending: Vec::new(), at_line_start: true, ready: Cursor::default() }
    }

    /// Returns either one line with a URL, or the text up to the next such line.
    fn next_piece(&mut self) -> Result<Vec<u8>> {
        if !self.has_ended {
            let missing = BLOCK_BYTES - self.pending.len();
            self.has_ended = self.input.by_ref().take(missing as u64).read_to_end(&mut self.pending)? < missing;
        }
        let text = &self.pending[..];
        let line_start = |at: usize| memrchr(b'\n', &text[..at]).map(|end| end + 1);
        let is_description =
            |name: &[u8]| name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-.;_=".contains(byte));
        let url = memmem::find_iter(text, b":<").find_map(|colon| {
            let start = line_start(colon).or(self.at_line_start.then_some(0))?;
            is_description(&text[start..colon]).then_some((start, colon))
        });
        let (end, replacement) = match url {
            Some((0, colon)) => {
                let end = memchr_iter(b'\n', text).find(|end| text.get(end + 1) != Some(&b' ')).unwrap_or(text.len());
                (end, inlined(&text[..colon], &text[colon + 2..end]))
            }
            Some((start, _)) => (start, None),
            None => (line_start(text.len()).unwrap_or(text.len()), None),
        };
        let taken = &text[..end];
        self.at_line_start = taken.ends_with(b"\n");
        let piece = replacement.unwrap_or_else(|| taken.to_vec());
        self.pending.drain(..end);
        Ok(piece)
    }
}

impl<R: Read> Read for FileUrls<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        if self.ready.position() == self.ready.get_ref().len() as u64 {
            self.ready = Cursor::new(self.next_piece()?);
        }
        self.ready.read(buffer)
    }
}

/// Returns the lines that replace a URL, or `None` if it does not name a local file.
fn inlined(description: &[u8], folded: &[u8]) -> Option<Vec<u8>> {
    let folded = String::from_utf8_lossy(folded);
    let path = local_path(folded.replace('\r', "").replace("\n ", "").trim())?;
    let value = match content(&path) {
        Ok(bytes) => format!(":: {}", STANDARD.encode(bytes)),
        // The quotes escape a line break in the path.
        Err(error) => format!(":< unreadable:{path:?}: {error}"),
    };
    // Comments take the place of the continuation lines. A line of white space may end the record.
    let filler: String =
        folded.split('\n').skip(1).map(|line| if line.trim().is_empty() { "\n " } else { "\n#" }).collect();
    Some([description, value.as_bytes(), filler.as_bytes()].concat())
}

fn local_path(url: &str) -> Option<PathBuf> {
    let (_, rest) = url.split_once(':').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("file"))?;
    let path = match rest.strip_prefix("//") {
        Some(rest) => Some(rest.trim_prefix("localhost")).filter(|path| path.starts_with('/'))?,
        None => rest,
    };
    Some(OsString::from_vec(percent_encoding::percent_decode_str(path).collect()).into())
}

fn content(path: &Path) -> Result<Vec<u8>> {
    // Opening a pipe could block forever.
    if !path.metadata()?.is_file() {
        return Err(Error::other("not a regular file"));
    }
    let mut value = Vec::new();
    if std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut value)? as u64 > FILE_BYTES_MAX {
        return Err(Error::other(format!("larger than {} MiB", FILE_BYTES_MAX >> 20)));
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_urls_are_replaced_wherever_a_block_ends() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "abc").unwrap();
        for length in BLOCK_BYTES - 80..BLOCK_BYTES + 5 {
            let before = format!("l: {}:< file:x\n#a:< file:x\n a:< file:x\n", "x".repeat(length));
            let text = format!("{before}photo:< fi\r\n le://{}\r\ncn: a", file.path().display());
            let read = std::io::read_to_string(FileUrls::new(text.as_bytes())).unwrap();
            assert_eq!(read.strip_prefix(&before), Some("photo:: YWJj\n#\ncn: a"));
        }
    }
}
