//! Formats DNs with minimal escaping (RFC 4514, 2.4). Equal `Dn` values give equal strings.
//!
//! The alternate form, `{:#}`, escapes as slapd does: always in hex, and `=` too.

use std::fmt;

use super::{Ava, Dn, Rdn};

impl fmt::Display for Dn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, rdn) in self.rdns.iter().enumerate() {
            if at > 0 {
                f.write_str(",")?;
            }
            rdn.fmt(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for Rdn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, ava) in self.avas.iter().enumerate() {
            if at > 0 {
                f.write_str("+")?;
            }
            ava.fmt(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for Ava {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.attribute)?;
        f.write_str("=")?;
        let mut at = 0;
        // Escape invalid UTF-8 byte by byte, so that every value round-trips.
        for chunk in self.value.utf8_chunks() {
            let text = chunk.valid();
            let mut written = 0;
            for (start, character) in text.char_indices() {
                let end = start + character.len_utf8();
                if is_escaped(character, at + start == 0, at + end == self.value.len())
                    || character == '=' && f.alternate()
                {
                    f.write_str(&text[written..start])?;
                    write_escaped(f, character)?;
                    written = end;
                }
            }
            f.write_str(&text[written..])?;
            for octet in chunk.invalid() {
                write!(f, "\\{octet:02X}")?;
            }
            at += text.len() + chunk.invalid().len();
        }
        Ok(())
    }
}

/// Returns whether a character needs escaping at this position in a value (RFC 4514, 2.4).
/// Escaping control characters is optional, but keeps a DN from breaking a log line.
fn is_escaped(character: char, first: bool, last: bool) -> bool {
    match character {
        '"' | '+' | ',' | ';' | '<' | '>' | '\\' => true,
        '#' => first,
        ' ' => first || last,
        _ => character.is_ascii_control(),
    }
}

fn write_escaped(f: &mut fmt::Formatter<'_>, character: char) -> fmt::Result {
    if character.is_ascii_control() || f.alternate() {
        write!(f, "\\{:02X}", u32::from(character))
    } else {
        write!(f, "\\{character}")
    }
}
