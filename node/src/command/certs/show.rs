//! Reads existing certificates and implements `bindery certs show`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};

use bindery_ctl::output;
use bindery_ctl::tls::{Identity, certificates, expiry_unix_s};
use tokio_rustls::rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::host::time::now_s;
use crate::tls::revocation::serial_of;

pub const DAY_S: i64 = 24 * 3600;

/// The relevant fields of an existing certificate.
pub struct Present {
    pub identity: Result<Identity, String>,
    pub dns: Vec<String>,
    pub addresses: Vec<IpAddr>,
    pub expires_unix_s: i64,
    pub der: CertificateDer<'static>,
}

impl Present {
    pub fn days_left(&self) -> i64 {
        (self.expires_unix_s - now_s().cast_signed()).div_euclid(DAY_S)
    }
}

/// Reads the first certificate in a file.
pub fn read(path: &Path) -> Result<Present, String> {
    let der = certificates(path).map_err(|error| error.to_string())?.swap_remove(0);
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let (mut dns, mut addresses) = (Vec::new(), Vec::new());
    {
        let (_, parsed) = X509Certificate::from_der(&der).map_err(|error| failed(&error))?;
        let names = parsed.subject_alternative_name().map_err(|error| failed(&error))?;
        for name in names.map(|names| names.value.general_names.as_slice()).unwrap_or_default() {
            match name {
                GeneralName::DNSName(name) => dns.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => addresses.extend(address(bytes)),
                _ => {}
            }
        }
    }
    let expires_unix_s = expiry_unix_s(&der).map_err(|error| failed(&error))?;
    Ok(Present { identity: Identity::of(&der), dns, addresses, expires_unix_s, der })
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    if let Ok(bytes) = <[u8; 4]>::try_from(bytes) {
        return Some(Ipv4Addr::from(bytes).into());
    }
    <[u8; 16]>::try_from(bytes).ok().map(|bytes| Ipv6Addr::from(bytes).into())
}

/// Returns the subdirectories of `dir` that contain a certificate, sorted by name.
pub fn directories(dir: &Path) -> Result<Vec<PathBuf>, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", dir.display());
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.join("tls.crt").is_file() {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// Prints one line for each certificate.
pub fn run(paths: &[PathBuf]) -> Result<(), String> {
    for path in paths {
        if !path.is_dir() {
            print_certificate(path)?;
            continue;
        }
        let own = ["ca.crt", "tls.crt"].map(|name| path.join(name)).into_iter().filter(|path| path.is_file());
        let below = directories(path)?.into_iter().map(|dir| dir.join("tls.crt"));
        let files: Vec<PathBuf> = own.chain(below).collect();
        if files.is_empty() {
            return Err(format!("{}: no certificates found", path.display()));
        }
        files.iter().try_for_each(|file| print_certificate(file))?;
    }
    Ok(())
}

fn print_certificate(path: &Path) -> Result<(), String> {
    let present = read(path)?;
    let who = present
        .identity
        .as_ref()
        .map_or_else(|_| "an authority, or a certificate without a role".to_owned(), Identity::to_string);
    let end = match present.days_left() {
        left if left < 0 => "EXPIRED".to_owned(),
        left => format!("good for {left} days"),
    };
    let hosts = present.dns.iter().cloned().chain(present.addresses.iter().map(ToString::to_string));
    let serial = serial_of(&present.der).unwrap_or_default();
    output::say(&format!("{}: {who}; {end}; {}; serial {serial}", path.display(), hosts.collect::<Vec<_>>().join(" ")));
    Ok(())
}
