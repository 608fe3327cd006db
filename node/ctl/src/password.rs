//! Reads a password from a file, a pipe, or the terminal with echo turned off.

use std::io::{BufRead, IsTerminal, Read, Write};
use std::path::Path;

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::error::CtlError;
use crate::{output, text_file};

/// Longer than any real password.
const MAX_BYTES: u64 = 4096;

/// Extracts the password from the content of a file.
///
/// Editors and PowerShell may add a byte order mark or blank lines, or save the file as UTF-16.
/// Spaces are part of the password.
pub fn decode(content: &[u8]) -> Vec<u8> {
    let converted = text_file::from_utf16(content);
    let text = converted.as_ref().map_or(content, String::as_bytes);
    let text = text.trim_prefix("\u{feff}".as_bytes());
    let text = text.trim_suffix(b"\n\x1a");
    let is_line_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
    let (first, last) = (text.len() - text.trim_ascii_start().len(), text.trim_ascii_end().len());
    let start = text[..first].iter().rposition(is_line_end).map_or(0, |at| at + 1);
    let end = text[last..].iter().position(is_line_end).map_or(text.len(), |at| last + at);
    text.get(start..end).unwrap_or_default().to_vec()
}

/// Reads a password from a file, or from standard input for "-".
pub fn from_file(path: &Path) -> Result<Vec<u8>, CtlError> {
    if path.as_os_str() == "-" {
        return read_bounded(std::io::stdin().lock(), "standard input");
    }
    let file = std::fs::File::open(path).map_err(|error| CtlError::file(path, &error))?;
    read_bounded(file, &path.display().to_string())
}

fn read_bounded(input: impl Read, what: &str) -> Result<Vec<u8>, CtlError> {
    let mut content = Vec::new();
    let read = input.take(MAX_BYTES + 1).read_to_end(&mut content);
    read.map_err(|error| CtlError::Local(format!("{what}: {error}")))?;
    if content.len() as u64 > MAX_BYTES {
        return Err(CtlError::Local(format!("{what}: the password is longer than {MAX_BYTES} bytes")));
    }
    text_file::refuse_other_formats(&content).map_err(|error| CtlError::Local(format!("{what}: {error}")))?;
    let password = decode(&content);
    if password.is_empty() {
        return Err(CtlError::Local(format!("{what}: the password is empty")));
    }
    // On Windows, `echo secret > file` writes the space too. But a space may be intended.
    if password.trim_ascii() != password {
        output::note(&format!("warning: {what}: the space at the start or end is part of the password"));
    } else if password.contains(&b'\n') {
        output::note(&format!("warning: {what}: all lines together are the password"));
    }
    Ok(password)
}

/// Prompts twice for a new password, or reads it from standard input if that is not a terminal.
pub fn new_password(prompt: &str) -> Result<Vec<u8>, CtlError> {
    if !std::io::stdin().is_terminal() {
        return read_bounded(std::io::stdin().lock(), "standard input");
    }
    let first = read_from_terminal(&format!("{prompt}: "))?;
    let second = read_from_terminal(&format!("{prompt}, again: "))?;
    if first != second {
        return Err(CtlError::Local("the two passwords differ; nothing was changed".into()));
    }
    Ok(first)
}

/// Turns terminal echo off until dropped.
struct EchoOff {
    before: rustix::termios::Termios,
}

impl EchoOff {
    fn new() -> Result<EchoOff, rustix::io::Errno> {
        let before = tcgetattr(std::io::stdin())?;
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        tcsetattr(std::io::stdin(), OptionalActions::Flush, &silent)?;
        Ok(EchoOff { before })
    }
}

impl Drop for EchoOff {
    fn drop(&mut self) {
        // Nothing more can be done if the terminal is gone.
        let _ = tcsetattr(std::io::stdin(), OptionalActions::Now, &self.before);
    }
}

fn read_from_terminal(prompt: &str) -> Result<Vec<u8>, CtlError> {
    let failed = |error: std::io::Error| CtlError::Local(format!("terminal: {error}"));
    let mut err = std::io::stderr();
    write!(err, "{prompt}").and_then(|()| err.flush()).map_err(failed)?;
    let mut line = Vec::new();
    {
        let _silent = EchoOff::new().map_err(|errno| failed(errno.into()))?;
        std::io::stdin().lock().take(MAX_BYTES).read_until(b'\n', &mut line).map_err(failed)?;
    }
    // The user's newline was not echoed.
    writeln!(err).map_err(failed)?;
    let password = decode(&line);
    if password.is_empty() {
        return Err(CtlError::Local("the password is empty; nothing was changed".into()));
    }
    Ok(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn u28_empty_lines_and_encodings_are_not_part_of_the_password() {
        for (content, password) in [
            (&b"secret\n"[..], &b"secret"[..]),
            (b"secret\r\n", b"secret"),
            (b"\r\na \r\n \n", b"a "),
            (b" a ", b" a "),
            (b"a\nb\n", b"a\nb"),
            (b"\xef\xbb\xbfa\r", b"a"),
            (b"\xff\xfe\xe4\0\r\0\n\0", "ä".as_bytes()),
            (b"\xfe\xff\0a", b"a"),
            (b"a\0b\0", b"ab"),
            (b"\xe4\xff", b"\xe4\xff"),
            (b"\n\n", b""),
        ] {
            assert_eq!(decode(content), password);
        }
    }

    #[test]
    fn empty_and_huge_files_are_refused() {
        assert!(read_bounded(&b"\n"[..], "f").unwrap_err().to_string().contains("empty"));
        assert!(read_bounded(&vec![b'a'; 5000][..], "f").unwrap_err().to_string().contains("longer than"));
    }
}
