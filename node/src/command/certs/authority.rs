//! The certificate authority (CA) of a cluster.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::time::{Duration, SystemTime};

use bindery_ctl::output;
use bindery_ctl::tls::{Authorities, Identity, Role, TlsError, valid_name};
use bindery_raft::{Randomness, SystemRandomness};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType, SerialNumber, SignatureAlgorithm,
};
use x509_parser::pem::parse_x509_pem;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::owner::Owner;
use super::show::{self, DAY_S, Present};

/// Certificates that expire sooner than this are renewed.
pub const RENEW_BELOW_DAYS: i64 = 30;

const DEFAULT_CLUSTER: &str = "bindery";
/// The CA is long-lived because replacing it means updating every client.
const AUTHORITY_DAYS: u32 = 3650;
/// The CA is renewed early, so that every client can get the new certificate in time.
const AUTHORITY_RENEW_BELOW_DAYS: i64 = 730;
/// By default, the next renewal of a certificate comes too late for a CA with fewer days.
const FOREIGN_WARN_BELOW_DAYS: i64 = 365;
/// Apple allows 825 days, even under a private CA, and the backdating counts.
const APPLE_DAYS_MAX: u32 = 824;
/// Every client supports this algorithm, and it signs quickly.
const KEY_ALGORITHM: &SignatureAlgorithm = &PKCS_ECDSA_P256_SHA256;
/// Certificates are backdated by this much to allow for clock skew.
const CLOCK_SKEW: Duration = Duration::from_secs(3600);
/// RFC 5280 4.1.2.2 allows 20 bytes, including the sign.
const SERIAL_BYTES: usize = 16;
const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const PEM_END: &str = "-----END CERTIFICATE-----";

pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The CA certificate.
    pub pem: String,
    authorities: Authorities,
    /// The name of the cluster.
    pub cluster: String,
    /// Whether the CA was created by `bindery certs` and is due for renewal.
    expires_soon: bool,
    days_left: i64,
}

/// The subject alternative names of a certificate.
pub struct Names {
    identity: Identity,
    dns: Vec<String>,
    addresses: Vec<IpAddr>,
}

impl Names {
    /// Parses `hosts`, the comma-separated names and addresses that LDAP clients connect to. A
    /// node also gets its own name, `localhost` and the loopback addresses.
    pub fn new(identity: Identity, hosts: &str) -> Result<Names, String> {
        let mut names = Names { identity, dns: Vec::new(), addresses: Vec::new() };
        if names.identity.role == Role::Node {
            names.dns = vec![names.identity.name.clone(), "localhost".to_owned()];
            names.addresses = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        }
        for host in hosts.split(',').map(str::trim).filter(|host| !host.is_empty()) {
            match host.parse::<IpAddr>() {
                Ok(address) if !names.addresses.contains(&address) => names.addresses.push(address),
                Ok(_) => {}
                Err(_) if !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.*".contains(&byte)) => {
                    return Err(format!("{host:?} is neither a host name nor an address"));
                }
                Err(_) if !names.dns.iter().any(|name| name == host) => names.dns.push(host.to_owned()),
                Err(_) => {}
            }
        }
        Ok(names)
    }

    /// Adds the names from an existing certificate with the same identity. Rerunning `certs init`
    /// without those names must not drop them, because clients verify them.
    pub fn keep(&mut self, present: &Present) {
        if present.identity.as_ref() != Ok(&self.identity) {
            return;
        }
        for name in &present.dns {
            if !self.dns.contains(name) {
                self.dns.push(name.clone());
            }
        }
        for address in &present.addresses {
            if !self.addresses.contains(address) {
                self.addresses.push(*address);
            }
        }
    }

    /// Returns the hosts of an existing certificate that are not among these names.
    pub fn lacks(&self, present: &Present) -> Vec<String> {
        let dns = present.dns.iter().filter(|name| !self.dns.contains(name)).cloned();
        let addresses = present.addresses.iter().filter(|address| !self.addresses.contains(address));
        dns.chain(addresses.map(ToString::to_string)).collect()
    }

    /// Returns the names of an existing certificate.
    pub fn of(present: &Present) -> Result<Names, String> {
        let identity = present.identity.clone()?;
        Ok(Names { identity, dns: present.dns.clone(), addresses: present.addresses.clone() })
    }
}

fn starting_now(days: u32) -> (SystemTime, SystemTime) {
    let now = SystemTime::now();
    (now - CLOCK_SKEW, now + Duration::from_secs(u64::from(days) * DAY_S as u64))
}

fn common_name(cluster: &str) -> String {
    format!("Bindery authority of {cluster}")
}

/// Returns the certificates in a PEM text, each from its first marker to its last.
fn pem_blocks(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive(PEM_END).filter_map(|part| part.get(part.find(PEM_BEGIN)?..))
}

/// Returns the public key of a PEM certificate, and the time when it expires.
fn key_and_expiry(block: &str) -> Option<(Vec<u8>, i64)> {
    let (_, pem) = parse_x509_pem(block.as_bytes()).ok()?;
    let parsed = pem.parse_x509().ok()?;
    Some((parsed.public_key().raw.to_vec(), parsed.validity().not_after.timestamp()))
}

/// Returns the public keys of the certificates in a PEM text.
fn public_keys(text: &str) -> Vec<Vec<u8>> {
    pem_blocks(text).filter_map(key_and_expiry).map(|(key, _)| key).collect()
}

/// Returns whether the key in `dir` belongs to another certificate, as after an interrupted
/// renewal. A key that its owner has encrypted, or has hidden from this user, may well be right.
pub fn has_foreign_key(dir: &Path) -> bool {
    let key = dir.join("tls.key");
    bindery_ctl::tls::private_key(&key).is_ok() && bindery_ctl::tls::KeyPair::read(&dir.join("tls.crt"), &key).is_err()
}

/// Creates a self-signed CA certificate for `cluster`, in PEM format.
fn ca_certificate(cluster: &str, key: &KeyPair, days: u32) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, cluster);
    params.distinguished_name.push(DnType::CommonName, common_name(cluster));
    // rcgen derives the default from the key, which a renewal keeps. Clients refuse two different
    // certificates with the same issuer and serial number.
    let mut serial = [0; SERIAL_BYTES];
    SystemRandomness.fill(&mut serial);
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let (from, until) = starting_now(days);
    (params.not_before, params.not_after) = (from.into(), until.into());
    Ok(params.self_signed(key)?.pem())
}

impl Authority {
    /// Opens the CA in `dir` and renews its certificate if it expires soon. The key and subject
    /// stay the same, so the certificates that it has issued remain valid.
    pub fn open(dir: &Path) -> Result<Authority, String> {
        let path = dir.join("ca.crt");
        let present = Authority::new(&path, Authority::read_key(dir)?)?;
        if !present.expires_soon {
            // Nodes watch only their own certificates, and a foreign CA is not renewed here.
            let days = present.days_left.max(0);
            if days < FOREIGN_WARN_BELOW_DAYS {
                output::say(&format!(
                    "warning: {} has {days} days left; renew it, or LDAP clients will refuse what it has signed",
                    path.display()
                ));
            }
            return Ok(present);
        }
        let key = Authority::read_key(dir)?;
        let pem = ca_certificate(&present.cluster, &key, AUTHORITY_DAYS);
        let pem = pem.map_err(|error| format!("{}: {error}", path.display()))?;
        let others = pem_blocks(&present.pem).skip(1);
        let pem = others.fold(pem, |pem, other| pem + other + "\n");
        Owner::new(None).write_in(dir, "ca.crt", pem.as_bytes(), false)?;
        output::say(&format!(
            "{}: new certificate for {AUTHORITY_DAYS} days; LDAP clients need it before the old one expires",
            path.display()
        ));
        Authority::new(&path, key)
    }

    fn read_key(dir: &Path) -> Result<KeyPair, String> {
        let path = dir.join("ca.key");
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let key = bindery_ctl::tls::private_key(&path).map_err(|error| error.to_string())?;
        let advice = "signing needs an RSA, P-256, P-384 or Ed25519 key in PKCS#8 form, as \"openssl pkey\" writes it";
        KeyPair::try_from(&key).map_err(|_| failed(&advice))
    }

    /// Loads the CA certificate at `path`, which must match `key`.
    fn new(path: &Path, key: KeyPair) -> Result<Authority, String> {
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let pem = bindery_ctl::text_file::read(path).map_err(|error| error.to_string())?;
        let certificate = show::read(path)?;
        let (cluster, is_own) = {
            let (_, parsed) = X509Certificate::from_der(&certificate.der).map_err(|error| failed(&error))?;
            if parsed.public_key().subject_public_key.data != key.public_key_raw() {
                return Err(failed(&"the certificate does not match ca.key"));
            }
            let cluster = parsed.subject().iter_organization().next().and_then(|name| name.as_str().ok());
            // A foreign CA may have the name of a company there.
            let cluster = cluster.filter(|name| valid_name(name)).unwrap_or(DEFAULT_CLUSTER).to_owned();
            let name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
            let is_own = name == Some(&*common_name(&cluster));
            (cluster, is_own)
        };
        let days_left = certificate.days_left();
        let expires_soon = is_own && days_left < AUTHORITY_RENEW_BELOW_DAYS;
        let issuer = Issuer::from_ca_cert_der(&certificate.der, key).map_err(|error| failed(&error))?;
        let authorities = Authorities::read(path).map_err(|error: TlsError| error.to_string())?;
        Ok(Authority { issuer, pem, authorities, cluster, expires_soon, days_left })
    }

    /// Opens the CA in `dir`, or creates one for `cluster`.
    pub fn open_or_create(dir: &Path, cluster: Option<&str>) -> Result<Authority, String> {
        let path = dir.join("ca.crt");
        if dir.join("ca.key").exists() && !path.exists() {
            return Err(format!(
                "{} is missing: copy it from a node's directory, or delete ca.key if it has signed nothing yet",
                path.display()
            ));
        }
        if path.exists() {
            let authority = Authority::open(dir)?;
            return match cluster {
                Some(cluster) if cluster != authority.cluster => {
                    Err(format!("{} belongs to cluster {:?}, not {cluster:?}", path.display(), authority.cluster))
                }
                _ => Ok(authority),
            };
        }
        let cluster = cluster.unwrap_or(DEFAULT_CLUSTER);
        let failed = |error: rcgen::Error| format!("{}: {error}", path.display());
        let key = KeyPair::generate_for(KEY_ALGORITHM).map_err(failed)?;
        let pem = ca_certificate(cluster, &key, AUTHORITY_DAYS).map_err(failed)?;
        // Write the key first, because a certificate without its key is useless.
        let owner = Owner::new(None);
        owner.write_in(dir, "ca.key", key.serialize_pem().as_bytes(), true)?;
        owner.write_in(dir, "ca.crt", pem.as_bytes(), false)?;
        output::say(&format!("{}: new authority for cluster {cluster:?}", path.display()));
        Authority::new(&path, key)
    }

    /// Returns the new content for a file that holds an earlier certificate of this CA. Other
    /// CAs in the file stay.
    pub fn updated_copy(&self, path: &Path) -> Option<String> {
        let text = std::fs::read_to_string(path).ok()?;
        let current = pem_blocks(&self.pem).next()?;
        let (key, expiry) = key_and_expiry(current)?;
        let is_earlier = |block: &&str| key_and_expiry(block).is_some_and(|found| found.0 == key && found.1 < expiry);
        let earlier = pem_blocks(&text).find(is_earlier)?;
        Some(text.replace(earlier, current))
    }

    /// Returns whether the certificate verifies against this CA.
    pub fn has_signed(&self, present: &Present) -> bool {
        self.authorities.check(std::slice::from_ref(&present.der), false).is_ok()
    }

    /// Returns whether `dir` holds a certificate from this CA for exactly `names` that is not
    /// due for renewal.
    pub fn has_valid_certificate(&self, dir: &Path, names: &Names) -> bool {
        let Ok(present) = show::read(&dir.join("tls.crt")) else { return false };
        dir.join("tls.key").is_file()
            && !has_foreign_key(dir)
            && dir.join("ca.crt").is_file()
            && present.identity.as_ref() == Ok(&names.identity)
            && names.dns.iter().all(|name| present.dns.contains(name))
            && names.addresses.iter().all(|address| present.addresses.contains(address))
            && names.lacks(&present).is_empty()
            && present.days_left() >= RENEW_BELOW_DAYS
            && self.has_signed(&present)
    }

    /// Writes a new key, its certificate and the CA certificate to `dir`.
    pub fn issue(&self, dir: &Path, names: &Names, days: u32, owner: &Owner) -> Result<(), String> {
        let failed = |error: rcgen::Error| format!("{}: {error}", dir.display());
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, self.cluster.as_str());
        params.distinguished_name.push(DnType::CommonName, names.identity.name.as_str());
        params.subject_alt_names.push(SanType::URI(names.identity.to_string().try_into().map_err(failed)?));
        for name in &names.dns {
            params.subject_alt_names.push(SanType::DnsName(name.as_str().try_into().map_err(failed)?));
        }
        params.subject_alt_names.extend(names.addresses.iter().copied().map(SanType::IpAddress));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if names.identity.role == Role::Node {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.use_authority_key_identifier_extension = true;
        let (from, until) = starting_now(days);
        (params.not_before, params.not_after) = (from.into(), until.into());
        let key = KeyPair::generate_for(KEY_ALGORITHM).map_err(failed)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(failed)?;
        let is_node = names.identity.role == Role::Node;
        self.authorities.check(std::slice::from_ref(certificate.der()), is_node).map_err(|why| {
            format!(
                "{}: nodes would refuse the certificate ({why}); use a CA without name constraints, whose subject \
                 has no attribute twice, such as DC",
                dir.display()
            )
        })?;
        if is_node && days > APPLE_DAYS_MAX {
            output::note(&format!(
                "warning: {}: macOS and iOS refuse a server's certificate for more than {APPLE_DAYS_MAX} days",
                dir.display()
            ));
        }
        if show::read(&dir.join("tls.crt")).is_ok_and(|present| !self.has_signed(&present)) {
            output::note(&format!(
                "warning: {}: this replaces a certificate of another CA; if that is your new CA, run the command \
                 again with --ca and its directory",
                dir.display()
            ));
        }
        owner.make_folder(dir)?;
        self.write_copy(&dir.join("ca.crt"), owner)?;
        owner.write(&dir.join("tls.key"), key.serialize_pem().as_bytes(), true)?;
        owner.write(&dir.join("tls.crt"), certificate.pem().as_bytes(), false)?;
        owner.take_over(dir)
    }

    /// Makes the file `path` trust this CA. If it does already, the rest of it stays: a revocation
    /// list, or a second CA while one replaces the other.
    pub fn write_copy(&self, path: &Path, owner: &Owner) -> Result<(), String> {
        let present = public_keys(&String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()));
        let own = public_keys(&self.pem);
        if !own.iter().all(|key| present.contains(key)) {
            return owner.write(path, self.pem.as_bytes(), false);
        }
        if present.iter().any(|key| !own.contains(key)) {
            output::say(&format!("{}: still trusts another CA too", path.display()));
        }
        self.updated_copy(path).map_or(Ok(()), |updated| owner.write(path, updated.as_bytes(), false))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reissued_certificate_keeps_its_names() {
        let identity = |name: &str| Identity { cluster: "paper".into(), role: Role::Node, name: name.into() };
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::open_or_create(folder.path(), Some("paper")).unwrap();
        let given = Names::new(identity("node1"), "ldap.example.com,192.0.2.7").unwrap();
        authority.issue(folder.path(), &given, 10, &Owner::new(None)).unwrap();
        let present = show::read(&folder.path().join("tls.crt")).unwrap();
        let mut again = Names::new(identity("node1"), "ldap2.example.com").unwrap();
        again.keep(&present);
        assert_eq!(again.dns, ["node1", "localhost", "ldap2.example.com", "ldap.example.com"]);
        assert!(again.addresses.contains(&"192.0.2.7".parse().unwrap()));
        let mut other = Names::new(identity("node2"), "").unwrap();
        other.keep(&present);
        assert_eq!(other.dns, ["node2", "localhost"]);
    }

    #[test]
    fn a_folder_with_the_wrong_key_or_without_the_ca_is_not_kept() {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::open_or_create(folder.path(), Some("paper")).unwrap();
        let identity = Identity { cluster: "paper".into(), role: Role::Node, name: "node1".into() };
        let names = Names::new(identity, "").unwrap();
        let [first, second] = ["first", "second"].map(|name| folder.path().join(name));
        for dir in [&first, &second] {
            authority.issue(dir, &names, 365, &Owner::new(None)).unwrap();
            assert!(authority.has_valid_certificate(dir, &names));
        }
        std::fs::copy(second.join("tls.key"), first.join("tls.key")).unwrap();
        std::fs::remove_file(second.join("ca.crt")).unwrap();
        assert!(!authority.has_valid_certificate(&first, &names) && !authority.has_valid_certificate(&second, &names));
    }

    #[test]
    fn an_expiring_ca_is_renewed_and_its_certificates_stay_valid() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let made = Authority::open_or_create(dir, Some("paper")).unwrap();
        assert_eq!(Authority::open(dir).unwrap().pem, made.pem);
        let key = Authority::read_key(dir).unwrap();
        std::fs::write(dir.join("ca.crt"), ca_certificate("paper", &key, 700).unwrap()).unwrap();
        let old = Authority::new(&dir.join("ca.crt"), key).unwrap();
        let identity = Identity { cluster: "paper".into(), role: Role::Node, name: "node1".into() };
        let names = Names::new(identity, "").unwrap();
        old.issue(&dir.join("node1"), &names, 365, &Owner::new(None)).unwrap();
        let renewed = Authority::open(dir).unwrap();
        assert!(renewed.pem != old.pem && renewed.cluster == "paper");
        assert!(show::read(&dir.join("ca.crt")).unwrap().days_left() >= i64::from(AUTHORITY_DAYS) - 1);
        assert!(renewed.has_valid_certificate(&dir.join("node1"), &names));
        // Clients that still have the old CA certificate accept newly issued certificates.
        renewed.issue(&dir.join("node2"), &names, 365, &Owner::new(None)).unwrap();
        assert!(old.has_signed(&show::read(&dir.join("node2/tls.crt")).unwrap()));
    }
}
