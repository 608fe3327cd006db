//! The cluster that the proofs share, and the controls that several tests send.

use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;

use bindery_tests::client::{Asked, Client, Outcome, Search, search};
use bindery_tests::process::{Node, ProcessCluster, SUFFIX};
use bindery_tests::support::{HIDE_PASSWORDS, edit_config, file, load, people, with_tls};
use bindery_wire::control::sort::{SortKey, SortRequest};
use bindery_wire::control::virtual_list_view::{VlvRequest, VlvTarget};
use bindery_wire::oid::control;
use bindery_wire::request::ChangeOperation::Replace;

pub const PATIENCE: Duration = Duration::from_secs(60);

/// Starts three nodes that offer TLS, client certificates and a Unix socket.
pub fn full_cluster() -> ProcessCluster {
    let mut cluster = ProcessCluster::prepare(with_tls());
    let ca = cluster.certificates().join("ca.crt");
    for node in &mut cluster.nodes {
        let optional = format!("[ldap.tls]\nclient_ca = {ca:?}\nclient_cert_optional = true\n");
        let listen = format!("[ldap]\nlisten = [\"{}\", ", socket_url(node));
        edit_config(node, |text| text.replace("[ldap.tls]\n", &optional).replace("[ldap]\nlisten = [", &listen));
        node.start();
    }
    cluster.wait_ready(PATIENCE);
    load(&cluster.nodes[0], &people(3));
    cluster
}

pub fn socket_url(node: &Node) -> String {
    format!("ldapi://{}", node.directory.join("ldapi").display().to_string().replace('/', "%2F"))
}

pub fn admin(node: &Node) -> Client {
    Client::admin(node.ldap).unwrap()
}

pub fn set(node: &Node, name: &str, value: &str) {
    node.admin_ok(&["config", "set", name, value]);
}

/// Installs `rules`, after one that hides passwords.
pub fn set_rules(node: &Node, rules: &str) {
    node.admin_ok(&["access", "set", &file(node, "rules", format!("{HIDE_PASSWORDS}{rules}\n"))]);
}

pub fn replace(client: &mut Client, dn: &str, name: &str, values: &[&str]) -> std::io::Result<Outcome> {
    client.modify(dn, &[(Replace, name, values)])
}

pub fn entry(dn: &str) -> Search {
    search(dn, "(objectClass=*)").base_only()
}

/// Returns the values of an attribute, or none if the entry does not exist.
pub fn values(client: &mut Client, dn: &str, name: &str) -> Vec<String> {
    let found = client.search(&entry(dn).attributes(&[name])).unwrap();
    found.entries.iter().flat_map(|entry| entry.values(name)).collect()
}

/// Sorts by keys in the syntax of ldapsearch, such as `-sn` or `uid:caseExactOrderingMatch`.
pub fn sorted_by(keys: &[&str]) -> Asked {
    let keys: Vec<SortKey<'_>> = keys
        .iter()
        .map(|key| {
            let mut parts = key.trim_start_matches('-').split(':').map(str::as_bytes);
            SortKey { attribute: parts.next().unwrap(), ordering_rule: parts.next(), reverse: key.starts_with('-') }
        })
        .collect();
    Asked::new(control::SORT_REQUEST, |out| SortRequest { keys: (&keys).into() }.write(out))
}

pub fn window(before: i32, after: i32, target: VlvTarget<'_>) -> Asked {
    Asked::new(control::VLV_REQUEST, |out| VlvRequest { before, after, target, context_id: None }.write(out))
}

pub fn as_user(authz_id: &str) -> Asked {
    Asked::new(control::PROXIED_AUTHORIZATION, |out| out.extend(authz_id.as_bytes()))
}

/// Where a proof runs: one node, and a subtree of its own.
pub struct Site<'a> {
    pub node: &'a Node,
    pub certificates: PathBuf,
    pub admin: Client,
    /// Holds the people `ann`, `bob` and `cy`, whose password is "secret".
    pub base: String,
}

impl<'a> Site<'a> {
    pub fn new(cluster: &'a ProcessCluster, node: usize, name: &str) -> Site<'a> {
        let (node, base) = (&cluster.nodes[node], format!("ou={name},{SUFFIX}"));
        let mut site = Site { node, certificates: cluster.certificates(), admin: admin(node), base };
        site.admin.add(&site.base, &[("objectClass", &["organizationalUnit"])]).unwrap().ok();
        for (cn, sn) in [("ann", "Young"), ("bob", "Abel"), ("cy", "miller")] {
            let attributes: [(&str, &[&str]); 5] = [
                ("objectClass", &["inetOrgPerson"]),
                ("sn", &[sn]),
                ("uid", &[&format!("{cn}.{name}")]),
                ("mail", &[&format!("{cn}@example.com"), &format!("{cn}@example.org")]),
                ("userPassword", &[bindery_tests::support::HASH]),
            ];
            site.admin.add(&site.dn(cn), &attributes).unwrap().ok();
        }
        site
    }

    pub fn dn(&self, cn: &str) -> String {
        format!("cn={cn},{}", self.base)
    }

    pub fn uid(&mut self, cn: &str) -> String {
        self.values(cn, "uid").remove(0)
    }

    pub fn people(&self) -> Search {
        search(&self.base, "(sn=*)")
    }

    pub fn login(&self, cn: &str) -> Client {
        Client::bound(self.node.ldap, &self.dn(cn), "secret").unwrap()
    }

    pub fn values(&mut self, cn: &str, name: &str) -> Vec<String> {
        let dn = self.dn(cn);
        values(&mut self.admin, &dn, name)
    }

    /// Replaces an attribute as the administrator.
    pub fn replace(&mut self, controls: &[Asked], cn: &str, name: &str, values: &[&str]) -> Outcome {
        let dn = self.dn(cn);
        self.admin.with(controls, |client| replace(client, &dn, name, values))
    }

    /// Runs OpenLDAP's ldapwhoami, whose SASL library is independent of the node's code.
    pub fn ldapwhoami(&self, url: &str, arguments: &[&str], certificate: Option<&str>) -> Output {
        let mut command = Command::new("ldapwhoami");
        command.args(["-Q", "-N", "-H", url]).args(arguments).env("LDAPTLS_CACERT", self.certificates.join("ca.crt"));
        if let Some(folder) = certificate.map(|name| self.certificates.join(name)) {
            command.env("LDAPTLS_CERT", folder.join("tls.crt")).env("LDAPTLS_KEY", folder.join("tls.key"));
        }
        command.output().unwrap()
    }
}
