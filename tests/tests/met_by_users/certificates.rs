//! Certificates and keys as other tools create and save them.

use std::process::{Command, Output};
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, signal};
use rustix::process::Signal;

use crate::editors::edited;
use crate::support::*;

fn openssl(node: &Node, arguments: &str) -> Vec<u8> {
    let output = Command::new("openssl").args(arguments.split(' ')).current_dir(&node.directory).output().unwrap();
    succeeds(&output, "");
    output.stdout
}

/// Creates NAME.crt and NAME.key on the curve P-521, and returns the certificate.
fn issue(node: &Node, name: &str, options: &str) -> String {
    let key = format!("-newkey ec -pkeyopt ec_paramgen_curve:P-521 -nodes -keyout {name}.key");
    let pem = openssl(node, &format!("req -x509 {key} -subj /CN={name} {options}"));
    file(node, &format!("{name}.crt"), &pem);
    String::from_utf8(pem).unwrap()
}

const LEAF: &str = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";

/// Starts the node with these lines in `[ldap.tls]`.
fn start_with_ldaps(node: &mut Node, lines: &str) {
    let listen = format!("listen = [\"ldaps://{}\", ", node.ldaps);
    edit_config(node, |config| format!("{config}[ldap.tls]\n{lines}\n").replace("listen = [", &listen));
    node.start();
}

#[test]
fn the_log_explains_the_usual_mistakes_of_tls_clients() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    for (ca, leaf) in [("root", "host"), ("other", "guest")] {
        issue(node, ca, "-sha512");
        issue(node, leaf, &format!("{LEAF} -CA {ca}.crt -CAkey {ca}.key"));
    }
    let [cert, key, ca] = ["host.crt", "host.key", "root.crt"].map(|name| node.directory.join(name));
    start_with_ldaps(node, &format!("cert = {cert:?}\nkey = {key:?}\nclient_ca = {ca:?}"));
    let is_logged = |line: &str| wait_until(line, || node.output().contains(line));
    is_logged("this node is the leader");
    for (port, options, line) in [
        (node.ldaps, "-CAfile other.crt -verify_return_error", "the client rejects this node's certificate"),
        (node.ldaps, "", "the client sent no certificate, but ldap.tls.client_ca requires one"),
        (node.ldaps, "-cert guest.crt -key guest.key", "is from a CA that ldap.tls.client_ca lacks"),
        (node.ldaps, "-cert root.crt -key root.key", "the client's certificate is that of a CA"),
        (node.ldap, "", "may use ldaps:// on an ldap:// port"),
    ] {
        let arguments = format!("s_client -tls1_2 -connect {port} {options}");
        let output = Command::new("openssl").args(arguments.split_whitespace()).current_dir(&node.directory).output();
        assert!(!output.unwrap().status.success(), "{arguments}");
        is_logged(line);
    }
    assert!(Client::admin(node.ldaps).is_err());
    is_logged("may use ldap:// on an ldaps:// port");
}

#[test]
fn u26_a_glued_chain_in_the_wrong_order_is_sent_whole_with_p521_keys() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    let root = issue(node, "root", "-sha512");
    let middle = issue(node, "middle", "-sha384 -CA root.crt -CAkey root.key");
    let host = issue(node, "host", &format!("{LEAF} -CA middle.crt -CAkey middle.key"));
    let cert = file(node, "chain.crt", [root.trim(), middle.trim(), &host].concat());
    let key = file(node, "sec1.key", openssl(node, "ec -in host.key"));
    start_with_ldaps(node, &format!("cert = {cert:?}\nkey = {key:?}"));
    cluster.wait_ready(Duration::from_secs(60));
    let node = &cluster.nodes[0];
    for version in ["-tls1_2", "-tls1_3"] {
        let shown =
            openssl(node, &format!("s_client {version} -verify_return_error -CAfile root.crt -connect {}", node.ldaps));
        has(&String::from_utf8_lossy(&shown).replace(' ', ""), "1s:CN=middle");
    }
    Client::ldaps(node.ldaps, &node.directory.join("root.crt")).unwrap();
    // An authority with the same name but another key has not signed the chain.
    issue(node, "root", "-sha512");
    assert!(Client::ldaps(node.ldaps, &node.directory.join("root.crt")).is_err());
}

fn status(node: &Node, ca: &[u8], cert: &[u8], key: &[u8]) -> Output {
    let [ca, cert, key] = [file(node, "my.ca", ca), file(node, "my.crt", cert), file(node, "my.key", key)];
    bindery(&["status", "--endpoint", &node.grpc.to_string(), "--ca", &ca, "--cert", &cert, "--key", &key])
        .output()
        .unwrap()
}

#[test]
fn u26_certificates_and_keys_work_however_they_are_saved_or_the_cause_is_named() {
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let node = &cluster.nodes[0];
    let [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| {
        let pem = std::fs::read_to_string(cluster.certificates().join("admin").join(name)).unwrap();
        file(node, name, &pem);
        pem
    });
    let forms = |pem: &str, command: &str| {
        let mut forms = edited(pem);
        forms.extend([pem.replace(" CERT", " X509 CERT"), pem.replace('\n', " "), format!("{pem:?}")].map(Vec::from));
        forms.extend(["-outform DER", "-text"].map(|option| openssl(node, &format!("{command} {option}"))));
        forms
    };
    let pairs = forms(&cert, "x509 -in tls.crt").into_iter().zip(forms(&key, "pkey -in tls.key"));
    for (ca, (cert, key)) in forms(&ca, "x509 -in ca.crt").iter().zip(pairs) {
        succeeds(&status(node, ca, &cert, &key), "is the leader");
    }

    let wrong_port = ["status", "--endpoint", &node.ldap.to_string(), "--ca", &file(node, "my.ca", &ca)];
    fails(&bindery(&wrong_port).output().unwrap(), "this port does not use TLS");
    let pkcs12 = openssl(node, "pkcs12 -export -in tls.crt -inkey tls.key -passout pass:x");
    // OpenSSL 3.2 no longer creates version 1, so change the version field.
    let mut version_1 = openssl(node, "x509 -in tls.crt -outform DER");
    let at = version_1.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
    version_1[at + 4] = 0;
    for (cert, cause) in [
        (pkcs12.clone(), "this is a PKCS#12 file"),
        (version_1, "this is an X.509 version 1 certificate"),
        (openssl(node, "crl2pkcs7 -nocrl -certfile tls.crt"), "line 1: this is a PKCS#7"),
        (openssl(node, "crl2pkcs7 -nocrl -certfile tls.crt -outform DER"), "this is a PKCS#7"),
        (openssl(node, "req -new -key tls.key -subj /CN=x"), "line 1: this is a signing request"),
        (format!("\n{}", &cert[..200]).into(), "line 2: the block that starts here is damaged"),
        (cert.replace("-----", "—–").into(), "line 1: replace the typographic dashes"),
        (key.clone().into(), "line 1: expected a certificate"),
        (ca.clone().into(), "no certificate in this file belongs with the key"),
    ] {
        fails(&status(node, ca.as_bytes(), &cert, key.as_bytes()), &format!("my.crt: {cause}"));
    }
    for (key, cause) in [
        (pkcs12, "this is a PKCS#12 file"),
        (openssl(node, "pkey -in tls.key -aes128 -passout pass:word"), "line 1: the key is encrypted"),
        (openssl(node, "ec -in tls.key -aes128 -passout pass:word"), "line 1: the key is encrypted"),
        (openssl(node, "pkcs8 -topk8 -in tls.key -outform DER -passout pass:word"), "the key is encrypted"),
        (openssl(node, "ecparam -genkey -name secp256k1"), "the key is damaged or of an unsupported kind"),
    ] {
        fails(&status(node, ca.as_bytes(), cert.as_bytes(), &key), &format!("my.key: {cause}"));
    }
}

#[test]
fn u139_client_ca_also_guards_plain_listeners() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { tls: true, ..single() });
    let certs = cluster.certificates();
    let node = &mut cluster.nodes[0];
    edit_config(node, |config| {
        config.replace("[ldap.tls]", &format!("[ldap.tls]\nclient_ca = {:?}", certs.join("ca.crt")))
    });
    node.start();
    eventually(node, |node| answers(node, "/ready", 200, ""));
    Client::connect(node.ldap).unwrap().search(&search(SUFFIX, "(cn=x)")).unwrap().outcome.is(13);
    let mut whoami = Command::new("ldapwhoami");
    whoami.args(["-x", "-ZZ", "-H", &node.url()]).env("LDAPTLS_CACERT", certs.join("ca.crt"));
    fails(&whoami.output().unwrap(), "");
    whoami.env("LDAPTLS_CERT", certs.join("viewer/tls.crt")).env("LDAPTLS_KEY", certs.join("viewer/tls.key"));
    succeeds(&whoami.output().unwrap(), "anonymous");
    node.stop();
    edit_config(node, |config| config.replace(&node.url(), &format!("{}?allow_plain", node.url())));
    node.start();
    eventually(node, |node| Client::admin(node.ldap).is_ok());
}

/// Starts a node whose certificate comes from an intermediate CA that has one day left. Clients
/// need a certificate from the root.
fn with_own_authority() -> ProcessCluster {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    let root = file(node, "clients.crt", issue(node, "root", "-days 90"));
    let middle = issue(node, "middle", "-days 1 -CA root.crt -CAkey root.key");
    let host = issue(node, "host", &format!("-days 90 {LEAF} -CA middle.crt -CAkey middle.key"));
    let (cert, key) = (file(node, "chain.crt", host + &middle), node.directory.join("host.key"));
    edit_config(node, |config| format!("{config}[ldap.tls]\ncert = {cert:?}\nkey = {key:?}\nclient_ca = {root:?}\n"));
    node.start();
    eventually(node, |node| answers(node, "/ready", 200, ""));
    cluster
}

#[test]
fn a_node_warns_before_the_issuer_of_its_certificate_expires() {
    let cluster = with_own_authority();
    let node = &cluster.nodes[0];
    has(&text(&node.admin(&["healthcheck"])), "the issuer's certificate in ldap.tls expires in");
    eventually(node, |node| node.output().contains("the issuer's certificate expires in"));
}

#[test]
fn a_revocation_list_bars_client_certificates_and_intermediate_authorities() {
    let cluster = with_own_authority();
    let node = &cluster.nodes[0];
    for name in ["kept", "lost"] {
        issue(node, name, &format!("{LEAF} -CA root.crt -CAkey root.key"));
    }
    let branch = issue(node, "branch", "-CA root.crt -CAkey root.key");
    file(node, "below.crt", issue(node, "below", &format!("{LEAF} -CA branch.crt -CAkey branch.key")) + &branch);
    let connects = |name: &str| {
        let mut whoami = Command::new("ldapwhoami");
        whoami.args(["-x", "-ZZ", "-H", &node.url()]).current_dir(&node.directory).env("LDAPTLS_CACERT", "root.crt");
        whoami.env("LDAPTLS_CERT", format!("{name}.crt")).env("LDAPTLS_KEY", format!("{name}.key"));
        whoami.output().unwrap().status.success()
    };
    assert_eq!(["kept", "lost", "below"].map(connects), [true; 3]);
    file(node, "index", "");
    file(node, "ca.conf", "[ca]\ndefault_ca = own\n[own]\ndatabase = index\ndefault_md = sha256\n");
    let ca = |action: &str| openssl(node, &format!("ca -config ca.conf -cert root.crt -keyfile root.key {action}"));
    ca("-revoke lost.crt");
    ca("-revoke branch.crt");
    ca("-gencrl -crldays 1 -out root.crl");
    let reload = |content: &[u8], admits_lost: bool| {
        file(node, "clients.crt", content);
        signal(node.pid(), Signal::HUP);
        eventually(node, |_| connects("lost") == admits_lost);
    };
    for [root_form, list_form] in [["PEM", "PEM"], ["PEM", "DER"], ["DER", "PEM"], ["DER", "DER"]] {
        let root = openssl(node, &format!("x509 -in root.crt -outform {root_form}"));
        reload(&root, true);
        reload(&[root, openssl(node, &format!("crl -in root.crl -outform {list_form}"))].concat(), false);
        assert_eq!(["kept", "below"].map(connects), [true, false]);
    }
}

#[test]
fn a_certificate_file_that_hangs_stops_neither_writes_nor_a_shutdown() {
    let mut cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let key = cluster.certificates().join(&cluster.nodes[0].name).join("tls.key");
    let node = &mut cluster.nodes[0];
    let pipe = key.with_extension("pipe");
    succeeds(&Command::new("mkfifo").arg(&pipe).output().unwrap(), "");
    std::fs::rename(pipe, &key).unwrap();
    signal(node.pid(), Signal::HUP);
    // This returns once the node has opened the pipe. Its read then waits for data.
    let _writer = std::fs::File::options().write(true).open(&key).unwrap();
    Client::admin(node.ldap).unwrap().add_suffix().unwrap().ok();
    assert!(node.stop().success());
}

#[test]
fn certs_warns_about_a_foreign_authority_that_expires_first() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let folder = node.directory.to_str().unwrap();
    for (days, warns) in [(20, true), (800, false)] {
        let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key";
        openssl(node, &format!("req -x509 {key} -subj /CN=ca -days {days} -out ca.crt"));
        let output = bindery(&["certs", "init", folder, "node1"]).output().unwrap();
        succeeds(&output, "new certificate");
        assert_eq!(text(&output).contains("days left; renew it"), warns);
    }
}
