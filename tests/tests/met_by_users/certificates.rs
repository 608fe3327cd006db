//! Certificates and keys as other tools create and save them.

use std::process::{Command, Output};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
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

#[test]
fn scram_binds_to_a_certificate_with_any_signature() {
    let pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";
    for (key, signing) in
        [("rsa:2048", format!("-sha384 {pss}")), ("rsa:2048", format!("-sha512 {pss}")), ("ed25519", "-days 9".into())]
    {
        let mut cluster = ProcessCluster::prepare(single());
        let node = &mut cluster.nodes[0];
        openssl(node, &format!("req -x509 -newkey {key} -nodes -keyout root.key -subj /CN=root -out root.crt"));
        issue(node, "host", &format!("{LEAF} -CA root.crt -CAkey root.key {signing}"));
        let [cert, key, ca] = ["host.crt", "host.key", "root.crt"].map(|name| node.directory.join(name));
        start_with_ldaps(node, &format!("cert = {cert:?}\nkey = {key:?}"));
        cluster.wait_ready(patience());
        let node = &cluster.nodes[0];
        node.admin_ok(&["config", "set", "password.scheme", "{SCRAM-SHA-256}"]);
        load(node, &format!("{TOP}{}", person("ann", "pencil")));
        let mut login = Command::new("ldapwhoami");
        login.args("-Y SCRAM-SHA-256-PLUS -o sasl_cbinding=tls-endpoint -U ann -w pencil -H".split(' '));
        succeeds(&login.arg(format!("ldaps://{}", node.ldaps)).env("LDAPTLS_CACERT", ca).output().unwrap(), "uid=ann");
        // With OpenSSL, libldap always takes SHA-256. Only a wrong binding gets an explanation.
        openssl(node, "x509 -in host.crt -outform DER -out host.der");
        for (digest, is_accepted) in [("-sha256", true), ("-sha1", false)] {
            let binding =
                [b"p=ldap,,tls-server-end-point:", &openssl(node, &format!("dgst {digest} -binary host.der"))[..]];
            let mut client = Client::ldaps(node.ldaps, &node.directory.join("root.crt")).unwrap();
            let challenge = client.sasl("SCRAM-SHA-256-PLUS", b"p=ldap,,n=ann,r=abc").unwrap().is(14).value.unwrap();
            let nonce = String::from_utf8(challenge).unwrap().split(',').next().unwrap().to_owned();
            let last = format!("c={},{nonce},p={}", STANDARD.encode(binding.concat()), STANDARD.encode([0; 32]));
            let refusal = client.sasl("SCRAM-SHA-256-PLUS", last.as_bytes()).unwrap().is(49).diagnostic;
            assert_eq!(!refusal.contains("channel binding"), is_accepted, "{digest}: {refusal}");
        }
    }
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

/// Logs in at such a node with the certificate NAME.crt, by the `method` of ldapwhoami.
fn whoami(node: &Node, name: &str, method: &str) -> Output {
    let mut whoami = Command::new("ldapwhoami");
    whoami.args([method, "-ZZ", "-H", &node.url()]).current_dir(&node.directory).env("LDAPTLS_CACERT", "root.crt");
    whoami.env("LDAPTLS_CERT", format!("{name}.crt")).env("LDAPTLS_KEY", format!("{name}.key")).output().unwrap()
}

#[test]
fn a_listed_certificate_that_is_no_ca_admits_only_itself() {
    let cluster = with_own_authority();
    let node = &cluster.nodes[0];
    // Java's keytool writes no basic constraints.
    file(node, "req.conf", "[req]\ndistinguished_name = dn\n[dn]\n");
    let appliance = issue(node, "appliance", LEAF) + &issue(node, "java", "-config req.conf -addext nsComment=x");
    for signer in ["appliance", "java"] {
        issue(node, &format!("by-{signer}"), &format!("{LEAF} -CA {signer}.crt -CAkey {signer}.key"));
    }
    issue(node, "usual", &format!("{LEAF} -CA root.crt -CAkey root.key"));
    let root = std::fs::read_to_string(node.directory.join("root.crt")).unwrap();
    let connects = |name: &str| whoami(node, name, "-x").status.success();
    for (content, admits_usual) in [(appliance.clone(), false), (root + &appliance, true)] {
        file(node, "clients.crt", content);
        signal(node.pid(), Signal::HUP);
        eventually(node, |_| connects("appliance") && connects("usual") == admits_usual);
        assert_eq!(["java", "by-java", "by-appliance"].map(connects), [true, false, false]);
    }
}

/// A ticket would outlive the client's certificate.
#[test]
fn sessions_resume_only_without_client_ca() {
    let mut cluster = with_own_authority();
    let node = &mut cluster.nodes[0];
    issue(node, "user", &format!("{LEAF} -CA root.crt -CAkey root.key"));
    let has_ticket = |node: &Node, version: &str| {
        let options = "-starttls ldap -cert user.crt -key user.key -ign_eof";
        let mut client = Command::new("openssl");
        client.args(format!("s_client -connect {} {version} {options}", node.ldap).split(' '));
        // The node closes the connection after this Unbind, by when it has sent its tickets.
        let unbind = std::fs::File::open(file(node, "unbind", b"\x30\x05\x02\x01\x02\x42\x00")).unwrap();
        let printed = text(&client.current_dir(&node.directory).stdin(unbind).output().unwrap());
        has(&printed, "New, TLSv1");
        printed.contains("TLS session ticket:")
    };
    assert!(!has_ticket(node, "-tls1_2") && !has_ticket(node, "-tls1_3"));
    node.stop();
    edit_config(node, |config| config.replace("client_ca", "# client_ca"));
    node.start();
    eventually(node, |node| answers(node, "/ready", 200, ""));
    assert!(has_ticket(node, "-tls1_2") && has_ticket(node, "-tls1_3"));
}

#[test]
fn a_subject_in_an_old_string_type_can_log_in() {
    let cluster = with_own_authority();
    let node = &cluster.nodes[0];
    // The masks select T61String and BMPString.
    for (name, mask) in [("svc_mail", "0x4"), ("svc_web", "0x800")] {
        file(node, "req.conf", format!("[req]\nstring_mask = MASK:{mask}\ndistinguished_name = dn\n[dn]\n"));
        issue(node, name, &format!("-config req.conf {LEAF} -CA root.crt -CAkey root.key"));
        has(&text(&whoami(node, name, "-YEXTERNAL")), &format!("dn:cn={name}"));
    }
}

#[test]
fn keys_from_java_and_signatures_with_sha_512_work_on_every_curve() {
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let node = &cluster.nodes[0];
    let trusted = cluster.certificates().join(&node.name).join("ca.crt");
    let own = std::fs::read_to_string(&trusted).unwrap();
    let identity = bindery_ctl::tls::certificates(&cluster.certificates().join("admin/tls.crt")).unwrap();
    let identity = bindery_ctl::tls::Identity::of(&identity[0]).unwrap();
    for curve in ["P-256", "P-384"] {
        let new = format!("req -x509 -sha512 -newkey ec -pkeyopt ec_paramgen_curve:{curve} -nodes");
        let ca = openssl(node, &format!("{new} -subj /CN={curve} -keyout other.key"));
        file(node, "other.crt", &ca);
        let leaf = format!("-addext basicConstraints=CA:FALSE -addext subjectAltName=URI:{identity}");
        let cert = openssl(node, &format!("{new} -subj /CN=x -keyout x.key {leaf} -CA other.crt -CAkey other.key"));
        file(node, "bare.key", openssl(node, "ec -in x.key -no_public"));
        let key = openssl(node, "pkcs8 -topk8 -nocrypt -in bare.key");
        std::fs::write(&trusted, [own.as_bytes(), &ca].concat()).unwrap();
        signal(node.pid(), Signal::HUP);
        eventually(node, |node| status(node, own.as_bytes(), &cert, &key).status.success());
    }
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
    let connects = |name: &str| whoami(node, name, "-x").status.success();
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
    let (root, list) = (openssl(node, "x509 -in root.crt"), openssl(node, "crl -in root.crl -outform DER"));
    reload(&root, true);
    let in_utf16: Vec<u8> = b"\xff\xfe".iter().copied().chain(root.iter().flat_map(|byte| [*byte, 0])).collect();
    reload(&[&in_utf16[..], &list].concat(), false);
    reload(&[&root, &list[..list.len() - 9]].concat(), false);
    eventually(node, |node| node.output().contains("in DER is damaged or incomplete"));
    assert_eq!(["kept", "lost"].map(connects), [true, false]);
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

#[test]
fn certs_writes_only_certificates_that_a_node_accepts() {
    let cluster = ProcessCluster::prepare(single());
    let node = &cluster.nodes[0];
    let init = |subject: &str| {
        let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key";
        openssl(node, &format!("req -x509 {key} -subj {subject} -days 2000 -out ca.crt"));
        bindery(&["certs", "init", ".", "node1", "--days", "825"]).current_dir(&node.directory).output().unwrap()
    };
    fails(&init("/DC=com/DC=example/CN=ca"), "has no attribute twice");
    assert!(!node.directory.join("node1").exists());
    succeeds(&init("/O=Smith&Sons/CN=ca"), "macOS and iOS refuse");
    let issued = bindery_ctl::tls::certificates(&node.directory.join("node1/tls.crt")).unwrap();
    assert_eq!(bindery_ctl::tls::Identity::of(&issued[0]).unwrap().cluster, "bindery");
}
