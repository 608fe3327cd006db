//! Finds certificates and keys in PEM and DER files.
//!
//! The reader of rustls silently skips a block that does not start its line. This one ignores the
//! layout, as RFC 7468 allows, and reports every incomplete block.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{CertificateRevocationList, FromDer, X509Certificate};

use crate::text_file;

const DASHES: &str = "-----";
const ENCRYPTED: &str = "the key is encrypted; remove the passphrase with \"openssl pkey -in FILE -out NEW\"";
const PKCS7: &str = "this is a PKCS#7 bundle; convert it with \"openssl pkcs7 -print_certs -in FILE -out NEW\"";
/// The start of every PKCS object identifier, 1.2.840.113549.1, in DER.
const PKCS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01";
/// The first byte of a certificate or a revocation list in DER.
const SEQUENCE: u8 = 0x30;
/// A container names its type within this many bytes.
const HEADER_BYTES: usize = 32;

struct Block {
    line: usize,
    label: String,
    body: String,
}

impl Block {
    fn error(&self, why: &str) -> String {
        format!("line {}: {why}", self.line)
    }

    fn damaged(&self) -> String {
        self.error("the block that starts here is damaged or incomplete; copy it again")
    }

    fn der(&self) -> Result<Vec<u8>, String> {
        // Text that was copied out of JSON has its line ends spelt out.
        let body: String = self.body.replace("\\r", "").replace("\\n", "").split_whitespace().collect();
        STANDARD_NO_PAD.decode(body.trim_end_matches('=')).map_err(|_| self.damaged())
    }
}

fn blocks(content: &[u8]) -> Result<Vec<Block>, String> {
    text_file::refuse_other_formats(content).map_err(|error| error.to_string())?;
    // Text between the blocks may have any encoding. Without their NULs, blocks in UTF-16 are
    // ASCII, even if they were appended to a file in another encoding.
    let text = String::from_utf8_lossy(content).replace(['\0', '\u{feff}', '\u{fffd}'], "").replace("\r\n", "\n");
    let (mut blocks, mut open, mut commented_out) = (Vec::new(), None::<Block>, false);
    for (number, line) in (1..).zip(text.split(['\r', '\n'])) {
        if line.trim_start().starts_with('#') {
            commented_out |= line.contains("BEGIN ");
            continue;
        }
        if line.contains("–BEGIN ") || line.contains("—BEGIN ") {
            return Err(format!("line {number}: replace the typographic dashes with five hyphens"));
        }
        let has_marker = line.contains(DASHES);
        for part in line.split(DASHES) {
            if let Some(label) = part.strip_prefix("BEGIN ").filter(|_| has_marker) {
                commented_out = false;
                let block = Block { line: number, label: label.trim().to_owned(), body: String::new() };
                if let Some(unfinished) = open.replace(block) {
                    return Err(unfinished.damaged());
                }
            } else if has_marker && part.starts_with("END ") {
                if open.is_none() && !commented_out {
                    return Err(format!("line {number}: this block has no line \"{DASHES}BEGIN ...{DASHES}\""));
                }
                blocks.extend(open.take());
            } else if let Some(block) = &mut open {
                block.body.push_str(part);
            }
        }
    }
    open.map_or(Ok(blocks), |unfinished| Err(unfinished.damaged()))
}

/// A file without the certificates and revocation lists that it has in DER, and those.
#[derive(Default)]
struct Parts<'a> {
    text: Vec<u8>,
    certificates: Vec<&'a [u8]>,
    lists: Vec<&'a [u8]>,
    /// Something begins like one of them, but is neither.
    has_damage: bool,
}

/// Returns whether `bytes` begin with a long SEQUENCE that has another one inside.
fn begins_signed(bytes: &[u8]) -> bool {
    matches!(bytes, [SEQUENCE, length @ 0x81..=0x83, rest @ ..] if rest.get(usize::from(length - 0x80)) == Some(&SEQUENCE))
}

impl Parts<'_> {
    /// People join files with `cat`, so DER may begin wherever another file could have ended.
    fn of(content: &[u8]) -> Parts<'_> {
        if container(content).is_some() {
            return Parts { text: content.to_vec(), ..Parts::default() };
        }
        let (mut parts, mut rest, mut may_begin) = (Parts::default(), content, true);
        while let Some((byte, tail)) = rest.split_first() {
            let (found, after) = if !may_begin || *byte != SEQUENCE {
                (None, tail)
            } else if let Ok((after, _)) = X509Certificate::from_der(rest) {
                (Some(&mut parts.certificates), after)
            } else if let Ok((after, _)) = CertificateRevocationList::from_der(rest) {
                (Some(&mut parts.lists), after)
            } else {
                parts.has_damage |= begins_signed(rest);
                (None, tail)
            };
            // A file in UTF-16 may end with NUL.
            let is_blank = *byte == 0 || byte.is_ascii_whitespace();
            may_begin = found.is_some() || matches!(byte, b'\n' | b'-') || may_begin && is_blank;
            match found {
                Some(found) => found.push(&rest[..rest.len() - after.len()]),
                None => parts.text.push(*byte),
            }
            rest = after;
        }
        parts
    }
}

/// Returns the certificates in a file. Fails if there are none.
pub(super) fn certificates(content: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let Parts { text, certificates, .. } = Parts::of(content);
    let mut found: Vec<CertificateDer<'static>> = certificates.into_iter().map(|der| der.to_vec().into()).collect();
    let blocks = blocks(&text)?;
    for block in &blocks {
        if matches!(block.label.as_str(), "CERTIFICATE" | "X509 CERTIFICATE" | "X.509 CERTIFICATE") {
            let der = block.der()?;
            X509Certificate::from_der(&der).map_err(|_| container(&der).unwrap_or_else(|| block.damaged()))?;
            found.push(der.into());
        }
    }
    // Anything else after DER is probably a certificate that was cut off.
    let has_remains = blocks.is_empty() && !text.trim_ascii().is_empty();
    if found.is_empty() || has_remains { Err(missing("certificate", &text, &blocks)) } else { Ok(found) }
}

/// Returns the certificate revocation lists in a file, in DER.
pub(super) fn revocation_lists(content: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let Parts { text, lists, has_damage, .. } = Parts::of(content);
    // Skipping it would admit every certificate that it revokes.
    if has_damage {
        return Err("a revocation list or certificate in DER is damaged or incomplete; copy it again".to_owned());
    }
    let blocks = blocks(&text)?;
    let in_pem = blocks.iter().filter(|block| block.label == "X509 CRL").map(Block::der);
    lists.into_iter().map(|der| Ok(der.to_vec())).chain(in_pem).collect()
}

/// Returns the first private key in a file.
pub(super) fn key(content: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    if let Some(advice) = container(content) {
        return Err(advice);
    }
    if let Ok(key) = PrivateKeyDer::try_from(content) {
        return Ok(key.clone_key());
    }
    let blocks = blocks(content)?;
    let is_key = |block: &&Block| matches!(block.label.as_str(), "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY");
    let block = blocks.iter().find(is_key).ok_or_else(|| missing("private key", content, &blocks))?;
    if block.body.contains("Proc-Type:") {
        return Err(block.error(ENCRYPTED));
    }
    PrivateKeyDer::try_from(block.der()?).map_err(|_| block.damaged())
}

/// Explains what a file holds instead of the `wanted` item.
fn missing(wanted: &str, content: &[u8], blocks: &[Block]) -> String {
    let advice = |block: &Block| {
        Some(block.error(match block.label.as_str() {
            "ENCRYPTED PRIVATE KEY" => ENCRYPTED,
            "PKCS7" => PKCS7,
            "TRUSTED CERTIFICATE" => "remove OpenSSL's trust settings with \"openssl x509 -in FILE -out NEW\"",
            label if label.ends_with("REQUEST") => "this is a signing request; use the certificate issued for it",
            _ => return None,
        }))
    };
    container(content).or_else(|| blocks.iter().find_map(advice)).unwrap_or_else(|| match blocks.first() {
        Some(block) => block.error(&format!("expected a {wanted}, found {:?}; is this the right file?", block.label)),
        None => format!("the file contains no PEM {wanted} (\"{DASHES}BEGIN ...\"), and is not valid DER either"),
    })
}

/// Recognises the binary containers that Windows and Java export, and says how to convert them.
fn container(content: &[u8]) -> Option<String> {
    if content.starts_with(b"\xfe\xed\xfe\xed") {
        return Some("this is a Java keystore; export the certificate and the key as PEM".to_owned());
    }
    let mut identifiers = content.get(..HEADER_BYTES)?.windows(PKCS.len() + 2);
    Some(match identifiers.find_map(|bytes| bytes.strip_prefix(PKCS))? {
        [7, 1] => "this is a PKCS#12 file; convert it with \"openssl pkcs12 -nodes -in FILE -out NEW\"".to_owned(),
        [7, 2] => format!("{PKCS7}, adding \"-inform DER\" for a binary file"),
        [5 | 12, _] => ENCRYPTED.to_owned(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_block_is_lost_unless_it_is_commented_out() {
        let block = "-----BEGIN X-----\nAAAA\n-----END X-----";
        let count = |text: String| blocks(text.as_bytes()).map(|blocks| blocks.len());
        assert_eq!(count(block.repeat(2)), Ok(2));
        assert_eq!(count(format!("#{block}\n{block}")), Ok(1));
        assert!(count(format!("{block}\n{}", &block[1..])).unwrap_err().starts_with("line 6"));
        assert!(count(format!("{block}\n{}", &block[..20])).unwrap_err().starts_with("line 4"));
    }
}
