//! Authorises administrative calls by Unix socket, trusted loopback, certificate or password.

use std::time::Duration;

use bindery_ctl::connect::{PASSWORD_METADATA, USER_METADATA};
use bindery_ctl::tls::Role;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::incoming::Caller;
use crate::admin::shared::AdminParts;
use crate::password::throttle::{Account, source_of};
use crate::password::{Attempt, LastLogin, LoginError, Passwords};

/// Delays the reply to a wrong password, to slow down guessing.
const WRONG_PASSWORD_PAUSE: Duration = Duration::from_secs(1);
/// The maximum number of pending password checks. A cluster has few administrators.
const LOGINS_MAX: usize = 32;

/// The listener on which a call arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listener {
    /// The Unix socket in the data directory.
    Socket,
    /// The gRPC port.
    Tcp {
        /// Whether callers on loopback are trusted without a password.
        trust_loopback: bool,
    },
}

/// Bounds the pending password checks. LDAP binds use the same hashing queue, so password guessing
/// on this port must not be able to fill it.
pub struct Logins {
    places: Semaphore,
}

impl Logins {
    pub fn new() -> Logins {
        Logins { places: Semaphore::new(LOGINS_MAX) }
    }

    async fn verify(
        &self,
        passwords: &Passwords,
        attempt: Attempt,
        stored: &[Vec<u8>],
        clear: &[u8],
        is_admin: bool,
    ) -> Result<bool, Status> {
        let Ok(_place) = self.places.try_acquire() else {
            let what =
                "too many logins at once; try again, use an administrator's certificate, or --data on the node itself";
            return Err(Status::resource_exhausted(what));
        };
        // The server drops the call of a client that has left.
        let verified = passwords.verify_login(attempt, stored, clear, is_admin, &|| true, &|| false).await;
        verified.map_err(|error| match error {
            LoginError::Stopped(_) | LoginError::Left => Status::unavailable(error.to_string()),
            LoginError::Throttled(_) => Status::resource_exhausted(error.to_string()),
        })
    }
}

/// The permission that a call requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    /// Reading the state of the cluster, which reveals nothing about entries except counts.
    View,
    /// Reading entries and settings, including password hashes, and taking backups.
    Read,
    /// Everything else.
    Administer,
}

impl Permission {
    /// Returns the permission that the gRPC method at `path` requires.
    pub fn of(path: &str) -> Permission {
        match path.rsplit('/').next() {
            Some("GetStatus" | "ListIndexes" | "CheckHealth") => Permission::View,
            // `ConfirmBackup` records only the time of the last backup.
            Some(
                "Backup" | "ConfirmBackup" | "Dump" | "History" | "Watch" | "GetConfig" | "GetSchema" | "GetAccount"
                | "Explain" | "CheckAccess",
            ) => Permission::Read,
            _ => Permission::Administer,
        }
    }
}

/// The proof of authority that a caller offers.
#[derive(Debug, PartialEq, Eq)]
enum Offer {
    /// The connection or the certificate is sufficient.
    Trusted,
    /// A DN and a password that have yet to be verified.
    Credentials {
        user: String,
        password: Vec<u8>,
    },
    Nothing,
}

fn offer(
    listener: Listener,
    permission: Permission,
    caller: Option<&Caller>,
    metadata: &MetadataMap,
) -> Result<Offer, Status> {
    let own_user = caller.filter(|caller| !caller.is_other_user);
    let from_loopback = own_user.and_then(|caller| caller.address).is_some_and(|address| address.ip().is_loopback());
    let role = caller.and_then(|caller| caller.certificate.as_ref()).map(|certificate| certificate.identity.role);
    match listener {
        Listener::Socket => return Ok(Offer::Trusted),
        // A login that is offered is checked, so that a wrong one does not seem to work.
        Listener::Tcp { trust_loopback: true } if from_loopback && metadata.get_bin(USER_METADATA).is_none() => {
            return Ok(Offer::Trusted);
        }
        Listener::Tcp { .. } => {}
    }
    match (role, permission) {
        (Some(Role::Admin), _)
        | (Some(Role::Reader), Permission::View | Permission::Read)
        | (Some(Role::Viewer), Permission::View) => return Ok(Offer::Trusted),
        _ => {}
    }
    let value = |name| metadata.get_bin(name).map(|value| value.to_bytes()).transpose();
    let malformed = |_| Status::invalid_argument("malformed credentials");
    match (value(USER_METADATA).map_err(malformed)?, value(PASSWORD_METADATA).map_err(malformed)?) {
        (Some(user), Some(password)) => {
            let user = String::from_utf8(user.to_vec()).map_err(|_| Status::invalid_argument("the DN is not UTF-8"))?;
            Ok(Offer::Credentials { user, password: password.to_vec() })
        }
        _ if role == Some(Role::Reader) => {
            Err(Status::permission_denied("a reader's certificate allows only reading and backups"))
        }
        _ => Ok(Offer::Nothing),
    }
}

/// Checks that the caller has `permission`. Returns the caller's DN if it used a password.
pub async fn authorise(
    listener: Listener,
    permission: Permission,
    caller: Option<&Caller>,
    metadata: &MetadataMap,
    parts: &AdminParts,
    logins: &Logins,
) -> Result<Option<String>, Status> {
    let certificate = caller.and_then(|caller| caller.certificate.as_ref());
    if certificate.is_some() || metadata.get_bin(PASSWORD_METADATA).is_some() {
        // A revocation or a new password takes effect as soon as any node has acknowledged it, so
        // wait for the read barrier. Without a quorum, fall back to the local state.
        let deadline = tokio::time::Instant::now() + parts.reads.prefer_timeout();
        let _ = parts.cluster.read(deadline, || (parts.directory.view().applied_index(), ())).await;
    }
    if let Some(certificate) = certificate {
        parts.network.revocations.check(certificate).map_err(Status::permission_denied)?;
    }
    let peer = caller.and_then(|caller| caller.address);
    let (user, password) = match offer(listener, permission, caller, metadata)? {
        Offer::Trusted => return Ok(None),
        Offer::Nothing => {
            let is_viewer = certificate.is_some_and(|shown| shown.identity.role == Role::Viewer);
            return Err(Status::unauthenticated(format!(
                "administration over TCP needs an administrator's certificate or the administrator's password{}",
                if is_viewer { "; a viewer's certificate shows only the cluster's state" } else { "" }
            )));
        }
        Offer::Credentials { user, password } => (user, password),
    };
    let (is_admin, stored) = {
        // Drop the view before queueing, because it prevents the reuse of its disk blocks.
        let view = parts.directory.view();
        if !view.settings().is_bootstrapped() {
            return Err(Status::unavailable(
                "this node does not hold the directory yet, so it cannot check a password; start all nodes, and try again",
            ));
        }
        let stored = match view.settings().admin_password() {
            [] => Vec::new(),
            stored => vec![stored.to_vec()],
        };
        (view.settings().names_admin(&user, view.schema()), stored)
    };
    // Verify the password even if the DN is wrong, so that timing does not reveal the
    // administrator's DN.
    let attempt = Attempt {
        account: Account::Admin,
        source: peer.map_or(0, |peer| source_of(peer.ip())),
        last: LastLogin::Never,
    };
    let is_right = logins.verify(&parts.passwords, attempt, &stored, &password, is_admin).await?;
    let paced = parts.passwords.throttle().pace(Account::Admin, &user, peer.map(|peer| peer.ip()), is_right).await;
    paced.map_err(|error| Status::resource_exhausted(error.to_string()))?;
    // The wait may have outlasted a change of the password.
    if is_right && stored == [parts.directory.view().settings().admin_password()] {
        parts.passwords.admitted(&attempt);
        return Ok(Some(user));
    }
    if parts.passwords.log_limit().allows() {
        tracing::warn!(peer = peer.map(tracing::field::display), "administration refused: wrong name or password");
    }
    tokio::time::sleep(WRONG_PASSWORD_PAUSE).await;
    Err(Status::unauthenticated("wrong administrator name or password"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::revocation::Presented;
    use bindery_ctl::tls::Identity;
    use tonic::metadata::MetadataValue;

    #[tokio::test]
    async fn the_login_queue_is_bounded() {
        let logins = Logins::new();
        let passwords = Passwords::new(1, None, std::sync::Arc::new(bindery_raft::SystemRandomness));
        let (attempt, stored) =
            (Attempt { account: Account::Admin, source: 0, last: LastLogin::Never }, [b"x".to_vec()]);
        let verify = |is_admin| logins.verify(&passwords, attempt, &stored, b"x", is_admin);
        let pending = logins.places.try_acquire_many(LOGINS_MAX as u32).unwrap();
        assert_eq!(verify(true).await.unwrap_err().code(), tonic::Code::ResourceExhausted);
        drop(pending);
        assert!(verify(true).await.unwrap());
        assert!(!verify(false).await.unwrap());
    }

    #[test]
    fn trust_depends_on_listener_caller_and_permission() {
        let from = |address: &str, role: Option<Role>| Caller {
            address: Some(address.parse().unwrap()),
            certificate: role.map(|role| Presented {
                identity: Identity { cluster: "c".into(), role, name: "n".into() },
                serial: "1".into(),
            }),
            ..Caller::default()
        };
        let loopback = from("127.0.0.1:1", None);
        let other = from("10.0.0.1:1", None);
        let other_user = Caller { is_other_user: true, ..loopback.clone() };
        let (admin, viewer) = (from("10.0.0.1:1", Some(Role::Admin)), from("10.0.0.1:1", Some(Role::Viewer)));
        let node = from("10.0.0.1:1", Some(Role::Node));
        let none = MetadataMap::new();
        let mut both = MetadataMap::new();
        both.insert_bin(USER_METADATA, MetadataValue::from_bytes(b"cn=admin"));
        both.insert_bin(PASSWORD_METADATA, MetadataValue::from_bytes(b"x"));
        let (open, closed) = (Listener::Tcp { trust_loopback: true }, Listener::Tcp { trust_loopback: false });
        let credentials = || Offer::Credentials { user: "cn=admin".into(), password: b"x".to_vec() };
        let table = [
            (Listener::Socket, Permission::Administer, None, &none, Offer::Trusted),
            (open, Permission::Administer, Some(&loopback), &none, Offer::Trusted),
            (open, Permission::Administer, Some(&other), &none, Offer::Nothing),
            (open, Permission::Administer, None, &none, Offer::Nothing),
            (open, Permission::View, Some(&other_user), &none, Offer::Nothing),
            (closed, Permission::View, Some(&loopback), &none, Offer::Nothing),
            (closed, Permission::Administer, Some(&loopback), &both, credentials()),
            (closed, Permission::Administer, Some(&other), &both, credentials()),
            (closed, Permission::Administer, Some(&admin), &none, Offer::Trusted),
            (closed, Permission::View, Some(&viewer), &none, Offer::Trusted),
            (closed, Permission::Administer, Some(&viewer), &none, Offer::Nothing),
            (closed, Permission::Administer, Some(&viewer), &both, credentials()),
            (closed, Permission::Read, Some(&viewer), &none, Offer::Nothing),
            (closed, Permission::View, Some(&node), &none, Offer::Nothing),
        ];
        for (row, (listener, permission, caller, metadata, expected)) in table.into_iter().enumerate() {
            assert_eq!(offer(listener, permission, caller, metadata).unwrap(), expected, "row {row}");
        }
    }
}
