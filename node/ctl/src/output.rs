//! Prints results as tables or JSON, and formats numbers.
//!
//! Text from clients and files must not control a terminal, so all printing goes through here.

use std::io::{ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::{Args, ValueEnum};
use comfy_table::{ContentArrangement, Table, presets};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;

use crate::error::CtlError;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Format {
    #[default]
    Table,
    Json,
}

/// The `--output` option.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct FormatArgs {
    /// Output format
    #[arg(short, long = "output", global = true, value_enum, default_value_t)]
    pub output: Format,
}

/// Creates a table with a header and no borders.
pub fn table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(header.to_vec());
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
}

/// Prints a table without trailing spaces.
pub fn print_table(table: &Table) -> Result<(), CtlError> {
    table.lines().try_for_each(|row| line(row.trim_end()))
}

static READER_HAS_LEFT: AtomicBool = AtomicBool::new(false);

/// Returns whether standard output is a closed pipe, so that an endless command should stop.
pub(crate) fn reader_has_left() -> bool {
    READER_HAS_LEFT.load(Ordering::Relaxed)
}

/// Escapes the characters that could forge a line, control a terminal or reorder text. JSON stays
/// valid, because the notation is the same.
pub fn escaped(text: &str) -> String {
    escaped_except(text, &[])
}

fn escaped_except(text: &str, kept: &[char]) -> String {
    let mut safe = String::with_capacity(text.len());
    for next in text.chars() {
        let is_control = next.is_control() || matches!(next, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_control && !kept.contains(&next) {
            safe.push_str(&format!("\\u{:04x}", u32::from(next)));
        } else {
            safe.push(next);
        }
    }
    safe
}

/// Prints `text` and a newline. Control characters other than newlines and tabs are [`escaped`].
pub fn line(text: &str) -> Result<(), CtlError> {
    write_line(&escaped_except(text, &['\n', '\t']))
}

/// Prints a line that another command reads back, and that is therefore escaped only on terminals.
pub(crate) fn exact_line(text: &str) -> Result<(), CtlError> {
    if std::io::stdout().is_terminal() { line(text) } else { write_line(text) }
}

fn write_line(text: &str) -> Result<(), CtlError> {
    match writeln!(std::io::stdout(), "{text}") {
        // After `| head`, the command still completes its work and exits with its own verdict.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            READER_HAS_LEFT.store(true, Ordering::Relaxed);
            Ok(())
        }
        written => written.map_err(|error| CtlError::stdout(&error)),
    }
}

/// Prints a [`line()`] for a command whose work must continue even if its output fails.
pub fn say(text: &str) {
    line(text).unwrap_or_else(|error| note(&error.to_string()));
}

/// Prints a [`line()`] to standard error. There is no place to report a failure.
pub fn note(text: &str) {
    let _ = writeln!(std::io::stderr(), "{}", escaped_except(text, &['\n', '\t']));
}

/// Prints each of a node's warnings as a [`note()`].
pub fn warn(warnings: &[String]) {
    warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
}

/// Returns whether the reader of a pipe has left, without a write that would show it.
pub(crate) fn has_no_reader(output: impl AsFd) -> bool {
    poll(&mut [PollFd::new(&output, PollFlags::empty())], Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// Pretty-prints a value as JSON.
pub fn json<T: Serialize>(value: &T) -> Result<(), CtlError> {
    let text = serde_json::to_string_pretty(value).map_err(|error| CtlError::Local(error.to_string()))?;
    line(&text)
}

/// Formats `1234567` as `1,234,567`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a count with its noun: `1 error`, `2 errors`.
pub fn counted(number: u64, noun: &str, plural: &str) -> String {
    format!("{} {}", grouped(number), if number == 1 { noun } else { plural })
}

/// Formats a size with a binary unit, such as `1.50 MiB`.
pub fn bytes(number: u64) -> String {
    indicatif::BinaryBytes(number).to_string()
}

/// The placeholder for an unknown value.
pub const NOTHING: &str = "-";

/// Formats an amount with [`grouped`], or returns [`NOTHING`] if it is unknown.
pub fn known(number: Option<u64>) -> String {
    number.map_or_else(|| NOTHING.to_owned(), grouped)
}

/// Formats a node id. An id is a name rather than an amount, so its digits are not grouped.
pub(crate) fn id(id: Option<u64>) -> String {
    id.map_or_else(|| NOTHING.to_owned(), |id| id.to_string())
}

/// Quotes `text` for the shell if necessary, for commands that the user will paste.
pub fn shell_word(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/.,=_-+:@".contains(&byte);
    if !text.is_empty() && text.bytes().all(is_plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_not_grouped() {
        assert_eq!([id(Some(1622)), id(None)], ["1622", NOTHING]);
    }

    #[test]
    fn amounts_are_grouped() {
        for (number, text) in [(0, "0"), (999, "999"), (1000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(grouped(number), text);
        }
    }
}
