//! Parses DN strings (RFC 4514), including the older forms of RFC 2253 and RFC 1779.

use super::{Ava, Dn, MAX_AVAS, MAX_DN_BYTES, MAX_RDNS, Rdn};
use crate::error::DnError;
use crate::oid::is_numeric_oid;

impl Dn {
    /// Parses the string form of RFC 4514. Also accepts the older forms of RFC 2253 and RFC 1779:
    /// quoted values, `;` between RDNs, spaces around separators and the `OID.` prefix.
    pub fn parse(text: impl AsRef<[u8]>) -> Result<Self, DnError> {
        dn(text.as_ref())
    }
}

impl std::str::FromStr for Dn {
    type Err = DnError;

    fn from_str(text: &str) -> Result<Self, DnError> {
        Self::parse(text)
    }
}

impl Rdn {
    /// Parses exactly one RDN.
    pub fn parse(text: impl AsRef<[u8]>) -> Result<Self, DnError> {
        let mut dn = Dn::parse(text)?;
        match dn.rdns.pop() {
            Some(rdn) if dn.rdns.is_empty() => Ok(rdn),
            _ => Err(DnError::Syntax { at: 0, reason: "expected exactly one RDN" }),
        }
    }

    /// Parses the first RDN of a DN and returns it with the unparsed DN of the parent. Reuses the
    /// buffers of `spare`.
    pub fn parse_first(text: &str, spare: Option<Rdn>) -> Result<(Self, &str), DnError> {
        if text.len() > MAX_DN_BYTES {
            return Err(DnError::TooLarge { limit: MAX_DN_BYTES, unit: "bytes" });
        }
        let mut parser = Parser { text: text.as_bytes(), at: 0 };
        let (rdn, _) = parser.rdn(spare.map(|spare| spare.avas).unwrap_or_default())?;
        // Separators are ASCII, so `parser.at` is on a character boundary.
        Ok((rdn, text.get(parser.at..).unwrap_or_default()))
    }
}

/// Parses a whole DN.
fn dn(text: &[u8]) -> Result<Dn, DnError> {
    if text.len() > MAX_DN_BYTES {
        return Err(DnError::TooLarge { limit: MAX_DN_BYTES, unit: "bytes" });
    }
    let mut parser = Parser { text, at: 0 };
    parser.skip_spaces();
    if parser.peek().is_none() {
        return Ok(Dn::root());
    }
    let mut rdns = Vec::with_capacity(4);
    loop {
        let (rdn, more) = parser.rdn(Vec::new())?;
        if rdns.len() == MAX_RDNS {
            return Err(DnError::TooLarge { limit: MAX_RDNS, unit: "RDNs" });
        }
        rdns.push(rdn);
        if !more {
            return Dn::new(rdns);
        }
    }
}

struct Parser<'a> {
    text: &'a [u8],
    at: usize,
}

impl Parser<'_> {
    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    fn skip_spaces(&mut self) {
        // A folded or pasted DN may have line breaks between RDNs. RFC 1779 allowed them.
        while matches!(self.peek(), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.at += 1;
        }
    }

    fn fail<T>(&self, reason: &'static str) -> Result<T, DnError> {
        Err(DnError::Syntax { at: self.at, reason })
    }

    /// Parses one RDN into the buffers of `avas`. The flag is true if another RDN follows.
    fn rdn(&mut self, mut avas: Vec<Ava>) -> Result<(Rdn, bool), DnError> {
        let mut spare = avas.drain(..).next();
        avas.reserve_exact(1);
        loop {
            if avas.len() == MAX_AVAS {
                return Err(DnError::TooLarge { limit: MAX_AVAS, unit: "values in one RDN" });
            }
            avas.push(self.ava(spare.take().unwrap_or_else(|| Ava::new("", [])))?);
            match self.peek() {
                None => return Ok((Rdn::new(avas)?, false)),
                Some(b'+') => self.at += 1,
                Some(b',' | b';') => {
                    self.at += 1;
                    return Ok((Rdn::new(avas)?, true));
                }
                Some(_) => return self.fail("expected ',', '+' or the end"),
            }
        }
    }

    fn ava(&mut self, Ava { mut attribute, value }: Ava) -> Result<Ava, DnError> {
        self.skip_spaces();
        attribute.clear();
        attribute.extend(self.attribute_type()?.iter().map(|ascii| char::from(*ascii)));
        self.skip_spaces();
        if self.peek() != Some(b'=') {
            return self.fail("expected '=' after the attribute type");
        }
        self.at += 1;
        self.skip_spaces();
        let value = match self.peek() {
            Some(b'#') => self.hex_value()?,
            Some(b'"') => self.quoted_value()?,
            _ => self.string_value(value)?,
        };
        self.skip_spaces();
        Ok(Ava { attribute, value })
    }

    /// Parses `descr / numericoid` and drops the `OID.` prefix of RFC 1779. Accepts underscores,
    /// as other servers do.
    fn attribute_type(&mut self) -> Result<&[u8], DnError> {
        if self.text[self.at..].get(..4).is_some_and(|prefix| prefix.eq_ignore_ascii_case(b"oid."))
            && self.text.get(self.at + 4).is_some_and(u8::is_ascii_digit)
        {
            self.at += 4;
        }
        let start = self.at;
        match self.peek() {
            Some(byte) if byte.is_ascii_alphabetic() => {
                while self.peek().is_some_and(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')) {
                    self.at += 1;
                }
            }
            Some(byte) if byte.is_ascii_digit() => {
                while self.peek().is_some_and(|byte| byte.is_ascii_digit() || byte == b'.') {
                    self.at += 1;
                }
                if !is_numeric_oid(&self.text[start..self.at]) {
                    self.at = start;
                    return self.fail("expected an attribute type");
                }
            }
            _ => return self.fail("expected an attribute type"),
        }
        Ok(&self.text[start..self.at])
    }

    /// Parses `#` followed by a BER element in hex (RFC 4514, 2.4). For a primitive string,
    /// returns the content, which is also its LDAP encoding. Returns any other element whole.
    fn hex_value(&mut self) -> Result<Vec<u8>, DnError> {
        self.at += 1;
        let mut octets = Vec::new();
        while let Some(octet) = self.hex_pair() {
            octets.push(octet);
        }
        if octets.is_empty() {
            return self.fail("expected pairs of hex digits after '#'");
        }
        Ok(ber_string(&octets).map_or(octets.clone(), <[u8]>::to_vec))
    }

    fn hex_pair(&mut self) -> Option<u8> {
        let high = hex_digit(*self.text.get(self.at)?)?;
        let low = hex_digit(*self.text.get(self.at + 1)?)?;
        self.at += 2;
        Some(high << 4 | low)
    }

    /// Parses a backslash escape.
    fn escape(&mut self) -> Result<u8, DnError> {
        self.at += 1;
        if let Some(octet) = self.hex_pair() {
            return Ok(octet);
        }
        match self.peek() {
            Some(byte @ (b' ' | b'"' | b'#' | b'+' | b',' | b';' | b'<' | b'=' | b'>' | b'\\')) => {
                self.at += 1;
                Ok(byte)
            }
            _ => self.fail("expected two hex digits or a special character after '\\'"),
        }
    }

    /// Parses a quoted value (RFC 2253), in which only `"` and `\` are special.
    fn quoted_value(&mut self) -> Result<Vec<u8>, DnError> {
        self.at += 1;
        let mut value = Vec::new();
        loop {
            match self.peek() {
                None => return self.fail("expected a closing quotation mark"),
                Some(b'"') => {
                    self.at += 1;
                    return Ok(value);
                }
                Some(b'\\') => value.push(self.escape()?),
                Some(byte) => {
                    value.push(byte);
                    self.at += 1;
                }
            }
        }
    }

    fn string_value(&mut self, mut value: Vec<u8>) -> Result<Vec<u8>, DnError> {
        // Most values are plain text up to a separator.
        let rest = &self.text[self.at..];
        let special = |byte: &u8| matches!(byte, b',' | b'+' | b';' | b'\\' | b'"' | b'<' | b'>' | b'\0');
        value.clear();
        value.extend_from_slice(&rest[..rest.iter().position(special).unwrap_or(rest.len())]);
        self.at += value.len();
        // Track the length without unescaped trailing spaces, which are not part of the value.
        let blank = |byte: &u8| matches!(byte, b' ' | b'\n' | b'\r' | b'\t');
        let mut kept = value.iter().rposition(|byte| !blank(byte)).map_or(0, |last| last + 1);
        loop {
            match self.peek() {
                None | Some(b',' | b'+' | b';') => break,
                Some(b'\\') => {
                    value.push(self.escape()?);
                    kept = value.len();
                }
                Some(b'"' | b'<' | b'>') => return self.fail("this character must be escaped"),
                Some(b'\0') => return self.fail("a null octet must be escaped"),
                Some(byte) => {
                    value.push(byte);
                    self.at += 1;
                    if !blank(&byte) {
                        kept = value.len();
                    }
                }
            }
        }
        value.truncate(kept);
        Ok(value)
    }
}

fn hex_digit(byte: u8) -> Option<u8> {
    char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}

/// Returns the content if `octets` is exactly one primitive BER string of definite length.
fn ber_string(octets: &[u8]) -> Option<&[u8]> {
    let (&tag, rest) = octets.split_first()?;
    // OCTET STRING, UTF8String, NumericString, PrintableString, IA5String, VisibleString.
    if !matches!(tag, 0x04 | 0x0c | 0x12 | 0x13 | 0x16 | 0x1a) {
        return None;
    }
    let (&first, rest) = rest.split_first()?;
    if first < 0x80 {
        return (rest.len() == usize::from(first)).then_some(rest);
    }
    let count = usize::from(first & 0x7f);
    if count == 0 || count > 4 || rest.len() < count {
        return None;
    }
    let (length, content) = rest.split_at(count);
    let length = length.iter().fold(0_usize, |sum, &byte| sum << 8 | usize::from(byte));
    (content.len() == length).then_some(content)
}
