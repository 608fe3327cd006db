//! Replaces an outdated hash after a login, the only time at which the node knows the password.

use bindery_directory::op::account::prepare_rehash;
use bindery_directory::{BindTarget, Identity};
use bindery_model::password::{self, Scheme};

use crate::ldap::connection::Connection;
use crate::ldap::respond::Answer;
use crate::ldap::server::Server;

/// Starts the replacement in the background, so that the login neither waits for it nor needs a
/// quorum. If the node is busy or the write fails, a later login tries again.
pub(super) fn start(connection: &Connection, target: &BindTarget, clear: &[u8]) {
    let Identity::User { id, .. } = target.identity else { return };
    let scheme = connection.server.password_scheme();
    // SCRAM works with no other hash, however strong.
    let lacks_scram = |value: &[u8]| {
        scheme == Scheme::ScramSha256 && password::scram_secret(value).is_none() && password::defect(value).is_none()
    };
    let outdated = target.passwords.iter().filter(|value| password::is_outdated(value) || lacks_scram(value));
    let outdated: Vec<_> = outdated.cloned().collect();
    if outdated.is_empty() || !scheme.is_slow() {
        return;
    }
    let Some(place) = connection.server.accounts.rehash_place() else { return };
    let (server, clear) = (connection.server.clone(), clear.to_vec());
    tokio::spawn(async move {
        if let Err(answer) = replace(&server, id, outdated, clear).await {
            tracing::debug!(id, ?answer, "an outdated password hash was not replaced");
        }
        drop(place);
    });
}

async fn replace(server: &Server, id: u64, outdated: Vec<Vec<u8>>, clear: Vec<u8>) -> Result<(), Answer> {
    let longer = [&clear[..], b"x"].concat();
    for old in outdated {
        let stored = std::slice::from_ref(&old);
        // DES crypt reads only eight characters. A typo after them must not become the password.
        if server.passwords.verify(stored, &clear).await? && !server.passwords.verify(stored, &longer).await? {
            let new = server.passwords.hash(server.password_scheme(), clear.clone()).await?;
            server.writes.write(prepare_rehash(id, old, new)).await?;
        }
    }
    Ok(())
}
