//! Sets up the log. Text from clients can neither forge a line nor control a terminal.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;

use bindery_ctl::output::escaped;
use parking_lot::Mutex;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

use super::outlet::Outlet;
use crate::config::{Log, LogFormat};

/// Sends the log to standard error.
pub fn start(log: &Log) {
    // The audit log stays enabled regardless of the log level. So does the access log, which has
    // its own setting, unless a directive names it.
    let filter = format!("bindery::access=info,{},bindery::audit=info", log.directives)
        .parse::<EnvFilter>()
        .expect("validated by config::load");
    // A failed write, as on a full disk, would be reported to the same file and then panic.
    let builder = tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(filter);
    let lines = |is_json, notice| Arc::new(Lines { outlet: Mutex::new(Outlet::new(io::stderr(), notice)), is_json });
    match log.format {
        LogFormat::Text => {
            let builder = builder.with_writer(lines(false, |count| format!("WARN {}\n", dropped(count))));
            builder.with_ansi(io::stderr().is_terminal()).fmt_fields(EscapedFields).init()
        }
        LogFormat::Json => {
            let notice = |count| format!("{}\n", serde_json::json!({ "level": "WARN", "message": dropped(count) }));
            builder.with_writer(lines(true, notice)).json().flatten_event(true).init()
        }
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

/// Standard error. Each write is one whole line.
struct Lines {
    outlet: Mutex<Outlet<io::Stderr>>,
    is_json: bool,
}

impl Write for &Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // JSON permits some control characters.
        let safe = self.is_json.then(|| escaped(&String::from_utf8_lossy(line.trim_ascii_end())) + "\n");
        self.outlet.lock().write_line(safe.as_ref().map_or(line, String::as_bytes)).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn dropped(count: u64) -> String {
    format!("{count} lines of the log were dropped, because nobody read them")
}
