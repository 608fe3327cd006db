//! Prints changes as text, JSON or LDIF.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::ops::ControlFlow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bindery_proto::admin::{HistoryReply, RecordedChange, RecordedValues};
use bytes::Bytes;
use serde_json::{Value, json};
use time::{Duration, OffsetDateTime};

use crate::error::CtlError;
use crate::output::{self, Format, escaped};

/// Prints a reply. Breaks if the reader of the output has left, as `head` does.
pub fn reply(reply: &HistoryReply, format: Format) -> Result<ControlFlow<()>, CtlError> {
    if let Some(begins_us) = reply.begins_us {
        output::note(&format!("the history reaches back only to {}", time(begins_us)));
    }
    for warning in &reply.warnings {
        output::note(&format!("warning: {}", escaped(warning)));
    }
    match write(reply, format) {
        Ok(()) => Ok(ControlFlow::Continue(())),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(ControlFlow::Break(())),
        Err(error) => Err(CtlError::stdout(&error)),
    }
}

fn write(reply: &HistoryReply, format: Format) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    if out.get_ref().is_terminal() {
        let lines: Vec<_> = String::from_utf8_lossy(&reply.ldif).split('\n').map(escaped).collect();
        out.write_all(lines.join("\n").as_bytes())?;
    } else {
        out.write_all(&reply.ldif)?;
    }
    for change in &reply.changes {
        match format {
            Format::Json => writeln!(out, "{}", escaped(&to_json(change).to_string()))?,
            Format::Table => write_text(change, &mut out)?,
        }
    }
    out.flush()
}

/// Formats a time exactly, so that it can be passed to `--since` and `--until`.
fn time(time_us: u64) -> String {
    let time =
        OffsetDateTime::UNIX_EPOCH.saturating_add(Duration::microseconds(time_us.try_into().unwrap_or(i64::MAX)));
    let (hour, minute, second, micro) = time.to_hms_micro();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{micro:06}Z", time.date())
}

fn write_text(change: &RecordedChange, out: &mut impl Write) -> io::Result<()> {
    let mut line = |text: &str| writeln!(out, "{}", escaped(text));
    line(format!("{}  change {}  {} {}", time(change.time_us), change.index, change.kind, change.dn).trim_end())?;
    let origin = [("by", &change.by), ("through", &change.proxy), ("from", &change.client), ("on", &change.node)];
    let known = origin.iter().filter(|(_, value)| !value.is_empty());
    line(&known.map(|(label, value)| format!("  {label} {value}")).collect::<Vec<_>>().concat())?;
    if !change.session.is_empty() {
        line(&format!("  session {}", change.session))?;
    }
    if let Some(index) = change.caused_by {
        line(&format!("  follows from change {index}"))?;
    } else if change.cause == "login" {
        line("  records a login attempt")?;
    }
    if let Some(old_dn) = &change.old_dn {
        line(&format!("  was {old_dn}"))?;
    }
    for RecordedValues { name, removed, added, secret, too_large } in &change.attributes {
        if *secret || *too_large {
            line(&format!("  ~ {name} ({}, not recorded)", if *secret { "secret" } else { "too large" }))?;
        }
        for (sign, value) in removed.iter().map(|value| ('-', value)).chain(added.iter().map(|value| ('+', value))) {
            line(&match std::str::from_utf8(value) {
                Ok(text) => format!("  {sign} {name}: {text}"),
                Err(_) => format!("  {sign} {name} (binary, {})", output::bytes(value.len() as u64)),
            })?;
        }
    }
    line("")
}

fn to_json(change: &RecordedChange) -> Value {
    let value = |value: &Bytes| match std::str::from_utf8(value) {
        Ok(text) => json!(text),
        Err(_) => json!({ "base64": STANDARD.encode(value) }),
    };
    let attribute = |own: &RecordedValues| {
        json!({
            "name": own.name,
            "removed": own.removed.iter().map(value).collect::<Value>(),
            "added": own.added.iter().map(value).collect::<Value>(),
            "secret": own.secret,
            "too_large": own.too_large,
        })
    };
    json!({
        "time": time(change.time_us),
        "index": change.index,
        "cookie": change.cookie,
        "kind": change.kind,
        "cause": change.cause,
        "caused_by": change.caused_by,
        "by": change.by,
        "proxy": change.proxy,
        "session": change.session,
        "client": change.client,
        "node": change.node,
        "dn": change.dn,
        "old_dn": change.old_dn,
        "uuid": change.uuid,
        "attributes": change.attributes.iter().map(attribute).collect::<Value>(),
    })
}
