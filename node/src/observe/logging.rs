//! Sets up the log. Text from clients can neither forge a line nor control a terminal.

use std::io::{self, IsTerminal, Write};

use bindery_ctl::output::escaped;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

use crate::config::{Log, LogFormat};

/// Sends the log to standard error.
pub fn start(log: &Log) {
    // The audit log stays enabled regardless of the log level.
    let filter =
        format!("{},bindery::audit=info", log.directives).parse::<EnvFilter>().expect("validated by config::load");
    // A failed write, as on a full disk, would be reported to the same file and then panic.
    let builder = tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(filter);
    match log.format {
        LogFormat::Text => {
            builder.with_ansi(io::stderr().is_terminal()).with_writer(io::stderr).fmt_fields(EscapedFields).init()
        }
        LogFormat::Json => builder.with_writer(|| EscapedJson).json().flatten_event(true).init(),
    }
}

/// Escapes only the fields, because the rest of a line may be coloured.
struct EscapedFields;

impl<'a> FormatFields<'a> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'a>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escaped(&text))
    }
}

/// Escapes the control characters that JSON permits. Each write is one whole line.
struct EscapedJson;

impl Write for EscapedJson {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let safe = escaped(&String::from_utf8_lossy(line.trim_ascii_end())) + "\n";
        io::stderr().write_all(safe.as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
