//! The node's cluster and LDAP certificates, and their expiry times.

use std::sync::Arc;

use bindery_ctl::tls::TlsError;
use tokio_rustls::TlsConnector;

use super::cluster::ClusterTls;
use super::ldap::LdapTls;
use super::reload::Reloading;
use super::remote::connector;
use super::validity::Validity;
use crate::config::Config;

/// The TLS state of the node. A field is `None` if it is not configured.
#[derive(Clone, Default)]
pub struct Certificates {
    pub cluster: Option<Arc<ClusterTls>>,
    pub ldap: Option<Arc<LdapTls>>,
    /// Connects to the servers of `[ldap.pass_through]`.
    pub remote: Option<Arc<Reloading<TlsConnector>>>,
}

/// A certificate that the node presents.
#[derive(Debug, Clone)]
pub struct InUse {
    /// The configuration section: `cluster.tls` or `ldap.tls`.
    pub purpose: &'static str,
    pub validity: Validity,
    /// Why the present files cannot replace it. A restart would need them.
    pub reload_error: Option<String>,
}

impl Certificates {
    /// Reads the configured files.
    pub fn open(config: &Config) -> Result<Certificates, TlsError> {
        let cluster = config.cluster_tls.clone().map(|files| ClusterTls::open(files, &config.name)).transpose()?;
        let ldap = config.ldap_tls.clone().map(LdapTls::open).transpose()?;
        let ca = config.pass_through.as_ref().and_then(|own| own.ca.clone());
        let remote = ca.map(|ca| Reloading::open(vec![ca.clone()], move |_| connector(&ca))).transpose()?;
        Ok(Certificates { cluster: cluster.map(Arc::new), ldap: ldap.map(Arc::new), remote: remote.map(Arc::new) })
    }

    pub fn in_use(&self) -> Vec<InUse> {
        let cluster = self.cluster.iter().map(|tls| InUse {
            purpose: "cluster.tls",
            validity: tls.validity(),
            reload_error: tls.reload_error(),
        });
        let ldap = self.ldap.iter().map(|tls| InUse {
            purpose: "ldap.tls",
            validity: tls.validity(),
            reload_error: tls.reload_error(),
        });
        cluster.chain(ldap).collect()
    }
}
