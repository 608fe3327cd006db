//! Reloads certificates when their files change, and warns before they expire.

use std::time::Duration;

use bindery_ctl::tls::TlsError;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use super::certificates::{Certificates, InUse};
use crate::host::background;
use crate::host::time::now_s;

/// How often the files are checked. SIGHUP triggers an immediate check.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Daily warnings start this many days before a certificate expires.
const WARN_BEFORE_DAYS: i64 = 30;
const DAY_S: i64 = 24 * 3600;
const DAY: Duration = Duration::from_secs(DAY_S as u64);

/// Runs until the node stops.
pub async fn watch(certificates: Certificates, mut stop: tokio::sync::watch::Receiver<bool>) {
    let mut hangup = match signal(SignalKind::hangup()) {
        Ok(hangup) => hangup,
        Err(error) => {
            tracing::error!(%error, "cannot handle SIGHUP: certificates will not be reloaded");
            return;
        }
    };
    let mut warned: Option<Instant> = None;
    loop {
        let changed = tokio::select! {
            changed = refresh(certificates.clone()) => changed,
            _ = stop.wait_for(|stop| *stop) => return,
        };
        if changed || warned.is_none_or(|at| at.elapsed() >= DAY) {
            warn_about_expiry(&certificates);
            warned = Some(Instant::now());
        }
        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            _ = hangup.recv() => tracing::info!("SIGHUP: checking the certificate files"),
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// Returns whether new certificates are in use. The files may be large, or on a mount that hangs.
/// So they get a thread for which neither consensus nor a shutdown waits.
async fn refresh(Certificates { cluster, ldap, remote }: Certificates) -> bool {
    if cluster.is_none() && ldap.is_none() && remote.is_none() {
        return false;
    }
    let work = move || {
        let cluster = cluster.is_some_and(|tls| log_refresh("cluster.tls", tls.reload_error(), tls.refresh()));
        let ldap = ldap.is_some_and(|tls| log_refresh("ldap.tls", tls.reload_error(), tls.refresh()));
        let remote = remote.is_some_and(|tls| log_refresh("ldap.pass_through", tls.error(), tls.refresh()));
        cluster || ldap || remote
    };
    match background::start("certificates", work) {
        Ok(changed) => changed.await.unwrap_or(false),
        Err(error) => {
            tracing::warn!(%error, "cannot check the certificate files for changes");
            false
        }
    }
}

/// Logs the result of a refresh, unless it repeats the last error. Returns whether new
/// certificates are in use.
fn log_refresh(purpose: &str, last_error: Option<String>, refreshed: Result<bool, TlsError>) -> bool {
    match refreshed {
        Ok(changed) => {
            if changed {
                tracing::info!("{purpose}: new certificates are in use; open connections are not affected");
            }
            changed
        }
        Err(error) => {
            let text = error.to_string();
            if last_error.as_ref() != Some(&text) {
                tracing::warn!(
                    "{purpose}: the changed files cannot be used, so the old certificate stays in use: {text}"
                );
            }
            false
        }
    }
}

fn warn_about_expiry(certificates: &Certificates) {
    let now_s = now_s().cast_signed();
    for InUse { purpose, validity, .. } in certificates.in_use() {
        let left_s = validity.ends_s() - now_s;
        if left_s <= 0 && !validity.ends_with_issuer() {
            tracing::error!("{purpose}: the certificate has expired, so new connections fail; renew it now");
        } else if let Some(why) = validity.fault(now_s) {
            tracing::error!("{purpose}: clients refuse the certificate, because {why}");
        } else if left_s < WARN_BEFORE_DAYS * DAY_S && validity.ends_with_issuer() {
            let days = left_s / DAY_S;
            tracing::warn!("{purpose}: the issuer's certificate expires in {days} days; get a new chain from your CA");
        } else if left_s < WARN_BEFORE_DAYS * DAY_S {
            tracing::warn!(
                "{purpose}: the certificate expires in {} days; renew it (bindery certs renew, if Bindery issued it)",
                left_s / DAY_S
            );
        }
    }
}
